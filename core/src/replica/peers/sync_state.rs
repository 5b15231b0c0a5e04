//! Keeps track of which peers are in sync. Sends digests, and schedules a session when a peer
//! differs.

use alloc::vec::Vec;
use core::time::Duration;

use super::link::Link;
use crate::{
    id::Peer,
    replica::{Event, Output, Replica},
    time::Timestamp,
    wire::{Frame, INCOMPLETE},
};

/// The longest time for which a peer's digest may differ before a session is opened although one
/// side keeps changing.
const REPAIR_DELAY_MAX: Duration = Duration::from_secs(10);

/// The longest pause before a peer is asked again after failed sessions.
const BACKOFF_MAX: Duration = Duration::from_mins(1);

/// Returns the pause after so many failures: exponential backoff from `first` up to
/// [`BACKOFF_MAX`].
pub(in crate::replica) fn backoff(first: Duration, failures: u32) -> Duration {
    first.saturating_mul(1 << failures.min(16)).min(BACKOFF_MAX)
}

impl Replica {
    /// Sends a peer the current digests, unless it has them already.
    pub(in crate::replica) fn send_digest(&mut self, peer: Peer) {
        let (digest, content_digest) = (self.digest(), self.announced_content_digest());
        if let Some(link) = self.links.get_mut(&peer)
            && link.last_digest_sent != Some((digest, content_digest))
        {
            link.last_digest_sent = Some((digest, content_digest));
            self.outputs.push_back(Output::Send {
                peer,
                frame: Frame::Digest(digest, content_digest).encode(),
            });
        }
    }

    /// Tells a peer that this replica has stored its changes, if the peer waits for that.
    pub(in crate::replica) fn report_stored(&mut self, peer: Peer) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        let ended = link.ended_session.take();
        if ended.is_none() && link.last_digest_sent.is_none_or(|(_, sent)| sent & INCOMPLETE == 0) {
            return;
        }
        let digests = (self.digest(), self.announced_content_digest());
        if let Some(tag) = ended
            .filter(|ended| ended.digests == digests)
            .and_then(|ended| ended.tag)
            && let Some(link) = self.links.get_mut(&peer)
        {
            // This replica holds the state that END described. An ACK says so in fewer bytes than a
            // DIGEST.
            link.last_digest_sent = Some(digests);
            let frame = Frame::Ack(tag).encode();
            self.outputs.push_back(Output::Send { peer, frame });
        }
        self.send_digest(peer);
    }

    /// Handles [`Input::Compare`](crate::replica::Input::Compare).
    pub(in crate::replica) fn compare_with(&mut self, peer: Peer, now: Timestamp) {
        self.update_sync_state(now);
        self.send_digest(peer);
    }

    /// Returns the content digest as it is sent to peers: with a flag while this replica is no
    /// complete copy of their data.
    pub(in crate::replica) fn announced_content_digest(&self) -> u64 {
        match !self.is_incomplete() && self.is_stored() {
            true => self.content_digest(),
            false => self.content_digest() | INCOMPLETE,
        }
    }

    /// Returns when to open a session because the peer differs: after neither side has changed for
    /// a while, or after [`REPAIR_DELAY_MAX`] if one keeps changing.
    pub(in crate::replica) fn repair_at(&self, link: &Link) -> Option<Timestamp> {
        if link.incoming.is_some() || link.wants_session || !link.is_source() {
            return None;
        }
        if link.backlog_due_at.is_some() {
            return link.backlog_due_at;
        }
        // Both have applied the same events. Only an audit can find a difference in the entries.
        if let Some(state) = self.audit_state(link) {
            let failures = link.failures.max(link.audit.inconclusive());
            let delay = backoff(self.config.repair_delay, failures).max(self.config.repair_delay);
            return link
                .audit
                .is_needed(state)
                .then_some(link.active_at.max(self.sessions.changed_at) + delay);
        }
        let received_at = match link.agreement.received_at() {
            // A session between exactly these two states has ended. Another one would bring
            // nothing.
            Some(_) if link.agreement.is_settled(self.digest()) => return None,
            Some(received_at) => received_at,
            // The digest is unknown, but a session failed, so the peer may differ.
            None if link.failures > 0 => link.active_at,
            None => return None,
        };
        let delay = backoff(self.config.repair_delay, link.failures).max(self.config.repair_delay);
        let quiet = received_at.max(self.sessions.changed_at) + delay;
        let deadline = link
            .agreement
            .differs_since()
            .map_or(quiet, |since| since + REPAIR_DELAY_MAX);
        Some(quiet.min(deadline).max(link.active_at + delay))
    }

    /// Marks all peers as out of sync after a local change. The digests are compared later, when
    /// they are sent, and not at each change.
    pub(in crate::replica) fn mark_peers_stale(&mut self) {
        for (peer, link) in &mut self.links {
            if link.agreement.mark_stale() {
                self.outputs.push_back(Output::Emit(Event::SyncChanged { peer: *peer }));
            }
        }
    }

    /// Compares the digests of all peers with the current ones, and notifies callers of each peer
    /// whose state has changed.
    pub(in crate::replica) fn update_sync_state(&mut self, now: Timestamp) {
        if self.links.is_empty() {
            return;
        }
        let (digest, content_digest) = (self.digest(), self.content_digest());
        let agreed: Vec<Peer> = self
            .links
            .iter()
            .filter(|(_, link)| link.agreement.digests().is_some_and(|(theirs, _)| theirs == digest))
            .map(|(peer, _)| *peer)
            .collect();
        for peer in agreed {
            self.sessions.known_vectors.insert(peer, digest, &self.snapshot());
        }
        for (peer, link) in &mut self.links {
            if link
                .agreement
                .digests()
                .is_some_and(|(_, theirs)| theirs == content_digest)
            {
                link.audit.on_equal_contents();
            }
            if link.agreement.compare(digest, content_digest, now) {
                self.outputs.push_back(Output::Emit(Event::SyncChanged { peer: *peer }));
            }
        }
        self.confirm_by_members();
    }
}
