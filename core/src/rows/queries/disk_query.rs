//! Answers a query from the entries of a disk, while its store is not loaded.

use alloc::{boxed::Box, string::String, vec::Vec};

use super::{Page, Query, Selection, projection::Outcome, row_walk::RowWalk, selector::Selector, tally::Tally};
use crate::{
    causality::Entry,
    ordered::{OrderedMap, OrderedSet},
    rows::{Loaded, RowKey, ValueSource},
    time::Timestamp,
};

/// A query that is given the entries of its range in order. It keeps those of its best rows.
#[derive(Debug)]
pub struct DiskQuery {
    query: Query,
    hidden_until: Timestamp,
    tally: Tally,
    /// The entries of the last row, which may continue.
    unfinished: Vec<Entry>,
    kept: OrderedMap<RowKey, Vec<Entry>>,
    /// The page without its rows, after the last entry.
    result: Option<Page>,
}

impl DiskQuery {
    /// Returns `None` if only the loaded store can answer the query.
    pub fn new(query: Query, hidden_until: Timestamp) -> Option<Self> {
        let is_served = matches!(
            query.selection,
            Selection::Rows | Selection::Count | Selection::Groups(_)
        );
        // An offset would keep the entries of all rows before it.
        (is_served && !query.is_declared && query.offset == 0 && query.search().is_none()).then(|| Self {
            tally: Tally::new(&query),
            query,
            hidden_until,
            unfinished: Vec::new(),
            kept: OrderedMap::new(),
            result: None,
        })
    }

    /// Returns the first key that it needs, and the first one after those. `None` if it needs none.
    pub fn range(&self) -> Option<(String, String)> {
        let ranges = self.query.key_ranges();
        Some((ranges.first()?.0.clone(), ranges.last()?.1.clone()))
    }

    /// Returns whether later entries cannot change the page.
    pub fn has_enough(&self) -> bool {
        self.query.is_walk() && !self.query.reverse && self.tally.best.len() > self.query.page_rows()
    }

    /// Takes the next entries: by key, and the winner of each key first. Returns `None` if a value
    /// that it has to test is not among them.
    pub fn push(&mut self, entries: Vec<Entry>, are_last: bool) -> Option<()> {
        let mut all = core::mem::take(&mut self.unfinished);
        all.extend(entries);
        if let Some(last) = all
            .last()
            .and_then(|entry| RowKey::of(&entry.key))
            .filter(|_| !are_last)
        {
            self.unfinished = all.split_off(all.partition_point(|entry| entry.key < *last.head()));
        }
        let mut entries = all.iter().map(Entry::lend);
        let fetch = move |list: &mut Vec<_>, count| list.extend(entries.by_ref().take(count));
        let mut rows = RowWalk::new(Box::new(fetch), &self.query.collection, false);
        let mut selector = Selector::new(&self.query, self.hidden_until, None);
        while let Some(row) = rows.next_row() {
            match self
                .tally
                .add(&self.query, &mut selector, row, &mut |_| Loaded::Pending)
            {
                Outcome::Pending => return None,
                Outcome::Read if self.query.selection == Selection::Rows => {
                    self.kept.extend([row.to_entries(self.hidden_until)])
                }
                _ => {}
            }
        }
        if self.kept.len() > self.tally.best.len() {
            let best = OrderedSet::from_iter(self.tally.best.iter().map(|(position, id_at)| &position[id_at..]));
            self.kept.retain(|row, _| best.contains(row.id().as_bytes()));
        }
        Some(())
    }

    /// Returns the page, after the last entries. `None` if values are pending.
    pub fn page(&mut self, source: ValueSource<'_>) -> Option<Page> {
        let page = self.result.get_or_insert_with(|| self.tally.finish(&self.query));
        let entries_of = |row: &RowKey| self.kept.get(row).cloned().unwrap_or_default();
        self.tally.read_rows(&self.query, page.clone(), &entries_of, source)
    }
}
