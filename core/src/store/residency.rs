//! Which values are in memory, on the disk, or missing.
//!
//! A value is *missing* if it is *deferred*, which means that it has never arrived, or if the disk
//! has lost it. Callers outside this crate ask
//! [`Replica::value_state`](crate::replica::Replica::value_state).

use alloc::vec::Vec;

use super::{
    HASHED_BYTES_PER_UNIT, Scan, Store,
    pages::{LastUse, Slot},
};
use crate::{
    budget::Budget,
    causality::{Entry, Key, StoredValue, Value, VersionVector},
    id::Dot,
    ordered::OrderedSet,
};

impl Store {
    /// Notes that the value of an entry is on the disk. From then on the value can be evicted.
    pub fn mark_persisted(&mut self, dot: &Dot) {
        let entry = self
            .find(dot)
            .filter(|entry| !entry.is_persisted() && entry.value.loaded().is_some());
        let Some(slot) = entry.map(|entry| entry.slot) else {
            return;
        };
        let entry = self.pages.get_mut(slot);
        self.value_cache.remove(entry);
        entry.last_use = LastUse::unused(true);
        if self.value_cache.add(entry) {
            self.pages.mark_used(slot);
        }
    }

    /// Returns whether all values are in memory.
    pub fn is_fully_loaded(&self) -> bool {
        self.evicted_count == 0
    }

    /// Notes that the disk lacks the value of an entry. Returns whether that is news. It is not if
    /// the entry is gone, has its value in memory, or never had it on the disk.
    pub(crate) fn mark_lost(&mut self, dot: &Dot) -> bool {
        let is_new = self.evicted_len(dot).is_some() && !self.is_deferred(dot) && self.lost.insert(*dot);
        self.loss_count += u64::from(is_new);
        is_new
    }

    /// Returns the live entries whose values the disk has lost, as far as reads have found that.
    pub(crate) fn lost(&self) -> &OrderedSet<Dot> {
        &self.lost
    }

    /// Returns how many losses of values were found since the opening. It never goes down.
    pub fn loss_count(&self) -> u64 {
        self.loss_count
    }

    /// Returns how many missing values have arrived since the opening. It never goes down.
    pub fn recovery_count(&self) -> u64 {
        self.recovery_count
    }

    /// Puts back a value that was read from the disk. Does nothing if the value has another hash
    /// than expected, or is not needed because the entry is gone or complete.
    pub fn supply(&mut self, dot: &Dot, value: Value) {
        self.reload(dot, value, true);
    }

    /// Puts back a missing value that arrived from a peer. Returns the entry, which has to be
    /// written to the disk again, and the hash and length that stood in place of the value.
    pub(super) fn restore_value(&mut self, dot: &Dot, value: Value) -> Option<(Entry, StoredValue)> {
        let evicted = self.find(dot)?.value.clone();
        let slot = self.reload(dot, value, false)?;
        Some((self.entry(self.pages.get(slot)).into(), evicted))
    }

    fn reload(&mut self, dot: &Dot, value: Value, persisted: bool) -> Option<Slot> {
        let value = StoredValue::Loaded(value);
        // Values are compared by length and hash where one of them is not in memory.
        let entry = self
            .find(dot)
            .filter(|entry| entry.value.loaded().is_none() && entry.value == value)?;
        let slot = entry.slot;
        self.recovery_count += u64::from(entry.is_deferred() || self.lost.contains(dot));
        self.replace_value(slot, value, persisted);
        Some(slot)
    }

    /// Returns the number of live entries whose values are missing: awaited or lost.
    pub fn missing_count(&self) -> usize {
        self.deferred_count + self.lost.len()
    }

    pub(crate) fn deferred_count(&self) -> usize {
        self.deferred_count
    }

    pub(crate) fn is_missing(&self, dot: &Dot) -> bool {
        self.is_deferred(dot) || self.lost.contains(dot)
    }

    pub(crate) fn is_deferred(&self, dot: &Dot) -> bool {
        self.deferred_count > 0 && self.find_visible(dot).is_some_and(|entry| entry.is_deferred())
    }

    /// Returns the live entries between two vectors whose values are missing.
    pub(crate) fn missing_between(&self, since: &VersionVector, until: &VersionVector) -> Vec<Dot> {
        let mut missing = Vec::new();
        for (author, n) in until.beyond(since).take_while(|_| self.missing_count() > 0) {
            for entry in self.live(author, since.get(&author), n) {
                if entry.deferred || self.lost.contains(&entry.dot) {
                    missing.push(entry.dot);
                }
            }
        }
        missing
    }

    /// Returns the length in bytes of a live entry's value, if the value is not in memory.
    pub(crate) fn evicted_len(&self, dot: &Dot) -> Option<usize> {
        let value = &self.find_visible(dot)?.entry.value;
        value.loaded().is_none().then(|| value.len())
    }

    /// Searches about `keys_max` keys after the key `after` for live entries whose values have yet
    /// to arrive from a peer. Passes their dots to `visit`, and stops after the key at which
    /// `visit` returns `false`. Returns the last key searched, or `None` if there are no keys left.
    pub(crate) fn scan_deferred(
        &self,
        after: Option<&str>,
        keys_max: usize,
        mut visit: impl FnMut(Dot) -> bool,
    ) -> Option<Key> {
        let scan = Scan {
            gt: after,
            ..Scan::default()
        };
        for (count, siblings) in (1..).zip(self.pages.keys(&scan)) {
            let (mut wants_more, mut key) = (count < keys_max, "");
            for entry in siblings {
                key = entry.key();
                if self.is_visible(&entry) && entry.is_deferred() {
                    wants_more &= visit(self.authors.dot(entry.dot()));
                }
            }
            if !wants_more {
                return Some(key.into());
            }
        }
        None
    }

    /// Marks the values of these entries as recently used.
    pub fn touch<'a>(&mut self, dots: impl IntoIterator<Item = &'a Dot>) {
        for dot in dots {
            if let Some(entry) = self.find(dot).filter(|entry| entry.last_use.is_evictable()) {
                self.pages.mark_used(entry.slot);
            }
        }
    }

    /// Evicts the least recently used values until the limits hold. Stops after the work of about
    /// `budget` entries. Returns whether the limits hold, as far as values can be evicted.
    pub fn evict(&mut self, budget: &mut Budget) -> bool {
        while self.value_cache.exceeds_limits()
            && let Some(slot) = self.pages.least_recently_used()
        {
            let content_id = self.pages.get(slot).value.content_id();
            budget.spend(1 + content_id.length as usize / HASHED_BYTES_PER_UNIT);
            self.replace_value(slot, StoredValue::Evicted(content_id.into()), true);
            if budget.is_spent() {
                return false;
            }
        }
        true
    }

    /// Returns the size of the values in memory, in bytes.
    pub fn resident_bytes(&self) -> u64 {
        self.value_cache.bytes()
    }

    /// Returns the size of the values that cannot be evicted because the disk does not have them
    /// yet, in bytes.
    pub fn pinned_bytes(&self) -> u64 {
        self.value_cache.pinned_bytes()
    }
}
