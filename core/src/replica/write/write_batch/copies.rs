//! Writes the notes of the draft of a row: the authors of its copies, and the sign of a change that
//! leaves no entry (PROTOCOL.md, "Undo").

use alloc::vec::Vec;

use super::draft::{Draft, Writer, is_new, unwritten_entry};
use crate::{
    causality::Entry,
    limits::KEY_BYTES_MAX,
    ordered::OrderedMap,
    rows::{self, Part, Place, RowKey},
};

/// Returns whether the operations have changed a row without an entry that shows it, as the undo
/// of a first update does. A mark would not notice that.
pub(super) fn needs_sign(draft: &Draft) -> bool {
    let is_changed = !draft.removed.is_empty() || !draft.successors.refilled.is_empty();
    let is_shown = || draft.added().any(|entry| rows::is_change(&draft.unit, &entry.key));
    is_changed && !is_shown() && !draft.siblings(&draft.unit).is_empty()
}

/// Removes the notes whose copies are gone. Returns those for the new copies of other members'
/// entries, as far as readers are shown their authors, and the sign if one is needed.
pub(super) fn finish(draft: &mut Draft, row: &RowKey, writer: &Writer<'_>, needs_sign: bool) -> Vec<Entry> {
    let has_earlier_head = draft.siblings(row.head()).iter().any(|head| !is_new(head));
    let is_replaced = |sign: &Entry| needs_sign && sign.dot.author.member() == writer.author.member();
    for note in core::mem::take(&mut draft.notes) {
        let mut entries = draft.entries.iter().chain(&draft.hidden);
        let is_needed = match note.hlc {
            rows::SIGN_TIME => has_earlier_head && !is_replaced(&note),
            _ => entries.any(|entry| rows::applies(&note, entry)),
        };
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
    let note = |hlc, member, expires| {
        let (key, value) = rows::note_for(row, hlc, member);
        Entry {
            expires,
            ..unwritten_entry(key, value.into(), hlc)
        }
    };
    let copies = draft.added().filter(is_shown);
    let mut notes =
        Vec::from_iter(copies.filter_map(|copy| Some(note(copy.hlc, members.remove(&copy.hlc)?, copy.expires))));
    if let Some(head) = draft.entries.first().filter(|_| needs_sign) {
        notes.push(note(rows::SIGN_TIME, writer.author.member(), head.expires));
    }
    notes.retain(|note| note.key.len() <= KEY_BYTES_MAX);
    notes
}
