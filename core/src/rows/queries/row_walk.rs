//! Groups the entries of a collection into its rows, without copying them.

use alloc::{boxed::Box, vec::Vec};

use crate::{
    causality::{Dots, Entry, Kind, LentEntry},
    rows::{RowKey, take_expired},
    time::Timestamp,
};

/// The entries of the first batch, and the most of a later one. Most walks read one row or a page.
const BATCH_FIRST: usize = 4;
const BATCH_MAX: usize = 256;

/// Appends up to so many further entries to a list.
pub(super) type Fetch<'a> = Box<dyn FnMut(&mut Vec<LentEntry<'a>>, usize) + 'a>;

/// A lending iterator over rows. That includes rows without a head.
pub(super) struct RowWalk<'a> {
    fetch_entries: Fetch<'a>,
    /// The length of the collection's prefix.
    id_at: usize,
    is_reverse: bool,
    /// The entries that were fetched, of which the first `lent` are done.
    batch: Vec<LentEntry<'a>>,
    lent: usize,
}

/// The live entries of a row: by key, and the winner of each key first.
#[derive(Clone, Copy)]
pub(super) struct LentRow<'a, 'r> {
    /// The key of its head, which it may lack.
    pub(super) head: &'a str,
    pub(super) id: &'a str,
    pub(super) entries: &'r [LentEntry<'a>],
}

impl<'a> RowWalk<'a> {
    /// Takes entries whose keys all have the prefix of the collection.
    pub(super) fn new(fetch_entries: Fetch<'a>, collection: &str, is_reverse: bool) -> Self {
        Self {
            fetch_entries,
            id_at: collection.len() + 2,
            is_reverse,
            batch: Vec::new(),
            lent: 0,
        }
    }

    pub(super) fn next_row(&mut self) -> Option<LentRow<'a, '_>> {
        loop {
            if self.lent == self.batch.len() && !self.fetch() {
                return None;
            }
            let key: &'a str = self.batch[self.lent].key;
            let id_length = key.as_bytes()[self.id_at..].iter().position(|byte| *byte == 0);
            let head = id_length.map_or(key, |length| &key[..self.id_at + length]);
            let mut count = 1;
            while (self.lent + count < self.batch.len() || self.fetch())
                && is_in_row(self.batch[self.lent + count].key.as_bytes(), head.as_bytes())
            {
                count += 1;
            }
            let row = self.lent..self.lent + count;
            self.lent += count;
            if self.is_reverse {
                self.batch[row.clone()].reverse();
            }
            // A key with an empty id belongs to no row.
            if head.len() > self.id_at {
                let (id, entries) = (&head[self.id_at..], &self.batch[row]);
                return Some(LentRow { head, id, entries });
            }
        }
    }

    /// Replaces the entries that are done by further ones. Returns whether there were any.
    #[inline(never)]
    fn fetch(&mut self) -> bool {
        let count = (2 * self.batch.len()).clamp(BATCH_FIRST, BATCH_MAX);
        self.batch.drain(..core::mem::take(&mut self.lent));
        let kept = self.batch.len();
        self.batch.reserve(count);
        (self.fetch_entries)(&mut self.batch, count);
        // Values lie scattered. In this short loop the processor waits for many at once.
        let mut touched = 0;
        for entry in &self.batch[kept..] {
            let value = entry.value.loaded().map_or(&[][..], |value| value);
            for byte in [value.first(), value.get(64), value.get(128), value.last()] {
                touched ^= byte.unwrap_or(&0);
            }
        }
        core::hint::black_box(touched);
        self.batch.len() > kept
    }
}

impl LentRow<'_, '_> {
    /// Copies the entries that have not expired at a time, as `entries_of` does.
    pub(super) fn to_entries(self, hidden_until: Timestamp) -> (RowKey, Vec<Entry>) {
        let key = RowKey::of_head(self.head);
        let mut entries = Vec::from_iter(self.entries.iter().map(|entry| Entry {
            dot: entry.dot,
            key: entry.key.into(),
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

#[inline(always)]
fn is_in_row(key: &[u8], head: &[u8]) -> bool {
    key.get(head.len()).is_none_or(|separator| *separator == 0)
        && key.get(..head.len()).is_some_and(|start| are_equal(start, head))
}

/// Compares by words, from the end, where neighbouring ids differ. Wasm's `memcmp` goes by bytes.
#[inline(always)]
pub(super) fn are_equal(mut one: &[u8], mut other: &[u8]) -> bool {
    let word = |bytes: &[u8; 8]| u64::from_ne_bytes(*bytes);
    let Some((first, other_first)) = one.first_chunk().zip(other.first_chunk()) else {
        return one == other;
    };
    while let Some(((rest, last), (other_rest, other_last))) = one.split_last_chunk().zip(other.split_last_chunk()) {
        if word(last) != word(other_last) {
            return false;
        }
        one = rest;
        other = other_rest;
    }
    one.len() == other.len() && word(first) == word(other_first)
}
