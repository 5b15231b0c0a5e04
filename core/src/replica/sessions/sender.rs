//! The sending side: answers a HELLO with events and END.

use alloc::{sync::Arc, vec::Vec};

use super::{QUEUED_HELLOS_MAX, long_transfers::LongAnswer, send_outputs};
use crate::{
    budget::Budget,
    causality::{Value, VersionVector},
    id::{Dot, Peer},
    replica::{
        ENCODED_PER_UNIT, Output, Replica, StoreAt,
        peers::{credit::SendWindow, link::SessionRequest},
    },
    sync::{AnswerOptions, Outgoing, SessionError, VectorDescent},
    time::Timestamp,
    wire::{Base, Hello, INCOMPLETE, SampleRate},
};

impl Replica {
    /// Processes a HELLO frame: the peer announces its version vector and requests the events
    /// beyond it.
    pub(super) fn on_hello(&mut self, peer: Peer, hello: &Hello<'_>, now: Timestamp) -> Result<(), SessionError> {
        if hello.store.is_some_and(|store| store != self.config.store) {
            return Err(SessionError::WrongStore);
        }
        let own = self.snapshot();
        let own_digest = self.digest();
        let Some(link) = self.links.get_mut(&peer) else {
            return Ok(());
        };
        let empty = Arc::default();
        // The vector that the counts of HELLO refer to. If it is unknown here, `on_request` starts
        // a descent to find out the peer's vector.
        let base = match hello.base {
            Base::Empty => Some(&empty),
            Base::Digest(digest) if digest == own_digest => Some(&own),
            Base::Digest(digest) => self.sessions.known_vectors.get(&digest),
            Base::Hello(tag) => link
                .our_hello
                .as_ref()
                .filter(|(announced, _)| *announced == tag)
                .map(|(_, vector)| vector),
        };
        let base = base.cloned();
        let request = link.on_hello(hello, base.as_ref())?;
        // Take the flag now, and not in `answer`, which may have to wait for a descent. A DIGEST
        // may arrive in that time, and the older flag of this HELLO must not overwrite its flag.
        self.set_incomplete(peer, hello.content_digest & INCOMPLETE != 0, now);
        match request {
            Some(request) => self.on_request(peer, request, now),
            None => Ok(()),
        }
    }

    /// Starts the answer to a complete request. If HELLO has left the peer's vector open, a descent
    /// finds it out first.
    pub(in crate::replica) fn on_request(
        &mut self,
        peer: Peer,
        mut request: SessionRequest,
        now: Timestamp,
    ) -> Result<(), SessionError> {
        if self.holds_back(peer, &request, now) {
            self.cutoffs.held.retain(|peer, _| self.links.contains_key(peer));
            self.cutoffs.held.insert(peer, request);
            return Ok(());
        }
        let ours = self.snapshot();
        let Some(link) = self.links.get_mut(&peer) else {
            return Ok(());
        };
        link.outgoing = None;
        link.vector_query = None;
        link.send_window = SendWindow::new(request.tag);
        if let Some(vector) = request.vector.take() {
            return self.answer(peer, &request, vector, now);
        }
        let (descent, frame) = VectorDescent::new(request.tag, self.config.store, self.random.next_u64(), ours);
        link.vector_query = Some((descent, request));
        self.outputs.push_back(Output::Send { peer, frame });
        Ok(())
    }

    /// Starts the answer to a peer whose version vector is known. Also requests a session in the
    /// other direction if the peer has events that are missing here.
    pub(super) fn answer(
        &mut self,
        peer: Peer,
        request: &SessionRequest,
        vector: Arc<VersionVector>,
        now: Timestamp,
    ) -> Result<(), SessionError> {
        let ours = self.snapshot();
        let is_behind = !ours.dominates(&vector);
        let digest = self.digest_of(&vector);
        let is_same = self.content_digest() == request.content_digest;
        let sample_rate = self.sample_rate();
        let long = self.plan_long_answer(request.tag, &vector);
        let Some(link) = self.links.get_mut(&peer) else {
            return Ok(());
        };
        if !request.is_overtaken {
            link.agreement.set(digest, request.content_digest, now);
        }
        let replied = request.reply_to.filter(|_| request.flags.nothing);
        // A HELLO with the flag `nothing` ends our session: the peer has no events that we lack.
        let ended = link.incoming.take_if(|incoming| replied == Some(incoming.tag()));
        if ended.is_some_and(|incoming| !incoming.announced().dominates(&vector)) {
            return Err(SessionError::Protocol(
                "a HELLO that ends the session announces new events",
            ));
        }
        // The peer has events that are missing here. Request them, unless a session is open
        // already, or has failed and is retried later.
        link.wants_session |= is_behind && link.is_source() && link.incoming.is_none() && link.failures == 0;
        // Different content digests call for an audit. It compares fingerprints only now and then,
        // because both sides have to hash values for them.
        let audit = request.flags.audit || !is_same;
        let sends_fingerprints = audit && link.audit.try_fingerprint(now);
        let options = AnswerOptions {
            full_keys: request.flags.full_keys,
            audit,
            sample_rate: if sends_fingerprints {
                sample_rate
            } else {
                SampleRate::default()
            },
            event_bytes_max: self.config.event_bytes_max,
            leaves_bytes_max: self.config.leaves_bytes_max,
            salt: self.random.next_u64(),
        };
        let (backlog, sync_point) = long.map(|LongAnswer { frame, sync_point }| (frame, sync_point)).unzip();
        link.sync_point = sync_point.flatten();
        let (announced, peer_dots) = (Arc::clone(&vector), (request.have.clone(), request.lost.clone()));
        link.outgoing = Some(
            Outgoing::new(
                request.tag,
                announced,
                peer_dots,
                Arc::clone(link.sync_point.as_ref().map_or(&ours, |sync_point| &sync_point.vector)),
                options,
            )
            .with_backlog(backlog, request.flags.declines_backlog),
        );
        link.announced = Some(Arc::clone(&vector));
        link.their_hello = Some((request.tag, Arc::clone(&vector)));
        if link.is_source() {
            self.check_vector_collision(&vector);
        }
        if replied.is_some() {
            if let Some(link) = self.links.get_mut(&peer) {
                link.failures = 0;
            }
            self.finish_session(peer, None, now, now);
        } else {
            self.update_sync_state(now);
            self.open_sessions(now);
        }
        if let Some(link) = self.links.get_mut(&peer) {
            // A HELLO can refer to the peer's vector only if it is sent right now. Later the peer
            // may have announced another one.
            link.their_hello = None;
        }
        self.schedule_answer(peer);
        Ok(())
    }

    pub(in crate::replica) fn on_drained(&mut self, peer: Peer, now: Timestamp) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        link.is_drained = true;
        let was_held_back = core::mem::take(&mut link.queued_hellos) >= QUEUED_HELLOS_MAX;
        self.send_answer(peer);
        if was_held_back {
            self.open_sessions(now);
        }
    }

    /// Sends the next frames of the answer to a peer, if the driver's queue for it is empty.
    pub(in crate::replica) fn send_answer(&mut self, peer: Peer) {
        // The link may have ended already, while the input that reports this still waits in the
        // inbox. Send nothing then: it may have ended because the member was removed.
        if !self.inbox.connected().contains_key(&peer) {
            return;
        }
        let Some(link) = self.links.get_mut(&peer) else { return };
        let Some(outgoing) = link.outgoing.as_mut().filter(|_| link.is_drained) else {
            return;
        };
        let mut frames = Vec::new();
        let frames_max = link
            .send_window
            .frames_max()
            .min(self.config.frames_per_turn.max(1) as u64) as usize;
        let events = self.config.slice_events.max(1);
        let mut budget = Budget::of(events.saturating_mul(ENCODED_PER_UNIT));
        let (tag, mut ended) = (outgoing.tag(), None);
        if outgoing.fill(
            &StoreAt::new(&self.store, &mut link.sync_point),
            &mut frames,
            frames_max,
            &mut budget,
        ) {
            link.outgoing = None;
            ended = Some(tag);
        }
        let evicted = link.outgoing.as_mut().map(Outgoing::take_loads).unwrap_or_default();
        if !evicted.is_empty() {
            self.outputs.push_back(Output::Load { peer, evicted });
        }
        frames.iter().for_each(|frame| link.send_window.on_sent(frame));
        link.is_drained = frames.is_empty();
        if budget.is_spent() && link.is_drained {
            // Nothing was sent, so the driver will not report an empty queue. Continue in a later
            // turn.
            self.schedule_answer(peer);
        }
        if ended.is_some() && (!self.is_stored() || self.is_incomplete()) {
            // The peer needs our flag `INCOMPLETE` before the answer ends, which may be long after
            // its beginning. Otherwise it would conclude from END or EQUAL that its events are
            // durable here. And if the answer lacks requested values, it would treat them as lost,
            // although they may still arrive here.
            self.send_digest(peer);
        }
        self.outputs.extend(send_outputs(peer, frames));
        if let Some(tag) = ended {
            let (digest, content_digest) = (self.digest(), self.content_digest());
            if let Some(link) = self.links.get_mut(&peer) {
                // An ACK for this answer will mean that the peer has these digests. They describe
                // the present state, so they are not kept if the answer ended at a sync point.
                link.last_end = link
                    .sync_point
                    .take()
                    .is_none()
                    .then_some((tag, digest, content_digest));
            }
        }
    }

    /// Takes values that were read for the answer to a peer. `None` marks a lost value.
    pub(in crate::replica) fn supply_answer(&mut self, peer: Peer, values: Vec<(Dot, Option<Value>)>) {
        if let Some(link) = self.links.get_mut(&peer)
            && let Some(outgoing) = &mut link.outgoing
        {
            outgoing.supply(values);
            self.schedule_answer(peer);
        }
    }

    pub(super) fn schedule_answer(&mut self, peer: Peer) {
        if !self.sessions.ready_to_send.contains(&peer) {
            self.sessions.ready_to_send.push_back(peer);
        }
    }
}
