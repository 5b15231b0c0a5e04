//! Tests of pruning: replaced values leave the heads, objects and sets that embed them.

use std::time::Duration;

use gossipstore_core::{
    causality::VersionVector,
    replica::{Config, FieldOperation, Input, NewRow, Operation, RowAction, Scan},
    rows::Sweep,
};

use crate::support::{
    Driver, config, connect, deliver, disconnect,
    rows::{Cbor, UNDEFINED, delete, encode, insert, key, object, read, set, set_of, update, values_of, write_with},
    stored::{SMALL, StoredReplica, opened},
};

const SECRET: &str = "door code";

#[test]
fn a_replaced_value_goes_and_an_undo_brings_it_back() {
    let secret = || Cbor::from(SECRET);
    let remove_property = FieldOperation::Assign(b"\xa1\x61p\xf7"[..].into());
    let cases = [
        (secret(), FieldOperation::Set(UNDEFINED.into())),
        (secret(), FieldOperation::Set(encode(&1.into()))),
        (object([("p", secret()), ("q", 1.into())]), remove_property),
        (
            object([("p", secret())]),
            FieldOperation::Assign(encode(&object([("p", 1.into())]))),
        ),
        (
            set_of([1.into(), secret()]),
            FieldOperation::Remove(encode(&vec![secret()].into())),
        ),
    ];
    for (value, operation) in cases {
        let fields = object([("f", value.clone()), ("g", 2.into())]);
        let later = vec![insert("r", &object([("g", 2.into())])), set("r", "f", value.clone())];
        for calls in [vec![insert("r", &fields)], vec![plain_insert(&fields)], later] {
            let mut ada = pruning(1);
            calls.into_iter().for_each(|call| drop(write(&mut ada, call)));
            let undo = write(&mut ada, update("r", "f", operation.clone()));
            assert!(!has_secret(&ada), "{operation:?}");
            let redo = write(&mut ada, undo);
            assert_eq!(read(&ada, "r").unwrap().fields, encode(&fields));
            write(&mut ada, redo);
            assert!(!has_secret(&ada), "{operation:?}");
        }
    }
}

#[test]
fn a_delete_wins_over_a_concurrent_update_and_leaves_no_initial_value() {
    let [mut ada, mut ben] = with_row([1, 2]);
    write(&mut ada, delete("r"));
    write(&mut ben, set("r", "g", 3));
    meet(&mut ada, &mut ben);
    for driver in [&ada, &ben] {
        assert!(read(driver, "r").is_none() && !has_secret(driver));
    }
}

#[test]
fn a_value_does_not_return_with_the_concurrent_update_of_another_field() {
    let [mut ada, mut ben] = with_row([1, 2]);
    write(&mut ada, set("r", "f", 1));
    write(&mut ben, set("r", "g", 3));
    meet(&mut ada, &mut ben);
    for driver in [&ada, &ben] {
        assert_eq!(values_of(&read(driver, "r").unwrap(), "f"), [1.into()]);
        assert!(!has_secret(driver));
    }
}

#[test]
fn an_undo_keeps_the_value_that_another_replica_prunes_meanwhile() {
    let [mut ada, mut ben] = with_row([1, 2]);
    let undo = write_with(&mut ada, [set("r", "f", 1)], false);
    meet(&mut ada, &mut ben);
    sweep(&mut ben);
    assert!(!has_secret(&ben));
    write(&mut ada, undo);
    meet(&mut ada, &mut ben);
    assert_eq!(values_of(&read(&ben, "r").unwrap(), "f"), [SECRET.into()]);
}

#[test]
fn an_undo_brings_an_item_back_into_a_concurrent_value() {
    let style = |size: i64| object([("font", SECRET.into()), ("size", size.into())]);
    let tags = |other: i64| set_of([other.into(), SECRET.into()]);
    let cases = [
        (
            style(1),
            style(2),
            FieldOperation::Assign(encode(&object([("font", 1.into())]))),
        ),
        (
            tags(1),
            tags(2),
            FieldOperation::Remove(encode(&vec![Cbor::from(SECRET)].into())),
        ),
    ];
    for (first, concurrent, operation) in cases {
        for is_sweep_concurrent in [false, true] {
            let [mut ada, mut ben] = [1, 2].map(pruning);
            write(&mut ada, plain_insert(&object([("f", first.clone())])));
            meet(&mut ada, &mut ben);
            write(&mut ben, set("r", "f", concurrent.clone()));
            ada.advance_time(Duration::from_secs(1));
            let undo = write(&mut ada, update("r", "f", operation.clone()));
            meet(&mut ada, &mut ben);
            sweep(&mut ben);
            assert!(!has_secret(&ben));
            if !is_sweep_concurrent {
                meet(&mut ada, &mut ben);
            }
            write(&mut ada, undo);
            meet(&mut ada, &mut ben);
            assert_eq!(
                values_of(&read(&ben, "r").unwrap(), "f"),
                std::slice::from_ref(&concurrent)
            );
        }
    }
}

#[test]
fn an_undo_record_has_no_elements_that_earlier_batches_have_removed() {
    let element = |at: usize| Cbor::from(format!("{at:100}"));
    let mut ada = pruning(1);
    write(&mut ada, plain_insert(&object([("f", set_of((0..200).map(element)))])));
    let lengths = Vec::from_iter((0..100).map(|at| {
        let removal = FieldOperation::Remove(encode(&vec![element(at)].into()));
        match write(&mut ada, update("r", "f", removal)) {
            Operation::Undo(records) => records[0].len(),
            other => panic!("{other:?}"),
        }
    }));
    assert!(lengths[99] < lengths[0] + 100, "{lengths:?}");
}

#[test]
fn merge_events_keep_hollow_heads_that_differ() {
    let mut drivers = [1, 2, 3].map(|seed| {
        let mut driver = Driver::with(Config {
            siblings_max: 2,
            ..config(seed)
        });
        write(
            &mut driver,
            plain_insert(&object([("f", 0.into()), (&format!("of {seed}"), 0.into())])),
        );
        write(&mut driver, set("r", "f", 1));
        driver
    });
    let [ada, others @ ..] = &mut drivers;
    others.iter_mut().for_each(|other| meet(ada, other));
    let before = read(ada, "r").unwrap();
    ada.advance_time(Duration::from_secs(11));
    assert_eq!(read(ada, "r").unwrap().fields, before.fields);
}

#[test]
fn a_sweep_takes_a_long_value_off_the_disk_also_after_a_crash() {
    for (is_in_page, crashes) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut stored = StoredReplica::new(SMALL);
        let long = object([("p", SECRET.into()), ("q", " ".repeat(9_000).into())]);
        write(&mut stored.driver, plain_insert(&object([("f", long)])));
        write(
            &mut stored.driver,
            update("r", "f", FieldOperation::Assign(encode(&object([("p", 1.into())])))),
        );
        let before = read(&stored.driver, "r");
        match is_in_page {
            true => stored.settle(),
            false => drop(stored.flush(false)),
        }
        assert!(stored.records.values().any(|record| contains_secret(record)));
        sweep(&mut stored.driver);
        assert_eq!(read(&stored.driver, "r"), before);
        stored.flush(false);
        if crashes {
            stored = opened(&stored.records, stored.driver.config.clone(), SMALL);
        }
        stored.settle();
        assert!(
            !stored.records.values().any(|record| contains_secret(record)),
            "{is_in_page}, {crashes}"
        );
    }
}

fn pruning(seed: u8) -> Driver {
    let mut driver = Driver::new(seed);
    driver.feed(Input::AllowPruning);
    driver
}

/// Returns replicas that have the same row, with the secret in its field `f`.
fn with_row(seeds: [u8; 2]) -> [Driver; 2] {
    let [mut ada, mut ben] = seeds.map(pruning);
    write(&mut ada, plain_insert(&object([("f", SECRET.into()), ("g", 2.into())])));
    meet(&mut ada, &mut ben);
    [ada, ben]
}

fn plain_insert(fields: &Cbor) -> Operation {
    let new = NewRow {
        if_missing: false,
        ..NewRow::if_missing(encode(fields))
    };
    Operation::Row(key("r"), RowAction::Insert(new))
}

fn write(driver: &mut Driver, operation: Operation) -> Operation {
    write_with(driver, [operation], true)
}

fn sweep(driver: &mut Driver) {
    let rows = Sweep::new(VersionVector::new())
        .next_rows(driver.replica.store())
        .unwrap();
    write_with(driver, rows.into_iter().map(Operation::Prune), true);
}

fn meet(one: &mut Driver, other: &mut Driver) {
    connect(one, other);
    while !one.sent.is_empty() || !other.sent.is_empty() {
        deliver(one, other);
        deliver(other, one);
    }
    disconnect(one, other);
}

fn has_secret(driver: &Driver) -> bool {
    let mut entries = driver.replica.store().entries(&Scan::default());
    entries.any(|entry| entry.key.contains(SECRET) || contains_secret(entry.value.loaded().unwrap()))
}

fn contains_secret(bytes: &[u8]) -> bool {
    bytes.windows(SECRET.len()).any(|window| window == SECRET.as_bytes())
}
