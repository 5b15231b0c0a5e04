//! The reply to a request, which is read from the disk while it is sent.

use std::{io, path::PathBuf, vec};

use bytes::Bytes;
use gossipstore_relay_protocol::mailbox::{Listed, PART_BYTES_MAX};

use super::pack::{Pack, PackFile};

/// Size from which on a reply is sent in several chunks, in bytes.
const CHUNK_BYTES: usize = 64 * 1024;

/// Maximum length of a pack that the list contains as a whole, in bytes. Most packs are a few
/// writes, so that members need no further request.
const INLINE_PACK_BYTES_MAX: u64 = 4 * 1024;

/// Maximum number of bytes of all short packs in the list.
const INLINE_TOTAL_BYTES_MAX: u64 = 256 * 1024;

/// The reply to a request: its first chunk, and the source of the others.
#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) first: Bytes,
    /// `None` if the first chunk is the whole reply.
    pub(crate) rest: Option<Remainder>,
    /// Length of the whole reply in bytes, if known.
    pub(crate) length: Option<u64>,
}

/// Reads the next chunks of a reply. Blocks.
#[derive(Debug)]
pub(crate) enum Remainder {
    List(List),
    Pack(PackRange),
}

/// The packs that have not been added to the list yet.
#[derive(Debug)]
pub(crate) struct List {
    folder: PathBuf,
    packs: vec::IntoIter<Pack>,
    /// Number of bytes of short packs that may still be included.
    budget: u64,
}

/// The requested bytes of a pack that have not been read yet.
#[derive(Debug)]
pub(crate) struct PackRange {
    pack: PackFile,
    offset: u64,
    end: u64,
}

impl Reply {
    /// Returns a short reply.
    pub(super) fn short(bytes: Vec<u8>) -> Self {
        Self {
            length: Some(bytes.len() as u64),
            first: bytes.into(),
            rest: None,
        }
    }

    /// Returns the list of these packs.
    pub(super) fn list(folder: PathBuf, packs: Vec<Pack>) -> io::Result<Self> {
        let rest = Remainder::List(List {
            folder,
            packs: packs.into_iter(),
            budget: INLINE_TOTAL_BYTES_MAX,
        });
        Self::begin(rest, None)
    }

    /// Returns a part of a pack from an offset, which is not beyond its end.
    pub(super) fn pack(pack: PackFile, offset: u64) -> io::Result<Self> {
        let length = (pack.length - offset).min(PART_BYTES_MAX as u64);
        let end = offset + length;
        Self::begin(Remainder::Pack(PackRange { pack, offset, end }), Some(length))
    }

    fn begin(mut rest: Remainder, length: Option<u64>) -> io::Result<Self> {
        let first = rest.next()?;
        let is_complete = rest.is_empty();
        Ok(Self {
            length: if is_complete { Some(first.len() as u64) } else { length },
            first,
            rest: (!is_complete).then_some(rest),
        })
    }
}

impl Remainder {
    /// Returns whether all chunks have been read.
    pub(crate) fn is_empty(&self) -> bool {
        match self {
            Self::List(list) => list.packs.len() == 0,
            Self::Pack(range) => range.offset == range.end,
        }
    }

    /// Returns the next chunk. A chunk of a list ends after a pack, and may therefore exceed
    /// [`CHUNK_BYTES`] by the longest summary.
    pub(crate) fn next(&mut self) -> io::Result<Bytes> {
        match self {
            Self::List(list) => list.next(),
            Self::Pack(range) => range.next(),
        }
    }
}

impl List {
    fn next(&mut self) -> io::Result<Bytes> {
        let mut chunk = Vec::new();
        while chunk.len() < CHUNK_BYTES
            && let Some(pack) = self.packs.next()
        {
            let mut opened = pack.open(&self.folder)?;
            let summary = opened.read(opened.length, opened.summary)?;
            let is_included = opened.length <= INLINE_PACK_BYTES_MAX.min(self.budget);
            let bytes = match is_included {
                true => Some(opened.read(0, opened.length as usize)?),
                false => None,
            };
            self.budget -= bytes.as_ref().map_or(0, |bytes| bytes.len() as u64);
            let listed = Listed {
                id: pack.id,
                parent: pack.parent,
                length: opened.length,
                summary: &summary,
                pack: bytes.as_deref(),
            };
            listed.write(&mut chunk);
        }
        Ok(chunk.into())
    }
}

impl PackRange {
    fn next(&mut self) -> io::Result<Bytes> {
        let remaining = self.end - self.offset;
        let count = usize::try_from(remaining).unwrap_or(usize::MAX).min(CHUNK_BYTES);
        let chunk = self.pack.read(self.offset, count)?;
        self.offset += count as u64;
        Ok(chunk.into())
    }
}
