//! Gives the replica an input, and executes all its outputs.

use std::collections::VecDeque;

use gossipstore_core::{
    id::Peer,
    replica::{Event, Input, Output},
    sync::SessionError,
};

use super::{Executed, Outgoing, State, events::NodeEvent, trace::MessageDirection};
use crate::error::StoreError;

impl State {
    pub(super) fn feed_replica(&mut self, input: Input) {
        let pending = self.replica.pending();
        let last_event = self.replica.last_event();
        let revision = self.revision;
        let now = self.clock.now();
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            let traced = self.begin_trace(&input);
            self.files.on_input(&input);
            if matches!(input, Input::CopiesLost) {
                self.history.on_copies_lost();
            }
            self.replica.handle(input, now);
            if let Some(traced) = traced {
                self.end_trace(traced);
            }
            while let Some(output) = self.replica.poll_output() {
                match output {
                    Output::Send { peer, frame } => self.send(peer, frame),
                    // Peers that are linked later receive the transaction in a session.
                    Output::Broadcast { .. } if self.links.peers().is_empty() => {}
                    Output::Broadcast { message } => {
                        self.outgoing.push_unsigned(message);
                        self.links.wake_locals();
                    }
                    Output::Persist { id, batch } => {
                        if self.relays.has_mailboxes() {
                            self.files.notice_own_references(&batch, self.replica.store());
                        }
                        self.files.notice_removals(&batch);
                        if !batch.vector.is_empty() || !batch.restored.is_empty() {
                            self.files.stage.on_applied();
                        }
                        inputs.extend(self.disk.persist(id, batch, self.replica.store()));
                    }
                    Output::Load { peer, evicted } => self.disk.load(peer, evicted),
                    Output::Emit(event) => self.emit(event),
                    Output::Reply { id, result } => self.waiters.reply(id, result.map_err(StoreError::from)),
                }
            }
            inputs.extend(self.files.stage.pop_saved_bundle());
        }
        // A write that changes no value has to be uploaded, too.
        let is_unreported = self.revision == revision && self.replica.last_event() != last_event;
        if self.replica.pending() != pending || is_unreported {
            self.subscribers.notify(&NodeEvent::StatusChanged);
        }
        self.waiters.after_input(&self.replica, self.disk.problem().is_some());
        self.files.notice_references(self.replica.store());
    }

    pub(super) fn send(&mut self, peer: Peer, frame: Vec<u8>) {
        self.trace(peer, MessageDirection::Sent, &frame);
        // The replica may not know yet that the link has ended.
        if let Some(local) = self.links.local(peer) {
            local.send(frame);
        } else if self.links.get_mut(peer).is_some() {
            self.outgoing.push(Outgoing::Send { peer, frame });
        }
    }

    pub(super) fn emit(&mut self, event: Event) {
        let node_event = match event {
            Event::Changed(changes) => {
                self.revision += 1;
                let revision = self.revision;
                tracing::debug!(revision, keys = changes.len(), "the data changed");
                Some(NodeEvent::Changed { revision, changes })
            }
            Event::Progress { peer, done, expected } => {
                let peer = self.peer_name(peer).or_else(|| self.waiters.replays.name(peer));
                if self.replica.backlog().is_some() {
                    self.subscribers.notify(&NodeEvent::StatusChanged);
                }
                peer.map(|peer| NodeEvent::Progress { peer, done, expected })
            }
            Event::BacklogChanged => Some(NodeEvent::StatusChanged),
            Event::Replayed { peer, result } => {
                let has_new_events = result == Ok(true);
                self.waiters.replays.on_replayed(peer, result);
                has_new_events.then_some(NodeEvent::StatusChanged)
            }
            Event::SaveBundle(bytes, contents) => {
                let written = self.files.save_bundle(bytes, contents, &self.replica, self.clock.now());
                self.files.stage.track_bundle(written);
                None
            }
            Event::StageDiscarded => {
                self.files
                    .on_stage_discarded(&self.replica, self.roster.writer_removals(), self.clock.now());
                None
            }
            Event::Received { peer } | Event::SyncChanged { peer } => {
                self.compare_with_peer(peer);
                if self.links.peers().contains_key(&peer) {
                    tracing::debug!(
                        member = self.peer_name(peer),
                        in_sync = self.replica.in_sync(peer),
                        "compared with a member"
                    );
                }
                Some(NodeEvent::StatusChanged)
            }
            Event::Executed { id, outcome } => {
                let revision = self.revision;
                self.waiters.on_executed(id, Executed { revision, outcome });
                None
            }
            Event::SiblingsDropped { key, values } => {
                tracing::warn!(%key, values, "a key had too many siblings; the oldest were dropped");
                Some(NodeEvent::SiblingsDropped { key, values })
            }
            Event::UpdatesLost(lost) => {
                self.disk.on_updates_lost(lost);
                None
            }
            Event::Forked(fork) => Some(NodeEvent::Forked(fork)),
            Event::Agreed => {
                self.roster.on_agreed();
                std::mem::take(&mut self.has_rejected_writes).then_some(NodeEvent::StatusChanged)
            }
            Event::WritesRejected => {
                self.has_rejected_writes = true;
                Some(NodeEvent::StatusChanged)
            }
            Event::PresenceChanged => Some(NodeEvent::PresenceChanged),
            Event::SessionFailed { peer, error } => {
                tracing::warn!(member = self.peer_name(peer), %error, "a session failed");
                if error != SessionError::Timeout {
                    self.links.record_violation(peer);
                }
                self.peer_name(peer)
                    .map(|peer| NodeEvent::SessionFailed { peer, error })
            }
            Event::GossipRefused { peer, error } => {
                self.links.count_refusals(|refused| refused.messages += 1);
                self.peer_name(peer)
                    .map(|peer| NodeEvent::SessionFailed { peer, error })
            }
        };
        if let Some(event) = node_event {
            self.subscribers.notify(&event);
        }
    }

    fn peer_name(&self, peer: Peer) -> Option<String> {
        self.links.peers().get(&peer).map(|linked| linked.id.to_string())
    }
}
