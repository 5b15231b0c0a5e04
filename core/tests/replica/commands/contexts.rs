//! Tests of writes and conditional transactions with a context, which names the values read.

use gossipstore_core::replica::{Command, CommandError, Context, Expected, Key, Operation, Scan, Write, WriteBatch};

use crate::support::{Driver, put, put_with_context};

/// A step that changes a replica.
type Change = fn(&mut Driver);

#[test]
fn a_write_with_a_context_supersedes_only_the_values_in_it() {
    let mut one = Driver::new(1);
    one.set("a", "seen");
    let context = one.replica.siblings("a").context;
    one.set("a", "unseen");
    one.transact([put_with_context("a", "mine", Some(context))])
        .expect("valid");
    assert_eq!(one.values("a"), ["mine", "unseen"]);
    let context = one.replica.siblings("a").context;
    one.transact([put_with_context("a", "merged", Some(context))])
        .expect("valid");
    assert_eq!(one.values("a"), ["merged"]);
    // An empty context contains no values, so the write supersedes none.
    one.transact([put_with_context("a", "blind", Some(Context::default()))])
        .expect("valid");
    assert_eq!(one.values("a"), ["blind", "merged"]);
    let changes = one.changes().concat();
    assert_eq!(changes.last().map(|change| change.siblings), Some(2));
}

#[test]
fn rejects_a_conditional_transaction_if_a_key_that_it_read_has_changed() {
    let mut one = Driver::new(1);
    one.set("a", "1");
    let read = |one: &Driver, key: &str| Expected {
        key: Key::from(key),
        context: one.replica.siblings(key).context,
    };
    let transact_if = |expected: &[Expected], writes: Vec<Write>| {
        let batch = WriteBatch::atomic(writes.into_iter().map(Operation::Key));
        let expected = expected.to_vec();
        Command::Write(WriteBatch { expected, ..batch }.into())
    };
    let expected = [read(&one, "a"), read(&one, "missing")];
    one.command(transact_if(&expected, vec![put("b", "1")]))
        .expect("nothing has changed");
    one.command(transact_if(&expected, Vec::new()))
        .expect("`b` was not read");

    let changes: [(&str, Change); 4] = [
        ("a", |one| one.set("a", "1")),
        ("a", |one| one.delete("a")),
        ("missing", |one| one.set("missing", "1")),
        ("a", |one| {
            one.transact([put_with_context("a", "sibling", Some(Context::default()))])
                .expect("valid");
        }),
    ];
    for (changed, change) in changes {
        let expected = [read(&one, "a"), read(&one, "missing")];
        change(&mut one);
        let key = Key::from(changed);
        for writes in [vec![put("b", "2")], Vec::new()] {
            let refused = one.command(transact_if(&expected, writes));
            assert_eq!(refused, Err(CommandError::Changed { key: key.clone() }));
        }
        assert_eq!(one.get("b"), Some("1".into()));
    }
}

#[test]
fn equal_siblings_are_listed_once_and_superseded_together() {
    let mut one = Driver::new(1);
    one.set("a", "same");
    one.transact([put_with_context("a", "same", Some(Context::default()))])
        .expect("valid");
    let siblings = one.replica.siblings("a");
    assert_eq!((siblings.values.len(), siblings.context.dots().len()), (1, 2));
    assert_eq!(
        one.replica
            .scan(&Scan::default())
            .map(|item| item.siblings)
            .collect::<Vec<_>>(),
        [1]
    );
    one.transact([put_with_context("a", "next", Some(siblings.context))])
        .expect("valid");
    assert_eq!(one.replica.live_dots().count(), 1);
}

#[test]
fn the_later_of_two_writes_wins_even_if_the_clock_stands_still() {
    let mut one = Driver::new(1);
    for value in ["1", "2", "3"] {
        one.transact([put_with_context("a", value, Some(Context::default()))])
            .expect("valid");
    }
    assert_eq!(one.get("a"), Some("3".into()));
    assert_eq!(one.values("a"), ["1", "2", "3"]);
}

#[test]
fn the_last_write_of_a_transaction_counts_although_it_has_a_context() {
    let mut one = Driver::new(1);
    one.set("a", "seen");
    let context = Some(one.replica.siblings("a").context);
    one.transact(["first", "last"].map(|value| put_with_context("a", value, context.clone())))
        .expect("valid");
    assert_eq!(one.values("a"), ["last"]);
}
