//! Pages: the live entries of a range of keys.
//!
//! ```text
//! page = varint length and first key of the next page, or 0 if there is none;
//!        then a stream of live events
//! ```
//!
//! If a missing page went unnoticed, its entries would count as deleted, and other members would
//! delete them, too. Therefore each page names the first key of the next one. There may be pages
//! between the two that were split off later.

use alloc::vec::Vec;

use super::{INLINE_BYTES_MAX, commit, is_missing};
use crate::{
    causality::{Entry, EntryRef, Key},
    id::ContentHash,
    limits::KEY_BYTES_MAX,
    rows::rank_order,
    wire::{
        EventRecord, WireError,
        bytes::{Reader, Writer as _},
    },
};

/// Returns the approximate size of an entry in its page, in bytes.
pub(super) fn weight(entry: &EntryRef<'_>) -> usize {
    let value = match entry.value.len() {
        length if length > INLINE_BYTES_MAX => size_of::<ContentHash>(),
        length => length,
    };
    entry.key.len() + value + 16 + 24 * entry.removes.len()
}

pub(super) fn encode<'a>(next: Option<&str>, entries: impl Iterator<Item = EntryRef<'a>>) -> Vec<u8> {
    let (mut writer, mut out) = (commit::event_writer(), Vec::new());
    let next = next.unwrap_or_default();
    out.varint(next.len() as u64);
    out.put(next.as_bytes());
    for mut entry in entries {
        entry.deferred |= is_missing(entry.value);
        writer.live(&entry, false, &mut out);
    }
    out
}

/// Returns the first key of the next page, and the entries: by key, and the winner of each key
/// first.
pub(super) fn decode(payload: &[u8]) -> Result<(Option<Key>, Vec<Entry>), WireError> {
    let (mut reader, mut entries) = (Reader::new(payload), Vec::new());
    let next = reader.length("key", KEY_BYTES_MAX)?;
    let next = core::str::from_utf8(reader.take(next)?).map_err(|_| WireError::NotUtf8)?;
    let on_event = |event| match event {
        EventRecord::Live(mut entry) => {
            entry.deferred |= is_missing(&entry.value);
            entries.push(entry);
            Ok(())
        }
        EventRecord::Dead { .. } | EventRecord::Forgotten { .. } => Err(WireError::OutOfRange("dead event in a page")),
    };
    commit::event_reader().read(reader.rest(), |_| None, on_event)?;
    // A page has its entries in any order, and mostly the last key first.
    entries.reverse();
    if !entries.is_sorted_by(|one, next| rank_order(one, next).is_le()) {
        entries.sort_by(rank_order);
    }
    Ok(((!next.is_empty()).then(|| Key::from(next)), entries))
}
