//! The entries that the delete of a row leaves of its counted fields (PROTOCOL.md, "Writing a
//! row").
//!
//! Other replicas go on counting from their subtotals. So those stay, and the delete writes a
//! marker with their total and its bases, as the removal of a field does.

use alloc::format;

use super::{Field, Fields, Part, Place, RowKey, Subtotal, Total, digest, siblings_in};
use crate::{
    causality::{Entry, Key},
    ordered::{OrderedMap, OrderedSet},
    time::Hlc,
};

/// Begins the digest in the key of such a marker. The timestamp of the deleted head follows.
const MARKER_DIGEST: &str = "\0\0.";

/// The increments of a field that deletes have ended, each counted once.
#[derive(Default)]
pub(super) struct EndedCounts<'a> {
    /// The latest basis of any delete for each subtotal that is still there, and its present total.
    ended: OrderedMap<Key, (Subtotal, Total)>,
    entries: &'a [Entry],
    /// All bases, by the timestamp and the digest of their value and the key of their subtotal.
    bases: OrderedMap<(Hlc, &'a str, Key), Subtotal>,
}

impl<'a> EndedCounts<'a> {
    pub(super) fn of(row: &RowKey, field: &Field<'a>) -> Self {
        let mut counts = Self {
            entries: field.entries,
            ..Self::default()
        };
        let markers = field.whole.entries.iter();
        let markers = markers.filter(|entry| is_delete_marker(entry) && !is_void(entry, field.heads));
        let owners =
            OrderedSet::from_iter(markers.filter_map(|entry| Some((entry.hlc, digest(entry.value.loaded()?)))));
        for entry in field.entries_of(Part::Basis).take_while(|_| !owners.is_empty()) {
            let Some((digest, key)) = row.split_basis(&entry.key) else {
                continue;
            };
            let basis = Subtotal::decode(&entry.value);
            let present = siblings_in(field.entries, &key);
            if owners.contains(&(entry.hlc, digest.into()))
                && !present.is_empty()
                && RowKey::split_correction(&key).is_none()
            {
                let (latest, total) = counts.ended.entry(key.clone()).or_default();
                *latest = basis.max(*latest);
                *total = Subtotal::of(present).total;
            }
            counts.bases.insert((entry.hlc, digest, key), basis);
        }
        counts
    }

    /// Returns those that a whole value or a marker has not subtracted itself.
    pub(super) fn beyond(&self, hlc: Hlc, stored: &[u8]) -> Total {
        if self.ended.is_empty() {
            return Total::default();
        }
        let digest = digest(stored);
        let further = self.ended.iter().map(|(key, (ended, present))| {
            let bases: &OrderedMap<(Hlc, &str, Key), Subtotal> = &self.bases;
            let own = bases.get(&(hlc, &*digest, key.clone())).copied().unwrap_or_default();
            // Increments that were undone since cannot be ended.
            let left = |basis: Subtotal| {
                let is_shrunk = present.increments < basis.total.increments;
                basis.corrections(key, self.entries) + if is_shrunk { *present } else { basis.total }
            };
            left(own.max(*ended)) - left(own)
        });
        further.fold(Total::default(), |sum, one| sum + one)
    }
}

/// Returns the key of the marker that the delete of a head with this timestamp leaves in a field.
pub(crate) fn delete_marker_key(row: &RowKey, field: &str, head: Hlc) -> Key {
    format!("{}{MARKER_DIGEST}{:x}", row.field(field), head.0).into()
}

/// Returns whether an entry is the marker of a delete. It ends increments, and replaces no value.
pub(crate) fn is_delete_marker(entry: &Entry) -> bool {
    Total::of_marker(&entry.value).is_some() && entry.key.contains(MARKER_DIGEST)
}

/// Returns whether an entry is the marker of a delete whose head is back, by the undo of another.
pub(super) fn is_void(entry: &Entry, heads: &[Entry]) -> bool {
    let deleted = entry
        .key
        .rsplit_once(MARKER_DIGEST)
        .map(|(_, hex)| u64::from_str_radix(hex, 16));
    heads.iter().any(|head| deleted == Some(Ok(head.hlc.0)))
}

/// Returns whether an entry is of a kind that a delete leaves.
pub(crate) fn is_of_ended_count(row: &RowKey, entry: &Entry) -> bool {
    matches!(row.place(&entry.key), Place::Field(_, Part::Subtotal | Part::Basis)) || is_delete_marker(entry)
}

/// Returns whether markers have ended all increments among the entries of a row.
pub(crate) fn has_no_count(row: &RowKey, entries: &[Entry]) -> bool {
    let fields = Fields::new(row, entries);
    let by_field = entries.chunk_by(|one, other| row.field_of(&one.key) == row.field_of(&other.key));
    let mut all = by_field.filter_map(|entries| Some(fields.get(row.field_of(&entries[0].key)?)));
    all.all(|field| field.total().unwrap_or_default() == field.removed_total())
}
