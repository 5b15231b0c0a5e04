//! Checks of a replica, in addition to those that its [`Driver`] makes.
//!
//! * The sum of the reported changes equals the visible state.
//! * The live dots are those of the entries under the keys. The vector covers them and the
//!   frontier, and the digest is that of the vector.
//! * The stored batches give the same replica again.
//! * The replica still works, and synchronises with an honest peer.

use std::{collections::BTreeSet, time::Duration};

use gossipstore_core::{
    id::{Dot, Peer, StoreId},
    replica::{Command, Config, Context, Event, Input, Key, Scan, Sibling, Value, VersionVector, Write},
    testing::Driver,
};

use crate::tape::Tape;

/// The maximum number of delivery rounds until neither of two replicas sends anything.
const ROUNDS_MAX: usize = 2_000;

/// How many pauses two linked replicas get, and how long each is. One pause is longer than the wait
/// after a failed session.
const SYNC_ROUNDS_MAX: usize = 10;
const SYNC_PAUSE: Duration = Duration::from_secs(5);

/// Returns the key with this number. There are few keys, so that writes collide.
pub fn key(number: u8) -> Key {
    Key::from(["a", "b", "ba", "bé", "c/long/path", "d"][usize::from(number) % 6])
}

/// Reads a configuration from the script. Some limits are a few units instead of thousands, so that
/// short scripts exceed them.
pub fn config(seed: u8, tape: &mut Tape<'_>) -> Config {
    Config {
        ring_records: [65_536, 4, 1, 0][tape.below(4)],
        slice_events: [1_000, 3, 1][tape.below(3)],
        event_bytes_max: [usize::MAX, 200, 1][tape.below(3)],
        buffered_transactions_max: [4_096, 3, 0][tape.below(3)],
        gossip_bytes_max: [48 * 1024, 100][tape.below(2)],
        frames_per_turn: [8, 1][tape.below(2)],
        ..Config::new(StoreId::from_name("fuzz"), [seed; 32])
    }
}

/// The complete visible state of a replica, for comparison.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct State {
    vector: VersionVector,
    live: Vec<Dot>,
    keys: Vec<(Key, Vec<Sibling>)>,
}

/// Returns the complete visible state.
pub fn state(driver: &Driver) -> State {
    let all = Scan::default();
    let replica = &driver.replica;
    let keys = replica
        .scan(&all)
        .map(|item| (item.key.into(), replica.siblings(item.key).values));
    State {
        vector: replica.vector().clone(),
        live: replica.live_dots().collect(),
        keys: keys.collect(),
    }
}

/// Writes a key.
pub fn put(driver: &mut Driver, key: Key, value: &[u8], context: Option<Context>) {
    let value = Value::from(value);
    driver.begin(Command::write([Write::Put { key, value, context }]));
}

/// Deletes a key.
pub fn delete(driver: &mut Driver, key: Key, context: Option<Context>) {
    driver.begin(Command::write([Write::Delete { key, context }]));
}

/// Crashes a replica and opens it again. Batches that are not durable are lost.
pub fn crash(driver: &mut Driver, seed: u8) {
    check_errors(driver);
    let config = Config {
        seed: [seed; 32],
        ..driver.config.clone()
    };
    let disk = driver.disk().to_vec();
    *driver = Driver::open(config, driver.now, disk).expect("the replica's own batches are valid");
}

/// Checks that the visible state matches the reported changes, and that it is consistent.
pub fn check(driver: &Driver) {
    let replica = &driver.replica;
    assert!(driver.subscriber.agrees_with(replica), "every change was reported");
    assert!(driver.loads.is_empty(), "all values are in memory");
    let (mut dots, mut keys) = (BTreeSet::new(), 0);
    for item in replica.scan(&Scan::default()) {
        keys += 1;
        assert_eq!(replica.get(item.key), Some(item.value));
        let siblings = replica.siblings(item.key);
        assert_eq!(siblings.values.first().map(|first| &first.value), Some(item.value));
        assert_eq!(siblings.values.len(), item.siblings);
        for dot in siblings.context.dots() {
            assert!(dots.insert(*dot), "{dot:?} is live twice");
        }
    }
    assert_eq!(replica.len(), keys);
    assert_eq!(replica.is_empty(), keys == 0);
    // A scan has only plain keys, and those of rows come before them.
    let entries = replica.store().entries(&Scan::default());
    for entry in entries.take_while(|entry| entry.key.starts_with('\0')) {
        assert!(dots.insert(entry.dot), "{:?} is live twice", entry.dot);
    }
    assert!(dots.into_iter().eq(replica.live_dots()), "live dots have entries");
    let vector = replica.vector();
    assert!(replica.frontier().iter().all(|tip| vector.covers(&tip.dot)));
    assert_eq!(replica.digest(), vector.digest());
}

/// Checks an idle replica: every command was answered, and the stored batches give the same
/// replica.
pub fn check_idle(driver: &Driver) {
    check(driver);
    check_errors(driver);
    assert_eq!(driver.unanswered, []);
    assert_eq!(driver.replica.pending(), 0);
    let reopened = Driver::open(driver.config.clone(), driver.now, driver.disk().to_vec());
    let reopened = reopened.expect("the replica's own batches are valid");
    check(&reopened);
    assert_eq!(state(&reopened), state(driver));
    assert_eq!(reopened.replica.frontier(), driver.replica.frontier());
}

/// Checks that a replica still works: it accepts, shows and answers a write, and synchronises
/// completely with an honest peer that has another author.
pub fn check_works(driver: &mut Driver) {
    driver.auto_persist = true;
    driver.persist();
    driver.run_until_idle();
    driver.set("still", "works");
    assert_eq!(driver.get("still"), Some("works".into()));
    check_idle(driver);

    let mut honest = Driver::with(Config::new(driver.config.store, [255; 32]));
    honest.set("honest", "here");
    sync(driver, &mut honest);
    check_idle(&honest);
    check_idle(driver);
}

/// Checks that each reported error has a description.
fn check_errors(driver: &Driver) {
    for event in &driver.events {
        if let Event::SessionFailed { error, .. } | Event::GossipRefused { error, .. } = event {
            assert!(!error.to_string().is_empty());
        }
    }
}

/// Links two replicas and checks that they reach the same state.
pub fn sync(a: &mut Driver, b: &mut Driver) {
    // A peer number that no script uses.
    let peer = Peer(u64::MAX);
    for driver in [&mut *a, &mut *b] {
        driver.feed(Input::writer_up(peer));
    }
    for _ in 0..SYNC_ROUNDS_MAX {
        exchange(a, b, peer);
        if a.replica.digest() == b.replica.digest() {
            break;
        }
        for driver in [&mut *a, &mut *b] {
            driver.advance_time(SYNC_PAUSE);
        }
    }
    assert_eq!(state(a), state(b), "both replicas have the same state");
    assert_eq!([&*a, &*b].map(|driver| driver.replica.in_sync(peer)), [Some(true); 2]);
    for driver in [a, b] {
        driver.feed(Input::PeerDown { peer });
    }
}

/// Delivers frames between two replicas until neither sends any. Both know each other under the
/// same peer number.
pub fn exchange(a: &mut Driver, b: &mut Driver, link: Peer) {
    for _ in 0..ROUNDS_MAX {
        if deliver(a, b, link) + deliver(b, a, link) == 0 {
            return;
        }
    }
    panic!("the exchange between two replicas does not end");
}

fn deliver(from: &mut Driver, to: &mut Driver, link: Peer) -> usize {
    let mut count = 0;
    while let Some(frame) = next_frame(from, link) {
        to.feed(Input::Received { peer: link, frame });
        count += 1;
    }
    if count > 0 {
        from.feed(Input::Drained { peer: link });
    }
    count
}

/// Takes the next frame that a replica has sent over a link.
pub fn next_frame(driver: &mut Driver, link: Peer) -> Option<Vec<u8>> {
    let at = driver.sent.iter().position(|(peer, _)| *peer == link)?;
    driver.sent.remove(at).map(|(_, frame)| frame)
}
