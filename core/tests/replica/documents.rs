//! Tests of the updates of documents. `wasm/tests/notes-model.test.ts` runs them with Yjs.

use gossipstore_core::{
    cache::Limits,
    disk::Sizes,
    replica::{CommandError, Config, Key, Operation, WriteBatch},
    rows::{Document, Query},
};

use crate::support::{
    Driver, config,
    rows::{append, delete, execute, insert, key, object, read, set, write},
    stored::StoredReplica,
};

fn note(id: &str) -> Operation {
    insert(id, &object([("title", "milk".into())]))
}

fn ids(driver: &Driver) -> Vec<Key> {
    let document = Document::read(driver.replica.store(), &key("r"), "body");
    document.updates.into_iter().map(|(id, _)| id).collect()
}

#[test]
fn an_update_is_named_by_its_hash_and_stored_once() {
    let mut driver = Driver::new(1);
    write(&mut driver, [note("r"), append("r", b"abc", None)]);
    write(&mut driver, [append("r", b"abc", None), set("r", "body", 1)]);
    assert_eq!(ids(&driver), ["ZDezrDhGUTP_tjt1"]);
}

#[test]
fn updates_go_and_return_with_their_row() {
    let mut driver = Driver::new(1);
    write(&mut driver, [note("r"), append("r", b"a", None)]);
    let before = read(&driver, "r").map(|row| row.documents);
    let undo = write(&mut driver, [delete("r")]);
    let refused = execute(&mut driver, WriteBatch::atomic([append("r", b"b", None)]));
    assert_eq!(refused, Err(CommandError::NoSuchRow { row: key("r") }));
    assert!(ids(&driver).is_empty());
    write(&mut driver, [undo]);
    assert_eq!(read(&driver, "r").map(|row| row.documents), before);
}

#[test]
fn a_compaction_keeps_unread_updates_and_revives_no_deleted_ones() {
    let mut driver = Driver::new(1);
    write(&mut driver, [note("r"), append("r", b"a", None)]);
    let known = ids(&driver);
    write(
        &mut driver,
        [append("r", b"unread", None), append("r", b"b", Some(known))],
    );
    let known = ids(&driver);
    assert_eq!(known.len(), 2);
    write(&mut driver, [delete("r"), note("r"), append("r", b"abc", Some(known))]);
    assert_eq!(ids(&driver), ["ZDezrDhGUTP_tjt1"]);
}

#[test]
fn a_list_of_5_000_notes_loads_no_document() {
    let config = Config {
        values: Limits::new(Some(1), None).expect("a limit"),
        ..config(1)
    };
    let mut stored = StoredReplica::with(config, Sizes::default());
    let all = (0..5_000).map(|n| n.to_string());
    write(
        &mut stored.driver,
        all.flat_map(|id| [note(&id), append(&id, &[7; 2_000], None)]),
    );
    stored.settle();
    let driver = stored.driver;
    assert!(!driver.replica.store().is_fully_loaded());
    let mut query = Query::all("cards");
    let mut count = 0;
    loop {
        let page = driver
            .replica
            .query(&query, &mut |value| panic!("{value:?} was loaded"), driver.now)
            .expect("nothing is pending");
        count += page
            .rows
            .iter()
            .filter(|(_, row)| row.as_ref().is_ok_and(|row| row.documents.len() == 1))
            .count();
        let Some(last) = page.last else { break };
        query.from = [&last[..], &[0]].concat();
    }
    assert_eq!(count, 5_000);
}
