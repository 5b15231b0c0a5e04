//! Tests of long sessions. A replica answers and applies them over several turns, and executes
//! commands in between.

use gossipstore_core::replica::{
    Command, CommandError, CommandId, Config, Input, Operation, Rights, Scan, Write, WriteBatch,
};

use super::filled;
use crate::support::{Driver, PEER, config, connect, gossip, put, rows, settle, slicing};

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
        command: Command::write([put("key 00000003", "mine")]),
    });
    assert_eq!(b.get("key 00000003"), Some("mine".into()));
    // The writer had not seen the value from the session, so that value stays as a sibling.
    assert_eq!((b.values("key 00000003").len(), b.replica.len()), (2, 300));
}

#[test]
fn a_long_write_is_refused_if_the_right_is_lost_while_it_is_planned() {
    let mut one = Driver::with(Config {
        slice_events: 100,
        immediate_writes_max: 0,
        ..config(1)
    });
    one.begin(Command::write((0..1_000).map(|n| put(&n.to_string(), "value"))));
    one.turn(Input::SetRights(Rights::Read));
    one.run_until_idle();
    assert_eq!(
        (one.replies.pop(), one.replica.len()),
        (Some(Err(CommandError::ReadOnly)), 0)
    );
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
    let commands = [
        Command::write([put("key 00000003", "first")]),
        Command::write([put("key 00000003", "second")]),
        Command::write([put("key 00000004", "cleared")]),
        Command::Clear,
        Command::write([put("key 00000004", "first")]),
        Command::write([put("key 00000004", "second")]),
        Command::write([put("mine", "new")]),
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

#[test]
fn a_write_that_waits_for_a_merge_supersedes_the_winner_that_its_caller_read() {
    let write_both = |name: &str| [Operation::Key(put("key", name)), rows::set("row", "title", name)];
    for cy_ahead_ms in [-1_000, 1_000] {
        let [mut ada, mut ben, mut cy] = [slicing(1), Driver::new(2), Driver::new(3)];
        cy.now.0 = cy.now.0.saturating_add_signed(cy_ahead_ms);
        for (writer, name) in [(&mut ben, "Ben"), (&mut cy, "Cy")] {
            rows::write(writer, [rows::insert("row", &rows::object([("title", "new".into())]))]);
            rows::write(writer, write_both(name));
        }
        cy.transact((0..10_000).map(|n| put(&n.to_string(), "1")))
            .expect("valid");
        gossip(&mut ben, &mut ada);
        connect(&mut cy, &mut ada);
        until_merging(&mut cy, &mut ada);
        assert_eq!(ada.values("key"), ["Ben"]);
        ada.begin(Command::Write(WriteBatch::atomic(write_both("Ada")).into()));
        assert!(ada.replica.is_executing(), "the write waits");
        ada.run_until_idle();
        assert_eq!(ada.values("key"), ["Ada", "Cy"]);
        let row = rows::read(&ada, "row").expect("the row exists");
        assert_eq!(rows::values_of(&row, "title"), ["Ada".into(), "Cy".into()]);
    }
}
