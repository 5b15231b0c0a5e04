//! The frames of a session. PROTOCOL.md, section 3, shows their order.
//!
//! ```text
//! of the receiver                         of the sender
//! HELLO   1, see `hello`                  EVENTS  2, tag, varint sequence << 1 | m, [to come],
//!                                                 events
//! HAVE    9, tag, flags (2 = values       BODY    3, tag, sequence, varint which, bytes
//!         are missing), leaves            LEAVES  4, tag, sequence, leaves
//! WANT    8, tag, varint which,           ASK    10, tag, store (16), salt (8)
//!         varint offset                   CHOOSE 15, tag, flags, choices
//! VECTOR 11, tag, flags, nodes            JUDGE  14, tag, sequence, salt (8), share, limits
//! EXPAND 13, tag, flags, choices          NODES  12, tag, sequence, flags, nodes
//! ENOUGH 22, tag                          END     5, see `end`
//! ACK     7, tag                          NOTHING 18, tag   or   EQUAL 19, tag
//! CREDIT 39, tag                          BACKLOG 23, tag, varint events, counts
//!
//! of either: DIGEST   6, digest of the vector (16), digest of the contents (8)
//!            PRESENT 21, host (8), presences (see the `presence` module) to the end
//!
//! tag      = 2 bytes
//! sequence = varint
//! to come  = varint, with m = 1: the number of events that follow after this frame
//! flags    : 1 = more frames of this kind follow
//! choices  : 2 bytes each, little-endian
//! ```

mod encoder;
mod parser;

use alloc::vec::Vec;

use super::{
    AUTHOR_BYTES, FRAME_BYTES_MAX, Hello, Presence, WireError,
    bytes::{Reader, Writer},
};
use crate::id::{Digest, PresenceHost, StoreId};

/// Identifies the HELLO that a frame belongs to, so that a late frame of an earlier session is not
/// mistaken for one of the present session.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Tag(pub u16);

impl Tag {
    /// The tag of a recorded session, which answers no HELLO.
    pub const RECORDED: Self = Self(0);
}

/// The share of blocks of live dots whose event fingerprints are compared: 0 for none, 1 for all,
/// and half as many with each further step. The salt of the descent selects the blocks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct SampleRate(pub u8);

/// One frame. Parts that only the session can interpret are still encoded.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Frame<'a> {
    /// The receiver announces its state and requests the rest.
    Hello(Hello<'a>),
    /// The receiver names the events that it has staged in an interrupted session, or the live
    /// events whose values it lacks.
    Have {
        /// The tag of the HELLO.
        tag: Tag,
        /// Whether further frames of this kind follow.
        more: bool,
        /// Whether these are live events whose values are missing. Otherwise they are staged
        /// events.
        lost: bool,
        /// The events, for [`super::read_leaves`] with a table of authors of their own.
        leaves: &'a [u8],
    },
    /// Precedes a long answer, which may end at a sync point.
    Backlog {
        /// The tag of the HELLO answered.
        tag: Tag,
        /// The number of the sender's events beyond the HELLO.
        events: u64,
        /// Some of its last events, with a table of authors of their own.
        goal: &'a [u8],
    },
    /// Events, in order.
    Events {
        /// The tag of the HELLO answered.
        tag: Tag,
        /// The position of the frame in the answer, from 0.
        sequence: u64,
        /// The number of events that follow after this frame, as far as the sender knows.
        remaining: u64,
        /// The events, for [`super::EventReader::read`].
        events: &'a [u8],
    },
    /// The receiver requests the bytes of a large value that an event has named.
    Want {
        /// The tag of the HELLO.
        tag: Tag,
        /// The index of the value among the large values named in this session, from 0.
        index: u64,
        /// The offset of the first byte wanted. The value's length if none is wanted.
        offset: u64,
    },
    /// The next bytes of a large value.
    Body {
        /// The tag of the HELLO answered.
        tag: Tag,
        /// The position of the frame in the answer.
        sequence: u64,
        /// The index of the value, as in [`Frame::Want`].
        index: u64,
        /// The next bytes, which continue those received so far.
        bytes: &'a [u8],
    },
    /// The receiver takes no more values in this session. From then on, events give theirs by hash.
    Enough(Tag),
    /// The receiver takes 64 KiB more of EVENTS and BODY in this session.
    Credit(Tag),
    /// The live dots of the sender, by block.
    Leaves {
        /// The tag of the HELLO answered.
        tag: Tag,
        /// The position of the frame in the answer.
        sequence: u64,
        /// The dots, for [`super::read_leaves`].
        leaves: &'a [u8],
    },
    /// The sender asks for the receiver's vector. This begins a descent and requests the root.
    Ask {
        /// The tag of the HELLO whose vector the sender could not derive.
        tag: Tag,
        /// The id of the store, which a HELLO with a base omits.
        store: StoreId,
        /// The salt of the fingerprints. It is drawn for this descent, so that nobody can prepare
        /// two different sets whose fingerprints are equal.
        salt: u64,
    },
    /// The sender requests children of the nodes that it received last.
    Choose {
        /// The tag of the HELLO whose vector the sender could not derive.
        tag: Tag,
        /// Whether further frames with more choices follow.
        more: bool,
        /// The selected children, for [`choices`].
        choices: &'a [u8],
    },
    /// Nodes of the trie of the receiver's vector.
    Vector {
        /// The tag of the HELLO.
        tag: Tag,
        /// Whether further frames with more nodes follow.
        more: bool,
        /// The nodes, for [`super::NodeReader`].
        nodes: &'a [u8],
    },
    /// The sender begins a descent through the live dots. For each author with fewer events
    /// at the sender than HELLO announced, it names the number that it has. If these limits do not
    /// fit one frame, several frames name them.
    Judge {
        /// The tag of the HELLO answered.
        tag: Tag,
        /// The position of the frame in the answer.
        sequence: u64,
        /// The salt of the fingerprints, as in [`Frame::Ask`].
        salt: u64,
        /// The share of blocks whose event fingerprints are compared as well.
        sample_rate: SampleRate,
        /// The limits, for [`super::read_limits`].
        limits: &'a [u8],
    },
    /// Nodes of the trie of live dots: the root, or the children that the receiver requested.
    Nodes {
        /// The tag of the HELLO answered.
        tag: Tag,
        /// The position of the frame in the answer.
        sequence: u64,
        /// Whether further frames with more nodes follow.
        more: bool,
        /// The nodes, for [`super::NodeReader`].
        nodes: &'a [u8],
    },
    /// The receiver requests children of the nodes that it received last. Without any, the descent
    /// ends.
    Expand {
        /// The tag of the HELLO.
        tag: Tag,
        /// Whether further frames with more choices follow.
        more: bool,
        /// The selected children, for [`choices`].
        choices: &'a [u8],
    },
    /// The answer is complete.
    End {
        /// The tag of the HELLO answered.
        tag: Tag,
        /// The position of the frame in the answer.
        sequence: u64,
        /// The sender's state, for [`super::End::decode`].
        end: &'a [u8],
    },
    /// The whole answer: the sender holds no event that the HELLO does not cover.
    Nothing(Tag),
    /// The whole answer: the sender holds exactly the state that the HELLO announced.
    Equal(Tag),
    /// The receiver now holds exactly the state that END described.
    Ack(Tag),
    /// The digest of the version vector, and that of all visible contents.
    Digest(Digest, u64),
    /// Presences of open tabs.
    Present {
        /// The host id of the sender's own tabs.
        host: PresenceHost,
        /// The presences, for [`Frame::presences`].
        presences: &'a [u8],
    },
}

const MORE: u8 = 1;
const LOST: u8 = 2;

/// The longest varint in bytes.
pub(super) const VARINT_BYTES_MAX: usize = 10;
/// The longest head of a frame in bytes: kind, tag and sequence.
pub(super) const HEAD_BYTES_MAX: usize = 1 + size_of::<Tag>() + VARINT_BYTES_MAX;
/// The longest pair of author reference and number, in bytes.
pub(super) const ITEM_BYTES_MAX: usize = 1 + AUTHOR_BYTES + VARINT_BYTES_MAX;

impl Frame<'_> {
    /// The most bytes of events, leaves, nodes or choices that fit one frame.
    pub const PAYLOAD_BYTES_MAX: usize = FRAME_BYTES_MAX - HEAD_BYTES_MAX - VARINT_BYTES_MAX;

    /// Returns the tag of the HELLO that the frame belongs to. `None` for HELLO itself, DIGEST and
    /// PRESENT.
    pub fn tag(&self) -> Option<Tag> {
        match self {
            Self::Hello(_) | Self::Digest(..) | Self::Present { .. } => None,
            Self::Have { tag, .. }
            | Self::Backlog { tag, .. }
            | Self::Events { tag, .. }
            | Self::Want { tag, .. }
            | Self::Body { tag, .. }
            | Self::Leaves { tag, .. }
            | Self::Ask { tag, .. }
            | Self::Vector { tag, .. }
            | Self::Choose { tag, .. }
            | Self::Judge { tag, .. }
            | Self::Nodes { tag, .. }
            | Self::Expand { tag, .. }
            | Self::End { tag, .. }
            | Self::Nothing(tag)
            | Self::Equal(tag)
            | Self::Enough(tag)
            | Self::Credit(tag)
            | Self::Ack(tag) => Some(*tag),
        }
    }

    /// Encodes presences as PRESENT frames: at least one, since the frame also names the sender's
    /// host.
    pub fn present(host: PresenceHost, presences: impl IntoIterator<Item = Presence>) -> Vec<Vec<u8>> {
        let mut payloads = super::presence::payloads(presences, Self::PAYLOAD_BYTES_MAX);
        if payloads.is_empty() {
            payloads.push(Vec::new());
        }
        let frames = payloads.iter().map(|presences| Frame::Present { host, presences });
        frames.map(|frame| frame.encode()).collect()
    }

    /// Decodes the presences of a PRESENT frame.
    ///
    /// # Errors
    /// If the bytes are malformed.
    pub fn presences(payload: &[u8]) -> Result<Vec<Presence>, WireError> {
        super::presence::read_all(payload)
    }
}

impl Tag {
    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self(u16::from_le_bytes(reader.array()?)))
    }

    pub(super) fn write(self, out: &mut Vec<u8>) {
        out.put(&self.0.to_le_bytes());
    }
}

/// Pairs each payload with whether further ones follow it.
pub fn with_more_flag(payloads: &[Vec<u8>]) -> impl Iterator<Item = (bool, &[u8])> {
    let count = payloads.len();
    (1..).zip(payloads).map(move |(at, payload)| (at < count, &payload[..]))
}

/// The length of one choice in bytes: one bit for each child of a node.
const CHOICE_BYTES: usize = 2;

/// Decodes the payload of CHOOSE or EXPAND: one choice for each inner node that was sent last.
pub fn choices(bytes: &[u8]) -> impl Iterator<Item = u16> {
    bytes.as_chunks().0.iter().map(|choice| u16::from_le_bytes(*choice))
}

/// Appends a choice to a payload.
pub fn write_choice(choice: u16, out: &mut Vec<u8>) {
    out.put(&choice.to_le_bytes());
}

fn start(kind: u8, tag: Tag, payload_bytes: usize) -> Vec<u8> {
    let mut out = Vec::with_capacity(HEAD_BYTES_MAX + payload_bytes);
    out.byte(kind);
    tag.write(&mut out);
    out
}

/// Returns `flag` if it is set, else 0.
pub(super) fn flag(set: bool, flag: u8) -> u8 {
    u8::from(set) * flag
}

/// Begins a frame with kind, tag and sequence.
pub(super) fn head(kind: u8, tag: Tag, sequence: u64, payload_bytes: usize) -> Vec<u8> {
    let mut out = start(kind, tag, payload_bytes);
    out.varint(sequence);
    out
}
