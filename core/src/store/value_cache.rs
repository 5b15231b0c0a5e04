//! Tracks which values are in memory, and chooses those to evict.
//!
//! Values that are on the disk can be evicted and read again. Values that are not on the disk yet
//! are pinned: they cannot be evicted, but they count towards the limits. Values that were read
//! back count as well.

use core::mem;

use super::entry_slot::{EntrySlot, Slot};
use crate::{
    cache::{Limits, LruCache},
    causality::{Kind, StoredValue},
};

/// The memory that a value takes beyond its bytes: its reference counts, and its entry in the LRU
/// list.
const VALUE_OVERHEAD: usize = 48;

/// Returns how many bytes a value counts. Counters count nothing, nor do values that are not longer
/// than the hash and length that would replace them. These always stay in memory, as a part of the
/// index.
fn weight(entry: &EntrySlot) -> u64 {
    match &entry.value {
        StoredValue::Loaded(value) if entry.kind == Kind::Value && entry.value.is_evictable() => {
            (value.len() + VALUE_OVERHEAD) as u64
        }
        _ => 0,
    }
}

/// The values that can be evicted, in the order of their last use, and the size of those that
/// cannot.
#[derive(Clone, Debug)]
pub(super) struct ValueCache {
    evictable: LruCache<Slot, ()>,
    limits: Limits,
    pinned: usize,
    pinned_bytes: u64,
}

impl ValueCache {
    pub(super) fn new(limits: Limits) -> Self {
        Self {
            // This cache must not evict by itself, because an evicted value has to be removed from
            // its entry, too.
            evictable: LruCache::new(Limits::NONE),
            limits,
            pinned: 0,
            pinned_bytes: 0,
        }
    }

    /// Adds the value of an entry, if it is in memory.
    pub(super) fn add(&mut self, slot: Slot, entry: &EntrySlot) {
        match weight(entry) {
            0 => {}
            bytes if entry.persisted => {
                self.evictable.insert(slot, (), bytes, |_, (), _| {});
            }
            bytes => {
                self.pinned += 1;
                self.pinned_bytes += bytes;
            }
        }
    }

    /// Removes the value of an entry, if it is in memory.
    pub(super) fn remove(&mut self, slot: Slot, entry: &EntrySlot) {
        match weight(entry) {
            0 => {}
            _ if entry.persisted => {
                self.evictable.remove(&slot);
            }
            bytes => {
                self.pinned -= 1;
                self.pinned_bytes -= bytes;
            }
        }
    }

    /// Marks a value as recently used.
    pub(super) fn touch(&mut self, slot: Slot) {
        self.evictable.get(&slot);
    }

    /// Removes and returns the least recently used value that can be evicted, if the limits are
    /// exceeded.
    pub(super) fn pop_excess(&mut self) -> Option<Slot> {
        let is_full =
            self.evictable.len() + self.pinned > self.limits.max_items() || self.bytes() > self.limits.max_bytes();
        if !is_full {
            return None;
        }
        self.evictable.remove_oldest().map(|(slot, ())| slot)
    }

    /// Returns the size of the values that cannot be evicted, in bytes.
    pub(super) fn pinned_bytes(&self) -> u64 {
        self.pinned_bytes
    }

    /// Returns the size of all values in memory, in bytes.
    pub(super) fn bytes(&self) -> u64 {
        self.evictable.bytes() + self.pinned_bytes
    }
}

impl EntrySlot {
    /// Evicts the value: replaces it by its hash and length.
    pub(super) fn evict(&mut self) {
        let content_id = self.value.content_id();
        drop(mem::replace(&mut self.value, StoredValue::Evicted(content_id.into())));
    }
}
