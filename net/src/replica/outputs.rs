//! Gives the replica an input, and executes all its outputs.

use std::collections::VecDeque;

use gossipstore_core::{
    id::Peer,
    replica::{Event, Input, Output},
    sync::SessionError,
};

use super::{Executed, Outgoing, State, events::NodeEvent, local_peers::LocalPeer, trace::MessageDirection};
use crate::error::StoreError;

impl State {
    pub(super) fn feed_replica(&mut self, input: Input) {
        let pending = self.replica.pending();
        let now = self.clock.now();
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            let traced = self.begin_trace(&input);
            self.on_file_input(&input);
            self.replica.handle(input, now);
            if let Some(traced) = traced {
                self.end_trace(traced);
            }
            while let Some(output) = self.replica.poll_output() {
                match output {
                    Output::Send { peer, frame } => self.send(peer, frame),
                    // Peers that are linked later receive the transaction in a session.
                    Output::Broadcast { .. } if self.peers.is_empty() => {}
                    Output::Broadcast { message } => {
                        self.outgoing.push_unsigned(message);
                        self.locals.values_mut().for_each(LocalPeer::wake);
                    }
                    Output::Persist { id, batch } => {
                        self.last_batch = Some(id);
                        match self.storage {
                            Some(_) => self.batches.push((id, batch)),
                            None => inputs.push_back(Input::Persisted { id }),
                        }
                    }
                    Output::Load { peer, evicted } => self.load(peer, evicted),
                    Output::Emit(event) => self.emit(event),
                    Output::Reply { id, result } => {
                        if let Some(caller) = self.replies.remove(&id) {
                            caller.reply(result.map_err(StoreError::from));
                        }
                    }
                }
            }
        }
        if self.replica.pending() != pending {
            self.subscribers.notify(&NodeEvent::StatusChanged);
        }
        if !self.replica.is_executing() {
            self.execution_waiters.clear();
        }
        self.wake_value_waiters();
        self.wake_durable_waiters();
        self.notice_references();
    }

    pub(super) fn send(&mut self, peer: Peer, frame: Vec<u8>) {
        self.trace(peer, MessageDirection::Sent, &frame);
        match self.locals.get_mut(&peer) {
            Some(local) => local.send(frame),
            // The replica may not know yet that the link has ended.
            None if !self.peers.contains_key(&peer) && !self.candidates.contains_key(&peer) => {}
            None => self.outgoing.push(Outgoing::Send { peer, frame }),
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
                let guest = || self.locals.get(&peer)?.name.clone();
                let peer = self.peer_name(peer).or_else(guest);
                peer.map(|peer| NodeEvent::Progress { peer, done, expected })
            }
            Event::Received { peer } | Event::SyncChanged { peer } => {
                if self.peers.contains_key(&peer) {
                    tracing::debug!(
                        member = self.peer_name(peer),
                        in_sync = self.replica.in_sync(peer),
                        "compared with a member"
                    );
                }
                Some(NodeEvent::StatusChanged)
            }
            Event::Executed { id, outcome } => {
                if let Some(caller) = self.replies.get_mut(&id) {
                    caller.on_executed(Executed {
                        revision: self.revision,
                        outcome,
                    });
                }
                None
            }
            Event::SiblingsDropped { key, values } => {
                tracing::warn!(%key, values, "a key had too many siblings; the oldest were dropped");
                Some(NodeEvent::SiblingsDropped { key, values })
            }
            Event::Forked(fork) => Some(NodeEvent::Forked(fork)),
            Event::Agreed => {
                self.roster.on_agreed();
                None
            }
            Event::WritesRejected => {
                self.has_rejected_writes = true;
                Some(NodeEvent::StatusChanged)
            }
            Event::PresenceChanged => Some(NodeEvent::PresenceChanged),
            Event::SessionFailed { peer, error } => {
                tracing::warn!(member = self.peer_name(peer), %error, "a session failed");
                if error != SessionError::Timeout {
                    self.violations.push(peer);
                }
                self.peer_name(peer)
                    .map(|peer| NodeEvent::SessionFailed { peer, error })
            }
            Event::GossipRefused { peer, error } => {
                self.refused.messages += 1;
                self.peer_name(peer)
                    .map(|peer| NodeEvent::SessionFailed { peer, error })
            }
        };
        if let Some(event) = node_event {
            self.subscribers.notify(&event);
        }
    }

    fn peer_name(&self, peer: Peer) -> Option<String> {
        self.peers.get(&peer).map(|linked| linked.id.to_string())
    }
}
