//! Tests of eviction. With little memory for values, a store reads, synchronises, writes
//! checkpoints and restarts as if all values were in memory. A value lost by the disk stays live
//! and is fetched from a peer. Each test uses a replica with memory for a few of its values, beside
//! its disk.

mod checkpoints;
mod lost;
mod sessions;

use std::collections::BTreeMap;

use gossipstore_core::{
    cache::Limits,
    disk::{INLINE_BYTES_MAX, Sizes},
    replica::{Config, ContentId, Input, Item, Scan, StoredValue, ValueRef},
};

use crate::support::{
    config,
    stored::{SMALL, StoredReplica, put},
};

/// Returns a configuration with memory for a tenth of the values that the tests write.
fn tight() -> Config {
    Config {
        values: Limits::new(None, Some(ROOM)).expect("the limit is not zero"),
        ..config(1)
    }
}

const ROOM: u64 = 4_000;

/// Returns a value that identifies its number.
fn value(n: usize, bytes: usize) -> Vec<u8> {
    (0..bytes).map(|at| (n * 31 + at) as u8).collect()
}

/// Returns the length of a value. Four of the two hundred values are large.
fn length(n: usize) -> usize {
    if n % 50 == 7 { INLINE_BYTES_MAX + n } else { 150 + n }
}

fn filled(sizes: Sizes) -> StoredReplica {
    let mut stored = StoredReplica::with(tight(), sizes);
    for n in 0..200 {
        stored.transact([put(format!("key/{n:03}"), value(n, length(n)))]);
        stored.flush(false);
    }
    stored.settle();
    stored
}

/// The visible state: the hash and length of each value that can be read.
type Contents = BTreeMap<String, Option<ContentId>>;

/// Returns the visible state. Evicted values are read from the disk.
fn read(stored: &StoredReplica) -> Contents {
    let all = Scan::default();
    let items = stored.driver.replica.scan(&all);
    let value = |item: Item<'_>| {
        let absent = ValueRef::of(item.dot, item.key, item.body);
        let value = absent.map_or_else(|| item.body.here().cloned(), |absent| stored.read(&absent));
        (item.key.to_string(), value.map(|value| ContentId::of(&value)))
    };
    items.map(value).collect()
}

fn expected() -> Contents {
    let entry = |n: usize| (format!("key/{n:03}"), Some(ContentId::of(&value(n, length(n)))));
    (0..200).map(entry).collect()
}

fn absent(stored: &StoredReplica) -> Vec<ValueRef> {
    let all = Scan::default();
    let items = stored.driver.replica.scan(&all);
    items
        .filter_map(|item| ValueRef::of(item.dot, item.key, item.body))
        .collect()
}

#[test]
fn reads_evicted_values_from_the_disk() {
    for sizes in [SMALL, Sizes::within(&tight().values)] {
        let stored = filled(sizes);
        assert_eq!(read(&stored), expected());
        let resident = stored.driver.replica.store().resident_bytes();
        assert!(resident <= ROOM, "{resident}");
        assert!(absent(&stored).len() > 150, "{}", absent(&stored).len());
    }
}

#[test]
fn values_not_yet_on_the_disk_stay_in_memory() {
    let mut stored = filled(Sizes::default());
    let before = absent(&stored).len();
    for n in 0..10 {
        stored.transact([put(format!("new/{n}"), value(n, 1_000))]);
    }
    let resident = |stored: &StoredReplica| stored.driver.replica.store().resident_bytes();
    assert_eq!(
        absent(&stored).len(),
        200,
        "all older values are evicted; {before} were before"
    );
    assert!(resident(&stored) > 10_000);
    // The values are in the journal but not in a page yet, so they stay in memory.
    stored.flush(false);
    assert!(resident(&stored) > 10_000);
    stored.settle();
    assert!(resident(&stored) <= ROOM, "{}", resident(&stored));
}

#[test]
fn evicts_the_least_recently_read_values_first() {
    let mut stored = filled(SMALL);
    let wanted: Vec<ValueRef> = absent(&stored).into_iter().take(5).collect();
    let values = wanted.iter().map(|absent| (absent.dot, stored.read(absent))).collect();
    stored.driver.feed(Input::Loaded { peer: None, values });
    let here = |stored: &StoredReplica, absent: &ValueRef| {
        stored
            .driver
            .replica
            .get(&absent.key)
            .is_some_and(|body| body.here().is_some())
    };
    assert!(wanted.iter().all(|absent| here(&stored, absent)));
    for n in 0..100 {
        stored
            .driver
            .replica
            .touch(wanted[..2].iter().map(|absent| &absent.dot));
        stored.transact([put(format!("new/{n}"), value(n, 300))]);
        stored.settle();
    }
    let stayed: Vec<bool> = wanted.iter().map(|absent| here(&stored, absent)).collect();
    assert_eq!(stayed, [true, true, false, false, false]);
}

#[test]
fn short_values_and_counters_are_never_evicted() {
    let mut stored = StoredReplica::with(tight(), SMALL);
    for n in 0..500 {
        stored.transact([put(format!("{n}"), value(n, 36))]);
    }
    stored.settle();
    assert_eq!(
        (absent(&stored).len(), stored.driver.replica.store().resident_bytes()),
        (0, 0)
    );
    assert!(
        stored
            .driver
            .replica
            .get("7")
            .is_some_and(|body| matches!(body, StoredValue::Loaded(_)))
    );
}
