//! Takes the entries of rows out of a store, with their values.

use alloc::vec::Vec;
use core::cmp::Ordering;

use super::{Register, RowKey, fold, is_marker, take_expired};
use crate::{
    causality::{Entry, Key, StoredValue, Value, ValueRef, compare_keys},
    id::Dot,
    limits::VALUE_BYTES_MAX,
    store::{Scan, Store},
};

/// The largest row, in bytes of its encoded fields. A write that would exceed it is refused.
pub const ROW_BYTES_MAX: usize = VALUE_BYTES_MAX;

/// The largest [`stored_size`] of a row that is read. Concurrent values and the keys of items take
/// room, so it is higher than [`ROW_BYTES_MAX`].
pub(super) const STORED_BYTES_MAX: usize = 4 * ROW_BYTES_MAX;

/// The overhead of an entry beside its key and value, in bytes. It bounds the number of entries.
pub(super) const ENTRY_BYTES: usize = 64;

/// The answer of a [`ValueSource`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Loaded {
    /// The value.
    Found(Value),
    /// The value has to be read first. The caller repeats its call afterwards.
    Pending,
    /// The value cannot be read.
    Lost,
}

/// Provides the values that are not in memory.
pub type ValueSource<'a> = &'a mut dyn FnMut(&ValueRef) -> Loaded;

/// Returns the entries of a row that readers see: by key, and the winner of each key first.
pub(crate) fn entries_of(store: &Store, row: &RowKey) -> Vec<Entry> {
    let mut entries = live_entries(store, row);
    take_expired(row, &mut entries, store.hidden_until());
    entries
}

/// Like [`entries_of`], with the successors folded into their predecessors.
pub(crate) fn folded_entries(store: &Store, row: &RowKey) -> Vec<Entry> {
    let mut entries = entries_of(store, row);
    fold(&mut entries);
    entries
}

/// Like [`entries_of`], with those that have expired.
pub(crate) fn live_entries(store: &Store, row: &RowKey) -> Vec<Entry> {
    let end = row.end();
    let scan = Scan {
        gte: Some(row.head()),
        lt: Some(&end),
        ..Scan::default()
    };
    store.entries(&scan).map(Entry::from).collect()
}

/// Returns the siblings of a key among entries that are sorted by key.
pub(crate) fn siblings_in<'a>(entries: &'a [Entry], key: &str) -> &'a [Entry] {
    let entries = &entries[entries.partition_point(|entry| entry.key.as_str() < key)..];
    &entries[..entries.partition_point(|entry| entry.key == *key)]
}

/// Compares two entries by their order in [`entries_of`].
pub(crate) fn rank_order(one: &Entry, other: &Entry) -> Ordering {
    compare_keys(&one.key, &other.key).then_with(|| (other.hlc, other.dot).cmp(&(one.hlc, one.dot)))
}

/// Returns about how many bytes these entries take.
pub(crate) fn stored_size<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> usize {
    let sizes = entries.into_iter();
    let sizes = sizes.map(|entry| ENTRY_BYTES + entry.key.len() + entry.value.len());
    sizes.fold(0, usize::saturating_add)
}

/// Puts the evicted values of the wanted entries in place, and folds the successors. Returns
/// `false` if some values are pending.
pub(super) fn load(entries: &mut Vec<Entry>, is_wanted: impl Fn(&Entry) -> bool, source: ValueSource<'_>) -> bool {
    if stored_size(&*entries) > STORED_BYTES_MAX {
        return true;
    }
    let mut is_complete = true;
    for entry in entries.iter_mut().filter(|entry| is_wanted(entry)) {
        match ValueRef::of(entry.dot, &entry.key, &entry.value).map(|evicted| source(&evicted)) {
            Some(Loaded::Found(value)) => entry.value = StoredValue::Loaded(value),
            Some(Loaded::Pending) => is_complete = false,
            Some(Loaded::Lost) | None => {}
        }
    }
    fold(entries);
    is_complete
}

/// Returns the dots of the values under a key, that of the winner first. For the key of a field,
/// that includes those with a digest.
pub fn value_dots(store: &Store, key: &Key) -> Vec<Dot> {
    let Some(row) = RowKey::of(key) else {
        return store.siblings(key).map(|entry| entry.dot).collect();
    };
    let entries = entries_of(store, &row);
    let values = Register::find(&row, &entries, key).entries.into_iter();
    values
        .filter(|entry| !is_marker(entry))
        .map(|entry| entry.dot)
        .collect()
}
