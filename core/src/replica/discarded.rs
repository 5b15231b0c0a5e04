//! Frees stages that are no longer needed. Freeing a million events takes about 60 ms, so it is
//! done in slices.

use super::Replica;
use crate::{
    budget::Budget,
    sync::{Incoming, Staged},
};

/// Freeing this many events takes as long as merging one event.
const FREED_PER_UNIT: usize = 16;

impl Replica {
    /// Discards the stage of an interrupted session.
    pub(super) fn discard_session(&mut self, interrupted: Option<Incoming>) {
        self.discarded.extend(interrupted.map(Incoming::into_staged));
    }

    /// Discards the stage that was kept for the next session to resume from.
    pub(super) fn discard_stage(&mut self) {
        let staged = self.staged.take();
        self.discarded.extend(staged.map(|(staged, _)| staged));
    }

    /// Frees discarded stages, for about as long as merging `budget` events takes. Returns whether
    /// all are freed.
    pub(super) fn free_discarded(&mut self, budget: &mut Budget) -> bool {
        while !budget.is_spent() {
            let freed = self.discarded.last_mut().map(Staged::free_frame);
            match freed {
                Some(Some(events)) => {
                    budget.spend(1 + events / FREED_PER_UNIT);
                }
                Some(None) => drop(self.discarded.pop()),
                None => return true,
            }
        }
        self.discarded.is_empty()
    }
}
