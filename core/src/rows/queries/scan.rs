//! Answers a query without an index, in steps.

use alloc::{string::String, vec::Vec};

use super::{
    Page, Query, StoredRows,
    projection::{Cost, Outcome},
    selector::Selector,
    tally::Tally,
};
use crate::rows::{ValueSource, entries_of};

/// About the most work in one step; see [`Cost`]. That takes some milliseconds.
pub(super) const STEP_WORK: usize = 24 * 1024;

/// About the bytes of a segment, and the most that one step loads.
pub(super) const SEGMENT_BYTES: usize = 512 * 1024;

/// About the bytes that a search reads in the time of one entry.
const SEARCHED_BYTES_PER_WORK: usize = 256;

/// The work of finding the first key of a range.
const SEEK_WORK: usize = 8;

/// A scan of all rows that a query may select. A change voids only the tally of its segment, so a
/// scan survives changes between its steps, and a live count costs one segment for each change.
#[derive(Debug)]
pub(super) struct Scan {
    pub(super) query: Query,
    /// They ascend, and do not overlap.
    segments: Vec<Segment>,
    /// The work of the next step. It doubles while changes keep the scan from ending.
    step_work: usize,
    /// The bytes of the segments that changes have voided since the last answer.
    voided_bytes: usize,
    /// The bytes of all segments that have a tally.
    tallied_bytes: usize,
}

/// The rows between two keys.
#[derive(Debug)]
struct Segment {
    from: String,
    until: String,
    /// With the bytes of its rows. `None` until they are read, and after a change.
    tally: Option<(Tally, usize)>,
}

impl Cost {
    /// Returns whether a step has to end.
    pub(super) fn ends_step(self) -> bool {
        self.time() >= STEP_WORK || self.has_loaded && self.bytes >= SEGMENT_BYTES
    }

    /// Returns the work with that of a search, which no index would save.
    fn time(self) -> usize {
        self.work + self.searched / SEARCHED_BYTES_PER_WORK
    }
}

impl Scan {
    pub(super) fn new(query: Query) -> Self {
        let segments = query.key_ranges().into_iter();
        let segments = segments.map(|(from, until)| Segment {
            from,
            until,
            tally: None,
        });
        Self {
            segments: segments.collect(),
            query,
            step_work: STEP_WORK,
            voided_bytes: 0,
            tallied_bytes: 0,
        }
    }

    pub(super) fn on_changed(&mut self, key: &str) {
        let at = self.segments.partition_point(|segment| *segment.until <= *key);
        let segment = self.segments.get_mut(at).filter(|segment| *segment.from <= *key);
        if let Some((_, bytes)) = segment.and_then(|segment| segment.tally.take()) {
            self.tallied_bytes -= bytes;
            self.voided_bytes = self.voided_bytes.saturating_add(bytes);
        }
    }

    /// Does one step, and adds its work to `spent`. Returns the page if that was the last.
    pub(super) fn step(&mut self, store: StoredRows<'_>, source: ValueSource<'_>, spent: &mut usize) -> Option<Page> {
        let mut selector = Selector::new(&self.query, store.hidden_until(), store.texts);
        let is_one_range = self.segments.is_sorted_by(|one, next| one.until == next.from);
        let store = if is_one_range && selector.reads_values() {
            store
        } else {
            store.without_pages()
        };
        let mut seeks = 0;
        let mut at = 0;
        while let Some(found) = self.segments[at..].iter().position(|segment| segment.tally.is_none()) {
            at += found;
            let cost = selector.cost();
            let has_loaded_enough = cost.has_loaded && cost.bytes >= SEGMENT_BYTES;
            if cost.time() + seeks * SEEK_WORK >= self.step_work || has_loaded_enough || seeks > 0 && store.is_waiting()
            {
                *spent += cost.work;
                // Changes have voided more than a whole scan.
                if self.voided_bytes > self.tallied_bytes.max(SEGMENT_BYTES) {
                    self.step_work = self.step_work.saturating_mul(2);
                    self.voided_bytes = 0;
                }
                return None;
            }
            seeks += 1;
            let Some(rest) = self.segments[at].read(store, &self.query, &mut selector, source) else {
                *spent += cost.work;
                return None;
            };
            self.tallied_bytes += selector.cost().bytes - cost.bytes;
            if let Some(rest) = rest {
                self.segments.insert(at + 1, rest);
            }
        }
        *spent += selector.cost().work;
        self.step_work = STEP_WORK;
        self.voided_bytes = 0;
        let mut total = Tally::new(&self.query);
        let tallies = self.segments.iter().filter_map(|segment| segment.tally.as_ref());
        tallies.for_each(|(tally, _)| total.absorb(tally));
        let page = total.finish(&self.query);
        total.read_rows(&self.query, page, &|row| entries_of(&store, row), source)
    }
}

impl Segment {
    /// Tallies its first rows, and returns a segment for the others. `None` if values or pages
    /// are pending.
    fn read<'a>(
        &mut self,
        store: StoredRows<'a>,
        query: &Query,
        selector: &mut Selector<'a>,
        source: ValueSource<'_>,
    ) -> Option<Option<Self>> {
        let mut rows = store.between(&query.collection, (&self.from, &self.until), false);
        let mut tally = Tally::new(query);
        let bytes_before = selector.cost().bytes;
        let mut is_complete = true;
        let mut rest = None;
        while let Some(row) = rows.next_row() {
            let bytes = selector.cost().bytes - bytes_before;
            if bytes >= SEGMENT_BYTES || store.wants_pages(row, &self.until) {
                is_complete &= bytes > 0;
                rest = Some(String::from(row.head));
                break;
            }
            // All pending values of the segment are requested at once.
            is_complete &= tally.add(query, selector, row, source) != Outcome::Pending;
        }
        is_complete.then_some(())?;
        tally.best.trim();
        self.tally = Some((tally, selector.cost().bytes - bytes_before));
        Some(rest.map(|from| Self {
            until: core::mem::replace(&mut self.until, from.clone()),
            from,
            tally: None,
        }))
    }
}
