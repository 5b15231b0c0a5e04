//! The frames by which the two ends of a link merge their logs.
//!
//! ```text
//! LOG         32, version (1), digest without names (16), digest (16), own role (1), your role (1)
//! IDS         33, flags (1), a part of: count, count x id
//! OPERATIONS  34, flags (1), a part of: operations
//! flags       1 more parts follow   2 these operations answer IDS
//! ```

use alloc::vec::Vec;

use gossipstore_relay_protocol::members::{LogDigest, Role};

use super::{
    Frame, WireError,
    bytes::Reader,
    kind::{IDS, LOG, OPERATIONS},
    released,
};

/// A frame about the membership log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LogFrame<'a> {
    /// The state of the sender's log.
    Log(LogState),
    /// A part of a longer message, and whether more follow.
    Part(PartKind, &'a [u8], bool),
}

/// The contents of a LOG frame.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LogState {
    pub(crate) version: u8,
    /// The digests of the decisions, and of all operations.
    pub(crate) digests: [LogDigest; 2],
    /// The roles of the sender and the receiver, if the sender is ready to exchange data.
    pub(crate) roles: Option<[Role; 2]>,
    /// Whether a frame without roles has its digests masked; see [`released`].
    pub(crate) is_masked: bool,
}

/// The kind of a message that may take several frames.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PartKind {
    /// The ids of the sender's operations. It asks for the others.
    Ids,
    /// The operations that were asked for.
    Answer,
    /// New operations.
    Push,
}

impl<'a> LogFrame<'a> {
    pub(super) fn read(kind: u8, mut reader: Reader<'a>) -> Result<Self, WireError> {
        let second = reader.byte()?;
        let part = match (kind, second & !1) {
            (LOG, _) => {
                let digests = [LogDigest(reader.array()?), LogDigest(reader.array()?)];
                let roles: [u8; 2] = reader.array()?;
                let is_masked = roles[0] == released::MASKED[0];
                let [own, yours] = roles.map(Role::from_byte);
                reader.finish()?;
                return Ok(Self::Log(LogState {
                    version: second,
                    digests: if is_masked { released::invert(digests) } else { digests },
                    roles: own.zip(yours).map(Into::into),
                    is_masked,
                }));
            }
            (IDS, 0) => PartKind::Ids,
            (OPERATIONS, 0) => PartKind::Push,
            (OPERATIONS, 2) => PartKind::Answer,
            _ => return Err(WireError::UnknownFrame(kind)),
        };
        Ok(Self::Part(part, reader.rest(), second & 1 != 0))
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        match *self {
            Self::Log(LogState {
                version,
                digests,
                roles,
                is_masked,
            }) => {
                let (digests, roles) = match roles {
                    Some(roles) => (digests, roles.map(|role| role as u8)),
                    None if is_masked => (released::invert(digests), released::MASKED),
                    None => (digests, [0; 2]),
                };
                [&[LOG, version][..], &digests[0].0, &digests[1].0, &roles].concat()
            }
            Self::Part(kind, bytes, has_more) => {
                let flags = u8::from(has_more) | u8::from(kind == PartKind::Answer) << 1;
                [&[if kind == PartKind::Ids { IDS } else { OPERATIONS }, flags], bytes].concat()
            }
        }
    }
}

impl PartKind {
    /// Splits a message into frames, at least one.
    pub fn frames(self, mut message: &[u8]) -> Vec<Vec<u8>> {
        let mut frames = Vec::new();
        loop {
            let (part, rest) = message.split_at(message.len().min(Frame::PAYLOAD_BYTES_MAX));
            frames.push(LogFrame::Part(self, part, !rest.is_empty()).encode());
            if rest.is_empty() {
                return frames;
            }
            message = rest;
        }
    }
}
