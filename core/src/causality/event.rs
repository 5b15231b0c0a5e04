//! Events, and the transactions that contain them.

use alloc::{sync::Arc, vec::Vec};
use core::cmp::Ordering;

use ecow::EcoString;

use crate::{
    causality::{Dots, Tips},
    id::{AuthorId, Dot},
    time::{Hlc, Timestamp},
};

/// A key of an entry. Keys of up to 15 bytes are stored inline, and longer ones are
/// reference-counted.
pub type Key = EcoString;

/// The first key that is not [reserved](is_reserved).
pub const FIRST_PLAIN_KEY: &str = "\x01";

/// Returns whether a key begins with U+0000. Such keys hold [rows](crate::rows). Plain reads do not
/// show them, and plain writes cannot change them.
pub fn is_reserved(key: &str) -> bool {
    key.starts_with('\0')
}

/// Compares keys as [`compare_bytes`] does.
pub(crate) fn compare_keys(one: &str, other: &str) -> Ordering {
    compare_bytes(one.as_bytes(), other.as_bytes())
}

/// Compares by words. Neighbouring keys have a long common prefix, and wasm's `memcmp` goes by
/// bytes.
pub(crate) fn compare_bytes(mut one: &[u8], mut other: &[u8]) -> Ordering {
    while let Some(((word, rest), (other_word, other_rest))) = one.split_first_chunk().zip(other.split_first_chunk()) {
        let differing = u64::from_le_bytes(*word) ^ u64::from_le_bytes(*other_word);
        if differing != 0 {
            let at = differing.trailing_zeros() as usize / 8;
            return word[at].cmp(&other_word[at]);
        }
        one = rest;
        other = other_rest;
    }
    one.cmp(other)
}

/// Returns whether a key holds an update of a document: `·collection·id·field·u…`.
pub(crate) fn is_update(key: &str) -> bool {
    let part = key.strip_prefix('\0').and_then(|rest| rest.splitn(4, '\0').nth(3));
    part.is_some_and(|part| part.starts_with('u'))
}

/// The bytes of a value, shared between the index, the outputs and readers.
pub type Value = Arc<[u8]>;

/// How a value relates to its siblings: as an alternative, or as part of a sum.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum Kind {
    /// An alternative to the other siblings. Reading returns the winner.
    #[default]
    Value,
    /// One author's subtotal of a counter; see [`counter`](super::counter).
    Counter,
}

/// The operation of an event.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Op {
    /// Adds a value as a sibling under its key.
    Put {
        /// The key that the value is written to.
        key: Key,
        /// The value itself.
        value: Value,
        /// Whether it is a plain value or a counter's subtotal.
        kind: Kind,
        /// When the value expires, if it does. A counter does not.
        expires: Option<Timestamp>,
        /// The timestamp, which orders the value among its siblings. Mostly it is that of the
        /// transaction. A copy keeps its earlier one, and a sibling from the future makes it later.
        hlc: Hlc,
    },
    /// Adds nothing. The event takes a dot that is never live, which makes a missed delete
    /// detectable. The keys that it deletes follow from the dots that it removes.
    Delete,
}

/// One change of one key. The event's dot follows from its position in the transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Event {
    /// The value that the event adds, if any.
    pub op: Op,
    /// The siblings that the event supersedes: those that its author had read under the key.
    pub removes: Dots,
}

/// Events of one author with consecutive dots. They become visible together on every replica.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Txn {
    /// The author of all events.
    pub author: AuthorId,
    /// The number of the first event. The others follow without gaps.
    pub first: u64,
    /// The timestamp, by the hybrid logical clock of the author.
    pub hlc: Hlc,
    /// The author's frontier at the time of writing. A replica applies the transaction only after
    /// everything in the past of these tips.
    pub deps: Tips,
    /// The events: at least one. Only an undo makes several puts of one key.
    pub events: Vec<Event>,
}

impl Txn {
    /// Returns the size of its events and dependencies in memory, in bytes.
    pub fn memory_bytes(&self) -> usize {
        let events = self.events.iter().map(|event| {
            let payload = match &event.op {
                Op::Put { key, value, .. } => key.len() + value.len(),
                Op::Delete => 0,
            };
            payload + size_of::<Event>() + size_of_val(&*event.removes)
        });
        size_of_val(&*self.deps) + events.sum::<usize>()
    }

    /// Returns the dot of the last event, which identifies the transaction in a frontier.
    pub fn last(&self) -> Dot {
        // Cannot underflow or overflow: a transaction has at least one event, and decoding rejects
        // larger numbers.
        Dot::new(self.author, self.first + self.events.len() as u64 - 1)
    }

    /// Iterates over the events with their dots.
    pub fn events_with_dots(&self) -> impl Iterator<Item = (Dot, &Event)> {
        (self.first..)
            .zip(&self.events)
            .map(|(n, event)| (Dot::new(self.author, n), event))
    }
}
