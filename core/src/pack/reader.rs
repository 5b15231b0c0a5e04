//! Decides which bytes of a pack a replica needs, and decodes them.

use alloc::{sync::Arc, vec::Vec};
use core::ops::Range;

use super::{
    PackCipher,
    compression::decompress,
    index::{CHUNK_BYTES_MAX, ChunkHash, Contents, Index, IndexEntry, shorten},
};
use crate::{
    causality::VersionVector,
    replica::{Replay, Replica},
    sync::Recording,
    wire::{BUNDLE_BYTES_MAX, Bundle, DotSet, WireError},
};

/// The facts from which all bytes of a pack can be found and verified.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PackRoot {
    /// The length of the pack in bytes.
    pub length: u64,
    /// The length of the index at its end. 0 if the pack is one session.
    pub index_length: u64,
    /// The BLAKE3 hash of its last chunk.
    pub hash: [u8; 32],
}

/// Reads a pack: first [its index](Self::index_range), and then [span by span](Self::next_span).
#[derive(Clone, Debug)]
pub struct PackReader {
    cipher: Option<PackCipher>,
    root: PackRoot,
    since: Arc<VersionVector>,
    chunks: Vec<IndexEntry>,
    /// The position after each segment.
    session_ends: Vec<u64>,
    /// The first chunk that was neither skipped nor put into a span.
    next: usize,
}

/// Adjacent chunks of a pack.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Span {
    /// Their numbers.
    pub chunks: Range<usize>,
    /// Their position in the pack.
    pub bytes: Range<u64>,
}

/// A verified chunk.
#[derive(Clone, Debug)]
pub enum Chunk {
    /// Events to be staged.
    Bundle {
        /// The events.
        bundle: Bundle,
        /// Their encoding.
        text: Vec<u8>,
        /// The bytes of the pack that become visible together with them.
        segment_length: u64,
    },
    /// The end of a segment.
    Session(Recording),
}

impl From<Chunk> for Replay {
    fn from(chunk: Chunk) -> Self {
        match chunk {
            Chunk::Bundle { bundle, .. } => Self::Bundle(bundle),
            Chunk::Session(recording) => Self::Session(recording),
        }
    }
}

impl PackReader {
    /// Begins a pack that leads from one vector to another.
    pub(crate) fn new(
        cipher: Option<PackCipher>,
        root: PackRoot,
        since: Arc<VersionVector>,
        vector: &VersionVector,
    ) -> Result<Self, WireError> {
        let last_length = if root.index_length > 0 {
            root.index_length
        } else {
            root.length
        };
        if !(1..=root.length.min(CHUNK_BYTES_MAX as u64)).contains(&last_length) {
            return Err(WireError::OutOfRange("last chunk of a pack"));
        }
        let only_chunk = (root.index_length == 0).then(|| IndexEntry {
            range: 0..root.length,
            hash: shorten(&root.hash),
            contents: Contents::Session(vector.beyond(&since).collect()),
        });
        Ok(Self {
            cipher,
            root,
            since,
            chunks: Vec::from_iter(only_chunk),
            session_ends: Vec::new(),
            next: 0,
        })
    }

    /// Returns the position of the bytes for [`Self::read_index`]. A short pack has none.
    pub fn index_range(&self) -> Range<u64> {
        self.root.length - self.root.index_length..self.root.length
    }

    /// Takes the index.
    ///
    /// # Errors
    /// If it is damaged or malformed.
    pub fn read_index(&mut self, bytes: &[u8]) -> Result<(), WireError> {
        if self.root.index_length > 0 {
            let offset = self.index_range().start;
            let text = self.open(offset, shorten(&self.root.hash), bytes, CHUNK_BYTES_MAX)?;
            let Index { since, chunks } = Index::decode(&text, offset)?;
            let sessions = chunks
                .iter()
                .filter(|chunk| matches!(chunk.contents, Contents::Session(_)));
            self.session_ends = sessions.map(|chunk| chunk.range.end).collect();
            self.chunks = chunks;
            if !since.is_empty() {
                self.since = since.into();
            }
        }
        Ok(())
    }

    /// Returns the next adjacent chunks that `replica` needs. Without a replica, no chunk is
    /// skipped. The span has at most `bytes_max` bytes, unless its first chunk alone is longer.
    /// No chunk is returned twice, so the caller may ask before it has replayed the previous span.
    pub fn next_span(&mut self, replica: Option<&Replica>, bytes_max: u64) -> Option<Span> {
        let is_needed = |at: &usize| replica.is_none_or(|replica| self.is_needed(*at, replica));
        let first = (self.next..self.chunks.len()).find(is_needed)?;
        let start = self.chunks[first].range.start;
        let fits = |at: &usize| self.chunks[*at].range.end - start <= bytes_max && is_needed(at);
        let last = (first + 1..self.chunks.len()).take_while(fits).last().unwrap_or(first);
        self.next = last + 1;
        Some(Span {
            chunks: first..self.next,
            bytes: start..self.chunks[last].range.end,
        })
    }

    /// Decodes one chunk of a span, given all bytes of that.
    ///
    /// # Errors
    /// If it is damaged or malformed.
    pub fn read_chunk(&self, span: &Span, bytes: &[u8], at: usize) -> Result<Chunk, WireError> {
        let IndexEntry { range, hash, contents } = &self.chunks[at];
        let sealed = bytes.get((range.start - span.bytes.start) as usize..(range.end - span.bytes.start) as usize);
        let open = |bytes_max| self.open(range.start, *hash, sealed.ok_or(WireError::Truncated)?, bytes_max);
        let Contents::Bundle(contents) = contents else {
            return Ok(Chunk::Session(Recording {
                since: self.vector_before(at),
                bundled: self.bundled_before(at),
                frames: open(CHUNK_BYTES_MAX)?,
            }));
        };
        let text = open(BUNDLE_BYTES_MAX)?;
        let bundle = Bundle::decode(&text)?;
        if bundle.contents != *contents {
            return Err(WireError::OutOfRange("dots of a bundle"));
        }
        let next = self.session_ends.partition_point(|end| *end <= range.start);
        let start = self.session_ends[..next].last().unwrap_or(&0);
        Ok(Chunk::Bundle {
            bundle,
            text,
            segment_length: self.session_ends.get(next).unwrap_or(&self.root.length) - start,
        })
    }

    /// Gives each chunk of the index the hash of its bytes in `pack`, as a hostile writer can.
    #[cfg(feature = "sim")]
    pub(crate) fn rehash(&mut self, pack: &[u8]) {
        for chunk in &mut self.chunks {
            let bytes = pack.get(chunk.range.start as usize..chunk.range.end as usize);
            chunk.hash = shorten(blake3::hash(bytes.unwrap_or_default()).as_bytes());
        }
    }

    /// Returns whether the replica has to read chunk `at`. It needs a session if it lacks an event
    /// of that segment. It also needs it if it has an event of the segment without the value, and
    /// the event is in none of the segment's bundles: then only the session can contain the value.
    fn is_needed(&self, at: usize, replica: &Replica) -> bool {
        let store = replica.store();
        let has_missing = |counts| {
            let bundled = self.bundled_before(at);
            let missing = store.missing_between(&self.vector_before(at), counts);
            missing.iter().any(|dot| !bundled.contains(dot))
        };
        match &self.chunks[at].contents {
            Contents::Bundle(contents) => replica.needs(contents),
            Contents::Session(counts) => {
                !store.vector().dominates(counts) || store.missing_count() > 0 && has_missing(counts)
            }
        }
    }

    /// Returns the vector that the pack builds on, raised by all sessions before chunk `at`.
    fn vector_before(&self, at: usize) -> Arc<VersionVector> {
        let mut vector = Arc::clone(&self.since);
        for chunk in &self.chunks[..at] {
            if let Contents::Session(counts) = &chunk.contents {
                Arc::make_mut(&mut vector).merge(counts);
            }
        }
        vector
    }

    /// Returns the dots of the bundles between the previous session and chunk `at`.
    fn bundled_before(&self, at: usize) -> DotSet {
        let mut dots = DotSet::default();
        for chunk in self.chunks[..at].iter().rev() {
            let Contents::Bundle(contents) = &chunk.contents else {
                break;
            };
            dots.merge(&contents.dots);
        }
        dots
    }

    fn open(&self, offset: u64, hash: ChunkHash, sealed: &[u8], bytes_max: usize) -> Result<Vec<u8>, WireError> {
        // Readers have the key too, so only the signed hash shows that a writer has made the bytes.
        if shorten(blake3::hash(sealed).as_bytes()) != hash {
            return Err(WireError::OutOfRange("hash of a chunk"));
        }
        match &self.cipher {
            Some(cipher) => decompress(
                &cipher
                    .open(offset, sealed)
                    .ok_or(WireError::OutOfRange("sealed chunk"))?,
                bytes_max,
            ),
            None => decompress(sealed, bytes_max),
        }
    }
}
