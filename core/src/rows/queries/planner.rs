//! Chooses how to answer each query, and owns the scans and indexes of a replica.

use alloc::vec::Vec;
use core::time::Duration;

use super::{
    Column, Page, Query, Selection, StoredRows,
    index::{Answer, Index},
    plan::Plan,
    scan::Scan,
    walk::walk,
};
use crate::{causality::Key, rows::ValueSource, store::Change, time::Timestamp};

/// An index is built for a second query of its columns once the first has read about the whole
/// store. A query that is merely repeated keeps its scan, until changes have cost it this many.
const SCANS_BEFORE_INDEX: usize = 2;

/// The least work that a query counts as. Otherwise nothing would build the index of a few rows.
const QUERY_WORK: usize = 16;

/// An index that is not declared, or a scan, is dropped for another if it was not used for so long.
const IDLE_TIMEOUT: Duration = Duration::from_mins(1);

/// The most indexes, scans and debts, each. An index takes about 40 bytes for a row with a short
/// id.
const CACHED_MAX: usize = 64;

/// A scan that keeps more rows than this of each segment is dropped after its answer.
const KEPT_ROWS_MAX: usize = 128;

/// Answers the queries of a replica.
#[derive(Debug, Default)]
pub struct QueryPlanner {
    indexes: Cache<Index>,
    scans: Cache<Scan>,
    debts: Cache<Debt>,
}

/// The work that queries have done for lack of an index.
#[derive(Debug)]
struct Debt {
    collection: Key,
    columns: Vec<Column>,
    work: usize,
}

/// The one that was used last is at the end.
#[derive(Debug)]
struct Cache<T>(Vec<Cached<T>>);

#[derive(Debug)]
struct Cached<T> {
    item: T,
    used_at: Timestamp,
    is_declared: bool,
    /// Whether its last query has no answer yet.
    is_awaited: bool,
}

impl QueryPlanner {
    /// Answers a query. Returns `None` if values or pages are pending, if it needs another step, or
    /// if there is no room for its state yet. Then call it again, after other tasks have had their
    /// turn.
    pub fn query(
        &mut self,
        store: StoredRows<'_>,
        query: &Query,
        source: ValueSource<'_>,
        now: Timestamp,
    ) -> Option<Page> {
        let Some(plan) = Plan::of(query) else {
            return self.query_without_index(store, query, source, now, &mut 0);
        };
        let is_for = |collection: &Key, columns: &[Column]| *collection == query.collection && columns == plan.columns;
        let index = self.indexes.find(|index| is_for(&index.collection, &index.columns));
        let debt = self.debts.find(|debt| is_for(&debt.collection, &debt.columns));
        let owed = debt.map_or(0, |at| self.debts.0.remove(at).item.work);
        let has_scan = self.scans.find(|scan| scan.query == *query).is_some();
        // A scan has kept its result, or the index has handed the query over.
        let uses_index = match index {
            Some(_) => {
                !has_scan || plan.is_exact && query.offset == 0 && !matches!(query.selection, Selection::Groups(_))
            }
            None => {
                let scans = if has_scan { SCANS_BEFORE_INDEX } else { 1 };
                query.is_declared || owed > 0 && owed >= scans * store.totals().row_keys
            }
        };
        if !uses_index {
            let mut work = owed + if has_scan { 0 } else { QUERY_WORK };
            let page = self.query_without_index(store, query, source, now, &mut work);
            if index.is_none() {
                let debt = || Debt {
                    collection: query.collection.clone(),
                    columns: plan.columns.clone(),
                    work,
                };
                self.debts.get(None, debt, now);
            }
            return page;
        }
        let new = || Index::new(query.collection.clone(), plan.columns.clone());
        let Some(index) = self.indexes.get(index, new, now) else {
            return self
                .query_without_index(store, query, source, now, &mut 0)
                .filter(|_| !query.is_declared);
        };
        index.is_declared |= query.is_declared;
        let answer = index.item.answer(store, query, &plan, source);
        index.is_awaited = matches!(answer, Answer::Later);
        match answer {
            Answer::Page(page) => {
                self.scans.0.retain(|scan| !has_scan || scan.item.query != *query);
                Some(page)
            }
            Answer::Later => None,
            Answer::Scan => self.query_without_index(store, query, source, now, &mut 0),
        }
    }

    /// Notes the rows that a step has changed.
    pub fn on_changes(&mut self, changes: &[Change]) {
        let is_in = |key: &Key, collection: &str| {
            let rest = key.strip_prefix('\0').and_then(|rest| rest.strip_prefix(collection));
            rest.is_some_and(|rest| rest.starts_with('\0'))
        };
        for Cached { item: index, .. } in &mut self.indexes.0 {
            for change in changes {
                if is_in(&change.key, &index.collection) {
                    index.on_changed(&change.key);
                }
            }
        }
        for Cached { item: scan, .. } in &mut self.scans.0 {
            changes.iter().for_each(|change| scan.on_changed(&change.key));
        }
    }

    fn query_without_index(
        &mut self,
        store: StoredRows<'_>,
        query: &Query,
        source: ValueSource<'_>,
        now: Timestamp,
        spent: &mut usize,
    ) -> Option<Page> {
        if query.is_walk() {
            return walk(query, store, source, spent);
        }
        let found = self.scans.find(|scan| scan.query == *query);
        let scan = self.scans.get(found, || Scan::new(query.clone()), now)?;
        let page = scan.item.step(store, source, spent);
        scan.is_awaited = page.is_none();
        let is_large =
            query.selection == Selection::Rows && query.offset.saturating_add(query.page_rows()) > KEPT_ROWS_MAX;
        if page.is_some() && is_large {
            self.scans.0.pop();
        }
        page
    }
}

impl<T> Cache<T> {
    fn find(&self, is_wanted: impl Fn(&T) -> bool) -> Option<usize> {
        self.0.iter().rposition(|cached| is_wanted(&cached.item))
    }

    /// Marks the item that was found as used, or adds a new one. Returns `None` if there is no
    /// room.
    ///
    /// One that a query waits for is not dropped: with more queries than room, each would otherwise
    /// drop the work of another, for ever.
    fn get(&mut self, found: Option<usize>, new: impl FnOnce() -> T, now: Timestamp) -> Option<&mut Cached<T>> {
        let is_recent = |cached: &Cached<T>| cached.used_at + IDLE_TIMEOUT > now;
        let mut cached = match found {
            Some(at) => self.0.remove(at),
            None => {
                self.0.retain(|cached| cached.is_declared || is_recent(cached));
                if self.0.len() >= CACHED_MAX {
                    let unused = self
                        .0
                        .iter()
                        .position(|cached| !(cached.is_awaited && is_recent(cached)))?;
                    self.0.remove(unused);
                }
                Cached {
                    item: new(),
                    used_at: now,
                    is_declared: false,
                    is_awaited: false,
                }
            }
        };
        cached.used_at = now;
        Some(self.0.push_mut(cached))
    }
}

impl<T> Default for Cache<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}
