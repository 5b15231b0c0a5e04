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

use super::{Candidate, Field, RowKey};
use crate::causality::Entry;

/// Returns whether this is the key of a property without a digest.
pub(crate) fn is_bare_property(row: &RowKey, key: &str) -> bool {
    row.register_of(key).len() > key.len()
}

/// Returns whether an entry is a property without a digest that has replaced an embedded value. Its
/// writer cannot have seen a later object, so the property of that one stays.
pub(crate) fn replaces(row: &RowKey, entry: &Entry, embedded: &Candidate<'_>) -> bool {
    entry.hlc >= embedded.entry.hlc && is_bare_property(row, &entry.key)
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
