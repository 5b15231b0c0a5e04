//! Tests of unsent events. No peer can remove a write that never left its device by claiming to
//! have seen it (PROTOCOL.md, Unsent events). A hostile member tells one replica that another has
//! made more events than it has, while that other replica is offline.

use std::time::Duration;

use gossipstore_core::{
    causality::{Dots, Event as TxnEvent, Op, Tip, Tips, Txn},
    id::{AuthorId, Dot, Peer, TxnHash},
    replica::{Event, Input},
    time::{Hlc, Timestamp},
    wire::{End, Gossip},
};

use crate::support::{Driver, PEER, config, connect, disconnect, hostile::answer_falsely, put, settle, slicing};

/// Claims to a replica that the author has made `count` events, and that all of them are removed.
fn claim(victim: &mut Driver, author: AuthorId, count: u64) {
    let end = End {
        judged: true,
        vector: vec![(author, count)],
        frontier: vec![Tip {
            dot: Dot::new(author, count),
            hash: TxnHash([7; 16]),
        }],
        ..End::default()
    };
    answer_falsely(victim, end);
}

/// Returns two replicas that hold one entry of the first and have then lost their link.
fn disconnected() -> (Driver, Driver) {
    let (mut ann, mut ben) = (Driver::new(1), Driver::new(2));
    connect(&mut ann, &mut ben);
    ann.set("online", "1");
    settle(&mut ann, &mut ben);
    disconnect(&mut ann, &mut ben);
    ann.gossip.clear();
    (ann, ben)
}

/// Links two replicas and lets them run for a minute, so that failed sessions are retried.
fn sync(ann: &mut Driver, ben: &mut Driver) {
    connect(ann, ben);
    for _ in 0..60 {
        settle(ann, ben);
        ann.advance_time(Duration::from_secs(1));
        ben.advance_time(Duration::from_secs(1));
    }
    settle(ann, ben);
}

fn assert_converged(ann: &Driver, ben: &Driver, entries: usize) {
    for driver in [ann, ben] {
        assert_eq!(driver.replica.len(), entries);
    }
    assert_eq!(ann.replica.vector(), ben.replica.vector());
    assert!(ann.replica.live_dots().eq(ben.replica.live_dots()));
}

#[test]
fn entries_written_offline_survive_a_false_claim() {
    for count in [2, 10, 21, 1_000] {
        let (mut ann, mut ben) = disconnected();
        let author = ann.replica.author().expect("it has written");
        claim(&mut ben, author, count);
        for n in 0..20 {
            ann.set(&format!("offline {n:02}"), &n.to_string());
        }
        sync(&mut ann, &mut ben);
        assert_converged(&ann, &ben, 21);
        assert_eq!(ben.get("offline 07"), Some("7".into()), "claimed {count}");
    }
}

#[test]
fn entries_written_offline_survive_a_gossiped_delete() {
    let (mut ann, mut ben) = disconnected();
    let author = ann.replica.author().expect("it has written");
    ann.set("offline", "1");
    let delete = |n: u64, removed: u64| {
        let removes = [Dot::new(author, removed)].into_iter().collect::<Dots>();
        let txn = Txn {
            author: AuthorId([7; 16]),
            first: n,
            hlc: Hlc::at(Timestamp(1_700_000_000_000)),
            deps: Tips::default(),
            events: [TxnEvent {
                op: Op::Delete,
                removes,
            }]
            .into(),
        };
        Gossip::Txn(txn)
    };
    let peer = Peer(99);
    ann.feed(Input::PeerUp { peer });
    ann.feed(Input::Gossiped {
        peer: Some(peer),
        message: delete(1, 2),
    });
    assert_eq!(ann.get("offline"), Some("1".into()));
    ann.feed(Input::PeerDown { peer });
    ann.sent.retain(|(other, _)| *other != peer);
    sync(&mut ann, &mut ben);
    assert_converged(&ann, &ben, 2);
}

#[test]
fn entries_lost_in_transit_survive_a_false_claim() {
    let (mut ann, mut ben) = (Driver::new(1), Driver::new(2));
    connect(&mut ann, &mut ben);
    ann.set("online", "1");
    settle(&mut ann, &mut ben);
    // None of these writes arrive, and the replica notices the lost link only afterwards.
    for n in 0..5 {
        ann.set(&format!("lost {n}"), &n.to_string());
    }
    ann.gossip.clear();
    disconnect(&mut ann, &mut ben);
    ann.set("offline", "1");
    let author = ann.replica.author().expect("it has written");
    claim(&mut ben, author, 1_000);
    sync(&mut ann, &mut ben);
    assert_converged(&ann, &ben, 7);
}

/// The end of a link may wait behind an answer that the replica still prepares for that link.
#[test]
fn a_write_after_the_end_of_a_link_is_unsent_while_an_answer_is_being_prepared() {
    let (mut ann, mut ben) = (slicing(1), Driver::new(2));
    (0..2_000).for_each(|n| ann.set(&n.to_string(), "1"));
    connect(&mut ann, &mut ben);
    for (peer, frame) in std::mem::take(&mut ben.sent) {
        ann.turn(Input::Received { peer, frame });
    }
    ann.turn(Input::PeerDown { peer: PEER });
    assert!(ann.replica.has_work(), "the answer is not complete yet");
    ann.set("offline", "1");
    let author = ann.replica.author().expect("it has written");
    let last = Dot::new(author, ann.replica.vector().get(&author));
    assert!(ann.replica.store().own_authors().is_unsent(&last));
}

#[test]
fn overwrites_and_deletes_made_offline_survive_a_false_claim() {
    let (mut ann, mut ben) = disconnected();
    let author = ann.replica.author().expect("it has written");
    ben.set("theirs", "old");
    connect(&mut ann, &mut ben);
    settle(&mut ann, &mut ben);
    disconnect(&mut ann, &mut ben);
    claim(&mut ben, author, 500);
    ann.set("online", "2");
    ann.set("online", "3");
    ann.delete("theirs");
    ann.transact([put("a", "1"), put("b", "2")]).expect("valid writes");
    sync(&mut ann, &mut ben);
    assert_converged(&ann, &ben, 3);
    assert_eq!(ben.values("online"), ["3"]);
    assert_eq!(ben.get("theirs"), None);
}

#[test]
fn counters_written_offline_are_counted_once() {
    let (mut ann, mut ben) = disconnected();
    let author = ann.replica.author().expect("it has written");
    let add = |driver: &mut Driver, amount| {
        let key = "count".into();
        let write = gossipstore_core::replica::Write::Add { key, amount };
        driver.transact([write]).expect("a counter");
    };
    add(&mut ben, 100);
    claim(&mut ben, author, 500);
    (0..5).for_each(|_| add(&mut ann, 1));
    sync(&mut ann, &mut ben);
    add(&mut ann, 10);
    sync(&mut ann, &mut ben);
    assert_eq!(ann.replica.get("count"), ben.replica.get("count"));
    let sum = ann.replica.get("count").and_then(|value| value.loaded().cloned());
    let sum = sum.and_then(|value| gossipstore_core::causality::counter::decode(&value));
    assert_eq!(sum, Some(115));
}

#[test]
fn evicted_offline_writes_are_read_from_the_disk_and_survive_a_false_claim() {
    let limits = gossipstore_core::cache::Limits::new(Some(1), None).expect("a limit");
    let mut ann = Driver::with(gossipstore_core::replica::Config {
        values: limits,
        ..config(1)
    });
    let mut ben = Driver::new(2);
    connect(&mut ann, &mut ben);
    ann.set("online", "1");
    settle(&mut ann, &mut ben);
    disconnect(&mut ann, &mut ben);
    let author = ann.replica.author().expect("it has written");
    claim(&mut ben, author, 500);
    let value = |n: u32| format!("{n}").repeat(50);
    (0..9).for_each(|n| ann.set(&format!("offline {n}"), &value(n)));
    let dots = ann.replica.live_dots().collect();
    ann.feed(Input::ValuesPersisted { dots });
    assert!(ann.get("offline 3").is_none(), "the value is evicted");
    connect(&mut ann, &mut ben);
    for _ in 0..60 {
        settle(&mut ann, &mut ben);
        for (peer, evicted) in std::mem::take(&mut ann.loads) {
            let read = evicted.iter().map(|evicted| {
                let n = evicted.key.as_bytes().last().map_or(0, |digit| u32::from(digit - b'0'));
                let text = if evicted.key == "online" { "1".into() } else { value(n) };
                (evicted.dot, Some(text.as_bytes().into()))
            });
            let values = read.collect();
            ann.feed(Input::Loaded {
                peer: Some(peer),
                values,
            });
        }
        ann.advance_time(Duration::from_secs(1));
        ben.advance_time(Duration::from_secs(1));
    }
    assert_converged(&ann, &ben, 10);
    assert_eq!(ben.get("offline 3"), Some(value(3)));
}

#[test]
fn repeated_false_claims_cost_a_bounded_number_of_events() {
    let (mut ann, _) = disconnected();
    (0..20).for_each(|n| ann.set(&format!("offline {n}"), "1"));
    for _ in 0..50 {
        let authors: Vec<AuthorId> = ann.replica.vector().iter().map(|(author, _)| author).collect();
        for author in authors {
            claim(&mut ann, author, 1 << 40);
        }
    }
    assert_eq!(ann.replica.len(), 21);
    let authors = ann.replica.vector().len();
    assert!(authors <= 3, "{authors} authors");
    let failed = ann
        .events
        .iter()
        .filter(|event| matches!(event, Event::SessionFailed { .. }));
    assert_eq!(failed.count(), 0);
}
