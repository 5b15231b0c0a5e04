//! The increments that a write of a field or a delete of its row replaces.

use alloc::vec::Vec;

use super::draft::Writer;
use crate::{
    causality::{Entry, Key, Value},
    rows::{Field, RowKey, RowVersion, Subtotal, Total},
};

/// The subtotals of a field, as the caller of a write has seen them.
pub(super) struct SeenCounts<'a>(Vec<(&'a Key, Subtotal)>);

impl<'a> SeenCounts<'a> {
    /// Without a version, the caller has seen all. With one, the increments of others since then
    /// count as concurrent, whether they arrive before the write or after it.
    pub(super) fn of(field: &Field<'a>, version: Option<&RowVersion>, writer: &Writer<'_>) -> Self {
        let seen = field.subtotals().filter_map(|siblings| {
            let key = &siblings[0].key;
            let is_seen = |version: &RowVersion, entry: &Entry| version.covers(&entry.dot) || writer.owns(entry);
            match version.filter(|version| !siblings.iter().all(|entry| is_seen(version, entry))) {
                Some(version) => Some((key, version.subtotal(key)?)),
                None => Some((key, Subtotal::of(siblings))),
            }
        });
        Self(seen.collect())
    }

    /// Returns their total, or `None` if there are none.
    pub(super) fn total(&self) -> Option<Total> {
        let totals = self.0.iter().map(|(_, subtotal)| subtotal.total);
        totals.reduce(|sum, one| sum + one)
    }

    /// Iterates over the keys and values of the bases for a value that is stored relative to their
    /// total. If a concurrent delete removes a subtotal, the value still reads as it was written.
    pub(super) fn bases(&self, row: &RowKey, field: &str, stored: &[u8]) -> impl Iterator<Item = (Key, Value)> {
        let basis = |subtotal: &Subtotal| subtotal.plus(Total::default());
        let bases = self.0.iter();
        bases.filter_map(move |(key, subtotal)| Some((row.basis(field, key, stored), basis(subtotal)?)))
    }
}
