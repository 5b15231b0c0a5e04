//! The receiving side: sends HELLO, and applies the events of the answer.

use alloc::{sync::Arc, vec::Vec};

use super::send_outputs;
use crate::{
    id::Peer,
    replica::{
        Replica,
        receive::{acceptance::Arrival, merge::Merge},
    },
    sync::{Delta, Incoming, Outgoing, SessionError},
    time::Timestamp,
    wire::{AuthorTable, Base, Frame, Hello, HelloFlags, INCOMPLETE, Tag},
};

impl Replica {
    pub(super) fn open_session(&mut self, peer: Peer, now: Timestamp) {
        let declines_backlog = self.has_backlog_source(now);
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
        let mut staged = self.sessions.stages.resume();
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
            // The whole vector is shorter than its differences from the base.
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
            declines_backlog,
        };
        // A vector that is named by its digest only needs no counts.
        let named = (!Arc::ptr_eq(&vector, &base_vector)).then_some(&base_vector);
        let authors = named.map(|base| AuthorTable::new(base)).unwrap_or_default();
        let mut differing = named.map(|base| vector.differing(base));
        let counts = core::iter::from_fn(move || differing.as_mut()?.next());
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
        staged.limit(self.config.capacity);
        let mut incoming = Incoming::new(
            tag,
            announced,
            (staged, missing),
            self.config.value_bytes_max,
            sample_rate,
        );
        if self.config.saves_stage {
            incoming.collect_bundles(self.config.bundle_bytes);
        }
        link.declines_backlog = declines_backlog;
        link.backlog_due_at = None;
        link.incoming = Some(incoming);
        link.receive_window.open(now);
        (link.values_requested, link.values_fetched) = (requested, 0);
        link.our_hello = Some((tag, vector));
        link.wants_session = false;
        link.queued_hellos += 1;
        // Cancel the ACK that may still be due for the previous session. The peer remembers only
        // its last complete answer, so it would ignore that ACK after answering this HELLO.
        link.ended_session = None;

        link.has_full_keys = core::mem::take(&mut link.wants_full_keys);
        link.active_at = now;
        link.last_digest_sent = Some((digest, announced_digest));
        self.grant_credit();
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
            self.compare_with_writer(equal.then(|| incoming.announced()).map(|vector| &**vector), now);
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
        link.active_at = now;
        let backlog = match frame {
            Frame::Backlog { events, .. } => Some(events),
            _ => None,
        };
        let mut replies = Vec::new();
        let received = incoming.receive(frame, &self.store, &mut replies);
        let backlog = backlog.and_then(|events| Some((incoming.goal()?.clone(), events)));
        let progress = incoming.progress();
        let fetched = incoming.take_fetched();
        let bundles = incoming.take_bundles(false);
        // The sender of a long answer counts its events from our HELLO. Events that were applied
        // here since then are subtracted below, so that the progress does not count them twice.
        let overtaken = incoming
            .goal()
            .map_or(0, |_| self.store.vector().events_beyond(incoming.announced()));
        self.store_fetched(peer, fetched, now);
        let delta = received?;
        self.outputs.extend(send_outputs(peer, replies));
        self.save_bundles(bundles);
        if let Some(delta) = delta {
            return self.on_end(peer, delta, now);
        }
        if let Some((goal, events)) = backlog {
            self.expect(&goal, events.saturating_sub(overtaken), now);
            self.end_declined_session(peer, now);
        }
        self.report_progress(peer, progress.done.saturating_sub(overtaken), Some(progress));
        Ok(())
    }

    /// Starts to merge the events of a complete answer.
    fn on_end(&mut self, peer: Peer, mut delta: Delta, now: Timestamp) -> Result<(), SessionError> {
        self.accept(Arrival::Session(peer, &delta), now)?;
        let digest = self.digest_of(&delta.vector);
        let Some(link) = self.links.get_mut(&peer) else {
            return Ok(());
        };
        let Some(incoming) = link.incoming.take() else {
            return Ok(());
        };
        // BACKLOG has named tips of the sender (the goal). An END that does not cover them
        // describes a sync point, and is followed by our next HELLO without backoff. So a sync
        // point must bring new events, or a sender could keep this replica in an endless loop.
        let is_sync_point = incoming.goal().is_some_and(|goal| !delta.vector.dominates(goal));
        if is_sync_point && incoming.announced().dominates(&delta.vector) {
            return Err(SessionError::Protocol("a sync point without new events"));
        }
        link.failures = 0;
        let fetched = (link.values_requested, link.values_fetched);
        // A sync point is a past state, so it does not show whether both ends are in sync now.
        if !is_sync_point {
            link.agreement.set(digest, delta.content_digest & !INCOMPLETE, now);
            self.compare_with_writer(Some(&delta.vector), now);
        }
        self.on_fetch_done(peer, fetched, now);
        self.inspect_delta(&mut delta);
        self.merge = Some(match is_sync_point {
            true => Merge::of_sync_point(peer, delta, now),
            false => Merge::of_session(peer, incoming.tag(), delta, now),
        });
        Ok(())
    }

    /// Looks for forks and for another user of the own author id, before a delta is merged.
    pub(in crate::replica) fn inspect_delta(&mut self, delta: &mut Delta) {
        let tips = delta.frontier.tips().iter();
        delta.forks.extend(tips.clone().filter_map(|tip| self.fork_of(tip)));
        self.check_vector_collision(&delta.vector);
        tips.for_each(|tip| self.acceptance.recent_hashes.insert(*tip));
        // If our vector covers the sender's, the removals of all its events are applied here, so
        // the pass over the live dots can be skipped. This does not hold with a fork: resolving a
        // fork removes entries without an event.
        let knows_forks = !delta.forks.is_empty() || self.store.equivocations_count() > 0;
        if !knows_forks && self.store.vector().dominates(&delta.vector) {
            delta.deletions = None;
        }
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
