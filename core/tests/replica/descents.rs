//! Tests of descents, which find differences cheaply where they cannot be described: removals
//! without a record, vectors of many authors, and entries lost by storage. Frames between two
//! replicas are delivered by hand and counted by kind.

use std::{collections::BTreeMap, time::Duration};

use gossipstore_core::{
    causality::{Equivocation, Event, Kind, Op, Txn},
    id::AuthorId,
    replica::{self, Config, Input, Value},
    time::Hlc,
    wire::{Frame, Gossip},
};

use crate::support::{Driver, PEER, config, connect, decoded, deliver, disconnect, settle};

/// The frames delivered, counted by kind, and their total size in bytes.
#[derive(Default, Debug)]
struct Traffic {
    frames: BTreeMap<&'static str, usize>,
    bytes: usize,
}

fn kind(frame: &[u8]) -> &'static str {
    match Frame::parse(frame).expect("honest frames") {
        Frame::Hello(_) => "HELLO",
        Frame::Have { .. } => "HAVE",
        Frame::Events { .. } => "EVENTS",
        Frame::Want { .. } => "WANT",
        Frame::Body { .. } => "BODY",
        Frame::Leaves { .. } => "LEAVES",
        Frame::Ask { .. } => "ASK",
        Frame::Vector { .. } => "VECTOR",
        Frame::Choose { .. } => "CHOOSE",
        Frame::Judge { .. } => "JUDGE",
        Frame::Nodes { .. } => "NODES",
        Frame::Expand { .. } => "EXPAND",
        Frame::End { .. } => "END",
        Frame::Nothing(_) => "NOTHING",
        Frame::Equal(_) => "EQUAL",
        Frame::Ack(_) => "ACK",
        Frame::Digest(..) => "DIGEST",
        Frame::Present { .. } => "PRESENT",
        Frame::Backlog { .. } => "BACKLOG",
        Frame::Enough(_) => "ENOUGH",
        Frame::Credit(_) => "CREDIT",
    }
}

impl Traffic {
    fn of(&self, kind: &str) -> usize {
        self.frames.get(kind).copied().unwrap_or(0)
    }
}

fn count_traffic(a: &mut Driver, b: &mut Driver) -> Traffic {
    let mut traffic = Traffic::default();
    while !a.sent.is_empty() || !b.sent.is_empty() {
        for (_, frame) in a.sent.iter().chain(&b.sent) {
            *traffic.frames.entry(kind(frame)).or_default() += 1;
            traffic.bytes += frame.len();
        }
        deliver(a, b);
        deliver(b, a);
    }
    traffic
}

/// Returns two equal replicas with a history in which every other entry of a block was removed.
/// This makes LEAVES long.
fn churned(ring_records: usize, leaves_bytes_max: usize) -> (Driver, Driver) {
    let with = |seed| {
        Driver::with(Config {
            ring_records,
            leaves_bytes_max,
            ..config(seed)
        })
    };
    let (mut a, mut b) = (with(1), with(2));
    for at in 0..12_000 {
        a.set(&format!("key {:06}", at / 2 * 2), "1");
        if at % 3 == 0 {
            a.set(&format!("other {:03}", at % 100), "1");
        }
    }
    a.gossip.clear();
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    disconnect(&mut a, &mut b);
    (a, b)
}

fn assert_equal(a: &Driver, b: &Driver) {
    assert_eq!(a.replica.vector(), b.replica.vector());
    let live = |driver: &Driver| driver.replica.live_dots().collect::<Vec<_>>();
    assert_eq!(live(a), live(b));
}

#[test]
fn a_descent_finds_removals_without_a_record_where_leaves_would_be_long() {
    let mut bytes = Vec::new();
    for leaves_bytes_max in [1_000, usize::MAX] {
        let (mut a, mut b) = churned(0, leaves_bytes_max);
        // Chains of removals without a record: the entry that `b` holds was overwritten, and its
        // successor was deleted.
        for at in [10, 5_000, 11_990] {
            let key = format!("key {at:06}");
            a.set(&key, "2");
            a.delete(&key);
        }
        // Events that `a` has not seen must not count as removed.
        b.set("only b", "1");
        b.delete("key 000400");
        connect(&mut a, &mut b);
        let traffic = count_traffic(&mut a, &mut b);
        assert_equal(&a, &b);
        assert_eq!((b.get("key 005000"), b.get("only b")), (None, Some("1".into())));
        assert_eq!(traffic.of("LEAVES") > 0, leaves_bytes_max > 1_000, "{traffic:?}");
        assert_eq!(traffic.of("NODES") > 0, leaves_bytes_max == 1_000, "{traffic:?}");
        bytes.push(traffic.bytes);
    }
    assert!(
        bytes[0] * 2 < bytes[1],
        "descent {} bytes, leaves {} bytes",
        bytes[0],
        bytes[1]
    );
}

#[test]
fn writes_and_deletes_during_a_descent_take_effect() {
    let (mut a, mut b) = churned(0, 0);
    a.set("key 000010", "2");
    a.delete("key 000010");
    b.set("from b", "1");
    // `a` receives the gossip about this write only after the descent has begun.
    let written = b.gossip.pop_back().expect("the write is gossiped");
    connect(&mut a, &mut b);
    let mut turns = 0;
    while !a.sent.is_empty() || !b.sent.is_empty() {
        let has_begun = a.sent.iter().any(|(_, frame)| kind(frame) == "NODES");
        if has_begun && turns == 0 {
            turns = 1;
            let message = decoded(&written);
            a.feed(Input::Gossiped {
                peer: Some(PEER),
                message,
            });
            a.delete("key 000500");
            assert_eq!(a.get("from b"), Some("1".into()));
        }
        deliver(&mut a, &mut b);
        deliver(&mut b, &mut a);
    }
    assert_eq!(turns, 1, "a descent took place");
    assert_equal(&a, &b);
    let read = ["from b", "key 000010", "key 000500"].map(|key| b.get(key));
    assert_eq!(read, [Some("1".into()), None, None]);
}

/// Returns two replicas that have both received one write from each of `count` authors.
fn with_authors(count: u64, vector_authors_max: usize) -> (Driver, Driver) {
    let with = |seed| {
        Driver::with(Config {
            vector_authors_max,
            ..config(seed)
        })
    };
    let (mut a, mut b) = (with(1), with(2));
    for at in 0..count {
        for driver in [&mut a, &mut b] {
            feed_foreign_write(driver, at, 1);
        }
    }
    (a, b)
}

/// Feeds a replica the `n`th write of another author.
fn feed_foreign_write(driver: &mut Driver, author: u64, n: u64) {
    // The ids are spread as random ids are.
    let id = blake3_like(author);
    let before = driver.replica.frontier().last().copied();
    let txn = Txn {
        author: AuthorId(id),
        first: n,
        hlc: Hlc(1_700_000_000_000 << 16),
        // Each transaction depends on the one before it, so that the frontier stays small.
        deps: before.into_iter().collect(),
        events: vec![Event {
            op: Op::Put {
                key: format!("key of {author}").into(),
                value: Value::from(&b"1"[..]),
                kind: Kind::Value,
                expires: None,
                hlc: Hlc::default(),
            },
            removes: [].into(),
        }],
    };
    driver.feed(Input::Gossiped {
        peer: None,
        message: Gossip::Txn(txn),
    });
}

fn blake3_like(number: u64) -> [u8; 16] {
    let mixed = number.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ number << 40;
    let high = mixed.rotate_left(17).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    (u128::from(high) << 64 | u128::from(mixed)).to_be_bytes()
}

#[test]
fn a_vector_of_many_authors_is_synchronised_by_its_differences() {
    // At the first session, a descent finds the differences.
    let (mut a, mut b) = with_authors(3_000, 1_000);
    feed_foreign_write(&mut a, 17, 2);
    feed_foreign_write(&mut a, 10_000, 1);
    feed_foreign_write(&mut b, 20_000, 1);
    connect(&mut a, &mut b);
    let first = count_traffic(&mut a, &mut b);
    assert_equal(&a, &b);
    assert!(first.of("ASK") > 0 && first.bytes < 12_000, "{first:?}");

    // At the second session, the vector is given relative to the last one that both held.
    disconnect(&mut a, &mut b);
    feed_foreign_write(&mut a, 18, 2);
    connect(&mut a, &mut b);
    let later = count_traffic(&mut a, &mut b);
    assert_equal(&a, &b);
    assert!(later.of("ASK") == 0 && later.bytes < 300, "{later:?}");

    // Known vectors are kept in memory only. After a restart, a descent finds the differences
    // again.
    disconnect(&mut a, &mut b);
    let config = Config {
        vector_authors_max: 1_000,
        ..config(9)
    };
    b = Driver::open(config, b.now, b.batches).expect("an undamaged disk");
    feed_foreign_write(&mut b, 19, 2);
    connect(&mut a, &mut b);
    let restarted = count_traffic(&mut a, &mut b);
    assert_equal(&a, &b);
    assert!(restarted.of("ASK") > 0 && restarted.bytes < 12_000, "{restarted:?}");
}

#[test]
fn a_descent_finds_thousands_of_authors_known_to_one_side_only() {
    let (mut a, mut b) = with_authors(0, 100);
    for at in 0..2_500 {
        feed_foreign_write(&mut a, at, 1);
    }
    b.set("b", "1");
    connect(&mut a, &mut b);
    count_traffic(&mut a, &mut b);
    assert_equal(&a, &b);
    assert_eq!(b.replica.vector().len(), 2_501);
}

#[test]
fn an_audit_finds_entries_lost_by_storage() {
    let (mut a, mut b) = (Driver::new(1), Driver::new(2));
    for at in 0..1_000 {
        a.set(&format!("key {at}"), "1");
    }
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    let audits = |a: &mut Driver, b: &mut Driver| {
        let mut nodes = 0;
        for _ in 0..60 {
            a.advance_time(Duration::from_secs(10));
            b.advance_time(Duration::from_secs(10));
            nodes += count_traffic(a, b).of("NODES");
        }
        nodes
    };
    assert!(audits(&mut a, &mut b) > 0, "intact stores are audited too");
    let forks = |driver: &Driver| {
        let forks = driver.events.iter().filter_map(|event| match event {
            replica::Event::Forked(fork) => Some(*fork),
            _ => None,
        });
        forks.collect::<Vec<_>>()
    };
    assert_eq!((forks(&a), forks(&b)), (vec![], vec![]));

    let dot = b.replica.live_dots().nth(500).expect("live dots");
    b.replica.drop_entry(&dot);
    audits(&mut a, &mut b);
    let expected = vec![Equivocation::of_removal(dot)];
    assert_eq!(
        (forks(&a), forks(&b)),
        (expected.clone(), expected),
        "both replicas report it"
    );
    // The lost entry becomes removed on both replicas, and no other entry changes.
    assert_eq!((a.replica.len(), b.replica.len()), (999, 999));
    assert_eq!(
        (a.replica.in_sync(PEER), b.replica.in_sync(PEER)),
        (Some(true), Some(true))
    );
}
