//! The pages of a disk: which keys each of them holds, and which of them are dirty.

use alloc::vec::Vec;
use core::{mem, ops::Bound};

use super::{
    INLINE_BYTES_MAX, Sizes, is_missing, page,
    record::{Key as RecordKey, Transaction},
};
use crate::{
    budget::Budget,
    causality::{EntryRef, Key, StoredValue, Value, ValueRef},
    id::Dot,
    ordered::{OrderedMap, OrderedSet},
    store::{Scan, Store},
};

/// The pages of a disk.
#[derive(Clone, Debug)]
pub(super) struct Pages {
    sizes: Sizes,
    /// The pages by their first key. The first page has the empty key. It is the only page that may
    /// have no record yet.
    by_first_key: OrderedMap<Key, Page>,
    /// The length of all their records.
    bytes: usize,
    /// The dirty pages, sorted by the first commit that changed them.
    dirty: OrderedSet<(u64, Key)>,
    /// Values of dirty pages that are not in memory and have to be read before the pages can be
    /// written.
    pending_loads: Vec<ValueRef>,
    is_loading: bool,
    /// The values that were read for the next checkpoint. `Evicted` stands for a value that the
    /// disk has lost: its page gets only the hash and length.
    loaded: OrderedMap<Dot, StoredValue>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Page {
    /// The length of its record, without the checksum.
    bytes: usize,
    /// The first commit that has changed the page since it was written. `None` if it is clean.
    dirty_since: Option<u64>,
}

/// Dirty pages that are being written with one transaction.
struct Checkpoint<'a> {
    store: &'a Store,
    /// Values that are not in memory, and were read for this checkpoint.
    loaded: &'a OrderedMap<Dot, StoredValue>,
    /// How many bytes of pages to write.
    budget: Budget,
    transaction: &'a mut Transaction,
    /// The entries whose values are on the disk after the transaction, and were not before.
    persisted: &'a mut Vec<Dot>,
}

impl Pages {
    /// Creates the pages with these first keys and lengths, all of them clean.
    pub(super) fn new(stored: Vec<(Key, usize)>, sizes: Sizes) -> Self {
        let mut pages = Self {
            sizes,
            by_first_key: OrderedMap::new(),
            bytes: 0,
            dirty: OrderedSet::new(),
            pending_loads: Vec::new(),
            is_loading: false,
            loaded: OrderedMap::new(),
        };
        pages.set_clean(Key::new(), 0);
        for (first, bytes) in stored {
            pages.set_clean(first, bytes);
        }
        pages
    }

    /// Marks the page of a key as dirty since this commit, unless an earlier one has changed it.
    pub(super) fn mark_dirty(&mut self, key: &Key, commit: u64) {
        let page = self.by_first_key.range::<Key>(..=key).next_back();
        let (first, &page) = page.expect("the first page has the empty key");
        if page.dirty_since.is_none_or(|since| commit < since) {
            let first = first.clone();
            if let Some(since) = page.dirty_since {
                self.dirty.remove(&(since, first.clone()));
            }
            self.dirty.insert((commit, first.clone()));
            let dirty_since = Some(commit);
            self.by_first_key.insert(first, Page { dirty_since, ..page });
        }
    }

    pub(super) fn first_keys(&self) -> impl Iterator<Item = &Key> {
        self.by_first_key.keys()
    }

    /// Returns the length of all pages in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the first commit with changes that are not in the pages yet.
    pub(super) fn dirty_since(&self) -> Option<u64> {
        self.dirty.first().map(|(since, _)| *since)
    }

    /// Returns the values that must be read before dirty pages can be written.
    pub(super) fn take_loads(&mut self) -> Vec<ValueRef> {
        mem::take(&mut self.pending_loads)
    }

    /// Returns whether such values are being read. Until [`Self::supply`], no page can be written.
    pub(super) fn is_loading(&self) -> bool {
        self.is_loading
    }

    /// Takes the values that were read, with `None` for those that could not be read.
    pub(super) fn supply(&mut self, values: impl IntoIterator<Item = (ValueRef, Option<Value>)>) {
        // If no read is expected, the store was reset during the read, and the values are obsolete.
        if !mem::take(&mut self.is_loading) {
            return;
        }
        self.loaded.extend(values.into_iter().map(|(evicted, value)| {
            let value = value.map_or_else(|| StoredValue::Evicted(evicted.content_id.into()), StoredValue::from);
            (evicted.dot, value)
        }));
    }

    /// Writes dirty pages of about `bytes` bytes, those that were changed first. `persisted`
    /// collects the entries whose values were not on the disk before. Returns about how many bytes
    /// were written.
    pub(super) fn write(
        &mut self,
        store: &Store,
        bytes: usize,
        transaction: &mut Transaction,
        persisted: &mut Vec<Dot>,
    ) -> usize {
        let loaded = mem::take(&mut self.loaded);
        let mut checkpoint = Checkpoint {
            store,
            loaded: &loaded,
            budget: Budget::of(bytes),
            transaction,
            persisted,
        };
        let mut is_readable = true;
        while is_readable
            && !checkpoint.budget.is_spent()
            && let Some((since, first)) = self.dirty.pop_first()
        {
            is_readable = self.write_page(first, since, &mut checkpoint);
        }
        let written = bytes - checkpoint.budget.remaining();
        if written == 0 {
            // The page needs further values, perhaps because they were evicted during the last
            // read. Keep those that were read. Otherwise the page might never have all at once.
            self.loaded = loaded;
        }
        if !is_readable {
            self.pending_loads = self.values_to_load(store, Budget::of(bytes));
            self.is_loading = true;
        }
        written
    }

    /// Writes the entries of a page that is dirty since the commit `since`. Returns `false` if it
    /// stopped at a value that has to be read first.
    ///
    /// A page that has become too large is split from its end: the greatest keys become new pages
    /// first, and the record under `first` is replaced last. The split may take several
    /// transactions. Meanwhile the old record still has entries of keys that have moved. This is
    /// safe, because a reader ignores the entries of a page from the first key of the next page on.
    fn write_page(&mut self, first: Key, since: u64, checkpoint: &mut Checkpoint<'_>) -> bool {
        let Checkpoint { store, loaded, .. } = *checkpoint;
        let mut chunk = Chunk::default();
        // The page may hold a whole store that was just joined. So each call looks only at the
        // entries that it writes.
        for entry in self.entries(&first, store, true) {
            if needs_load(&entry, loaded) {
                self.dirty.insert((since, first));
                return false;
            }
            let entry = with_value(entry, loaded);
            if !chunk.has_room(&entry, &self.sizes) {
                let tail = chunk.split_off_tail();
                checkpoint.budget.spend(tail.bytes);
                self.put(tail.first_key(), &tail, checkpoint);
                if checkpoint.budget.is_spent() {
                    // The rest of the page has not been written, so it stays dirty since the same
                    // commit.
                    self.dirty.insert((since, first));
                    return true;
                }
            }
            chunk.push(entry);
        }
        checkpoint.budget.spend(chunk.bytes.max(1));
        // Join the small pages that follow.
        while let Some(next) = self.next_first_key(&first).filter(|_| !checkpoint.budget.is_spent()) {
            let mut joined = chunk.clone();
            let mut fits = |entry| {
                let fits = joined.entries.len() < self.sizes.page_entries / 2
                    && joined.has_room(&entry, &self.sizes)
                    && !needs_load(&entry, loaded);
                joined.push(with_value(entry, loaded));
                fits
            };
            if !self.entries(&next, store, false).all(&mut fits) {
                break;
            }
            checkpoint.budget.spend(joined.bytes.max(1));
            self.remove(&next, checkpoint.transaction);
            chunk = joined;
        }
        self.put(first, &chunk, checkpoint);
        true
    }

    fn put(&mut self, first: Key, chunk: &Chunk<'_>, checkpoint: &mut Checkpoint<'_>) {
        let next = self.next_first_key(&first);
        let is_inline = |value: &StoredValue| value.loaded().is_some() && value.len() <= INLINE_BYTES_MAX;
        let entries = chunk.entries.iter();
        let persisted = entries.filter(|entry| !entry.persisted && is_inline(entry.value));
        checkpoint.persisted.extend(persisted.map(|entry| entry.dot));
        let payload = page::encode(next.as_deref(), chunk.entries.iter().cloned());
        let bytes = payload.len();
        checkpoint.transaction.put(RecordKey::Page(&first), payload);
        self.set_clean(first, bytes);
    }

    fn set_clean(&mut self, first: Key, bytes: usize) {
        let dirty_since = None;
        let before = self.by_first_key.insert(first, Page { bytes, dirty_since });
        self.bytes = self.bytes + bytes - before.unwrap_or_default().bytes;
    }

    fn remove(&mut self, first: &Key, transaction: &mut Transaction) {
        transaction.delete(RecordKey::Page(first));
        let page = self.by_first_key.remove(first).unwrap_or_default();
        self.bytes -= page.bytes;
        if let Some(since) = page.dirty_since {
            self.dirty.remove(&(since, first.clone()));
        }
    }

    /// Returns the values that must be read before the next dirty pages can be written, for pages
    /// of about `budget` bytes.
    fn values_to_load(&self, store: &Store, mut budget: Budget) -> Vec<ValueRef> {
        let mut to_load = Vec::new();
        if store.is_fully_loaded() {
            return to_load;
        }
        // In the order in which `write_page` reads them.
        let pages = self.dirty.iter();
        for entry in pages.flat_map(|(_, first)| self.entries(first, store, true)) {
            budget.spend(page::weight(&entry));
            if needs_load(&entry, &self.loaded) {
                to_load.extend(ValueRef::of(entry.dot, entry.key, entry.value));
            }
            // At least one value, so that the next call gets further.
            if budget.is_spent() && !to_load.is_empty() {
                break;
            }
        }
        to_load
    }

    /// Iterates over the live entries that belong to a page.
    fn entries<'a>(
        &self,
        first: &Key,
        store: &'a Store,
        reverse: bool,
    ) -> impl Iterator<Item = EntryRef<'a>> + use<'a> {
        let end = self.next_first_key(first);
        store.entries(&Scan {
            gte: Some(first),
            lt: end.as_deref(),
            reverse,
            ..Scan::default()
        })
    }

    /// Returns the first key of the next page.
    fn next_first_key(&self, first: &Key) -> Option<Key> {
        let after = (Bound::Excluded(first), Bound::Unbounded);
        let next = self.by_first_key.range::<Key>(after).next();
        next.map(|(next, _)| next.clone())
    }
}

/// Returns whether the page of an entry cannot be written yet, because the value of the entry has
/// to be read first.
fn needs_load(entry: &EntryRef<'_>, loaded: &OrderedMap<Dot, StoredValue>) -> bool {
    is_missing(entry.value) && !entry.deferred && !loaded.contains_key(&entry.dot)
}

/// Returns the entry with its value, if the value was read.
fn with_value<'a>(entry: EntryRef<'a>, loaded: &'a OrderedMap<Dot, StoredValue>) -> EntryRef<'a> {
    let value = match entry.value {
        StoredValue::Loaded(_) => entry.value,
        StoredValue::Evicted(_) => loaded.get(&entry.dot).unwrap_or(entry.value),
    };
    EntryRef { value, ..entry }
}

/// The entries for a page, in descending order of their keys.
#[derive(Clone, Debug, Default)]
struct Chunk<'a> {
    entries: Vec<EntryRef<'a>>,
    bytes: usize,
}

impl<'a> Chunk<'a> {
    /// Returns whether an entry fits. Entries of the same key always stay together.
    fn has_room(&self, entry: &EntryRef<'_>, sizes: &Sizes) -> bool {
        let same_key = |last: &EntryRef<'_>| last.key == entry.key;
        self.entries.last().is_none_or(same_key)
            || self.entries.len() < sizes.page_entries && self.bytes + page::weight(entry) <= sizes.page_bytes
    }

    fn push(&mut self, entry: EntryRef<'a>) {
        self.bytes += page::weight(&entry);
        self.entries.push(entry);
    }

    /// Splits off the three quarters of the entries with the greatest keys. They become a page with
    /// some room; a full page would be split again by the next key.
    fn split_off_tail(&mut self) -> Self {
        let len = self.entries.len();
        let is_boundary = |at: &usize| *at == len || self.entries[*at - 1].key != self.entries[*at].key;
        let boundary = (len * 3 / 4..=len)
            .filter(|at| *at > 0)
            .find(is_boundary)
            .unwrap_or(len);
        let rest = self.entries.split_off(boundary);
        let mut tail = mem::take(self);
        for entry in rest {
            tail.bytes -= page::weight(&entry);
            self.push(entry);
        }
        tail
    }

    fn first_key(&self) -> Key {
        self.entries.last().map(|entry| entry.key.into()).unwrap_or_default()
    }
}
