//! The backlog: the events that a member or a mailbox has announced, and that are still arriving.
//! It is stored, so that a store is known to be partial also after a reload without a network.
//!
//! ```text
//! record = nothing, or: counts of the goal, start, end, time of the last announcement, lost values
//! ```

use alloc::vec::Vec;
use core::time::Duration;

use crate::{
    causality::VersionVector,
    id::Peer,
    limits::DOT_NUMBER_MAX,
    replica::{Event, Output, Replica},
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
const GIVE_UP_AFTER: Duration = Duration::from_hours(24);

/// How often a repeated announcement is stored.
const RENEWAL_INTERVAL: Duration = Duration::from_mins(10);

/// A longer goal is replaced by the next one, so that false announcements cannot fill the memory.
const GOAL_AUTHORS_MAX: usize = 1_024;

#[derive(Debug, Default)]
pub(in crate::replica) struct Backlog {
    /// The backlog ends when these events and all values are here.
    goal: VersionVector,
    /// The number of events in the store at the beginning, and the estimate for the end.
    start: u64,
    end: u64,
    announced_at: Timestamp,
    /// The number of deferred values that were given up before the beginning.
    lost_values: usize,
    /// The most events that were reported as done, so that the progress never goes back.
    done: u64,
}

impl Backlog {
    /// Reads the record of a store with this vector.
    pub(in crate::replica) fn decode(record: &[u8], vector: &VersionVector) -> Option<Self> {
        let mut reader = Reader::new(record);
        let goal = AuthorTable::default().read_counts(&mut reader).ok()?;
        let start = reader.varint().ok()?;
        Some(Self {
            goal,
            start,
            end: reader.varint().ok()?,
            announced_at: Timestamp(reader.varint().ok()?),
            lost_values: reader.varint().ok()?.try_into().ok()?,
            done: vector.event_count().saturating_sub(start),
        })
    }

    /// Continues with a store that has been loaded.
    pub(in crate::replica) fn resume(self, store: &Store) -> Self {
        let done = self.done.saturating_sub(store.deferred_count() as u64);
        Self { done, ..self }
    }

    pub(in crate::replica) fn progress(&self) -> Progress {
        let expected = self.end.saturating_sub(self.start).clamp(1, DOT_NUMBER_MAX);
        let done = self.done.min(expected);
        Progress { done, expected }
    }

    fn is_complete(&self, store: &Store) -> bool {
        store.deferred_count() <= self.lost_values && store.vector().dominates(&self.goal)
    }

    fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        AuthorTable::default().write_counts(&self.goal, &mut out);
        for number in [self.start, self.end, self.announced_at.0, self.lost_values as u64] {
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

    /// Begins a backlog if a short transfer of so many events has deferred values.
    pub(in crate::replica) fn expect_values(&mut self, events: u64, now: Timestamp) {
        if self.upkeep.backlog.is_none() && self.store.deferred_count() > self.upkeep.lost_values {
            let end = self.store.vector().event_count();
            self.upkeep.backlog = Some(Backlog {
                start: end.saturating_sub(events),
                end,
                announced_at: now,
                lost_values: self.upkeep.lost_values,
                ..Backlog::default()
            });
            self.store_backlog();
        }
    }

    /// Gives up the missing values, unless events are missing too.
    pub(in crate::replica) fn give_up_values(&mut self, now: Timestamp) {
        if self.end_backlog_if(&|backlog, store| store.vector().dominates(&backlog.goal)) {
            self.report_if_complete(now);
        }
    }

    /// Takes the announcement of so many further events, among which `goal` has the last.
    pub(in crate::replica) fn expect(&mut self, goal: &VersionVector, events: u64, now: Timestamp) {
        let vector = self.store.vector();
        let goal: VersionVector = goal.beyond(vector).collect();
        if goal.is_empty() {
            return;
        }
        let start = vector.event_count();
        let backlog = self.upkeep.backlog.get_or_insert_with(|| Backlog {
            start,
            lost_values: self.upkeep.lost_values,
            ..Backlog::default()
        });
        if backlog.announced_at + GIVE_UP_AFTER <= now || backlog.goal.len() > GOAL_AUTHORS_MAX {
            backlog.goal = VersionVector::new();
            backlog.end = 0;
        }
        if backlog.goal.dominates(&goal) && now < backlog.announced_at + RENEWAL_INTERVAL {
            return;
        }
        backlog.announced_at = now;
        backlog.goal.merge(&goal);
        backlog.end = backlog.end.max(start.saturating_add(events));
        self.store_backlog();
    }

    /// Reports the progress of the backlog, or else that of a session. `staged` counts the events
    /// that have arrived and are not visible yet.
    pub(in crate::replica) fn report_progress(&mut self, peer: Peer, staged: u64, of_session: Option<Progress>) {
        if let Some(backlog) = &mut self.upkeep.backlog {
            let arrived = self.store.vector().event_count().saturating_add(staged);
            let skipped = backlog.start.saturating_add(self.store.deferred_count() as u64);
            backlog.done = backlog.done.max(arrived.saturating_sub(skipped));
        }
        if let Some(Progress { done, expected }) = self.backlog().or(of_session).filter(|it| it.expected > 0) {
            self.outputs
                .push_back(Output::Emit(Event::Progress { peer, done, expected }));
        }
    }

    /// Ends the backlog if everything has arrived.
    pub(in crate::replica) fn end_complete_backlog(&mut self) {
        self.end_backlog_if(&Backlog::is_complete);
    }

    /// Ends the backlog if nobody announces it any more. Call it when a source has nothing further.
    pub(in crate::replica) fn end_stale_backlog(&mut self, now: Timestamp) {
        // A source of values may have nothing further in this session, and more in the next.
        if !self.is_fetching() && self.end_backlog_if(&|backlog, _| backlog.announced_at + GIVE_UP_AFTER <= now) {
            self.report_if_complete(now);
        }
    }

    /// Lets the next source replace the goal, because announced events may be void or erased.
    pub(in crate::replica) fn mark_backlog_stale(&mut self) {
        if let Some(backlog) = &mut self.upkeep.backlog {
            backlog.announced_at = Timestamp::default();
        }
    }

    /// Returns whether it has ended the backlog.
    fn end_backlog_if(&mut self, has_ended: &dyn Fn(&Backlog, &Store) -> bool) -> bool {
        let ended = self.upkeep.backlog.take_if(|backlog| has_ended(backlog, &self.store));
        if ended.is_some() {
            self.store_backlog();
        }
        if self.upkeep.backlog.is_none() {
            self.upkeep.lost_values = self.store.deferred_count();
        }
        ended.is_some()
    }

    fn store_backlog(&mut self) {
        self.persist(Batch {
            backlog: Some(self.upkeep.backlog.as_ref().map(Backlog::encode).unwrap_or_default()),
            ..Batch::default()
        });
        self.outputs.push_back(Output::Emit(Event::BacklogChanged));
    }
}
