//! Tests of checkpoints, which write pages and delete large values while most values are evicted.

use gossipstore_core::{
    disk::{CHECKSUM_BYTES, Maintenance, PAGE_KIND, Sizes},
    replica::{BatchId, Value, ValueRef, Write},
};

use super::{MEMORY_BYTES, evicted_values, filled, length, low_memory, read, value};
use crate::support::stored::{SMALL, StoredReplica, delete, opened, put};

const COMMIT: u8 = 1;

fn bytes_of(stored: &StoredReplica, kind: u8) -> usize {
    let records = stored.records.iter().filter(|(key, _)| key[0] == kind);
    records.map(|(_, record)| record.len() - CHECKSUM_BYTES).sum()
}

fn limit(stored: &StoredReplica, sizes: Sizes) -> usize {
    sizes.journal_limit(bytes_of(stored, PAGE_KIND))
}

/// Returns writes of keys that are spread over the whole store.
fn scattered(numbers: std::ops::Range<usize>) -> impl Iterator<Item = Write> {
    numbers.map(|n| put(format!("key/{:05}", n * 7_919 % 100_000), value(n, 100)))
}

/// Without pauses, an import that waits for its batches must not depend on the last resort: a
/// transaction with most pages of the store.
#[test]
fn a_scattered_import_is_slowed_down_and_needs_no_long_transaction() {
    let sizes = Sizes {
        checkpoint_bytes_max: 4_000,
        ..SMALL
    };
    let mut stored = StoredReplica::with(low_memory(), sizes);
    for first in (0..2_000).step_by(5) {
        stored.transact(scattered(first..first + 5));
        stored.flush(false);
        while stored.planner.has_pending() {
            stored.flush(false);
        }
        assert!(bytes_of(&stored, COMMIT) <= 2 * limit(&stored, sizes));
    }
    assert!(stored.largest_transaction < 10_000, "{}", stored.largest_transaction);
}

#[test]
fn a_batch_above_the_bound_is_stored_with_its_pages_or_not_at_all() {
    let mut stored = StoredReplica::with(low_memory(), SMALL);
    stored.transact(scattered(0..50));
    stored.settle();
    stored.transact(scattered(50..1_000));
    while stored.flush(false) {
        assert!(bytes_of(&stored, COMMIT) <= 2 * limit(&stored, SMALL));
        let keys = read(&opened(&stored.records, low_memory(), SMALL)).len();
        assert!(keys == 50 || keys == 1_000, "{keys}");
    }
    assert_eq!(read(&opened(&stored.records, low_memory(), SMALL)), read(&stored));
}

#[test]
fn short_visits_add_up_until_the_journal_is_truncated() {
    let mut stored = StoredReplica::with(low_memory(), SMALL);
    stored.transact(scattered(0..500));
    stored.settle();
    stored.transact(scattered(500..550));
    stored.flush(false);
    let expected = read(&stored);
    let mut visits = 0;
    while bytes_of(&stored, COMMIT) > 0 {
        visits += 1;
        assert!(visits < 50, "each visit starts again");
        stored = opened(&stored.records, low_memory(), SMALL);
        assert_eq!(read(&stored), expected);
        (0..6).for_each(|_| _ = stored.flush(true));
    }
    assert!(visits > 3, "{visits}");
}

#[test]
fn rewritten_pages_keep_evicted_values() {
    let mut stored = filled(SMALL);
    for n in 0..300_usize {
        match n % 3 {
            0 => stored.transact([delete(format!("key/{:03}", n * 7 % 200))]),
            1 => stored.transact([put(format!("key/{:03}x", n * 11 % 200), value(n, 100))]),
            _ => stored.transact([put(format!("key/{:03}", n * 13 % 200), value(n, 100))]),
        }
        stored.flush(n % 2 == 0);
    }
    stored.settle();
    assert!(read(&stored).values().all(Option::is_some));
    assert!(evicted_values(&stored).len() > 100);
    let reopened = opened(&stored.records, low_memory(), SMALL);
    assert_eq!(read(&reopened), read(&stored));
    let resident = reopened.driver.replica.store().resident_bytes();
    assert!(resident <= MEMORY_BYTES, "{resident}");
}

#[test]
fn the_journal_stays_bounded_while_evicted_values_are_overwritten() {
    let sizes = Sizes {
        page_entries: 256,
        page_bytes: 8_000,
        checkpoint_bytes: 8_000,
        checkpoint_bytes_max: 1_000_000,
        ..SMALL
    };
    let mut stored = StoredReplica::with(low_memory(), sizes);
    for n in 0..2_000 {
        stored.transact([put(format!("key/{n:04}"), value(n, 150))]);
        stored.flush(false);
    }
    stored.settle();
    let mut longest = 0;
    for n in 0..1_000 {
        // Each transaction writes four keys that are far apart.
        stored.transact((0..4).map(|k| put(format!("key/{:04}", (n * 4 + k) * 787 % 2_000), value(n, 150))));
        stored.flush(false);
        longest = longest.max(bytes_of(&stored, COMMIT));
    }
    assert!(longest < 2 * limit(&stored, sizes), "{longest}");
    let resident = stored.driver.replica.store().resident_bytes();
    assert!(resident < 2 * limit(&stored, sizes) as u64, "{resident}");
}

#[test]
fn the_previous_value_of_a_recent_change_is_still_readable() {
    let mut stored = filled(SMALL);
    let keys = ["key/003", "key/057"];
    stored.driver.changes();
    for key in keys {
        stored.transact([put(key, vec![1; 100])]);
    }
    stored.flush(false);
    for (change, n) in stored.driver.changes().concat().iter().zip([3, 57]) {
        let before = change.previous.as_ref().expect("the key had a value");
        let evicted = ValueRef::of(before.dot, &change.key, &before.value).expect("the value was evicted");
        assert_eq!(stored.read(&evicted), Some(Value::from(value(n, length(n)))));
    }
    stored.settle();
    let bodies = stored.records.keys().filter(|key| key[0] == 4).count();
    assert_eq!(bodies, 3, "removed large values are deleted in the end");
}

#[test]
fn a_retried_transaction_frees_more_space() {
    let mut stored = filled(SMALL);
    stored.transact([delete("key/057")]);
    let deletion = stored.driver.batches.last().expect("the deletion").clone();
    stored.planner.push(BatchId(999), deletion);
    let replica = &stored.driver.replica;
    let bodies = |transaction: &gossipstore_core::disk::Transaction| {
        let changes = transaction.changes.iter();
        changes.filter(|(key, record)| key[0] == 4 && record.is_none()).count()
    };
    let (_, first) = stored
        .planner
        .next_transaction(replica.store(), Maintenance::None)
        .expect("the deletion");
    assert_eq!(bodies(&first), 0);
    let (last, more) = stored
        .planner
        .next_transaction(replica.store(), Maintenance::OnRetry)
        .expect("a transaction that frees space");
    assert_eq!((last, bodies(&more)), (None, 1));
}
