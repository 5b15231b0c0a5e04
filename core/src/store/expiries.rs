//! Entries that expire (PROTOCOL.md, "Expiry").
//!
//! An expired entry is *hidden*: it stays live for sessions, the disk and the digests until an
//! event removes it, and is absent for readers. So replicas with different clocks hold the same
//! entries.

use alloc::vec::Vec;
use core::ops::Bound::{Excluded, Included, Unbounded};

use super::{Change, EntryRef, Origin, Store, entry_slot::Slot};
use crate::{
    causality::END_EXPIRY,
    ordered::{OrderedMap, OrderedSet},
    time::Timestamp,
};

/// The times at which entries expire.
#[derive(Clone, Debug, Default)]
pub(super) struct Expiries {
    by_slot: OrderedMap<Slot, Timestamp>,
    by_time: OrderedSet<(Timestamp, Slot)>,
    /// The entries that expire up to this time are hidden.
    pub(super) hidden_until: Timestamp,
}

impl Expiries {
    pub(super) fn get(&self, slot: Slot) -> Option<Timestamp> {
        self.by_slot.get(&slot).copied()
    }

    pub(super) fn insert(&mut self, slot: Slot, at: Timestamp) {
        self.by_slot.insert(slot, at);
        // The end of a count is always hidden, and stays.
        if at != END_EXPIRY {
            self.by_time.insert((at, slot));
        }
    }

    pub(super) fn remove(&mut self, slot: Slot) {
        if let Some(at) = self.by_slot.remove(&slot) {
            self.by_time.remove(&(at, slot));
        }
    }

    /// Iterates over the entries that expire after one time, up to another.
    fn between(&self, after: Timestamp, until: Timestamp) -> impl Iterator<Item = &(Timestamp, Slot)> {
        self.by_time
            .range((Excluded((after, Slot::MAX)), Included((until, Slot::MAX))))
    }
}

impl Store {
    /// Returns the earliest expiry of a live entry, hidden or not.
    pub fn first_expiry(&self) -> Option<Timestamp> {
        self.expiries.by_time.first().map(|(at, _)| *at)
    }

    /// Returns the earliest expiry of an entry that is not hidden.
    pub fn next_expiry(&self) -> Option<Timestamp> {
        let hidden = (self.expiries.hidden_until, Slot::MAX);
        let mut shown = self.expiries.by_time.range((Excluded(hidden), Unbounded));
        shown.next().map(|(at, _)| *at)
    }

    /// Returns whether readers no longer see the entries with this expiry.
    pub fn is_expired(&self, expires: Option<Timestamp>) -> bool {
        expires.is_some_and(|at| at <= self.expiries.hidden_until)
    }

    /// Returns the time up to which expired entries are hidden.
    pub fn hidden_until(&self) -> Timestamp {
        self.expiries.hidden_until
    }

    /// Returns whether entries have expired that no event has deleted yet.
    pub fn has_expired_entries(&self) -> bool {
        self.is_expired(self.first_expiry())
    }

    /// Iterates over the live entries that expire up to a time, the earliest first.
    pub fn expiring_until(&self, time: Timestamp) -> impl Iterator<Item = EntryRef<'_>> {
        self.expiries
            .by_time
            .range(..=(time, Slot::MAX))
            .map(|(_, slot)| self.entry(*slot))
    }

    /// Hides the entries that expire up to `time`, and shows later ones again. It stops early after
    /// about `count` entries. Returns the keys that read differently. No step may be under way.
    pub fn hide_until(&mut self, time: Timestamp, count: usize) -> Vec<Change> {
        let before = self.expiries.hidden_until;
        let last = (time > before).then(|| self.expiries.between(before, time).nth(count));
        let time = last.flatten().map_or(time, |(at, _)| *at);
        let changed = self.expiries.between(before.min(time), before.max(time));
        let mut keys: Vec<_> = changed.map(|(_, slot)| self.slots[*slot].key).collect();
        if keys.is_empty() {
            self.expiries.hidden_until = time;
            return Vec::new();
        }
        keys.sort_unstable();
        keys.dedup();
        keys.into_iter().for_each(|key| self.step.touched.push(key));
        self.step.hidden_until = Some(time);
        self.edit().finish(Origin::Remote).1
    }

    /// Returns whether readers see an entry before or after the step under way.
    pub(super) fn shows(&self, slot: Slot, after_step: bool) -> bool {
        let entry = &self.slots[slot];
        let is_hidden = || {
            let until = self.step.hidden_until.filter(|_| after_step);
            self.expiries.get(slot) <= Some(until.unwrap_or(self.expiries.hidden_until))
        };
        entry.is_visible(after_step) && !(entry.is_expiring && is_hidden())
    }

    /// Returns whether an entry is the end of a count.
    pub(super) fn is_end(&self, slot: Slot) -> bool {
        self.slots[slot].is_expiring && self.expiries.get(slot) == Some(END_EXPIRY)
    }

    /// Returns whether readers see an entry now.
    pub(super) fn is_shown(&self, slot: Slot) -> bool {
        self.shows(slot, self.step.is_published)
    }
}
