//! An index: the rows of a collection, sorted by some of their fields.
//!
//! It is a cache in memory. A change only marks its row as dirty, and the next query reads the
//! dirty rows again. So an index that nobody asks costs next to no time.

use alloc::vec::Vec;

use super::{
    Column, Page, Query, Selection, StoredRows,
    index_builder::{IndexBuilder, IndexedRows},
    plan::Plan,
    projection::Outcome,
    query::UNREADABLE_REPORTED_MAX,
    selector::Selector,
    tally::Tally,
};
use crate::{
    causality::Key,
    ordered::OrderedSet,
    rows::{RowKey, ValueSource, entries_of},
    wire::bytes::{Reader, Writer as _},
};

/// With more dirty rows than this, an index is built anew. It bounds their memory, and the time in
/// which one commit marks them.
const DIRTY_ROWS_MAX: usize = 20_000;

/// The most rows that one step finds by their ids. That takes some milliseconds.
const LOOKUPS_MAX: usize = 2_048;

#[derive(Debug)]
pub(super) struct Index {
    pub(super) collection: Key,
    pub(super) columns: Vec<Column>,
    state: State,
    dirty: OrderedSet<RowKey>,
}

#[derive(Debug)]
enum State {
    Building(IndexBuilder),
    Built(IndexedRows),
}

/// The result of one step of a query.
pub(super) enum Answer {
    Page(Page),
    /// It needs another step, or pending values.
    Later,
    /// Too many rows of its ranges would have to be tested, so a scan is faster.
    Scan,
}

/// A row of an index, and its position without the prefix.
type Found = (RowKey, Vec<u8>);

impl Index {
    pub(super) fn new(collection: Key, columns: Vec<Column>) -> Self {
        Self {
            state: State::Building(IndexBuilder::new(&collection)),
            collection,
            columns,
            dirty: OrderedSet::new(),
        }
    }

    /// Takes a changed key of its collection.
    pub(super) fn on_changed(&mut self, key: &Key) {
        if matches!(&self.state, State::Building(builder) if !builder.has_read(key)) {
            return;
        }
        self.dirty.extend(RowKey::of(key));
        if self.dirty.len() > DIRTY_ROWS_MAX {
            self.state = State::Building(IndexBuilder::new(&self.collection));
            self.dirty.clear();
        }
    }

    pub(super) fn answer(
        &mut self,
        store: StoredRows<'_>,
        query: &Query,
        plan: &Plan,
        source: ValueSource<'_>,
    ) -> Answer {
        if let State::Building(builder) = &mut self.state
            && let Some(rows) = builder.step(store, &self.collection, &self.columns, source)
        {
            self.state = State::Built(rows);
        }
        self.read_dirty(store, source);
        match &self.state {
            State::Built(rows) if self.dirty.is_empty() => rows.answer(store, query, plan, source),
            _ => Answer::Later,
        }
    }

    /// Moves some dirty rows to their present positions. If values are pending it changes nothing,
    /// so that the next call needs the same values.
    fn read_dirty(&mut self, store: StoredRows<'_>, source: ValueSource<'_>) {
        let State::Built(rows) = &mut self.state else { return };
        let mut selector = Selector::sorting(&self.columns, store.hidden_until());
        let mut step = Vec::new();
        for key in self.dirty.iter().take(LOOKUPS_MAX) {
            let mut walk = store.between(&self.collection, (key.head(), &key.end()), false);
            let outcome = walk
                .next_row()
                .map_or(Outcome::Absent, |row| selector.read(row, source));
            let sort_keys = (outcome == Outcome::Read).then(|| selector.position("").0.to_vec());
            step.push((key.clone(), outcome, sort_keys));
            if selector.cost().ends_step() {
                break;
            }
        }
        if step.iter().all(|(_, outcome, _)| *outcome != Outcome::Pending) {
            for (key, outcome, sort_keys) in step {
                self.dirty.remove(&key);
                rows.place(key, outcome, sort_keys.as_deref());
            }
        }
    }
}

impl IndexedRows {
    fn place(&mut self, row: RowKey, outcome: Outcome, sort_keys: Option<&[u8]>) {
        let id = row.id().as_bytes();
        let former = self.by_id.set(id, sort_keys);
        if former.as_deref() != sort_keys {
            if let Some(former) = former {
                self.by_position.set(&[&former, id].concat(), None);
            }
            if let Some(sort_keys) = sort_keys {
                let mut id_offset = Vec::new();
                id_offset.varint(sort_keys.len() as u64);
                self.by_position.set(&[sort_keys, id].concat(), Some(&id_offset));
            }
        }
        match outcome {
            Outcome::Unreadable(problem) => self.unreadable.insert(row, problem),
            _ => self.unreadable.remove(&row),
        };
    }

    fn answer(&self, store: StoredRows<'_>, query: &Query, plan: &Plan, source: ValueSource<'_>) -> Answer {
        let under = |prefix: &Vec<u8>| {
            let ranges = query.clip(&plan.ranges);
            Vec::from_iter(ranges.map(|(from, until)| [from, until].map(|bound| [prefix, bound].concat())))
        };
        let mut ranges = Vec::from_iter(plan.prefixes.iter().map(under));
        let count = |ranges: &[Vec<[Vec<u8>; 2]>]| {
            let counts = ranges.iter().flatten();
            counts
                .map(|[from, until]| self.by_position.count(from, until))
                .sum::<usize>()
        };
        let is_single = matches!(&ranges[..], [only] if only.len() == 1);
        let page = match query.selection {
            Selection::Count if plan.is_exact => Some(Page {
                count: count(&ranges),
                ..Page::default()
            }),
            Selection::Rows if plan.is_exact && (query.offset == 0 || is_single) => {
                let skipped = (query.offset > 0).then(|| self.skip(&mut ranges[0][0], query));
                let skipped = skipped.flatten().map(|key| key[plan.prefixes[0].len()..].to_vec());
                let rows = self.merged(query, plan, &ranges);
                let mut visits = rows.map(|(row, position)| (row.clone(), entries_of(&store, &row), position));
                query
                    .read_page(&mut visits, source)
                    .map(|page| Page { skipped, ..page })
            }
            Selection::Rows if query.offset == 0 => {
                let mut rows = self.merged(query, plan, &ranges);
                match read_tested(store, query, &mut rows, source) {
                    // Later pages go on along the index, so that reading all of them is linear.
                    Some(page) if page.last.is_some() && page.rows.len() < query.page_rows() && !query.is_bounded() => {
                        return Answer::Scan;
                    }
                    page => page,
                }
            }
            _ if count(&ranges) > LOOKUPS_MAX => return Answer::Scan,
            _ => tally(store, query, &mut self.merged(query, plan, &ranges), source),
        };
        let Some(mut page) = page else { return Answer::Later };
        if query.selection == Selection::Rows {
            let unreadable = self.unreadable.iter().take(UNREADABLE_REPORTED_MAX);
            page.rows
                .extend(unreadable.map(|(row, problem)| (row.clone(), Err(*problem))));
        }
        Answer::Page(page)
    }

    /// Takes the rows of the offset out of a range. Returns the key of the last one.
    fn skip(&self, [from, until]: &mut [Vec<u8>; 2], query: &Query) -> Option<Vec<u8>> {
        let count = self.by_position.count(from, until);
        let skipped = query.offset.min(count);
        let rank = if query.reverse {
            count - skipped
        } else {
            skipped.checked_sub(1)?
        };
        let key = self.by_position.nth_key(from, rank).filter(|_| skipped > 0)?;
        match query.reverse {
            true => until.clone_from(&key),
            false => *from = [&key[..], &[0]].concat(),
        }
        Some(key)
    }

    /// Iterates over the rows in the ranges of all prefixes, in the order of the query.
    fn merged<'a>(
        &'a self,
        query: &'a Query,
        plan: &Plan,
        ranges: &'a [Vec<[Vec<u8>; 2]>],
    ) -> impl Iterator<Item = Found> + use<'a> {
        let next = |iterator: &mut dyn DoubleEndedIterator<Item = _>| match query.reverse {
            true => iterator.next_back(),
            false => iterator.next(),
        };
        let mut cursors = Vec::from_iter(ranges.iter().zip(&plan.prefixes).map(|(ranges, prefix)| {
            let mut pairs = ranges
                .iter()
                .flat_map(|[from, until]| self.by_position.range(from, until));
            (next(&mut pairs), pairs, prefix.len())
        }));
        core::iter::from_fn(move || {
            let mut first: Option<(usize, &[u8])> = None;
            // The prefixes are few.
            for (at, (pair, _, skipped)) in cursors.iter().enumerate() {
                let next = pair
                    .as_ref()
                    .map(|(position, _): &(Vec<u8>, _)| (at, &position[*skipped..]));
                first = next
                    .filter(|next| first.is_none_or(|first| (next.1 < first.1) != query.reverse))
                    .or(first);
            }
            let at = first?.0;
            let (pair, pairs, skipped) = &mut cursors[at];
            let (mut position, id_offset): (Vec<u8>, Vec<u8>) = core::mem::replace(pair, next(pairs))?;
            let id_offset = Reader::new(&id_offset).varint().ok()?;
            let row = RowKey::new(&query.collection, str::from_utf8(&position[id_offset as usize..]).ok()?)?;
            position.drain(..*skipped);
            Some((row, position))
        })
    }
}

/// Reads a page of the rows that pass the filter, as far as one step gets.
fn read_tested(
    store: StoredRows<'_>,
    query: &Query,
    rows: &mut dyn Iterator<Item = Found>,
    source: ValueSource<'_>,
) -> Option<Page> {
    let mut selector = Selector::new(query, store.hidden_until(), store.texts);
    let (mut visits, mut last) = (Vec::new(), None);
    let (mut is_complete, mut is_cut_short) = (true, false);
    for (lookups, (key, position)) in rows.enumerate() {
        is_cut_short = lookups >= LOOKUPS_MAX || selector.cost().ends_step();
        if is_cut_short || visits.len() > query.page_rows() {
            break;
        }
        let mut walk = store.between(&query.collection, (key.head(), &key.end()), false);
        match walk
            .next_row()
            .map_or(Outcome::Absent, |row| selector.read(row, source))
        {
            Outcome::Absent => {}
            Outcome::Pending => is_complete = false,
            Outcome::Read | Outcome::Unreadable(_) => {
                visits.push((key.clone(), entries_of(&store, &key), position.clone()))
            }
        }
        last = Some(position);
    }
    let mut page = query
        .read_page(&mut visits.into_iter(), source)
        .filter(|_| is_complete)?;
    page.last = page.last.or(last.filter(|_| is_cut_short));
    Some(page)
}

/// Answers a query from all rows of its ranges, which are few.
fn tally(
    store: StoredRows<'_>,
    query: &Query,
    rows: &mut dyn Iterator<Item = Found>,
    source: ValueSource<'_>,
) -> Option<Page> {
    let mut selector = Selector::new(query, store.hidden_until(), store.texts);
    let mut tally = Tally::new(query);
    let mut is_complete = true;
    for (key, _) in rows {
        let mut walk = store.between(&query.collection, (key.head(), &key.end()), false);
        let outcome = walk.next_row().map(|row| tally.add(query, &mut selector, row, source));
        is_complete &= outcome != Some(Outcome::Pending);
    }
    let page = is_complete.then(|| tally.finish(query))?;
    tally.read_rows(query, page, &|row| entries_of(&store, row), source)
}
