//! Tests with golden vectors, which fix every byte of the records.

use gossipstore_core::{disk::FORMAT, rows};

use super::{every_kind, open, stored_totals, visible};
use crate::golden::{Vectors, assert_recorded, hex, recorded, unhex};
use crate::support::stored::{Records, SMALL, StoredReplica, delete, put, request};

fn present() -> String {
    format!("disk-{FORMAT}.{}", rows::VERSION)
}

/// Returns the records of some golden vectors.
fn golden(file: &str) -> Records {
    let golden = recorded(file, None);
    golden.iter().map(|(key, record)| (unhex(key), unhex(record))).collect()
}

#[test]
fn matches_reads_and_continues_the_golden_vectors() {
    let stored = every_kind();
    let records = stored.records.iter().map(|(key, record)| (hex(key), hex(record)));
    assert_recorded(&present(), &Vectors::from_iter(records));
    read_and_continue(&present());
}

#[test]
fn reads_and_continues_earlier_formats() {
    read_and_continue("disk-13.2");
    read_and_continue("disk-12");
    read_and_continue("disk-12-9de12669");
}

fn read_and_continue(file: &str) {
    let expected = every_kind().driver.replica;
    let mut stored = StoredReplica::new(SMALL);
    stored.records = golden(file);
    let opened = open(&stored.records, SMALL).expect("an undamaged disk");
    assert_eq!(visible(&opened.replica), visible(&expected));
    assert_eq!(stored_totals(&stored.records), Some(expected.store().totals()));
    let known = [1, 2, 3].map(|n| opened.replica.store().idempotency_log().contains(&request(n)));
    assert_eq!(known, [true, false, true]);

    stored.replace(opened);
    for idle in [false, false, true] {
        stored.transact([put("since", vec![1]), delete("list/07")]);
        stored.flush(idle);
        let state = &stored.records[&vec![0]];
        assert_eq!(
            state[..2],
            [FORMAT, rows::VERSION],
            "an earlier release must refuse the first commit"
        );
        assert_eq!(
            stored_totals(&stored.records),
            Some(stored.driver.replica.store().totals())
        );
        stored.check(SMALL, false);
    }
    stored.settle();
    stored.check(SMALL, false);
}
