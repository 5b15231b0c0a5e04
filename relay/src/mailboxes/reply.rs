//! The reply to a request, which is read from the storage while it is sent.

use std::{
    io::{self, Read as _},
    ops::Range,
    sync::Arc,
    vec,
};

use bytes::Bytes;
use gossipstore_relay_protocol::{
    mailbox::{ABRIDGED_BYTES, AnswerHash, ListItem, ListQuery, Listed, PackName},
    members::{Signature, SigningKey},
};

use super::{
    blob::{self, Blobs},
    blob_reader::BlobReader,
    index::{INCLUDED_BYTES_MAX, Pack, Piece},
};

/// Size from which on a reply is sent in several chunks, in bytes. A client that does not read
/// keeps only one or two of them in the relay's memory.
const CHUNK_BYTES: usize = 64 * 1024;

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

/// The contents of a reply, without its signature.
#[derive(Debug, Default)]
pub(super) struct Content {
    /// Stored bytes that come next.
    stored: Option<io::Take<BlobReader>>,
    /// The bytes that follow them.
    bytes: Vec<u8>,
    /// The packs that are listed after that.
    list: Option<List>,
}

/// Reads the next chunks of a reply. Blocks.
#[derive(Debug)]
pub(crate) struct Remainder {
    content: Content,
    hash: AnswerHash,
    key: Arc<SigningKey>,
}

/// The packs that have not been added to the list yet.
#[derive(Debug)]
struct List {
    blobs: Blobs,
    packs: vec::IntoIter<Pack>,
    query: ListQuery,
    /// Number of bytes of short packs that may still be included.
    budget: u64,
}

impl Reply {
    /// Reads the first chunk of the reply to an encoded request. `key` signs its last chunk.
    pub(super) fn new(request: &[u8], content: Content, key: &Arc<SigningKey>) -> io::Result<Self> {
        let length = content.stored.as_ref().map(io::Take::limit);
        let whole = Remainder {
            content,
            hash: AnswerHash::new(request),
            key: Arc::clone(key),
        };
        let (first, rest) = Box::new(whole).next()?;
        let length = match rest {
            None => Some(first.len() as u64),
            Some(_) => length.map(|length| length + size_of::<Signature>() as u64),
        };
        Ok(Self { first, rest, length })
    }
}

impl Remainder {
    /// Returns the next chunk, and the rest unless that chunk is the last.
    pub(crate) fn next(mut self: Box<Self>) -> io::Result<(Bytes, Option<Box<Self>>)> {
        let mut chunk = Vec::new();
        let is_complete = self.content.fill(&mut chunk)?;
        self.hash.update(&chunk);
        if is_complete {
            chunk.extend(self.hash.sign(&self.key).0);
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

    /// Returns numbers as varints.
    pub(super) fn numbers(numbers: impl IntoIterator<Item = u64>) -> Self {
        let mut bytes = Vec::new();
        numbers
            .into_iter()
            .for_each(|number| prost::encoding::encode_varint(number, &mut bytes));
        Self::short(bytes)
    }

    /// Returns the list of these packs, after its head.
    pub(super) fn list(head: Vec<u8>, blobs: Blobs, packs: Vec<Pack>, query: ListQuery) -> Self {
        Self {
            bytes: head,
            list: Some(List {
                blobs,
                packs: packs.into_iter(),
                query,
                budget: INLINE_TOTAL_BYTES_MAX,
            }),
            ..Self::default()
        }
    }

    /// Returns a part of a blob, which is not beyond its end.
    pub(super) fn range(blobs: &Blobs, blob: &[Piece], range: Range<u64>) -> Self {
        let count = range.end - range.start;
        Self {
            stored: Some(BlobReader::new(blobs, blob, range).take(count)),
            ..Self::default()
        }
    }

    /// Appends about [`CHUNK_BYTES`] to an empty chunk. Returns whether nothing is left.
    fn fill(&mut self, chunk: &mut Vec<u8>) -> io::Result<bool> {
        while chunk.len() < CHUNK_BYTES {
            if let Some(stored) = self.stored.as_mut().filter(|stored| stored.limit() > 0) {
                stored.take((CHUNK_BYTES - chunk.len()) as u64).read_to_end(chunk)?;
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
        let name = PackName::of(pack.pack_id(), pack.parent_id());
        let position = list.query.known.iter().position(|known| *known == name);
        let is_intact = !pack.is_damaged();
        if let Some(position) = position.filter(|_| is_intact) {
            ListItem::write_known(position, chunk);
            return Ok(true);
        }
        // A damaged pack is listed with the length 0, and without a summary that is known or lost.
        let length = u64::from(is_intact) * blob::length(&pack.data);
        let is_abridged = is_intact && list.query.abridges && blob::length(&pack.summary) > ABRIDGED_BYTES as u64;
        let summary = if is_abridged {
            ABRIDGED_BYTES as u64
        } else if position.is_some() || blob::has_damage(&pack.summary) {
            0
        } else {
            blob::length(&pack.summary)
        };
        let is_included = is_intact && length <= list.query.included_bytes_max.min(list.budget).min(INCLUDED_BYTES_MAX);
        let mut bytes = is_included.then(Vec::new);
        if let Some(bytes) = &mut bytes {
            BlobReader::new(&list.blobs, &pack.data, 0..length).read_to_end(bytes)?;
        }
        list.budget -= u64::from(is_included) * length;
        let listed = Listed {
            id: pack.pack_id(),
            parent: pack.parent_id(),
            length,
            summary: &[],
            pack: bytes.as_deref(),
        };
        listed.write_before_summary(summary as usize, is_abridged, chunk);
        listed.write_after_summary(&mut self.bytes);
        self.stored = Self::range(&list.blobs, &pack.summary, 0..summary).stored;
        Ok(true)
    }
}
