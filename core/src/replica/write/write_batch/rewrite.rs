//! Makes a plain key or a row read as in a backup (PROTOCOL.md, "Restore").

use alloc::vec::Vec;

use super::{
    CommandError,
    draft::{Changes, Draft, Writer},
    key_write, pruning, row_delete,
};
use crate::{
    causality::{Entry, Key, Kind, VersionVector, counter::sum, is_reserved, revivals_of, subtract_ends},
    rows::{self, Part, Place, RowKey, siblings_in},
};

/// How many subtotals of one key a restore revives, so that they fit into a transaction.
const REVIVALS_MAX: usize = 1_000;

/// `wanted` are the backup's entries, in the order of [`crate::rows::entries_of`]. With `is_part`,
/// other keys stay as they are.
pub(super) fn apply(
    draft: &mut Draft,
    unit: &Key,
    wanted: &[Entry],
    is_part: bool,
    seen: &VersionVector,
    writer: &Writer<'_>,
) -> Result<(), CommandError> {
    let row = RowKey::of(unit);
    let belongs = |entry: &Entry| row.as_ref().map_or(entry.key == *unit, |row| row.contains(&entry.key));
    if !wanted
        .iter()
        .all(|entry| belongs(entry) && entry.value.loaded().is_some())
    {
        return Err(CommandError::Malformed);
    }
    if let Some(row) = &row {
        // An entry that lacks values of its copy in the backup gets them, and stays.
        let splits = rows::split_dead(row, &draft.entries, |_| true);
        let contested = Vec::from_iter(splits.iter().map(|split| draft.entries[split.at].clone()));
        let is_container = |entry: &&Entry| matches!(row.place(&entry.key), Place::Head | Place::Field(_, Part::Whole));
        for entry in wanted.iter().filter(is_container) {
            let is_pruned = |present: &Entry| rows::is_pruned(&present.value) && present.is_copy_of(entry);
            let is_contested = writer.may_prune && contested.iter().any(|present| present.is_copy_of(entry));
            if is_contested || draft.siblings(&entry.key).iter().any(is_pruned) {
                pruning::refill(draft, row, entry, is_contested);
            }
        }
    }
    let others = if is_part { &[] } else { &draft.entries[..] };
    let mut keys: Vec<&Key> = others.iter().chain(wanted).map(|entry| &entry.key).collect();
    keys.sort_unstable();
    keys.dedup();
    keys.retain(|key| !row.as_ref().is_some_and(|row| is_later_update(row, key, wanted)));
    let is_seen = |entry: &Entry| seen.covers(&entry.dot);
    // A row that was inserted or changed since is not deleted.
    if wanted.is_empty() && !draft.entries.iter().all(is_seen) {
        return Ok(());
    }
    // The subtotals stay, as they do in a row that the backup has.
    if let Some(row) = row.as_ref().filter(|row| !is_part && !row.exists(wanted)) {
        if draft.entries.iter().all(is_seen) {
            row_delete::delete(draft, row, None, writer);
            let mut copies = Changes::default();
            copies.put_copies(wanted);
            draft.is_restored = true;
            draft.apply(copies);
        }
        return Ok(());
    }
    let mut changes = Changes::default();
    if row.is_some() && !wanted.is_empty() {
        // The head has its old time, and would bring back the entries that have expired since.
        changes.remove(draft.hidden.iter().filter(|entry| is_seen(entry)));
    }
    if let Some(row) = &row {
        // A field that was set since keeps all its keys: the backup's items would override it.
        let later = draft.entries.iter().filter(|entry| !is_seen(entry));
        let mut set_since = Vec::from_iter(later.filter_map(|entry| match row.place(&entry.key) {
            Place::Field(name, Part::Whole) => Some(name),
            _ => None,
        }));
        set_since.sort_unstable();
        keys.retain(|key| {
            row.field_of(key)
                .is_none_or(|name| set_since.binary_search(&name).is_err())
        });
    }
    for key in keys {
        let (present, wanted) = (draft.siblings(key), siblings_in(wanted, key));
        let counted = row.is_none().then(|| {
            let ends = draft.hidden.iter().filter(|entry| entry.ended_dot().is_some());
            subtract_ends(present.iter().chain(ends))
        });
        if !present.iter().all(is_seen) || reads_same(counted.as_deref().unwrap_or(present), wanted) {
            continue;
        }
        if row.is_some() {
            changes.remove(present);
            changes.put_copies(wanted);
        } else {
            rewrite_plain_key(draft, wanted, writer, &mut changes)?;
        }
    }
    draft.is_restored = true;
    draft.apply(changes);
    Ok(())
}

/// Returns whether a key holds an update that the backup lacks, in a row that the backup has. Such
/// an update stays, because concurrent ones may build on it.
pub(in crate::replica) fn is_later_update(row: &RowKey, key: &str, wanted: &[Entry]) -> bool {
    row.update_of(key).is_some() && siblings_in(wanted, key).is_empty() && !siblings_in(wanted, row.head()).is_empty()
}

/// Writes the values anew, because they have to win over the subtotals beside them. The count is
/// restored by revivals, or else by adding the difference.
fn rewrite_plain_key(
    draft: &Draft,
    wanted: &[Entry],
    writer: &Writer<'_>,
    changes: &mut Changes,
) -> Result<(), CommandError> {
    let (key, present) = (&draft.unit, &draft.entries);
    // Revivals count once if two replicas restore. Those of another store would name unknown dots.
    let mut revivals = revivals_of(wanted.iter().filter(|entry| entry.kind == Kind::Counter));
    let is_known = |entry: &Entry| entry.removes.iter().all(|dot| writer.store.vector().covers(dot));
    if revivals.len() > REVIVALS_MAX || !revivals.iter().all(is_known) {
        revivals.clear();
    }
    // Without them the subtotals stay, and the counter gets the difference.
    let count = sum(wanted).filter(|_| revivals.is_empty());
    let mut difference = count.map(|count| count.saturating_sub(key_write::count(draft).unwrap_or(0)));
    changes.remove(
        present
            .iter()
            .filter(|entry| entry.kind == Kind::Value || count.is_none()),
    );
    // Backwards, because of entries with one timestamp the later one has the higher rank.
    for entry in wanted.iter().rev() {
        if entry.kind == Kind::Value {
            changes.put_as(key.clone(), entry.value.clone(), Kind::Value, entry.expires);
        } else if is_first_counter(wanted, entry) {
            revivals.drain(..).for_each(|revival| changes.put_entry(revival));
            if let Some(amount) = difference.take() {
                key_write::add(present, key, amount, writer, changes)?;
            }
        }
    }
    Ok(())
}

/// Returns whether two lists of entries read the same: keys, values, their order and expiry. In a
/// row also their timestamps, which give its time and rank the values under different keys. The
/// values of `other` may be pruned further.
pub(in crate::replica) fn reads_same(one: &[Entry], other: &[Entry]) -> bool {
    let is_shown = |all: &[Entry], entry: &Entry| entry.kind == Kind::Value || is_first_counter(all, entry);
    let mut others = other.iter().filter(|entry| is_shown(other, entry));
    let are_equal = one.iter().filter(|entry| is_shown(one, entry)).all(|one| {
        others.next().is_some_and(|other| {
            (&one.key, one.kind, one.expires) == (&other.key, other.kind, other.expires)
                && (one.kind == Kind::Counter || rows::includes(&one.value, &other.value))
                && (one.hlc == other.hlc || !is_reserved(&one.key))
        })
    });
    are_equal && others.next().is_none() && sum(one) == sum(other)
}

fn is_first_counter(siblings: &[Entry], entry: &Entry) -> bool {
    let first = siblings.iter().find(|sibling| sibling.kind == Kind::Counter);
    first.is_some_and(|first| first.dot == entry.dot)
}
