//! The frames and gossip messages that wait for the node to send them.

use std::collections::VecDeque;

use gossipstore_core::id::Peer;

/// How many bytes of gossip messages may wait for the node: tens of thousands of small writes, or
/// about a hundred of the largest ones that are gossiped at all. Further messages are dropped.
/// Sessions deliver those writes, and are better suited to large amounts of data.
const QUEUED_BROADCAST_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Data that the node has to send.
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Outgoing {
    /// A frame for one peer. Frames arrive in order.
    Send { peer: Peer, frame: Vec<u8> },
    /// A gossip message for all members.
    Broadcast { message: Vec<u8> },
}

/// A queue of outgoing data. The replica limits the number of frames for each peer.
#[derive(Debug, Default)]
pub(super) struct OutgoingQueue {
    queue: VecDeque<Outgoing>,
    /// The total length of the waiting gossip messages.
    broadcast_bytes: usize,
}

impl OutgoingQueue {
    /// Adds data, unless it is a gossip message for which there is no room.
    pub(super) fn push(&mut self, outgoing: Outgoing) {
        if let Outgoing::Broadcast { message } = &outgoing {
            let bytes = self.broadcast_bytes + message.len();
            if bytes > QUEUED_BROADCAST_BYTES_MAX {
                return;
            }
            self.broadcast_bytes = bytes;
        }
        self.queue.push_back(outgoing);
    }

    pub(super) fn pop(&mut self) -> Option<Outgoing> {
        let next = self.queue.pop_front();
        if let Some(Outgoing::Broadcast { message }) = &next {
            self.broadcast_bytes -= message.len();
        }
        next
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use gossipstore_core::{
        id::StoreId,
        replica::{Command, Config, Replica, Write},
        wire::INLINE_VALUE_BYTES_MAX,
    };
    use libp2p::PeerId;

    use super::*;
    use crate::{
        replica::{LinkedPeer, PathReport, SharedReplica},
        runtime::clock::Clock,
    };

    fn replica_with_a_peer() -> SharedReplica {
        let mut clock = Clock::new();
        let replica = Replica::new(Config::new(StoreId::from_name("list"), [1; 32]), clock.now());
        let replica = SharedReplica::new(replica, clock, None, Vec::new());
        let linked = LinkedPeer::new(PeerId::random(), PathReport::LOCAL);
        replica.peer_up(Peer(0), linked);
        replica
    }

    fn write(replica: &SharedReplica, key: usize) {
        let write = Write::Put {
            key: format!("key {key}").as_str().into(),
            value: vec![0; INLINE_VALUE_BYTES_MAX].into(),
            context: None,
        };
        // The replica executes the command before the future is awaited.
        drop(replica.command(Command::Transact(vec![write]), None));
    }

    /// Takes all waiting messages and returns their total length in bytes.
    fn broadcast_bytes(replica: &SharedReplica) -> usize {
        std::iter::from_fn(|| replica.next_outgoing())
            .map(|outgoing| match outgoing {
                Outgoing::Broadcast { message } => message.len(),
                Outgoing::Send { .. } => 0,
            })
            .sum()
    }

    #[test]
    fn limits_the_bytes_of_waiting_gossip_messages() {
        let replica = replica_with_a_peer();
        let writes = 2 * QUEUED_BROADCAST_BYTES_MAX / INLINE_VALUE_BYTES_MAX;
        for round in 0..3 {
            for key in 0..writes {
                write(&replica, round * writes + key);
            }
            let bytes = broadcast_bytes(&replica);
            assert!(bytes <= QUEUED_BROADCAST_BYTES_MAX, "{bytes}");
            assert!(
                bytes > QUEUED_BROADCAST_BYTES_MAX - 2 * INLINE_VALUE_BYTES_MAX,
                "sent messages make room for new ones: {bytes}"
            );
        }
        assert_eq!(replica.read(|replica| replica.len()), 3 * writes, "no write is lost");
    }
}
