//! The links of a store, over the network or inside this process, and their authorization.

use std::time::Duration;

use gossipstore_core::{id::Peer, ordered::OrderedMap, roster::Envelope, time::Timestamp};
use libp2p::PeerId;

use super::{LinkedPeer, local_peers::LocalPeer};
use crate::gossip::SeenCache;

/// How long a link may stay without being authorized. Merging the longest logs takes seconds.
const AUTHORIZATION_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Debug, Default)]
pub(super) struct Links {
    /// The links that the roster has authorized.
    peers: OrderedMap<Peer, LinkedPeer>,
    /// The other links, and when they are closed.
    candidates: OrderedMap<Peer, (LinkedPeer, Timestamp)>,
    /// The members whose links have waited too long, until the driver takes them.
    overdue: Vec<PeerId>,
    /// The replicas in this process, and how many there have been.
    locals: OrderedMap<Peer, LocalPeer>,
    local_count: u64,
    /// The gossip messages that these have got.
    seen_by_locals: SeenCache,
    /// The sender of each refused frame, until the driver takes it.
    violations: Vec<Peer>,
}

impl Links {
    /// Returns the authorized links.
    pub(super) fn peers(&self) -> &OrderedMap<Peer, LinkedPeer> {
        &self.peers
    }

    /// Iterates over the authorized links over the network.
    pub(super) fn network_peers(&self) -> impl Iterator<Item = (Peer, PeerId)> {
        let remote = self.peers.iter().filter(|(peer, _)| !self.locals.contains_key(peer));
        remote.map(|(peer, linked)| (*peer, linked.id))
    }

    pub(super) fn peer_mut(&mut self, peer: Peer) -> Option<&mut LinkedPeer> {
        self.peers.get_mut(&peer)
    }

    /// Returns a link, whether it is authorized or not.
    pub(super) fn get_mut(&mut self, peer: Peer) -> Option<&mut LinkedPeer> {
        self.peers
            .get_mut(&peer)
            .or(self.candidates.get_mut(&peer).map(|(linked, _)| linked))
    }

    pub(super) fn add(&mut self, peer: Peer, linked: LinkedPeer, now: Timestamp) {
        self.candidates.insert(peer, (linked, now + AUTHORIZATION_TIMEOUT));
    }

    pub(super) fn authorize(&mut self, peer: Peer) {
        self.peers
            .extend(self.candidates.remove(&peer).map(|(linked, _)| (peer, linked)));
    }

    pub(super) fn revoke(&mut self, peer: Peer, now: Timestamp) {
        if let Some(linked) = self.peers.remove(&peer) {
            self.add(peer, linked, now);
        }
    }

    /// Removes a link that is not authorized.
    pub(super) fn remove(&mut self, peer: Peer) {
        self.candidates.remove(&peer);
    }

    /// Removes all links. Replicas in this process can still take their last messages.
    pub(super) fn clear(&mut self) {
        self.peers.clear();
        self.candidates.clear();
    }

    /// Returns when [`Self::find_overdue`] has work.
    pub(super) fn poll_timeout(&self) -> Option<Timestamp> {
        self.candidates.values().map(|(_, until)| *until).min()
    }

    pub(super) fn find_overdue(&mut self, now: Timestamp) {
        for (peer, (linked, until)) in self.candidates.iter_mut().filter(|(_, (_, until))| *until <= now) {
            *until = now + AUTHORIZATION_TIMEOUT;
            self.overdue
                .extend((!self.locals.contains_key(peer)).then_some(linked.id));
        }
    }

    pub(super) fn take_overdue(&mut self) -> Vec<PeerId> {
        std::mem::take(&mut self.overdue)
    }

    pub(super) fn record_violation(&mut self, peer: Peer) {
        match self.locals.get_mut(&peer) {
            Some(local) => local.is_refused = true,
            None => self.violations.push(peer),
        }
    }

    pub(super) fn take_violations(&mut self) -> Vec<Peer> {
        std::mem::take(&mut self.violations)
    }

    pub(super) fn has_work_for_driver(&self) -> bool {
        !self.violations.is_empty() || !self.overdue.is_empty()
    }

    /// Registers a replica of this process, and returns its peer number: `peer`, or a new one.
    pub(super) fn add_local(&mut self, peer: Option<Peer>, local: LocalPeer) -> Peer {
        let peer = peer.unwrap_or_else(|| self.next_local_number());
        self.locals.insert(peer, local);
        peer
    }

    pub(super) fn next_local_number(&mut self) -> Peer {
        // Members are numbered upwards from 0, so these count downwards from the maximum. No number
        // is used twice, because the task of an earlier link may end after a new one was made.
        self.local_count += 1;
        Peer(u64::MAX - self.local_count)
    }

    pub(super) fn local(&mut self, peer: Peer) -> Option<&mut LocalPeer> {
        self.locals.get_mut(&peer)
    }

    pub(super) fn remove_local(&mut self, peer: Peer) -> Option<LocalPeer> {
        self.locals.remove(&peer)
    }

    pub(super) fn wake_locals(&mut self) {
        self.locals.values_mut().for_each(LocalPeer::wake);
    }

    pub(super) fn has_local_members(&self) -> bool {
        self.locals.keys().any(|peer| self.peers.contains_key(peer))
    }

    pub(super) fn have_locals_seen(&self, envelope: &[u8]) -> bool {
        self.seen_by_locals.contains(Envelope::invariant(envelope))
    }

    /// Passes a new envelope to the members in this process, except its sender. Returns them.
    pub(super) fn gossip_to_locals(&mut self, from: Option<Peer>, envelope: &[u8]) -> Vec<Peer> {
        let is_new = self.has_local_members() && self.seen_by_locals.insert(Envelope::invariant(envelope));
        let mut targets = Vec::new();
        for (peer, local) in self.locals.iter_mut() {
            if is_new && Some(*peer) != from && self.peers.contains_key(peer) {
                local.send_gossip(envelope);
                targets.push(*peer);
            }
        }
        targets
    }
}
