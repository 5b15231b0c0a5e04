//! The roster in front of the replica: it decides which links become peers, and signs and verifies
//! gossip.

use std::time::Duration;

use futures::{FutureExt as _, channel::oneshot};
use gossipstore_core::{
    id::Peer,
    membership::{Credential, Role},
    replica::{CommandError, Event, Input, Replica, Rights},
    roster::{Envelope, EnvelopeError, Roster, RosterOutput},
    time::Timestamp,
    wire::{Gossip, Message, WireError},
};
use libp2p::PeerId;

use super::{LinkedPeer, Outgoing, Phase, SharedReplica, State, events::NodeEvent, trace::MessageDirection};
use crate::error::StoreError;

/// How long a link may stay without being authorized. Merging the longest logs takes seconds.
const AUTHORIZATION_TIMEOUT: Duration = Duration::from_secs(15);

/// The shortest time between two signatures of gossip. Messages that wait share the next one.
const SIGN_INTERVAL: Duration = Duration::from_millis(1);

impl SharedReplica {
    /// Calls `read` with the roster and the time.
    pub(crate) fn read_roster<T>(&self, read: impl FnOnce(&Roster, Timestamp) -> T) -> T {
        self.read_with_roster(|_, roster, now| read(roster, now))
    }

    /// Calls `read` with the replica, the roster and the time, all of one moment.
    pub(crate) fn read_with_roster<T>(&self, read: impl FnOnce(&Replica, &Roster, Timestamp) -> T) -> T {
        let state = &mut *self.lock();
        state.hide_expired();
        read(&state.replica, &state.roster, state.clock.now())
    }

    /// Changes the roster, and processes its outputs. Fails if the store is not open.
    pub(crate) fn update_roster<T>(&self, change: impl FnOnce(&mut Roster, Timestamp) -> T) -> Result<T, StoreError> {
        let state = &mut *self.lock();
        if state.phase != Phase::Open {
            return Err(StoreError::Closed);
        }
        let result = change(&mut state.roster, state.clock.now());
        state.drain_roster();
        self.node.wake();
        Ok(result)
    }

    /// Resolves at the next change of the log, the peers or the connected mailboxes.
    pub(crate) fn members_changed(&self) -> impl Future<Output = ()> + Unpin + use<> {
        let (waiter, changed) = oneshot::channel();
        self.lock().members_waiter = Some(waiter);
        // The sender is dropped when the wait is over.
        changed.map(drop)
    }

    pub(crate) fn notify_members_changed(&self) {
        self.lock().subscribers.notify(&NodeEvent::MembersChanged);
    }

    /// Fails if this member may not write.
    pub(crate) fn check_rights(&self) -> Result<(), StoreError> {
        match self.lock().roster.rights() {
            Rights::Write => Ok(()),
            Rights::Read => Err(CommandError::ReadOnly.into()),
            Rights::Removed => Err(CommandError::Removed.into()),
        }
    }

    /// Adds a link. It becomes a peer of the replica after [`Self::identify`], if both ends are
    /// members.
    pub(crate) fn add_link(&self, peer: Peer, linked: LinkedPeer) {
        let state = &mut *self.lock();
        state
            .candidates
            .insert(peer, (linked, state.clock.now() + AUTHORIZATION_TIMEOUT));
    }

    /// Takes the key that a peer has proved to have. Returns `false` if it has done so before.
    pub(crate) fn identify(&self, peer: Peer, credential: Credential) -> bool {
        let state = &mut *self.lock();
        let is_new = state.roster.peer_member(peer).is_none();
        if is_new {
            state.roster.connect(peer, credential, state.clock.now());
            state.drain_roster();
        }
        is_new
    }

    /// Removes a link. `has_left` says whether the other end closed the connection.
    pub(crate) fn remove_link(&self, peer: Peer, has_left: bool) {
        let mut state = self.lock();
        state.roster.disconnect(peer, has_left);
        state.drain_roster();
        state.candidates.remove(&peer);
    }

    /// Tells the driver about network links that have waited too long for their authorization.
    pub(crate) fn find_overdue_links(&self, now: Timestamp) {
        let state = &mut *self.lock();
        for (peer, (linked, until)) in state.candidates.iter_mut().filter(|(_, (_, until))| *until <= now) {
            *until = now + AUTHORIZATION_TIMEOUT;
            state
                .network
                .overdue
                .extend((!state.locals.contains_key(peer)).then_some(linked.id));
        }
    }

    /// Returns when [`Self::find_overdue_links`] or [`Self::sign_due`] has work.
    pub(crate) fn roster_timeout(&self) -> Option<Timestamp> {
        let state = self.lock();
        let sign_at = state.outgoing.has_unsigned().then(|| state.signed_at + SIGN_INTERVAL);
        state.candidates.values().map(|(_, until)| *until).chain(sign_at).min()
    }

    /// Returns the authorized peers that are linked over the network.
    pub(crate) fn network_peers(&self) -> Vec<(Peer, PeerId)> {
        let state = self.lock();
        let remote = state.peers.iter().filter(|(peer, _)| !state.locals.contains_key(peer));
        remote.map(|(peer, linked)| (*peer, linked.id)).collect()
    }

    /// Signs the waiting gossip messages, unless others were signed a moment ago.
    pub(crate) fn sign_due(&self, now: Timestamp) {
        let mut state = self.lock();
        state.outgoing.mark_noticed();
        if state.outgoing.has_unsigned() && (state.signed_at + SIGN_INTERVAL <= now || state.phase != Phase::Open) {
            state.signed_at = now;
            state.sign_gossip();
        }
    }

    /// Returns whether an envelope may be looked at: its link is authorized, and it has overtaken
    /// no change of the log.
    pub(crate) fn is_in_turn(&self, peer: Peer, envelope: &Envelope<'_>) -> bool {
        self.lock().roster.is_in_turn(peer, envelope)
    }

    /// Verifies an envelope from the network, and passes it to the replicas of this process.
    /// Returns its messages, and the bytes to forward.
    pub(crate) fn open_envelope(
        &self,
        peer: Peer,
        envelope: &Envelope<'_>,
        bytes: &[u8],
        is_forwarded: bool,
    ) -> Result<(Vec<Gossip>, Vec<u8>), EnvelopeError> {
        let mut state = self.lock();
        let messages = state
            .roster
            .open_envelope(peer, envelope, is_forwarded || state.has_local_members())?;
        let mut bytes = bytes.to_vec();
        state.roster.stamp(&mut bytes);
        state.gossip_to_locals(None, &bytes);
        Ok((messages, bytes))
    }
}

impl State {
    /// Handles an input. Frames of links go through [`Self::receive`] instead.
    pub(super) fn feed(&mut self, input: Input) {
        if let Input::RelayClock { ahead_ms } = input {
            self.roster.set_relay_clock(ahead_ms, self.clock.now());
        }
        self.feed_replica(input);
        self.drain_roster();
    }

    /// Handles a frame of a link, given the result of parsing it.
    pub(super) fn receive(&mut self, peer: Peer, message: Result<Message<'_>, WireError>, frame: &[u8]) {
        // The frames of the replica are traced together with their effect.
        if !matches!(message, Ok(Message::Sync(_) | Message::Present(_))) {
            self.trace(peer, MessageDirection::Received, frame);
        }
        match message.map(|message| self.roster.receive(peer, message, self.clock.now())) {
            Ok(Some(frame)) => self.on_file_frame(peer, frame),
            Ok(None) => self.drain_roster(),
            Err(error) => self.emit(Event::SessionFailed {
                peer,
                error: error.into(),
            }),
        }
    }

    pub(super) fn drain_roster(&mut self) {
        while let Some(output) = self.roster.poll_output() {
            match output {
                RosterOutput::Feed(input) => {
                    self.update_peers(&input);
                    self.feed_replica(input);
                }
                RosterOutput::Send(peer, frame) => self.send(peer, frame),
                RosterOutput::Changed => {
                    self.members_waiter = None;
                    self.files.notify();
                    self.subscribers.notify(&NodeEvent::MembersChanged);
                    self.subscribers.notify(&NodeEvent::StatusChanged);
                }

                RosterOutput::Violation(peer) => self.violations.push(peer),
            }
        }
    }

    /// Signs all waiting gossip messages, and queues them for the peers.
    pub(super) fn sign_gossip(&mut self) {
        while let Some(envelope) = self.outgoing.sign_next(&self.roster) {
            self.gossip_to_locals(None, &envelope);
            self.gossip_to_network(envelope);
        }
    }

    pub(super) fn gossip_to_network(&mut self, envelope: Vec<u8>) {
        if self.peers.keys().any(|peer| !self.locals.contains_key(peer)) {
            self.outgoing.push(Outgoing::Broadcast { envelope });
        }
    }

    pub(super) fn is_writer(&self, peer: Peer) -> bool {
        self.roster.peer_role(peer) >= Some(Role::Writer)
    }

    /// Follows the authorization of a link, and its end.
    fn update_peers(&mut self, input: &Input) {
        match input {
            Input::PeerUp { peer, .. } => self
                .peers
                .extend(self.candidates.remove(peer).map(|(linked, _)| (*peer, linked))),
            Input::PeerDown { peer } | Input::PeerLeft { peer } => {
                let until = self.clock.now() + AUTHORIZATION_TIMEOUT;
                self.candidates
                    .extend(self.peers.remove(peer).map(|linked| (*peer, (linked, until))));
            }
            _ => return,
        }
        self.members_waiter = None;
        self.subscribers.notify(&NodeEvent::StatusChanged);
    }
}
