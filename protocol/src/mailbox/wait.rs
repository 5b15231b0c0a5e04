//! The request that waits for changes in all mailboxes of a device, and its answer.
//!
//! ```text
//! wait  = 136, age in seconds, to the end: watch
//! hints = 136, whether all may have changed (1), to the end: watch
//! watch = tag (8), state (8)
//! ```
//!
//! Neither has a signature. A false hint costs a LIST, and a device also polls without any.

use alloc::vec::Vec;
use core::time::Duration;

use super::VERSION;
use crate::bytes::{Reader, Writer as _};

/// The libp2p protocol for a device with a WebSocket. Each stream carries one [`Wait`] and its
/// [`Hints`], each after its length.
pub const WAIT_PROTOCOL: &str = "/gossipstore/wait/1";

/// After this time without a change, a relay answers by HTTP with no hints. Many proxies end a
/// request after 30 seconds.
pub const WAIT_TIME: Duration = Duration::from_secs(25);

/// The same on a WebSocket, which has pings of its own.
pub const SOCKET_WAIT_TIME: Duration = Duration::from_hours(1);

/// The most mailboxes in one [`Wait`].
pub const WATCHES_MAX: usize = 512;

/// Takes the place of a request's version.
const MARKER: u8 = 0x80 | VERSION;

/// A mailbox in some state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Watch {
    /// The [`ListHead::tag`](crate::list::ListHead::tag) of the mailbox.
    pub tag: u64,
    /// The [`ListDigest::state`](super::ListDigest::state) of its packs, or 0 for a device that may
    /// not read them. When the log changes, the tag ends with a random state.
    pub state: u64,
}

/// Waits until a mailbox has another state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Wait {
    /// For how many seconds the device may have missed changes.
    pub age: u64,
    /// Up to [`WATCHES_MAX`] mailboxes.
    pub watches: Vec<Watch>,
}

/// The answer to a [`Wait`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Hints {
    /// Whether the relay does not remember the whole [`Wait::age`], as after a restart.
    pub is_unknown: bool,
    /// The mailboxes that have changed, with their new states.
    pub changed: Vec<Watch>,
}

impl Wait {
    /// Encodes the request.
    pub fn encode(&self) -> Vec<u8> {
        encode(self.age, &self.watches)
    }

    /// Decodes a request. `None` for any other bytes.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        decode(bytes).map(|(age, watches)| Self { age, watches })
    }
}

impl Hints {
    /// Any mailbox may have changed.
    pub const UNKNOWN: Self = Self {
        is_unknown: true,
        changed: Vec::new(),
    };

    /// Encodes the answer.
    pub fn encode(&self) -> Vec<u8> {
        encode(self.is_unknown.into(), &self.changed)
    }

    /// Decodes an answer. `None` for any other bytes.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        decode(bytes).map(|(number, changed)| Self {
            is_unknown: number > 0,
            changed,
        })
    }
}

fn encode(number: u64, watches: &[Watch]) -> Vec<u8> {
    let mut out = Vec::from([MARKER]);
    out.varint(number);
    for watch in watches {
        out.put(&watch.tag.to_le_bytes());
        out.put(&watch.state.to_le_bytes());
    }
    out
}

fn decode(bytes: &[u8]) -> Option<(u64, Vec<Watch>)> {
    let mut reader = Reader::new(bytes.strip_prefix(&[MARKER])?);
    let number = reader.varint().ok()?;
    let mut watches = Vec::new();
    while !reader.is_empty() && watches.len() < WATCHES_MAX {
        watches.push(Watch {
            tag: u64::from_le_bytes(reader.array().ok()?),
            state: u64::from_le_bytes(reader.array().ok()?),
        });
    }
    reader.is_empty().then_some((number, watches))
}
