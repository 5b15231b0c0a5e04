//! Links between the replicas of a test. They hold frames until the test delivers them.
#![allow(
    dead_code,
    unused_imports,
    unreachable_pub,
    reason = "each test program uses its own part of it"
)]

pub mod hostile;
pub mod rows;
pub mod stored;

pub use gossipstore_core::testing::{Driver, config, put};
use gossipstore_core::{
    id::Peer,
    replica::{Config, Context, Input, Key, Value, Write},
    wire::Gossip,
};

/// The peer number under which each of two replicas knows the other.
pub const PEER: Peer = Peer(7);

/// Returns a replica that splits long work into many short turns.
pub fn slicing(seed: u8) -> Driver {
    Driver::with(Config {
        slice_events: 100,
        ..config(seed)
    })
}

pub fn put_with_context(key: &str, value: &str, context: Option<Context>) -> Write {
    Write::Put {
        key: Key::from(key),
        value: Value::from(value.as_bytes()),
        context,
    }
}

/// Links two replicas.
pub fn connect(a: &mut Driver, b: &mut Driver) {
    a.feed(Input::writer_up(PEER));
    b.feed(Input::writer_up(PEER));
}

/// Cuts the link. Frames in flight are lost.
pub fn disconnect(a: &mut Driver, b: &mut Driver) {
    for driver in [a, b] {
        driver.sent.clear();
        driver.feed(Input::PeerDown { peer: PEER });
    }
}

/// Delivers frames between two replicas until none are in flight. Returns how many bytes were
/// delivered.
pub fn settle(a: &mut Driver, b: &mut Driver) -> usize {
    let mut bytes = 0;
    while !a.sent.is_empty() || !b.sent.is_empty() {
        bytes += deliver(a, b) + deliver(b, a);
    }
    bytes
}

/// Delivers the frames sent so far in one direction. Returns how many bytes were delivered.
pub fn deliver(from: &mut Driver, to: &mut Driver) -> usize {
    let frames = std::mem::take(&mut from.sent);
    let bytes = frames.iter().map(|(_, frame)| frame.len()).sum();
    for (peer, frame) in frames {
        to.feed(Input::Received { peer, frame });
    }
    from.feed(Input::Drained { peer: PEER });
    bytes
}

/// Delivers the gossip of one replica to the other.
pub fn gossip(from: &mut Driver, to: &mut Driver) {
    for message in std::mem::take(&mut from.gossip) {
        to.feed(Input::Gossiped {
            peer: Some(PEER),
            message: decoded(&message),
        });
    }
}

/// Decodes a gossip message of a replica.
pub fn decoded(message: &[u8]) -> Gossip {
    Gossip::decode(message).expect("a valid message")
}
