//! The siblings from which a write chooses those that it supersedes.

use super::{Slot, Store};
use crate::{causality::Kind, id::Dot};

/// A live sibling of the key that is written.
#[derive(Clone, Copy, Debug)]
pub struct Candidate<'a> {
    pub(super) store: &'a Store,
    pub(super) slot: Slot,
    pub(super) winner: Slot,
}

impl Candidate<'_> {
    /// Returns the dot of the event that wrote the sibling.
    pub fn dot(&self) -> Dot {
        self.store.authors.dot(self.store.slots[self.slot].dot())
    }

    /// Returns whether this replica wrote the sibling, in this opening or an earlier one.
    pub fn is_own(&self) -> bool {
        self.store.own_authors.contains(&self.dot().author)
    }

    /// Returns whether a plain read of the key shows the sibling's value. That is so if it is the
    /// winner or equal to it, or one of the counters whose sum is shown.
    pub fn is_winning(&self) -> bool {
        if self.slot == self.winner {
            return true;
        }
        let (entry, winner) = (&self.store.slots[self.slot], &self.store.slots[self.winner]);
        match (entry.kind, winner.kind) {
            (Kind::Counter, Kind::Counter) => true,
            (Kind::Value, Kind::Value) => entry.value == winner.value,
            _ => false,
        }
    }
}
