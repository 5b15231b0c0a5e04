//! Tests of exported files. A file holds the complete replica, and damage is reported.

use std::collections::BTreeMap;

use gossipstore_core::{
    cache::Limits,
    disk::{DiskReader, Export, Import, SnapshotError},
    id::Dot,
    replica::{Config, Opened, Opener, Scan, Value},
};

use super::{every_kind, open, visible};
use crate::support::{
    Driver, config,
    stored::{Records, SMALL, put, store},
};

#[test]
fn an_exported_file_holds_the_complete_replica() {
    let mut stored = every_kind();
    stored.transact((0..3_000).map(|n| put(format!("many/{n}"), vec![7; n % 300])));
    let replica = &stored.driver.replica;
    let file = Export::new(store(), replica.store(), |_| None).finish();
    let mut import = Import::new(file.clone()).expect("a valid file");
    let (id, records) = import.records().expect("as it was exported");
    let records: Records = records
        .iter()
        .map(|(key, record)| (key.to_vec(), record.to_vec()))
        .collect();
    let Opened {
        replica: reopened,
        planner,
    } = open(&records, SMALL).expect("a replica");
    assert_eq!((id, planner.needs_checkpoint()), (store(), false));
    assert_eq!(visible(&reopened), visible(replica));
    assert_eq!(
        (reopened.vector(), reopened.frontier()),
        (replica.vector(), replica.frontier())
    );
    assert_eq!(
        Export::new(store(), reopened.store(), |_| None).finish(),
        file,
        "a second export gives the same file"
    );
    let empty = Export::new(store(), Driver::new(1).replica.store(), |_| None).finish();
    let mut import = Import::new(empty).expect("a valid file");
    let (_, records) = import.records().expect("as it was exported");
    let opened = Opener::new(config(2), stored.driver.now, DiskReader::new(store(), SMALL)).open_all(records);
    assert!(opened.is_ok_and(|opened| opened.is_some_and(|opened| opened.replica.is_empty())));
}

#[test]
fn an_export_with_evicted_values_gives_the_same_file() {
    let mut stored = every_kind();
    stored.transact((0..50).map(|n| put(format!("many/{n}"), vec![n as u8; 40_000 * (n % 2) + 100])));
    let replica = &stored.driver.replica;
    let file = Export::new(store(), replica.store(), |_| None).finish();
    let entries = replica.store().entries(&Scan::default());
    let values: BTreeMap<Dot, Value> = entries
        .map(|entry| (entry.dot, entry.value.loaded().expect("nothing is evicted").clone()))
        .collect();
    let mut import = Import::new(file.clone()).expect("a valid file");
    let (_, records) = import.records().expect("as it was exported");
    let limited = Config {
        values: Limits::new(Some(1), None).expect("a limit"),
        ..config(2)
    };
    let opened = Opener::new(limited, stored.driver.now, DiskReader::new(store(), SMALL)).open_all(records);
    let reopened = opened.expect("valid records").expect("a replica").replica;
    let mut read = 0;
    let export = Export::new(store(), reopened.store(), |evicted| {
        read += 1;
        values.get(&evicted.dot).cloned()
    });
    assert!(export.finish() == file);
    assert_eq!(read, 24, "of the 25 large values, one is in memory");
}

#[test]
fn a_file_is_exported_in_steps() {
    let mut stored = every_kind();
    stored.transact((0..3_000).map(|n| put(format!("many/{n}"), vec![7; n % 300])));
    let export = || Export::new(store(), stored.driver.replica.store(), |_| None);
    let expected = export().finish();
    let (mut export, mut steps) = (export(), 1);
    let file = loop {
        match export.step(10_000) {
            Some(file) => break file,
            None => steps += 1,
        }
    };
    assert!(file == expected);
    let max = expected.len() / 10_000 + 1;
    assert!(
        (max / 4..=max).contains(&steps),
        "{steps} steps for {} bytes",
        expected.len()
    );
}

fn import(file: Vec<u8>) -> Result<(), SnapshotError> {
    Import::new(file)?.records().map(|_| ())
}

#[test]
fn refuses_a_file_that_is_damaged_truncated_or_newer() {
    let file = Export::new(store(), every_kind().driver.replica.store(), |_| None).finish();
    for at in 0..file.len() {
        let mut damaged = file.clone();
        damaged[at] ^= 1 << (at % 8);
        let expected = match at {
            0..16 => SnapshotError::WrongFormat,
            16 => SnapshotError::Version(damaged[16]),
            _ => SnapshotError::Damaged,
        };
        assert_eq!(import(damaged), Err(expected), "byte {at}");
        let cut = import(file[..at].to_vec());
        assert!(
            matches!(cut, Err(SnapshotError::WrongFormat | SnapshotError::Damaged)),
            "cut at {at}"
        );
    }
}
