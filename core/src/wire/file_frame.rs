//! The frames with which members ask each other for parts of files.

use alloc::vec::Vec;

use gossipstore_relay_protocol::mailbox::FileId;

use super::{
    WireError,
    bytes::{Reader, Writer as _},
    kind::{FETCH, HELD, MISSING, PIECE},
};

/// A frame about a file. Parts are named by their file and their number.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FileFrame<'a> {
    /// Asks for a part.
    Fetch(FileId, u32),
    /// The bytes of a part from an offset on.
    Piece(FileId, u32, usize, &'a [u8]),
    /// The sender does not have the part.
    Missing(FileId, u32),
    /// The sender has stored the whole file.
    Held(FileId),
}

impl<'a> FileFrame<'a> {
    /// The length of each piece of a part but the last, in bytes.
    pub const PIECE_BYTES: usize = 60 * 1024;

    /// Says that the sender keeps the store only in memory. It is a MISSING that answers no FETCH,
    /// so a device that does not know it ignores it.
    pub const IN_MEMORY: Self = Self::Missing(FileId([0; 16]), 0);

    /// Returns the frames that carry a part: at least one.
    pub fn pieces(id: FileId, part: u32, bytes: &'a [u8]) -> impl Iterator<Item = Self> {
        (0..bytes.len().max(1)).step_by(Self::PIECE_BYTES).map(move |offset| {
            let end = bytes.len().min(offset + Self::PIECE_BYTES);
            Self::Piece(id, part, offset, &bytes[offset..end])
        })
    }

    /// Encodes the frame.
    pub fn encode(&self) -> Vec<u8> {
        let (kind, id, part) = match *self {
            Self::Fetch(id, part) => (FETCH, id, Some(part)),
            Self::Piece(id, part, ..) => (PIECE, id, Some(part)),
            Self::Missing(id, part) => (MISSING, id, Some(part)),
            Self::Held(id) => (HELD, id, None),
        };
        let mut frame = Vec::from([kind]);
        frame.put(&id.0);
        part.into_iter().for_each(|part| frame.varint(part.into()));
        if let Self::Piece(.., offset, bytes) = self {
            frame.varint(*offset as u64);
            frame.put(bytes);
        }
        frame
    }

    pub(super) fn read(kind: u8, mut reader: Reader<'a>) -> Result<Self, WireError> {
        let id = FileId(reader.array()?);
        let mut number = || reader.length("number", i32::MAX as usize);
        let frame = match kind {
            FETCH => Self::Fetch(id, number()? as u32),
            PIECE => return Ok(Self::Piece(id, number()? as u32, number()?, reader.rest())),
            MISSING => Self::Missing(id, number()? as u32),
            HELD => Self::Held(id),
            _ => return Err(WireError::UnknownFrame(kind)),
        };
        reader.finish()?;
        Ok(frame)
    }
}
