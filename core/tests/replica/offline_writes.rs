//! Tests of offline writes. No peer can remove them by claiming in advance to have seen them
//! (PROTOCOL.md, "Offline writes"). A hostile member tells one replica that another has made more
//! events than it has, while that other replica is offline. A copy of a disk is no such claim, and
//! an own event counts as safe only when it is stored elsewhere.

use std::{sync::Arc, time::Duration};

use gossipstore_core::{
    causality::{Dots, Event as TxnEvent, Op, Tip, Tips, Txn},
    id::{AuthorId, Dot, Peer, TxnHash},
    replica::{Command, Config, Event, Input, StorageFailure, Write},
    time::{Hlc, Timestamp},
    wire::{End, Frame, Gossip, Tag},
};

use crate::support::{
    Driver, PEER, config, connect, deliver, disconnect, gossip, hostile::answer_falsely, put, settle, slicing,
};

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
    run_a_minute(ann, ben);
}

fn run_a_minute(ann: &mut Driver, ben: &mut Driver) {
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
fn an_offline_write_that_waits_for_an_earlier_command_survives_a_false_claim() {
    let (mut ann, mut ben) = (slicing(1), Driver::new(2));
    connect(&mut ann, &mut ben);
    ann.set("online", "1");
    settle(&mut ann, &mut ben);
    let author = ann.replica.author().expect("it has written");
    ann.begin(Command::write((0..5_000).map(|n| put(&n.to_string(), "1"))));
    ann.turn(Input::PeerDown { peer: PEER });
    assert!(ann.replica.has_work(), "the first command is not complete yet");
    ann.set("offline", "1");
    ann.gossip.clear();
    ann.sent.clear();
    ben.feed(Input::PeerDown { peer: PEER });
    claim(&mut ben, author, 10_000);
    sync(&mut ann, &mut ben);
    assert_eq!(ben.get("offline"), Some("1".into()));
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
    ann.feed(Input::writer_up(peer));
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
fn entries_written_offline_survive_a_false_claim_when_a_mailbox_is_connected_first() {
    for count in [21, 1_000] {
        let (mut ann, mut ben) = disconnected();
        claim(&mut ben, ann.replica.author().expect("it has written"), count);
        (0..20).for_each(|n| ann.set(&format!("offline {n:02}"), "1"));
        ann.feed(Input::Mailbox { is_reachable: true });
        let vector = Arc::new(ben.replica.vector().clone());
        ann.feed(Input::Uploaded { vector });
        assert_eq!(ann.replica.unconfirmed(), 20);
        let mut ann = Driver::open(config(3), ann.now, ann.batches).expect("a valid disk");
        sync(&mut ann, &mut ben);
        assert_converged(&ann, &ben, 21);
    }
}

#[test]
fn an_author_that_a_hello_has_named_makes_no_further_offline_write() {
    for is_handed_over in [false, true] {
        let (mut ann, mut ben) = disconnected();
        ann.set("offline", "1");
        let last = ann.replica.last_event().expect("it has written");
        ann.feed(Input::writer_up(PEER));
        let names_author = |(_, frame): &(Peer, Vec<u8>)| frame.windows(16).any(|bytes| *bytes == last.author.0);
        assert!(ann.sent.iter().any(names_author));
        disconnect(&mut ann, &mut ben);
        if is_handed_over {
            ann = Driver::open(config(3), ann.now, ann.batches).expect("a valid disk");
            assert!(ann.replica.resume_after(last));
        }
        claim(&mut ben, last.author, 1_000);
        ann.set("later", "1");
        sync(&mut ann, &mut ben);
        assert_eq!(ben.get("later"), Some("1".into()));
    }
}

#[test]
fn a_copy_of_a_disk_gets_the_deferred_values_of_its_original() {
    let mut ann = Driver::new(1);
    ann.set("before", "1");
    let deferring = Config {
        value_bytes_max: 0,
        ..config(2)
    };
    let mut copy = Driver::open(deferring, ann.now, ann.batches.clone()).expect("a valid disk");
    ann.set("after", &"long".repeat(50));
    ann.set("last", "1");
    connect(&mut ann, &mut copy);
    for _ in 0..10 {
        let is_hello = |frame: &[u8]| matches!(Frame::parse(frame), Ok(Frame::Hello(_)));
        ann.sent.retain(|(_, frame)| !is_hello(frame));
        deliver(&mut ann, &mut copy);
        deliver(&mut copy, &mut ann);
    }
    assert_eq!(copy.replica.len(), 3);
    assert!(
        !copy
            .events
            .iter()
            .any(|event| matches!(event, Event::SessionFailed { .. }))
    );
    disconnect(&mut ann, &mut copy);
    sync(&mut ann, &mut copy);
    assert_eq!(copy.get("after"), ann.get("after"));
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
    let last = ann.replica.last_event().expect("it has written");
    let delivery = ann.replica.store().own_authors().get(&last.author);
    assert_eq!((last.n, delivery.map(|delivery| delivery.is_sent)), (1, Some(false)));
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
        let write = Write::Add { key, amount };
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
fn repeated_false_claims_cost_no_events() {
    let (mut ann, _) = disconnected();
    let known = ann.replica.author().expect("it has written");
    (0..20).for_each(|n| ann.set(&format!("offline {n}"), "1"));
    for count in 1..=50 {
        answer_falsely(
            &mut ann,
            End {
                judged: true,
                vector: vec![(known, count << 20)],
                ..End::default()
            },
        );
    }
    assert_eq!((ann.replica.len(), ann.replica.vector().len()), (21, 2));
}

#[test]
fn a_restored_disk_brings_back_nothing_and_counts_once() {
    let (mut ann, mut ben) = disconnected();
    ann.set("secret", "1");
    let key = "count".into();
    ann.transact([Write::Add { key, amount: 5 }]).expect("a counter");
    let backup = ann.batches.clone();
    sync(&mut ann, &mut ben);
    ben.delete("secret");
    let expected = ben.replica.get("count").cloned();
    for seed in [3, 4] {
        disconnect(&mut ann, &mut ben);
        ann = Driver::open(config(seed), ann.now, backup.clone()).expect("a valid disk");
        sync(&mut ann, &mut ben);
        assert_converged(&ann, &ben, 2);
        assert_eq!((ben.get("secret"), ben.replica.get("count")), (None, expected.as_ref()));
        assert_eq!(ann.replica.unconfirmed(), 0);
    }
}

#[test]
fn a_write_is_confirmed_when_a_member_has_stored_it() {
    for is_gossiped in [true, false] {
        let (mut ann, mut ben) = disconnected();
        sync(&mut ann, &mut ben);
        assert_eq!(ann.replica.unconfirmed(), 0);
        ben.auto_persist = false;
        ann.set("key", "1");
        if is_gossiped {
            gossip(&mut ann, &mut ben);
        }
        let failure = StorageFailure {
            reason: "full".into(),
            is_full: true,
        };
        ben.feed(Input::PersistFailed { failure });
        run_a_minute(&mut ann, &mut ben);
        assert_eq!(ben.get("key"), Some("1".into()));
        assert_eq!((ann.replica.unconfirmed(), ann.replica.in_sync(PEER)), (1, Some(false)));
        ben.persist();
        settle(&mut ann, &mut ben);
        assert_eq!((ann.replica.unconfirmed(), ann.replica.in_sync(PEER)), (0, Some(true)));
    }
}

#[test]
fn a_delete_of_a_missing_key_is_answered_when_the_key_is_missing_on_the_disk() {
    let (mut ann, mut ben) = disconnected();
    sync(&mut ann, &mut ben);
    ben.auto_persist = false;
    ann.delete("online");
    gossip(&mut ann, &mut ben);
    let (key, context) = ("online".into(), None);
    ben.begin(gossipstore_core::replica::Command::write([Write::Delete {
        key,
        context,
    }]));
    assert_eq!(ben.unanswered.len(), 1);
    ben.persist();
    assert_eq!(ben.unanswered.len(), 0);
}

#[test]
fn a_member_that_ends_sessions_without_reading_gets_few_hellos() {
    let mut ann = Driver::new(1);
    ann.feed(Input::writer_up(PEER));
    let last_hello = |ann: &mut Driver| -> Option<Tag> {
        std::mem::take(&mut ann.sent)
            .iter()
            .find_map(|(_, frame)| match Frame::parse(frame) {
                Ok(Frame::Hello(hello)) => Some(hello.tag),
                _ => None,
            })
    };
    let mut hellos = 0;
    while let Some(tag) = last_hello(&mut ann).filter(|_| hellos < 100) {
        hellos += 1;
        let frame = Frame::Nothing(tag).encode();
        ann.feed(Input::Received { peer: PEER, frame });
        let message = Gossip::Announce(Dot::new(AuthorId([7; 16]), 1));
        ann.feed(Input::Gossiped {
            peer: Some(PEER),
            message,
        });
    }
    assert_eq!(hellos, 8);
    ann.feed(Input::Drained { peer: PEER });
    assert!(last_hello(&mut ann).is_some());
}
