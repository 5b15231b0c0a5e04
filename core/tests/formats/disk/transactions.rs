//! Tests of the transactions that write batches to the disk.

use gossipstore_core::{
    cache::Limits,
    causality::Entry,
    disk::{INLINE_BYTES_MAX, Maintenance, Sizes, StoragePlanner},
    id::{AuthorId, Dot},
    replica::{Kind, Opened, StoredValue, Value},
    store::{Batch, BatchId, Removed},
    time::Hlc,
};

use super::{open, read_key, reader_of};
use crate::support::{
    Driver, config,
    stored::{Records, SMALL, StoredReplica, put, store},
};

#[test]
fn a_long_batch_is_prepared_over_several_turns_and_written_in_one_transaction() {
    let sizes = Sizes {
        commit_bytes: 1_000,
        prepared_bytes: 10_000,
        journal_bytes_max: 100_000,
        ..SMALL
    };
    let mut stored = StoredReplica::new(sizes);
    stored.transact([put("before", vec![1]), put("large", vec![2; INLINE_BYTES_MAX + 1])]);
    stored.flush(false);
    let before = stored.records.clone();
    stored.transact([put("before", vec![2]), put("large", vec![3; INLINE_BYTES_MAX + 1])]);
    stored.transact((0..500).map(|n| put(format!("key/{n:04}"), vec![7; 100])));
    let mut turns = 1;
    while stored.records == before {
        assert!(stored.flush(false), "the batch is not complete yet");
        // Writes that are made in the meantime join the same transaction.
        stored.transact([put("meanwhile", vec![turns])]);
        turns += 1;
    }
    assert!((8..30).contains(&turns), "{turns}");
    let commits: Vec<_> = stored.records.iter().filter(|(key, _)| key[0] == 1).collect();
    assert!(commits.len() > 50, "{}", commits.len());
    assert!(commits.iter().all(|(_, record)| record.len() < 1_200));
    let expected = u64::from(turns - 2);
    let Opened { replica, .. } = open(&stored.records, sizes).expect("an undamaged disk");
    assert_eq!(replica.store().totals().keys, 503);
    assert_eq!(
        replica
            .get("meanwhile")
            .and_then(StoredValue::loaded)
            .map(|value| u64::from(value[0])),
        Some(expected)
    );
    stored.flush(false);
    stored.check(sizes, false);
    stored.settle();
    stored.check(sizes, true);
    let commits = stored.records.keys().filter(|key| key[0] == 1).count();
    assert_eq!(commits, 0);
}

#[test]
fn an_entry_added_and_removed_by_one_batch_is_removed_in_any_order_of_commits() {
    let author = AuthorId([7; 16]);
    let entry = |n: u64, removes: Option<u64>| Entry {
        dot: Dot::new(author, n),
        key: format!("key {n}").as_str().into(),
        value: Value::from(vec![n as u8; 5_000]).into(),
        kind: Kind::Value,
        expires: None,
        hlc: Hlc(n),
        removes: removes.map(|n| Dot::new(author, n)).into_iter().collect(),
        deferred: false,
    };
    let removed = |n: u64| Removed {
        dot: Dot::new(author, n),
        key: format!("key {n}").as_str().into(),
        bytes: 5_000,
    };
    // Event 2 supersedes event 1. No event supersedes 4 or 5, but the batch lists them as removed,
    // so they count as removed. The batch also restores the value of 5.
    let entries = [entry(2, Some(1)), entry(3, None), entry(1, None), entry(4, None)];
    let batch = |entries: Vec<Entry>| Batch {
        entries,
        restored: vec![entry(5, None)],
        removed: [1, 4, 5].map(removed).into(),
        vector: vec![(author, 5)],
        ..Batch::default()
    };
    let reversed = entries.iter().rev().cloned().collect();
    for batch in [batch(entries.to_vec()), batch(reversed)] {
        for commit_bytes in [1, 1_000_000] {
            let mut disk = StoragePlanner::new(store(), Sizes { commit_bytes, ..SMALL });
            disk.push(BatchId(0), batch.clone());
            let empty = Driver::with(config(1)).replica;
            let (last, transaction) = disk
                .next_transaction(empty.store(), Maintenance::None)
                .expect("a transaction");
            assert_eq!(last, Some(BatchId(0)));
            let mut records = Records::new();
            assert!(transaction.apply(&mut records));
            let bodies = records.keys().filter(|key| key[0] == 4).count();
            assert_eq!(bodies, 2, "only live entries keep their large values");
            for n in 1..=5 {
                let read = read_key(&records, &format!("key {n}")).expect("an undamaged disk");
                assert_eq!(read.is_some(), [2, 3].contains(&n), "{n}");
            }
            let stored = reader_of(&records)
                .finish()
                .expect("an undamaged disk")
                .expect("a replica");
            let live: Vec<_> = stored.entries.iter().map(|found| found.entry.dot.n).collect();
            assert_eq!(live, [2, 3]);
        }
    }
}

#[test]
fn a_checkpoint_leaves_no_dead_value_behind() {
    let mut stored = StoredReplica::new(Sizes {
        journal_bytes_soft_max: 0,
        ..Sizes::default()
    });
    stored.transact([put("large", vec![2; INLINE_BYTES_MAX + 1])]);
    stored.settle();
    stored.transact([put("large", vec![3])]);
    stored.flush(false);
    stored.flush(false);
    assert!(stored.records.keys().all(|key| key[0] != 4));
}

#[test]
fn the_journal_takes_a_fraction_of_a_small_cache() {
    let sizes = Sizes::for_limits(&Limits::new(None, Some(1_600_000)).unwrap());
    assert_eq!(
        (sizes.journal_bytes_soft_max, sizes.journal_bytes_max),
        (100_000, 400_000)
    );
}
