//! Reverses an earlier batch of this replica in the draft of a plain key (PROTOCOL.md, "Undo").

use alloc::vec::Vec;

use super::{
    CommandError, Kept,
    draft::{Changes, Draft, Writer},
    key_write,
    undo_record::Difference,
};
use crate::{
    causality::{Entry, Kind, counter},
    id::Dot,
    ordered::OrderedSet,
};

/// Returns the key if it stays as it is, because it was written since.
pub(super) fn apply(
    draft: &mut Draft,
    difference: &Difference,
    writer: &Writer<'_>,
) -> Result<Option<Kept>, CommandError> {
    let values_of =
        |entries: &[Entry]| Vec::from_iter(entries.iter().filter(|entry| entry.kind == Kind::Value).cloned());
    let [added, removed, present] = [&difference.added, &difference.removed, &draft.entries].map(|all| values_of(all));
    let is_among = |entry: &Entry, all: &[Entry]| all.iter().any(|other| entry.is_copy_of(other));
    let (own, others): (Vec<_>, Vec<_>) = present
        .iter()
        .partition(|entry| writer.owns(entry) && is_among(entry, &added));
    let counters = draft.entries.iter().filter(|entry| entry.kind == Kind::Counter);
    let count = key_write::count(draft);
    let is_count_as_left = count == counter::sum(difference.latest.as_slice());
    let increments = difference.added.iter().find(|entry| entry.is_subtotal());

    let was_set = own.len() < added.len() || !others.iter().all(|entry| is_among(entry, &difference.kept));
    let was_reset = increments.is_some() && !counters.clone().any(|entry| writer.owns(entry));
    if was_set || was_reset || !removed.is_empty() && !is_count_as_left {
        return Ok(Some(Kept::Key(draft.unit.clone())));
    }
    // A record outlives its replica, whose successor may lack the events that a revival names.
    let is_gone = |dot: &Dot| writer.store.vector().covers(dot) && writer.store.key_of(dot).is_none();
    if !difference
        .removed
        .iter()
        .all(|entry| entry.value.loaded().is_some() && entry.removes.iter().all(is_gone))
    {
        return Err(CommandError::UndoValueLost);
    }
    let mut changes = Changes::default();
    changes.remove(own);
    changes.put_copies(&difference.removed);
    if counter::sum(&difference.kept).is_none() && is_count_as_left {
        changes.remove(counters);
    } else {
        let revived = OrderedSet::from_iter(difference.added.iter().filter_map(Entry::revived));
        changes.remove(counters.filter(|entry| entry.revived().is_some_and(|dots| revived.contains(&dots))));
        if let Some(amount) = increments.and_then(|entry| counter::sum(core::slice::from_ref(entry))) {
            key_write::add(
                &draft.entries,
                &draft.unit,
                amount.saturating_neg(),
                writer,
                &mut changes,
            )?;
        }
    }
    draft.apply(changes);
    Ok(None)
}
