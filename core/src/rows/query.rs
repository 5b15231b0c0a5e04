//! Queries of rows, and the pages that answer them.

use alloc::{string::String, vec::Vec};

use super::{
    Row, RowKey, Unreadable, ValueSource, collection_prefix,
    entries::{load, rows_in},
    stored_size,
};
use crate::{
    causality::{Entry, Key, Value},
    limits::KEY_BYTES_MAX,
    store::{Scan, Store},
};

/// The most rows and about the most bytes in a page. A caller decodes one in some milliseconds.
const PAGE_ROWS_MAX: usize = 1_000;
const PAGE_BYTES_MAX: usize = 1024 * 1024;

/// The most rows that are visited for a page. It matters in a search for conflicts.
const PAGE_VISITS_MAX: usize = 8_000;

/// Some ranges of the rows of a collection.
///
/// The *position* of a row is the [sort key](super::write_sort_key) of each column, followed by its
/// id. No position contains a first byte 255, so `[255]` is an upper bound of all. In this type and
/// in a [`Page`], a position lacks the prefix by which its row was selected.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Query {
    /// The name of the collection.
    pub collection: Key,
    /// The fields by which the rows are sorted before their ids.
    pub columns: Vec<Column>,
    /// The alternatives for the sort keys of the first columns. The rows of all are merged in the
    /// order of the rest of their positions. Without columns, there is only the empty one.
    pub prefixes: Vec<Vec<u8>>,
    /// The parts between `from` and `until` that are read: the first position of each, and the
    /// first one after it. They ascend, and do not overlap.
    pub ranges: Vec<(Vec<u8>, Vec<u8>)>,
    /// The first position of the range.
    pub from: Vec<u8>,
    /// The first position after the range.
    pub until: Vec<u8>,
    /// Whether to go from the last row to the first.
    pub reverse: bool,
    /// The most rows to return. A page may have fewer although there are more.
    pub limit: usize,
    /// The kind of result.
    pub selection: Selection,
    /// Whether the index is kept for as long as the replica is open.
    pub is_declared: bool,
}

/// A field of an index.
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
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Selection {
    /// The rows.
    Rows,
    /// Their number.
    Count,
    /// The rows with conflicts, also deleted ones. The query must have no columns.
    Conflicts,
}

/// The first rows of a query, all read at one moment.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Page {
    /// The rows. Unreadable ones may lie outside the range, because their position is unknown.
    pub rows: Vec<(RowKey, Result<Row, Unreadable>)>,
    /// The last position that the page covers, unless it reaches the end of the range.
    pub last: Option<Vec<u8>>,
    /// The result of [`Selection::Count`].
    pub count: usize,
}

/// A row that a page may contain: its key, its entries and its position.
pub(super) type Visit = (RowKey, Vec<Entry>, Vec<u8>);

impl Query {
    /// Returns a query of all rows of a collection in the order of their ids.
    pub fn all(collection: &str) -> Self {
        Self {
            collection: collection.into(),
            columns: Vec::new(),
            prefixes: [Vec::new()].into(),
            ranges: [(Vec::new(), [u8::MAX].into())].into(),
            from: Vec::new(),
            until: [u8::MAX].into(),
            reverse: false,
            limit: usize::MAX,
            selection: Selection::Rows,
            is_declared: false,
        }
    }

    /// Returns the parts of the ranges between `from` and `until`, in the order of reading.
    pub(super) fn bounds(&self) -> Vec<(&[u8], &[u8])> {
        let clipped = self
            .ranges
            .iter()
            .map(|(from, until)| (&from.max(&self.from)[..], &until.min(&self.until)[..]));
        let mut bounds = Vec::from_iter(clipped.filter(|(from, until)| from < until));
        if self.reverse {
            bounds.reverse();
        }
        bounds
    }

    /// Reads a page in the order of the ids, which needs no index. `None` if values are pending.
    pub(super) fn scan(&self, store: &Store, source: ValueSource<'_>) -> Option<Page> {
        let prefix = collection_prefix(&self.collection);
        // The position after an id ends with 0. The key after all keys of its row ends with 1.
        let key_at = |position: &[u8]| match position {
            [u8::MAX, ..] => None,
            [id @ .., 0] => Some([&prefix[..], &String::from_utf8_lossy(id), "\x01"].concat()),
            // The end of a prefix. No id contains the byte 255, and none is this long.
            [id @ .., u8::MAX] => Some(
                [
                    &prefix[..],
                    &String::from_utf8_lossy(id),
                    &"\u{10ffff}".repeat(KEY_BYTES_MAX / 4),
                ]
                .concat(),
            ),
            id => Some([&prefix[..], &String::from_utf8_lossy(id)].concat()),
        };
        let rows = self.bounds().into_iter().flat_map(|(from, until)| {
            let (from, until) = (key_at(from), key_at(until));
            let scan = Scan {
                prefix: &prefix,
                gte: from.as_deref(),
                lt: until.as_deref(),
                reverse: self.reverse,
                ..Scan::default()
            };
            rows_in(store, &scan)
        });
        let mut rows = rows.map(|(key, entries)| {
            let position = key.id().into();
            (key, entries, position)
        });
        self.read_page(&mut rows, source)
    }

    /// Reads rows until the page is full. `None` if values are pending.
    pub(super) fn read_page(&self, rows: &mut dyn Iterator<Item = Visit>, source: ValueSource<'_>) -> Option<Page> {
        let mut page = Page::default();
        let (mut count, mut bytes, mut is_complete) = (0, 0_usize, true);
        let mut last = None;
        for (visits, (key, mut entries, position)) in rows.enumerate() {
            if count >= self.limit.clamp(1, PAGE_ROWS_MAX) || bytes >= PAGE_BYTES_MAX || visits >= PAGE_VISITS_MAX {
                page.last = last;
                break;
            }
            last = Some(position);
            if !self.may_select(&key, &entries) {
                continue;
            }
            count += 1;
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

    /// Returns whether a row may be selected, as far as that is known without its values.
    fn may_select(&self, key: &RowKey, entries: &[Entry]) -> bool {
        let exists = key.exists(entries);
        match self.selection {
            // Any entry beside a head may be in conflict with an initial value.
            Selection::Conflicts => !exists || entries.len() > 1,
            Selection::Rows | Selection::Count => exists,
        }
    }
}
