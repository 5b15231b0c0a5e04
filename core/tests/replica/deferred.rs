//! Tests of deferred values. A replica joins a store larger than its budget for one session with
//! bounded memory, and loses nothing through cut links, restarts or leaving peers. The replicas
//! take 20 kB of values per session and synchronise stores of 300 kB.

use std::time::Duration;

use gossipstore_core::{
    disk::Sizes,
    id::Peer,
    replica::{Config, Event, Input, ValueState},
    wire::{Frame, INLINE_VALUE_BYTES_MAX},
};

use crate::support::{
    Driver, PEER, config, connect, deliver, disconnect, settle,
    stored::{SMALL, StoredReplica, opened},
};

const KEYS: usize = 300;
const VALUE_BYTES: usize = 1_000;
const SESSION_VALUE_BYTES: usize = 20_000;

/// Returns a configuration with a small budget of values per session, and with small frames.
fn small_config(seed: u8) -> Config {
    Config {
        value_bytes_max: SESSION_VALUE_BYTES,
        event_bytes_max: 2_000,
        // So large that the store has no sync points.
        bundle_bytes: 1 << 28,
        frames_per_turn: 1,
        ..config(seed)
    }
}

fn key(at: usize) -> String {
    // The order of the keys differs from the order of the writes.
    format!("key {:03}", at * 7 % KEYS)
}

fn value(at: usize) -> String {
    format!("{at:0VALUE_BYTES$}")
}

fn filled(seed: u8) -> Driver {
    let mut driver = Driver::with(small_config(seed));
    (0..KEYS).for_each(|at| driver.set(&key(at), &value(at)));
    driver.gossip.clear();
    driver
}

fn deferred(driver: &Driver) -> usize {
    driver.replica.store().missing_count()
}

fn assert_complete(driver: &Driver) {
    assert_eq!((driver.replica.len(), deferred(driver)), (KEYS, 0));
    for at in 0..KEYS {
        assert_eq!(driver.get(&key(at)), Some(value(at)));
    }
}

/// Delivers frames until the new replica has all keys. Returns how many bytes crossed the link.
fn until_keys(from: &mut Driver, newcomer: &mut Driver) -> usize {
    let mut bytes = 0;
    while newcomer.replica.is_empty() {
        let moved = deliver(newcomer, from) + deliver(from, newcomer);
        assert!(moved > 0, "the session makes no progress");
        bytes += moved;
    }
    bytes
}

#[test]
fn all_keys_arrive_before_most_values_and_each_value_is_sent_once() {
    let (mut a, mut b) = (filled(1), Driver::with(small_config(2)));
    connect(&mut a, &mut b);
    let first = until_keys(&mut a, &mut b);
    assert_eq!(b.replica.len(), KEYS);
    let left = deferred(&b);
    assert!((KEYS * 8 / 10..KEYS).contains(&left), "{left} values are deferred");
    assert!(
        first < 3 * SESSION_VALUE_BYTES,
        "{first} bytes until all keys had arrived"
    );
    let rest = settle(&mut a, &mut b);
    assert_complete(&b);
    let all = first + rest;
    assert!(all < KEYS * VALUE_BYTES * 11 / 10, "{all} bytes crossed");
    assert_eq!(a.replica.digest(), b.replica.digest());
}

#[test]
fn reports_progress_and_a_change_for_each_fetched_value() {
    let (mut a, mut b) = (filled(1), Driver::with(small_config(2)));
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    let progress = b.events.iter().filter_map(|event| match event {
        Event::Progress { done, expected, .. } => Some((*done, *expected)),
        _ => None,
    });
    let progress: Vec<_> = progress.collect();
    assert!(progress.is_sorted(), "progress never decreases: {progress:?}");
    assert!(
        progress.iter().all(|(_, expected)| *expected == KEYS as u64),
        "{progress:?}"
    );
    assert_eq!(progress.last(), Some(&(KEYS as u64, KEYS as u64)));
    let changes = b.changes().concat();
    let loaded = changes
        .iter()
        .filter_map(|change| change.current.as_ref()?.value.loaded());
    assert_eq!(loaded.count(), KEYS);
}

#[test]
fn no_replica_counts_as_in_sync_while_values_are_missing() {
    let (mut a, mut b) = (filled(1), Driver::with(small_config(2)));
    connect(&mut a, &mut b);
    until_keys(&mut a, &mut b);
    while deferred(&b) > 0 {
        assert_ne!(b.replica.in_sync(PEER), Some(true));
        assert_ne!(a.replica.in_sync(PEER), Some(true));
        deliver(&mut b, &mut a);
        deliver(&mut a, &mut b);
    }
    settle(&mut a, &mut b);
    for driver in [&mut a, &mut b] {
        driver.advance_time(Duration::from_secs(1));
    }
    settle(&mut a, &mut b);
    assert_eq!(
        (a.replica.in_sync(PEER), b.replica.in_sync(PEER)),
        (Some(true), Some(true))
    );
}

#[test]
fn a_session_resumes_after_repeated_cuts() {
    let (mut a, mut b) = (filled(1), Driver::with(small_config(2)));
    let (mut bytes, mut cuts) = (0, 0);
    while b.replica.len() < KEYS || deferred(&b) > 0 {
        connect(&mut a, &mut b);
        for _ in 0..10 {
            bytes += deliver(&mut b, &mut a) + deliver(&mut a, &mut b);
        }
        disconnect(&mut a, &mut b);
        cuts += 1;
        assert!(cuts < 100, "{} values are missing after {cuts} cuts", deferred(&b));
    }
    assert!(cuts > 10);
    assert!(
        bytes < KEYS * VALUE_BYTES * 13 / 10,
        "{bytes} bytes crossed in {cuts} pieces"
    );
    assert_complete(&b);
}

#[test]
fn resumes_fetching_values_after_a_restart() {
    let sizes = Sizes {
        journal_bytes_max: 20_000,
        ..SMALL
    };
    let (mut a, mut b) = (filled(1), StoredReplica::with(small_config(2), sizes));
    let mut openings = 0;
    loop {
        connect(&mut a, &mut b.driver);
        until_keys(&mut a, &mut b.driver);
        for _ in 0..60 {
            deliver(&mut b.driver, &mut a);
            deliver(&mut a, &mut b.driver);
            b.flush(openings % 2 == 0);
        }
        let left = deferred(&b.driver);
        disconnect(&mut a, &mut b.driver);
        // The latest values may not be on the disk yet.
        while b.planner.has_pending() || b.batches_pushed < b.driver.batches.len() {
            b.flush(false);
        }
        b = opened(&b.records, small_config(3 + openings), sizes);
        assert_eq!(deferred(&b.driver), left, "values on the disk are not fetched again");
        if left == 0 {
            break;
        }
        openings += 1;
        assert!(openings < 50, "{left} values are still missing");
    }
    assert!(openings > 1);
    b.settle();
    for at in 0..KEYS {
        let entry = b.driver.replica.store().siblings(&key(at)).next().expect("a live key");
        let evicted = gossipstore_core::replica::ValueRef::of(entry.dot, entry.key, entry.value);
        let loaded = entry.value.loaded().cloned();
        let read = loaded.or_else(|| b.read(&evicted?));
        assert_eq!(read.as_deref(), Some(value(at).as_bytes()));
    }
}

#[test]
fn fetches_the_rest_from_another_peer_if_one_leaves() {
    let (mut a, mut b, mut c) = (filled(1), Driver::with(small_config(2)), Driver::with(small_config(3)));
    connect(&mut a, &mut c);
    settle(&mut a, &mut c);
    disconnect(&mut a, &mut c);
    assert_complete(&c);
    connect(&mut a, &mut b);
    until_keys(&mut a, &mut b);
    // The replica is linked to both peers. One leaves during the transfer.
    let other = Peer(8);
    b.feed(Input::writer_up(other));
    c.feed(Input::writer_up(PEER));
    for _ in 0..20 {
        let (to_c, to_a) = std::mem::take(&mut b.sent)
            .into_iter()
            .partition(|(peer, _)| *peer == other);
        (b.sent, c.sent) = (to_a, c.sent);
        deliver(&mut b, &mut a);
        deliver(&mut a, &mut b);
        b.sent.extend(to_c);
    }
    let left = deferred(&b);
    assert!(left > 0);
    b.feed(Input::PeerDown { peer: PEER });
    b.sent.retain(|(peer, _)| *peer == other);
    while !b.sent.is_empty() || !c.sent.is_empty() {
        for (_, frame) in std::mem::take(&mut b.sent) {
            c.feed(Input::Received { peer: PEER, frame });
        }
        b.feed(Input::Drained { peer: other });
        for (_, frame) in std::mem::take(&mut c.sent) {
            b.feed(Input::Received { peer: other, frame });
        }
        c.feed(Input::Drained { peer: PEER });
    }
    assert_complete(&b);
}

#[test]
fn a_value_that_a_reader_waits_for_is_fetched_first() {
    let (mut a, mut b) = (filled(1), Driver::with(small_config(2)));
    connect(&mut a, &mut b);
    until_keys(&mut a, &mut b);
    let last = "key 299";
    let dot = b.replica.winner(last).expect("a live key").0;
    assert_eq!(b.replica.value_state(&dot), Some(ValueState::Awaited));
    let before = deferred(&b);
    b.feed(Input::AwaitValues { dots: vec![dot] });
    assert!(b.replica.is_requested(&dot));
    while b.get(last).is_none() {
        assert!(deliver(&mut b, &mut a) + deliver(&mut a, &mut b) > 0);
    }
    assert!(!b.replica.is_requested(&dot));
    assert!(
        before - deferred(&b) < 10,
        "{} other values came first",
        before - deferred(&b)
    );
    settle(&mut a, &mut b);
    assert_complete(&b);
}

#[test]
fn stops_waiting_for_a_value_that_no_peer_has() {
    let (mut a, mut b, mut c) = (filled(1), Driver::with(small_config(2)), Driver::with(small_config(3)));
    connect(&mut a, &mut b);
    until_keys(&mut a, &mut b);
    disconnect(&mut a, &mut b);
    let dot = b.replica.winner("key 299").expect("a live key").0;
    b.feed(Input::AwaitValues { dots: vec![dot] });
    assert!(!b.replica.is_requested(&dot), "no peer is linked");
    connect(&mut b, &mut c);
    b.feed(Input::AwaitValues { dots: vec![dot] });
    settle(&mut b, &mut c);
    assert!(!b.replica.is_requested(&dot), "no peer has the value");
    assert_eq!(b.get("key 299"), None);
    assert!(b.replica.get("key 299").is_some(), "a missing value is not a deletion");
    // After a failed attempt the replica pauses, and continues with the next peer that connects.
    disconnect(&mut b, &mut c);
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    assert_complete(&b);
}

#[test]
fn a_value_that_nobody_has_does_not_hold_back_its_sibling() {
    let [mut gone, mut source, mut newcomer] = [1, 2, 3].map(|seed| Driver::with(small_config(seed)));
    // Each value fills a window, and the winner is searched first.
    source.set("k", &"a".repeat(INLINE_VALUE_BYTES_MAX + 1));
    gone.advance_time(Duration::from_secs(1));
    gone.set("k", &"b".repeat(INLINE_VALUE_BYTES_MAX + 1));
    connect(&mut gone, &mut source);
    while source.replica.store().live_siblings("k").count() < 2 {
        assert!(deliver(&mut source, &mut gone) + deliver(&mut gone, &mut source) > 0);
    }
    disconnect(&mut gone, &mut source);
    assert_eq!(deferred(&source), 1);

    connect(&mut source, &mut newcomer);
    for _ in 0..5 {
        settle(&mut source, &mut newcomer);
        source.advance_time(Duration::from_mins(1));
        newcomer.advance_time(Duration::from_mins(1));
    }
    assert_eq!((newcomer.replica.len(), deferred(&newcomer)), (1, 1));
}

#[test]
fn values_overwritten_or_deleted_meanwhile_are_not_fetched() {
    let (mut a, mut b) = (filled(1), Driver::with(small_config(2)));
    connect(&mut a, &mut b);
    until_keys(&mut a, &mut b);
    for at in 0..KEYS {
        match at % 3 {
            0 => a.set(&key(at), "new"),
            1 => b.delete(&key(at)),
            _ => {}
        }
    }
    crate::support::gossip(&mut a, &mut b);
    crate::support::gossip(&mut b, &mut a);
    settle(&mut a, &mut b);
    assert_eq!((b.replica.len(), deferred(&b)), (KEYS * 2 / 3, 0));
    assert_eq!(a.replica.digest(), b.replica.digest());
    for at in 0..KEYS {
        assert_eq!(a.get(&key(at)), b.get(&key(at)));
    }
}

#[test]
fn large_values_are_declined_and_then_fetched_one_at_a_time() {
    let (mut a, mut b) = (Driver::with(small_config(1)), Driver::with(small_config(2)));
    for at in 0..40 {
        a.set(&key(at), &"x".repeat(INLINE_VALUE_BYTES_MAX + at + 1));
    }
    connect(&mut a, &mut b);
    let first = until_keys(&mut a, &mut b);
    assert!(first < 10_000, "{first} bytes");
    assert_eq!((b.replica.len(), deferred(&b)), (40, 40));
    let mut most_bodies = 0;
    b.advance_time(Duration::ZERO);
    while !a.sent.is_empty() || !b.sent.is_empty() {
        let bodies = a.sent.iter();
        let bodies = bodies.filter(|(_, frame)| matches!(Frame::parse(frame), Ok(Frame::Body { .. })));
        most_bodies = most_bodies.max(bodies.count());
        deliver(&mut a, &mut b);
        b.advance_time(Duration::ZERO);
        deliver(&mut b, &mut a);
    }
    assert_eq!((b.replica.len(), deferred(&b), most_bodies), (40, 0, 1));
}

#[test]
fn fetching_pauses_until_a_slow_disk_has_caught_up() {
    const LARGE: usize = 100_000;
    let config = |seed| Config {
        value_bytes_max: 2_000_000,
        // So large that the store has no sync points.
        bundle_bytes: 1 << 28,
        ..config(seed)
    };
    let mut a = Driver::with(config(1));
    for at in 0..200 {
        a.set(&key(at), &"x".repeat(LARGE));
    }
    let mut b = StoredReplica::with(config(2), Sizes::default());
    connect(&mut a, &mut b.driver);
    until_keys(&mut a, &mut b.driver);
    b.settle();
    b.driver.auto_persist = false;
    settle(&mut a, &mut b.driver);
    let pinned = b.driver.replica.store().pinned_bytes();
    assert!(deferred(&b.driver) > 0, "fetching pauses");
    assert!(pinned < 1_000_000, "{pinned} bytes wait for the disk");
    while deferred(&b.driver) > 0 {
        let before = deferred(&b.driver);
        b.settle();
        b.driver.persist();
        b.driver.feed(Input::Tick);
        settle(&mut a, &mut b.driver);
        assert!(
            deferred(&b.driver) < before,
            "fetching continues after the disk has caught up"
        );
    }
}

#[test]
fn the_backlog_ends_when_the_keys_of_its_missing_values_are_deleted() {
    let mut a = Driver::new(1);
    let mut b = Driver::with(small_config(2));
    a.set("large", &"x".repeat(1_000_000));
    connect(&mut a, &mut b);
    until_keys(&mut a, &mut b);
    assert!(b.replica.backlog().is_some());
    b.delete("large");
    assert_eq!(b.replica.backlog(), None);
}

#[test]
fn a_removal_gives_up_no_values_that_are_arriving() {
    let (mut a, mut b) = (filled(1), Driver::with(small_config(2)));
    connect(&mut a, &mut b);
    until_keys(&mut a, &mut b);
    b.feed(Input::WriterRemoved);
    while deferred(&b) > 0 {
        assert!(b.replica.backlog().is_some());
        assert!(deliver(&mut b, &mut a) + deliver(&mut a, &mut b) > 0);
    }
}

#[test]
fn a_digest_during_a_descent_counts() {
    let [mut a, mut b] = [1, 2].map(|seed| {
        Driver::with(Config {
            vector_authors_max: 0,
            ..config(seed)
        })
    });
    b.set("one", "1");
    connect(&mut a, &mut b);
    deliver(&mut a, &mut b);
    deliver(&mut b, &mut a);
    b.set("two", "2");
    b.advance_time(Duration::from_millis(200));
    settle(&mut a, &mut b);
    assert!(a.replica.in_sync(PEER) != Some(true) || a.get("two").is_some());
}

#[test]
fn a_reader_keeps_its_data_beside_an_empty_mailbox() {
    let (mut a, mut b) = (Driver::new(1), Driver::new(2));
    a.set("key", "value");
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    b.feed(Input::PeerDown { peer: PEER });
    b.feed(Input::SetRights(gossipstore_core::replica::Rights::Read));
    b.feed(Input::WriterRemoved);
    for _ in 0..3 {
        b.feed(Input::MailboxRead {
            vector: Default::default(),
        });
        b.advance_time(Duration::from_secs(31));
    }
    assert_eq!(b.replica.len(), 1);
}
