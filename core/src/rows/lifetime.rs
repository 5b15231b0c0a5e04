//! A row expires as a whole, with the last of its heads (PROTOCOL.md, "Reading a row").
//!
//! Each entry carries the expiry that its writer knew. A concurrent insert may bring a later one.

use alloc::vec::Vec;

use super::{RowKey, entries::live_entries, entries_of};
use crate::{
    causality::Entry,
    id::Dot,
    ordered::OrderedSet,
    store::{FileEntry, Store},
    time::Timestamp,
};

/// Takes the entries that have expired at a time out of those of a row, and returns them. An entry
/// that only the row keeps alive gets the row's expiry.
pub(crate) fn take_expired(row: &RowKey, entries: &mut Vec<Entry>, time: Timestamp) -> Vec<Entry> {
    let is_over = |entry: &Entry, time| entry.expires.is_some_and(|at| at <= time);
    if !entries.iter().any(|entry| is_over(entry, time)) {
        return Vec::new();
    }
    let heads = &entries[..entries.partition_point(|entry| entry.key == *row.head())];
    if heads.is_empty() {
        return entries.extract_if(.., |entry| is_over(entry, time)).collect();
    } else if heads.iter().all(|head| is_over(head, time)) {
        return core::mem::take(entries);
    }
    // The row began with the earliest insert that is linked to the present by overlapping lives.
    // Entries that had expired by then belong to an earlier row of the same id.
    let mut by_expiry: Vec<_> = heads
        .iter()
        .map(|head| (head.expires.is_none(), head.expires, head.hlc))
        .collect();
    by_expiry.sort_unstable();
    let mut began = time;
    for (_, expires, hlc) in by_expiry.iter().rev() {
        if expires.is_none_or(|at| at > began) {
            began = began.min(hlc.timestamp());
        }
    }
    let expired = entries.extract_if(.., |entry| is_over(entry, began)).collect();
    for entry in entries.iter_mut().filter(|entry| is_over(entry, time)) {
        entry.expires = by_expiry.last().and_then(|(_, expires, _)| *expires);
    }
    expired
}

/// Returns the dots of about `count` entries of keys and rows that have expired at a time.
pub(crate) fn expired_dots(store: &Store, time: Timestamp, count: usize) -> Vec<Dot> {
    let mut dots = Vec::new();
    let mut rows = OrderedSet::new();
    for entry in store.expiring_until(time) {
        match RowKey::of(&entry.key.into()) {
            _ if dots.len() >= count => break,
            None => dots.push(entry.dot),
            Some(row) if rows.insert(row.clone()) => {
                let expired = take_expired(&row, &mut live_entries(store, &row), time);
                dots.extend(expired.iter().map(|entry| entry.dot));
            }
            Some(_) => {}
        }
    }
    dots
}

/// Iterates over the references that have not expired, by the ids of their files.
pub fn unexpired_files(store: &Store) -> impl Iterator<Item = FileEntry<'_>> {
    let is_in_row = |dot: Dot| {
        let row = store.key_of(&dot).and_then(|key| RowKey::of(&key.into()));
        row.is_some_and(|row| entries_of(store, &row).iter().any(|entry| entry.dot == dot))
    };
    store
        .files()
        .filter(move |entry| !entry.is_expired || is_in_row(entry.dot))
}
