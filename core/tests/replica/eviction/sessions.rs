//! Tests of sessions that need evicted values.

use std::collections::BTreeMap;

use gossipstore_core::replica::{ContentId, Input, Scan};

use super::{MEMORY_BYTES, expected, filled, length, value};
use crate::support::{
    Driver, connect, deliver, disconnect,
    stored::{SMALL, StoredReplica, delete, put},
};

/// Reads the values that the replica's sessions need. Returns how many there were.
fn load(stored: &mut StoredReplica) -> usize {
    let loads = std::mem::take(&mut stored.driver.loads);
    let count = loads.iter().map(|(_, evicted)| evicted.len()).sum();
    for (peer, evicted) in loads {
        let values = evicted
            .iter()
            .map(|evicted| (evicted.dot, stored.read(evicted)))
            .collect();
        let peer = Some(peer);
        stored.driver.feed(Input::Loaded { peer, values });
    }
    count
}

/// The cost of a synchronisation.
#[derive(Default)]
pub(crate) struct Cost {
    /// The number of values read from the disk.
    pub(crate) loaded: usize,
    /// The size of all frames, in bytes.
    pub(crate) bytes: usize,
}

/// Synchronises a replica with another one that has no disk.
pub(crate) fn sync(stored: &mut StoredReplica, other: &mut Driver) -> Cost {
    connect(&mut stored.driver, other);
    let mut cost = Cost::default();
    while !is_quiet(&stored.driver) || !is_quiet(other) {
        cost.bytes += sent_bytes(&stored.driver) + sent_bytes(other);
        deliver(&mut stored.driver, other);
        deliver(other, &mut stored.driver);
        cost.loaded += load(stored);
        load_nothing(other);
    }
    disconnect(&mut stored.driver, other);
    cost
}

pub(crate) fn is_quiet(driver: &Driver) -> bool {
    driver.sent.is_empty() && driver.loads.is_empty()
}

fn sent_bytes(driver: &Driver) -> usize {
    driver.sent.iter().map(|(_, frame)| frame.len()).sum()
}

/// Answers all reads as a disk that has lost the values.
pub(crate) fn load_nothing(driver: &mut Driver) {
    for (peer, evicted) in std::mem::take(&mut driver.loads) {
        let values = evicted.iter().map(|evicted| (evicted.dot, None)).collect();
        let peer = Some(peer);
        driver.feed(Input::Loaded { peer, values });
    }
}

#[test]
fn a_session_sends_evicted_values() {
    let (mut stored, mut other) = (filled(SMALL), Driver::new(2));
    let cost = sync(&mut stored, &mut other);
    assert!(cost.loaded > 150, "{}", cost.loaded);
    let items = Scan::default();
    let items = other.replica.scan(&items);
    let read: BTreeMap<_, _> = items
        .map(|item| {
            (
                item.key.to_string(),
                item.value.loaded().map(|value| ContentId::of(value)),
            )
        })
        .collect();
    assert_eq!(read, expected());
    assert!(stored.driver.replica.store().resident_bytes() <= MEMORY_BYTES);
}

#[test]
fn a_session_continues_if_an_evicted_value_is_deleted_meanwhile() {
    let (mut stored, mut other) = (filled(SMALL), Driver::new(2));
    connect(&mut stored.driver, &mut other);
    while stored.driver.loads.is_empty() {
        deliver(&mut stored.driver, &mut other);
        deliver(&mut other, &mut stored.driver);
    }
    let wanted = stored.driver.loads[0].1[0].clone();
    stored.transact([delete(&wanted.key)]);
    stored.settle();
    assert_eq!(stored.read(&wanted), None);
    while !stored.driver.sent.is_empty() || !other.sent.is_empty() || !stored.driver.loads.is_empty() {
        load(&mut stored);
        deliver(&mut stored.driver, &mut other);
        deliver(&mut other, &mut stored.driver);
    }
    assert_eq!(other.replica.len(), 199);
    assert_eq!(other.replica.digest(), stored.driver.replica.digest());
}

#[test]
fn equal_siblings_count_once_even_if_one_is_evicted() {
    let mut stored = filled(SMALL);
    for (n, same) in [(3, true), (57, false)] {
        let mut other = Driver::new(4 + n as u8);
        let key = format!("key/{n:03}");
        let written = if same { value(n, length(n)) } else { value(1, 100) };
        other.transact([put(&key, written)]).expect("a valid write");
        assert!(
            stored
                .driver
                .replica
                .get(&key)
                .is_some_and(|value| value.loaded().is_none())
        );
        stored.driver.changes();
        sync(&mut stored, &mut other);
        let changed = stored.driver.changes().concat();
        let siblings = stored.driver.replica.siblings(&key);
        assert_eq!(
            (siblings.values.len(), changed.len()),
            if same { (1, 0) } else { (2, 1) }
        );
        assert_eq!(siblings.context.dots().len(), 2);
    }
}
