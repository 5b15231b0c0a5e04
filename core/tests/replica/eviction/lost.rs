//! Tests of values that the disk has lost.

use gossipstore_core::replica::{Change, Input, Scan, StoredValue, ValueRef};

use super::{
    evicted_values, expected, filled, length, low_memory, read,
    sessions::{is_quiet, load_nothing, sync},
    value,
};
use crate::support::{
    Driver, connect, deliver, disconnect,
    stored::{SMALL, StoredReplica, delete, opened, put},
};

/// Synchronises two replicas without disks.
fn sync_without_disks(one: &mut Driver, other: &mut Driver) {
    connect(one, other);
    while !is_quiet(one) || !is_quiet(other) {
        deliver(one, other);
        deliver(other, one);
        load_nothing(one);
        load_nothing(other);
    }
    disconnect(one, other);
}

/// Returns how many lost values the replica has fetched again.
fn restored_count(driver: &Driver) -> usize {
    driver.batches.iter().map(|batch| batch.restored.len()).sum()
}

/// Returns the record key of the second page.
fn page(stored: &StoredReplica) -> Vec<u8> {
    let mut pages = stored.records.keys().filter(|key| key[0] == 3 && key.len() > 1);
    pages.next().cloned().expect("there are pages")
}

/// Returns the evicted values that cannot be read.
fn unreadable(stored: &StoredReplica) -> Vec<ValueRef> {
    evicted_values(stored)
        .into_iter()
        .filter(|evicted| stored.read(evicted).is_none())
        .collect()
}

#[test]
fn a_value_lost_by_the_disk_stays_live_and_is_fetched_from_a_peer() {
    let (mut stored, mut other) = (filled(SMALL), Driver::new(2));
    sync(&mut stored, &mut other);
    // The disk loses the large values and a page of evicted small ones.
    stored.records.retain(|key, _| key[0] != 4);
    let mut stored = opened(&stored.records, low_memory(), SMALL);
    let page = page(&stored);
    stored.records.remove(&page);
    let lost = unreadable(&stored);
    assert!(lost.len() >= 4, "{lost:?}");
    assert_eq!(stored.driver.replica.len(), 200, "a lost value is not a deletion");

    // A peer without any data gets all entries, and those values that are still readable.
    let mut third = Driver::new(3);
    sync(&mut stored, &mut third);
    assert_eq!(third.replica.digest(), other.replica.digest());
    let missing = |driver: &Driver| {
        let all = Scan::default();
        let items = driver.replica.scan(&all);
        items.filter(|item| item.value.loaded().is_none()).count()
    };
    assert_eq!(missing(&third), lost.len());

    // Each lost value is sent once, without any event that the replica has already.
    stored.driver.changes();
    third.changes();
    sync(&mut stored, &mut other);
    assert_eq!(restored_count(&stored.driver), lost.len());
    sync(&mut stored, &mut third);
    assert_eq!((restored_count(&third), missing(&third)), (lost.len(), 0));
    for changes in [stored.driver.changes(), third.changes()] {
        assert_eq!(
            changes.concat().len(),
            lost.len(),
            "callers are notified of each fetched value"
        );
        let is_same = |change: &Change| change.current == change.previous;
        assert!(
            changes.concat().iter().all(is_same),
            "fetched values equal the lost ones"
        );
    }
    stored.settle();
    assert_eq!(read(&stored), expected());
    assert_eq!(read(&opened(&stored.records, low_memory(), SMALL)), expected());
    for replica in [&stored.driver.replica, &third.replica] {
        assert_eq!(replica.digest(), other.replica.digest());
    }
    let cost = sync(&mut stored, &mut other);
    assert_eq!(cost.loaded, 0, "fetched values are not requested again");
    assert!(cost.bytes < 200, "{}", cost.bytes);
}

#[test]
fn a_value_lost_everywhere_does_not_block_synchronisation() {
    let mut stored = filled(SMALL);
    stored.records.retain(|key, _| key[0] != 4);
    let mut stored = opened(&stored.records, low_memory(), SMALL);
    let (mut third, mut fourth) = (Driver::new(3), Driver::new(4));
    sync(&mut stored, &mut third);
    // The same holds for a peer that never had the value. A large value of its own is not affected.
    third.transact([put("own", value(3, 40_000))]).expect("a valid write");
    sync_without_disks(&mut third, &mut fourth);
    sync(&mut stored, &mut fourth);
    for driver in [&stored.driver, &third, &fourth] {
        assert_eq!(driver.replica.len(), 201);
        assert_eq!(driver.replica.digest(), third.replica.digest());
        let lost = [7, 57, 107, 157].map(|n| driver.replica.get(&format!("key/{n:03}")).expect("a live key").len());
        assert_eq!(lost, [7, 57, 107, 157].map(length));
    }
    // The entry can be overwritten and deleted.
    stored.transact([put("key/007", vec![1; 50]), delete("key/057")]);
    sync(&mut stored, &mut fourth);
    assert_eq!(fourth.replica.len(), 200);
    assert_eq!(fourth.replica.get("key/007").map(StoredValue::len), Some(50));
}

#[test]
fn a_fetched_value_survives_an_immediate_restart() {
    let (mut stored, mut other) = (filled(SMALL), Driver::new(2));
    sync(&mut stored, &mut other);
    let page = page(&stored);
    stored.records.remove(&page);
    let lost = unreadable(&stored);
    let values = lost.iter().map(|evicted| (evicted.dot, None)).collect();
    stored.driver.feed(Input::Loaded { peer: None, values });
    // The page is written again, with the hashes of its missing values.
    let neighbour = format!("{}x", lost[0].key);
    stored.transact([put(&neighbour, vec![1; 50])]);
    stored.settle();
    assert_eq!(unreadable(&stored), lost);
    sync(&mut stored, &mut other);
    assert_eq!(restored_count(&stored.driver), lost.len());
    stored.flush(false);
    let mut reopened = read(&opened(&stored.records, low_memory(), SMALL));
    assert!(reopened.remove(&neighbour).is_some());
    assert_eq!(reopened, expected());
}
