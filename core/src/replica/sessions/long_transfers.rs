//! Long transfers between members: they go from sync point to sync point, and keep their stage on
//! the disk (PROTOCOL.md, "Sync points" and "Interrupted sessions").

use alloc::vec::Vec;
use core::time::Duration;

use crate::{
    causality::VersionVector,
    id::Peer,
    replica::{Event, Output, Replica, peers::link::Link, values::value_fetcher::DISK_TIMEOUT},
    store::SyncPoint,
    sync::Incoming,
    time::Timestamp,
    wire::{AuthorTable, BundleContents, Frame, Tag},
};

/// Each sync point that is sent costs a round trip, so the later sessions take up to this many at
/// once: 4 MiB. That is half the limit of the receiver's journal.
const SYNC_POINTS_PER_SESSION_MAX: u64 = 8;

/// After this time without a frame, another member may send the backlog too.
const STALL_TIME: Duration = Duration::from_secs(5);

/// How often to check whether the source of the backlog has ended or stalled.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The most tips that BACKLOG names.
const GOAL_TIPS_MAX: usize = 64;

/// The beginning and the end of a long answer.
pub(super) struct LongAnswer {
    /// The encoded BACKLOG.
    pub(super) frame: Vec<u8>,
    pub(super) sync_point: Option<SyncPoint>,
}

impl Replica {
    /// Plans the answer to a HELLO, unless it is short.
    pub(super) fn plan_long_answer(&self, tag: Tag, announced: &VersionVector) -> Option<LongAnswer> {
        let store = &self.store;
        let step_bytes = self.config.step_bytes() as u64;
        if store.size() < step_bytes {
            return None;
        }
        let events = store.vector().events_beyond(announced);
        let all_events = store.vector().event_count();
        let lacks_tip = |sync_point: &SyncPoint| {
            store
                .frontier()
                .dots()
                .any(|dot| !announced.covers(&dot) && !sync_point.vector.covers(&dot))
        };
        // The receiver recognises a sync point by an END that does not cover the tips in BACKLOG.
        // So use a sync point only if there is a tip that neither it nor the receiver has.
        let sync_point = store
            .next_sync_point(announced, SYNC_POINTS_PER_SESSION_MAX)
            .filter(lacks_tip);
        // Estimate the answer's length as `size * events / all_events`. It is short if that is less
        // than `step_bytes`.
        if sync_point.is_none() && events.saturating_mul(store.size() / step_bytes) < all_events {
            return None;
        }
        let tips = store.frontier().dots();
        let later = tips.filter(|dot| {
            !announced.covers(dot)
                && sync_point
                    .as_ref()
                    .is_none_or(|sync_point| !sync_point.vector.covers(dot))
        });
        let tips: VersionVector = later.take(GOAL_TIPS_MAX).map(|dot| (dot.author, dot.n)).collect();
        let goal = &mut Vec::new();
        AuthorTable::default().write_counts(&tips, goal);
        let frame = Frame::Backlog { tag, events, goal }.encode();
        (!tips.is_empty()).then_some(LongAnswer { frame, sync_point })
    }

    /// Returns whether a replay or a session may be bringing a backlog.
    pub(super) fn has_backlog_source(&self, now: Timestamp) -> bool {
        let is_source =
            |link: &Link| link.incoming.is_some() && !link.declines_backlog && now < link.active_at + STALL_TIME;
        self.is_disk_behind(now) || now < self.sessions.replaying_until || self.links.values().any(is_source)
    }

    /// Postpones the session with a peer that has a backlog for this replica, while another session
    /// or a replay may be bringing the same events, or the disk is behind. So the backlog is not
    /// downloaded twice. Returns whether the session was postponed.
    pub(super) fn postpone_backlog(&mut self, peer: Peer, now: Timestamp) -> bool {
        let has_source = self.has_backlog_source(now);
        let Some(link) = self
            .links
            .get_mut(&peer)
            .filter(|link| has_source && link.backlog_due_at.is_some())
        else {
            return false;
        };
        link.backlog_due_at = Some(now + CHECK_INTERVAL);
        link.wants_session = false;
        true
    }

    /// Called when BACKLOG arrives. If our HELLO has declined a long answer, the peer sends nothing
    /// more. So this ends the session, and schedules another one for the backlog.
    pub(super) fn end_declined_session(&mut self, peer: Peer, now: Timestamp) {
        if let Some(link) = self.links.get_mut(&peer).filter(|link| link.declines_backlog) {
            self.sessions.stages.discard(link.incoming.take());
            self.request_next_sync_point(peer, now);
        }
    }

    /// Opens the session for the next sync point as soon as the disk allows it.
    pub(in crate::replica) fn request_next_sync_point(&mut self, peer: Peer, now: Timestamp) {
        let has_room = !self.is_disk_behind(now);
        if let Some(link) = self.links.get_mut(&peer) {
            link.audit.on_interrupted();
            link.backlog_due_at = Some(now + DISK_TIMEOUT);
            link.wants_session = has_room;
        }
        self.open_sessions(now);
    }

    /// Asks for the next sync points, if the disk has caught up.
    pub(in crate::replica) fn advance_next_sync_points(&mut self, now: Timestamp) {
        let is_waiting = |link: &Link| link.backlog_due_at.is_some();
        if !self.is_disk_behind(now) && self.links.values().any(is_waiting) {
            // A HELLO contains the digests, which are not valid in the middle of a merge or a
            // command. In that case only make the session due, so that a later tick opens it.
            let is_idle = self.merge.is_none() && self.commands.job.is_none();
            for link in self.links.values_mut().filter(|link| is_waiting(link)) {
                link.backlog_due_at = Some(now);
                link.wants_session |= is_idle;
            }
            if is_idle {
                self.open_sessions(now);
            }
        }
    }

    /// Keeps the stage of an interrupted session, so that later sessions resume from it.
    pub(in crate::replica) fn keep_stage(&mut self, interrupted: Option<Incoming>, now: Timestamp) {
        if let Some(mut incoming) = interrupted {
            self.save_bundles(incoming.take_bundles(true));
            self.sessions.stages.keep(incoming.into_staged(), now);
        }
    }

    pub(in crate::replica) fn stage_expires_at(&self) -> Option<Timestamp> {
        self.sessions.stages.expires_at().filter(|_| self.backlog().is_none())
    }

    pub(super) fn save_bundles(&mut self, bundles: Vec<(Vec<u8>, BundleContents)>) {
        self.sessions.requested_bundles += bundles.len() as u64;
        let events = bundles
            .into_iter()
            .map(|(bytes, contents)| Event::SaveBundle(bytes, contents));
        self.outputs.extend(events.map(Output::Emit));
    }
}
