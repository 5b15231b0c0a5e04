//! Searches a store for the rows that have to be pruned (PROTOCOL.md, "Pruning").

use alloc::vec::Vec;

use super::{
    Part, Place, RowKey, fold, is_pruned, live_entries, notes, spells_removed_element, split_dead, stale_rests,
};
use crate::{
    causality::{Entry, EntryRef, Key, Succession, VersionVector},
    store::{Scan, Status, Store},
};

/// A step ends after so many entries, or rows that it has found. That takes some milliseconds.
const ENTRIES_PER_STEP: usize = 16_000;
const ROWS_PER_STEP: usize = 256;

/// Reading an entry of a row takes as long as skipping this many.
const READ_COST: usize = 8;

/// One pass over all rows.
#[derive(Debug)]
pub struct Sweep {
    /// The events that an earlier pass has found clean.
    clean: VersionVector,
    /// The first key that is not searched yet. `None` after the last.
    next: Option<Key>,
}

impl Sweep {
    /// Begins a pass. It skips the rows that `clean` covers: the vector before the last one.
    pub fn new(clean: VersionVector) -> Self {
        let next = Some(Key::new());
        Self { clean, next }
    }

    /// Returns the next rows that may have dead values, or `None` when all are searched.
    pub fn next_rows(&mut self, store: &Store) -> Option<Vec<RowKey>> {
        let from = self.next.take()?;
        let scan = Scan {
            prefix: "\0",
            gte: Some(&from),
            ..Scan::default()
        };
        let (mut rows, mut cost) = (Vec::new(), 0);
        let mut entries = store.entries(&scan).peekable();
        while let Some(first) = entries.next() {
            if cost >= ENTRIES_PER_STEP || rows.len() >= ROWS_PER_STEP {
                self.next = Some(first.key.into());
                break;
            }
            let Some(row) = RowKey::of(&first.key.into()) else {
                continue;
            };
            let (mut count, mut has_news) = (1, self.is_news(&first, store));
            while let Some(entry) = entries.next_if(|entry| row.contains(entry.key)) {
                count += 1;
                has_news = has_news || self.is_news(&entry, store);
            }
            // Most rows are never updated.
            let is_read = has_news && (count > 1 || first.key != row.head().as_str());
            cost += if is_read { count * READ_COST } else { count };
            // A delete has left a concurrent sign, whose key still has the id.
            if notes::is_sign(row.head(), first.key) || is_read && may_have_dead_values(&row, live_entries(store, &row))
            {
                rows.push(row);
            }
        }
        Some(rows)
    }

    /// Returns whether all rows are searched.
    pub fn is_done(&self) -> bool {
        self.next.is_none()
    }

    /// Returns whether an entry is new, or is a successor whose predecessor is gone.
    fn is_news(&self, entry: &EntryRef<'_>, store: &Store) -> bool {
        !self.clean.covers(&entry.dot)
            || Succession::of(entry.key).is_some_and(|succession| store.status(&succession.dot) != Status::Live)
    }
}

/// Returns whether a store may have entries that no reader of version 2 understands.
pub(crate) fn has_pruned_rows(store: &Store) -> bool {
    let scan = Scan {
        prefix: "\0",
        ..Scan::default()
    };
    store.entries(&scan).any(|entry| {
        let place = || RowKey::of(&entry.key.into()).map(|row| row.place(entry.key));
        entry.value.is_hollow() || is_pruned(entry.value) || matches!(place(), Some(Place::Field(_, Part::Removal(_))))
    })
}

fn may_have_dead_values(row: &RowKey, mut entries: Vec<Entry>) -> bool {
    let successors = fold(&mut entries);
    let mut dots = Vec::from_iter(entries.iter().map(|entry| entry.dot));
    dots.sort_unstable();
    let mut predecessors = successors.iter().filter_map(|entry| Succession::of(&entry.key));
    let is_evicted = |entry: &Entry| entry.value.loaded().is_none();
    let has_evicted_head = entries
        .iter()
        .any(|entry| entry.key == *row.head() && is_evicted(entry));
    let mut fields = entries.chunk_by(|one, other| row.field_of(&one.key) == row.field_of(&other.key));
    let may_hide = |of_field: &[Entry]| {
        let mut parts = of_field.iter().filter_map(|entry| match row.place(&entry.key) {
            Place::Field(_, part) => Some(part),
            _ => None,
        });
        match parts.clone().any(Part::is_of_items) {
            true => has_evicted_head || of_field.iter().any(is_evicted),
            false => has_evicted_head && parts.any(|part| part == Part::Whole),
        }
    };
    predecessors.any(|succession| dots.binary_search(&succession.dot).is_err())
        || entries.iter().any(|entry| spells_removed_element(row, entry))
        || fields.any(may_hide)
        || !stale_rests(row, &entries).is_empty()
        || !split_dead(row, &entries, |_| true).is_empty()
}
