//! Sessions: decides when to open one, dispatches its frames, and starts the merge that makes its
//! events visible in one step (PROTOCOL.md, section 3).

mod flow_control;
mod known_vectors;
mod long_transfers;
mod receiver;
mod sender;
pub(super) mod source;
mod stages;

use alloc::{collections::VecDeque, vec::Vec};

use self::{flow_control::ReceivedStep, known_vectors::KnownVectors, stages::Stages};
use super::{
    Config, Event, Output, Replica, Rights,
    peers::link::{Link, PeerKind},
    random::Random,
};
use crate::{
    id::{MemberId, Peer},
    sync::SessionError,
    time::Timestamp,
    wire::{Frame, INCOMPLETE, Tag},
};

/// How many sessions receive at the same time. More would bring the same events several times. With
/// only one, a peer that answers slowly would hold up the others.
pub(super) const SESSIONS_MAX: usize = 2;

/// How many HELLOs may wait in the driver's queue for a peer (backpressure). Otherwise a peer that
/// ends sessions without reading them could fill the memory.
const QUEUED_HELLOS_MAX: u32 = 8;

/// The state that the sessions with all peers share.
#[derive(Debug)]
pub(super) struct Sessions {
    /// The tag of the next HELLO. Tags are counted, so that one is reused only after 65,536
    /// sessions.
    next_tag: Tag,
    anti_entropy_at: Timestamp,
    /// Peers whose answer can continue in the next free turn.
    ready_to_send: VecDeque<Peer>,
    /// See [`Input::DeclineBacklogs`](super::Input::DeclineBacklogs).
    pub(super) replaying_until: Timestamp,
    last_step: Option<ReceivedStep>,
    pub(super) stages: Stages,
    /// The numbers of `Event::SaveBundle` and of `Input::BundleSaved` so far.
    requested_bundles: u64,
    saved_bundles: u64,
    pub(super) known_vectors: KnownVectors,
    /// When the store last changed.
    pub(super) changed_at: Timestamp,
    /// When to send the digest to all peers.
    pub(super) digest_due_at: Option<Timestamp>,
}

impl Sessions {
    pub(super) fn new(next_tag: Tag, anti_entropy_at: Timestamp, now: Timestamp) -> Self {
        Self {
            next_tag,
            anti_entropy_at,
            ready_to_send: VecDeque::new(),
            replaying_until: Timestamp::default(),
            last_step: None,
            stages: Stages::default(),
            requested_bundles: 0,
            saved_bundles: 0,
            known_vectors: KnownVectors::default(),
            changed_at: now,
            digest_due_at: None,
        }
    }

    pub(super) fn has_work(&self) -> bool {
        !self.ready_to_send.is_empty() || self.stages.has_work()
    }

    /// Returns the next peer whose answer can continue.
    pub(super) fn pop_ready(&mut self) -> Option<Peer> {
        self.ready_to_send.pop_front()
    }

    /// Returns the next deadline that applies while there are peers.
    pub(super) fn poll_timeout(&self) -> Timestamp {
        self.digest_due_at
            .map_or(self.anti_entropy_at, |at| at.min(self.anti_entropy_at))
    }
}

impl Replica {
    pub(super) fn on_peer_up(&mut self, peer: Peer, kind: PeerKind, member: MemberId, now: Timestamp) {
        self.links.insert(peer, Link::new(kind, member, now));
        if self.commands.rights == Rights::Write {
            self.mark_sent();
        }
        if kind == PeerKind::Reader {
            // A writer learns our state from our HELLO. A reader is never asked for events, so it
            // gets no HELLO, and needs a DIGEST instead.
            self.send_digest(peer);
        }
        self.reset_fetch_backoff();
        self.schedule_join(now);
        self.open_sessions(now);
        self.sync_presences(peer, now);
    }

    pub(super) fn on_peer_down(&mut self, peer: Peer, has_left: bool, now: Timestamp) {
        if let Some(link) = self.links.remove(&peer) {
            self.on_host_lost(link.host, has_left, now);
            self.keep_stage(link.incoming, now);
            self.fetch(now);
            self.open_sessions(now);
        }
    }

    /// Requests a session with this peer if it is a connected source, else with a random one.
    pub(super) fn request_session(&mut self, peer: Option<Peer>, now: Timestamp) {
        let known = peer.filter(|peer| self.links.get(peer).is_some_and(Link::is_source));
        if let Some(peer) = known.or_else(|| self.random_peer())
            && let Some(link) = self.links.get_mut(&peer)
        {
            link.wants_session = true;
            self.open_sessions(now);
        }
    }

    fn random_peer(&mut self) -> Option<Peer> {
        let mut sources = self.links.iter().filter(|(_, link)| link.is_source());
        let count = sources.clone().count() as u64;
        let at = (count > 0).then(|| self.random.below(count))?;
        sources.nth(at as usize).map(|(peer, _)| *peer)
    }

    /// Opens the requested sessions, up to [`SESSIONS_MAX`] at a time. Peers that were silent for
    /// the longest come first.
    pub(super) fn open_sessions(&mut self, now: Timestamp) {
        let mut open = self.links.values().filter(|link| link.incoming.is_some()).count();
        let candidates = self.links.iter_mut().filter(|(_, link)| {
            link.wants_session && link.is_source() && link.incoming.is_none() && link.queued_hellos < QUEUED_HELLOS_MAX
        });
        let mut candidates: Vec<_> = candidates.collect();
        candidates.sort_unstable_by_key(|(peer, link)| (link.active_at, **peer));
        let peers: Vec<Peer> = candidates.into_iter().map(|(peer, _)| *peer).collect();
        for peer in peers {
            if open < SESSIONS_MAX && !self.postpone_backlog(peer, now) {
                self.open_session(peer, now);
                open += 1;
            }
        }
    }

    pub(super) fn on_frame(&mut self, peer: Peer, frame: &[u8], now: Timestamp) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        let outcome = match Frame::parse(frame) {
            // Only writers answer a HELLO. A peer may still send one, because it does not know yet
            // that this device may not write.
            Ok(Frame::Hello(_)) if self.commands.rights != Rights::Write => Ok(()),
            Ok(Frame::Hello(hello)) => self.on_hello(peer, &hello, now),
            Ok(Frame::Have {
                tag,
                more,
                lost,
                leaves,
            }) => match link.on_have(tag, (more, lost), leaves) {
                Ok(Some(request)) => self.on_request(peer, request, now),
                Ok(None) => Ok(()),
                Err(error) => Err(error),
            },
            Ok(Frame::Digest(digest, content_digest)) => {
                if let Some((_, request)) = &mut link.vector_query {
                    request.is_overtaken = true;
                }
                link.agreement.set(digest, content_digest & !INCOMPLETE, now);
                self.set_incomplete(peer, content_digest & INCOMPLETE != 0, now);
                self.update_sync_state(now);
                Ok(())
            }
            Ok(Frame::Ack(tag)) => {
                // The peer now holds the state that our END described.
                if let Some((_, digest, content_digest)) = link.last_end.filter(|(ended, ..)| *ended == tag) {
                    link.agreement.set(digest, content_digest, now);
                    self.set_incomplete(peer, false, now);
                    self.update_sync_state(now);
                }
                Ok(())
            }
            Ok(Frame::Present { host, presences }) => self.on_present_frame(peer, host, presences, now),
            Ok(Frame::Nothing(tag)) => self.on_nothing(peer, tag, false, now),
            Ok(Frame::Equal(tag)) => self.on_nothing(peer, tag, true, now),
            Ok(Frame::Vector { tag, more, nodes }) => self.on_vector(peer, tag, nodes, more, now),
            Ok(Frame::Want { tag, index, offset }) => {
                let outgoing = link.outgoing.as_mut().filter(|outgoing| outgoing.tag() == tag);
                let outcome = outgoing.map_or(Ok(()), |outgoing| outgoing.on_want(index, offset));
                self.continue_answer(peer, outcome)
            }
            Ok(Frame::Enough(tag)) => {
                if let Some(outgoing) = link.outgoing.as_mut().filter(|outgoing| outgoing.tag() == tag) {
                    outgoing.on_enough();
                }
                Ok(())
            }
            Ok(Frame::Expand { tag, more, choices }) => {
                let outgoing = link.outgoing.as_mut().filter(|outgoing| outgoing.tag() == tag);
                let outcome = outgoing.map_or(Ok(()), |outgoing| outgoing.on_expand(choices, more));
                self.continue_answer(peer, outcome)
            }
            Ok(Frame::Credit(tag)) => {
                if link.send_window.on_credit(tag) && link.outgoing.is_some() {
                    self.schedule_answer(peer);
                }
                Ok(())
            }
            Ok(parsed) => {
                let tag = parsed.tag();
                self.on_answer_frame(peer, parsed, now)
                    .map(|()| self.count_received(peer, tag, frame, now))
            }
            Err(error) => Err(error.into()),
        };
        match outcome {
            Ok(()) => {}
            Err(SessionError::UnknownKey(_)) if self.links.get(&peer).is_some_and(|link| !link.has_full_keys) => {
                self.retry_with_full_keys(peer, now);
            }
            Err(error) => self.fail_session(peer, error, now),
        }
    }

    /// Continues the answer to a peer after one of its frames was processed.
    fn continue_answer(&mut self, peer: Peer, outcome: Result<(), SessionError>) -> Result<(), SessionError> {
        match outcome {
            Ok(()) => self.send_answer(peer),
            // The peer has violated the protocol and cannot use the rest of the answer.
            Err(_) => drop(self.links.get_mut(&peer).and_then(|link| link.outgoing.take())),
        }
        outcome
    }

    fn fail_session(&mut self, peer: Peer, error: SessionError, now: Timestamp) {
        let is_timeout = error == SessionError::Timeout;
        let mut interrupted = None;
        if let Some(link) = self.links.get_mut(&peer) {
            interrupted = link.incoming.take();
            // A timeout has delayed the next attempt already, so it does not add to the backoff.
            link.failures += u32::from(!is_timeout);
            link.active_at = now;
        }
        if is_timeout {
            self.keep_stage(interrupted, now);
        } else if interrupted.is_some() {
            self.sessions.stages.discard(interrupted);
            // The session has resumed from the kept stage, where another peer may have left an
            // invalid event. That would make every later session fail too, so drop that stage.
            self.discard_stage();
        }
        self.outputs
            .push_back(Output::Emit(Event::SessionFailed { peer, error }));
        self.on_fetch_failed(peer);
        self.fetch(now);
        self.open_sessions(now);
    }

    /// Returns when the session with this peer times out.
    pub(super) fn session_deadline(&self, link: &Link) -> Option<Timestamp> {
        link.incoming
            .as_ref()
            .map(|_| link.active_at + self.config.session_timeout)
    }

    pub(super) fn on_tick(&mut self, now: Timestamp) {
        let due = |at: Option<Timestamp>| at.is_some_and(|at| at <= now);
        let mut timed_out = Vec::new();
        let mut differing = Vec::new();
        for (peer, link) in &self.links {
            if due(self.session_deadline(link)) {
                timed_out.push(*peer);
            } else if due(self.repair_at(link)) {
                differing.push(*peer);
            }
        }
        for peer in timed_out {
            self.fail_session(peer, SessionError::Timeout, now);
        }
        for peer in differing {
            self.request_session(Some(peer), now);
        }
        if due(self.stage_expires_at()) {
            self.discard_stage();
        }
        self.reload_if_due(now);
        self.merge_crowded(now);
        self.delete_expired(now);
        self.join_frontier(now);
        if due(self.pending_txns.gap_at) {
            self.fill_gap(now);
        }
        if due(self.sessions.digest_due_at) {
            self.sessions.digest_due_at = None;
            self.update_sync_state(now);
            for peer in self.links.keys().copied().collect::<Vec<_>>() {
                self.send_digest(peer);
            }
        }
        if due(self.fetcher.lost.retry_at) {
            self.retry_lost(now);
        }
        if due(self.fetcher.retry_at) {
            self.fetch(now);
        }
        self.flush_presences(now);
        if self.sessions.anti_entropy_at <= now {
            self.sessions.anti_entropy_at = next_anti_entropy(&self.config, &mut self.random, now);
            if let Some(peer) = self.random_peer() {
                if let Some(link) = self.links.get_mut(&peer) {
                    link.audit.request();
                }
                self.request_session(Some(peer), now);
            }
        }
    }
}

/// Wraps frames into outputs for a peer, in order.
pub(super) fn send_outputs(peer: Peer, frames: Vec<Vec<u8>>) -> impl Iterator<Item = Output> {
    frames.into_iter().map(move |frame| Output::Send { peer, frame })
}

/// Returns when to open the next session for anti-entropy.
pub(super) fn next_anti_entropy(config: &Config, random: &mut Random, now: Timestamp) -> Timestamp {
    // Draws between half and one and a half periods, so that replicas that started together do not
    // stay in step.
    let period = u64::try_from(config.anti_entropy_interval.as_millis()).unwrap_or(u64::MAX);
    Timestamp(now.0.saturating_add(period / 2 + random.below(period.max(1))))
}
