//! Reverses an earlier batch of this replica in the draft of a plain key (PROTOCOL.md, "Undo").

use alloc::vec::Vec;

use super::{
    CommandError, Kept,
    draft::{Changes, Draft, Writer},
    key_write,
    undo_record::Difference,
};
use crate::causality::{Entry, Kind, counter};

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
    let [before, after] = [&difference.removed, &difference.added].map(|all| counter::sum(all));
    let count = key_write::count(draft);
    let counters = draft.entries.iter().filter(|entry| entry.kind == Kind::Counter);

    let was_set = own.len() < added.len() || !others.iter().all(|entry| is_among(entry, &difference.kept));
    let was_reset = after.is_some() && before != after && !counters.clone().any(|entry| writer.owns(entry));
    if was_set || was_reset || !removed.is_empty() && count != after {
        return Ok(Some(Kept::Key(draft.unit.clone())));
    }
    if removed.iter().any(|entry| entry.value.loaded().is_none()) {
        return Err(CommandError::UndoValueLost);
    }
    let mut changes = Changes::default();
    changes.remove(own);
    changes.put_copies(&removed);
    if before.is_none() && count == after {
        changes.remove(counters);
    } else if before != after {
        let amount = before.unwrap_or(0) - after.unwrap_or(0);
        key_write::add(&draft.entries, &draft.unit, amount, writer, &mut changes)?;
    }
    draft.apply(changes);
    Ok(None)
}
