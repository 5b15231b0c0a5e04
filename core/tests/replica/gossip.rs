//! Tests of gossip. Messages may arrive late, twice, in any order or not at all. The visible state
//! stays causal and becomes complete. Messages between two replicas are delivered by hand.

use std::time::Duration;

use gossipstore_core::{
    causality::{Event as TxnEvent, Kind, Op, Txn},
    id::{AuthorId, Dot, Peer},
    replica::{Config, Event, Input, Key, Origin, Value, Write},
    time::Hlc,
    wire::Gossip,
};

use crate::support::{Driver, PEER, config, connect, decoded, gossip, put, settle, slicing};

fn linked() -> (Driver, Driver) {
    let (mut a, mut b) = (Driver::new(1), Driver::new(2));
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    (a, b)
}

#[test]
fn applies_a_gossiped_transaction_once() {
    let (mut a, mut b) = linked();
    a.set("k", "1");
    let message = a.gossip.pop_front().expect("a write is gossiped");
    for _ in 0..2 {
        b.feed(Input::Gossiped {
            peer: Some(PEER),
            message: decoded(&message),
        });
    }
    let changes = b.changes();
    assert_eq!(changes.len(), 1);
    assert_eq!((b.get("k"), changes[0][0].origin), (Some("1".into()), Origin::Remote));
    assert_eq!(a.replica.digest(), b.replica.digest());
}

#[test]
fn a_transaction_waits_for_its_predecessors() {
    let (mut a, mut b) = linked();
    for value in ["1", "2", "3"] {
        a.set("k", value);
    }
    let mut messages = std::mem::take(&mut a.gossip);
    messages.make_contiguous().reverse();
    for (at, message) in messages.into_iter().enumerate() {
        assert_eq!(b.get("k"), None, "after {at} messages");
        b.feed(Input::Gossiped {
            peer: Some(PEER),
            message: decoded(&message),
        });
    }
    assert_eq!((b.get("k"), b.changes().len()), (Some("3".into()), 3));
}

#[test]
fn a_long_transaction_is_applied_over_several_turns_and_becomes_visible_at_once() {
    const KEYS: usize = 500;
    let (mut a, mut b) = (Driver::new(1), slicing(2));
    let write = |value: &str| (0..KEYS).map(|at| put(&at.to_string(), value)).collect::<Vec<_>>();
    a.transact(write("old")).expect("valid");
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    b.changes();
    b.set("concurrent", "1");
    a.gossip.clear();
    let delete = |at: usize| Write::Delete {
        key: at.to_string().into(),
        context: None,
    };
    a.transact(write("new").into_iter().skip(100).chain((0..100).map(delete)))
        .expect("valid");
    let message = decoded(&a.gossip.pop_front().expect("it fits a message"));
    b.changes();
    b.turn(Input::Gossiped { peer: None, message });
    let mut turns = 1;
    while b.replica.has_work() {
        let observed = (b.replica.len(), b.get("499"));
        assert!(
            observed == (KEYS + 1, Some("old".into())) || observed == (KEYS - 99, Some("new".into())),
            "{observed:?} after {turns} turns"
        );
        b.turn(Input::Tick);
        turns += 1;
    }
    assert!(turns > 10, "{turns} turns");
    assert_eq!(b.changes().iter().map(Vec::len).collect::<Vec<_>>(), [KEYS]);
    assert_eq!((b.get("0"), b.get("100")), (None, Some("new".into())));
    assert_eq!(b.replica.frontier().len(), 2, "the two transactions are concurrent");
    settle(&mut a, &mut b);
    a.advance_time(Duration::from_secs(20));
    settle(&mut a, &mut b);
    assert_eq!(a.replica.digest(), b.replica.digest());
}

#[test]
fn buffered_transactions_that_become_ready_together_are_applied_over_several_turns() {
    const COUNT: usize = 1_000;
    let (mut a, mut b) = (Driver::new(1), slicing(2));
    (0..COUNT).for_each(|at| a.set(&at.to_string(), "1"));
    let mut messages = std::mem::take(&mut a.gossip);
    while let Some(message) = messages.pop_back() {
        let message = decoded(&message);
        let input = Input::Gossiped { peer: None, message };
        if messages.is_empty() {
            b.turn(input);
        } else {
            b.feed(input);
        }
    }
    let mut turns = 1;
    while b.replica.has_work() {
        b.turn(Input::Tick);
        turns += 1;
    }
    assert!(turns >= 10, "{turns} turns");
    assert_eq!((b.replica.len(), b.changes().len()), (COUNT, COUNT));
}

#[test]
fn a_transaction_waits_for_its_dependencies_on_other_authors() {
    let mut c = Driver::new(3);
    let (mut a, mut b) = linked();
    a.set("question", "?");
    let question = a.gossip.front().expect("gossiped").clone();
    gossip(&mut a, &mut b);
    b.set("answer", "!");
    let answer = b.gossip.pop_front().expect("gossiped");
    c.feed(Input::Gossiped {
        peer: None,
        message: decoded(&answer),
    });
    assert!(c.replica.is_empty(), "the answer is not visible before the question");
    c.feed(Input::Gossiped {
        peer: None,
        message: decoded(&question),
    });
    assert_eq!(
        (c.get("question"), c.get("answer")),
        (Some("?".into()), Some("!".into()))
    );
}

fn first_write() -> Txn {
    let event = TxnEvent {
        op: Op::Put {
            key: Key::from("other"),
            value: Value::from(&b"1"[..]),
            kind: Kind::Value,
            expires: None,
            hlc: Hlc(1),
        },
        removes: [].into(),
    };
    Txn {
        author: AuthorId([9; 16]),
        first: 1,
        hlc: Hlc(1),
        deps: [].into(),
        events: vec![event],
    }
}

#[test]
fn a_session_fetches_a_missing_transaction_after_a_short_wait() {
    let (mut a, mut b) = linked();
    a.set("lost", "1");
    a.gossip.clear();
    a.set("kept", "2");
    gossip(&mut a, &mut b);
    assert_eq!(b.get("kept"), None);
    b.advance_time(Config::new(gossipstore_core::id::StoreId::from_name("test"), [0; 32]).gap_timeout);
    settle(&mut a, &mut b);
    assert_eq!((b.get("lost"), b.get("kept")), (Some("1".into()), Some("2".into())));
}

#[test]
fn digests_reveal_a_lost_last_message() {
    let (mut a, mut b) = linked();
    a.set("lost", "1");
    a.gossip.clear();
    // The digest is sent after a short delay. Once neither replica changes, a session repairs the
    // difference within seconds.
    a.advance_time(Duration::from_millis(500));
    settle(&mut a, &mut b);
    assert_eq!((b.get("lost"), b.replica.in_sync(PEER)), (None, Some(false)));
    for _ in 0..10 {
        a.advance_time(Duration::from_millis(300));
        b.advance_time(Duration::from_millis(300));
        settle(&mut a, &mut b);
    }
    assert_eq!(
        (b.get("lost"), b.replica.in_sync(PEER), a.replica.in_sync(PEER)),
        (Some("1".into()), Some(true), Some(true))
    );
}

#[test]
fn a_transaction_too_long_for_gossip_is_announced_and_fetched_as_a_whole() {
    let (mut a, mut b) = linked();
    let writes = (0..2_000).map(|n| put(&format!("key {n}"), "a value of some length, to be long together"));
    a.transact(writes).expect("valid");
    assert!(matches!(decoded(&a.gossip[0]), Gossip::Announce(_)));
    gossip(&mut a, &mut b);
    settle(&mut a, &mut b);
    let changes = b.changes();
    assert_eq!(
        (changes.len(), changes[0].len(), b.replica.len()),
        (1, 2_000, 2_000),
        "visible as one change"
    );
}

#[test]
fn the_buffer_of_waiting_transactions_is_bounded_without_losing_data() {
    let mut a = Driver::new(1);
    let mut b = Driver::with(Config {
        buffered_transactions_max: 3,
        ..config(2)
    });
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    for n in 0..50 {
        a.set(&format!("key {n}"), "1");
    }
    a.gossip.pop_front();
    gossip(&mut a, &mut b);
    assert!(b.replica.is_empty());
    assert_eq!(b.replica.dropped_txns(), 46, "49 arrived and 3 are buffered");
    b.advance_time(Duration::from_secs(1));
    settle(&mut a, &mut b);
    assert_eq!(b.replica.len(), 50);
}

#[test]
fn a_peer_that_floods_the_buffer_evicts_only_its_own_transactions() {
    let mut a = Driver::new(1);
    let mut b = Driver::with(Config {
        buffered_transactions_max: 8,
        ..config(2)
    });
    a.set("first", "1");
    a.set("second", "2");
    let (first, second) = (decoded(&a.gossip[0]), decoded(&a.gossip[1]));
    let feed = |b: &mut Driver, peer, message| {
        b.feed(Input::Gossiped {
            peer: Some(peer),
            message,
        })
    };
    for peer in [Peer(1), Peer(2)] {
        b.feed(Input::writer_up(peer));
    }
    feed(&mut b, Peer(1), second);
    for n in 0..100 {
        let mut invented = first_write();
        (invented.author, invented.first) = (AuthorId([n; 16]), 2);
        feed(&mut b, Peer(2), Gossip::Txn(invented));
    }
    assert_eq!(b.replica.dropped_txns(), 93);
    feed(&mut b, Peer(1), first);
    assert_eq!(b.replica.len(), 2);
}

#[test]
fn refuses_a_transaction_that_removes_an_event_its_author_cannot_have_seen() {
    let (_, mut b) = linked();
    let mut txn = first_write();
    txn.events[0].removes = [Dot::new(AuthorId([8; 16]), 3)].into();
    b.feed(Input::Gossiped {
        peer: Some(PEER),
        message: Gossip::Txn(txn),
    });
    assert!(b.replica.is_empty() && b.replica.vector().is_empty());
    assert!(
        b.events
            .iter()
            .any(|event| matches!(event, Event::GossipRefused { .. }))
    );
}

#[test]
fn a_replica_changes_its_author_id_if_it_is_used_elsewhere() {
    let (mut a, mut b) = linked();
    a.set("k", "1");
    gossip(&mut a, &mut b);
    let author = a.replica.author().expect("it has written");
    // A copy of the replica's memory continues to write.
    let mut copy = first_write();
    (copy.author, copy.first) = (author, 2);
    a.feed(Input::Gossiped {
        peer: Some(PEER),
        message: Gossip::Txn(copy),
    });
    a.set("k", "2");
    assert_ne!(a.replica.author(), Some(author));
}

#[test]
fn a_transaction_with_an_unobtainable_past_is_dropped_and_blocks_no_other() {
    let (mut a, mut b) = linked();
    let mut orphan = first_write();
    orphan.first = 2;
    b.feed(Input::Gossiped {
        peer: Some(PEER),
        message: Gossip::Txn(orphan),
    });
    for _ in 0..300 {
        b.advance_time(Duration::from_secs(1));
        a.advance_time(Duration::from_secs(1));
        settle(&mut a, &mut b);
    }
    a.set("lost", "1");
    a.gossip.clear();
    a.set("kept", "2");
    gossip(&mut a, &mut b);
    b.advance_time(config(2).gap_timeout);
    settle(&mut a, &mut b);
    assert_eq!(b.get("kept"), Some("2".into()));
}

#[test]
fn a_replica_changes_its_author_id_if_a_waiting_transaction_uses_it() {
    let (mut a, _) = linked();
    a.set("k", "1");
    let author = a.replica.author().expect("it has written");
    let mut copy = first_write();
    (copy.author, copy.first) = (author, 9);
    // This transaction must wait, because its predecessors are missing.
    a.feed(Input::Gossiped {
        peer: Some(PEER),
        message: Gossip::Txn(copy),
    });
    a.set("k", "2");
    assert_ne!(a.replica.author(), Some(author));
}
