//! Lends a scan the values that were evicted, from a run of pages that the caller has read.
//!
//! Loading them one by one would hash each, and merge each row. A page has its own checksum.

use alloc::{boxed::Box, string::String, vec::Vec};
use core::{cell::OnceCell, ops::Deref};

use super::row_walk::{LentRow, RowWalk};
use crate::{
    causality::{Entry, LentEntry},
    limits::INLINE_BYTES_MAX,
    rows::SearchTexts,
    store::{Scan, Store},
};

/// The entries of some adjacent pages, and the keys whose pages a query wants next.
#[derive(Default, Debug)]
pub struct ReadAhead {
    /// The keys that the pages cover.
    from: String,
    until: String,
    /// By key, and the winner of each key first.
    entries: Vec<Entry>,
    wanted: OnceCell<(String, String)>,
}

/// The entries that a query reads.
#[derive(Clone, Copy, Debug)]
pub struct StoredRows<'a> {
    /// Their store.
    pub store: &'a Store,
    /// `None` if the caller cannot read pages. Each evicted value is then loaded by itself.
    pub ahead: Option<&'a ReadAhead>,
    /// Needed for a search.
    pub texts: Option<&'a SearchTexts>,
}

impl ReadAhead {
    /// Returns the range of keys whose first pages the last step has ended for, if it has. Drops
    /// the earlier pages then.
    pub fn take_wanted(&mut self) -> Option<(String, String)> {
        let (from, until) = self.wanted.take()?;
        self.entries.clear();
        self.from.clone_from(&from);
        self.until.clone_from(&from);
        Some((from, until))
    }

    /// Adds the sorted entries of the next page, which covers the keys before `until`.
    pub fn push(&mut self, mut entries: Vec<Entry>, until: &str) {
        entries.retain(|entry| *self.until <= *entry.key && *entry.key < *until);
        self.entries.append(&mut entries);
        self.until = until.into();
    }

    /// Gives an entry its value, if it is evicted. `next` is where the search begins.
    #[inline(never)]
    fn complete<'a>(&'a self, entry: &mut LentEntry<'a>, next: &mut usize) {
        if self.entries.get(*next).is_none_or(|stored| stored.dot != entry.dot) {
            if entry.value.loaded().is_some() {
                return;
            }
            let first = self.entries.partition_point(|stored| *stored.key < *entry.key);
            let mut siblings = self.entries[first..]
                .iter()
                .take_while(|stored| stored.key == *entry.key);
            let Some(rank) = siblings.position(|stored| stored.dot == entry.dot) else {
                return;
            };
            *next = first + rank;
        }
        let stored = &self.entries[*next].value;
        *next += 1;
        // An entry may have become hollow since its page was read.
        if entry.value.loaded().is_none() && stored.len() == entry.value.len() {
            entry.value = stored;
        }
    }
}

impl<'a> StoredRows<'a> {
    /// Returns the rows of a collection between two of its keys.
    pub(super) fn between(self, collection: &str, (from, until): (&str, &str), reverse: bool) -> RowWalk<'a> {
        let scan = Scan {
            gte: Some(from),
            lt: Some(until),
            reverse,
            ..Scan::default()
        };
        let ahead = self.ahead.filter(|ahead| !ahead.entries.is_empty());
        let mut next = 0;
        let mut lender = self.store.lend(&scan);
        let fetch = move |list: &mut Vec<_>, count| {
            let kept = list.len();
            lender.lend_to(list, count);
            if let Some(ahead) = ahead {
                list[kept..]
                    .iter_mut()
                    .for_each(|entry| ahead.complete(entry, &mut next));
            }
        };
        RowWalk::new(Box::new(fetch), collection, reverse)
    }

    /// Returns the same rows, for a query that reads few or scattered ones.
    pub(super) fn without_pages(self) -> Self {
        Self { ahead: None, ..self }
    }

    /// Returns whether a step has to end before this row, and then asks for the pages up to
    /// `until`.
    #[inline(always)]
    pub(super) fn wants_pages(self, row: LentRow<'_, '_>, until: &str) -> bool {
        let is_in_page =
            |entry: &LentEntry<'_>| entry.value.loaded().is_none() && entry.value.len() <= INLINE_BYTES_MAX;
        let Some(ahead) = self.ahead.filter(|_| row.entries.iter().any(is_in_page)) else {
            return false;
        };
        // If the pages of this row were read, they lack the value, or the row is longer than they.
        let is_covered = |entry: &LentEntry<'_>| *ahead.from < *row.head && *entry.key < *ahead.until;
        let is_wanted = row.head != ahead.from && !row.entries.last().is_some_and(is_covered);
        if is_wanted {
            ahead.wanted.get_or_init(|| (row.head.into(), until.into()));
        }
        is_wanted
    }

    /// Returns whether the step has to end, because it has asked for pages.
    pub(super) fn is_waiting(self) -> bool {
        self.ahead.is_some_and(|ahead| ahead.wanted.get().is_some())
    }
}

impl<'a> From<&'a Store> for StoredRows<'a> {
    fn from(store: &'a Store) -> Self {
        Self {
            store,
            ahead: None,
            texts: None,
        }
    }
}

impl Deref for StoredRows<'_> {
    type Target = Store;

    fn deref(&self) -> &Store {
        self.store
    }
}
