//! Tests of fencing: one process takes the disk over from another.

use gossipstore_core::disk::{DiskReader, Transaction};

use super::fencing_transaction;
use crate::support::{
    config,
    stored::{SMALL, StoredReplica, opened, put, store},
};

#[test]
fn a_fenced_process_cannot_write_even_after_checkpoints() {
    for (writes, is_checkpointed) in [(0, false), (1, false), (50, false), (50, true)] {
        let mut first = StoredReplica::new(SMALL);
        for n in 0..writes {
            first.transact([put(format!("key {n}"), *b"first")]);
            first.flush(false);
        }
        if is_checkpointed {
            first.settle();
        }
        // The first process writes once more after the second has read the disk.
        let late = fencing_transaction(&first.records);
        first.transact([put("late", *b"first")]);
        first.flush(false);
        assert!(
            !late.apply(&mut first.records),
            "a fencing transaction fails if the disk has changed since it was read"
        );
        assert!(first.fence());

        let mut second = opened(&first.records, config(2), SMALL);
        for n in 0..100 {
            second.transact([put(format!("key {n}"), *b"second")]);
            second.flush(n % 10 == 0);
        }
        second.settle();
        second.check(SMALL, false);
        // Later checkpoints and writes of the first process fail.
        first.records = second.records.clone();
        let planner = first.planner.clone();
        assert!(!first.flush(true));
        first.planner = planner;
        first.transact([put("late", *b"too late")]);
        assert!(!first.flush(false));
        assert_eq!(first.records, second.records);
        // Fencing works again, several times in a row.
        for _ in 0..3 {
            assert!(second.fence());
        }
        assert!(!second.flush(true) || writes == 0);
        second.check(SMALL, true);
        second.settle();
        second.transact([put("last", *b"second")]);
        assert!(second.flush(true));
        second.check(SMALL, false);
    }
}

#[test]
fn a_late_fence_is_noticed_although_its_number_is_free_again() {
    let mut first = StoredReplica::new(SMALL);
    let begins_after = |first: &StoredReplica, fence: &Transaction| {
        let mut reader = DiskReader::new(store(), SMALL);
        let (key, state) = first.records.iter().next().unwrap();
        reader.push(key, state).unwrap();
        reader.begins_after(fence)
    };
    for is_empty in [true, false] {
        let late = fencing_transaction(&first.records);
        first.transact([put("key", *b"first")]);
        first.settle();
        assert_eq!(late.clone().apply(&mut first.records), !is_empty);
        assert!(begins_after(&first, &late));
        first.check(SMALL, true);
    }
    let timely = fencing_transaction(&first.records);
    assert!(timely.clone().apply(&mut first.records) && !begins_after(&first, &timely));
}

#[test]
fn a_transaction_without_a_guard_takes_that_of_the_next() {
    let guarded = fencing_transaction(&StoredReplica::new(SMALL).records);
    let mut merged = Transaction::default();
    merged.merge(guarded.clone());
    assert_eq!(merged, guarded);
}
