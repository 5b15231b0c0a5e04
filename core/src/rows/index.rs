//! Indexes: the rows of a collection, sorted by some of their fields.
//!
//! An index is a cache in memory. A change only marks its row as dirty, and the next query reads
//! the dirty rows again. So an index that nobody asks costs next to no time.

use alloc::{string::ToString as _, vec::Vec};
use core::time::Duration;

use super::{
    Column, Fields, Page, Place, Query, ROW_BYTES_MAX, Row, RowKey, Selection, Unreadable, ValueSource, cbor,
    collection_prefix,
    entries::{load, rows_in},
    entries_of,
    packed_map::PackedMap,
    stored_size, write_sort_key,
};
use crate::{
    causality::{Entry, Key, counter, is_reserved},
    ordered::{OrderedMap, OrderedSet},
    store::{Change, Scan, Store},
    time::Timestamp,
    wire::bytes::{Reader, Writer as _},
};

/// About how many bytes of rows are indexed in one step. That takes some milliseconds.
const STEP_BYTES: usize = 256 * 1024;

/// With more dirty rows than this, an index is built anew. It bounds their memory, and the time in
/// which one commit marks them.
const DIRTY_ROWS_MAX: usize = 20_000;

/// An index that is not declared, and was not used for this long, is dropped when another is built.
const IDLE_TIMEOUT: Duration = Duration::from_mins(1);

/// The most indexes. Each takes about 40 bytes for a row with a short id.
const INDEXES_MAX: usize = 64;

/// How many unreadable rows of an index a page names.
const UNREADABLE_REPORTED_MAX: usize = 16;

/// The indexes of a replica.
#[derive(Debug, Default)]
pub struct Indexes {
    /// The one that was used last is at the end.
    indexes: Vec<Index>,
}

impl Indexes {
    /// Answers a query. Returns `None` if values are pending, if the index needs another step to
    /// be up to date, or if there is no room for it yet. Then call it again, after other tasks have
    /// had their turn.
    pub fn query(&mut self, store: &Store, query: &Query, source: ValueSource<'_>, now: Timestamp) -> Option<Page> {
        if query.columns.is_empty() && query.selection != Selection::Count {
            return query.scan(store, source);
        }
        let is_wanted = |index: &Index| index.collection == query.collection && index.columns == query.columns;
        let mut index = match self.indexes.iter().position(is_wanted) {
            Some(at) => self.indexes.remove(at),
            None if self.make_room(now) => Index::new(query.collection.clone(), query.columns.clone()),
            None => return None,
        };
        index.used_at = now;
        index.is_declared |= query.is_declared;
        let page = index.update(store, source).then(|| index.page(store, query, source));
        let page = page.flatten();
        index.is_awaited = page.is_none();
        self.indexes.push(index);
        page
    }

    /// Marks the rows that a step has changed.
    pub fn on_changes(&mut self, changes: &[Change]) {
        if self.indexes.is_empty() {
            return;
        }
        let changes = changes.iter().filter(|change| is_reserved(&change.key));
        for change in changes {
            self.indexes.iter_mut().for_each(|index| index.mark_dirty(&change.key));
        }
    }

    /// Returns whether there is room for another index. One that a query waits for is not dropped:
    /// with more queries than indexes, each would otherwise drop the work of another, for ever.
    fn make_room(&mut self, now: Timestamp) -> bool {
        let is_recent = |index: &Index| index.used_at + IDLE_TIMEOUT > now;
        self.indexes.retain(|index| index.is_declared || is_recent(index));
        if self.indexes.len() < INDEXES_MAX {
            return true;
        }
        let unused = self
            .indexes
            .iter()
            .position(|index| !(index.is_awaited && is_recent(index)));
        unused.map(|at| self.indexes.remove(at)).is_some()
    }
}

#[derive(Debug)]
struct Index {
    collection: Key,
    columns: Vec<Column>,
    /// The prefix of the collection's keys.
    prefix: Key,
    rows: IndexedRows,
    is_declared: bool,
    /// Whether its last query has no answer yet.
    is_awaited: bool,
    used_at: Timestamp,
}

#[derive(Debug, Default)]
struct IndexedRows {
    /// The positions. The value is the offset of the id in the position, as a varint.
    by_position: PackedMap,
    /// The sort keys of each id, by which the position of a changed row is found.
    by_id: PackedMap,
    unreadable: OrderedMap<RowKey, Unreadable>,
    dirty: OrderedSet<RowKey>,
    progress: Progress,
}

/// How far an index is built.
#[derive(PartialEq, Eq, Debug, Default)]
enum Progress {
    #[default]
    Empty,
    Upto(RowKey),
    Complete,
}

impl Index {
    fn new(collection: Key, columns: Vec<Column>) -> Self {
        Self {
            prefix: collection_prefix(&collection).into(),
            collection,
            columns,
            rows: IndexedRows::default(),
            is_declared: false,
            is_awaited: false,
            used_at: Timestamp::default(),
        }
    }

    fn mark_dirty(&mut self, key: &Key) {
        if self.rows.progress == Progress::Empty || !key.starts_with(self.prefix.as_str()) {
            return;
        }
        self.rows.dirty.extend(RowKey::of(key));
        if self.rows.dirty.len() > DIRTY_ROWS_MAX {
            self.rows = IndexedRows::default();
        }
    }

    /// Does one step of building, or of reading dirty rows. Returns whether the index is up to
    /// date. If values are pending it changes nothing, so that the next call needs the same values.
    fn update(&mut self, store: &Store, source: ValueSource<'_>) -> bool {
        if self.rows.progress != Progress::Complete {
            let from = match &self.rows.progress {
                Progress::Upto(row) => Some(row.end()),
                _ => None,
            };
            let scan = Scan {
                prefix: &self.prefix,
                gte: from.as_deref(),
                ..Scan::default()
            };
            let (step, is_last) = take_step(&mut rows_in(store, &scan));
            let last = step.last().filter(|_| !is_last).map(|(row, _)| row.clone());
            if self.place_all(step, source) {
                self.rows.progress = last.map_or(Progress::Complete, Progress::Upto);
            }
            if self.rows.progress != Progress::Complete {
                return false;
            }
        }
        let (step, _) = take_step(&mut self.rows.dirty.iter().map(|row| (row.clone(), entries_of(store, row))));
        self.place_all(step, source);
        self.rows.dirty.is_empty()
    }

    /// Moves rows to their present positions. Returns `false` if values are pending.
    fn place_all(&mut self, mut step: Vec<(RowKey, Vec<Entry>)>, source: ValueSource<'_>) -> bool {
        let mut is_complete = true;
        for (row, entries) in &mut step {
            // Only merging tells whether such a row is too large, and so is not counted.
            let may_be_too_large = stored_size(&*entries) > ROW_BYTES_MAX;
            let is_indexed = |entry: &Entry| match row.place(&entry.key) {
                _ if may_be_too_large => row.update_of(&entry.key).is_none(),
                // The successor of a head has no field in its key.
                Place::Head | Place::Unknown => !self.columns.is_empty(),
                Place::Field(name, _) => self.columns.iter().any(|column| column.field == *name),
            };
            is_complete &= load(entries, is_indexed, source);
        }
        if is_complete {
            step.iter().for_each(|(row, entries)| self.place(row, entries));
        }
        is_complete
    }

    fn place(&mut self, row: &RowKey, entries: &[Entry]) {
        let rows = &mut self.rows;
        let id = row.id().as_bytes();
        rows.dirty.remove(row);
        rows.unreadable.remove(row);
        let sort_keys = row.exists(entries).then(|| sort_keys(&self.columns, row, entries));
        let sort_keys = sort_keys.transpose().unwrap_or_else(|problem| {
            rows.unreadable.insert(row.clone(), problem);
            None
        });
        if let Some(former) = rows.by_id.set(id, sort_keys.as_deref()) {
            rows.by_position.set(&[&former, id].concat(), None);
        }
        if let Some(sort_keys) = sort_keys {
            let mut id_offset = Vec::new();
            id_offset.varint(sort_keys.len() as u64);
            rows.by_position.set(&[&sort_keys, id].concat(), Some(&id_offset));
        }
    }

    fn page(&self, store: &Store, query: &Query, source: ValueSource<'_>) -> Option<Page> {
        let by_position = &self.rows.by_position;
        let bounds = query.bounds();
        let under = |prefix: &Vec<u8>| {
            Vec::from_iter(
                bounds
                    .iter()
                    .map(|(from, until)| [from, until].map(|bound| [prefix, *bound].concat())),
            )
        };
        let ranges = Vec::from_iter(query.prefixes.iter().map(under));
        if query.selection == Selection::Count {
            let counts = ranges
                .iter()
                .flatten()
                .map(|[from, until]| by_position.rank(until) - by_position.rank(from));
            return Some(Page {
                count: counts.sum(),
                ..Page::default()
            });
        }
        let mut cursors = Vec::from_iter(ranges.iter().zip(&query.prefixes).map(|(ranges, prefix)| {
            let pairs = ranges.iter().flat_map(|[from, until]| {
                let mut range = by_position.range(from, until);
                core::iter::from_fn(move || if query.reverse { range.next_back() } else { range.next() })
            });
            (pairs.peekable(), prefix.len())
        }));
        // A merge of the rows under all prefixes, which are few.
        let mut rows = core::iter::from_fn(|| {
            let mut first: Option<(usize, &[u8])> = None;
            for (at, (pairs, skipped)) in cursors.iter_mut().enumerate() {
                let next = pairs.peek().map(|(position, _)| (at, &position[*skipped..]));
                first = next
                    .filter(|next| first.is_none_or(|first| (next.1 < first.1) != query.reverse))
                    .or(first);
            }
            let at = first?.0;
            let (pairs, skipped) = &mut cursors[at];
            Some((pairs.next()?, *skipped))
        })
        .filter_map(|((position, id_offset), skipped)| {
            let id_offset = Reader::new(&id_offset).varint().ok()?;
            let id = str::from_utf8(&position[id_offset as usize..]).ok()?;
            let row = RowKey::new(&self.collection, id)?;
            let entries = entries_of(store, &row);
            Some((row, entries, position[skipped..].into()))
        });
        let mut page = query.read_page(&mut rows, source)?;
        let unreadable = self.rows.unreadable.iter().take(UNREADABLE_REPORTED_MAX);
        page.rows
            .extend(unreadable.map(|(row, problem)| (row.clone(), Err(*problem))));
        Some(page)
    }
}

/// Takes the rows of one step. Also returns whether they are the last.
fn take_step(rows: &mut dyn Iterator<Item = (RowKey, Vec<Entry>)>) -> (Vec<(RowKey, Vec<Entry>)>, bool) {
    let (mut step, mut bytes) = (Vec::new(), 0_usize);
    while bytes < STEP_BYTES {
        let Some((row, entries)) = rows.next() else {
            return (step, true);
        };
        bytes = bytes
            .saturating_add(stored_size(&entries))
            .saturating_add(row.head().len());
        step.push((row, entries));
    }
    (step, false)
}

/// Returns the position of a row without its id.
fn sort_keys(columns: &[Column], row: &RowKey, entries: &[Entry]) -> Result<Vec<u8>, Unreadable> {
    if stored_size(entries) > ROW_BYTES_MAX {
        Row::merge(row, entries)?;
    }
    let fields = Fields::new(row, entries);
    let latest = || fields.latest().ok_or(Unreadable::Malformed);
    let mut keys = Vec::with_capacity(64);
    for Column {
        field,
        default,
        is_descending,
    } in columns
    {
        let value = match field.as_str() {
            "id" => Some(cbor::encode_text(row.id()).into()),
            "updatedAt" => Some(counter::encode(latest()?.hlc.timestamp().0 as i64).to_vec().into()),
            "updatedBy" => Some(cbor::encode_text(&fields.author_of(latest()?).to_string()).into()),
            name => fields.get(name).values()?.into_iter().next().map(|(value, _)| value),
        };
        let start = keys.len();
        write_sort_key(value.as_deref().or(default.as_deref()), &mut keys);
        if *is_descending {
            keys[start..].iter_mut().for_each(|byte| *byte = !*byte);
        }
    }
    Ok(keys)
}
