//! Tests of exported files. A file holds the complete replica, and damage is reported.

use std::collections::BTreeMap;

use gossipstore_core::{
    cache::Limits,
    disk::{BackupError, Export, Import, Reading},
    id::Dot,
    replica::{Config, Opened, Opening, Scan, Value},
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
    let file = Export::new(store(), replica.store(), |_| None).complete();
    let mut import = Import::new(file.clone()).expect("a valid file");
    let (id, records) = import.records().expect("as it was exported");
    let records: Records = records
        .iter()
        .map(|(key, record)| (key.to_vec(), record.to_vec()))
        .collect();
    let Opened { replica: again, disk } = open(&records, SMALL).expect("a replica");
    assert_eq!((id, disk.needs_checkpoint()), (store(), false));
    assert_eq!(visible(&again), visible(replica));
    assert_eq!(
        (again.vector(), again.frontier()),
        (replica.vector(), replica.frontier())
    );
    assert_eq!(
        Export::new(store(), again.store(), |_| None).complete(),
        file,
        "a second export gives the same file"
    );
    let empty = Export::new(store(), Driver::new(1).replica.store(), |_| None).complete();
    let mut import = Import::new(empty).expect("a valid file");
    let (_, records) = import.records().expect("as it was exported");
    let opened = Opening::new(config(2), stored.driver.now, Reading::new(store(), SMALL)).of(records);
    assert!(opened.is_ok_and(|opened| opened.is_some_and(|opened| opened.replica.is_empty())));
}

#[test]
fn an_export_with_evicted_values_gives_the_same_file() {
    let mut stored = every_kind();
    stored.transact((0..50).map(|n| put(format!("many/{n}"), vec![n as u8; 40_000 * (n % 2) + 100])));
    let replica = &stored.driver.replica;
    let file = Export::new(store(), replica.store(), |_| None).complete();
    let entries = replica.store().entries(&Scan::default());
    let values: BTreeMap<Dot, Value> = entries
        .map(|entry| (entry.dot, entry.value.here().expect("nothing is evicted").clone()))
        .collect();
    let mut import = Import::new(file.clone()).expect("a valid file");
    let (_, records) = import.records().expect("as it was exported");
    let limited = Config {
        values: Limits::new(Some(1), None).expect("a limit"),
        ..config(2)
    };
    let opened = Opening::new(limited, stored.driver.now, Reading::new(store(), SMALL)).of(records);
    let again = opened.expect("valid records").expect("a replica").replica;
    let mut read = 0;
    let export = Export::new(store(), again.store(), |absent| {
        read += 1;
        values.get(&absent.dot).cloned()
    });
    assert!(export.complete() == file);
    assert_eq!(read, 24, "of the 25 large values, one is in memory");
}

#[test]
fn a_file_is_exported_in_steps() {
    let mut stored = every_kind();
    stored.transact((0..3_000).map(|n| put(format!("many/{n}"), vec![7; n % 300])));
    let export = || Export::new(store(), stored.driver.replica.store(), |_| None);
    let whole = export().complete();
    let (mut export, mut steps) = (export(), 1);
    let file = loop {
        match export.step(10_000) {
            Some(file) => break file,
            None => steps += 1,
        }
    };
    assert!(file == whole);
    let most = whole.len() / 10_000 + 1;
    assert!(
        (most / 4..=most).contains(&steps),
        "{steps} steps for {} bytes",
        whole.len()
    );
}

fn import(file: Vec<u8>) -> Result<(), BackupError> {
    Import::new(file)?.records().map(|_| ())
}

#[test]
fn refuses_a_file_that_is_damaged_truncated_or_newer() {
    let file = Export::new(store(), every_kind().driver.replica.store(), |_| None).complete();
    for at in 0..file.len() {
        let mut damaged = file.clone();
        damaged[at] ^= 1 << (at % 8);
        let expected = match at {
            0..16 => BackupError::Other,
            16 => BackupError::Version(damaged[16]),
            _ => BackupError::Damaged,
        };
        assert_eq!(import(damaged), Err(expected), "byte {at}");
        let cut = import(file[..at].to_vec());
        assert!(
            matches!(cut, Err(BackupError::Other | BackupError::Damaged)),
            "cut at {at}"
        );
    }
}
