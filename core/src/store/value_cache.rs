//! Counts the values in memory, and tells when some have to be evicted.
//!
//! Values that are on the disk can be evicted and read again. Values that are not on the disk yet
//! are pinned: they cannot be evicted, but they count towards the limits. Values that were read
//! back count as well.

use super::pages::EntrySlot;
use crate::{
    cache::Limits,
    causality::{Kind, StoredValue},
};

/// The memory that a value takes beyond its bytes: its reference counts, the header and the
/// rounding of its allocation, and its share of the gaps that evictions leave.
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

#[derive(Clone, Debug)]
pub(super) struct ValueCache {
    limits: Limits,
    count: usize,
    bytes: u64,
    pinned_bytes: u64,
    /// The memory outside the store that counts towards the limit.
    reserved_bytes: u64,
}

impl ValueCache {
    pub(super) fn new(limits: Limits) -> Self {
        Self {
            limits,
            count: 0,
            bytes: 0,
            pinned_bytes: 0,
            reserved_bytes: 0,
        }
    }

    /// Adds the value of an entry, if it is in memory. Returns whether it can be evicted.
    pub(super) fn add(&mut self, entry: &EntrySlot) -> bool {
        let bytes = weight(entry);
        self.count += usize::from(bytes > 0);
        self.bytes += bytes;
        if !entry.is_persisted() {
            self.pinned_bytes += bytes;
        }
        bytes > 0 && entry.is_persisted()
    }

    /// Removes the value of an entry, if it is in memory.
    pub(super) fn remove(&mut self, entry: &EntrySlot) {
        let bytes = weight(entry);
        self.count -= usize::from(bytes > 0);
        self.bytes -= bytes;
        if !entry.is_persisted() {
            self.pinned_bytes -= bytes;
        }
    }

    /// Leaves so many bytes of the limit to the caller, up to half of it.
    pub(super) fn reserve(&mut self, bytes: u64) {
        self.reserved_bytes = bytes.min(self.limits.max_bytes() / 2);
    }

    pub(super) fn exceeds_limits(&self) -> bool {
        self.count > self.limits.max_items() || self.bytes > self.limits.max_bytes() - self.reserved_bytes
    }

    /// Returns the size of the values that cannot be evicted, in bytes.
    pub(super) fn pinned_bytes(&self) -> u64 {
        self.pinned_bytes
    }

    /// Returns the size of all values in memory, in bytes.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }
}
