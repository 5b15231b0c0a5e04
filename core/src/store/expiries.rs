//! Entries that expire (PROTOCOL.md, "Expiry").
//!
//! An expired entry is *hidden*: it stays live for sessions, the disk and the digests until an
//! event removes it, and is absent for readers. So replicas with different clocks hold the same
//! entries.

use alloc::vec::Vec;
use core::ops::Bound::{Excluded, Included, Unbounded};

use super::{Change, EntryRef, Origin, Store, authors::CompactDot, pages::EntrySlot};
use crate::{
    causality::END_EXPIRY,
    ordered::{OrderedMap, OrderedSet},
    time::Timestamp,
};

/// The times at which entries expire.
#[derive(Clone, Debug, Default)]
pub(super) struct Expiries {
    by_dot: OrderedMap<CompactDot, Timestamp>,
    by_time: OrderedSet<(Timestamp, CompactDot)>,
    /// The entries that expire up to this time are hidden.
    pub(super) hidden_until: Timestamp,
}

impl Expiries {
    #[inline(always)]
    pub(super) fn of(&self, entry: &EntrySlot) -> Option<Timestamp> {
        entry.is_expiring.then(|| self.by_dot.get(&entry.dot()).copied())?
    }

    pub(super) fn insert(&mut self, dot: CompactDot, at: Timestamp) {
        self.by_dot.insert(dot, at);
        // The end of a count is always hidden, and stays.
        if at != END_EXPIRY {
            self.by_time.insert((at, dot));
        }
    }

    pub(super) fn remove(&mut self, dot: CompactDot) {
        if let Some(at) = self.by_dot.remove(&dot) {
            self.by_time.remove(&(at, dot));
        }
    }

    /// Iterates over the entries that expire after one time, up to another.
    fn between(&self, after: Timestamp, until: Timestamp) -> impl Iterator<Item = &(Timestamp, CompactDot)> {
        self.by_time
            .range((Excluded((after, CompactDot::MAX)), Included((until, CompactDot::MAX))))
    }
}

impl Store {
    /// Returns the earliest expiry of a live entry, hidden or not.
    pub fn first_expiry(&self) -> Option<Timestamp> {
        self.expiries.by_time.first().map(|(at, _)| *at)
    }

    /// Returns the earliest expiry of an entry that is not hidden.
    pub fn next_expiry(&self) -> Option<Timestamp> {
        let hidden = (self.expiries.hidden_until, CompactDot::MAX);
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
            .range(..=(time, CompactDot::MAX))
            .map(|(_, dot)| self.entry(self.listed(*dot)))
    }

    /// Hides the entries that expire up to `time`, and shows later ones again. It stops early after
    /// about `count` entries. Returns the keys that read differently. No step may be under way.
    pub fn hide_until(&mut self, time: Timestamp, count: usize) -> Vec<Change> {
        let before = self.expiries.hidden_until;
        let last = (time > before).then(|| self.expiries.between(before, time).nth(count));
        let time = last.flatten().map_or(time, |(at, _)| *at);
        let changed = self.expiries.between(before.min(time), before.max(time));
        let slots = Vec::from_iter(changed.map(|(_, dot)| self.listed(*dot).slot));
        if slots.is_empty() {
            self.expiries.hidden_until = time;
            return Vec::new();
        }
        slots.into_iter().for_each(|slot| self.touch_key(slot));
        self.step.hidden_until = Some(time);
        self.edit().finish(Origin::Remote).1
    }

    /// Returns whether readers see an entry before or after the step under way.
    pub(super) fn shows(&self, entry: &EntrySlot, after_step: bool) -> bool {
        let is_hidden = |at| {
            let until = self.step.hidden_until.filter(|_| after_step);
            at <= until.unwrap_or(self.expiries.hidden_until)
        };
        entry.is_visible(after_step) && !self.expiries.of(entry).is_some_and(is_hidden)
    }

    /// Returns whether an entry is the end of a count.
    pub(super) fn is_end(&self, entry: &EntrySlot) -> bool {
        self.expiries.of(entry) == Some(END_EXPIRY)
    }

    /// Returns whether readers see an entry now.
    pub(super) fn is_shown(&self, entry: &EntrySlot) -> bool {
        self.shows(entry, self.step.is_published)
    }
}
