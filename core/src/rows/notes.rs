//! Notes: the authors of the entries that an undo or a restore has copied (PROTOCOL.md, "Undo").
//!
//! ```text
//! ·collection·id··a timestamp     the member that has written the originals
//! ```
//!
//! A note applies to the entries with its timestamp and the author of its dot. One with the
//! timestamp 0 applies to none: it is the *sign* of a change that has only removed entries.

use alloc::vec::Vec;

use super::RowKey;
use crate::{
    causality::{Entry, Key, Succession, Value},
    id::MemberId,
    time::Hlc,
};

/// Follows the key of the head in that of a note. The timestamp after it keeps notes apart.
const KIND: &str = "\0\0a";

/// The timestamp of a sign. It is no later than any entry, so no reader shows it as the row's time.
pub(crate) const SIGN_TIME: Hlc = Hlc(0);

/// Returns whether a key of a row is that of its signs.
#[inline(always)]
pub(super) fn is_sign(head: &str, key: &str) -> bool {
    matches!(key.as_bytes().get(head.len()..), Some(b"\0\0a0"))
}

/// Returns whether a key of a row holds more than a shorter copy of other entries. Any member may
/// write such copies at any time.
pub(crate) fn is_change(head: &str, key: &str) -> bool {
    let is_rest = |rest: &str| rest.split_once('\0').is_some_and(|(_, part)| part == "o");
    Succession::of(key).is_none() && !key.get(head.len() + 1..).is_some_and(is_rest)
}

/// Returns the key and the value of a note for the copies with a timestamp, given the member that
/// wrote their originals.
pub(crate) fn note_for(row: &RowKey, hlc: Hlc, member: MemberId) -> (Key, Value) {
    let key = alloc::format!("{}{KIND}{:x}", row.head(), hlc.0);
    // A CBOR string of eight bytes.
    (key.into(), [&[0x48][..], &member.0].concat().into())
}

pub(crate) fn is_note(row: &RowKey, entry: &Entry) -> bool {
    entry.key[row.head().len()..].starts_with(KIND)
}

/// Returns the notes among the entries of a row.
pub(super) fn notes_in<'a>(row: &RowKey, entries: &'a [Entry]) -> &'a [Entry] {
    let entries = &entries[entries.partition_point(|entry| entry.key[row.head().len()..] < *KIND)..];
    &entries[..entries.partition_point(|entry| is_note(row, entry))]
}

/// Returns the member that has written an entry, or its original.
pub(crate) fn author_of(entry: &Entry, notes: &[Entry]) -> MemberId {
    let note = notes.iter().find(|note| applies(note, entry));
    let noted = note.and_then(|note| note.value.loaded()?.get(1..)?.try_into().ok());
    noted.map_or_else(|| entry.dot.author.member(), MemberId)
}

/// Returns whether a note is about an entry.
pub(crate) fn applies(note: &Entry, entry: &Entry) -> bool {
    note.hlc == entry.hlc && note.dot.author == entry.dot.author
}

/// Takes the notes out of the entries of a backup's row, and puts their members into the dots.
pub(crate) fn take_notes(row: &RowKey, entries: &mut Vec<Entry>) {
    let notes = Vec::from_iter(entries.extract_if(.., |entry| is_note(row, entry)));
    for entry in entries.iter_mut().filter(|_| !notes.is_empty()) {
        entry.dot.author = entry.dot.author.with_member(author_of(entry, &notes));
    }
}
