//! Tests of fencing: one process takes the disk over from another.

use super::fencing_transaction;
use crate::support::{
    config,
    stored::{SMALL, StoredReplica, opened, put},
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
