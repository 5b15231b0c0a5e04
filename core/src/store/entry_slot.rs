//! A live entry as the store holds it in memory.

use super::{
    authors::{AuthorNumber, CompactDot},
    removals::Removes,
};
use crate::{
    causality::{Kind, StoredValue},
    time::Hlc,
};

/// The number of an entry within the store.
pub(super) type Slot = u32;

/// The number of a key within the store.
pub(super) type KeyNumber = u32;

/// Marks the end of a chain of siblings.
pub(super) const NO_SLOT: Slot = Slot::MAX;

/// Which readers see an entry while a step is under way.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum State {
    /// All readers see it.
    Live,
    /// The step adds it: readers see it after the step.
    Added,
    /// The step removes it: readers see it before the step.
    Removing,
    /// The step adds it and removes it again: no reader ever sees it.
    AddedThenRemoved,
}

/// One sibling of a key. Takes 56 bytes, or 48 if pointers have 32 bits.
#[derive(Clone, Debug)]
pub(super) struct EntrySlot {
    pub(super) value: StoredValue,
    /// The dots that the event superseded. Kept as long as the entry is live, for the record that
    /// its removal leaves in the ring.
    pub(super) removes: Removes,
    pub(super) hlc: Hlc,
    /// The number of the dot. The dot is stored in two parts to avoid padding.
    pub(super) n: u64,
    pub(super) author: AuthorNumber,
    pub(super) key: KeyNumber,
    /// The sibling with the next lower rank.
    pub(super) next: Slot,
    pub(super) state: State,
    pub(super) kind: Kind,
    /// Whether the value is on the disk.
    pub(super) persisted: bool,
    /// Whether the entry has an expiry. Few have, so the time is kept apart.
    pub(super) is_expiring: bool,
}

const _: () = assert!(size_of::<Option<EntrySlot>>() == 2 * size_of::<usize>() + 40);

impl EntrySlot {
    pub(super) fn dot(&self) -> CompactDot {
        CompactDot {
            author: self.author,
            n: self.n,
        }
    }

    /// Returns whether the value has yet to arrive from a peer: it is neither in memory nor on the
    /// disk.
    pub(super) fn is_deferred(&self) -> bool {
        !self.persisted && self.value.loaded().is_none()
    }

    pub(super) fn is_visible(&self, after_step: bool) -> bool {
        match self.state {
            State::Live => true,
            State::Added => after_step,
            State::Removing => !after_step,
            State::AddedThenRemoved => false,
        }
    }
}
