//! Rows of version 1: they read as their writer has shown them, and writes go on from them.

use std::sync::Arc;

use gossipstore_core::{
    causality::{Entry, Kind, VersionVector},
    replica::{FieldOperation, Operation, Scan},
    time::Hlc,
};

use crate::{
    golden::{hex, recorded, unhex},
    support::{
        Driver,
        rows::{Cbor, UNDEFINED, delete, encode, key, object, read, set, set_of, update, values_of, write},
    },
};

/// Returns a replica with the row `r`. Each entry has the end of its key, with `·` for U+0000, and
/// is later than the one before.
fn with_entries(entries: impl IntoIterator<Item = (impl AsRef<str>, Vec<u8>)>) -> Driver {
    let entry = |((end, value), at): ((String, Vec<u8>), u64)| Entry {
        dot: Default::default(),
        key: format!("·cards·r{end}").replace('·', "\0").into(),
        value: gossipstore_core::replica::Value::from(value).into(),
        kind: Kind::Value,
        expires: None,
        hlc: Hlc(at),
        removes: Default::default(),
        deferred: false,
    };
    let entries = entries.into_iter().map(|(end, value)| (end.as_ref().to_owned(), value));
    let mut entries = Vec::from_iter(entries.zip(1..).map(entry));
    entries.sort_by(|one, other| one.key.cmp(&other.key));
    let mut driver = Driver::new(1);
    let seen = Arc::new(VersionVector::new());
    write(
        &mut driver,
        [Operation::Rewrite(key("r").head().clone(), entries, seen)],
    );
    driver
}

fn cbor(value: impl Into<Cbor>) -> Vec<u8> {
    encode(&value.into()).to_vec()
}

fn color(color: &str) -> Cbor {
    object([("color", color.into())])
}

fn assign(value: &Cbor) -> Operation {
    update("r", "style", FieldOperation::Assign(encode(value)))
}

fn values(driver: &Driver, field: &str) -> Vec<Cbor> {
    values_of(&read(driver, "r").expect("the row exists"), field)
}

/// An initial yellow, and an assigned red.
fn assigned() -> Driver {
    with_entries([
        ("", cbor(object([("style", color("yellow"))]))),
        ("·style·pcolor", cbor("red")),
    ])
}

/// An initial 10, and two increments of 5 in all.
fn counted() -> Driver {
    with_entries([
        ("", cbor(object([("likes", 10.into())]))),
        ("·likes·+PL_Lwy01YYcjLr9sYE-riw", cbor(vec![Cbor::from(2), 5.into()])),
    ])
}

#[test]
fn the_golden_vectors_read_as_they_were_merged() {
    let mut vectors = recorded("rows-1", None);
    let merged = vectors.remove("merged").unwrap();
    let entries = vectors
        .iter()
        .map(|(key, value)| (&key["·cards·r".len()..], unhex(value)));
    let row = read(&with_entries(entries), "r").unwrap();
    assert_eq!((hex(&row.fields), row.conflicts), (merged, Vec::new()));
}

#[test]
fn a_property_replaces_the_initial_one_and_so_does_its_successor() {
    let mut driver = assigned();
    assert_eq!(values(&driver, "style"), [color("red")]);
    let undo = write(&mut driver, [assign(&color("blue"))]);
    assert_eq!(values(&driver, "style"), [color("blue")]);
    let mut entries = driver.replica.store().entries(&Scan::default());
    assert!(
        entries.all(|entry| !entry.key.ends_with("pcolor")),
        "it writes the present version"
    );
    drop(entries);
    write(&mut driver, [undo]);
    assert_eq!(values(&driver, "style"), [color("red")]);
}

#[test]
fn a_property_is_removed_or_replaced_with_its_object() {
    let removal = [&[0xa1][..], &cbor("color"), &UNDEFINED].concat();
    let size = object([("size", 1.into())]);
    for (change, expected) in [
        (
            update("r", "style", FieldOperation::Assign(removal.into())),
            object::<&str>([]),
        ),
        (set("r", "style", size.clone()), size),
        (set("r", "style", color("yellow")), color("yellow")),
    ] {
        let mut driver = assigned();
        let undo = write(&mut driver, [change]);
        assert_eq!(values(&driver, "style"), [expected]);
        write(&mut driver, [undo]);
        assert_eq!(values(&driver, "style"), [color("red")]);
    }
}

/// Without the pin, a concurrent successor of red would hide the second yellow.
#[test]
fn an_object_pins_the_property_that_it_has_anew() {
    let mut driver = assigned();
    write(&mut driver, [set("r", "style", color("yellow"))]);
    let pin = Vec::from_iter(driver.replica.store().entries(&Scan::default()).filter_map(|entry| {
        let digest = entry.key.split_once("pcolor\0")?.1;
        Some((digest.to_owned(), hex(entry.value.loaded()?)))
    }));
    assert_eq!(pin, [("yLL4zDkW".into(), "d883f6".into())]);
}

#[test]
fn a_property_does_not_hide_that_of_a_later_object() {
    let driver = with_entries([
        ("", cbor(object::<&str>([]))),
        ("·style·pcolor", cbor("red")),
        ("·style", cbor(color("green"))),
    ]);
    assert_eq!(values(&driver, "style"), [color("green"), color("red")]);
}

#[test]
fn the_name_of_a_property_may_contain_a_separator() {
    let mut driver = with_entries([("", cbor(object::<&str>([]))), ("·style·pa·b c", cbor(1))]);
    assert_eq!(values(&driver, "style"), [object([("a\0b c", 1.into())])]);
    let next = object([("a\0b c", 2.into())]);
    write(&mut driver, [assign(&next)]);
    assert_eq!(values(&driver, "style"), [next]);
}

#[test]
fn a_counter_goes_on_and_can_be_set_removed_and_deleted() {
    for (change, expected) in [
        (update("r", "likes", FieldOperation::Increment(1)), Some(16)),
        (set("r", "likes", 7), Some(7)),
        (update("r", "likes", FieldOperation::Set(UNDEFINED.into())), None),
    ] {
        let mut driver = counted();
        let undo = write(&mut driver, [change]);
        assert_eq!(values(&driver, "likes"), Vec::from_iter(expected.map(Cbor::from)));
        write(&mut driver, [undo]);
        let undo = write(&mut driver, [delete("r")]);
        write(&mut driver, [undo]);
        assert_eq!(values(&driver, "likes"), [15.into()]);
    }
}

#[test]
fn a_set_that_has_lost_its_last_element_is_empty_until_it_is_removed() {
    let mut driver = with_entries([
        ("", cbor(object::<&str>([]))),
        ("·tags·d", cbor(set_of([]))),
        ("·", UNDEFINED.into()),
    ]);
    assert_eq!(values(&driver, "tags"), [set_of([])]);
    let undo = write(
        &mut driver,
        [update("r", "tags", FieldOperation::Set(UNDEFINED.into()))],
    );
    assert_eq!(values(&driver, "tags"), []);
    write(&mut driver, [undo]);
    assert_eq!(values(&driver, "tags"), [set_of([])]);
}

/// The present version has the same bytes for a write that is concurrent with the insert.
#[test]
fn a_replaced_or_removed_initial_value_is_kept_until_the_conflict_is_resolved() {
    let head = object([("note", "soon".into()), ("title", "milk".into())]);
    let mut driver = with_entries([("", cbor(head)), ("·title", cbor("tea")), ("·note", UNDEFINED.into())]);
    assert_eq!(values(&driver, "title"), ["tea".into(), "milk".into()]);
    assert_eq!(values(&driver, "note"), ["soon".into()]);
    let removal = update("r", "note", FieldOperation::Set(UNDEFINED.into()));
    write(&mut driver, [set("r", "title", "tea"), removal]);
    assert_eq!(
        (values(&driver, "title"), values(&driver, "note")),
        (vec!["tea".into()], vec![])
    );
}
