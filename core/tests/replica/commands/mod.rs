//! Tests of commands. A command is executed completely or not at all, and it is answered. Each test
//! uses one replica, mostly without peers.

mod contexts;
mod durability;

use gossipstore_core::{
    limits::{KEY_BYTES_MAX, TXN_EVENTS_MAX, VALUE_BYTES_MAX},
    replica::{Command, CommandError, CommandId, Input, Key, Origin, Replica, Scan, Value, Winner, Write},
};

use crate::support::{Driver, config, put};

#[test]
fn reads_the_last_write_and_nothing_after_a_delete() {
    let mut one = Driver::new(1);
    one.set("a", "1");
    one.set("b", "2");
    one.set("a", "3");
    assert_eq!(
        (one.get("a"), one.get("b"), one.replica.len()),
        (Some("3".into()), Some("2".into()), 2)
    );
    one.delete("a");
    assert_eq!((one.get("a"), one.replica.len()), (None, 1));
    one.command(Command::Clear).expect("clear");
    assert!(one.replica.is_empty());
}

#[test]
fn changes_carry_the_previous_and_the_new_value() {
    let mut one = Driver::new(1);
    one.set("a", "1");
    one.set("a", "2");
    one.delete("a");
    let bytes = |text: &str| Some(Value::from(text.as_bytes()));
    let read = |winner: &Option<Winner>| winner.as_ref().and_then(|winner| winner.value.loaded().cloned());
    let changes: Vec<_> = one.changes().concat();
    let observed: Vec<_> = changes
        .iter()
        .map(|change| (read(&change.previous), read(&change.current)))
        .collect();
    assert_eq!(
        observed,
        [(None, bytes("1")), (bytes("1"), bytes("2")), (bytes("2"), None)]
    );
    assert!(changes.iter().all(|change| change.origin == Origin::Local));
}

#[test]
fn deleting_a_missing_key_makes_no_event_and_no_author() {
    let mut one = Driver::new(1);
    one.delete("nothing");
    one.command(Command::Clear).expect("clear");
    assert!(one.replica.vector().is_empty() && one.replica.author().is_none() && one.batches.is_empty());
}

#[test]
fn a_transaction_is_one_change_with_the_last_write_of_each_key() {
    let mut one = Driver::new(1);
    one.set("b", "old");
    one.changes();
    one.transact([put("a", "1"), put("b", "2"), put("a", "3"), delete("b")])
        .expect("valid");
    assert_eq!((one.get("a"), one.get("b")), (Some("3".into()), None));
    let changes = one.changes();
    assert_eq!(changes.len(), 1, "visible as one change");
    assert_eq!(changes[0].len(), 2);
}

#[test]
fn an_invalid_write_rejects_its_whole_transaction() {
    let key = |bytes: usize| "k".repeat(bytes);
    let large = |bytes| Write::Put {
        key: Key::from("k"),
        value: Value::from(vec![0; bytes]),
        context: None,
    };
    let cases = [
        (put("", "1"), CommandError::KeyEmpty),
        (
            put(&key(KEY_BYTES_MAX + 1), "1"),
            CommandError::KeyTooLong {
                bytes: KEY_BYTES_MAX + 1,
            },
        ),
        (
            large(VALUE_BYTES_MAX + 1),
            CommandError::ValueTooLarge {
                bytes: VALUE_BYTES_MAX + 1,
            },
        ),
    ];
    let mut one = Driver::new(1);
    for (write, error) in cases {
        assert_eq!(one.transact([put("good", "1"), write]), Err(error));
        assert!(one.replica.is_empty() && one.replica.author().is_none());
    }
    let many = TXN_EVENTS_MAX + 1;
    let writes = (0..many).map(|n| put(&n.to_string(), "1"));
    assert_eq!(
        one.transact(writes),
        Err(CommandError::TransactionTooLarge { events: many })
    );
    // Keys and values of the maximum size are accepted.
    one.transact([put(&key(KEY_BYTES_MAX), "1"), large(VALUE_BYTES_MAX)])
        .expect("at the bounds");
    assert_eq!(one.replica.len(), 2);
}

#[test]
fn finds_the_keys_created_after_a_given_moment() {
    let mut one = Driver::new(1);
    for key in ["deleted", "rewritten", "stays"] {
        one.set(key, "1");
    }
    let before = one.replica.moment();
    one.set("rewritten", "2");
    one.delete("deleted");
    one.set("deleted", "2");
    one.set("new", "1");
    let created_after = |one: &Driver, moment| {
        let all = Scan::default();
        let items = one.replica.scan(&all);
        items
            .filter(|item| item.since > moment)
            .map(|item| item.key.to_string())
            .collect::<Vec<_>>()
    };
    assert_eq!(created_after(&one, before), ["deleted", "new"]);
    let after = one.replica.moment();
    one.set("new", "2");
    assert!(created_after(&one, after).is_empty());
}

#[test]
fn each_opening_writes_under_a_new_author_created_at_its_first_write() {
    let mut one = Driver::new(1);
    one.set("a", "1");
    one.set("a", "2");
    one.delete("a");
    one.set("b", "3");
    let first = one.replica.author().expect("it has written");
    let mut reopened = Driver::open(config(2), one.now, one.batches).expect("an undamaged disk");
    assert_eq!((reopened.get("b"), reopened.replica.author()), (Some("3".into()), None));
    assert_eq!(reopened.replica.digest(), one.replica.digest());
    reopened.set("a", "4");
    assert_ne!(reopened.replica.author(), Some(first));
    assert_eq!(reopened.replica.vector().len(), 2);
}

fn delete(key: &str) -> Write {
    let key = Key::from(key);
    Write::Delete { key, context: None }
}

/// Feeds a command and returns how many turns it took. Checks at each turn that `read` returns
/// either the state before the command or the state after it.
fn turns_of(one: &mut Driver, command: Command, read: impl Fn(&Replica) -> usize) -> usize {
    let (before, mut states, mut turns) = (read(&one.replica), Vec::new(), 1);
    one.turn(Input::Command {
        id: CommandId(1),
        command,
    });
    while one.replica.poll_timeout().is_some() {
        states.push(read(&one.replica));
        one.turn(Input::Tick);
        turns += 1;
    }
    states.push(read(&one.replica));
    states.dedup();
    let after = states[states.len() - 1];
    assert!(
        states.iter().all(|state| [before, after].contains(state)),
        "{before} to {after}: {states:?}"
    );
    turns
}

#[test]
fn a_long_transaction_takes_several_turns_and_becomes_visible_at_once() {
    const WRITES: usize = 10_000;
    let mut one = Driver::new(1);
    one.set("5", "old");
    one.changes();
    // Each key is written twice. The second write counts.
    let writes = (0..WRITES).map(|n| put(&(n % (WRITES / 2)).to_string(), &n.to_string()));
    let command = Command::write(writes);
    assert!(turns_of(&mut one, command, Replica::len) > 10);
    assert_eq!((one.replies.pop(), one.replica.pending()), (Some(Ok(())), 0));
    assert_eq!(one.changes().iter().map(Vec::len).collect::<Vec<_>>(), [WRITES / 2]);
    assert_eq!((one.get("5"), one.values("5").len()), (Some("5005".into()), 1));
    assert_eq!(one.replica.live_dots().count(), WRITES / 2);

    let mut all = Vec::new();
    one.turn(Input::Command {
        id: CommandId(1),
        command: Command::Clear,
    });
    // A command that arrives during the clear is executed after it, and supersedes no entry that
    // the clear removed.
    one.set("5", "new");
    all.append(&mut one.replies);
    assert_eq!(
        (all, one.replica.len(), one.values("5")),
        (vec![Ok(())], 1, vec!["new".to_string()])
    );
}

#[test]
fn clearing_more_keys_than_a_transaction_holds_takes_several_transactions() {
    let mut one = Driver::new(1);
    for start in [0, TXN_EVENTS_MAX] {
        let writes = (start..start + TXN_EVENTS_MAX).map(|n| put(&n.to_string(), "1"));
        one.transact(writes).expect("valid");
    }
    one.set("last", "1");
    one.changes();
    // The driver persists each batch before the command ends.
    assert_eq!(one.command(Command::Clear), Ok(()));
    let cleared: Vec<_> = one.changes().iter().map(Vec::len).collect();
    assert_eq!(
        (cleared, one.replica.len()),
        (vec![TXN_EVENTS_MAX, TXN_EVENTS_MAX, 1], 0)
    );
}
