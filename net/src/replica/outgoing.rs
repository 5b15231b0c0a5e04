//! The frames and gossip messages that wait for the driver to send them.

use std::{collections::VecDeque, time::Duration};

use gossipstore_core::{
    id::Peer,
    roster::{Envelope, Roster},
    time::Timestamp,
};

/// The shortest time between two signatures of gossip. Messages that wait share the next one.
const SIGN_INTERVAL: Duration = Duration::from_millis(1);

/// How many bytes of gossip messages may wait for the driver: tens of thousands of small writes, or
/// about a hundred of the largest ones that are gossiped at all. Further messages are dropped.
/// Sessions deliver those writes, and are better suited to large amounts of data.
const QUEUED_BROADCAST_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Data that the driver has to send.
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Outgoing {
    /// A frame for one peer. Frames arrive in order.
    Send { peer: Peer, frame: Vec<u8> },
    /// Signed gossip messages for all members.
    Broadcast { envelope: Vec<u8> },
}

/// A queue of outgoing data. The replica limits the number of frames for each peer.
#[derive(Debug, Default)]
pub(super) struct OutgoingQueue {
    queue: VecDeque<Outgoing>,
    /// The own gossip messages that are not signed yet.
    unsigned: VecDeque<Vec<u8>>,
    /// Whether the node has yet to learn that there are some.
    has_new: bool,
    signed_at: Timestamp,
    /// The total length of the waiting gossip messages and envelopes.
    broadcast_bytes: usize,
}

impl OutgoingQueue {
    /// Adds data, unless it is gossip for which there is no room.
    pub(super) fn push(&mut self, outgoing: Outgoing) {
        if !matches!(&outgoing, Outgoing::Broadcast { envelope } if !self.reserve(envelope)) {
            self.queue.push_back(outgoing);
        }
    }

    /// Adds a gossip message of the replica, unless there is no room.
    pub(super) fn push_unsigned(&mut self, message: Vec<u8>) {
        if self.reserve(&message) {
            self.has_new |= self.unsigned.is_empty();
            self.unsigned.push_back(message);
        }
    }

    pub(super) fn has_unsigned(&self) -> bool {
        !self.unsigned.is_empty()
    }

    /// Returns when the waiting messages are to be signed.
    pub(super) fn sign_at(&self) -> Option<Timestamp> {
        self.has_unsigned().then(|| self.signed_at + SIGN_INTERVAL)
    }

    pub(super) fn on_signed(&mut self, now: Timestamp) {
        self.signed_at = now;
    }

    /// Takes as many messages of the replica as fit an envelope, and signs them.
    pub(super) fn sign_next(&mut self, roster: &Roster) -> Option<Vec<u8>> {
        let envelope = roster.sign_gossip(&mut self.unsigned)?;
        let messages = Envelope::parse(&envelope)
            .map(|envelope| envelope.messages)
            .unwrap_or_default();
        self.broadcast_bytes -= messages.iter().map(|message| message.len()).sum::<usize>();
        Some(envelope)
    }

    pub(super) fn pop(&mut self) -> Option<Outgoing> {
        let next = self.queue.pop_front();
        if let Some(Outgoing::Broadcast { envelope }) = &next {
            self.broadcast_bytes -= envelope.len();
        }
        next
    }

    /// Returns whether the driver has nothing to send.
    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Returns whether the node has yet to learn that it has to sign.
    pub(super) fn has_new(&self) -> bool {
        self.has_new
    }

    pub(super) fn mark_noticed(&mut self) {
        self.has_new = false;
    }

    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }

    fn reserve(&mut self, gossip: &[u8]) -> bool {
        let bytes = self.broadcast_bytes + gossip.len();
        let has_room = bytes <= QUEUED_BROADCAST_BYTES_MAX;
        if has_room {
            self.broadcast_bytes = bytes;
        }
        has_room
    }
}

#[cfg(test)]
mod tests {
    use gossipstore_core::membership::{Membership, Secret};

    use super::*;

    #[test]
    fn limits_the_bytes_of_waiting_gossip_and_makes_room_when_it_is_sent() {
        let roster = Roster::open(
            Membership::of_owner(Secret::new([1; 32]), "list"),
            &[],
            None,
            Timestamp::default(),
        )
        .unwrap();
        let (mut queue, message) = (OutgoingQueue::default(), vec![0; 1024]);
        for _ in 0..3 {
            (0..5_000).for_each(|_| queue.push_unsigned(message.clone()));
            assert_eq!(queue.unsigned.len(), QUEUED_BROADCAST_BYTES_MAX / 1024);
            while let Some(envelope) = queue.sign_next(&roster) {
                queue.push(Outgoing::Broadcast { envelope });
                assert!(queue.broadcast_bytes <= QUEUED_BROADCAST_BYTES_MAX);
            }
            while queue.pop().is_some() {}
            assert_eq!(queue.broadcast_bytes, 0);
        }
    }
}
