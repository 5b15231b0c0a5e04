//! Queries of rows, and the pages that answer them.

use alloc::{string::String, vec::Vec};

use super::{Filter, KeyRange, Search, filter::everything};
use crate::{
    causality::{Entry, Key, Value},
    limits::KEY_BYTES_MAX,
    rows::{Row, RowKey, Unreadable, ValueSource, collection_prefix, entries::load, stored_size},
};

/// The most rows and about the most bytes in a page. A caller decodes one in some milliseconds.
const PAGE_ROWS_MAX: usize = 1_000;
const PAGE_BYTES_MAX: usize = 1024 * 1024;

/// How many unreadable rows a page names if their positions are unknown.
pub(super) const UNREADABLE_REPORTED_MAX: usize = 16;

/// A selection of the rows of a collection.
///
/// The *position* of a row is the [sort key](super::write_sort_key) of each column, followed by its
/// id. No position has a first byte 255, so `[255]` is an upper bound of all.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Query {
    /// The name of the collection.
    pub collection: Key,
    /// The conditions.
    pub filter: Filter,
    /// The fields by which the rows are sorted before their ids.
    pub columns: Vec<Column>,
    /// The first position of the range.
    pub from: Vec<u8>,
    /// The first position after the range.
    pub until: Vec<u8>,
    /// Whether to go from the last row to the first.
    pub reverse: bool,
    /// How many rows to skip. It applies only to [`Selection::Rows`].
    pub offset: usize,
    /// The most rows to return. A page may have fewer although there are more.
    pub limit: usize,
    /// The kind of result.
    pub selection: Selection,
    /// Whether an index of the columns is built now, and kept for as long as the replica is open.
    pub is_declared: bool,
}

/// A field that a query reads.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Column {
    /// The name of a field, or `id`, `updatedAt` or `updatedBy`.
    pub field: Key,
    /// The CBOR value of rows that lack the field.
    pub default: Option<Value>,
    /// Whether greater values come first. All bytes of the sort key are inverted then.
    pub is_descending: bool,
}

/// The kind of result that a query returns.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Selection {
    /// The rows.
    Rows,
    /// Their number.
    Count,
    /// Their number for each value of a field, or for each member of a set or an array.
    Groups(Column),
    /// Their ids and some fields, whatever the limit. The query must have no columns.
    Values(Vec<Column>),
    /// The rows with conflicts, also deleted ones. The query must have no columns and no filter.
    Conflicts,
}

/// The first rows of a query, all read at one moment.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Page {
    /// The rows. Unreadable ones may lie outside the range, because their position is unknown.
    pub rows: Vec<(RowKey, Result<Row, Unreadable>)>,
    /// The position of the last row that the offset has skipped, if any.
    pub skipped: Option<Vec<u8>>,
    /// The last position that the page covers, unless it reaches the end of the range.
    pub last: Option<Vec<u8>>,
    /// The number of rows, for [`Selection::Count`] and [`Selection::Groups`].
    pub count: usize,
    /// The groups, each with its CBOR value and its number of rows. A missing value is `null`.
    pub groups: Vec<(Vec<u8>, usize)>,
    /// For [`Selection::Values`], a CBOR array: for each row its id, and then its values. A value
    /// that is no text is a byte string with its encoding.
    pub values: Vec<u8>,
    /// How many of the searched documents lack their texts. Unless it is 0, the page is void:
    /// supply [them](crate::rows::SearchTexts::missing), and ask again.
    pub missing_texts: usize,
}

/// A row that a page may contain: its key, its entries and its position.
pub(super) type Visit = (RowKey, Vec<Entry>, Vec<u8>);

impl Column {
    /// Returns the ascending column of a field without a default.
    pub fn of(field: &str) -> Self {
        Self {
            field: field.into(),
            default: None,
            is_descending: false,
        }
    }
}

impl Query {
    /// Returns a query of all rows of a collection in the order of their ids.
    pub fn all(collection: &str) -> Self {
        let (from, until) = everything();
        Self {
            collection: collection.into(),
            filter: Filter::All(Vec::new()),
            columns: Vec::new(),
            from,
            until,
            reverse: false,
            offset: 0,
            limit: usize::MAX,
            selection: Selection::Rows,
            is_declared: false,
        }
    }

    /// Makes this the query of the page after one with this [`Page::last`].
    pub fn continue_after(&mut self, last: Vec<u8>) {
        self.offset = 0;
        match self.reverse {
            true => self.until = last,
            false => self.from = [&last[..], &[0]].concat(),
        }
    }

    /// Returns whether `from` or `until` leaves rows out.
    pub(super) fn is_bounded(&self) -> bool {
        !self.from.is_empty() || !matches!(self.until[..], [u8::MAX])
    }

    /// Returns whether its pages follow the ids, and so need no look at later rows.
    pub(super) fn is_walk(&self) -> bool {
        match self.selection {
            Selection::Rows => self.columns.is_empty() && self.offset == 0,
            Selection::Values(_) | Selection::Conflicts => true,
            Selection::Count | Selection::Groups(_) => false,
        }
    }

    pub(crate) fn search(&self) -> Option<&Search> {
        self.filter.parts().iter().find_map(|part| match part {
            Filter::Search(search) => Some(search),
            _ => None,
        })
    }

    pub(super) fn page_rows(&self) -> usize {
        self.limit.clamp(1, PAGE_ROWS_MAX)
    }

    /// Returns the parts of some ranges of positions between `from` and `until`.
    pub(super) fn clip<'a>(&'a self, ranges: &'a [KeyRange]) -> impl DoubleEndedIterator<Item = (&'a [u8], &'a [u8])> {
        let clipped = ranges
            .iter()
            .map(|(from, until)| (&from.max(&self.from)[..], &until.min(&self.until)[..]));
        clipped.filter(|(from, until)| from < until)
    }

    /// Returns the ranges of the store's keys that may have selected rows, in ascending order.
    pub(super) fn key_ranges(&self) -> Vec<(String, String)> {
        let of_ids = self.filter.parts().iter().find_map(|part| match part {
            Filter::Field(column, condition) if column.field == "id" => Some(&condition.ranges[..]),
            _ => None,
        });
        let (all, prefix) = ([everything()], collection_prefix(&self.collection));
        let ranges = of_ids.unwrap_or(&all);
        let to_keys = |(from, until): (&[u8], &[u8])| (key_at(&prefix, from), key_at(&prefix, until));
        match self.columns.is_empty() {
            true => self.clip(ranges).map(to_keys).collect(),
            false => ranges.iter().map(|(from, until)| to_keys((from, until))).collect(),
        }
    }

    /// Reads rows until the page is full. `None` if values are pending.
    pub(super) fn read_page(&self, rows: &mut dyn Iterator<Item = Visit>, source: ValueSource<'_>) -> Option<Page> {
        let mut page = Page::default();
        let (mut bytes, mut is_complete) = (0_usize, true);
        let mut last = None;
        for (count, (key, mut entries, position)) in rows.enumerate() {
            if count >= self.page_rows() || bytes >= PAGE_BYTES_MAX {
                page.last = last;
                break;
            }
            last = Some(position);
            bytes = bytes.saturating_add(stored_size(&entries));
            // All pending values of the page are requested at once.
            is_complete &= load(&mut entries, |entry| key.update_of(&entry.key).is_none(), source);
            // A delete may have left only a successor.
            let row = (is_complete && !entries.is_empty()).then(|| Row::merge(&key, &entries));
            let is_selected = |row: &Result<Row, _>| {
                self.selection != Selection::Conflicts || !row.as_ref().is_ok_and(|row| !row.has_conflict())
            };
            page.rows.extend(row.filter(is_selected).map(|row| (key, row)));
        }
        is_complete.then_some(page)
    }
}

/// Returns the first key of the rows from a position on, for an order without columns.
fn key_at(prefix: &str, position: &[u8]) -> String {
    let (id, end) = match position {
        [u8::MAX, ..] => return [&prefix[..prefix.len() - 1], "\x01"].concat(),
        // The position after an id ends with 0. The key after all keys of its row ends with 1.
        [id @ .., 0] => (id, String::from("\x01")),
        // The end of a prefix. No id contains the byte 255, and none is this long.
        [id @ .., u8::MAX] => (id, "\u{10ffff}".repeat(KEY_BYTES_MAX / 4)),
        id => (id, String::new()),
    };
    [prefix, &String::from_utf8_lossy(id), &end].concat()
}
