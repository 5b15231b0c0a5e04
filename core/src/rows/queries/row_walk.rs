//! Groups the entries of a collection into its rows, without copying them.

use alloc::vec::Vec;

use crate::{
    causality::{Dots, Entry, Kind, LentEntry},
    rows::{RowKey, take_expired},
    store::{Scan, Store},
    time::Timestamp,
};

/// A lending iterator over rows. That includes rows without a head.
pub(super) struct RowWalk<'a, I> {
    entries: I,
    /// The first entry of the next row.
    next: Option<LentEntry<'a>>,
    /// The length of the collection's prefix.
    id_at: usize,
    is_reverse: bool,
    row: Vec<LentEntry<'a>>,
}

/// The live entries of a row: by key, and the winner of each key first.
#[derive(Clone, Copy)]
pub(super) struct LentRow<'a, 'r> {
    /// The key of its head, which it may lack.
    pub(super) head: &'a str,
    pub(super) id: &'a str,
    pub(super) entries: &'r [LentEntry<'a>],
}

/// Returns the rows of a collection between two of its keys.
pub(super) fn rows_between<'a>(
    store: &'a Store,
    collection: &str,
    (from, until): (&str, &str),
    reverse: bool,
) -> RowWalk<'a, impl Iterator<Item = LentEntry<'a>> + use<'a>> {
    let scan = Scan {
        gte: Some(from),
        lt: Some(until),
        reverse,
        ..Scan::default()
    };
    RowWalk::new(store.lend(&scan), collection, reverse)
}

impl<'a, I: Iterator<Item = LentEntry<'a>>> RowWalk<'a, I> {
    /// Takes entries whose keys all have the prefix of the collection.
    pub(super) fn new(mut entries: I, collection: &str, is_reverse: bool) -> Self {
        Self {
            next: entries.next(),
            entries,
            id_at: collection.len() + 2,
            is_reverse,
            row: Vec::new(),
        }
    }

    pub(super) fn next_row(&mut self) -> Option<LentRow<'a, '_>> {
        loop {
            let first = self.next.take()?;
            let key: &'a str = first.key;
            let id_length = key.as_bytes()[self.id_at..].iter().position(|byte| *byte == 0);
            let head = id_length.map_or(key, |length| &key[..self.id_at + length]);
            self.row.clear();
            self.row.push(first);
            for entry in &mut self.entries {
                if !is_in_row(entry.key.as_bytes(), head.as_bytes()) {
                    self.next = Some(entry);
                    break;
                }
                self.row.push(entry);
            }
            if self.is_reverse && self.row.len() > 1 {
                // The keys have come backwards, but the siblings of each key have not.
                self.row.reverse();
                let keys = self.row.chunk_by_mut(|one, other| one.key == other.key);
                keys.for_each(<[LentEntry<'_>]>::reverse);
            }
            // A key with an empty id belongs to no row.
            if head.len() > self.id_at {
                let (id, entries) = (&head[self.id_at..], &self.row[..]);
                return Some(LentRow { head, id, entries });
            }
        }
    }
}

impl LentRow<'_, '_> {
    /// Copies the entries that have not expired at a time, as `entries_of` does.
    pub(super) fn to_entries(self, hidden_until: Timestamp) -> (RowKey, Vec<Entry>) {
        let key = RowKey::of_head(self.head);
        let mut entries = Vec::from_iter(self.entries.iter().map(|entry| Entry {
            dot: entry.dot,
            key: entry.key.clone(),
            value: entry.value.clone(),
            kind: Kind::Value,
            expires: entry.expires,
            hlc: entry.hlc,
            removes: Dots::default(),
            deferred: false,
        }));
        take_expired(&key, &mut entries, hidden_until);
        (key, entries)
    }
}

fn is_in_row(key: &[u8], head: &[u8]) -> bool {
    // Neighbouring ids mostly differ at their ends.
    key.get(head.len()).is_none_or(|separator| *separator == 0)
        && key.get(head.len() - 1) == head.last()
        && key.starts_with(head)
}
