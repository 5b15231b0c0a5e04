//! The roster in front of the replica: it decides which links become peers, and signs and verifies
//! gossip.

use gossipstore_core::{
    id::Peer,
    membership::{Credential, Role, Signature},
    replica::{Event, Input, Replica},
    roster::{Envelope, EnvelopeError, Roster, RosterOutput},
    time::Timestamp,
    wire::{FileFrame, Gossip, Message, WireError},
};

use super::{Outgoing, Phase, SharedReplica, State, events::NodeEvent, trace::MessageDirection};
use crate::{error::StoreError, status::saving};

impl SharedReplica {
    /// Calls `read` with the roster and the time.
    pub(crate) fn read_roster<T>(&self, read: impl FnOnce(&Roster, Timestamp) -> T) -> T {
        self.read_with_roster(|_, roster, now| read(roster, now))
    }

    /// Calls `read` with the replica, the roster and the time, all of one moment.
    pub(crate) fn read_with_roster<T>(&self, read: impl FnOnce(&Replica, &Roster, Timestamp) -> T) -> T {
        let state = &mut *self.lock_for_reading();
        read(&state.replica, &state.roster, state.clock.now())
    }

    /// Changes the roster, and processes its outputs. Fails if the store is not open.
    pub(crate) fn update_roster<T>(&self, change: impl FnOnce(&mut Roster, Timestamp) -> T) -> Result<T, StoreError> {
        let state = &mut *self.lock();
        state.phase.check_open()?;
        let result = change(&mut state.roster, state.clock.now());
        state.drain_roster();
        self.node.wake();
        Ok(result)
    }

    /// Resolves at the next change of the log, the peers or the connected mailboxes.
    pub(crate) fn members_changed(&self) -> impl Future<Output = ()> + Unpin + use<> {
        self.lock().waiters.members.wait()
    }

    pub(crate) fn notify_members_changed(&self) {
        self.lock().subscribers.notify(&NodeEvent::MembersChanged);
    }

    /// Takes the key that a peer has proved to have. Returns `false` if it was another member.
    pub(crate) fn identify(&self, peer: Peer, credential: Credential) -> bool {
        let state = &mut *self.lock();
        let is_valid = state.roster.connect(peer, credential, state.clock.now());
        state.drain_roster();
        is_valid
    }

    /// Removes a link. `has_left` says whether the other end closed the connection.
    pub(crate) fn remove_link(&self, peer: Peer, has_left: bool) {
        let mut state = self.lock();
        state.roster.disconnect(peer, has_left);
        state.drain_roster();
        state.links.remove(peer);
    }

    /// Signs the waiting gossip messages, unless others were signed a moment ago. Then wakes the
    /// driver if it has work.
    pub(crate) fn hand_over(&self, now: Timestamp) {
        let mut state = self.lock();
        state.outgoing.mark_noticed();
        if state
            .outgoing
            .sign_at()
            .is_some_and(|at| at <= now || state.phase != Phase::Open)
        {
            state.outgoing.on_signed(now);
            state.sign_gossip();
        }
        if state.has_work_for_driver() {
            self.driver.wake();
        }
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
        let is_forwarded = is_forwarded || state.links.has_local_members();
        state.open_envelope(peer, envelope, bytes, is_forwarded)
    }
}

impl State {
    /// See [`SharedReplica::open_envelope`]. All gossip passes here, also that of this process.
    pub(super) fn open_envelope(
        &mut self,
        peer: Peer,
        envelope: &Envelope<'_>,
        bytes: &[u8],
        is_forwarded: bool,
    ) -> Result<(Vec<Gossip>, Vec<u8>), EnvelopeError> {
        let messages = self.roster.open_envelope(peer, envelope, is_forwarded)?;
        let mut bytes = bytes.to_vec();
        self.roster.set_log_version(&mut bytes);
        self.gossip_to_locals(Some(peer), &bytes);
        Ok((messages, bytes))
    }

    /// See [`Roster::allow_pruning`].
    pub(super) fn allow_pruning(&mut self) -> bool {
        let is_allowed = self.roster.allow_pruning(self.clock.now());
        self.drain_roster();
        is_allowed
    }

    /// Handles an input. Frames of links go through [`Self::receive`] instead.
    pub(super) fn feed(&mut self, input: Input) {
        self.feed_replica(input);
        self.drain_roster();
    }

    /// Handles a frame of a link, given the result of parsing it.
    pub(super) fn receive(&mut self, peer: Peer, message: Result<Message<'_>, WireError>, frame: &[u8]) {
        // The frames of the replica are traced together with their effect.
        if !matches!(message, Ok(Message::Sync(_) | Message::Present(_))) {
            self.trace(peer, MessageDirection::Received, frame);
        }
        // It arrives before the link is authorized, when the roster would drop it.
        if matches!(message, Ok(Message::File(frame)) if frame == FileFrame::IN_MEMORY) {
            self.links.set_in_memory(peer);
            return self.update_ignored_copies();
        }
        let is_sync = matches!(message, Ok(Message::Sync(_)));
        match message.map(|message| self.roster.receive(peer, message, self.clock.now())) {
            Ok(Some(frame)) => self.on_file_frame(peer, frame),
            Ok(None) => {
                self.drain_roster();
                // A session that finds no difference has no event.
                if is_sync {
                    self.compare_with_peer(peer);
                    self.update_history();
                }
            }
            Err(error) => self.emit(Event::SessionFailed {
                peer,
                error: error.into(),
            }),
        }
    }

    pub(super) fn drain_roster(&mut self) {
        self.notice_arrival();
        while let Some(output) = self.roster.poll_output() {
            match output {
                RosterOutput::Feed(input) => {
                    self.update_peers(&input);
                    self.feed_replica(input);
                }
                RosterOutput::Send(peer, frame) => self.send(peer, frame),
                // In this process, no signature is needed.
                RosterOutput::Identify(peer) if self.links.local(peer).is_some() => {
                    self.send(
                        peer,
                        Message::Identity(self.roster.keys().credential(), Signature([0; 64])).encode(),
                    );
                }
                RosterOutput::Identify(_) => self.links.on_new_keys(),
                RosterOutput::Changed => {
                    self.has_rejected_writes &= !self.roster.is_writer();
                    self.waiters.members.notify();
                    self.files.notify();
                    self.subscribers.notify(&NodeEvent::MembersChanged);
                    self.subscribers.notify(&NodeEvent::StatusChanged);
                }

                RosterOutput::Violation(peer) => self.links.record_violation(peer),
            }
        }
        self.update_history();
    }

    /// Signs all waiting gossip messages, and queues them for the peers.
    pub(super) fn sign_gossip(&mut self) {
        while let Some(envelope) = self.outgoing.sign_next(&self.roster) {
            self.gossip_to_locals(None, &envelope);
            self.gossip_to_network(envelope);
        }
    }

    pub(super) fn gossip_to_network(&mut self, envelope: Vec<u8>) {
        if self.links.network_peers().next().is_some() {
            self.outgoing.push(Outgoing::Broadcast { envelope });
        }
    }

    pub(super) fn is_writer(&self, peer: Peer) -> bool {
        self.roster.peer_role(peer) >= Some(Role::Writer)
    }

    /// Tells the replica which members confirm none of its writes.
    pub(super) fn update_ignored_copies(&mut self) {
        let has_mailboxes = self.relays.has_mailboxes();
        let counts_memory = saving::counts_memory(self.disk.kind(), has_mailboxes);
        if let Some(peers) = self.links.update_ignored_copies(counts_memory, has_mailboxes) {
            self.feed_replica(Input::IgnoreCopies { peers });
        }
    }

    /// Follows the authorization of a link, and its end.
    fn update_peers(&mut self, input: &Input) {
        match input {
            Input::PeerUp { peer, .. } => self.links.authorize(*peer),
            Input::PeerDown { peer } | Input::PeerLeft { peer } => self.links.revoke(*peer, self.clock.now()),
            _ => return,
        }
        self.update_ignored_copies();
        self.waiters.members.notify();
        self.subscribers.notify(&NodeEvent::StatusChanged);
    }
}
