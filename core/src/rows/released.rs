//! Reads the entries of rows of version 1 (PROTOCOL.md, "Rows of version 1").
//!
//! ```text
//! ·collection·id·                  a stamp: the time of an update that has only deleted entries
//! ·collection·id·field·p name      a property, without a digest
//! ·collection·id·field·+ author    a subtotal: [additions, amount]
//! ```
//!
//! Such entries cannot be migrated: a rewritten one would survive a concurrent delete. So they stay
//! beside those of the present version until a write replaces them.

use alloc::vec::Vec;

use super::{Candidate, Field, Item, RowKey};
use crate::causality::{Entry, Key};

/// Returns whether this is the key of a property without a digest.
pub(crate) fn is_bare_property(row: &RowKey, key: &str) -> bool {
    row.register_of(key).len() > key.len()
}

/// Returns whether an entry is a property without a digest that has replaced an embedded value. Its
/// writer cannot have seen a later object, so the property of that one stays.
pub(super) fn replaces(row: &RowKey, entry: &Entry, embedded: &Candidate<'_>) -> bool {
    entry.hlc >= embedded.entry.hlc && is_bare_property(row, &entry.key)
}

/// Returns the keys that such a property would have today: one with the digest of each embedded
/// value that it has replaced. A write goes on from those.
pub(crate) fn keys_with_digests<'a>(row: &RowKey, field: &Field<'a>, entry: &'a Entry) -> Vec<Key> {
    let (_, name) = field.part(entry).item().unwrap_or((Item::Property, Vec::new()));
    // A value that cannot be read has no digest. It returns as a conflict, which loses nothing.
    let containers = field
        .whole_values()
        .and_then(|wholes| field.containers(Item::Property, &wholes));
    let embedded = containers.iter().flatten().filter_map(|container| container.get(&name));
    let replaced = embedded.filter(|one| !one.is_weak && replaces(row, entry, one));
    replaced
        .map(|one| row.with_digest(&row.register_of(&entry.key), &one.digest()))
        .collect()
}

/// Returns the revision, the increments and the amount of a subtotal. An undo was an addition.
pub(super) fn subtotal(numbers: &[i128]) -> Option<[i128; 3]> {
    match *numbers {
        [additions, amount] => Some([additions, additions, amount]),
        _ => None,
    }
}

/// Returns the latest stamp among the entries of a row that follow its heads.
pub(super) fn stamp<'a>(row: &RowKey, later: &'a [Entry]) -> Option<&'a Entry> {
    later.first().filter(|entry| entry.key.len() == row.head().len() + 1)
}

/// Returns the stamp, if it stands for the deleted last item of a field. The start of the field is
/// then shown, as it is beside a trace.
pub(super) fn trace<'a>(field: &Field<'a>) -> Option<&'a Entry> {
    let is_latest = |stamp: &&Entry| field.entries.iter().all(|entry| entry.hlc < stamp.hlc);
    field.stamp.filter(is_latest)
}
