//! Tests of forks, which are two transactions under one dot. They are detected, reported, stored,
//! and resolved the same way on every replica. A false accusation costs the accused author nothing.
//! A dishonest member sends its two transactions to different replicas.

use std::time::Duration;

use gossipstore_core::{
    causality::{Entry, Equivocation, Event as TxnEvent, Evidence, Kind, Op, Tip, Tips, Txn, TxnHasher, Value},
    id::{AuthorId, Dot, Peer, TxnHash},
    replica::{Event, Input, Key},
    time::Hlc,
    wire::Gossip,
};

use crate::support::{Driver, PEER, connect, decoded, disconnect, settle};

const LIAR: AuthorId = AuthorId([0xee; 16]);

/// Returns a transaction of the dishonest author: a put of `key` that removes the given dots.
fn txn(n: u64, deps: impl Into<Tips>, key: &str, value: &str, removes: impl IntoIterator<Item = Dot>) -> Txn {
    let op = Op::Put {
        key: Key::from(key),
        value: Value::from(value.as_bytes()),
        kind: Kind::Value,
        expires: None,
        hlc: Hlc(1_700_000_000_000 << 16),
    };
    let removes = removes.into_iter().collect();
    Txn {
        author: LIAR,
        first: n,
        hlc: Hlc(1_700_000_000_000 << 16),
        deps: deps.into(),
        events: vec![TxnEvent { op, removes }],
    }
}

fn tip(txn: &Txn) -> Tip {
    Tip {
        dot: txn.last(),
        hash: TxnHasher::of(txn),
    }
}

fn feed_txn(driver: &mut Driver, txn: &Txn) {
    let message = Gossip::Txn(txn.clone());
    driver.feed(Input::Gossiped { peer: None, message });
}

/// Returns the forks that the replica reported to its callers.
fn reported_forks(driver: &Driver) -> Vec<Equivocation> {
    let forks = driver.events.iter().filter_map(|event| match event {
        Event::Forked(fork) => Some(*fork),
        _ => None,
    });
    forks.collect()
}

fn assert_no_failures(driver: &Driver) {
    let failed = |event: &&Event| matches!(event, Event::SessionFailed { .. });
    assert_eq!(driver.events.iter().find(failed), None);
}

/// Lets two linked replicas run for 40 s, delivering all frames.
fn run_linked(a: &mut Driver, b: &mut Driver) {
    for _ in 0..40 {
        a.advance_time(Duration::from_secs(1));
        b.advance_time(Duration::from_secs(1));
        settle(a, b);
    }
}

/// Returns all live entries with their values.
fn live_entries(driver: &Driver) -> Vec<(Dot, Entry)> {
    let store = driver.replica.store();
    let dots: Vec<Dot> = driver.replica.live_dots().collect();
    let entries = dots.iter().map(|dot| {
        let mut live = store.live(dot.author, dot.n - 1, dot.n);
        let stored = live.next().expect("it is live").into();
        (*dot, stored)
    });
    entries.collect()
}

/// Lets two linked replicas run until the periodic audits have compared their entries.
fn run_until_audited(a: &mut Driver, b: &mut Driver) {
    (0..8).for_each(|_| run_linked(a, b));
}

fn sync(a: &mut Driver, b: &mut Driver) {
    connect(a, b);
    run_linked(a, b);
    disconnect(a, b);
}

fn assert_settled(a: &Driver, b: &Driver) {
    for driver in [a, b] {
        assert_no_failures(driver);
        assert_eq!(reported_forks(driver).len(), 1, "the fork is reported once");
    }
    assert_eq!(a.replica.vector(), b.replica.vector());
    assert_eq!(a.replica.frontier(), b.replica.frontier());
    assert_eq!(live_entries(a), live_entries(b));
}

#[test]
fn detects_a_second_transaction_under_a_known_dot() {
    let mut a = Driver::new(1);
    let (one, other) = (txn(1, [], "k", "one", []), txn(1, [], "k", "other", []));
    feed_txn(&mut a, &one);
    feed_txn(&mut a, &one);
    assert_eq!(reported_forks(&a), []);
    // The fork is found although another transaction depends on the first one.
    a.set("mine", "1");
    feed_txn(&mut a, &other);
    let (low, high) = (
        tip(&one).hash.min(tip(&other).hash),
        tip(&one).hash.max(tip(&other).hash),
    );
    let fork = Equivocation {
        dot: one.last(),
        evidence: Evidence::Transactions(low, high),
    };
    assert_eq!(reported_forks(&a), [fork]);
    feed_txn(&mut a, &other);
    assert_eq!(reported_forks(&a), [fork], "one fork per author is reported");
    assert_eq!(a.batches.last().expect("the fork is stored").forks, [fork]);
    // The first transaction stays visible until an audit compares the entries.
    assert_eq!(a.get("k"), Some("one".into()));
}

#[test]
fn detects_a_fork_by_the_hash_of_a_dependency() {
    let mut a = Driver::new(1);
    let (one, other) = (txn(1, [], "k", "one", []), txn(1, [], "k", "other", []));
    feed_txn(&mut a, &one);
    feed_txn(&mut a, &txn(2, [tip(&other)], "l", "2", []));
    assert_eq!(reported_forks(&a).len(), 1);
    assert_eq!(a.get("l"), Some("2".into()));
}

#[test]
fn replicas_with_different_sides_of_a_fork_converge() {
    let [mut a, mut b] = [Driver::new(1), Driver::new(2)];
    connect(&mut a, &mut b);
    a.set("honest", "kept");
    settle(&mut a, &mut b);
    disconnect(&mut a, &mut b);
    let honest = a.replica.live_dots().next().expect("it is live");
    let seen = a.replica.frontier()[0];
    // One transaction removes an entry that the other keeps. Each puts another key under the same
    // dot, and both replicas write on.
    let (one, other) = (txn(1, [seen], "k", "one", [honest]), txn(1, [seen], "l", "other", []));
    feed_txn(&mut a, &one);
    feed_txn(&mut b, &other);
    feed_txn(&mut a, &txn(2, [tip(&one)], "m", "same", []));
    feed_txn(&mut b, &txn(2, [tip(&other)], "m", "same", []));
    a.set("from a", "a");
    b.set("from b", "b");
    connect(&mut a, &mut b);
    run_until_audited(&mut a, &mut b);
    assert_settled(&a, &b);
    // An entry that one replica has removed is removed on both, and so is a dot with different
    // events.
    for driver in [&a, &b] {
        assert_eq!(
            (driver.get("k"), driver.get("l"), driver.get("honest")),
            (None, None, None)
        );
        assert_eq!(driver.get("m"), Some("same".into()));
        assert_eq!(
            (driver.get("from a"), driver.get("from b")),
            (Some("a".into()), Some("b".into()))
        );
    }
}

#[test]
fn an_audit_finds_a_fork_in_the_past_of_both_replicas() {
    let [mut a, mut b] = [Driver::new(1), Driver::new(2)];
    let (one, other) = (txn(1, [], "k", "one", []), txn(1, [], "k", "other", []));
    feed_txn(&mut a, &one);
    // The second transaction is followed by another one, so neither replica has it as a tip of its
    // frontier.
    feed_txn(&mut b, &other);
    feed_txn(&mut b, &txn(2, [tip(&other)], "l", "2", []));
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    assert_eq!(a.replica.vector(), b.replica.vector());
    run_until_audited(&mut a, &mut b);
    assert_settled(&a, &b);
    for driver in [&a, &b] {
        assert_eq!((driver.get("k"), driver.get("l")), (None, Some("2".into())));
        assert!(matches!(reported_forks(driver)[0].evidence, Evidence::Events(..)));
    }
}

#[test]
fn the_resolution_of_a_fork_reaches_replicas_that_never_meet() {
    let [mut a, mut b, mut c] = [Driver::new(1), Driver::new(2), Driver::new(3)];
    let (one, other) = (txn(1, [], "k", "one", []), txn(1, [], "k", "other", []));
    feed_txn(&mut a, &one);
    feed_txn(&mut b, &one);
    feed_txn(&mut c, &other);
    for _ in 0..3 {
        sync(&mut a, &mut b);
        sync(&mut b, &mut c);
    }
    assert_settled(&a, &b);
    assert_eq!(live_entries(&b), live_entries(&c));
    assert_eq!(a.get("k"), None);
}

#[test]
fn a_false_accusation_does_not_harm_the_accused_author() {
    let [mut a, mut b] = [Driver::new(1), Driver::new(2)];
    a.set("k", "kept");
    let honest = a.replica.frontier()[0];
    let message = decoded(&a.gossip.pop_front().expect("the write is gossiped"));
    b.feed(Input::Gossiped { peer: None, message });
    // This transaction claims that the honest author has made another transaction under the same
    // dot.
    let accused = Tip {
        hash: TxnHash([9; 16]),
        ..honest
    };
    feed_txn(&mut b, &txn(1, [accused], "l", "lie", []));
    assert_eq!(reported_forks(&b).len(), 1);
    connect(&mut a, &mut b);
    run_linked(&mut a, &mut b);
    assert_settled(&a, &b);
    for driver in [&a, &b] {
        assert_eq!(
            (driver.get("k"), driver.get("l")),
            (Some("kept".into()), Some("lie".into()))
        );
    }
    // The accused replica continues under a new author id, and causes no further traffic.
    a.set("k", "again");
    settle(&mut a, &mut b);
    run_linked(&mut a, &mut b);
    assert_eq!(b.get("k"), Some("again".into()));
    a.sent.clear();
    b.sent.clear();
    let quiet = |driver: &mut Driver| {
        driver.advance_time(Duration::from_secs(30));
        driver.sent.len()
    };
    assert_eq!(quiet(&mut a) + quiet(&mut b), 0, "frames after the fork is resolved");
    assert_ne!(a.replica.author(), Some(honest.dot.author));
}

#[test]
fn a_resolved_fork_causes_no_further_traffic() {
    let [mut a, mut b] = [Driver::new(1), Driver::new(2)];
    let (one, other) = (txn(1, [], "k", "one", []), txn(1, [], "k", "other", []));
    feed_txn(&mut a, &one);
    feed_txn(&mut b, &other);
    connect(&mut a, &mut b);
    run_linked(&mut a, &mut b);
    assert_settled(&a, &b);
    let mut bytes = 0;
    for _ in 0..60 {
        a.advance_time(Duration::from_millis(500));
        b.advance_time(Duration::from_millis(500));
        bytes += settle(&mut a, &mut b);
    }
    assert_eq!(bytes, 0, "bytes in half a minute without writes");
}

/// Delivers the next frame of one of three replicas. The first replica is linked to the others as
/// peers 1 and 2. Returns whether there was a frame.
fn step(mesh: &mut [Driver; 3], from: usize) -> bool {
    let Some((peer, frame)) = mesh[from].sent.pop_front() else {
        return false;
    };
    let (to, as_peer) = match from {
        0 => (peer.0 as usize, PEER),
        from => (0, Peer(from as u64)),
    };
    mesh[to].feed(Input::Received { peer: as_peer, frame });
    if mesh[from].sent.iter().all(|(other, _)| *other != peer) {
        mesh[from].feed(Input::Drained { peer });
    }
    true
}

#[test]
fn concurrent_audits_with_two_peers_remove_only_entries_that_differ() {
    let mut state = 1_u64;
    let mut random = |below: u64| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33) % below
    };
    for round in 0..60 {
        let mut mesh = [Driver::new(1), Driver::new(2), Driver::new(3)];
        let (one, other) = (txn(1, [], "k", "one", []), txn(1, [], "k", "other", []));
        feed_txn(&mut mesh[0], &one);
        feed_txn(&mut mesh[1], &other);
        feed_txn(&mut mesh[2], &other);
        // These transactions are the same for all replicas. The first has no dependency, so it
        // matches both sides of the fork.
        let mut deps = Tips::default();
        for n in 2..40 {
            let next = txn(n, deps, &format!("key {n}"), "same", []);
            mesh.iter_mut().for_each(|driver| feed_txn(driver, &next));
            deps = Tips::from([tip(&next)]);
        }
        for peer in 1..3 {
            mesh[0].feed(Input::writer_up(Peer(peer)));
            mesh[peer as usize].feed(Input::writer_up(PEER));
        }
        for _ in 0..600 {
            while mesh.iter().any(|driver| !driver.sent.is_empty()) {
                step(&mut mesh, random(3) as usize);
            }
            mesh.iter_mut()
                .for_each(|driver| driver.advance_time(Duration::from_secs(1)));
        }
        for (at, driver) in mesh.iter().enumerate() {
            assert_eq!(driver.get("k"), None, "replica {at} in round {round}");
            for n in 2..40 {
                let value = driver.get(&format!("key {n}"));
                assert_eq!(
                    value.as_deref(),
                    Some("same"),
                    "key {n} of replica {at} in round {round}"
                );
            }
        }
    }
}
