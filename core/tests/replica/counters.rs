//! Tests of counters. Each addition counts exactly once, regardless of its author and the order of
//! arrival, and values that are no counters stay unchanged. Replicas add in turn, concurrently and
//! while disconnected.

use std::sync::Arc;

use gossipstore_core::{
    causality::{
        Event as TxnEvent, Kind, Op, Txn,
        counter::{self, COUNT_MAX},
    },
    id::AuthorId,
    replica::{Change, Command, CommandError, Input, Key, Scan, Winner, Write},
    time::Hlc,
    wire::{Gossip, WireError},
};

use crate::support::{Driver, PEER, config, connect, disconnect, gossip, put, put_with_context, settle};

const KEY: &str = "likes";

fn add(key: &str, amount: i64) -> Write {
    Write::Add {
        key: Key::from(key),
        amount,
    }
}

fn delete(key: &str) -> Write {
    Write::Delete {
        key: Key::from(key),
        context: None,
    }
}

fn count(driver: &mut Driver, amount: i64) {
    driver.transact([add(KEY, amount)]).expect("a valid addition");
}

/// Returns the counter's value, after checking that `get`, `scan` and `siblings` agree on it.
fn read(driver: &Driver) -> Option<i64> {
    let value = driver.replica.get(KEY);
    let scanned = driver.replica.scan(&Scan::default()).find(|item| item.key == KEY);
    assert_eq!(scanned.map(|item| item.value), value);
    let siblings = driver.replica.siblings(KEY).values;
    assert_eq!(siblings.first().map(|sibling| &sibling.value), value);
    assert_eq!(scanned.map_or(0, |item| item.siblings), siblings.len());
    value.map(|value| {
        counter::decode(value.loaded().expect("a counter stays in memory")).expect("a counter reads as an integer")
    })
}

fn entries(driver: &Driver) -> usize {
    driver.replica.siblings(KEY).context.dots().len()
}

fn sync(a: &mut Driver, b: &mut Driver) {
    connect(a, b);
    settle(a, b);
    disconnect(a, b);
}

/// Returns two replicas that added while disconnected and then synchronised.
fn synced(first: i64, second: i64) -> (Driver, Driver) {
    let (mut a, mut b) = (Driver::new(1), Driver::new(2));
    count(&mut a, first);
    count(&mut b, second);
    sync(&mut a, &mut b);
    // A replica that reaches nobody would write under a new author.
    for driver in [&mut a, &mut b] {
        driver.feed(Input::Mailbox { is_reachable: true });
    }
    (a, b)
}

#[test]
fn a_session_sums_concurrent_additions() {
    let (a, b) = synced(3, -5);
    for driver in [&a, &b] {
        assert_eq!((read(driver), entries(driver)), (Some(-2), 2));
        assert_eq!(driver.replica.siblings(KEY).values.len(), 1, "no conflict");
    }
}

#[test]
fn gossip_sums_concurrent_additions() {
    let (mut a, mut b) = (Driver::new(1), Driver::new(2));
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    for amount in 1..=10 {
        count(&mut a, amount);
        count(&mut b, 100 * amount);
        gossip(&mut a, &mut b);
        gossip(&mut b, &mut a);
    }
    assert_eq!((read(&a), read(&b)), (Some(55 + 5_500), Some(55 + 5_500)));
    assert_eq!(entries(&a), 2);
}

#[test]
fn an_author_overwrites_only_its_own_subtotal() {
    let (mut a, mut b) = synced(3, 5);
    count(&mut a, 10);
    assert_eq!((read(&a), entries(&a)), (Some(18), 2));
    let [entry] = &a.batches.last().expect("stored").entries[..] else {
        panic!("one event");
    };
    assert_eq!(
        (
            entry.kind,
            entry.value.loaded().and_then(|value| counter::decode(value))
        ),
        (Kind::Counter, Some(13))
    );
    let [removed] = &entry.removes[..] else {
        panic!("one dot is overwritten");
    };
    assert_eq!(Some(removed.author), a.replica.author());
    // Later additions of the other replica are kept as well.
    count(&mut b, 100);
    sync(&mut a, &mut b);
    assert_eq!((read(&a), read(&b)), (Some(118), Some(118)));
}

#[test]
fn the_additions_of_a_transaction_become_one_event() {
    let mut a = Driver::new(1);
    a.transact([add(KEY, 3), put("other", "1"), add(KEY, 4), add(KEY, -1)])
        .expect("valid");
    assert_eq!((read(&a), a.batches[0].entries.len()), (Some(6), 2));
    a.transact([add("edge", COUNT_MAX), add("edge", -1)]).expect("valid");
    a.transact([add("edge", 1)]).expect("valid");
}

#[test]
fn a_restart_creates_a_new_author_and_keeps_the_sum() {
    let (mut a, mut b) = synced(3, 5);
    a = Driver::open(config(3), a.now, a.batches).expect("an undamaged disk");
    assert_eq!(read(&a), Some(8), "the sum is readable before the first write");
    count(&mut a, 1);
    assert_eq!((read(&a), entries(&a)), (Some(9), 3));
    sync(&mut a, &mut b);
    assert_eq!(read(&b), Some(9));
}

#[test]
fn a_put_supersedes_only_the_subtotals_it_has_seen() {
    let (mut a, mut b) = synced(3, 5);
    a.set(KEY, "closed");
    assert_eq!((a.get(KEY), entries(&a)), (Some("closed".into()), 1));
    b.now.0 += 1;
    count(&mut b, 2);
    sync(&mut a, &mut b);
    // The other replica had not seen the put. Its subtotal and the value are concurrent, and the
    // later one wins.
    for driver in [&a, &b] {
        assert_eq!((read(driver), entries(driver)), (Some(2), 2));
        assert_eq!(driver.replica.siblings(KEY).values.len(), 2, "a conflict");
    }
    b.now.0 += 1;
    let context = b.replica.siblings(KEY).context;
    b.transact([put_with_context(KEY, "merged", Some(context))])
        .expect("valid");
    sync(&mut a, &mut b);
    assert_eq!((a.get(KEY), entries(&a)), (Some("merged".into()), 1));
}

#[test]
fn several_counters_are_one_sibling_beside_a_plain_value() {
    let (mut a, mut b) = synced(3, 5);
    let mut c = Driver::new(3);
    c.now.0 += 1;
    c.set(KEY, "other");
    sync(&mut b, &mut c);
    sync(&mut a, &mut b);
    for driver in [&a, &b, &c] {
        let siblings = driver.replica.siblings(KEY).values;
        let values: Vec<_> = siblings
            .iter()
            .map(|sibling| &**sibling.value.loaded().expect("it is in memory"))
            .collect();
        assert_eq!(values, [&b"other"[..], &[8]]);
        assert_eq!(driver.get(KEY), Some("other".into()));
        let scan = Scan::default();
        assert_eq!(driver.replica.scan(&scan).map(|item| item.siblings).next(), Some(2));
    }
}

#[test]
fn a_delete_keeps_concurrent_additions() {
    let (mut a, mut b) = synced(3, 5);
    a.transact([delete(KEY)]).expect("valid");
    assert_eq!(read(&a), None);
    count(&mut b, 2);
    sync(&mut a, &mut b);
    // The delete had seen 5 of the later subtotal of 7.
    assert_eq!((read(&a), read(&b)), (Some(2), Some(2)));
    // After a delete that it has seen, an author counts from 0.
    a.transact([delete(KEY)]).expect("valid");
    count(&mut a, 4);
    assert_eq!(read(&a), Some(4));
}

#[test]
fn a_delete_removes_all_that_it_has_seen_of_an_offline_replica() {
    let (mut a, mut b) = synced(3, 5);
    a.transact([delete(KEY)]).expect("valid");
    b.feed(Input::Mailbox { is_reachable: false });
    count(&mut b, 2);
    sync(&mut a, &mut b);
    assert_eq!((read(&a), read(&b)), (Some(2), Some(2)));
}

#[test]
fn changes_carry_the_sum_of_a_counter() {
    let (mut a, mut b) = synced(3, 5);
    let number = |number| Some(counter::encode(number));
    let read = |winner: Option<Winner>| winner.and_then(|winner| winner.value.loaded().cloned());
    let summary = |changes: Vec<Vec<Change>>| {
        let changes = changes.concat().into_iter();
        changes
            .map(|change| (read(change.previous), read(change.current), change.siblings))
            .collect::<Vec<_>>()
    };
    assert_eq!(summary(a.changes()), [(None, number(3), 1), (number(3), number(8), 1)]);
    count(&mut a, 1);
    assert_eq!(summary(a.changes()), [(number(8), number(9), 1)]);
    b.changes();
    gossip(&mut a, &mut b);
    assert_eq!(summary(b.changes()), [(number(8), number(9), 1)]);
    b.transact([delete(KEY)]).expect("valid");
    assert_eq!(summary(b.changes()), [(number(9), None, 0)]);
}

#[test]
fn a_sum_is_clamped_to_the_range_of_exact_integers() {
    let (mut a, mut b) = synced(COUNT_MAX, COUNT_MAX);
    assert_eq!(read(&a), Some(COUNT_MAX));
    count(&mut b, -COUNT_MAX);
    sync(&mut a, &mut b);
    assert_eq!(read(&a), Some(COUNT_MAX));
    count(&mut b, -9);
    assert_eq!(read(&b), Some(COUNT_MAX - 9));
}

#[test]
fn a_clear_removes_the_subtotals_of_1_100_visits() {
    let mut a = Driver::new(1);
    for visit in 0..1_100_u32 {
        let mut config = config(1);
        config.seed[..4].copy_from_slice(&visit.to_le_bytes());
        let mut visitor = Driver::with(config);
        count(&mut visitor, 1);
        gossip(&mut visitor, &mut a);
    }
    assert_eq!(read(&a), Some(1_100));
    a.command(gossipstore_core::replica::Command::Clear)
        .expect("it may write");
    assert_eq!(read(&a), None);
}

#[test]
fn a_counter_shows_its_old_sum_until_the_session_is_applied() {
    let mut a = Driver::with(gossipstore_core::replica::Config {
        slice_events: 1,
        ..config(1)
    });
    let (mut b, mut c) = (Driver::new(2), Driver::new(3));
    count(&mut a, 1);
    count(&mut b, 10);
    count(&mut c, 100);
    sync(&mut b, &mut c);
    connect(&mut a, &mut b);
    let mut sums = Vec::new();
    while !a.sent.is_empty() || !b.sent.is_empty() {
        crate::support::deliver(&mut a, &mut b);
        for (peer, frame) in std::mem::take(&mut b.sent) {
            a.turn(Input::Received { peer, frame });
            sums.push(read(&a));
            while a.replica.has_work() {
                a.turn(Input::Tick);
                sums.push(read(&a));
            }
        }
        b.feed(Input::Drained { peer: PEER });
    }
    sums.dedup();
    assert_eq!(sums, [Some(1), Some(111)]);
}

#[test]
fn clear_removes_counters() {
    let (mut a, _) = synced(3, 5);
    a.command(Command::Clear).expect("clear");
    assert_eq!((read(&a), entries(&a), a.replica.len()), (None, 0, 0));
}

#[test]
fn a_transaction_has_the_result_of_its_writes_one_after_the_other() {
    let writes = [add(KEY, 2), put(KEY, "1"), delete(KEY)];
    for choice in 0..27 {
        let chosen = [choice % 3, choice / 3 % 3, choice / 9].map(|at| writes[at].clone());
        let [mut together, mut apart] = [synced(3, 5).0, synced(3, 5).0];
        let result = chosen.iter().try_for_each(|write| apart.transact([write.clone()]));
        assert_eq!(together.transact(chosen.clone()), result, "{chosen:?}");
        match result {
            Ok(()) => assert_eq!(together.replica.get(KEY), apart.replica.get(KEY), "{chosen:?}"),
            Err(_) => assert_eq!(read(&together), Some(8)),
        }
    }
}

#[test]
fn an_invalid_addition_rejects_its_whole_transaction() {
    let mut a = Driver::new(1);
    a.set("name", "value");
    count(&mut a, COUNT_MAX);
    let before = a.replica.vector().clone();
    let named = |key: &str| Key::from(key);
    for (writes, error) in [
        (
            vec![put("x", "1"), add("name", 1)],
            CommandError::NotACounter { key: named("name") },
        ),
        (vec![add("name", 1)], CommandError::NotACounter { key: named("name") }),
        (
            vec![put("y", "1"), add("y", 1)],
            CommandError::NotACounter { key: named("y") },
        ),
        (vec![add(KEY, 1)], CommandError::CounterOverflow { key: named(KEY) }),
        (
            vec![put("x", "1"), add(KEY, 1)],
            CommandError::CounterOverflow { key: named(KEY) },
        ),
        (
            vec![add("y", -COUNT_MAX), add("y", -1)],
            CommandError::CounterOverflow { key: named("y") },
        ),
        (vec![add("", 1)], CommandError::KeyEmpty),
    ] {
        assert_eq!(a.transact(writes), Err(error.clone()), "{error}");
        assert_eq!(*a.replica.vector(), before);
    }
    assert_eq!(a.replica.len(), 2);
}

#[test]
fn rejects_a_counter_event_whose_value_is_not_an_integer() {
    let author = AuthorId([9; 16]);
    let event = TxnEvent {
        op: Op::Put {
            key: Key::from(KEY),
            value: Arc::from(&b"\x18\x01"[..]),
            kind: Kind::Counter,
            expires: None,
            hlc: Hlc(1),
        },
        removes: [].into(),
    };
    let txn = Txn {
        author,
        first: 1,
        hlc: Hlc(1),
        deps: [].into(),
        events: vec![event],
    };
    let dot = txn.last();
    let decoded = Gossip::decode(&Gossip::encode(&txn, 1_000));
    assert_eq!(decoded, Err(WireError::CounterNotInteger(dot)));
}
