//! The version of a row: which of its entries a reader has seen.

use alloc::{string::String, vec::Vec};

use base64ct::{Base64UrlUnpadded, Encoding as _};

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
}

impl RowVersion {
    pub(crate) fn of(entries: &[Entry]) -> Self {
        let mut last_dots: Vec<Dot> = entries.iter().map(|entry| entry.dot).collect();
        last_dots.sort_unstable();
        last_dots.dedup_by(|later, kept| {
            let is_same = later.author == kept.author;
            if is_same {
                kept.n = later.n;
            }
            is_same
        });
        let entries = entries.len() as u64;
        Self { entries, last_dots }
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
        Base64UrlUnpadded::encode_string(&bytes)
    }

    /// Decodes the text of [`Self::encode`]. The empty text is the default version.
    pub fn decode(text: &str) -> Option<Self> {
        let bytes = Base64UrlUnpadded::decode_vec(text).ok()?;
        let mut reader = Reader::new(&bytes);
        let entries = if bytes.is_empty() { 0 } else { reader.varint().ok()? };
        let mut last_dots = Vec::new();
        while !reader.is_empty() {
            last_dots.push(Dot::new(AuthorId(reader.array().ok()?), reader.varint().ok()?));
        }
        last_dots.is_sorted().then_some(Self { entries, last_dots })
    }
}
