//! Tests of rescue. From a disk that cannot be opened, all readable data is rescued, and unreadable
//! data is never reported as deleted. A replica is kept beside a map of records, some of which are
//! damaged or lost.

use std::collections::BTreeMap;

use gossipstore_core::{
    id::StoreId,
    pack::{Rescue, Rescued},
    replica::{Key, Replica, Scan, Write},
};

use crate::support::{
    Driver,
    stored::{Records, SMALL, StoredReplica, delete, put, store},
};

fn rescue(records: &Records) -> Rescued {
    let mut rescue = Rescue::new(store());
    for (key, record) in records {
        rescue.push(key, record);
    }
    rescue.finish([9; 32]).expect("the disk holds entries")
}

/// Opens the replica in a file as an import does.
fn imported(file: &[u8]) -> Replica {
    let mut driver = Driver::new(7);
    driver.import(file).expect("a valid file");
    driver.replica
}

fn values(replica: &Replica) -> BTreeMap<String, Vec<u8>> {
    let read = |key: &Key| {
        let body = replica.get(key).expect("the key was scanned");
        body.loaded().expect("the value is in memory").to_vec()
    };
    let all = Scan::default();
    let keys = replica.scan(&all).map(|item| Key::from(item.key));
    keys.map(|key| (key.to_string(), read(&key))).collect()
}

/// Returns a replica whose disk has pages, a journal, large values and a counter.
fn written() -> StoredReplica {
    let mut stored = StoredReplica::new(SMALL);
    for n in 0..60 {
        stored.transact([put(format!("{n:02}"), vec![n; 20])]);
        stored.flush(false);
    }
    stored.transact([delete("07"), put("large", vec![7; 10_000])]);
    stored.settle();
    let likes = || Write::Add {
        key: Key::from("likes"),
        amount: 3,
    };
    for n in 0..5 {
        stored.transact([put(format!("{n:02}"), vec![100 + n; 20]), likes()]);
        stored.flush(false);
    }
    stored
}

#[test]
fn rescues_an_intact_disk_completely() {
    let stored = written();
    let rescued = rescue(&stored.records);
    assert_eq!(rescued.skipped, []);
    let replica = imported(&rescued.file);
    assert_eq!(values(&replica), values(&stored.driver.replica));
    assert_eq!(
        replica.vector(),
        stored.driver.replica.vector(),
        "the file merges as a snapshot does"
    );
    assert_eq!(rescued.values, values(&replica).len());
}

#[test]
fn rescues_everything_but_a_lost_record_and_reports_no_deletions() {
    let stored = written();
    let all = values(&stored.driver.replica);
    let is_commit = |key: &&Vec<u8>| key[0] == 1;
    let last_commit = stored.records.keys().rfind(is_commit).expect("there is a journal");
    for lost in stored.records.keys() {
        for is_damaged in [false, true] {
            let mut records = stored.records.clone();
            if is_damaged {
                records.get_mut(lost).expect("the record exists")[0] ^= 1;
            } else {
                records.remove(lost);
            }
            let rescued = rescue(&records);
            let replica = imported(&rescued.file);
            let found = values(&replica);
            // One record is a page of at most eight entries, or a commit with a few.
            assert!(found.len() + 8 >= all.len(), "{lost:?}: {}", found.len());
            for (key, value) in &found {
                let earlier = key.parse().is_ok_and(|n: u8| *value == [n; 20]) || key == "likes";
                assert!(all.get(key) == Some(value) || earlier, "{key} after {lost:?}");
            }
            if lost == last_commit && !is_damaged {
                // The disk is the same as after a crash before that commit.
                assert_eq!(rescued.skipped, []);
            } else if found != all {
                assert_ne!(rescued.skipped, [], "{lost:?}");
                let seen = stored.driver.replica.vector().iter();
                assert!(seen.into_iter().all(|(author, _)| replica.vector().get(&author) == 0));
            }
        }
    }
}

#[test]
fn rescues_entries_of_another_store_and_nothing_from_an_empty_disk() {
    let stored = written();
    let mut rescue = Rescue::new(StoreId::from_name("another"));
    for (key, record) in &stored.records {
        rescue.push(key, record);
    }
    let rescued = rescue
        .finish([9; 32])
        .expect("the entries of another store are readable");
    assert_ne!(rescued.skipped, []);
    assert_eq!(Rescue::new(store()).finish([9; 32]), None);
}
