//! Expiry: hides entries by this device's time, and deletes them by an event (PROTOCOL.md,
//! "Expiry").
//!
//! Two clocks take part, the own one and that of a relay. Writing and hiding use the later of them,
//! and deleting the earlier. So one wrong clock can delay a deletion, but never hasten it.

use alloc::vec::Vec;
use core::time::Duration;

use crate::{
    id::Dot,
    replica::{Origin, Replica, write::pending_command::CommandKind},
    rows,
    time::Timestamp,
};

/// The wait before expired entries are deleted. A random delay of up to the same length is added,
/// so that mostly one replica writes the event. It also covers the error of a relay's time.
const DELETE_DELAY: Duration = Duration::from_secs(5);

/// The shortest time between two deletions. Each is an event, and an upload.
const DELETE_INTERVAL: Duration = Duration::from_mins(1);

/// How many entries are hidden in one step, and deleted in one transaction.
const HIDDEN_PER_STEP: usize = 4_000;
const DELETED_PER_TXN: usize = 32_000;

#[derive(Debug, Default)]
pub(in crate::replica) struct Expiry {
    /// By how many milliseconds the clock of a relay is ahead of the own one.
    pub(in crate::replica) relay_ahead_ms: i64,
    /// See [`crate::replica::Input::ClockSetBack`].
    set_back_ms: u64,
    /// `None` until a relay has reported its time in this opening.
    deletion: Option<Deletion>,
}

#[derive(Debug)]
struct Deletion {
    /// When to delete. `None` while nothing has expired.
    at: Option<Timestamp>,
    not_before: Timestamp,
}

impl Expiry {
    pub(in crate::replica) fn with_relay_ahead(relay_ahead_ms: i64) -> Self {
        Self {
            relay_ahead_ms,
            ..Self::default()
        }
    }

    /// Returns the time for writing and hiding.
    pub(in crate::replica) fn later(&self, now: Timestamp) -> Timestamp {
        Timestamp(
            now.0
                .saturating_sub(self.set_back_ms)
                .saturating_add_signed(self.relay_ahead_ms.max(0)),
        )
    }

    fn earlier(&self, now: Timestamp) -> Timestamp {
        Timestamp(
            now.0
                .saturating_sub(self.set_back_ms)
                .saturating_add_signed(self.relay_ahead_ms.min(0)),
        )
    }
}

impl Replica {
    /// Returns whether an entry has expired that readers still see. The next input hides it.
    pub fn has_expired(&self, now: Timestamp) -> bool {
        self.store
            .next_expiry()
            .is_some_and(|at| at <= self.upkeep.expiry.later(now))
    }

    /// Returns by how many milliseconds the time for hiding is ahead of the own clock at an
    /// opening.
    pub fn expiry_ahead_ms(&self) -> u64 {
        self.upkeep.expiry.relay_ahead_ms.max(0).unsigned_abs()
    }

    /// Hides some entries that have expired, or shows them again if the time has gone back.
    pub(in crate::replica) fn hide_expired(&mut self, now: Timestamp) {
        if self.store.is_idle() && self.merge.is_none() && self.commands.job.is_none() {
            let changes = self.store.hide_until(self.upkeep.expiry.later(now), HIDDEN_PER_STEP);
            self.report_changes(changes);
        }
    }

    /// Handles [`crate::replica::Input::ClockSetBack`].
    pub(in crate::replica) fn on_clock_set_back(&mut self, by_ms: u64, now: Timestamp) {
        self.upkeep.expiry.set_back_ms = by_ms;
        self.hide_expired(now);
    }

    /// Handles [`crate::replica::Input::RelayClock`].
    pub(in crate::replica) fn on_relay_clock(&mut self, ahead_ms: i64, now: Timestamp) {
        self.upkeep.expiry.deletion.get_or_insert(Deletion {
            at: None,
            not_before: now,
        });
        if core::mem::replace(&mut self.upkeep.expiry.relay_ahead_ms, ahead_ms) != ahead_ms {
            let mut edit = self.store.edit();
            edit.set_relay_ahead(ahead_ms);
            let (batch, _) = edit.finish(Origin::Local);
            self.persist(batch);
            self.hide_expired(now);
        }
    }

    /// Returns when an entry has to be hidden or deleted next, by the own clock.
    pub(in crate::replica) fn expiry_timeout(&self) -> Option<Timestamp> {
        let ahead = self.upkeep.expiry.relay_ahead_ms;
        let own = |time: Timestamp, ahead: i64| {
            let wall = time.0.saturating_add_signed(ahead.saturating_neg());
            Timestamp(wall.saturating_add(self.upkeep.expiry.set_back_ms))
        };
        let hide_at = self.store.next_expiry().map(|at| own(at, ahead.max(0)));
        let Some(deletion) = self
            .upkeep
            .expiry
            .deletion
            .as_ref()
            .filter(|_| self.check_writable().is_ok())
        else {
            return hide_at;
        };
        let expired_at = self
            .store
            .first_expiry()
            .map(|at| own(at, ahead.min(0)).max(deletion.not_before));
        [hide_at, deletion.at.or(expired_at)].into_iter().flatten().min()
    }

    /// Deletes expired entries, if that is due. A replica that cannot write leaves them to others.
    pub(in crate::replica) fn delete_expired(&mut self, now: Timestamp) {
        let time = self.upkeep.expiry.earlier(now);
        let can_write = self.check_writable().is_ok();
        let Some(deletion) = self.upkeep.expiry.deletion.as_mut().filter(|_| can_write) else {
            return;
        };
        let mut dots = Vec::new();
        if deletion.at.take_if(|at| *at <= now).is_some() {
            dots = rows::expired_dots(&self.store, time, DELETED_PER_TXN);
            deletion.at = (dots.len() >= DELETED_PER_TXN).then_some(now);
            deletion.not_before = now + DELETE_INTERVAL;
        } else if deletion.at.is_none()
            && deletion.not_before <= now
            && self.store.first_expiry().is_some_and(|at| at <= time)
        {
            let jitter = Duration::from_millis(self.random.below(DELETE_DELAY.as_millis() as u64));
            deletion.at = Some(now + DELETE_DELAY + jitter);
        }
        self.remove_dots(dots);
    }

    /// Handles [`crate::replica::Input::DeleteExpired`].
    pub(in crate::replica) fn hasten_deletion(&mut self, now: Timestamp) {
        if let Some(deletion) = &mut self.upkeep.expiry.deletion
            && self.store.first_expiry().is_some()
        {
            deletion.at = Some(now);
            self.delete_expired(now);
        }
    }

    /// Writes an event that removes these entries. It names dots, so a renewal of their keys stays.
    fn remove_dots(&mut self, dots: Vec<Dot>) {
        if !dots.is_empty() {
            self.queue_own_command(CommandKind::Remove(dots));
        }
    }
}
