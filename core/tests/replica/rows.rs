//! Tests of rows by examples. `tests/simulation/rows` checks random calls against an oracle.

use std::time::Duration;

use gossipstore_core::{
    causality::{Dots, Event as TxnEvent, Kind, Op, Tips, Txn},
    id::AuthorId,
    replica::{
        CommandError, Event, FieldChange, FieldOperation, Input, Operation, Rights, RowAction, Scan, WriteBatch,
    },
    rows::{Column, Loaded, Page, Query, Selection, Unreadable},
    time::Hlc,
    wire::Gossip,
};

use crate::support::{
    Driver, connect, disconnect, gossip, put,
    rows::{
        Cbor, UNDEFINED, change, decode, delete, encode, execute, insert, key, object, read, set, set_of, update,
        values_of, write,
    },
    settle,
};

pub(crate) fn meet(one: &mut Driver, other: &mut Driver) {
    connect(one, other);
    settle(one, other);
    disconnect(one, other);
}

/// Returns two replicas that have the row `r` with the title "milk".
fn pair() -> (Driver, Driver) {
    let (mut ann, mut ben) = (Driver::new(1), Driver::new(2));
    write(&mut ann, [insert("r", &object([("title", "milk".into())]))]);
    meet(&mut ann, &mut ben);
    (ann, ben)
}

fn values(driver: &Driver, field: &str) -> Vec<Cbor> {
    values_of(&read(driver, "r").expect("the row exists"), field)
}

fn query(driver: &Driver, query: &Query) -> Page {
    let mut steps = (0..1_000).filter_map(|_| driver.replica.query(query, &mut |_| Loaded::Lost, driver.now));
    steps.next().expect("the query ends")
}

fn by_title() -> Query {
    let (field, default) = ("title".into(), None);
    Query {
        columns: [Column {
            field,
            default,
            is_descending: false,
        }]
        .into(),
        ..Query::all("cards")
    }
}

/// Gives a replica entries that no honest one writes.
pub(crate) fn forge(driver: &mut Driver, entries: impl IntoIterator<Item = (String, Vec<u8>)>) {
    let author = AuthorId([7; 16]);
    for (key, value) in entries {
        let op = Op::Put {
            key: key.into(),
            value: value.into(),
            kind: Kind::Value,
            expires: None,
            hlc: Hlc::default(),
        };
        let txn = Txn {
            author,
            first: driver.replica.vector().get(&author) + 1,
            hlc: Hlc::default(),
            deps: Tips::default(),
            events: [TxnEvent {
                op,
                removes: Dots::default(),
            }]
            .into(),
        };
        driver.feed(Input::Gossiped {
            peer: None,
            message: Gossip::Txn(txn),
        });
    }
}

#[test]
fn keeps_the_fields_of_200_members_who_write_offline() {
    for is_inserted in [false, true] {
        let mut hub = if is_inserted { pair().0 } else { Driver::new(1) };
        let mut members: Vec<_> = (2..202).map(Driver::new).collect();
        members.iter_mut().for_each(|member| meet(&mut hub, member));
        for (number, member) in members.iter_mut().enumerate() {
            let change = change(&format!("field {number}"), FieldOperation::Set(encode(&true.into())));
            write(member, [Operation::Row(key("r"), RowAction::Upsert([change].into()))]);
            meet(&mut hub, member);
        }
        hub.advance_time(Duration::from_mins(1));
        let fields = decode(&read(&hub, "r").expect("the row exists").fields);
        assert_eq!(fields.as_map().map(Vec::len), Some(200 + usize::from(is_inserted)));
        assert!(
            !hub.events
                .iter()
                .any(|event| matches!(event, Event::SiblingsDropped { .. }))
        );
    }
}

#[test]
fn a_tick_in_a_row_of_20_kb_sends_one_short_message() {
    let (mut ann, mut ben) = pair();
    connect(&mut ann, &mut ben);
    let id = "01JFZ3Q8W5T0XK4M7N2B9C";
    write(&mut ann, [insert(id, &object([("notes", "x".repeat(20_000).into())]))]);
    ann.gossip.clear();
    write(&mut ann, [set(id, "done", true)]);
    assert_eq!(Vec::from_iter(ann.gossip.iter().map(Vec::len)), [106]);
}

#[test]
fn twenty_updates_of_a_field_in_one_batch_make_one_event() {
    let (mut ann, _) = pair();
    write(&mut ann, (0..20).map(|n| set("r", "title", n)));
    let batch = ann.batches.last().expect("a batch");
    assert_eq!((batch.entries.len(), batch.records.len()), (1, 0));
    assert_eq!(values(&ann, "title"), [19.into()]);
}

#[test]
fn an_operation_that_fails_spares_the_others_unless_the_batch_is_atomic() {
    let (mut ann, _) = pair();
    let operations = [
        set("gone", "a", 1),
        set("r", "a", 1),
        update("r", "title", FieldOperation::Increment(1)),
    ];
    let missing = CommandError::NoSuchRow { row: key("gone") };
    assert_eq!(
        execute(&mut ann, WriteBatch::atomic(operations.clone())),
        Err(missing.clone())
    );
    assert_eq!(values(&ann, "a"), []);
    let batch = WriteBatch {
        operations: operations.into(),
        ..WriteBatch::default()
    };
    let failures = execute(&mut ann, batch).expect("the batch is executed").failures;
    assert_eq!(
        failures,
        [(0, missing), (2, CommandError::NotAnInteger { field: "title".into() })]
    );
    assert_eq!(values(&ann, "a"), [1.into()]);
}

#[test]
fn operations_on_a_missing_field_start_from_its_default() {
    let (mut ann, mut ben) = pair();
    let from = |default: Cbor, change: FieldChange| {
        let default = Some(encode(&default));
        Operation::Row(key("r"), RowAction::Update([FieldChange { default, ..change }].into()))
    };
    let tags = |tag: &str| encode(&Cbor::Array([tag.into()].into()));
    let default_tags = || set_of(["a".into(), "b".into()]);
    for (driver, operation) in [
        (&mut ann, FieldOperation::Add(tags("c"))),
        (&mut ben, FieldOperation::Remove(tags("a"))),
    ] {
        let count = change("stock", FieldOperation::Increment(-1));
        write(
            driver,
            [from(10.into(), count), from(default_tags(), change("tags", operation))],
        );
    }
    meet(&mut ann, &mut ben);
    assert_eq!(values(&ann, "stock"), [8.into()]);
    assert_eq!(values(&ann, "tags"), [set_of(["b".into(), "c".into()])]);
    write(
        &mut ann,
        [from(10.into(), change("stock", FieldOperation::Set(UNDEFINED.into())))],
    );
    assert_eq!(values(&ann, "stock"), []);
    write(
        &mut ann,
        [from(10.into(), change("stock", FieldOperation::Increment(1)))],
    );
    assert_eq!(values(&ann, "stock"), [11.into()]);
}

#[test]
fn a_delete_wins_and_keeps_the_concurrent_update_as_a_conflict() {
    let (mut ann, mut ben) = pair();
    let undo = write(&mut ann, [delete("r")]);
    write(&mut ben, [set("r", "done", true)]);
    meet(&mut ann, &mut ben);
    assert_eq!(read(&ben, "r"), None);
    let conflicts = query(
        &ann,
        &Query {
            selection: Selection::Conflicts,
            ..Query::all("cards")
        },
    )
    .rows;
    let [(_, Ok(row))] = &conflicts[..] else {
        panic!("{conflicts:?}")
    };
    assert_eq!((row.is_deleted, values_of(row, "done")), (true, vec![true.into()]));
    write(&mut ann, [undo]);
    assert_eq!(
        [values(&ann, "title"), values(&ann, "done")],
        [["milk".into()], [true.into()]]
    );
}

#[test]
fn an_update_is_later_than_a_row_from_the_future_and_leaves_the_clock_alone() {
    let (mut ann, mut ben) = pair();
    ben.now.0 += 86_400_000;
    write(&mut ben, [set("r", "a", 1)]);
    meet(&mut ann, &mut ben);
    write(&mut ann, [set("r", "b", 1)]);
    assert_eq!(read(&ann, "r").map(|row| row.updated_by), Some(ann.replica.member()));
    write(&mut ann, [insert("other", &object::<&str>([]))]);
    assert_eq!(read(&ann, "other").map(|row| row.updated_at), Some(ann.now));
}

#[test]
fn a_row_from_the_future_dates_no_other_row_of_its_batch() {
    let (mut ann, mut ben) = pair();
    ben.now.0 += 365 * 86_400_000;
    write(&mut ben, [insert("future", &object::<&str>([]))]);
    meet(&mut ann, &mut ben);
    connect(&mut ann, &mut ben);
    write(&mut ann, [set("r", "a", 1), set("future", "a", 1)]);
    gossip(&mut ann, &mut ben);
    for driver in [&ann, &ben] {
        let times = ["r", "future"].map(|id| read(driver, id).map(|row| row.updated_at));
        assert_eq!(times, [Some(ann.now), Some(ben.now)]);
    }
}

#[test]
fn a_put_wins_over_the_siblings_of_its_key_although_its_clock_is_behind() {
    let (mut ann, mut ben) = pair();
    let mut cy = Driver::new(3);
    for (driver, value) in [(&mut ben, "ben"), (&mut cy, "cy")] {
        driver.now.0 += 600_000;
        driver.set("k", value);
        meet(&mut ann, driver);
    }
    ann.set("k", "ann");
    assert_eq!((ann.get("k"), ann.values("k").len()), (Some("ann".into()), 2));
}

#[test]
fn an_undo_record_covers_keys_and_rows() {
    let (mut ann, _) = pair();
    let undo = write(&mut ann, [Operation::Key(put("k", "ann")), set("r", "title", "tea")]);
    write(&mut ann, [undo]);
    assert_eq!((ann.get("k"), values(&ann, "title")), (None, vec!["milk".into()]));
}

#[test]
fn an_undo_keeps_a_concurrent_value_with_the_same_timestamp() {
    // A record has short values, and the hashes of long ones.
    for length in [1, 100] {
        let (mut ann, mut ben) = pair();
        let (anns, bens) = ("a".repeat(length), "b".repeat(length));
        let undo_own = write(&mut ann, [set("r", "title", anns.as_str())]);
        write(&mut ben, [set("r", "title", bens.as_str())]);
        let timestamp = |driver: &Driver| driver.batches.last().expect("it has written").entries[0].hlc;
        assert_eq!(timestamp(&ann), timestamp(&ben));
        meet(&mut ann, &mut ben);

        // Both values come back as copies by Ann.
        let undo_delete = write(&mut ann, [delete("r")]);
        write(&mut ann, [undo_delete]);
        write(&mut ann, [undo_own]);
        assert_eq!(values(&ann, "title"), [bens.into()]);
    }
}

#[test]
fn a_device_that_was_away_for_a_month_deletes_no_update_of_a_row_that_is_back() {
    let (mut ann, mut ben) = pair();
    let mut cy = Driver::new(3);
    cy.feed(Input::RelayClock { ahead_ms: 0 });
    let undo = write(&mut ann, [delete("r")]);
    write(&mut ben, [set("r", "title", "tea")]);
    meet(&mut cy, &mut ann);
    meet(&mut cy, &mut ben);
    write(&mut ann, [undo]);
    cy.advance_time(Duration::from_hours(40 * 24));
    meet(&mut cy, &mut ann);
    assert_eq!(values(&ann, "title"), ["tea".into()]);
}

#[test]
fn a_reader_with_many_expired_keys_sleeps_until_it_may_write() {
    let mut ann = Driver::new(1);
    let expiring = |n: u32| Operation::Expiring(Duration::from_secs(1), Operation::Key(put(&n.to_string(), "")).into());
    execute(&mut ann, WriteBatch::atomic((0..33_000).map(expiring))).expect("valid keys");
    ann.feed(Input::SetRights(Rights::Read));
    ann.feed(Input::RelayClock { ahead_ms: 0 });
    ann.now.0 += 60_000;
    for _ in 0..20 {
        ann.now.0 += 1_000;
        ann.feed(Input::Tick);
    }
    assert!(ann.replica.poll_timeout().is_none_or(|at| at > ann.now));
    ann.feed(Input::SetRights(Rights::Write));
    ann.advance_time(Duration::from_mins(1));
    assert_eq!(ann.replica.live_dots().count(), 0);
}

#[test]
fn more_queries_at_once_than_there_are_indexes_all_end() {
    let mut ann = Driver::new(1);
    let row = |n: u32| insert(&n.to_string(), &object([("title", n.into())]));
    write(&mut ann, (0..40_000).map(row));
    let by_field = |n| {
        let mut query = Query {
            limit: 1,
            is_declared: n % 2 == 0,
            ..by_title()
        };
        query.columns[0].field = format!("field {n}").into();
        query
    };
    let mut waiting = Vec::from_iter((0..140).map(by_field));
    for _ in 0..60 {
        waiting.retain(|query| ann.replica.query(query, &mut |_| Loaded::Lost, ann.now).is_none());
    }
    assert_eq!(waiting.len(), 0);
}

#[test]
fn plain_reads_and_writes_do_not_reach_rows() {
    let (mut ann, _) = pair();
    assert_eq!((ann.replica.len(), ann.replica.scan(&Scan::default()).count()), (0, 0));
    assert_eq!(
        ann.transact([put(key("r").head(), "1")]),
        Err(CommandError::KeyReserved)
    );
}

#[test]
fn a_malformed_row_is_reported_and_hides_no_other() {
    let deep = [vec![0xa1, 0x61, b'a'], vec![0x81; 100_000]].concat();
    let claimed = vec![0xbb, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff];
    let unsorted = vec![0xa2, 0x61, b'b', 1, 0x61, b'a', 1];
    for head in [vec![], vec![1], vec![0xa1, 1, 1], deep, claimed, unsorted] {
        let (mut ann, _) = pair();
        forge(&mut ann, [("\0cards\0bad".into(), head), ("\0cards".into(), vec![1])]);
        for all in [Query::all("cards"), by_title()] {
            let mut rows = Vec::from_iter(query(&ann, &all).rows.into_iter().map(|(key, row)| (key, row.err())));
            rows.sort_by_key(|(key, _)| key.clone());
            assert_eq!(rows, [(key("bad"), Some(Unreadable::Malformed)), (key("r"), None)]);
        }
        write(&mut ann, [delete("bad")]);
        assert_eq!(query(&ann, &by_title()).rows.len(), 1);
    }
}

/// Reading would not end within the test's time if it were quadratic in the number of heads.
#[test]
fn reads_a_row_with_30_000_concurrent_inserts() {
    let mut ann = Driver::new(1);
    let head = |n: u32| encode(&object([("title".to_owned(), n.into()), (format!("f{n}"), n.into())])).to_vec();
    let author = AuthorId([7; 16]);
    let event = |n| TxnEvent {
        op: Op::Put {
            key: key("r").head().clone(),
            value: head(n).into(),
            kind: Kind::Value,
            expires: None,
            hlc: Hlc::default(),
        },
        removes: Dots::default(),
    };
    let txn = Txn {
        author,
        first: 1,
        hlc: Hlc::default(),
        deps: Tips::default(),
        events: (0..30_000).map(event).collect(),
    };
    ann.feed(Input::Gossiped {
        peer: None,
        message: Gossip::Txn(txn),
    });
    assert_eq!(values(&ann, "title").len(), 30_000);
    write(&mut ann, [delete("r")]);
    assert!(ann.replica.store().is_empty());
}

#[test]
fn refuses_a_write_that_would_make_a_row_too_large() {
    let (mut ann, _) = pair();
    let half = Cbor::Bytes(vec![0; 9 << 20]);
    write(&mut ann, [set("r", "a", half.clone())]);
    let result = execute(&mut ann, WriteBatch::atomic([set("r", "b", half)]));
    assert!(matches!(result, Err(CommandError::RowTooLarge { .. })));
    write(&mut ann, [set("r", "a", Cbor::Bytes(vec![1; 9 << 20]))]);
}

#[test]
fn a_scan_follows_changes_between_its_steps() {
    follows_changes_between_steps(false);
}

#[test]
fn an_index_is_built_in_steps_and_follows_changes_between_them() {
    follows_changes_between_steps(true);
}

fn follows_changes_between_steps(is_declared: bool) {
    let mut ann = Driver::new(1);
    let row = |n: u32| insert(&n.to_string(), &object([("title", (n * 7_919 % 30_000).into())]));
    write(&mut ann, (0..30_000).map(row));
    write(&mut ann, (20_000..30_000).map(|n| set(&n.to_string(), "other", 1)));
    let first_three = Query {
        limit: 3,
        is_declared,
        ..by_title()
    };
    assert_eq!(ann.replica.query(&first_three, &mut |_| Loaded::Lost, ann.now), None);
    write(
        &mut ann,
        [delete("0"), set("10", "title", -2), set("9999", "title", -1)],
    );
    let ids = |driver: &Driver| Vec::from_iter(query(driver, &first_three).rows.into_iter().map(|(key, _)| key));
    assert_eq!(ids(&ann), ["10", "9999", "7679"].map(key));
    // So many changes make the index start again.
    write(&mut ann, (1..25_000).map(|n| delete(&n.to_string())));
    assert_eq!(
        query(
            &ann,
            &Query {
                selection: Selection::Count,
                ..by_title()
            }
        )
        .count,
        5_000
    );
}

/// With cubic time, this would take many minutes.
#[test]
fn sets_a_field_with_many_forged_markers_and_bases() {
    let (mut ann, _) = pair();
    let keys = (0..10_000).flat_map(|n| ["\0", "b"].map(|kind| format!("\0cards\0r\0f\0{kind}{n}")));
    forge(&mut ann, keys.map(|key| (key, vec![0xf7])));
    write(&mut ann, [set("r", "f", 1)]);
}
