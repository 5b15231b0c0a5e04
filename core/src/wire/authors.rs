//! Author references: short numbers for author ids within a stream of frames.

use alloc::vec::Vec;

use super::{
    WireError,
    bytes::{Reader, Writer},
    checked_dot,
};
use crate::{
    causality::{Tip, VersionVector},
    id::{AuthorId, Dot, TxnHash},
    limits::AUTHORS_MAX,
    ordered::OrderedMap,
};

/// A table of the authors that both ends know. It lets a frame name an author by 1 to 3 bytes
/// instead of 16. The table begins with the authors of a vector that both ends hold, in order. It
/// grows with each new author that the writer names. Both ends process the same stream and
/// therefore hold the same table.
///
/// On the wire, a reference is a varint `i`. If `i` is 0, the 16 bytes of a new author follow.
/// Otherwise it stands for the author with number `i - 1`. See PROTOCOL.md, section 4.
#[derive(Clone, Debug, Default)]
pub struct AuthorTable {
    /// Sorted, for binary search.
    known: Vec<AuthorId>,
    added: Vec<AuthorId>,
    /// An index of `added`. Only filled when `added` is too long for a linear search.
    numbers: OrderedMap<AuthorId, u64>,
}

/// Up to this many added authors, a linear search is faster than the index.
const LINEAR_SEARCH_MAX: usize = 16;

impl AuthorTable {
    /// Returns a table that begins with the authors of `vector`.
    pub fn new(vector: &VersionVector) -> Self {
        Self {
            known: vector.iter().map(|(author, _)| author).collect(),
            ..Self::default()
        }
    }

    /// Removes all authors.
    pub(super) fn clear(&mut self) {
        self.known.clear();
        self.added.clear();
        self.numbers.clear();
    }

    fn add(&mut self, author: AuthorId) {
        if self.added.len() == LINEAR_SEARCH_MAX {
            self.numbers = (0..)
                .zip(&self.added)
                .map(|(number, author)| (*author, number))
                .collect();
        }
        if self.added.len() >= LINEAR_SEARCH_MAX {
            self.numbers.insert(author, self.added.len() as u64);
        }
        self.added.push(author);
    }

    pub(crate) fn number(&self, author: &AuthorId) -> Option<u64> {
        if let Ok(number) = self.known.binary_search(author) {
            return Some(number as u64);
        }
        let number = if self.added.len() <= LINEAR_SEARCH_MAX {
            let position = self.added.iter().position(|other| other == author);
            position.map(|number| number as u64)
        } else {
            self.numbers.get(author).copied()
        };
        number.map(|number| self.known.len() as u64 + number)
    }

    pub(crate) fn author(&self, number: u64) -> Option<AuthorId> {
        let number = usize::try_from(number).ok()?;
        let known = self.known.len();
        if number < known {
            self.known.get(number).copied()
        } else {
            self.added.get(number - known).copied()
        }
    }

    pub(super) fn write(&mut self, author: AuthorId, out: &mut Vec<u8>) {
        if let Some(number) = self.number(&author) {
            out.varint(number + 1);
        } else {
            out.varint(0);
            out.put(&author.0);
            self.add(author);
        }
    }

    pub(super) fn read(&mut self, reader: &mut Reader<'_>) -> Result<AuthorId, WireError> {
        let reference = reader.varint()?;
        if reference > 0 {
            return self.author(reference - 1).ok_or(WireError::OutOfRange("author number"));
        }
        let count = self.known.len() + self.added.len();
        if count >= AUTHORS_MAX {
            return Err(WireError::TooLong {
                field: "authors",
                length: count as u64 + 1,
                max: AUTHORS_MAX as u64,
            });
        }
        let author = AuthorId(reader.array()?);
        if self.number(&author).is_some() {
            return Err(WireError::OutOfRange("author named twice"));
        }
        self.add(author);
        Ok(author)
    }

    /// Appends a dot as author reference and number, for frames other than EVENTS.
    pub(crate) fn write_dot(&mut self, dot: Dot, out: &mut Vec<u8>) {
        self.write(dot.author, out);
        out.varint(dot.n);
    }

    /// Reads a dot that [`Self::write_dot`] wrote.
    pub(crate) fn read_dot(&mut self, reader: &mut Reader<'_>) -> Result<Dot, WireError> {
        checked_dot(self.read(reader)?, reader.varint()?)
    }

    /// Appends the number of a vector's authors, and the last dot of each.
    pub(crate) fn write_counts(&mut self, counts: &VersionVector, out: &mut Vec<u8>) {
        out.varint(counts.len() as u64);
        counts
            .iter()
            .for_each(|(author, n)| self.write_dot(Dot::new(author, n), out));
    }

    /// Reads a vector that [`Self::write_counts`] wrote.
    pub(crate) fn read_counts(&mut self, reader: &mut Reader<'_>) -> Result<VersionVector, WireError> {
        let mut counts = VersionVector::new();
        for _ in 0..reader.length("authors", AUTHORS_MAX)? {
            let Dot { author, n } = self.read_dot(reader)?;
            counts.advance(author, n);
        }
        Ok(counts)
    }

    /// Appends a tip: its dot and the hash of its transaction.
    pub(crate) fn write_tip(&mut self, tip: Tip, out: &mut Vec<u8>) {
        self.write_dot(tip.dot, out);
        out.put(&tip.hash.0);
    }

    /// Reads a tip that [`Self::write_tip`] wrote.
    pub(crate) fn read_tip(&mut self, reader: &mut Reader<'_>) -> Result<Tip, WireError> {
        Ok(Tip {
            dot: self.read_dot(reader)?,
            hash: TxnHash(reader.array()?),
        })
    }
}
