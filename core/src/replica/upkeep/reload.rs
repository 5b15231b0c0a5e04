//! The consequences of a removal for the data (PROTOCOL.md, section 10).
//!
//! Nobody takes events from a reader. So a reader may hold the last gossip or the lies of a removed
//! writer for ever, although no writer has them. It cannot take single events back, because they
//! have superseded others. So it *reloads*: it deletes its data, and gets that of the writers.

use alloc::{sync::Arc, vec::Vec};
use core::time::Duration;

use crate::{
    id::Dot,
    replica::{
        Event, Origin, Output, Replica, Rights, VersionVector, empty_store,
        peers::link::{Link, PeerKind},
    },
    store::Batch,
    time::Timestamp,
};

/// How long a writer may lack events that a reader has, because they are still on their way.
const GRACE_PERIOD: Duration = Duration::from_secs(30);

/// The pause between reloads doubles so often, to about an hour.
const DOUBLINGS_MAX: u32 = 7;

/// Slows down a reader whose writers differ from each other, so that no reload satisfies all.
#[derive(Debug, Default)]
pub(in crate::replica) struct ReloadBackoff {
    doublings: u32,
    until: Timestamp,
}

/// Whether a reader may hold events that no writer has.
#[derive(Debug, Default)]
pub(in crate::replica) enum ReloadState {
    #[default]
    Idle,
    /// A writer was removed, and there was no comparison since.
    Unchecked,
    /// A writer lacked some of these events. It is asked again at a time.
    Waiting(Arc<VersionVector>, Timestamp),
    /// That time is over, so the next comparison decides.
    Overdue(Arc<VersionVector>),
    /// The writers lack own ones among these events, and the application was told.
    Rejected(Arc<VersionVector>),
    /// The next tick reloads.
    Due,
}

impl ReloadState {
    pub(in crate::replica) fn is_due(&self) -> bool {
        matches!(self, Self::Due)
    }

    pub(in crate::replica) fn poll_timeout(&self) -> Option<Timestamp> {
        match self {
            Self::Waiting(_, until) => Some(*until),
            _ => None,
        }
    }
}

impl Replica {
    /// Handles [`Input::WriterRemoved`](crate::replica::Input::WriterRemoved).
    pub(in crate::replica) fn on_writer_removed(&mut self, now: Timestamp) {
        if self.commands.rights != Rights::Write {
            self.upkeep.reload = ReloadState::Unchecked;
        }
        self.mark_backlog_stale();
        self.restart_sessions(now);
    }

    /// Handles [`Input::MailboxRead`](crate::replica::Input::MailboxRead).
    pub(in crate::replica) fn on_mailbox_read(&mut self, theirs: &VersionVector, now: Timestamp) {
        let is_own = |(author, _): &(_, u64)| self.store.own_authors().contains(author);
        let missing: VersionVector = self.store.vector().beyond(theirs).filter(is_own).collect();
        // An empty mailbox was erased, lost or never filled. It does not show what the writers
        // have.
        if theirs.is_empty() && missing.is_empty() {
            return;
        }
        // The mailbox has lost writes of this former writer. Only a writer can bring them back.
        if self.commands.rights == Rights::Read
            && matches!(self.upkeep.reload, ReloadState::Idle)
            && !missing.is_empty()
        {
            self.upkeep.reload = ReloadState::Waiting(Arc::new(missing), now + GRACE_PERIOD);
        }
        self.compare_with_writer(Some(theirs), now);
    }

    /// Handles the end of a complete sync with a writer or a mailbox. `theirs` is `None` if it is
    /// only known to be behind.
    pub(in crate::replica) fn compare_with_writer(&mut self, theirs: Option<&VersionVector>, now: Timestamp) {
        let (unchecked, is_overdue) = match &self.upkeep.reload {
            ReloadState::Idle | ReloadState::Due => return,
            ReloadState::Unchecked => (self.snapshot(), false),
            ReloadState::Waiting(unchecked, until) => (Arc::clone(unchecked), *until <= now),
            ReloadState::Overdue(unchecked) | ReloadState::Rejected(unchecked) => (Arc::clone(unchecked), true),
        };
        if self.commands.rights == Rights::Write || theirs.is_some_and(|theirs| theirs.dominates(&unchecked)) {
            self.upkeep.reload = ReloadState::Idle;
            return self.outputs.push_back(Output::Emit(Event::Agreed));
        }
        let mut own = self.store.own_authors().iter().map(|(author, _)| author);
        let lacks_own =
            own.any(|author| theirs.map_or(0, |theirs| theirs.get(&author)) < self.store.vector().get(&author));
        // Events that have never left this device are not on their way.
        let is_overdue = is_overdue || self.store.own_authors().iter().any(|(_, delivery)| !delivery.is_sent);
        match self.upkeep.reload {
            ReloadState::Unchecked if !is_overdue => {
                self.upkeep.reload = ReloadState::Waiting(unchecked, now + GRACE_PERIOD)
            }
            _ if !is_overdue => {}
            _ if !lacks_own => self.upkeep.reload = ReloadState::Due,
            ReloadState::Rejected(_) => {}
            // Own writes are never deleted.
            _ if theirs.is_some() || self.unconfirmed() > 0 => {
                self.upkeep.reload = ReloadState::Rejected(unchecked);
                self.outputs.push_back(Output::Emit(Event::WritesRejected));
            }
            _ => {}
        }
    }

    /// Asks a writer again, or reloads, if that is due.
    pub(in crate::replica) fn reload_if_due(&mut self, now: Timestamp) {
        if let ReloadState::Waiting(unchecked, until) = &self.upkeep.reload
            && *until <= now
        {
            self.upkeep.reload = ReloadState::Overdue(Arc::clone(unchecked));
            self.request_session(None, now);
        }
        if self.commands.rights == Rights::Read
            && (self.upkeep.reload.is_due() || self.divergence_timeout().is_some_and(|due| due <= now))
        {
            self.reload(now);
        } else if self.upkeep.reload.is_due() {
            self.upkeep.reload = ReloadState::Idle;
        }
    }

    /// Returns when to reload, if this reader lacks entries of a writer with the same vector. An
    /// audit removes entries, but cannot bring any back.
    pub(in crate::replica) fn divergence_timeout(&self) -> Option<Timestamp> {
        let differs = |link: &Link| {
            link.kind == PeerKind::Writer && self.audit_state(link).is_some_and(|state| link.audit.has_failed(state))
        };
        let has_diverged = self.commands.rights == Rights::Read && self.links.values().any(differs);
        has_diverged.then_some(self.upkeep.reload_backoff.until)
    }

    fn reload(&mut self, now: Timestamp) {
        let backoff = &mut self.upkeep.reload_backoff;
        backoff.until = now + GRACE_PERIOD * (1 << backoff.doublings);
        backoff.doublings = DOUBLINGS_MAX.min(backoff.doublings + 1);
        self.reset(now);
    }

    /// Handles [`Input::Reset`](crate::replica::Input::Reset).
    pub(in crate::replica) fn reset(&mut self, now: Timestamp) {
        let dots: Vec<Dot> = self.live_dots().collect();
        let mut edit = self.store.edit();
        dots.iter().for_each(|dot| edit.remove(dot));
        let (Batch { removed, .. }, changes) = edit.finish(Origin::Remote);
        self.report_changes(changes);
        self.store = empty_store(&self.config, &mut self.random);
        self.queries.take();
        self.fetcher = Default::default();
        self.acceptance = Default::default();
        self.commands.author = None;
        self.upkeep.backlog = None;
        self.upkeep.reload = ReloadState::Idle;
        for link in self.links.values_mut() {
            link.audit = Default::default();
            link.wants_session = true;
        }
        let reset = Batch {
            removed,
            is_reset: true,
            ..Batch::default()
        };
        self.commit(reset, Vec::new(), now);
        self.outputs.push_back(Output::Emit(Event::Agreed));
        self.restart_sessions(now);
    }

    /// Drops all events that are not applied, and asks for them again.
    fn restart_sessions(&mut self, now: Timestamp) {
        self.pending_txns.clear();
        self.discard_stage();
        for link in self.links.values_mut() {
            link.wants_session |= link.incoming.is_some() || self.commands.rights != Rights::Write;
            self.sessions.stages.discard(link.incoming.take());
        }
        self.open_sessions(now);
    }
}
