//! The encoder of frames.

use alloc::vec::Vec;

use super::{Frame, LOST, MORE, Tag, VARINT_BYTES_MAX, flag, head, start};
use crate::{
    id::{Digest, PresenceHost, StoreId},
    wire::{bytes::Writer, kind::*},
};

const SALT_BYTES: usize = size_of::<u64>();

impl Frame<'_> {
    /// Encodes the frame.
    pub fn encode(&self) -> Vec<u8> {
        match *self {
            Self::Hello(ref hello) => hello.encode(),
            Self::Have {
                tag,
                more,
                lost,
                leaves,
            } => flagged(HAVE, tag, flag(more, MORE) | flag(lost, LOST), leaves),
            Self::Vector { tag, more, nodes } => flagged(VECTOR, tag, flag(more, MORE), nodes),
            Self::Choose { tag, more, choices } => flagged(CHOOSE, tag, flag(more, MORE), choices),
            Self::Expand { tag, more, choices } => flagged(EXPAND, tag, flag(more, MORE), choices),
            Self::Events {
                tag,
                sequence,
                remaining,
                events,
            } => {
                let more = u64::from(remaining > 0);
                let mut out = head(EVENTS, tag, sequence << 1 | more, VARINT_BYTES_MAX + events.len());
                if remaining > 0 {
                    out.varint(remaining);
                }
                out.put(events);
                out
            }
            Self::Body {
                tag,
                sequence,
                index,
                bytes,
            } => {
                let mut out = head(BODY, tag, sequence, VARINT_BYTES_MAX + bytes.len());
                out.varint(index);
                out.put(bytes);
                out
            }
            Self::Ask { tag, store, salt } => {
                let mut out = start(ASK, tag, size_of::<StoreId>() + SALT_BYTES);
                out.put(&store.0);
                out.put(&salt.to_le_bytes());
                out
            }
            Self::Judge {
                tag,
                sequence,
                salt,
                sample_rate,
                limits,
            } => {
                let mut out = head(JUDGE, tag, sequence, SALT_BYTES + 1 + limits.len());
                out.put(&salt.to_le_bytes());
                out.byte(sample_rate.0);
                out.put(limits);
                out
            }
            Self::Leaves { tag, sequence, leaves } => {
                let mut out = head(LEAVES, tag, sequence, leaves.len());
                out.put(leaves);
                out
            }
            Self::Nodes {
                tag,
                sequence,
                more,
                nodes,
            } => {
                let mut out = head(NODES, tag, sequence, 1 + nodes.len());
                out.byte(flag(more, MORE));
                out.put(nodes);
                out
            }
            Self::End { tag, sequence, end } => {
                let mut out = head(END, tag, sequence, end.len());
                out.put(end);
                out
            }
            Self::Backlog { tag, events, goal } => {
                let mut out = start(BACKLOG, tag, goal.len());
                out.varint(events);
                out.put(goal);
                out
            }
            Self::Want { tag, index, offset } => {
                let mut out = start(WANT, tag, 2 * VARINT_BYTES_MAX);
                out.varint(index);
                out.varint(offset);
                out
            }
            Self::Nothing(tag) => start(NOTHING, tag, 0),
            Self::Equal(tag) => start(EQUAL, tag, 0),
            Self::Enough(tag) => start(ENOUGH, tag, 0),
            Self::Credit(tag) => start(CREDIT, tag, 0),
            Self::Ack(tag) => start(ACK, tag, 0),
            Self::Digest(digest, content_digest) => {
                let mut out = Vec::with_capacity(1 + size_of::<Digest>() + size_of::<u64>());
                out.byte(DIGEST);
                out.put(&digest.0);
                out.put(&content_digest.to_le_bytes());
                out
            }
            Self::Present { host, presences } => {
                let mut out = Vec::with_capacity(1 + size_of::<PresenceHost>() + presences.len());
                out.byte(PRESENT);
                out.put(&host.0.to_le_bytes());
                out.put(presences);
                out
            }
        }
    }
}

fn flagged(kind: u8, tag: Tag, flags: u8, payload: &[u8]) -> Vec<u8> {
    let mut out = start(kind, tag, payload.len());
    out.byte(flags);
    out.put(payload);
    out
}
