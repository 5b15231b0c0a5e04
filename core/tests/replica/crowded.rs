//! Tests of merge events. A key with many concurrent values does not grow without limit. Every
//! replica drops the same values, and callers are notified. One replica receives the values of many
//! writers that have not seen each other.

use std::time::Duration;

use gossipstore_core::{
    causality::{Dots, Event as TxnEvent, Kind, Op, Tips, Txn},
    id::{AuthorId, Peer},
    replica::{Config, Event, Input, Key, Scan, Value},
    store::SIBLINGS_COUNTED_MAX,
    time::{Hlc, Timestamp},
    wire::Gossip,
};

use crate::support::{Driver, config, connect, gossip, put, settle};

/// Returns a replica that has received this many concurrent writes of one key.
fn crowded(writers: u8, value: impl Fn(u8) -> String) -> Driver {
    let mut reader = keeping_16(200);
    for number in 0..writers {
        let mut writer = Driver::new(number);
        writer.now = writer.now + Duration::from_millis(number.into());
        writer.transact([put("k", &value(number))]).expect("a valid write");
        gossip(&mut writer, &mut reader);
    }
    reader
}

fn keeping_16(seed: u8) -> Driver {
    Driver::with(Config {
        values_max: 16,
        ..config(seed)
    })
}

fn dropped(driver: &Driver) -> Vec<usize> {
    let dropped = driver.events.iter().filter_map(|event| match event {
        Event::SiblingsDropped { values, .. } => Some(*values),
        _ => None,
    });
    dropped.collect()
}

#[test]
fn a_merge_drops_the_values_of_lowest_rank_and_reports_them() {
    let mut reader = crowded(40, |number| format!("value {number:02}"));
    let winner = reader.get("k");
    assert_eq!(reader.values("k").len(), 40, "nothing is dropped at once");
    reader.advance_time(Duration::from_secs(11));
    let expected: Vec<_> = (24..40).map(|number| format!("value {number:02}")).collect();
    assert_eq!((reader.values("k"), reader.get("k")), (expected, winner));
    assert_eq!(dropped(&reader), [24]);

    let mut other = keeping_16(201);
    connect(&mut reader, &mut other);
    settle(&mut reader, &mut other);
    assert_eq!(other.values("k"), reader.values("k"));
    other.advance_time(Duration::from_secs(30));
    assert_eq!(
        other.replica.digest(),
        reader.replica.digest(),
        "nothing remains to be merged"
    );
}

#[test]
fn by_default_it_keeps_a_value_of_each_member() {
    let mut reader = Driver::new(201);
    let mut source = crowded(200, |number| format!("value {number}"));
    connect(&mut source, &mut reader);
    settle(&mut source, &mut reader);
    reader.advance_time(Duration::from_secs(11));
    assert_eq!(
        (reader.replica.siblings("k").values.len(), dropped(&reader)),
        (200, vec![])
    );
}

#[test]
fn keeps_as_many_siblings_as_the_limit_allows() {
    let mut reader = crowded(16, |number| format!("value {number:02}"));
    reader.advance_time(Duration::from_mins(1));
    assert_eq!((reader.values("k").len(), dropped(&reader)), (16, vec![]));
    assert_eq!(
        reader.replica.author(),
        None,
        "a replica that only reads makes no events"
    );
}

#[test]
fn a_merge_removes_duplicate_values_first_and_does_not_report_them() {
    let mut reader = crowded(40, |number| format!("value {:02}", number % 10));
    assert_eq!(reader.values("k").len(), 10);
    reader.advance_time(Duration::from_secs(11));
    assert_eq!((reader.values("k").len(), dropped(&reader)), (10, vec![]));
    assert_eq!(reader.replica.live_dots().count(), 10);
}

#[test]
fn a_replica_that_receives_a_merge_in_time_reports_it_and_writes_none() {
    let mut reader = crowded(40, |number| format!("value {number:02}"));
    let mut other = keeping_16(201);
    connect(&mut reader, &mut other);
    settle(&mut reader, &mut other);
    reader.advance_time(Duration::from_secs(11));
    gossip(&mut reader, &mut other);
    other.advance_time(Duration::from_secs(30));
    assert_eq!((dropped(&reader), dropped(&other)), (vec![24], vec![24]));
    assert_eq!(other.replica.author(), None);
    assert_eq!(other.values("k"), reader.values("k"));
}

#[test]
fn a_write_that_supersedes_all_siblings_prevents_the_merge() {
    let mut reader = crowded(40, |number| format!("value {number:02}"));
    let context = Some(reader.replica.siblings("k").context);
    let write = crate::support::put_with_context("k", "one for all", context);
    reader.transact([write]).expect("a valid write");
    reader.advance_time(Duration::from_mins(1));
    assert_eq!(
        (reader.values("k"), dropped(&reader)),
        (vec!["one for all".to_owned()], vec![])
    );
    reader.feed(Input::PeerDown { peer: Peer(0) });
}

#[test]
fn sorts_thousands_of_siblings_and_reduces_them_with_one_merge() {
    const VALUES: u64 = 3_000;
    let mut reader = keeping_16(200);
    // The order of arrival differs from the order of the timestamps.
    let timestamp = |n: u64| Hlc::at(Timestamp(1_700_000_000_000 - n * 1_237 % VALUES));
    for n in 1..=VALUES {
        let op = Op::Put {
            key: Key::from("k"),
            value: Value::from(n.to_le_bytes().as_slice()),
            kind: Kind::Value,
            expires: None,
            hlc: timestamp(n),
        };
        let txn = Txn {
            author: AuthorId([7; 16]),
            first: n,
            hlc: timestamp(n),
            deps: Tips::default(),
            events: [TxnEvent {
                op,
                removes: Dots::default(),
            }]
            .into(),
        };
        let message = Gossip::Txn(txn);
        reader.feed(Input::Gossiped { peer: None, message });
    }
    let siblings = reader.replica.siblings("k");
    let actual: Vec<Hlc> = siblings.values.iter().map(|sibling| sibling.time).collect();
    let mut expected: Vec<Hlc> = (1..=VALUES).map(timestamp).collect();
    expected.sort_by(|one, other| other.cmp(one));
    assert_eq!(actual, expected);
    let all = Scan::default();
    let counted: Vec<usize> = reader.replica.scan(&all).map(|item| item.siblings).collect();
    assert_eq!(counted, [SIBLINGS_COUNTED_MAX]);

    reader.advance_time(Duration::from_secs(11));
    let siblings = reader.replica.siblings("k");
    let left: Vec<Hlc> = siblings.values.iter().map(|sibling| sibling.time).collect();
    assert_eq!(
        (left, dropped(&reader)),
        (expected[..16].to_vec(), vec![VALUES as usize - 16])
    );
}
