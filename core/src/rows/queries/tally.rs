//! The result of a query for some of its rows. Tallies of different rows add up.

use alloc::vec::Vec;

use super::{
    Page, Query, Selection, positions::Positions, projection::Outcome, query::UNREADABLE_REPORTED_MAX,
    row_walk::LentRow, selector::Selector,
};
use crate::{
    causality::Entry,
    ordered::OrderedMap,
    rows::{RowKey, Unreadable, ValueSource, cbor},
};

/// It equals 0, as in a condition.
const NEGATIVE_ZERO: &[u8] = &[0xf9, 0x80, 0];

#[derive(Debug)]
pub(super) struct Tally {
    /// For a page of rows: enough to skip the offset, and to tell whether more follow.
    pub(super) best: Positions,
    count: usize,
    groups: OrderedMap<Vec<u8>, Group>,
    unreadable: Vec<(RowKey, Unreadable)>,
}

#[derive(Debug, Default)]
struct Group {
    rows: usize,
    /// The number of the last row that was counted. An array may repeat a member.
    last_row: usize,
}

impl Tally {
    pub(super) fn new(query: &Query) -> Self {
        Self {
            best: Positions::new(query.offset.saturating_add(query.page_rows() + 1), query.reverse),
            count: 0,
            groups: OrderedMap::new(),
            unreadable: Vec::new(),
        }
    }

    /// Reads a row and adds it. It is absent unless it is counted, or among the best so far.
    pub(super) fn add<'a>(
        &mut self,
        query: &Query,
        selector: &mut Selector<'a>,
        row: LentRow<'a, '_>,
        source: ValueSource<'_>,
    ) -> Outcome {
        let outcome = selector.read(row, source);
        match outcome {
            Outcome::Read if !self.add_selected(query, selector, row.id) => return Outcome::Absent,
            Outcome::Unreadable(problem) if self.unreadable.len() < UNREADABLE_REPORTED_MAX => {
                self.unreadable.push((RowKey::of_head(row.head), problem));
            }
            _ => {}
        }
        outcome
    }

    /// Adds the tally of other rows.
    pub(super) fn absorb(&mut self, other: &Self) {
        self.count += other.count;
        other
            .best
            .iter()
            .for_each(|(position, id_at)| _ = self.best.offer(position, id_at));
        for (value, group) in &other.groups {
            self.group(value).rows += group.rows;
        }
        let room = UNREADABLE_REPORTED_MAX - self.unreadable.len();
        self.unreadable.extend(other.unreadable.iter().take(room).cloned());
    }

    /// Sorts the best rows, after the last one was added. Returns the page without its rows.
    pub(super) fn finish(&mut self, query: &Query) -> Page {
        Page {
            skipped: self.best.sort_after(query.offset),
            count: self.count,
            groups: Vec::from_iter(self.groups.iter().map(|(value, group)| (value.clone(), group.rows))),
            ..Page::default()
        }
    }

    /// Adds the rows to the result of [`Self::finish`]. `None` if values are pending.
    pub(super) fn read_rows(
        &self,
        query: &Query,
        page: Page,
        entries_of: &dyn Fn(&RowKey) -> Vec<Entry>,
        source: ValueSource<'_>,
    ) -> Option<Page> {
        if query.selection != Selection::Rows {
            return Some(page);
        }
        let mut visits = self.best.iter().filter_map(|(position, id_at)| {
            let row = RowKey::new(&query.collection, str::from_utf8(&position[id_at..]).ok()?)?;
            let entries = entries_of(&row);
            Some((row, entries, position.to_vec()))
        });
        let Page { mut rows, last, .. } = query.read_page(&mut visits, source)?;
        rows.extend(
            self.unreadable
                .iter()
                .map(|(row, problem)| (row.clone(), Err(*problem))),
        );
        Some(Page { rows, last, ..page })
    }

    fn add_selected(&mut self, query: &Query, selector: &mut Selector<'_>, id: &str) -> bool {
        let (is_sorted, is_bounded) = (matches!(query.selection, Selection::Rows), query.is_bounded());
        if is_sorted || is_bounded {
            if self.best.excludes(selector.sort_keys()) {
                return false;
            }
            let (position, id_at) = selector.with_id(id);
            if is_bounded && (*position < query.from[..] || query.until[..] <= *position) {
                return false;
            } else if is_sorted {
                return self.best.offer(position, id_at);
            }
        }
        self.count += 1;
        for value in selector.selected() {
            match cbor::members(value) {
                Some(members) => members.for_each(|member| self.count_in(member)),
                None => self.count_in(value),
            }
        }
        true
    }

    fn count_in(&mut self, value: &[u8]) {
        let row = self.count;
        let group = self.group(match value {
            cbor::UNDEFINED => cbor::NULL,
            NEGATIVE_ZERO => &[0],
            other => other,
        });
        group.rows += usize::from(core::mem::replace(&mut group.last_row, row) != row);
    }

    fn group(&mut self, value: &[u8]) -> &mut Group {
        // Most values have a group already, and need no copy.
        if !self.groups.contains_key(value) {
            return self.groups.entry(value.to_vec()).or_default();
        }
        self.groups.get_mut(value).expect("it was just found")
    }
}
