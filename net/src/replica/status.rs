//! The status that callers see: links, relays, storage and refusals.

use std::{future::pending, time::Duration};

use futures::future::{Either, select};
use gossipstore_core::{
    causality::VersionVector,
    id::Peer,
    replica::{Event, Rights},
    wire::WireError,
};

use super::{SharedReplica, State};
use crate::{
    member_list::MemberRole,
    replica::events::WatchedPrefixes,
    status,
    status::{Access, PeerStatus, Refusals, Status, StorageStatus, SyncState, TabRole, saving::OwnWrites},
    storage::MaybeSync,
};

/// A test of the status that a task waits for.
pub(crate) trait Condition: Fn(&Status) -> bool + MaybeSync {}

impl<F: Fn(&Status) -> bool + MaybeSync> Condition for F {}

impl SharedReplica {
    pub(crate) fn status(&self) -> Status {
        self.status_up_to(None)
    }

    /// Returns the status for a caller that waits for the writes of this device, and for those of
    /// others only up to a vector. Others may go on writing for ever.
    pub(crate) fn status_up_to(&self, goal: Option<&VersionVector>) -> Status {
        self.lock().status_up_to(goal)
    }

    /// Waits until a condition holds, the time is over, or the store is closed. The condition is
    /// checked after each event.
    pub(crate) async fn wait_until(&self, condition: &dyn Condition, timeout: Option<Duration>) {
        let mut events = self.subscribe(Some(WatchedPrefixes::default()));
        let mut deadline = match timeout {
            Some(timeout) => Either::Left(self.sleep(timeout)),
            None => Either::Right(pending()),
        };
        while !condition(&self.status())
            && matches!(select(events.next(), &mut deadline).await, Either::Left((Ok(_), _)))
        {}
    }

    /// Counts an invalid gossip message, and notifies subscribers.
    pub(crate) fn count_invalid_gossip(&self, peer: Peer, error: WireError) {
        let error = error.into();
        self.lock().emit(Event::GossipRefused { peer, error });
    }
}

impl State {
    /// Tells the roster when the first sync with a writer or with the mailboxes is complete.
    pub(super) fn notice_arrival(&mut self) {
        if self.roster.has_arrived() || self.replica.backlog().is_some() || self.relays.sockets().is_empty() {
            return;
        }
        let is_writer = |peer: &&Peer| {
            self.roster
                .peer_role(**peer)
                .is_some_and(|role| MemberRole::from(role) >= MemberRole::Writer)
        };
        let mut writers = self.links.peers().keys().filter(is_writer);
        let is_synced =
            writers.any(|peer| self.replica.in_sync(*peer) == Some(true)) || self.relays.has_read_mailboxes();
        // The first owner derives its place in the log from its secret, so a relay or a device that
        // has never seen the store looks like one with an empty store. A log proves nothing either,
        // because readers bring one. Unless events have come, the data may be in a mailbox that is
        // not read yet.
        let own = self.replica.store().own_authors();
        let has_received = self.replica.vector().iter().any(|(author, _)| !own.contains(&author));
        let is_synced = is_synced && (has_received || !self.relays.has_unread_mailbox());
        if is_synced && Access::from(self.roster.access()).is_reader() {
            self.roster.on_arrived();
        }
    }

    pub(super) fn has_arrived(&self) -> bool {
        self.roster.has_arrived() || self.relays.sockets().is_empty()
    }

    /// See [`Self::mailbox_status`] for `goal`.
    fn status_up_to(&self, goal: Option<&VersionVector>) -> Status {
        let responsive = self
            .links
            .peers()
            .values()
            .filter(|linked| !linked.report.is_unresponsive);
        let is_disconnected = self.relays.settings().is_disconnected;
        let paths = responsive.map(|linked| linked.report.path);
        let relays = self.relays.relay_status(self.roster.is_visitor());
        let mailboxes = self.mailbox_status(goal);
        let network = status::network(is_disconnected, paths, &relays, &mailboxes);
        let has_peers = !self.links.peers().is_empty();
        let files = self
            .files
            .status(self.replica.store(), &self.relays, self.roster.is_writer(), has_peers);
        // After a removal, all files on the device count as unsent, also those of others.
        let has_rejected_files = files.pending > 0 && self.roster.rights() == Rights::Read;
        let record = self.history.record();
        let status = Status {
            sync: SyncState::Checking,
            partial: self.replica.backlog().map(Into::into),
            arrived: self.has_arrived(),
            synced_at: record.synced_at.map(|at| at.0),
            outdated: self.roster.log().needs_newer_version(),
            near_limit: match self.replica.vector().len() > self.replica.config().authors_max / 2 {
                true => Some("authors"),
                false => self.roster.log().is_half_full_of_notes().then_some("stores"),
            },
            tab: TabRole::Leader,
            access: self.roster.access().into(),
            invitation_refused: self.roster.refusal().map(Into::into),
            writes_rejected: self.has_rejected_writes && !self.has_mailbox_with_own_writes() || has_rejected_files,
            network,
            disconnected: is_disconnected,
            peers: self
                .links
                .peers()
                .iter()
                .map(|(peer, linked)| PeerStatus {
                    id: linked.id.to_string(),
                    by: self.roster.peer_member(*peer).unwrap_or_default().to_string(),
                    role: self.roster.peer_role(*peer).map_or(MemberRole::Reader, Into::into),
                    path: linked.report.path,
                    relayed_because: linked.report.relayed_because.clone(),
                    // One decimal: browsers measure no more precisely than 0.1 ms.
                    rtt_ms: linked
                        .report
                        .rtt
                        .map(|rtt| (rtt.as_secs_f64() * 10_000.0).round() / 10.0),
                    unresponsive: linked.report.is_unresponsive,
                    in_sync: self.replica.in_sync(*peer) == Some(true),
                    in_memory: linked.is_in_memory,
                    is_copy: !self.links.is_copy_ignored(*peer),
                    bytes_in: linked.bytes_in,
                    bytes_out: linked.bytes_out,
                })
                .collect(),
            storage: StorageStatus {
                kind: self.disk.kind(),
                persisted: false,
                used_bytes: self.replica.store().totals().bytes,
                missing: self.replica.store().missing_count(),
                unsaved: self.replica.pending(),
                quota_bytes: None,
                problem: self.disk.problem().map(|failure| failure.reason.to_string()),
                lost: None,
            },
            relays,
            mailboxes,
            files,
            pending: 0,
            confirmation: record.confirmation(|| self.replica.digest(), &self.roster.membership().relays),
            refused: Refusals {
                transactions: self.replica.dropped_txns(),
                presences: self.replica.presences().rejected(),
                ..self.links.refused()
            },
        };
        status.with_sync(OwnWrites {
            uncopied: self.uncopied_count(),
            has_unsent_change: self.roster.has_unsent_change(),
            is_storage_failing: self.disk.problem().is_some(),
        })
    }
}
