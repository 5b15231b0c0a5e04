//! The stages of interrupted sessions: one is kept for the next session to resume from, and the
//! others are freed. Freeing a million events takes about 60 ms, so it is done in slices.

use alloc::vec::Vec;
use core::time::Duration;

use super::super::{link::HAVE_BLOCKS_MAX, missing_values::REQUESTED_VALUES_MAX};
use crate::{
    budget::Budget,
    causality::VersionVector,
    sync::{Incoming, Staged},
    time::Timestamp,
};

/// How long a stage is kept. A laptop that was closed for a moment can resume from it. Keeping it
/// longer would only take memory.
const TIME_TO_LIVE: Duration = Duration::from_secs(600);

/// Freeing this many events takes as long as merging one event.
const FREED_PER_UNIT: usize = 16;

#[derive(Debug, Default)]
pub(in crate::replica) struct Stages {
    /// The kept stage, and when its session was interrupted.
    kept: Option<(Staged, Timestamp)>,
    discarded: Vec<Staged>,
}

impl Stages {
    /// Keeps the stage of an interrupted session, so that later sessions resume from it.
    pub(in crate::replica) fn keep(&mut self, interrupted: Option<Incoming>, now: Timestamp) {
        let Some(stage) = interrupted.map(Incoming::into_staged) else {
            return;
        };
        // The next HELLO has to name all staged blocks, and peers refuse more than
        // `HAVE_BLOCKS_MAX`. With a larger stage, no session could succeed.
        let fits_hello = stage.blocks() + 2 * REQUESTED_VALUES_MAX <= HAVE_BLOCKS_MAX;
        // A session resumes from the kept stage and adds to it. If two sessions did so, keep the
        // larger stage.
        let is_larger = self.kept.as_ref().is_none_or(|(kept, _)| kept.bytes() <= stage.bytes());
        if !stage.is_empty() && fits_hello && is_larger {
            self.discard_kept();
            self.kept = Some((stage, now));
        } else {
            self.discarded.push(stage);
        }
    }

    /// Returns the stage that a new session begins with.
    pub(super) fn resume(&self) -> Staged {
        self.kept.as_ref().map(|(kept, _)| kept.clone()).unwrap_or_default()
    }

    pub(in crate::replica) fn expires_at(&self) -> Option<Timestamp> {
        self.kept.as_ref().map(|(_, kept_at)| *kept_at + TIME_TO_LIVE)
    }

    pub(in crate::replica) fn discard(&mut self, interrupted: Option<Incoming>) {
        self.discarded.extend(interrupted.map(Incoming::into_staged));
    }

    pub(in crate::replica) fn discard_kept(&mut self) {
        self.discarded.extend(self.kept.take().map(|(kept, _)| kept));
    }

    /// Discards the kept stage if all its events are applied.
    pub(in crate::replica) fn discard_covered(&mut self, applied: &VersionVector) {
        if self.kept.as_ref().is_some_and(|(kept, _)| kept.is_covered_by(applied)) {
            self.discard_kept();
        }
    }

    pub(in crate::replica) fn has_work(&self) -> bool {
        !self.discarded.is_empty()
    }

    /// Frees discarded stages, for about as long as merging `budget` events takes. Returns whether
    /// all are freed.
    pub(in crate::replica) fn free(&mut self, budget: &mut Budget) -> bool {
        while !budget.is_spent() {
            match self.discarded.last_mut().map(Staged::free_frame) {
                Some(Some(events)) => drop(budget.spend(1 + events / FREED_PER_UNIT)),
                Some(None) => drop(self.discarded.pop()),
                None => return true,
            }
        }
        self.discarded.is_empty()
    }
}
