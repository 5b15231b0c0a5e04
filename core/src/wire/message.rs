//! All frames that the channel of a store carries.
//!
//! ```text
//! IDENTITY  27, identity (16), signing key (32), signature (64)
//! MEMBERS   24, to the end: length (1), peer id
//! ```

use alloc::vec::Vec;

use gossipstore_relay_protocol::members::{Credential, OperationId, PublicKey, Signature};

use super::{
    FileFrame, LogFrame, WireError,
    bytes::{Reader, Writer as _},
    kind::*,
};

/// A frame of a peer. [`Roster::receive`](crate::roster::Roster::receive) lists the permitted
/// senders of each kind.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Message<'a> {
    /// The sender's key, and its signature of its peer id.
    Identity(Credential, Signature),
    /// The peer ids of the members that can be reached through the sender.
    Members(Vec<&'a [u8]>),
    /// A frame about the membership log.
    Log(LogFrame<'a>),
    /// A frame about a file.
    File(FileFrame<'a>),
    /// A [`Frame`](super::Frame) of a session. It may have to wait for a merge, so the replica
    /// keeps these bytes, and parses them in its turn.
    Sync(&'a [u8]),
    /// Like [`Self::Sync`], for PRESENT, which has a rate limit of its own.
    Present(&'a [u8]),
}

impl<'a> Message<'a> {
    /// The most peer ids in [`Self::Members`]. A store keeps at most twelve channels.
    pub const MEMBERS_MAX: usize = 32;

    /// The longest peer id in bytes, with which its length still takes one byte.
    const PEER_ID_BYTES_MAX: usize = 127;

    /// Parses a frame.
    ///
    /// # Errors
    /// If it is malformed, or no channel carries frames of its kind.
    pub fn parse(frame: &'a [u8]) -> Result<Self, WireError> {
        let mut reader = Reader::new(frame);
        let message = match reader.byte()? {
            HELLO..=CHOOSE | NOTHING | EQUAL | ENOUGH | BACKLOG | CREDIT => return Ok(Self::Sync(frame)),
            PRESENT => return Ok(Self::Present(frame)),
            kind @ (LOG | IDS | OPERATIONS) => return LogFrame::read(kind, reader).map(Self::Log),
            kind @ (FETCH | PIECE | MISSING | HELD) => return FileFrame::read(kind, reader).map(Self::File),
            IDENTITY => {
                let credential = Credential {
                    identity: OperationId(reader.array()?),
                    key: PublicKey(reader.array()?),
                };
                Self::Identity(credential, Signature(reader.array()?))
            }
            MEMBERS => {
                let mut ids = Vec::new();
                while !reader.is_empty() && ids.len() < Self::MEMBERS_MAX {
                    let length = reader.length("peer id", Self::PEER_ID_BYTES_MAX)?;
                    ids.push(reader.take(length)?);
                }
                Self::Members(ids)
            }
            other => return Err(WireError::UnknownFrame(other)),
        };
        reader.finish()?;
        Ok(message)
    }

    /// Encodes the frame.
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Self::Identity(Credential { identity, key }, signature) => {
                [&[IDENTITY][..], &identity.0, &key.0, &signature.0].concat()
            }
            Self::Members(ids) => {
                let mut frame = Vec::from([MEMBERS]);
                for id in ids {
                    frame.varint(id.len() as u64);
                    frame.put(id);
                }
                frame
            }
            Self::Log(frame) => frame.encode(),
            Self::File(frame) => frame.encode(),
            Self::Sync(frame) | Self::Present(frame) => frame.to_vec(),
        }
    }
}
