//! The receiving side: sends HELLO, and applies what the answer brings.

use alloc::{sync::Arc, vec::Vec};

use super::{
    super::{Event, Output, Replica, merge::Merge},
    sends,
};
use crate::{
    causality::VersionVector,
    id::Peer,
    mutation::Mutation,
    ordered::OrderedSet,
    sync::{Incoming, Outgoing, Progress, SessionError, Staged},
    time::Timestamp,
    wire::{AuthorTable, Base, Frame, Hello, HelloFlags, LACKS_VALUES, SampleRate, Tag},
};

impl Replica {
    pub(super) fn open_session(&mut self, peer: Peer, now: Timestamp) {
        let (digest, vector, mut lacking) = (self.digest(), self.snapshot(), self.lost_values());
        let deferred = self.deferred_values(now);
        let asked = deferred.len();
        lacking.extend(deferred);
        let (contents, told, share) = (self.content_digest(), self.contents_told(), self.share());
        let doubt = self
            .links
            .get(&peer)
            .and_then(|link| Some((self.needs_audit(link), self.compared(link)?)));
        let Some(link) = self.links.get_mut(&peer) else { return };
        let tag = self.next_tag;
        self.next_tag = Tag(tag.0.wrapping_add(1));
        let staged = self
            .staged
            .as_ref()
            .map(|(staged, _)| staged.clone())
            .unwrap_or_default();
        // Choose the base from which HELLO describes our vector: the peer's HELLO that this one
        // replies to, the last vector that both sides held, or the empty vector.
        let (base, base_vector) = match (link.their_hello.take(), self.bases.agreed(peer)) {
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
        let asks_back = |outgoing: &Outgoing| outgoing.has_lost_values() || outgoing.is_audit();
        let asks_back = link.outgoing.as_ref().is_some_and(asks_back);
        // With `nothing`, this HELLO also ends the peer's session: it tells that the peer lacks no
        // event. This is not enough for a peer that requested values or an audit.
        let wishes = HelloFlags {
            spell: link.spell,
            have: !staged.is_empty() || !lacking.is_empty(),
            nothing: matches!(base, Base::Hello(_)) && !asks_back && base_vector.dominates(&vector),
            audit: link.audit || doubt.is_some_and(|(in_doubt, _)| in_doubt),
        };
        link.inconclusive_audits += u32::from(doubt.is_some_and(|(in_doubt, _)| in_doubt));
        // Entries are only compared if both vectors are equal.
        let compares = wishes.audit && link.same_vector == Some(true);
        link.comparing = doubt.map(|(_, compared)| compared).filter(|_| compares);
        // A vector that is named by its digest only needs no counts.
        let named = (!Arc::ptr_eq(&vector, &base_vector)).then_some(&base_vector);
        let authors = named.map(|base| AuthorTable::new(base)).unwrap_or_default();
        let counts = named.into_iter().flat_map(|base| vector.differing(base));
        let mut frames = Hello::frames(self.config.store, tag, wishes, (base, told), authors, counts);
        if wishes.have {
            frames.extend(staged.frames(tag, &lacking));
        }
        self.outputs.extend(sends(peer, frames));
        if wishes.nothing {
            // This HELLO has also answered the peer's.
            link.outgoing = None;
        }
        let announced = (Arc::clone(&vector), contents);
        let incoming = Incoming::new(tag, announced, (staged, lacking), link.value_bytes_max, share);
        link.incoming = Some(incoming);
        (link.asked, link.fetched) = (asked, 0);
        link.our_hello = Some((tag, vector));
        link.wanted = false;
        link.audits = core::mem::take(&mut link.audit);
        link.spelled = core::mem::take(&mut link.spell);
        link.heard_at = now;
        link.last_digest_sent = Some((digest, told));
    }

    /// Expects the frames of a recorded session from a guest. The session answers a HELLO that
    /// announced `since`.
    pub(in crate::replica) fn replay(&mut self, peer: Peer, since: Arc<VersionVector>, now: Timestamp) {
        if !self.store.vector().dominates(&since) {
            return;
        }
        if let Some(link) = self.links.get_mut(&peer) {
            let nothing = (Staged::default(), OrderedSet::new());
            let (announced, rate) = ((since, 0), SampleRate::default());
            link.incoming = Some(Incoming::new(
                Tag::RECORDED,
                announced,
                nothing,
                link.value_bytes_max,
                rate,
            ));
            link.is_replay = true;
            link.heard_at = now;
        }
    }

    /// Ends our session after NOTHING (the peer has no events that we lack) or EQUAL (the peer has
    /// exactly the vector that we announced).
    pub(super) fn nothing_told(
        &mut self,
        peer: Peer,
        tag: Tag,
        equal: bool,
        now: Timestamp,
    ) -> Result<(), SessionError> {
        let Some(link) = self.links.get_mut(&peer) else {
            return Ok(());
        };
        if let Some(incoming) = link.incoming.take_if(|incoming| incoming.tag() == tag) {
            link.failures = 0;
            if equal {
                link.digest = Some((incoming.asked().digest(), now));
                link.contents = Some(incoming.contents());
            }
            self.merged(peer, None, now, now);
        }
        Ok(())
    }

    /// Processes a VECTOR frame, a part of the vector that the peer's HELLO has left open.
    pub(super) fn vector_told(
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
        self.outputs.extend(sends(peer, replies));
        match vector {
            Some(vector) => self.answer(peer, &request, Arc::new(vector), now),
            None => {
                link.vector_query = Some((descent, request));
                Ok(())
            }
        }
    }

    /// Processes a frame of the answer to our HELLO.
    pub(super) fn answered(&mut self, peer: Peer, frame: Frame<'_>, now: Timestamp) -> Result<(), SessionError> {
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
        link.heard_at = now;
        let mut replies = Vec::new();
        let received = incoming.receive(frame, &self.store, &mut replies);
        let (tag, progress, fetched) = (incoming.tag(), incoming.progress(), incoming.take_fetched());
        if !fetched.is_empty() {
            self.take_values(peer, fetched, now);
        }
        let delta = received?;
        self.outputs.extend(sends(peer, replies));
        let Some(link) = self.links.get_mut(&peer) else {
            return Ok(());
        };
        if let Some(mut delta) = delta {
            link.incoming = None;
            let fetched = (link.asked, link.fetched);
            self.note_fetched(peer, fetched);
            self.doubt_sent(&delta.vector);
            if self.claims_unsent(&delta.vector) {
                // Merging now would remove our unsent events. They are written again first, and a
                // later session brings the peer's events again.
                if let Some(link) = self.links.get_mut(&peer) {
                    link.failures += 1;
                }
                self.begin_reissue(peer);
                return Ok(());
            }
            // Check the bounds before anything is merged: tips of the frontier, then the rate limit
            // of new authors.
            self.note_brought(progress.expected);
            let here = self.store.vector();
            let new = delta.vector.beyond(here).filter(|(author, _)| here.get(author) == 0);
            let new = new.count();
            self.admit_frontier(&delta)?;
            self.admit_authors(Some(peer), new, now)?;
            let digest = self.digest_of(&delta.vector);
            let tips = delta.frontier.tips().iter();
            let forks: Vec<_> = tips.filter_map(|tip| self.fork_of(tip)).collect();
            delta.forks.extend(forks);
            let knows_forks = !delta.forks.is_empty() || self.store.equivocations_count() > 0;
            if let Some(link) = self.links.get_mut(&peer) {
                link.failures = 0;
                link.digest = Some((digest, now));
                link.contents = Some(delta.contents & !LACKS_VALUES);
            }
            self.abandon_author_id(&delta.vector);
            delta.frontier.tips().iter().for_each(|tip| self.recent.note(*tip));
            // A peer that has applied nothing new cannot have removed anything new, unless there is
            // an equivocation. Its deletions need no comparison then.
            if !knows_forks && self.store.vector().dominates(&delta.vector) {
                delta.judged = None;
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
        let mut given_up = None;
        if let Some(link) = self.links.get_mut(&peer) {
            given_up = link.incoming.take();
            link.spell = true;
            link.wanted = true;
        }
        self.discard_session(given_up);
        self.open_sessions(now);
    }
}
