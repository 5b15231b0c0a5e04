//! A trace of the messages between the replica and its peers, for inspectors.

use std::collections::VecDeque;

use gossipstore_core::{
    causality::VersionVector,
    id::{AuthorId, Dot, Peer},
    replica::Input,
    roster::Envelope,
    wire::{Gossip, kind},
};
use serde::Serialize;

use super::{SharedReplica, State};
use crate::replica::events::NodeEvent;

/// How many messages wait for their reader. Older ones are dropped.
const MESSAGES_MAX: usize = 4_096;

/// How many authors the dots of one message name at most.
const RANGES_MAX: usize = 64;

/// Consecutive events of one author.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
pub struct DotRange {
    /// The author, in hexadecimal. A device has a new one after each opening, and when it writes
    /// offline.
    pub author: String,
    /// The member whose device the author is.
    pub by: String,
    /// The number of the first event. An author's events are numbered from 1.
    pub first: u64,
    /// The number of the last event.
    pub last: u64,
}

impl DotRange {
    /// Returns the events `first..=last` of an author.
    pub fn new(author: AuthorId, first: u64, last: u64) -> Self {
        Self {
            author: author.to_string(),
            by: author.member().to_string(),
            first,
            last,
        }
    }

    /// Returns the events of the gossip messages in an envelope.
    fn of_messages(messages: &[&[u8]]) -> Vec<Self> {
        let mut ranges: Vec<(AuthorId, u64, u64)> = Vec::new();
        for message in messages {
            let (first, Dot { author, n }) = match Gossip::decode(message) {
                Ok(Gossip::Txn(txn)) => (txn.first, txn.last()),
                Ok(Gossip::Announce(last)) => (last.n, last),
                _ => continue,
            };
            match ranges
                .last_mut()
                .filter(|(other, _, last)| *other == author && last.checked_add(1) == Some(first))
            {
                Some((.., last)) => *last = n,
                None => ranges.push((author, first, n)),
            }
        }
        ranges
            .into_iter()
            .take(RANGES_MAX)
            .map(|(author, first, last)| Self::new(author, first, last))
            .collect()
    }

    /// Returns the events that `vector` covers and `base` does not.
    fn between(base: &VersionVector, vector: &VersionVector) -> Vec<Self> {
        let range = |(author, last)| Self::new(author, base.get(&author) + 1, last);
        vector.beyond(base).take(RANGES_MAX).map(range).collect()
    }
}

/// Whether a message has left or arrived.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
#[serde(rename_all = "camelCase")]
pub enum MessageDirection {
    /// From this device.
    Sent,
    /// To this device.
    Received,
}

/// A signed group of gossip messages, or a frame of a session with a member or a mailbox.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
pub struct TracedMessage {
    /// When it was sent or received, in milliseconds since 1970.
    pub at: u64,
    /// The member at the other end. Absent for a mailbox or a file.
    #[cfg_attr(target_arch = "wasm32", tsify(optional))]
    pub peer: Option<String>,
    /// Whether it has left or arrived.
    pub direction: MessageDirection,
    /// Its name in the protocol. `TXN`, `ANNOUNCE` and `PRESENCE` are gossip. `LOG`, `IDS` and
    /// `OPERATIONS` merge the membership logs. All others belong to anti-entropy, such as `DIGEST`,
    /// `HELLO`, `EVENTS` and `END`.
    #[cfg_attr(target_arch = "wasm32", tsify(type = "string"))]
    pub kind: &'static str,
    /// Its length, without the overhead of the link.
    pub bytes: usize,
    /// The events that it brings, of up to 64 authors. A session has all its events in its `END`,
    /// where they take effect. A received `END` lists those that were new and visible at once.
    pub dots: Vec<DotRange>,
}

/// The messages that were not taken yet. `None` while nobody listens.
#[derive(Debug, Default)]
pub(crate) struct Trace(Option<VecDeque<TracedMessage>>);

impl Trace {
    pub(crate) fn set_on(&mut self, is_on: bool) {
        self.0 = is_on.then(|| self.0.take().unwrap_or_default());
    }

    pub(crate) fn take(&mut self) -> Vec<TracedMessage> {
        self.0
            .as_mut()
            .map_or_default(|messages| std::mem::take(messages).into())
    }
}

impl SharedReplica {
    pub(crate) fn with_trace<T>(&self, change: impl FnOnce(&mut Trace) -> T) -> T {
        change(&mut self.lock().trace)
    }

    /// Counts an envelope of a link in the status, and traces it. Returns whether the link is
    /// authorized.
    pub(crate) fn count_gossip(&self, peer: Peer, direction: MessageDirection, envelope: &[u8], length: usize) -> bool {
        self.lock().count_gossip(peer, direction, envelope, length)
    }
}

impl State {
    pub(super) fn count_gossip(
        &mut self,
        peer: Peer,
        direction: MessageDirection,
        envelope: &[u8],
        length: usize,
    ) -> bool {
        let Some(linked) = self.links.peer_mut(peer) else {
            return false;
        };
        match direction {
            MessageDirection::Sent => linked.bytes_out += length as u64,
            MessageDirection::Received => linked.bytes_in += length as u64,
        }
        self.trace(peer, direction, envelope);
        true
    }

    pub(super) fn trace(&mut self, peer: Peer, direction: MessageDirection, bytes: &[u8]) {
        if self.trace.0.is_some() {
            let message = self.describe(peer, direction, bytes);
            self.record(message);
        }
    }

    /// Begins to trace an input that is a frame. [`Self::end_trace`] takes the result.
    pub(super) fn begin_trace(&mut self, input: &Input) -> Option<(TracedMessage, Option<VersionVector>)> {
        let (Some(_), Input::Received { peer, frame }) = (&self.trace.0, input) else {
            return None;
        };
        let message = self.describe(*peer, MessageDirection::Received, frame);
        let before = (message.kind == "END").then(|| self.replica.vector().clone());
        Some((message, before))
    }

    pub(super) fn end_trace(&mut self, (mut message, before): (TracedMessage, Option<VersionVector>)) {
        if let Some(before) = before {
            message.dots = DotRange::between(&before, self.replica.vector());
        }
        self.record(message);
    }

    pub(super) fn describe(&mut self, peer: Peer, direction: MessageDirection, bytes: &[u8]) -> TracedMessage {
        let messages = Envelope::parse(bytes)
            .map(|envelope| envelope.messages)
            .unwrap_or_default();
        let kind = kind::name(messages.first().unwrap_or(&bytes)).unwrap_or("unknown");
        let dots = match self.replica.announced_by(peer) {
            Some(announced) if kind == "END" && direction == MessageDirection::Sent => {
                DotRange::between(announced, self.replica.vector())
            }
            _ => DotRange::of_messages(&messages),
        };
        TracedMessage {
            at: self.clock.now().0,
            peer: self.roster.peer_member(peer).map(|member| member.to_string()),
            direction,
            kind,
            bytes: bytes.len(),
            dots,
        }
    }

    fn record(&mut self, message: TracedMessage) {
        let Some(messages) = &mut self.trace.0 else { return };
        if messages.len() == MESSAGES_MAX {
            messages.pop_front();
        }
        messages.push_back(message);
        self.subscribers.notify(&NodeEvent::StatusChanged);
    }
}
