//! Tests of damaged, missing and moved records.

use gossipstore_core::{
    disk::{DiskError, DiskReader},
    id::StoreId,
    replica::OpeningError,
};

use super::{try_open, visible};
use crate::support::stored::{SMALL, StoredReplica, delete, put, store};

#[test]
fn a_damaged_record_costs_no_more_than_it_holds() {
    let mut stored = StoredReplica::new(SMALL);
    stored.transact((0..100).map(|n| put(format!("{n:03}"), vec![n; 30])));
    stored.transact([put("large", vec![7; 10_000]), delete("099")]);
    stored.settle();
    // The disk has pages, and a journal that no checkpoint has truncated yet.
    for n in 0..5 {
        stored.transact([put(format!("{n:03}"), vec![9]), delete("050")]);
        stored.flush(false);
    }
    let kinds: Vec<u8> = stored.records.keys().map(|key| key[0]).collect();
    assert!((0..=4).all(|kind| kinds.contains(&kind)), "{kinds:?}");

    for (key, record) in &stored.records {
        for at in (0..record.len()).step_by(17) {
            let mut records = stored.records.clone();
            records.get_mut(key).expect("the record exists")[at] ^= 0x20;
            match (key[0], try_open(&records, SMALL)) {
                (0 | 1 | 3, Err(OpeningError::Disk(DiskError::Damaged { .. }))) => {}
                // The ring and a large value hold no entries.
                (2 | 4, Ok(Some(opened))) => assert_eq!(visible(&opened.replica), visible(&stored.driver.replica)),
                (kind, other) => panic!("kind {kind}: {other:?}"),
            }
        }
        let mut records = stored.records.clone();
        records.remove(key);
        // A missing last commit looks like one that was never written, and records of old removals
        // may be missing.
        let last = stored.records.keys().rfind(|key| key[0] == 1) == Some(key);
        match (key[0], try_open(&records, SMALL)) {
            (0, Err(OpeningError::Disk(DiskError::StateMissing)))
            | (1, Err(OpeningError::Disk(DiskError::CommitMissing(_))))
            | (2, Ok(Some(_)))
            | (3, Err(OpeningError::Disk(DiskError::PageMissing(_)))) => {}
            (1, Ok(Some(_))) if last => {}
            (4, Ok(Some(opened))) => assert_eq!(visible(&opened.replica), visible(&stored.driver.replica)),
            (kind, other) => panic!("kind {kind}: {other:?}"),
        }
        let mut records = stored.records.clone();
        let moved = records.remove(key).expect("the record exists");
        records.insert([key.as_slice(), b"0"].concat(), moved);
        assert!(try_open(&records, SMALL).is_err());
    }
    // The clock, a bucket of the catalog, the sync points and the backlog.
    for key in [&[0, 2][..], &[0, 3, 1], &[0, 5], &[0, 6]] {
        let mut records = stored.records.clone();
        records.insert(key.into(), b"damaged record".into());
        assert!(matches!(try_open(&records, SMALL), Ok(Some(_))), "{key:?}");
    }
    let other = DiskReader::new(StoreId::from_name("other"), SMALL).push(&[0], &stored.records[&[0_u8][..]]);
    assert_eq!(other, Err(DiskError::Store(store())));
}
