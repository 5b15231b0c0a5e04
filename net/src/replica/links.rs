//! The links of a store, over the network or inside this process, and their authorization.

use std::{collections::VecDeque, mem, task::Waker, time::Duration};

use gossipstore_core::{id::Peer, ordered::OrderedMap, roster::Envelope, time::Timestamp};
use libp2p::PeerId;

use super::peer_numbers::PeerNumbers;
use crate::{
    gossip::SeenCache,
    runtime::effects::Effects,
    status::{PeerPath, Refusals},
};

/// How long a link may stay without being authorized. Merging the longest logs takes seconds.
const AUTHORIZATION_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Debug, Default)]
pub(crate) struct Links {
    /// The links that the roster has authorized.
    peers: OrderedMap<Peer, LinkedPeer>,
    /// The other links, and when they are closed.
    candidates: OrderedMap<Peer, (LinkedPeer, Timestamp)>,
    numbers: PeerNumbers,
    /// The replicas in this process, and how many there have been.
    locals: OrderedMap<Peer, LocalPeer>,
    local_count: u64,
    /// The gossip messages that these have got.
    seen_by_locals: SeenCache,
    /// The peer whose frame or message left the replica with unfinished work.
    work_source: Option<Peer>,
    /// The last result of [`Self::update_ignored_copies`].
    ignored_copies: Vec<Peer>,
    for_driver: DriverWork,
    refused: Refusals,
    effects: Effects,
}

/// The work that waits for the driver, beside frames and gossip.
#[derive(PartialEq, Eq, Debug, Default)]
pub(crate) struct DriverWork {
    /// Whether the log has changed the own keys.
    pub(crate) has_new_keys: bool,
    /// The sender of each refused frame. The replica may refuse an input long after it was given.
    pub(crate) violations: Vec<Peer>,
    /// The members whose links have waited too long for their authorization.
    pub(crate) overdue: Vec<PeerId>,
    /// The time of work that a peer has left, which counts towards its rate limit.
    pub(crate) uncharged: Option<(Peer, Duration)>,
}

/// The facts about the path to a peer.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct PathReport {
    pub(crate) path: PeerPath,
    pub(crate) relayed_because: Option<String>,
    pub(crate) rtt: Option<Duration>,
    pub(crate) is_unresponsive: bool,
}

impl PathReport {
    /// The path to a peer on this device.
    pub(crate) const LOCAL: Self = Self {
        path: PeerPath::Direct,
        relayed_because: None,
        rtt: None,
        is_unresponsive: false,
    };
}

/// A linked peer, with the details that the status shows.
#[derive(Debug)]
pub(crate) struct LinkedPeer {
    pub(super) id: PeerId,
    pub(super) report: PathReport,
    /// Whether it has said that it keeps the store only in memory.
    pub(super) is_in_memory: bool,
    /// Whether it runs in this process, and so is lost with this device.
    is_on_this_device: bool,
    pub(crate) bytes_in: u64,
    pub(crate) bytes_out: u64,
}

impl LinkedPeer {
    pub(crate) fn new(id: PeerId, report: PathReport) -> Self {
        Self {
            id,
            report,
            is_in_memory: false,
            is_on_this_device: false,
            bytes_in: 0,
            bytes_out: 0,
        }
    }
}

/// The messages that wait for a replica in this process.
#[derive(Debug, Default)]
pub(super) struct LocalPeer {
    pub(super) frames: VecDeque<Vec<u8>>,
    pub(super) envelopes: VecDeque<Vec<u8>>,
    pub(super) waker: Option<Waker>,
    /// Whether the store's replica has refused one of its frames.
    pub(super) is_refused: bool,
}

impl LocalPeer {
    pub(super) fn send(&mut self, frame: Vec<u8>) {
        self.frames.push_back(frame);
        self.wake();
    }

    pub(super) fn send_gossip(&mut self, envelope: &[u8]) {
        self.envelopes.push_back(envelope.into());
        self.wake();
    }

    /// Takes the next gossip message or else frame, and says whether it was the last frame.
    pub(super) fn pop(&mut self) -> Option<(Vec<u8>, bool)> {
        match self.envelopes.pop_front() {
            Some(message) => Some((message, false)),
            None => Some((self.frames.pop_front()?, self.frames.is_empty())),
        }
    }

    pub(super) fn wake(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

impl Links {
    pub(super) fn take_effects(&mut self) -> Effects {
        mem::take(&mut self.effects)
    }

    /// Returns the number of a member. It gets the same one again, also from another endpoint.
    pub(crate) fn peer_number(&mut self, member: &PeerId) -> Peer {
        self.numbers.get_or_assign(member)
    }

    pub(crate) fn set_path(&mut self, peer: Peer, report: PathReport) {
        if let Some(linked) = self.get_mut(peer)
            && linked.report != report
        {
            linked.report = report;
            self.effects.changes_status = true;
        }
    }

    /// Counts the bytes of frames, without an event.
    pub(crate) fn count_bytes(&mut self, peer: Peer, received: usize, sent: usize) {
        if let Some(linked) = self.get_mut(peer) {
            linked.bytes_in += received as u64;
            linked.bytes_out += sent as u64;
        }
    }

    pub(super) fn set_in_memory(&mut self, peer: Peer) {
        if let Some(linked) = self.get_mut(peer) {
            linked.is_in_memory = true;
        }
    }

    pub(super) fn set_on_this_device(&mut self, peer: Peer) {
        if let Some(linked) = self.get_mut(peer) {
            linked.is_on_this_device = true;
        }
    }

    /// Returns the linked members whose copies do not count, if they have changed.
    pub(super) fn update_ignored_copies(&mut self, counts_memory: bool, has_mailboxes: bool) -> Option<Vec<Peer>> {
        let is_ignored =
            |linked: &LinkedPeer| linked.is_in_memory && !counts_memory || linked.is_on_this_device && has_mailboxes;
        let ignored = self.peers.iter().filter(|(_, linked)| is_ignored(linked));
        let ignored = Vec::from_iter(ignored.map(|(peer, _)| *peer));
        (mem::replace(&mut self.ignored_copies, ignored) != self.ignored_copies).then(|| self.ignored_copies.clone())
    }

    pub(super) fn is_copy_ignored(&self, peer: Peer) -> bool {
        self.ignored_copies.contains(&peer)
    }

    pub(super) fn refused(&self) -> Refusals {
        self.refused
    }

    pub(crate) fn count_refusals(&mut self, update: impl FnOnce(&mut Refusals)) {
        let before = self.refused;
        update(&mut self.refused);
        self.effects.changes_status |= self.refused != before;
    }

    pub(super) fn set_work_source(&mut self, peer: Option<Peer>) {
        self.work_source = peer;
    }

    /// Charges the time of a tick to the peer that has left the work, if any.
    pub(super) fn charge_tick(&mut self, time: Duration, has_work_left: bool) {
        if let Some(peer) = self.work_source {
            let before = self.for_driver.uncharged.filter(|(other, _)| *other == peer);
            self.for_driver.uncharged = Some((peer, time + before.map_or_default(|(_, work)| work)));
            self.work_source = has_work_left.then_some(peer);
        }
    }

    pub(super) fn on_new_keys(&mut self) {
        self.for_driver.has_new_keys = true;
    }

    /// Returns the authorized links.
    pub(super) fn peers(&self) -> &OrderedMap<Peer, LinkedPeer> {
        &self.peers
    }

    /// Iterates over the authorized links over the network.
    pub(crate) fn network_peers(&self) -> impl Iterator<Item = (Peer, PeerId)> {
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

    /// Adds a link. It becomes a peer of the replica once the roster has authorized it.
    pub(crate) fn add(&mut self, peer: Peer, linked: LinkedPeer, now: Timestamp) {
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

    /// Tells the driver about network links that have waited too long for their authorization.
    pub(crate) fn find_overdue(&mut self, now: Timestamp) {
        for (peer, (linked, until)) in self.candidates.iter_mut().filter(|(_, (_, until))| *until <= now) {
            *until = now + AUTHORIZATION_TIMEOUT;
            self.for_driver
                .overdue
                .extend((!self.locals.contains_key(peer)).then_some(linked.id));
        }
    }

    pub(super) fn record_violation(&mut self, peer: Peer) {
        match self.locals.get_mut(&peer) {
            Some(local) => local.is_refused = true,
            None => self.for_driver.violations.push(peer),
        }
    }

    pub(crate) fn take_driver_work(&mut self) -> DriverWork {
        mem::take(&mut self.for_driver)
    }

    pub(super) fn has_work_for_driver(&self) -> bool {
        self.for_driver != DriverWork::default()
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
