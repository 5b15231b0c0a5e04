//! The version of a row: which of its entries a reader has seen.

use alloc::{string::String, vec::Vec};

use base64ct::{Base64UrlUnpadded, Encoding as _};

use super::{Part, Place, RowKey, Subtotal};
use crate::{
    causality::Entry,
    id::{AuthorId, Dot},
    wire::bytes::{Reader, Writer as _},
};

/// The entries of a row at one moment: their number, and each author's last dot among them.
///
/// An author's events become visible in order. So an entry that is live now was live then exactly
/// if the version covers it, and two versions of a row are equal only if its entries are the same.
/// The default is the version of a row without entries.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RowVersion {
    entries: u64,
    /// Sorted by author.
    last_dots: Vec<Dot>,
    /// The subtotals by the hashes of their keys, sorted. An increment replaces its subtotal, so a
    /// later write could not tell otherwise how much of that the reader has seen.
    subtotals: Vec<([u8; 8], Subtotal)>,
}

impl RowVersion {
    pub(crate) fn of(row: &RowKey, entries: &[Entry]) -> Self {
        let mut last_dots: Vec<Dot> = entries.iter().map(|entry| entry.dot).collect();
        last_dots.sort_unstable();
        last_dots.dedup_by(|later, kept| {
            let is_same = later.author == kept.author;
            if is_same {
                kept.n = later.n;
            }
            is_same
        });
        let keys = entries.chunk_by(|one, other| one.key == other.key);
        let counted = keys.filter(|siblings| matches!(row.place(&siblings[0].key), Place::Field(_, Part::Subtotal)));
        let mut subtotals = Vec::from_iter(counted.map(|siblings| (hash(&siblings[0].key), Subtotal::of(siblings))));
        subtotals.sort_unstable();
        Self {
            entries: entries.len() as u64,
            last_dots,
            subtotals,
        }
    }

    /// Returns the subtotal that the row had under a key, if any.
    pub(crate) fn subtotal(&self, key: &str) -> Option<Subtotal> {
        let at = self.subtotals.binary_search_by_key(&hash(key), |(hash, _)| *hash);
        Some(self.subtotals[at.ok()?].1)
    }

    /// Returns whether a live entry of the row was part of this version.
    pub(crate) fn covers(&self, dot: &Dot) -> bool {
        let at = self.last_dots.partition_point(|last| last < dot);
        self.last_dots.get(at).is_some_and(|last| last.author == dot.author)
    }

    /// Encodes the version as an opaque text, for callers outside Rust.
    pub fn encode(&self) -> String {
        let mut bytes = Vec::new();
        bytes.varint(self.entries);
        for dot in &self.last_dots {
            bytes.put(&dot.author.0);
            bytes.varint(dot.n);
        }
        let mut text = Base64UrlUnpadded::encode_string(&bytes);
        for (hash, subtotal) in &self.subtotals {
            let mut bytes = hash.to_vec();
            subtotal
                .numbers()
                .into_iter()
                .for_each(|number| bytes.varint(number.cast_unsigned()));
            text.extend([".", &Base64UrlUnpadded::encode_string(&bytes)]);
        }
        text
    }

    /// Decodes the text of [`Self::encode`]. The empty text is the default version.
    pub fn decode(text: &str) -> Option<Self> {
        let mut parts = text.split('.').map(|part| Base64UrlUnpadded::decode_vec(part).ok());
        let bytes = parts.next()??;
        let mut reader = Reader::new(&bytes);
        let entries = if bytes.is_empty() { 0 } else { reader.varint().ok()? };
        let mut last_dots = Vec::new();
        while !reader.is_empty() {
            last_dots.push(Dot::new(AuthorId(reader.array().ok()?), reader.varint().ok()?));
        }
        let subtotals: Vec<_> = parts.map(|bytes| decode_subtotal(&bytes?)).collect::<Option<_>>()?;
        (last_dots.is_sorted() && subtotals.is_sorted()).then_some(Self {
            entries,
            last_dots,
            subtotals,
        })
    }
}

fn decode_subtotal(bytes: &[u8]) -> Option<([u8; 8], Subtotal)> {
    let mut reader = Reader::new(bytes);
    let hash = reader.array().ok()?;
    let mut number = || reader.varint().ok().map(u64::cast_signed);
    Some((hash, Subtotal::from_numbers([number()?, number()?, number()?])))
}

fn hash(key: &str) -> [u8; 8] {
    let hash = blake3::hash(key.as_bytes());
    core::array::from_fn(|at| hash.as_bytes()[at])
}
