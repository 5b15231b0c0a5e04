//! The receiving side: sends HELLO, and applies what the answer brings.

use alloc::{sync::Arc, vec::Vec};

use super::{
    super::{Event, Output, Replica, acceptance::Arrival, merge::Merge},
    send_outputs,
};
use crate::{
    causality::VersionVector,
    id::Dot,
    id::Peer,
    mutation::Mutation,
    ordered::OrderedSet,
    replica::link::{PeerKind, Replay},
    sync::{Incoming, Outgoing, Progress, SessionError, Staged},
    time::Timestamp,
    wire::{AuthorTable, Base, Frame, Hello, HelloFlags, INCOMPLETE, SampleRate, Tag},
};

impl Replica {
    pub(super) fn open_session(&mut self, peer: Peer, now: Timestamp) {
        let vector = self.snapshot();
        let digest = self.digest();
        let mut missing = self.next_deferred_values(now);
        let requested = missing.len();
        missing.extend(self.lost_values());
        let content_digest = self.content_digest();
        let announced_digest = self.announced_content_digest();
        let sample_rate = self.sample_rate();
        let audit_state = self.links.get(&peer).and_then(|link| self.audit_state(link));
        let Some(link) = self.links.get_mut(&peer) else { return };
        let tag = self.sessions.next_tag;
        self.sessions.next_tag = Tag(tag.0.wrapping_add(1));
        let staged = self.sessions.stages.resume();
        // Choose the base from which HELLO describes our vector: the peer's HELLO that this one
        // replies to, the last vector that both sides held, or the empty vector.
        let (base, base_vector) = match (link.their_hello.take(), self.sessions.known_vectors.agreed(peer)) {
            (Some((tag, theirs)), _) => (Base::Hello(tag), theirs),
            (None, Some((agreed, theirs))) => (Base::Digest(agreed), Arc::clone(theirs)),
            (None, None) => (Base::Empty, Arc::default()),
        };
        let differing = vector.differing(&base_vector).count();
        let (base, base_vector) = if differing.min(vector.len()) > self.config.vector_authors_max {
            // There are too many differences to list. Name our vector by its digest only: a peer
            // that does not know it finds the differences by a descent.
            (Base::Digest(digest), Arc::clone(&vector))
        } else if differing > vector.len() {
            (Base::Empty, Arc::default())
        } else {
            (base, base_vector)
        };
        let needs_answer = |outgoing: &Outgoing| outgoing.has_lost_values() || outgoing.is_audit();
        let needs_answer = link.outgoing.as_ref().is_some_and(needs_answer);
        // With `nothing`, this HELLO also ends the peer's session: it tells that the peer lacks no
        // event. This is not enough for a peer that requested values or an audit.
        let flags = HelloFlags {
            full_keys: link.wants_full_keys,
            have: !staged.is_empty() || !missing.is_empty(),
            nothing: matches!(base, Base::Hello(_)) && !needs_answer && base_vector.dominates(&vector),
            audit: link.audit.on_session(audit_state),
        };
        // A vector that is named by its digest only needs no counts.
        let named = (!Arc::ptr_eq(&vector, &base_vector)).then_some(&base_vector);
        let authors = named.map(|base| AuthorTable::new(base)).unwrap_or_default();
        let counts = named.into_iter().flat_map(|base| vector.differing(base));
        let mut frames = Hello::frames(self.config.store, tag, flags, (base, announced_digest), authors, counts);
        if flags.have {
            frames.extend(staged.have_frames(tag, &missing));
        }
        self.outputs.extend(send_outputs(peer, frames));
        if flags.nothing {
            // This HELLO has also answered the peer's.
            link.outgoing = None;
        }
        let announced = (Arc::clone(&vector), content_digest);
        let incoming = Incoming::new(tag, announced, (staged, missing), link.value_bytes_max, sample_rate);
        link.incoming = Some(incoming);
        (link.values_requested, link.values_fetched) = (requested, 0);
        link.our_hello = Some((tag, vector));
        link.wants_session = false;
        link.queued_hellos += 1;
        // The peer forgets its last END when it answers, so an ACK would come too late.
        link.ended_session = None;

        link.has_full_keys = core::mem::take(&mut link.wants_full_keys);
        link.active_at = now;
        link.last_digest_sent = Some((digest, announced_digest));
    }

    /// Expects the frames of a recorded session from a guest. The session answers a HELLO that
    /// announced `since`.
    pub(in crate::replica) fn on_replay(&mut self, peer: Peer, since: Arc<VersionVector>, now: Timestamp) {
        self.replay(peer, since, Replay::Events, OrderedSet::new(), now);
    }

    /// Handles [`Input::ReplayValues`](crate::replica::Input::ReplayValues).
    pub(in crate::replica) fn on_replay_values(&mut self, peer: Peer, since: Arc<VersionVector>, now: Timestamp) {
        let deferred = self.store.deferred_between(&since, self.store.vector()).collect();
        self.replay(peer, since, Replay::Values, deferred, now);
    }

    fn replay(
        &mut self,
        peer: Peer,
        since: Arc<VersionVector>,
        replay: Replay,
        missing: OrderedSet<Dot>,
        now: Timestamp,
    ) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        link.replay = Some(replay);
        if !self.store.vector().dominates(&since) {
            link.incoming = None;
            return;
        }
        let bytes_max = if replay == Replay::Events {
            self.config.replay_bytes_max
        } else {
            0
        };
        let (announced, staged) = ((since, 0), (Staged::default(), missing));
        link.incoming =
            Some(Incoming::new(Tag::RECORDED, announced, staged, bytes_max, SampleRate::default()).recorded());
        link.active_at = now;
    }

    /// Ends our session after NOTHING (the peer has no events that we lack) or EQUAL (the peer has
    /// exactly the vector that we announced).
    pub(super) fn on_nothing(&mut self, peer: Peer, tag: Tag, equal: bool, now: Timestamp) -> Result<(), SessionError> {
        let Some(link) = self.links.get_mut(&peer) else {
            return Ok(());
        };
        if let Some(incoming) = link.incoming.take_if(|incoming| incoming.tag() == tag) {
            link.failures = 0;
            if equal {
                link.agreement
                    .set(incoming.announced().digest(), incoming.content_digest(), now);
            }
            if link.kind == PeerKind::Writer {
                self.compare_with_writer(equal.then(|| incoming.announced()).map(|vector| &**vector), now);
            }
            self.finish_session(peer, None, now, now);
        }
        Ok(())
    }

    /// Processes a VECTOR frame, a part of the vector that the peer's HELLO has left open.
    pub(super) fn on_vector(
        &mut self,
        peer: Peer,
        tag: Tag,
        nodes: &[u8],
        more: bool,
        now: Timestamp,
    ) -> Result<(), SessionError> {
        let Some(link) = self.links.get_mut(&peer) else {
            return Ok(());
        };
        let Some((mut descent, request)) = link.vector_query.take_if(|(descent, _)| descent.tag() == tag) else {
            return Ok(());
        };
        let mut replies = Vec::new();
        let vector = descent.receive(nodes, more, &mut replies)?;
        self.outputs.extend(send_outputs(peer, replies));
        match vector {
            Some(vector) => self.answer(peer, &request, Arc::new(vector), now),
            None => {
                link.vector_query = Some((descent, request));
                Ok(())
            }
        }
    }

    /// Processes a frame of the answer to our HELLO.
    pub(super) fn on_answer_frame(&mut self, peer: Peer, frame: Frame<'_>, now: Timestamp) -> Result<(), SessionError> {
        let Some(link) = self.links.get_mut(&peer) else {
            return Ok(());
        };
        // A frame with another tag answers an earlier HELLO, whose session was given up.
        let Some(incoming) = link
            .incoming
            .as_mut()
            .filter(|incoming| Some(incoming.tag()) == frame.tag())
        else {
            return Ok(());
        };
        if let Frame::Ask { store, .. } = frame
            && store != self.config.store
        {
            return Err(SessionError::WrongStore);
        }
        if link.replay == Some(Replay::Values) && matches!(frame, Frame::Leaves { .. } | Frame::End { .. }) {
            let ended = link.incoming.take();
            self.sessions.stages.discard(ended);
            return Ok(());
        }
        link.active_at = now;
        let mut replies = Vec::new();
        let received = incoming.receive(frame, &self.store, &mut replies);
        let (tag, progress, fetched) = (incoming.tag(), incoming.progress(), incoming.take_fetched());
        if !fetched.is_empty() {
            self.store_fetched(peer, fetched, now);
        }
        let delta = received?;
        self.outputs.extend(send_outputs(peer, replies));
        let Some(link) = self.links.get_mut(&peer) else {
            return Ok(());
        };
        if let Some(mut delta) = delta {
            link.incoming = None;
            let fetched = (link.values_requested, link.values_fetched);
            self.on_fetch_done(peer, fetched);
            self.add_expected_events(progress.expected);
            self.accept(Arrival::Session(peer, &delta), now)?;
            let digest = self.digest_of(&delta.vector);
            let tips = delta.frontier.tips().iter();
            let forks: Vec<_> = tips.filter_map(|tip| self.fork_of(tip)).collect();
            delta.forks.extend(forks);
            let knows_forks = !delta.forks.is_empty() || self.store.equivocations_count() > 0;
            if let Some(link) = self.links.get_mut(&peer) {
                link.failures = 0;
                link.agreement.set(digest, delta.content_digest & !INCOMPLETE, now);
            }
            if self.links.get(&peer).is_some_and(|link| link.kind == PeerKind::Writer) {
                self.compare_with_writer(Some(&delta.vector), now);
            }
            self.check_vector_collision(&delta.vector);
            delta
                .frontier
                .tips()
                .iter()
                .for_each(|tip| self.acceptance.recent_hashes.insert(*tip));
            // A peer that has applied nothing new cannot have removed anything new, unless there is
            // an equivocation. Its deletions need no comparison then.
            if !knows_forks && self.store.vector().dominates(&delta.vector) {
                delta.deletions = None;
            }
            self.merge = Some(Merge::of_session(peer, tag, delta, now));
        } else {
            if self.config.mutated.is(Mutation::VisibleBeforeEnd) {
                let staged = link.incoming.as_ref().map(Incoming::staged).unwrap_or_default();
                self.merge = Some(Merge::of_session(peer, tag, staged, now));
            }
            let Progress { done, expected } = progress;
            if expected > 0 {
                self.outputs
                    .push_back(Output::Emit(Event::Progress { peer, done, expected }));
            }
        }
        Ok(())
    }

    /// Opens a session that requests full keys. An honest peer leaves out a key if the receiver
    /// should know it from the event that is overwritten. The receiver may have removed that event
    /// in the meantime, or two events may have overwritten it.
    pub(super) fn retry_with_full_keys(&mut self, peer: Peer, now: Timestamp) {
        let mut aborted = None;
        if let Some(link) = self.links.get_mut(&peer) {
            aborted = link.incoming.take();
            link.wants_full_keys = true;
            link.wants_session = true;
        }
        self.sessions.stages.discard(aborted);
        self.open_sessions(now);
    }
}
