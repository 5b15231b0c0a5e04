//! Tests of backups. A file holds the complete replica, and damage is reported.

use std::iter;

use gossipstore_core::{
    cache::Limits,
    pack::{BackupError, Export},
    replica::{Config, Replica, Value},
    rows,
    testing::noise,
};

use crate::{
    disk::{every_kind, visible},
    golden::{hex, recorded, unhex},
    support::{
        Driver, config,
        stored::{SMALL, StoredReplica, put, store},
    },
};

fn export(replica: &Replica) -> Vec<u8> {
    Export::new(store(), replica.store(), &mut |_| None).finish()
}

fn import(file: &[u8]) -> Result<Replica, BackupError> {
    let mut driver = Driver::new(7);
    driver.import(file).map(|()| driver.replica)
}

fn assert_holds(file: &[u8], replica: &Replica) {
    let copy = import(file).unwrap();
    assert_eq!(visible(&copy), visible(replica));
    assert_eq!((copy.vector(), copy.frontier()), (replica.vector(), replica.frontier()));
}

#[test]
fn a_file_holds_the_complete_replica() {
    let mut stored = every_kind();
    for length in [0, 100, 20_000, 700_000] {
        stored
            .transact((0..1_000_000 / (length + 500)).map(|n| put(format!("many/{n}"), noise(n.to_string(), length))));
        assert_holds(&export(&stored.driver.replica), &stored.driver.replica);
    }
    assert!(import(&export(&Driver::new(1).replica)).unwrap().is_empty());
}

/// Another version of the compressor may write other bytes, so the files are only read.
#[test]
fn reads_the_golden_vectors() {
    let short = every_kind().driver.replica;
    let mut long = every_kind();
    long.transact([put("large", vec![7; 140_000])]);
    let replicas = [("one session", &short), ("bundles and an index", &long.driver.replica)];
    let actual = replicas.map(|(name, replica)| (name.into(), hex(&export(replica))));
    let file = export(&short);
    let present = recorded(&format!("backup-{}.{}", file[16], file[17]), Some(&actual.into()));
    for files in [recorded("backup-2", None), present] {
        for (name, replica) in replicas {
            assert_holds(&unhex(&files[name]), replica);
        }
    }
}

#[test]
fn a_file_has_the_evicted_values_or_is_refused() {
    for count in [2, 50] {
        let value = Value::from(vec![7; 40_000]);
        let limited = Config {
            values: Limits::new(None, Some(1_000)).unwrap(),
            ..config(2)
        };
        let mut stored = StoredReplica::with(limited, SMALL);
        stored.transact((0..count).map(|n| put(format!("many/{n}"), value.to_vec())));
        stored.settle();
        let replica = &stored.driver.replica;
        assert!(!replica.store().is_fully_loaded());
        let copy = import(&Export::new(store(), replica.store(), &mut |_| Some(value.clone())).finish()).unwrap();
        assert_eq!((copy.len(), copy.get("many/0")), (count, Some(&value.into())));
        assert_eq!(import(&export(replica)).err(), Some(BackupError::Damaged));
    }
}

#[test]
fn a_file_is_exported_in_steps() {
    let mut driver = Driver::new(1);
    driver.transact([put("large", vec![7; 3_000_000])]).unwrap();
    let mut export = Export::new(store(), driver.replica.store(), &mut |_| None);
    let steps = iter::repeat_with(|| export.step()).take_while(Option::is_none).count();
    assert!((23..30).contains(&steps), "{steps}");
}

#[test]
fn refuses_a_file_that_is_damaged_truncated_or_newer() {
    let file = export(&every_kind().driver.replica);
    for at in 0..file.len() {
        let mut damaged = file.clone();
        damaged[at] ^= 1 << (at % 8);
        let expected = match at {
            0..16 => BackupError::WrongFormat,
            16 if damaged[16] != 2 => BackupError::Version(damaged[16]),
            17 if damaged[17] > rows::VERSION => BackupError::RowVersion(damaged[17]),
            _ => BackupError::Damaged,
        };
        assert_eq!(import(&damaged).err(), Some(expected), "byte {at}");
        let cut = import(&file[..at]);
        assert!(
            matches!(cut, Err(BackupError::WrongFormat | BackupError::Damaged)),
            "cut at {at}"
        );
    }
}

#[test]
fn names_a_later_version_of_the_file_or_of_its_rows() {
    for (at, expected) in [(16, "has version 99,"), (17, "has rows of version 99,")] {
        let mut file = export(&every_kind().driver.replica);
        file[at] = 99;
        let message = import(&file).unwrap_err().to_string();
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn a_store_does_not_fit_a_backup_that_no_import_could_stage() {
    let mut driver = Driver::with(Config {
        values: Limits::NONE,
        ..config(1)
    });
    // All keys share these bytes.
    let value = Value::from(vec![7; 16 << 20]);
    for n in 0..60 {
        assert!(Export::fits(driver.replica.store()));
        driver.transact([put(format!("key {n}"), value.clone())]).unwrap();
    }
    assert!(!Export::fits(driver.replica.store()));
}
