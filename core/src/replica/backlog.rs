//! The backlog: the events that a member or a mailbox has announced, and that are still arriving.
//! It is stored, so that a store is known to be partial also after a reload without a network.
//!
//! ```text
//! record = nothing, or: counts of the goal, start, end, time of the last announcement
//! ```

use alloc::vec::Vec;
use core::time::Duration;

use super::{Event, Output, Replica};
use crate::{
    causality::VersionVector,
    id::Peer,
    limits::DOT_NUMBER_MAX,
    store::{Batch, Store},
    sync::Progress,
    time::Timestamp,
    wire::{
        AuthorTable,
        bytes::{Reader, Writer as _},
    },
};

/// How long announced events are expected although a source has ended without them. The one that
/// has announced them may be gone for ever.
const GIVE_UP_AFTER: Duration = Duration::from_secs(24 * 60 * 60);

/// A longer goal is replaced by the next one, so that false announcements cannot fill the memory.
const GOAL_AUTHORS_MAX: usize = 1_024;

#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// The backlog ends when these events and all values are here.
    goal: VersionVector,
    /// The number of events in the store at the beginning, and the estimate for the end.
    start: u64,
    end: u64,
    announced_at: Timestamp,
    /// The most events that were reported as done, so that the progress never goes back.
    done: u64,
}

impl Backlog {
    /// Reads the record of a store with this vector.
    pub(super) fn decode(record: &[u8], vector: &VersionVector) -> Option<Self> {
        let mut reader = Reader::new(record);
        let goal = AuthorTable::default().read_counts(&mut reader).ok()?;
        let start = reader.varint().ok()?;
        Some(Self {
            goal,
            start,
            end: reader.varint().ok()?,
            announced_at: Timestamp(reader.varint().ok()?),
            done: event_count(vector).saturating_sub(start),
        })
    }

    /// Continues with a store that has been loaded.
    pub(super) fn resume(self, store: &Store) -> Self {
        let done = self.done.saturating_sub(store.deferred_count() as u64);
        Self { done, ..self }
    }

    pub(super) fn progress(&self) -> Progress {
        let expected = self.end.saturating_sub(self.start).clamp(1, DOT_NUMBER_MAX);
        let done = self.done.min(expected);
        Progress { done, expected }
    }

    fn is_complete(&self, store: &Store) -> bool {
        store.deferred_count() == 0 && store.vector().dominates(&self.goal)
    }

    fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        AuthorTable::default().write_counts(&self.goal, &mut out);
        for number in [self.start, self.end, self.announced_at.0] {
            out.varint(number);
        }
        out
    }
}

impl Replica {
    /// Returns how far a first sync or a long catch-up has come. `None` if none is unfinished.
    pub fn backlog(&self) -> Option<Progress> {
        self.upkeep.backlog.as_ref().map(Backlog::progress)
    }

    /// Takes the announcement of so many further events, among which `goal` has the last.
    pub(super) fn expect(&mut self, goal: &VersionVector, events: u64, now: Timestamp) {
        let vector = self.store.vector();
        let goal: VersionVector = goal.beyond(vector).collect();
        if goal.is_empty() {
            return;
        }
        let start = event_count(vector);
        let backlog = self.upkeep.backlog.get_or_insert_with(|| Backlog {
            start,
            ..Backlog::default()
        });
        if backlog.announced_at + GIVE_UP_AFTER <= now || backlog.goal.len() > GOAL_AUTHORS_MAX {
            backlog.goal = VersionVector::new();
            backlog.end = 0;
        }
        backlog.announced_at = now;
        if backlog.goal.dominates(&goal) {
            return;
        }
        backlog.goal.merge(&goal);
        backlog.end = backlog.end.max(start.saturating_add(events));
        self.store_backlog();
    }

    /// Reports the progress of the backlog, or else that of a session. `staged` counts the events
    /// that have arrived and are not visible yet.
    pub(super) fn report_progress(&mut self, peer: Peer, staged: u64, of_session: Option<Progress>) {
        if let Some(backlog) = &mut self.upkeep.backlog {
            let arrived = event_count(self.store.vector()).saturating_add(staged);
            let skipped = backlog.start.saturating_add(self.store.deferred_count() as u64);
            backlog.done = backlog.done.max(arrived.saturating_sub(skipped));
        }
        if let Some(Progress { done, expected }) = self.backlog().or(of_session).filter(|it| it.expected > 0) {
            self.outputs
                .push_back(Output::Emit(Event::Progress { peer, done, expected }));
        }
    }

    /// Ends the backlog if everything has arrived.
    pub(super) fn end_complete_backlog(&mut self) {
        if self
            .upkeep
            .backlog
            .take_if(|backlog| backlog.is_complete(&self.store))
            .is_some()
        {
            self.store_backlog();
        }
    }

    /// Ends the backlog if nobody announces it any more. Call it when a source has nothing further.
    pub(super) fn end_stale_backlog(&mut self, now: Timestamp) {
        let is_stale = |backlog: &mut Backlog| backlog.announced_at + GIVE_UP_AFTER <= now;
        if self.upkeep.backlog.take_if(is_stale).is_some() {
            self.store_backlog();
        }
    }

    /// Lets the next source decide what is missing, because announced events may be void or erased.
    pub(super) fn mark_backlog_stale(&mut self) {
        if let Some(backlog) = &mut self.upkeep.backlog {
            backlog.announced_at = Timestamp::default();
        }
    }

    fn store_backlog(&mut self) {
        self.persist(Batch {
            backlog: Some(self.upkeep.backlog.as_ref().map(Backlog::encode).unwrap_or_default()),
            ..Batch::default()
        });
        self.outputs.push_back(Output::Emit(Event::BacklogChanged));
    }
}

fn event_count(vector: &VersionVector) -> u64 {
    vector.events_beyond(&VersionVector::new())
}
