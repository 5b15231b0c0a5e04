//! The parser of frames. Its input comes from a peer, which may be hostile.
//!
//! The parent module shows the layout of each frame, and `wire::kind` has the numbers of the kinds.

use super::{CHOICE_BYTES, Frame, LOST, MORE, SampleRate, Tag};
use crate::{
    id::{Digest, PresenceHost, StoreId},
    wire::{FRAME_BYTES_MAX, Hello, WireError, bytes::Reader, kind::*},
};

impl<'a> Frame<'a> {
    /// Parses a frame.
    ///
    /// # Errors
    /// If the bytes are not a valid frame.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, WireError> {
        if bytes.len() > FRAME_BYTES_MAX {
            let (length, max) = (bytes.len() as u64, FRAME_BYTES_MAX as u64);
            return Err(WireError::TooLong {
                field: "frame",
                length,
                max,
            });
        }
        let mut reader = Reader::new(bytes);
        let kind = reader.byte()?;
        match kind {
            HELLO => Hello::decode(reader).map(Self::Hello),
            DIGEST => {
                let (digest, content_digest) = (Digest(reader.array()?), reader.array().map(u64::from_le_bytes)?);
                reader.finish()?;
                Ok(Self::Digest(digest, content_digest))
            }
            PRESENT => Ok(Self::Present {
                host: PresenceHost(reader.array().map(u64::from_le_bytes)?),
                presences: reader.rest(),
            }),
            // `ACK..=CHOOSE` is ACK, WANT, HAVE, ASK, VECTOR, NODES, EXPAND, JUDGE and CHOOSE.
            // `EVENTS..=END` is EVENTS, BODY, LEAVES and END.
            ACK..=CHOOSE | EVENTS..=END | NOTHING | EQUAL | ENOUGH | BACKLOG | CREDIT => Self::tagged(kind, reader),
            other => Err(WireError::UnknownFrame(other)),
        }
    }

    /// Parses a frame that belongs to a session. It begins with the session's tag. Some kinds then
    /// have a sequence number, some a byte of flags, and NODES has both.
    fn tagged(kind: u8, mut reader: Reader<'a>) -> Result<Self, WireError> {
        let tag = Tag::read(&mut reader)?;
        let sequence = match kind {
            EVENTS..=END | NODES | JUDGE => reader.varint()?,
            _ => 0,
        };
        let flags = match kind {
            HAVE | VECTOR | NODES | EXPAND | CHOOSE => reader.byte()?,
            _ => 0,
        };
        let (more, lost) = (flags & MORE != 0, flags & LOST != 0);
        // MORE and LOST are the two lowest bits, so a greater value has an unknown flag.
        if flags > MORE | LOST || lost && kind != HAVE {
            return Err(WireError::OutOfRange("flags"));
        }
        if matches!(kind, CHOOSE | EXPAND) && !reader.clone().rest().len().is_multiple_of(CHOICE_BYTES) {
            return Err(WireError::Truncated);
        }
        Ok(match kind {
            // The lowest bit of `sequence` tells whether the number of remaining events follows.
            // The encoder omits that number if it is 0, so an explicit 0 is invalid.
            EVENTS => Self::Events {
                tag,
                sequence: sequence >> 1,
                remaining: match sequence & 1 {
                    0 => 0,
                    _ => match reader.varint()? {
                        0 => return Err(WireError::OutOfRange("events still to come")),
                        remaining => remaining,
                    },
                },
                events: reader.rest(),
            },
            BODY => Self::Body {
                tag,
                sequence,
                index: reader.varint()?,
                bytes: reader.rest(),
            },
            LEAVES => Self::Leaves {
                tag,
                sequence,
                leaves: reader.rest(),
            },
            END => Self::End {
                tag,
                sequence,
                end: reader.rest(),
            },
            JUDGE => Self::Judge {
                tag,
                sequence,
                salt: reader.array().map(u64::from_le_bytes)?,
                sample_rate: SampleRate(reader.byte()?),
                limits: reader.rest(),
            },
            NODES => Self::Nodes {
                tag,
                sequence,
                more,
                nodes: reader.rest(),
            },
            HAVE => Self::Have {
                tag,
                more,
                lost,
                leaves: reader.rest(),
            },
            VECTOR => Self::Vector {
                tag,
                more,
                nodes: reader.rest(),
            },
            ASK => {
                let (store, salt) = (StoreId(reader.array()?), reader.array().map(u64::from_le_bytes)?);
                reader.finish()?;
                Self::Ask { tag, store, salt }
            }
            CHOOSE => Self::Choose {
                tag,
                more,
                choices: reader.rest(),
            },
            EXPAND => Self::Expand {
                tag,
                more,
                choices: reader.rest(),
            },
            BACKLOG => Self::Backlog {
                tag,
                events: reader.varint()?,
                goal: reader.rest(),
            },
            WANT => {
                let (index, offset) = (reader.varint()?, reader.varint()?);
                reader.finish()?;
                Self::Want { tag, index, offset }
            }
            _ => {
                reader.finish()?;
                match kind {
                    NOTHING => Self::Nothing(tag),
                    EQUAL => Self::Equal(tag),
                    ENOUGH => Self::Enough(tag),
                    CREDIT => Self::Credit(tag),
                    // Of the kinds that `parse` passes to this function, only ACK is left.
                    _ => Self::Ack(tag),
                }
            }
        })
    }
}
