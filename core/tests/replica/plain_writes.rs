//! Tests of writes without a context. Such a write replaces the values that a plain read shows and
//! those that the same replica wrote before, and no others. A replica receives concurrent writes of
//! one key.

use gossipstore_core::{
    disk::DiskReader,
    replica::{Key, Opener, Write},
};

use crate::support::{
    Driver, config, connect, gossip, put, settle,
    stored::{SMALL, StoredReplica, store},
};

/// Returns a replica that has received these concurrent writes of the key "k". The last one has the
/// latest timestamp.
fn reader(values: &[&str]) -> Driver {
    let mut reader = Driver::new(200);
    feed_writes(&mut reader, 10, values);
    reader
}

/// Feeds the reader one write from each of several writers that have not seen each other. `first`
/// is the seed of the first writer.
fn feed_writes(reader: &mut Driver, first: u8, values: &[&str]) {
    for (number, value) in (first..).zip(values) {
        let mut writer = Driver::new(number);
        writer.now.0 += u64::from(number);
        writer.set("k", value);
        gossip(&mut writer, reader);
    }
}

fn add(driver: &mut Driver, key: &str, amount: i64) {
    let key = Key::from(key);
    driver.transact([Write::Add { key, amount }]).expect("a counter");
}

#[test]
fn a_put_keeps_siblings_that_were_never_shown() {
    let mut reader = reader(&["first", "second", "third"]);
    assert_eq!(reader.get("k"), Some("third".into()));
    reader.set("k", "mine");
    assert_eq!(reader.values("k"), ["first", "mine", "second"]);
    reader.set("k", "mine again");
    assert_eq!(reader.values("k"), ["first", "mine again", "second"]);
}

#[test]
fn a_put_replaces_siblings_equal_to_the_winner() {
    let mut reader = reader(&["same", "other", "same", "same"]);
    reader.set("k", "mine");
    assert_eq!(reader.values("k"), ["mine", "other"]);
    assert_eq!(reader.replica.live_dots().count(), 2);
}

#[test]
fn a_delete_removes_all_siblings() {
    let mut reader = reader(&["first", "second", "third"]);
    reader.delete("k");
    assert_eq!(reader.values("k"), Vec::<String>::new());
}

#[test]
fn a_write_with_a_context_replaces_exactly_its_values() {
    let mut reader = reader(&["first", "second"]);
    let context = reader.replica.siblings("k").context;
    feed_writes(&mut reader, 20, &["later"]);
    reader
        .transact([crate::support::put_with_context("k", "resolved", Some(context))])
        .expect("a valid write");
    assert_eq!(reader.values("k"), ["later", "resolved"]);
}

#[test]
fn a_put_replaces_values_that_the_replica_wrote_before_a_restart() {
    let mut stored = StoredReplica::new(SMALL);
    stored.transact([put("k", "mine")]);
    stored.flush(false);
    let opener = Opener::new(config(9), stored.driver.now, DiskReader::new(store(), SMALL));
    let opened = opener.open_all(stored.records.iter()).expect("an undamaged disk");
    let mut reopened = Driver::with(config(9));
    reopened.replace(opened.expect("it was written").replica);
    feed_writes(&mut reopened, 10, &["theirs", "shown"]);
    reopened.set("k", "mine again");
    // The author id is new, but the replica is the same.
    assert_eq!(reopened.values("k"), ["mine again", "theirs"]);
}

#[test]
fn a_put_replaces_all_counters_of_the_shown_sum() {
    let mut reader = Driver::new(200);
    for number in 1..4 {
        let mut writer = Driver::new(number);
        add(&mut writer, "k", number.into());
        gossip(&mut writer, &mut reader);
    }
    reader.set("k", "a value");
    assert_eq!(reader.values("k"), ["a value"]);
}

#[test]
fn replicas_that_write_in_turn_keep_one_value() {
    let [mut a, mut b] = [Driver::new(1), Driver::new(2)];
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    for n in 0..20 {
        a.set("k", &format!("a {n}"));
        gossip(&mut a, &mut b);
        b.set("k", &format!("b {n}"));
        gossip(&mut b, &mut a);
        assert_eq!((a.values("k").len(), b.values("k").len()), (1, 1));
    }
}
