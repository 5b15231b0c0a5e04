//! A query, prepared for many rows: tests them, and reads their positions and values.

use alloc::{boxed::Box, vec::Vec};

use super::{
    Column, Condition, Filter, Query, Selection, Unseen,
    projection::{Cost, Outcome, Projected, Projection},
    row_walk::LentRow,
    write_sort_key,
};
use crate::{
    rows::{SearchTexts, ValueSource, cbor, is_change, search::Matcher},
    time::Timestamp,
};

pub(super) struct Selector<'a> {
    projection: Projection<'a>,
    test: Test<'a>,
    order: Vec<Slot<'a>>,
    /// The columns of the selection.
    selected: Vec<Slot<'a>>,
    /// The search, and its columns of strings. It is tested last, because it costs the most.
    search: Option<(Matcher<'a>, Vec<Slot<'a>>)>,
    /// A buffer for sort keys.
    key: Vec<u8>,
}

/// A [`Filter`] on the values of a projection.
enum Test<'a> {
    All(Vec<Test<'a>>),
    Any(Vec<Test<'a>>),
    Not(Box<Test<'a>>),
    Id(&'a Condition),
    Field(Slot<'a>, &'a Condition),
    Changed(&'a Unseen),
}

/// A column, and its index in a projection.
struct Slot<'a> {
    at: usize,
    column: &'a Column,
}

impl<'a> Selector<'a> {
    /// `texts` are needed if the query has a search.
    pub(super) fn new(query: &'a Query, hidden_until: Timestamp, texts: Option<&'a SearchTexts>) -> Self {
        let selected = match &query.selection {
            Selection::Groups(column) => core::slice::from_ref(column),
            Selection::Values(columns) => columns,
            Selection::Rows | Selection::Count | Selection::Conflicts => &[],
        };
        let is_sorted = query.selection == Selection::Rows || query.is_bounded();
        let mut selector = Self::sorting(if is_sorted { &query.columns } else { &[] }, hidden_until);
        selector.test = Test::new(&query.filter, &mut selector.projection);
        selector.selected = Slot::all(selected, &mut selector.projection);
        if let Some((search, texts)) = query.search().zip(texts) {
            let strings = Slot::all(&search.strings, &mut selector.projection);
            selector.search = Some((
                Matcher::new(&search.words, &search.documents, search.fold, texts),
                strings,
            ));
        }
        selector
    }

    /// Returns one that selects all rows.
    pub(super) fn sorting(columns: &'a [Column], hidden_until: Timestamp) -> Self {
        let mut projection = Projection::new(hidden_until);
        Self {
            order: Slot::all(columns, &mut projection),
            projection,
            test: Test::All(Vec::new()),
            selected: Vec::new(),
            search: None,
            key: Vec::new(),
        }
    }

    /// Reads a row. One that fails the filter is absent.
    pub(super) fn read(&mut self, row: LentRow<'a, '_>, source: ValueSource<'_>) -> Outcome {
        match self.projection.read(row, source) {
            Outcome::Read if !self.passes(row) => Outcome::Absent,
            outcome => outcome,
        }
    }

    #[inline(always)]
    fn passes(&mut self, row: LentRow<'a, '_>) -> bool {
        let Projection { values, cost, .. } = &mut self.projection;
        self.test.passes(&row, values, &mut self.key)
            && self.search.as_mut().is_none_or(|(matcher, strings)| {
                let matches = matcher.matches(row.head, &mut strings.iter().map(|slot| slot.value(values)));
                cost.searched = matcher.searched;
                matches
            })
    }

    /// Returns the position of the last row, and the offset of its id in that.
    pub(super) fn position(&mut self, id: &str) -> (&[u8], usize) {
        self.sort_keys();
        self.with_id(id)
    }

    /// Returns the position of the last row without its id.
    pub(super) fn sort_keys(&mut self) -> &[u8] {
        self.key.clear();
        for slot in &self.order {
            let start = self.key.len();
            write_sort_key(Some(slot.value(&self.projection.values)), &mut self.key);
            if slot.column.is_descending {
                self.key[start..].iter_mut().for_each(|byte| *byte = !*byte);
            }
        }
        &self.key
    }

    /// Completes [`Self::sort_keys`] to [`Self::position`].
    pub(super) fn with_id(&mut self, id: &str) -> (&[u8], usize) {
        let id_at = self.key.len();
        self.key.extend_from_slice(id.as_bytes());
        (&self.key, id_at)
    }

    /// Iterates over the last row's values of the selection's columns.
    pub(super) fn selected(&self) -> impl Iterator<Item = &[u8]> {
        self.selected.iter().map(|slot| slot.value(&self.projection.values))
    }

    /// Returns whether it needs values. A plain count does not.
    pub(super) fn reads_values(&self) -> bool {
        !self.projection.values.is_empty()
    }

    pub(super) fn cost(&self) -> Cost {
        self.projection.cost
    }
}

impl<'a> Test<'a> {
    fn new(filter: &'a Filter, projection: &mut Projection<'a>) -> Self {
        let mut all = |parts: &'a [Filter]| parts.iter().map(|part| Self::new(part, projection)).collect();
        match filter {
            Filter::All(parts) => Self::All(all(parts)),
            Filter::Any(parts) => Self::Any(all(parts)),
            Filter::Not(inner) => Self::Not(Self::new(inner, projection).into()),
            Filter::Field(column, condition) if column.field == "id" => Self::Id(condition),
            Filter::Field(column, condition) => Self::Field(Slot::new(column, projection), condition),
            Filter::Search(_) => Self::All(Vec::new()),
            Filter::Changed(unseen) => Self::Changed(unseen),
        }
    }

    fn passes(&self, row: &LentRow<'_, '_>, values: &[Projected<'_>], key: &mut Vec<u8>) -> bool {
        match self {
            Self::All(parts) => parts.iter().all(|part| part.passes(row, values, key)),
            Self::Any(parts) => parts.iter().any(|part| part.passes(row, values, key)),
            Self::Not(inner) => !inner.passes(row, values, key),
            Self::Id(condition) => condition.matches_id(row.id),
            Self::Changed(unseen) => {
                let mut entries = row.entries.iter();
                entries.any(|entry| unseen.includes(entry.dot) && is_change(row.head, entry.key))
            }
            Self::Field(slot, condition) => condition.matches(slot.value(values), key),
        }
    }
}

impl<'a> Slot<'a> {
    fn new(column: &'a Column, projection: &mut Projection<'a>) -> Self {
        let at = projection.add(&column.field);
        Self { at, column }
    }

    fn all(columns: &'a [Column], projection: &mut Projection<'a>) -> Vec<Self> {
        columns.iter().map(|column| Self::new(column, projection)).collect()
    }

    fn value<'v>(&'v self, values: &'v [Projected<'_>]) -> &'v [u8] {
        match &*values[self.at] {
            [] => self.column.default.as_deref().unwrap_or(cbor::UNDEFINED),
            value => value,
        }
    }
}
