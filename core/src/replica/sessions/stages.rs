//! The staged events outside of open sessions: those that the next session resumes from, and those
//! to be freed. Freeing a million events takes about 60 ms, so it is done in slices.

use alloc::vec::Vec;
use core::time::Duration;

use crate::{
    budget::Budget,
    replica::{FREED_PER_UNIT, peers::link::HAVE_BLOCKS_MAX, values::missing_values::REQUESTED_VALUES_MAX},
    sync::{Applied, Incoming, STAGE_BYTES_MAX, Staged},
    time::Timestamp,
};

/// How long a stage is kept that belongs to no backlog.
const TIME_TO_LIVE: Duration = Duration::from_mins(10);

#[derive(Debug, Default)]
pub(in crate::replica) struct Stages {
    kept: Staged,
    /// When events were last added to it.
    kept_at: Timestamp,
    discarded: Vec<Staged>,
}

impl Stages {
    pub(in crate::replica) fn kept(&self) -> &Staged {
        &self.kept
    }

    pub(in crate::replica) fn kept_mut(&mut self, now: Timestamp) -> &mut Staged {
        self.kept_at = now;
        &mut self.kept
    }

    /// Keeps the stage of an interrupted session, so that later sessions resume from it.
    pub(super) fn keep(&mut self, stage: Staged, now: Timestamp) {
        let unused = match !stage.is_empty() && self.kept.bytes() + stage.bytes() <= STAGE_BYTES_MAX {
            true => self.kept_mut(now).merge(stage),
            false => stage,
        };
        self.discarded.push(unused);
    }

    /// Returns the stage that a new session begins with.
    pub(super) fn resume(&self) -> Staged {
        // The HAVE frames name all staged blocks, and also the requested deferred values and lost
        // values, each of which may need a block of its own. Peers refuse more than
        // `HAVE_BLOCKS_MAX` blocks, so a larger stage is not used.
        match self.kept.blocks() + 2 * REQUESTED_VALUES_MAX <= HAVE_BLOCKS_MAX {
            true => self.kept.clone(),
            false => Staged::default(),
        }
    }

    pub(super) fn expires_at(&self) -> Option<Timestamp> {
        (!self.kept.is_empty()).then(|| self.kept_at + TIME_TO_LIVE)
    }

    pub(in crate::replica) fn discard(&mut self, interrupted: Option<Incoming>) {
        self.discarded.extend(interrupted.map(Incoming::into_staged));
    }

    pub(in crate::replica) fn discard_kept(&mut self) {
        if !self.kept.is_empty() {
            self.discarded.push(core::mem::take(&mut self.kept));
        }
    }

    pub(in crate::replica) fn discard_applied(&mut self, applied: Applied<'_>) {
        if !self.kept.is_empty() {
            self.discarded.push(self.kept.remove_applied(applied));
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
