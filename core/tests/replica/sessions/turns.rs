//! Tests of long sessions. A replica answers and applies them over several turns, and executes
//! commands in between.

use gossipstore_core::replica::{Command, CommandId, Input, Scan, Write};

use super::filled;
use crate::support::{Driver, PEER, connect, put, settle, slicing};

/// Delivers frames turn by turn until the second replica begins to apply a session.
fn until_merging(a: &mut Driver, b: &mut Driver) {
    fn deliver_turn(from: &mut Driver, to: &mut Driver) {
        while let Some((peer, frame)) = from.sent.pop_front() {
            to.turn(Input::Received { peer, frame });
        }
        from.turn(Input::Drained { peer: PEER });
    }
    while !b.replica.has_work() {
        deliver_turn(a, b);
        deliver_turn(b, a);
    }
}

#[test]
fn a_session_is_applied_over_several_turns_and_becomes_visible_at_once() {
    let (mut a, mut b) = (filled(1, 5_000), slicing(2));
    b.set("key 00000003", "mine");
    connect(&mut a, &mut b);
    until_merging(&mut a, &mut b);
    let mut turns = 0;
    while b.replica.has_work() {
        let observed = (
            b.replica.len(),
            b.replica.scan(&Scan::default()).count(),
            b.values("key 00000003").len(),
        );
        assert!(
            observed == (1, 1, 1) || observed == (5_000, 5_000, 2),
            "{observed:?} after {turns} turns"
        );
        b.turn(Input::Tick);
        turns += 1;
    }
    assert!(turns > 50, "{turns} turns");
    assert_eq!(b.replica.len(), 5_000);
}

#[test]
fn a_caller_reads_its_own_write_while_a_session_is_applied() {
    let (mut a, mut b) = (filled(1, 300), slicing(2));
    connect(&mut a, &mut b);
    until_merging(&mut a, &mut b);
    assert!(b.replica.is_empty());
    b.turn(Input::Command {
        id: CommandId(1),
        command: Command::Transact(vec![put("key 00000003", "mine")]),
    });
    assert_eq!(b.get("key 00000003"), Some("mine".into()));
    // The writer had not seen the value from the session, so that value stays as a sibling.
    assert_eq!((b.values("key 00000003").len(), b.replica.len()), (2, 300));
}

#[test]
fn an_answer_with_many_short_events_is_built_over_several_turns() {
    const KEYS: usize = 3_000;
    let (mut a, mut b) = (slicing(1), Driver::new(2));
    let keys = || (0..KEYS).map(|at| format!("key {at:08}"));
    a.transact(keys().map(|key| put(&key, "1"))).expect("valid");
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    b.feed(Input::PeerDown { peer: PEER });
    a.feed(Input::PeerDown { peer: PEER });
    // This keeps the author, so that no batch of deliveries is written before the answer.
    a.feed(Input::Mailbox { is_reachable: true });
    let deletes = keys().map(|key| Write::Delete {
        key: key.into(),
        context: None,
    });
    a.transact(deletes).expect("valid");
    a.gossip.clear();
    b.feed(Input::writer_up(PEER));
    a.feed(Input::writer_up(PEER));
    a.sent.clear();
    let (_, hello) = b.sent.pop_front().expect("a session is opened");
    a.turn(Input::Received {
        peer: PEER,
        frame: hello,
    });
    let mut turns = 1;
    // All events fit into one frame, which is sent when it is full or the last one.
    while a.sent.is_empty() {
        assert!(a.replica.has_work(), "after {turns} turns");
        a.turn(Input::Tick);
        turns += 1;
    }
    assert!(turns >= 4, "{turns} turns");
    settle(&mut a, &mut b);
    assert!(b.replica.is_empty());
}

#[test]
fn commands_that_wait_for_a_merge_supersede_only_values_their_callers_saw() {
    let (mut a, mut b) = (filled(1, 30_000), slicing(2));
    b.set("mine", "old");
    connect(&mut a, &mut b);
    until_merging(&mut a, &mut b);
    let transact = |writes: Vec<Write>| Command::Transact(writes);
    let commands = [
        transact(vec![put("key 00000003", "first")]),
        transact(vec![put("key 00000003", "second")]),
        transact(vec![put("key 00000004", "cleared")]),
        Command::Clear,
        transact(vec![put("key 00000004", "first")]),
        transact(vec![put("key 00000004", "second")]),
        transact(vec![put("mine", "new")]),
    ];
    for (id, command) in (1..).zip(commands) {
        b.turn(Input::Command {
            id: CommandId(id),
            command,
        });
    }
    assert_eq!((b.replica.len(), b.replica.pending()), (1, 7), "all commands wait");
    b.feed(Input::Tick);
    assert_eq!(b.replica.pending(), 0);
    // A write supersedes earlier writes of the same caller, but not the values from the session.
    // The same holds for the clear.
    assert_eq!(b.values("key 00000003"), [format!("{:050}", 3)]);
    assert_eq!(b.values("key 00000004"), [format!("{:050}", 4), "second".into()]);
    assert_eq!((b.replica.len(), b.values("mine")), (30_001, vec!["new".into()]));
}
