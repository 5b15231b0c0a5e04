//! Notes the authors of the copies in the draft of a row (PROTOCOL.md, "Undo").

use alloc::vec::Vec;

use super::draft::{Draft, Writer, unwritten_entry};
use crate::{
    causality::Entry,
    ordered::OrderedMap,
    rows::{self, Part, Place, RowKey},
};

/// Removes the notes whose copies are gone. Returns those for the new copies of other members'
/// entries, as far as readers are shown their authors.
pub(super) fn finish(draft: &mut Draft, row: &RowKey, writer: &Writer<'_>) -> Vec<Entry> {
    for note in core::mem::take(&mut draft.notes) {
        let is_needed = draft
            .entries
            .iter()
            .chain(&draft.hidden)
            .any(|entry| rows::applies(&note, entry));
        draft.removed.extend((!is_needed).then_some(note));
    }
    let foreign = draft
        .original_authors
        .iter()
        .filter(|(_, member)| *member != writer.author.member());
    let mut members = OrderedMap::from_iter(foreign.copied());
    let latest = draft.entries.iter().map(|entry| entry.hlc).max();
    let is_shown = |copy: &&Entry| match row.place(&copy.key) {
        Place::Field(_, Part::Update(_) | Part::Subtotal | Part::Basis) => Some(copy.hlc) == latest,
        _ => true,
    };
    let notes = draft.added().filter(is_shown).filter_map(|copy| {
        let (key, value) = rows::note_for(row, copy, members.remove(&copy.hlc)?);
        Some(Entry {
            expires: copy.expires,
            ..unwritten_entry(key, value.into(), copy.hlc)
        })
    });
    notes.collect()
}
