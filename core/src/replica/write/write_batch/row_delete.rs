//! Deletes a row in a draft (PROTOCOL.md, "Writing a row").

use alloc::vec::Vec;

use super::{
    counts::SeenCounts,
    draft::{Changes, Draft, Writer, later_than, unwritten_entry},
};
use crate::{
    causality::{Entry, Key, Kind, Value},
    id::Dot,
    limits::KEY_BYTES_MAX,
    rows::{self, Field, Fields, Part, RowKey, RowVersion},
    store::Store,
    time::Hlc,
};

/// Removes the entries that the caller has seen, apart from the subtotals of the fields in which
/// other replicas have counted. It ends those.
pub(super) fn delete(draft: &mut Draft, row: &RowKey, version: Option<&RowVersion>, writer: &Writer<'_>) {
    let is_seen = |entry: &&Entry| match version {
        Some(version) => version.covers(&entry.dot) || writer.owns(entry),
        None => writer.could_see(&entry.dot),
    };
    let mut changes = Changes::default();
    changes.remove(draft.hidden.iter().filter(is_seen));
    let mut fields = None;
    for entries in draft
        .entries
        .chunk_by(|one, other| row.field_of(&one.key) == row.field_of(&other.key))
    {
        let seen = entries.iter().filter(is_seen);
        let counted = entries.iter().find(|entry| is_foreign_subtotal(row, entry, writer));
        let Some((subtotal, name)) = counted.zip(row.field_of(&entries[0].key)) else {
            changes.remove(seen);
            continue;
        };
        let field = fields.get_or_insert_with(|| Fields::new(row, &draft.entries)).get(name);
        let counts = SeenCounts::of(&field, version, writer);
        if is_ended(row, &field, &counts) {
            continue;
        }
        let Some(ends) = ends(row, name, draft.siblings(row.head()).iter().find(is_seen), &counts) else {
            changes.remove(seen);
            continue;
        };
        changes.remove(seen.filter(|entry| field.part(entry) != Part::Subtotal));
        for (key, value) in ends {
            changes.put_as(key, value.into(), Kind::Value, subtotal.expires);
        }
    }
    draft.apply(changes);
}

/// Returns the entries by which a clear ends the counts of a row, with their expiry. It has to keep
/// the subtotals of their fields.
pub(in crate::replica) fn ends_of_row(store: &Store, row: &RowKey, writer: &Writer<'_>) -> Vec<Entry> {
    let entries = rows::entries_of(store, row);
    let fields = Fields::new(row, &entries);
    let hlc = later_than(&entries, Hlc::default());
    let mut counted = Vec::from_iter(entries.iter().filter(|entry| is_foreign_subtotal(row, entry, writer)));
    counted.dedup_by_key(|entry| row.field_of(&entry.key));
    let all = counted.into_iter().filter_map(|subtotal| {
        let name = row.field_of(&subtotal.key)?;
        let ends = ends(
            row,
            name,
            fields.heads.first(),
            &SeenCounts::of(&fields.get(name), None, writer),
        )?;
        Some(ends.into_iter().map(move |(key, value)| Entry {
            expires: subtotal.expires,
            ..unwritten_entry(key, value.into(), hlc)
        }))
    });
    all.flatten().collect()
}

/// Returns the keys and values of a field's marker and bases, or `None` if a key is too long.
fn ends(row: &RowKey, field: &str, head: Option<&Entry>, counts: &SeenCounts<'_>) -> Option<Vec<(Key, Value)>> {
    let mut ends = Vec::new();
    if let Some(marker) = counts.total().and_then(|total| total.to_marker()) {
        let head = head.map_or(Hlc::default(), |head| head.hlc);
        ends.extend(counts.bases(row, field, &marker));
        ends.push((rows::delete_marker_key(row, field, head), marker));
    }
    ends.iter().all(|(key, _)| key.len() <= KEY_BYTES_MAX).then_some(ends)
}

/// Returns whether another replica may continue a subtotal. An undo here may have copied it.
fn is_foreign_subtotal(row: &RowKey, entry: &Entry, writer: &Writer<'_>) -> bool {
    let author = row.counting_author(&entry.key);
    author.is_some_and(|author| !writer.has_written(&Dot::new(author, 0)))
}

/// Returns whether a field has only the entries that a delete with these counts would leave.
fn is_ended(row: &RowKey, field: &Field<'_>, counts: &SeenCounts<'_>) -> bool {
    let is_left = field.entries.iter().all(|entry| rows::is_of_ended_count(row, entry));
    is_left
        && field.whole.entries.iter().any(|entry| rows::is_delete_marker(entry))
        && counts.total() == Some(field.removed_total())
}
