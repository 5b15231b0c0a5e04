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
fn low_memory() -> Config {
    Config {
        values: Limits::new(None, Some(MEMORY_BYTES)).expect("the limit is not zero"),
        ..config(1)
    }
}

const MEMORY_BYTES: u64 = 4_000;

/// Returns a value that identifies its number.
fn value(n: usize, bytes: usize) -> Vec<u8> {
    (0..bytes).map(|at| (n * 31 + at) as u8).collect()
}

/// Returns the length of a value. Four of the two hundred values are large.
fn length(n: usize) -> usize {
    if n % 50 == 7 { INLINE_BYTES_MAX + n } else { 150 + n }
}

fn filled(sizes: Sizes) -> StoredReplica {
    let mut stored = StoredReplica::with(low_memory(), sizes);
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
        let evicted = ValueRef::of(item.dot, item.key, item.value);
        let value = evicted.map_or_else(|| item.value.loaded().cloned(), |evicted| stored.read(&evicted));
        (item.key.to_string(), value.map(|value| ContentId::of(&value)))
    };
    items.map(value).collect()
}

fn expected() -> Contents {
    let entry = |n: usize| (format!("key/{n:03}"), Some(ContentId::of(&value(n, length(n)))));
    (0..200).map(entry).collect()
}

fn evicted_values(stored: &StoredReplica) -> Vec<ValueRef> {
    let all = Scan::default();
    let items = stored.driver.replica.scan(&all);
    items
        .filter_map(|item| ValueRef::of(item.dot, item.key, item.value))
        .collect()
}

#[test]
fn reads_evicted_values_from_the_disk() {
    for sizes in [SMALL, Sizes::for_limits(&low_memory().values)] {
        let stored = filled(sizes);
        assert_eq!(read(&stored), expected());
        let resident = stored.driver.replica.store().resident_bytes();
        assert!(resident <= MEMORY_BYTES, "{resident}");
        assert!(evicted_values(&stored).len() > 150, "{}", evicted_values(&stored).len());
    }
}

#[test]
fn values_not_yet_on_the_disk_stay_in_memory() {
    let mut stored = filled(Sizes::default());
    let before = evicted_values(&stored).len();
    for n in 0..10 {
        stored.transact([put(format!("new/{n}"), value(n, 1_000))]);
    }
    let resident = |stored: &StoredReplica| stored.driver.replica.store().resident_bytes();
    assert_eq!(
        evicted_values(&stored).len(),
        200,
        "all older values are evicted; {before} were before"
    );
    assert!(resident(&stored) > 10_000);
    // The values are in the journal but not in a page yet, so they stay in memory.
    stored.flush(false);
    assert!(resident(&stored) > 10_000);
    stored.settle();
    assert!(resident(&stored) <= MEMORY_BYTES, "{}", resident(&stored));
}

#[test]
fn evicts_the_least_recently_read_values_first() {
    let mut stored = filled(SMALL);
    let wanted: Vec<ValueRef> = evicted_values(&stored).into_iter().take(5).collect();
    let values = wanted
        .iter()
        .map(|evicted| (evicted.dot, stored.read(evicted)))
        .collect();
    stored.driver.feed(Input::Loaded { peer: None, values });
    let is_loaded = |stored: &StoredReplica, evicted: &ValueRef| {
        stored
            .driver
            .replica
            .get(&evicted.key)
            .is_some_and(|value| value.loaded().is_some())
    };
    assert!(wanted.iter().all(|evicted| is_loaded(&stored, evicted)));
    for n in 0..100 {
        stored
            .driver
            .replica
            .touch(wanted[..2].iter().map(|evicted| &evicted.dot));
        stored.transact([put(format!("new/{n}"), value(n, 300))]);
        stored.settle();
    }
    let stayed: Vec<bool> = wanted.iter().map(|evicted| is_loaded(&stored, evicted)).collect();
    assert_eq!(stayed, [true, true, false, false, false]);
}

#[test]
fn short_values_and_counters_are_never_evicted() {
    let mut stored = StoredReplica::with(low_memory(), SMALL);
    for n in 0..500 {
        stored.transact([put(format!("{n}"), value(n, 36))]);
    }
    stored.settle();
    assert_eq!(
        (
            evicted_values(&stored).len(),
            stored.driver.replica.store().resident_bytes()
        ),
        (0, 0)
    );
    assert!(
        stored
            .driver
            .replica
            .get("7")
            .is_some_and(|value| matches!(value, StoredValue::Loaded(_)))
    );
}
