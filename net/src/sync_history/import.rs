//! The events that imports have brought. They count as one own write, the *join* that follows them.
//!
//! ```text
//! import = author (16) and number of the join, to the end: author (16), count before, count after
//! ```

use gossipstore_core::{
    causality::VersionVector,
    id::{AuthorId, Dot},
    ordered::OrderedMap,
    wire::bytes::{Reader, Writer as _},
};

use crate::storage::{StorageError, StorageReader};

#[derive(PartialEq, Eq, Debug, Default)]
pub(crate) struct Imported {
    /// `None` until it is written.
    join: Option<Dot>,
    /// For each author, the number of its events before and after the imports.
    ranges: OrderedMap<AuthorId, (u64, u64)>,
}

impl Imported {
    pub(crate) const NAME: &str = "import";

    pub(crate) async fn load(reader: &dyn StorageReader) -> Result<Self, StorageError> {
        Ok(Self::decode(&super::load(reader, Self::NAME).await?).unwrap_or_default())
    }

    /// Returns the own event whose copy proves one of all these events.
    pub(crate) fn join(&self) -> Option<Dot> {
        self.join
    }

    /// Iterates over the authors, each with the number of its events before and after the imports.
    pub(crate) fn ranges(&self) -> impl Iterator<Item = (AuthorId, u64, u64)> {
        self.ranges
            .iter()
            .map(|(author, (before, after))| (*author, *before, *after))
    }

    /// Adds the events between two vectors. Their join has yet to be written.
    pub(crate) fn add(&mut self, before: &VersionVector, after: &VersionVector) {
        self.join = None;
        for (author, count) in after.beyond(before) {
            let first = self
                .ranges
                .get(&author)
                .map_or(before.get(&author), |(first, _)| *first);
            self.ranges.insert(author, (first, count));
        }
    }

    /// Takes the join. Returns the bytes of the record.
    pub(crate) fn on_joined(&mut self, join: Dot) -> Vec<u8> {
        self.join = Some(join);
        let mut bytes = join.author.0.to_vec();
        bytes.varint(join.n);
        for (author, before, after) in self.ranges() {
            bytes.put(&author.0);
            bytes.varint(before);
            bytes.varint(after);
        }
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(bytes);
        let join = Some(Dot::new(AuthorId(reader.array().ok()?), reader.varint().ok()?));
        let mut ranges = OrderedMap::new();
        while !reader.is_empty() {
            ranges.insert(
                AuthorId(reader.array().ok()?),
                (reader.varint().ok()?, reader.varint().ok()?),
            );
        }
        Some(Self { join, ranges })
    }
}

#[cfg(test)]
mod tests {
    use super::{super::tests::hex, *};

    #[test]
    fn matches_the_golden_vector() {
        let mut record = Imported::default();
        record.ranges.insert(AuthorId([3; 16]), (4, 300));
        let bytes = record.on_joined(Dot::new(AuthorId([1; 16]), 2));
        assert_eq!(hex(&bytes), include_str!("../../tests/vectors/import-1.hex").trim());
        assert_eq!(Imported::decode(&bytes), Some(record));
    }
}
