//! Tests of the writes that meet a concurrent delete, of the authors of copies, and of the changes
//! that an undo leaves.

use std::time::Duration;

use gossipstore_core::{
    causality::counter,
    replica::{
        Command, FieldChange, FieldOperation, Kept, Key, NewRow, Operation, Restore, RowAction, Seen, Value, Write,
        WriteBatch,
    },
    rows::{Document, RowVersion, Sweep},
    testing::reopen,
};

use crate::support::{
    Driver, config, connect, disconnect, put,
    rows::{
        Cbor, UNDEFINED, append, change, delete, encode, execute, insert, key, object, read, set, set_of, update,
        values_of, write,
    },
    settle, stored,
};

#[test]
fn an_insert_reads_back_as_given_and_lists_the_leftovers() {
    let style = |font: &str| object([("font", font.into())]);
    let cases = [
        (false.into(), FieldOperation::Set(encode(&true.into())), true.into()),
        (
            style("serif"),
            FieldOperation::Assign(encode(&style("mono"))),
            style("mono"),
        ),
        (
            set_of(["a".into()]),
            FieldOperation::Add(encode(&vec![Cbor::from("b")].into())),
            set_of(["b".into()]),
        ),
    ];
    for (given, operation, leftover) in cases {
        let fields = object([("f", given.clone())]);
        let [mut ada, mut ben] = with_row(&fields);
        write(&mut ada, [delete("r")]);
        write(&mut ben, [update("r", "f", operation), set("r", "g", 1)]);
        meet(&mut ada, &mut ben);
        write(&mut ada, [insert("r", &fields)]);
        meet(&mut ada, &mut ben);
        let row = read(&ben, "r").unwrap();
        assert_eq!(values_of(&row, "f"), [given, leftover]);
        assert_eq!(values_of(&row, "g"), [1.into()]);
        assert_eq!(row.conflicts[0].values[1].by, ben.replica.member());
    }
}

#[test]
fn a_restore_that_lacks_a_counter_ends_only_the_increments_that_it_has_seen() {
    let [mut ada, mut ben] = with_row(&object([("f", 0.into())]));
    write(&mut ben, [add(500), increment(500)]);
    meet(&mut ada, &mut ben);
    let empty = reopen(config(9), ada.now, Vec::new()).unwrap();
    let mut restore = Restore::new(&ada.replica, empty, false);
    while let Some(batch) = restore.next_batch(&ada.replica) {
        execute(&mut ada, batch).unwrap();
    }
    assert_eq!((count(&ada), ada.replica.len(), read(&ada, "r")), (None, 0, None));
    write(&mut ada, [insert("r", &object([("f", 0.into())]))]);
    write(&mut ben, [add(1), increment(1)]);
    meet(&mut ada, &mut ben);
    assert_eq!(count(&ada), Some(1));
    assert_eq!(values_of(&read(&ada, "r").unwrap(), "f"), [1.into()]);
}

#[test]
fn a_count_returns_once_if_two_replicas_delete_its_key_and_undo_that() {
    for (meets_between, later) in [(false, 0), (true, 0), (false, 1), (true, 1)] {
        let [mut ada, mut ben] = with_row(&object([("f", 0.into())]));
        write(&mut ben, [add(500)]);
        meet(&mut ada, &mut ben);
        write(&mut ben, [add(later)]);
        let [of_ada, of_ben] = [&mut ada, &mut ben].map(|driver| write(driver, [Operation::Key(stored::delete(KEY))]));
        write(&mut ada, [of_ada]);
        if meets_between {
            meet(&mut ada, &mut ben);
        }
        write(&mut ben, [of_ben, add(20)]);
        meet(&mut ada, &mut ben);
        assert_eq!([count(&ada), count(&ben)], [Some(520 + later); 2]);
    }
}

#[test]
fn a_count_returns_once_if_two_replicas_restore_it() {
    let [mut ada, mut ben] = with_row(&object([("f", 0.into())]));
    write(&mut ben, [add(500)]);
    meet(&mut ada, &mut ben);
    let (batches, now) = (ada.batches.clone(), ada.now);
    write(&mut ben, [add(20)]);
    write(&mut ada, [add(300)]);
    meet(&mut ada, &mut ben);
    for driver in [&mut ada, &mut ben] {
        let backup = reopen(config(9), now, batches.clone()).unwrap();
        let batch = Restore::new(&driver.replica, backup, false).next_batch(&driver.replica);
        execute(driver, batch.unwrap()).unwrap();
    }
    write(&mut ben, [add(1)]);
    meet(&mut ada, &mut ben);
    assert_eq!([count(&ada), count(&ben)], [Some(501); 2]);
}

#[test]
fn a_reset_does_not_subtract_the_increments_that_were_undone_meanwhile() {
    let reinsert = vec![delete("r"), plain_insert(&object([("f", 0.into())]), Vec::new())];
    for reset in [vec![set("r", "f", 0)], reinsert] {
        for later in [0, 1] {
            let [mut ada, mut ben] = with_row(&object([("f", 0.into())]));
            let undo = write(&mut ben, [increment(500)]);
            meet(&mut ada, &mut ben);
            write(&mut ada, reset.clone());
            write(&mut ben, [undo]);
            write(&mut ben, [increment(later)]);
            meet(&mut ada, &mut ben);
            assert_eq!(values_of(&read(&ada, "r").unwrap(), "f"), [later.into()]);
        }
    }
}

#[test]
fn a_seed_gives_way_to_a_plain_insert_after_a_count_has_ended() {
    let [mut ada, mut ben] = with_row(&object([("f", 0.into())]));
    write(&mut ben, [increment(500)]);
    meet(&mut ada, &mut ben);
    write(&mut ada, [delete("r")]);
    meet(&mut ada, &mut ben);
    write(&mut ada, [plain_insert(&object([("f", 70.into())]), Vec::new())]);
    write(&mut ben, [insert("r", &object([("f", 0.into())]))]);
    meet(&mut ada, &mut ben);
    assert_eq!(values_of(&read(&ada, "r").unwrap(), "f"), [70.into()]);
}

/// Returns the write of a form that changes properties of the field `f`.
fn save(base: &Cbor, properties: &Cbor) -> Operation {
    let change = FieldChange {
        base: Some(encode(base)),
        ..change("f", FieldOperation::Assign(encode(properties)))
    };
    Operation::Row(key("r"), RowAction::Update([change].into()))
}

#[test]
fn a_property_of_a_rest_can_be_removed() {
    let [mut ada, mut ben] = with_row(&object([("f", object([("p", 1.into()), ("q", 1.into())]))]));
    write(
        &mut ada,
        [save(
            &object([("p", 1.into()), ("q", 1.into())]),
            &object([("q", 2.into())]),
        )],
    );
    write(&mut ben, [update("r", "f", FieldOperation::Set(UNDEFINED.into()))]);
    meet(&mut ada, &mut ben);
    write(
        &mut ben,
        [update("r", "f", FieldOperation::Assign(b"\xa1\x61p\xf7"[..].into()))],
    );
    assert_eq!(values_of(&read(&ben, "r").unwrap(), "f"), [object([("q", 2.into())])]);
}

#[test]
fn a_given_document_replaces_the_edits_of_a_deleted_row() {
    let [mut ada, mut ben] = with_row(&object([("f", 0.into())]));
    write(&mut ada, [delete("r")]);
    write(&mut ben, [append("r", b"edit", None)]);
    meet(&mut ada, &mut ben);
    let updates = vec![("body".into(), b"new"[..].into())];
    write(&mut ada, [plain_insert(&object([("f", 0.into())]), updates)]);
    meet(&mut ada, &mut ben);
    assert_eq!(Document::read(ben.replica.store(), &key("r"), "body").updates.len(), 1);
}

#[test]
fn a_clear_ends_only_the_increments_that_it_has_seen() {
    let [mut ada, mut ben] = with_row(&object([("f", 0.into())]));
    write(&mut ben, [add(500), increment(500)]);
    meet(&mut ada, &mut ben);
    for _ in 0..2 {
        ada.command(Command::Clear).unwrap();
    }
    assert_eq!((count(&ada), ada.replica.len(), read(&ada, "r")), (None, 0, None));
    write(&mut ada, [insert("r", &object([("g", 0.into())]))]);
    write(&mut ben, [add(1), increment(1)]);
    meet(&mut ada, &mut ben);
    assert_eq!(count(&ada), Some(1));
    assert_eq!(values_of(&read(&ada, "r").unwrap(), "f"), [1.into()]);
}

#[test]
fn an_edit_beside_a_delete_keeps_the_updates_that_it_builds_on() {
    let [mut ada, mut ben] = with_row(&object([("f", 0.into())]));
    write(&mut ada, [append("r", b"base", None)]);
    meet(&mut ada, &mut ben);
    write(&mut ada, [delete("r")]);
    write(&mut ben, [append("r", b"edit", None)]);
    meet(&mut ada, &mut ben);
    let updates = Document::read(ada.replica.store(), &key("r"), "body").updates;
    let values = Vec::from_iter(updates.iter().map(|(_, entry)| &entry.value.loaded().unwrap()[..]));
    assert_eq!(values, [b"base", b"edit"]);
    write(&mut ada, [delete("r")]);
    meet(&mut ada, &mut ben);
    assert!(ben.replica.store().is_empty());
}

#[test]
fn a_scrub_beside_a_delete_leaves_nothing() {
    let [mut ada, mut ben] = with_row(&object([("f", 0.into())]));
    write(&mut ada, [append("r", b"base", None)]);
    meet(&mut ada, &mut ben);
    let (id, _) = Document::read(ben.replica.store(), &key("r"), "body").updates.remove(0);
    write(&mut ada, [delete("r")]);
    write(&mut ben, [append("r", b"", Some(vec![id]))]);
    meet(&mut ada, &mut ben);
    assert!(ada.replica.store().is_empty());
}

#[test]
fn an_increment_stays_if_two_replicas_delete_its_row_and_undo_that() {
    for (is_shared, meets_between) in [(false, false), (false, true), (true, false), (true, true)] {
        let [mut ada, mut ben] = with_row(&object([("f", 0.into())]));
        write(&mut ben, [increment(1)]);
        if is_shared {
            meet(&mut ada, &mut ben);
        }
        let [of_ada, of_ben] = [&mut ada, &mut ben].map(|driver| write(driver, [delete("r")]));
        write(&mut ada, [of_ada]);
        if meets_between {
            meet(&mut ada, &mut ben);
        }
        write(&mut ben, [of_ben]);
        meet(&mut ada, &mut ben);
        assert_eq!(values_of(&read(&ada, "r").unwrap(), "f"), [1.into()]);
    }
}

#[test]
fn a_merge_keeps_its_object_whole_beside_a_removal_and_keeps_no_replaced_value() {
    let address = |city: &str, zip: &str| object([("city", city.into()), ("zip", zip.into())]);
    let merge = || save(&address("Bonn", "old"), &object([("city", "Beuel".into())]));
    let assign_zip = FieldOperation::Assign(encode(&object([("zip", "new".into())])));
    let cases = [
        (FieldOperation::Set(UNDEFINED.into()), address("Beuel", "old")),
        (assign_zip, address("Beuel", "new")),
        (
            FieldOperation::Set(encode(&address("Bonn", "new"))),
            address("Beuel", "new"),
        ),
    ];
    for (other, merged) in cases {
        let has_old_rest = |driver: &Driver| {
            let mut rests = driver.replica.store().live_siblings("\0cards\0r\0f\0o");
            rests.any(|rest| rest.value.loaded().unwrap().ends_with(b"old"))
        };
        let [mut ada, mut ben] = with_row(&object([("f", address("Bonn", "old"))]));
        write(&mut ada, [merge()]);
        assert!(has_old_rest(&ada));
        write(&mut ben, [update("r", "f", other.clone())]);
        meet(&mut ada, &mut ben);
        let stale = Sweep::new(Default::default()).next_rows(ben.replica.store()).unwrap();
        write(&mut ben, stale.into_iter().map(Operation::Prune));
        assert_eq!(values_of(&read(&ben, "r").unwrap(), "f")[0], merged);
        assert_eq!(has_old_rest(&ben), merged == address("Beuel", "old"));

        let [mut ada, _] = with_row(&object([("f", address("Bonn", "old"))]));
        write(&mut ada, [merge()]);
        let undo = write(&mut ada, [update("r", "f", other)]);
        assert!(!has_old_rest(&ada));
        write(&mut ada, [undo]);
        assert!(has_old_rest(&ada));
    }
}

#[test]
fn a_number_replaces_the_increments_of_its_version_whenever_later_ones_arrive() {
    for arrives_first in [false, true] {
        let [mut ada, mut ben] = with_row(&object([("f", 9.into())]));
        write(&mut ben, [increment(1)]);
        meet(&mut ada, &mut ben);
        let version = read(&ada, "r").unwrap().version.encode();
        write(&mut ben, [increment(-3)]);
        if arrives_first {
            meet(&mut ada, &mut ben);
        }
        let save = FieldChange {
            seen: Seen::Version(RowVersion::decode(&version).unwrap()),
            ..change("f", FieldOperation::Set(encode(&20.into())))
        };
        write(&mut ada, [Operation::Row(key("r"), RowAction::Update([save].into()))]);
        meet(&mut ada, &mut ben);
        assert_eq!(values_of(&read(&ben, "r").unwrap(), "f"), [17.into()]);
    }
}

#[test]
fn a_copy_keeps_its_author_until_the_row_is_written() {
    let [mut ada, mut ben] = with_row(&object([("f", 0.into())]));
    write(&mut ben, [set("r", "f", 1)]);
    meet(&mut ada, &mut ben);
    let backup = reopen(config(9), ada.now, ada.batches.clone()).unwrap();
    let author = |driver: &Driver| read(driver, "r").unwrap().updated_by;
    for operation in [delete("r"), set("r", "f", 2), delete("r")] {
        let undo = write(&mut ada, [operation]);
        write(&mut ada, [undo]);
        meet(&mut ada, &mut ben);
        assert_eq!([author(&ada), author(&ben)], [ben.replica.member(); 2]);
    }
    write(&mut ada, [set("r", "f", 2)]);
    assert_eq!(author(&ada), ada.replica.member());
    write(&mut ada, [delete("r")]);
    assert!(ada.replica.store().is_empty());
    let batch = Restore::new(&ada.replica, backup, false).next_batch(&ada.replica);
    execute(&mut ada, batch.unwrap()).unwrap();
    assert_eq!(author(&ada), ben.replica.member());
}

#[test]
fn an_undo_reverses_each_write_of_a_plain_key() {
    let writes = || {
        [put(KEY, "new"), stored::delete(KEY)]
            .map(Operation::Key)
            .into_iter()
            .chain([add(7)])
    };
    for before in writes() {
        for operation in writes() {
            let [mut ada, mut ben] = with_row(&object([("f", 0.into())]));
            write(&mut ben, [before.clone()]);
            meet(&mut ada, &mut ben);
            let shown = |driver: &Driver| driver.replica.get(KEY).cloned();
            let first = shown(&ada);
            let batch = WriteBatch {
                is_undoable: true,
                ..WriteBatch::atomic([operation])
            };
            let Ok(outcome) = execute(&mut ada, batch) else {
                continue;
            };
            let second = shown(&ada);
            let redo = write(&mut ada, [Operation::Undo(Vec::from_iter(outcome.undo_record))]);
            assert_eq!(shown(&ada), first);
            write(&mut ada, [redo]);
            assert_eq!(shown(&ada), second);
        }
    }
}

#[test]
fn an_undo_names_the_changes_that_stay() {
    let own_put = Operation::Key(put(KEY, "of Ada"));
    let cases = [
        (own_put, Operation::Key(put(KEY, "of Ben")), vec![Kept::Key(KEY.into())]),
        (
            set("r", "f", 1),
            set("r", "f", 2),
            vec![Kept::Field(key("r"), "f".into())],
        ),
        (increment(1), set("r", "f", 5), vec![Kept::Field(key("r"), "f".into())]),
        (set("r", "f", 1), delete("r"), vec![Kept::DeletedRow(key("r"))]),
        (
            insert("s", &object([("f", 0.into())])),
            set("s", "f", 1),
            vec![Kept::ChangedRow(key("s"))],
        ),
        (set("r", "f", 1), set("r", "g", 2), vec![]),
        (increment(1), increment(2), vec![]),
    ];
    for (own, later, kept) in cases {
        let [mut ada, mut ben] = with_row(&object([("f", 0.into())]));
        let undo = write(&mut ada, [own]);
        meet(&mut ada, &mut ben);
        write(&mut ben, [later]);
        meet(&mut ada, &mut ben);
        assert_eq!(execute(&mut ada, WriteBatch::atomic([undo])).unwrap().kept, kept);
    }
}

#[test]
fn no_loser_shows_after_a_value_has_expired() {
    let [mut ada, mut ben] = with_row(&object([("f", 0.into())]));
    for (driver, value) in [(&mut ada, "one"), (&mut ben, "other")] {
        write(driver, [Operation::Key(put(KEY, value))]);
    }
    let mut cy = Driver::new(3);
    meet(&mut ada, &mut ben);
    meet(&mut ada, &mut cy);
    let expiring = Operation::Expiring(Duration::from_secs(1), Operation::Key(put(KEY, "new")).into());
    write(&mut cy, [expiring]);
    cy.advance_time(Duration::from_secs(2));
    assert_eq!(cy.replica.get(KEY), None);
}

const KEY: &str = "k";

fn add(amount: i64) -> Operation {
    Operation::Key(Write::Add {
        key: KEY.into(),
        amount,
    })
}

fn plain_insert(fields: &Cbor, updates: Vec<(Key, Value)>) -> Operation {
    let new = NewRow {
        fields: encode(fields),
        updates,
        if_missing: false,
    };
    Operation::Row(key("r"), RowAction::Insert(new))
}

fn count(driver: &Driver) -> Option<i64> {
    counter::decode(driver.replica.get(KEY)?.loaded()?)
}

fn increment(amount: i64) -> Operation {
    update("r", "f", FieldOperation::Increment(amount))
}

fn with_row(fields: &Cbor) -> [Driver; 2] {
    let [mut ada, mut ben] = [1, 2].map(Driver::new);
    write(&mut ada, [insert("r", fields)]);
    meet(&mut ada, &mut ben);
    [ada, ben]
}

fn meet(one: &mut Driver, other: &mut Driver) {
    // The second session has the events that the first has caused.
    for _ in 0..2 {
        connect(one, other);
        settle(one, other);
        disconnect(one, other);
    }
}
