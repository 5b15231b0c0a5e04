//! A live entry as the store holds it in memory.

use core::ops::Deref;

use super::{LastUse, Slot, page::Page, split};
use crate::{
    causality::{Entry, Kind, StoredValue},
    store::{
        authors::{AuthorNumber, CompactDot},
        removals::Removes,
    },
    time::Hlc,
};

/// Which readers see an entry while a step is under way.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::store) enum State {
    /// All readers see it.
    Live,
    /// The step adds it: readers see it after the step.
    Added,
    /// The step removes it: readers see it before the step.
    Removing,
    /// The step adds it and removes it again: no reader ever sees it.
    AddedThenRemoved,
}

/// The place of an entry among the siblings of its key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Lead {
    /// It has the greatest rank.
    First,
    /// The same, and the step under way changes its key.
    FirstOfTouched,
    Later,
}

/// One sibling of a key. Takes 48 bytes, or 40 if pointers have 32 bits.
#[derive(Clone, Debug)]
pub(in crate::store) struct EntrySlot {
    pub(in crate::store) value: StoredValue,
    pub(in crate::store) hlc: Hlc,
    /// The number of the dot. The dot is stored in two parts to avoid padding.
    n: u64,
    author: AuthorNumber,
    pub(in crate::store) last_use: LastUse,
    pub(in crate::store) state: State,
    pub(in crate::store) kind: Kind,
    /// Whether the entry has an expiry. Few have, so the time is kept apart.
    pub(in crate::store) is_expiring: bool,
    pub(super) lead: Lead,
}

const _: () = assert!(size_of::<EntrySlot>() == 2 * size_of::<usize>() + 32);

/// An entry together with its page, which has its key.
#[derive(Clone, Copy)]
pub(in crate::store) struct PagedEntry<'a> {
    pub(in crate::store) slot: Slot,
    pub(in crate::store) entry: &'a EntrySlot,
    pub(super) page: &'a Page,
}

impl EntrySlot {
    pub(in crate::store) fn new(entry: &Entry, dot: CompactDot, state: State, is_persisted: bool) -> Self {
        Self {
            value: entry.value.clone(),
            hlc: entry.hlc,
            n: dot.n,
            author: dot.author,
            last_use: LastUse::unused(is_persisted),
            state,
            kind: entry.kind,
            is_expiring: entry.expires.is_some(),
            lead: Lead::Later,
        }
    }

    #[inline(always)]
    pub(in crate::store) fn dot(&self) -> CompactDot {
        CompactDot {
            author: self.author,
            n: self.n,
        }
    }

    /// Returns whether the value is on the disk.
    pub(in crate::store) fn is_persisted(&self) -> bool {
        self.last_use != LastUse::unused(false)
    }

    /// Returns whether the value has yet to arrive from a peer: it is neither in memory nor on the
    /// disk.
    pub(in crate::store) fn is_deferred(&self) -> bool {
        !self.is_persisted() && self.value.loaded().is_none()
    }

    #[inline(always)]
    pub(in crate::store) fn is_visible(&self, after_step: bool) -> bool {
        match self.state {
            State::Live => true,
            State::Added => after_step,
            State::Removing => !after_step,
            State::AddedThenRemoved => false,
        }
    }
}

impl<'a> PagedEntry<'a> {
    #[inline(always)]
    pub(in crate::store) fn key(&self) -> &'a str {
        self.page.key(split(self.slot).1)
    }

    /// Returns the dots that the event superseded. They are kept as long as the entry is live, for
    /// the record that its removal leaves in the ring.
    pub(in crate::store) fn removes(&self) -> Removes {
        self.page.removes(split(self.slot).1)
    }
}

impl Deref for PagedEntry<'_> {
    type Target = EntrySlot;

    #[inline(always)]
    fn deref(&self) -> &EntrySlot {
        self.entry
    }
}
