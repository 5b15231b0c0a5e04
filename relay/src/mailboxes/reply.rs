//! The reply to a request, which is read from the disk while it is sent.

use std::{io, path::PathBuf, vec};

use bytes::Bytes;
use gossipstore_relay_protocol::mailbox::{AnswerChecksum, CHECKSUM_BYTES, Listed, PART_BYTES_MAX};

use super::pack::{Pack, PackFile};

/// Size from which on a reply is sent in several chunks, in bytes. A client that does not read
/// keeps only one or two of them in the relay's memory.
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
    pub(crate) rest: Option<Box<Remainder>>,
    /// Length of the whole reply in bytes, if known.
    pub(crate) length: Option<u64>,
}

/// What a reply consists of, without its checksum.
#[derive(Debug, Default)]
pub(super) struct Content {
    /// Bytes of a file that come next.
    range: Option<FileRange>,
    /// The bytes that follow them.
    bytes: Vec<u8>,
    /// The packs that are listed after that.
    list: Option<List>,
}

/// Reads the next chunks of a reply. Blocks.
#[derive(Debug)]
pub(crate) struct Remainder {
    content: Content,
    checksum: AnswerChecksum,
}

/// The packs that have not been added to the list yet.
#[derive(Debug)]
struct List {
    folder: PathBuf,
    packs: vec::IntoIter<Pack>,
    /// Number of bytes of short packs that may still be included.
    budget: u64,
}

/// Bytes of a pack's file that have not been read yet.
#[derive(Debug)]
struct FileRange {
    pack: PackFile,
    offset: u64,
    end: u64,
}

impl Reply {
    /// Reads the first chunk of the reply to an encoded request.
    pub(super) fn new(request: &[u8], content: Content) -> io::Result<Self> {
        let length = content.range.as_ref().map(|range| range.end - range.offset);
        let checksum = AnswerChecksum::new(request);
        let (first, rest) = Box::new(Remainder { content, checksum }).next()?;
        let length = match rest {
            None => Some(first.len() as u64),
            Some(_) => length.map(|length| length + CHECKSUM_BYTES as u64),
        };
        Ok(Self { first, rest, length })
    }
}

impl Remainder {
    /// Returns the next chunk, and the rest unless that chunk is the last.
    pub(crate) fn next(mut self: Box<Self>) -> io::Result<(Bytes, Option<Box<Self>>)> {
        let mut chunk = Vec::new();
        let is_complete = self.content.fill(&mut chunk)?;
        self.checksum.update(&chunk);
        if is_complete {
            chunk.extend(self.checksum.finish());
        }
        Ok((chunk.into(), (!is_complete).then_some(self)))
    }
}

impl Content {
    /// Returns a short content.
    pub(super) fn short(bytes: Vec<u8>) -> Self {
        Self {
            bytes,
            ..Self::default()
        }
    }

    /// Returns the list of these packs, after its head.
    pub(super) fn list(head: Vec<u8>, folder: PathBuf, packs: Vec<Pack>) -> Self {
        Self {
            bytes: head,
            list: Some(List {
                folder,
                packs: packs.into_iter(),
                budget: INLINE_TOTAL_BYTES_MAX,
            }),
            ..Self::default()
        }
    }

    /// Returns a part of a pack from an offset, which is not beyond its end.
    pub(super) fn pack(pack: PackFile, offset: u64) -> Self {
        let end = offset + (pack.length - offset).min(PART_BYTES_MAX as u64);
        Self {
            range: Some(FileRange { pack, offset, end }),
            ..Self::default()
        }
    }

    /// Appends about [`CHUNK_BYTES`] to an empty chunk. Returns whether nothing is left.
    fn fill(&mut self, chunk: &mut Vec<u8>) -> io::Result<bool> {
        while chunk.len() < CHUNK_BYTES {
            if let Some(range) = self.range.as_mut().filter(|range| range.offset < range.end) {
                let count = (range.end - range.offset).min((CHUNK_BYTES - chunk.len()) as u64);
                chunk.extend(range.pack.read(range.offset, count as usize)?);
                range.offset += count;
                continue;
            }
            chunk.append(&mut self.bytes);
            if !self.begin_next_listed(chunk)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Appends the first fields of the next pack of the list, and queues the others. Returns
    /// whether there was one.
    fn begin_next_listed(&mut self, chunk: &mut Vec<u8>) -> io::Result<bool> {
        let Some(list) = &mut self.list else { return Ok(false) };
        let Some(pack) = list.packs.next() else {
            return Ok(false);
        };
        let mut opened = pack.open(&list.folder)?;
        let bytes = match opened.length <= INLINE_PACK_BYTES_MAX.min(list.budget) {
            true => Some(opened.read(0, opened.length as usize)?),
            false => None,
        };
        list.budget -= bytes.as_ref().map_or(0, |bytes| bytes.len() as u64);
        let listed = Listed {
            id: pack.id,
            parent: pack.parent,
            length: opened.length,
            summary: &[],
            pack: bytes.as_deref(),
        };
        listed.write_before_summary(opened.summary, chunk);
        listed.write_after_summary(&mut self.bytes);
        self.range = Some(FileRange {
            offset: opened.length,
            end: opened.length + opened.summary as u64,
            pack: opened,
        });
        Ok(true)
    }
}
