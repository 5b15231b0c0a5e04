//! Builds the maps of an index in bulk: each step sorts its rows into a run, and later steps merge
//! the runs. So steps are short, and the memory stays near two copies of the index.

use alloc::{
    collections::{BinaryHeap, binary_heap::PeekMut},
    string::String,
    vec::Vec,
};
use core::{cmp::Ordering, mem};

use super::{
    Column, StoredRows,
    packed_map::{Appender, Drain, PackedMap},
    positions::Positions,
    projection::Outcome,
    scan::STEP_WORK,
    selector::Selector,
};
use crate::{
    ordered::OrderedMap,
    rows::{RowKey, Unreadable, ValueSource, collection_prefix},
    wire::bytes::Writer as _,
};

/// The work of sorting or merging a row, in the units of a step.
const ROW_WORK: usize = 2;

/// The contents of an index.
#[derive(Debug, Default)]
pub(super) struct IndexedRows {
    /// The positions. The value is the offset of the id in the position, as a varint.
    pub(super) by_position: PackedMap,
    /// The sort keys of each id, by which the position of a changed row is found.
    pub(super) by_id: PackedMap,
    pub(super) unreadable: OrderedMap<RowKey, Unreadable>,
}

#[derive(Debug)]
pub(super) struct IndexBuilder {
    /// The first key of the rows that are not read yet, if there are any.
    unread: Option<String>,
    by_id: Appender,
    runs: BinaryHeap<Run>,
    by_position: Appender,
    unreadable: OrderedMap<RowKey, Unreadable>,
}

/// Sorted positions, at the first one that is not merged yet. The least of those ranks highest.
#[derive(Debug)]
struct Run(Drain);

impl IndexBuilder {
    pub(super) fn new(collection: &str) -> Self {
        Self {
            unread: Some(collection_prefix(collection)),
            by_id: Appender::default(),
            runs: BinaryHeap::new(),
            by_position: Appender::default(),
            unreadable: OrderedMap::new(),
        }
    }

    /// Returns whether the row with this key has been read, so that its change has to be noted.
    pub(super) fn has_read(&self, key: &str) -> bool {
        self.unread.as_deref().is_none_or(|unread| key < unread)
    }

    /// Does one step, and returns the maps after the last. If values are pending it changes
    /// nothing, so that the next call needs the same values.
    pub(super) fn step(
        &mut self,
        store: StoredRows<'_>,
        collection: &str,
        columns: &[Column],
        source: ValueSource<'_>,
    ) -> Option<IndexedRows> {
        let spent = self.read_run(store, collection, columns, source)?;
        for _ in 0..STEP_WORK.saturating_sub(spent) / ROW_WORK {
            let Some(mut first) = self.runs.peek_mut() else { break };
            self.by_position.push(&first.0.key, first.0.value());
            if !first.0.advance() {
                PeekMut::pop(first);
            }
        }
        self.runs.is_empty().then(|| IndexedRows {
            by_position: mem::take(&mut self.by_position).finish(),
            by_id: mem::take(&mut self.by_id).finish(),
            unreadable: mem::take(&mut self.unreadable),
        })
    }

    /// Reads the next rows, if there are any. Returns its work if all are read now.
    fn read_run(
        &mut self,
        store: StoredRows<'_>,
        collection: &str,
        columns: &[Column],
        source: ValueSource<'_>,
    ) -> Option<usize> {
        let Some(from) = &self.unread else { return Some(0) };
        let until = ["\0", collection, "\x01"].concat();
        let mut rows = store.between(collection, (from, &until), false);
        let mut selector = Selector::sorting(columns, store.hidden_until());
        let mut positions = Positions::new(usize::MAX, false);
        let (mut unreadable, mut unread) = (Vec::new(), None);
        let mut is_complete = true;
        let work = |selector: &Selector<'_>, positions: &Positions| selector.cost().work + ROW_WORK * positions.len();
        while let Some(row) = rows.next_row() {
            if selector.cost().ends_step() || work(&selector, &positions) >= STEP_WORK || store.wants_pages(row, &until)
            {
                unread = Some(row.head.into());
                break;
            }
            match selector.read(row, source) {
                Outcome::Read => {
                    let (position, id_at) = selector.position(row.id);
                    positions.offer(position, id_at);
                }
                Outcome::Absent => {}
                Outcome::Pending => is_complete = false,
                Outcome::Unreadable(problem) => unreadable.push((RowKey::of_head(row.head), problem)),
            }
        }
        is_complete.then_some(())?;
        self.unreadable.extend(unreadable);
        self.unread = unread;
        let spent = work(&selector, &positions);
        self.add_run(positions);
        self.unread.is_none().then_some(spent)
    }

    /// Takes positions in the order of their ids.
    fn add_run(&mut self, mut positions: Positions) {
        for (position, id_at) in positions.iter() {
            self.by_id.push(&position[id_at..], &position[..id_at]);
        }
        positions.sort_after(0);
        let (mut run, mut offset) = (Appender::default(), Vec::new());
        for (position, id_at) in positions.iter() {
            offset.clear();
            offset.varint(id_at as u64);
            run.push(position, &offset);
        }
        let mut run = Drain::new(run.finish());
        if run.advance() {
            self.runs.push(Run(run));
        }
    }
}

impl Ord for Run {
    fn cmp(&self, other: &Self) -> Ordering {
        other.0.key.cmp(&self.0.key)
    }
}

impl PartialOrd for Run {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Run {
    fn eq(&self, other: &Self) -> bool {
        self.0.key == other.0.key
    }
}

impl Eq for Run {}
