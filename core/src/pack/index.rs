//! The index of a long pack.
//!
//! ```text
//! index    = counts that the pack builds on (none: its parent's), to the end: length, hash (16),
//!            contents
//! contents = 0, set of dots                                         a bundle
//!          | 1, set of dots, dot, bytes of its value so far         a bundle that ends in a value
//!          | 2, the counts that rise                                a session
//! ```

use alloc::vec::Vec;
use core::ops::Range;

use crate::{
    causality::VersionVector,
    limits::VALUE_BYTES_MAX,
    wire::{
        AuthorTable, BundleContents, DotSet, WireError,
        bytes::{Reader, Writer as _},
    },
};

/// The longest session or index in bytes. Both name authors, of which a million take 20 MB.
pub(super) const CHUNK_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The most sessions of a pack: twice as many as a store has sync points. The limit bounds the work
/// of a reader, which computes a version vector for each session.
pub(super) const SESSIONS_MAX: usize = 256;

/// The most chunks, blocks of dots and counts in an index. Each takes about 100 bytes of memory.
const ITEMS_MAX: usize = 2 * 1024 * 1024;

#[derive(Clone, Debug, Default)]
pub(super) struct Index {
    /// The vector that the first session builds on. If it is empty, that of the parent applies.
    pub(super) since: VersionVector,
    pub(super) chunks: Vec<IndexEntry>,
}

#[derive(Clone, Debug)]
pub(super) struct IndexEntry {
    pub(super) range: Range<u64>,
    pub(super) hash: ChunkHash,
    pub(super) contents: Contents,
}

/// The first half of the BLAKE3 hash of a sealed chunk.
pub(super) type ChunkHash = [u8; 16];

#[derive(Clone, Debug)]
pub(super) enum Contents {
    Bundle(BundleContents),
    /// A session, with the new count of each author whose count its segment raises.
    Session(VersionVector),
}

impl Index {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        let mut authors = AuthorTable::default();
        authors.write_counts(&self.since, &mut out);
        for IndexEntry { range, hash, contents } in &self.chunks {
            out.varint(range.end - range.start);
            out.put(hash);
            match contents {
                Contents::Bundle(BundleContents { dots, unfinished }) => {
                    out.byte(unfinished.is_some().into());
                    dots.write(&mut authors, &mut out);
                    if let Some((dot, end)) = unfinished {
                        authors.write_dot(*dot, &mut out);
                        out.varint(*end as u64);
                    }
                }
                Contents::Session(counts) => {
                    out.byte(2);
                    authors.write_counts(counts, &mut out);
                }
            }
        }
        out
    }

    /// Decodes the index of chunks that have `length` bytes together.
    pub(super) fn decode(bytes: &[u8], length: u64) -> Result<Self, WireError> {
        let mut reader = Reader::new(bytes);
        let mut authors = AuthorTable::default();
        let since = authors.read_counts(&mut reader)?;
        let mut chunks = Vec::new();
        let mut end = 0;
        let mut items = 0;
        let mut sessions = 0;
        while !reader.is_empty() {
            let range = end..end + reader.length("chunk", CHUNK_BYTES_MAX)? as u64;
            let hash = reader.array()?;
            let contents = match reader.byte()? {
                kind @ (0 | 1) => {
                    let dots = DotSet::read(&mut reader, &mut authors, ITEMS_MAX - items)?;
                    items += 1 + dots.block_count();
                    let unfinished = match kind {
                        0 => None,
                        _ => Some((authors.read_dot(&mut reader)?, reader.length("value", VALUE_BYTES_MAX)?)),
                    };
                    Contents::Bundle(BundleContents { dots, unfinished })
                }
                2 => {
                    let counts = authors.read_counts(&mut reader)?;
                    items += counts.len();
                    sessions += 1;
                    Contents::Session(counts)
                }
                _ => return Err(WireError::OutOfRange("kind of a chunk")),
            };
            if range.is_empty() || items > ITEMS_MAX || sessions > SESSIONS_MAX {
                return Err(WireError::OutOfRange("index of a pack"));
            }
            end = range.end;
            chunks.push(IndexEntry { range, hash, contents });
        }
        match end == length {
            true => Ok(Self { since, chunks }),
            false => Err(WireError::OutOfRange("length of a pack")),
        }
    }
}

pub(super) fn shorten(hash: &[u8; 32]) -> ChunkHash {
    core::array::from_fn(|at| hash[at])
}
