//! The receiving end of a session.

use alloc::{sync::Arc, vec::Vec};

use super::{
    Deletions, Delta, SessionError, Source, Staged,
    comparison::Comparison,
    descent::Responder,
    stage::{Bundler, STAGED_EVENT_BYTES, Stage},
    trie::Trie,
};
use crate::{
    causality::{Equivocation, Frontier, Tip, Value, VersionVector},
    id::Dot,
    limits::{AUTHORS_MAX, FORKS_MAX, FRONTIER_MAX},
    ordered::{OrderedMap, OrderedSet},
    wire::{
        AuthorTable, BundleContents, End, EventReader, Frame, LiveDots, SampleRate, TIMESTAMP_ORIGIN, Tag, WireError,
        bytes::Reader, read_leaves, with_more_flag,
    },
};

/// The progress of a session.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Progress {
    /// The number of events received, without those whose values were deferred.
    pub done: u64,
    /// The number of events that the session brings, as far as the sender knows.
    pub expected: u64,
}

/// Receives the answer to one HELLO.
#[derive(Clone, Debug)]
pub struct Incoming {
    tag: Tag,
    /// Some last events of the sender, if it has announced a long transfer.
    goal: Option<VersionVector>,
    announced: Arc<VersionVector>,
    content_digest: u64,
    /// Sends the vector, if the sender cannot derive it from HELLO.
    responder: Option<Responder<u64>>,
    reader: EventReader,
    sequence: u64,
    stage: Stage,
    remaining: u64,
    /// The live dots that LEAVES named.
    leaves: Option<LiveDots>,
    /// The descent that compares the live dots.
    comparison: Comparison,
    end: End,
}

impl Incoming {
    /// Begins a session. `tag` is that of its HELLO, which announced the vector `announced` and the
    /// digest `content_digest`.
    ///
    /// `staged` contains the events that an interrupted session has left. `missing` names the live
    /// entries whose values are requested. Of other values, up to `value_bytes_max` bytes are
    /// accepted, and the rest are deferred.
    pub fn new(
        tag: Tag,
        (announced, content_digest): (Arc<VersionVector>, u64),
        (staged, missing): (Staged, OrderedSet<Dot>),
        value_bytes_max: usize,
        sample_rate: SampleRate,
    ) -> Self {
        Self {
            tag,
            goal: None,
            responder: None,
            reader: EventReader::new(AuthorTable::new(&announced), TIMESTAMP_ORIGIN),
            sequence: 0,
            stage: Stage::new(Arc::clone(&announced), staged, missing, value_bytes_max),
            announced,
            content_digest,
            remaining: 0,
            leaves: None,
            comparison: Comparison::new(sample_rate),
            end: End::default(),
        }
    }

    /// Copies the staged events into bundles of this length, for [`Self::take_bundles`].
    pub fn collect_bundles(&mut self, bundle_bytes: usize) {
        self.stage.bundler = Some(Bundler::new(bundle_bytes).into());
    }

    /// Returns the bundles that were completed since the last call, or with `is_last` all.
    pub fn take_bundles(&mut self, is_last: bool) -> Vec<(Vec<u8>, BundleContents)> {
        let Some(bundler) = &mut self.stage.bundler else {
            return Vec::new();
        };
        if is_last {
            bundler.flush();
        }
        core::mem::take(&mut bundler.bundles)
    }

    /// Returns the events that BACKLOG has named. An END without them is that of a sync point.
    pub fn goal(&self) -> Option<&VersionVector> {
        self.goal.as_ref()
    }

    /// Returns the tag of the HELLO that this session answers.
    pub fn tag(&self) -> Tag {
        self.tag
    }

    /// Returns the vector that the HELLO announced.
    pub fn announced(&self) -> &Arc<VersionVector> {
        &self.announced
    }

    /// Returns the digest of the contents that the HELLO announced.
    pub fn content_digest(&self) -> u64 {
        self.content_digest
    }

    /// Returns the progress of the session.
    pub fn progress(&self) -> Progress {
        Progress {
            done: self.stage.done(),
            expected: self.stage.received().saturating_add(self.remaining),
        }
    }

    /// Returns the requested missing values that have arrived since the last call.
    pub fn take_fetched(&mut self) -> Vec<(Dot, Value)> {
        self.stage.take_fetched()
    }

    /// Whether the session only fetches missing values, as far as is known, and brings no events.
    pub fn fetches_only(&self) -> bool {
        self.stage.received() == 0 && self.remaining == 0 && self.stage.missing().next().is_some()
    }

    /// Returns the dots of the entries whose missing values are still awaited.
    pub fn missing(&self) -> impl Iterator<Item = &Dot> {
        self.stage.missing()
    }

    /// Processes the next frame of the answer and appends responses to `replies`. Returns the
    /// result of the session with the last frame.
    ///
    /// # Errors
    /// If the frame is malformed or not valid at this point. The session is then over and has
    /// changed nothing.
    pub fn receive(
        &mut self,
        frame: Frame<'_>,
        source: &impl Source,
        replies: &mut Vec<Vec<u8>>,
    ) -> Result<Option<Delta>, SessionError> {
        // All frames of the answer are numbered, except BACKLOG and those of a descent through this
        // replica's vector, which come before the answer.
        let (Frame::Events { sequence, .. }
        | Frame::Body { sequence, .. }
        | Frame::Leaves { sequence, .. }
        | Frame::Judge { sequence, .. }
        | Frame::Nodes { sequence, .. }
        | Frame::End { sequence, .. }) = frame
        else {
            match frame {
                Frame::Backlog { .. } if self.goal.is_some() => return Err(SessionError::Protocol("second BACKLOG")),
                Frame::Backlog { goal, .. } => {
                    self.goal = Some(AuthorTable::default().read_counts(&mut Reader::new(goal))?);
                }
                Frame::Ask { salt, .. } => {
                    self.responder = Some(Responder::new(Trie::of_vector(salt, &self.announced)))
                }
                Frame::Choose { choices, more, .. } => {
                    let responder = self.responder.as_mut();
                    let responder = responder.ok_or(SessionError::Protocol("choice outside a descent"))?;
                    responder.on_choices(choices, more)?;
                }
                _ => return Ok(None),
            }
            self.send_nodes(replies);
            return Ok(None);
        };
        if sequence != self.sequence {
            return Err(SessionError::OutOfOrder {
                expected: self.sequence,
                received: sequence,
            });
        }
        self.sequence += 1;
        match frame {
            Frame::Events { events: [], .. } => return Err(WireError::Truncated.into()),
            Frame::Events { remaining, events, .. } => {
                self.remaining = remaining;
                let (stage, tag) = (&mut self.stage, self.tag);
                stage.begin_frame();
                let key_of = |dot: &_| source.key_of(dot);
                self.reader
                    .read(events, key_of, |event| stage.push(event, tag, replies))?;
            }
            Frame::Body { index, bytes, .. } => self.stage.on_body(index, bytes)?,
            Frame::Leaves { leaves: bytes, .. } => {
                let leaves = self.leaves.get_or_insert_default();
                let stage = &mut self.stage;
                read_leaves(bytes, self.reader.authors(), leaves, || {
                    stage.charge(STAGED_EVENT_BYTES)
                })?;
            }
            Frame::Judge {
                salt,
                sample_rate,
                limits,
                ..
            } => {
                self.comparison
                    .begin(salt, sample_rate, limits, self.reader.authors())?;
            }
            Frame::Nodes { nodes, more, .. } => {
                // The table of authors begins with those of the announced vector, which the keys of
                // the trie refer to.
                let authors = self.reader.authors();
                let choices = self
                    .comparison
                    .on_nodes(nodes, more, source, authors, &self.announced)?;
                let tag = self.tag;
                let frame = |(more, choices)| Frame::Expand { tag, more, choices }.encode();
                replies.extend(with_more_flag(&choices).map(frame));
            }
            Frame::End { end, .. } => return self.on_end(end, source),
            _ => {}
        }
        Ok(None)
    }

    /// Returns the approximate number of staged bytes.
    pub fn staged_bytes(&self) -> usize {
        self.stage.bytes()
    }

    /// Ends the session and returns the staged data that the next session can use.
    pub fn into_staged(self) -> Staged {
        self.stage.into_staged()
    }

    /// Sends the requested nodes of the announced vector.
    fn send_nodes(&mut self, replies: &mut Vec<Vec<u8>>) {
        let mut payload = Vec::new();
        while let Some(responder) = &mut self.responder
            && let Some(more) = responder.write_nodes(Frame::PAYLOAD_BYTES_MAX, &mut payload)
        {
            let (tag, nodes) = (self.tag, &payload[..]);
            replies.push(Frame::Vector { tag, more, nodes }.encode());
            payload.clear();
        }
    }

    fn on_end(&mut self, bytes: &[u8], source: &impl Source) -> Result<Option<Delta>, SessionError> {
        let part = End::decode(bytes, self.reader.authors())?;
        (self.end.judged, self.end.named, self.end.last) = (part.judged, part.named, part.last);
        self.end.content_digest = part.content_digest;
        self.end.vector.extend(part.vector);
        self.end.frontier.extend(part.frontier);
        self.end.forks.extend(part.forks);
        for (field, count, max) in [
            ("forks", self.end.forks.len(), FORKS_MAX),
            ("authors of a vector", self.end.vector.len(), AUTHORS_MAX),
            ("dots of a frontier", self.end.frontier.len(), FRONTIER_MAX),
        ] {
            if count > max {
                return Err(WireError::TooLong {
                    field,
                    length: count as u64,
                    max: max as u64,
                }
                .into());
            }
        }
        if part.more {
            return Ok(None);
        }
        if self.stage.awaits_values() {
            return Err(SessionError::UnexpectedBody);
        }
        // With the flag *named*, LEAVES has listed all live dots. That replaces the result of the
        // descent, so only then may the sender leave a descent unfinished.
        if self.comparison.is_running() && !part.named {
            return Err(SessionError::Protocol("END before the descent is complete"));
        }
        self.complete(source).map(Some)
    }

    fn complete(&mut self, source: &impl Source) -> Result<Delta, SessionError> {
        let (ours, has_forks) = (source.vector(), source.forks().next().is_some());
        // Compute the sender's vector. END has only the counts that differ from the announced
        // vector raised by the events received. They may also be lower, so `set` is used.
        let mut vector = self.stage.vector();
        for (author, n) in self.end.vector.drain(..) {
            vector.set(author, n);
        }
        // The sender's state is closed: its vector covers every event that it sends, and every dot
        // that such an event removes.
        let mentioned = self.stage.mentioned.iter().map(|(author, n)| Dot::new(author, n));
        if let Some(dot) = { mentioned }.find(|dot| !vector.covers(dot)) {
            return Err(SessionError::UnexpectedEvent(dot));
        }
        if let Some(dot) = self.stage.unknown_reference(&vector) {
            return Err(SessionError::UnexpectedEvent(dot));
        }
        // A sender that omits no dead event describes every event that its vector covers beyond
        // HELLO.
        let (described, beyond) = (
            self.stage.described_between(&self.announced, &vector),
            vector.events_beyond(&self.announced),
        );
        if !self.end.judged && !self.end.named && described != beyond {
            return Err(SessionError::NotDescribed {
                events: beyond.saturating_sub(described),
            });
        }
        if let Some(tip) = self.end.frontier.iter().find(|tip| !vector.covers(&tip.dot)) {
            return Err(SessionError::UnexpectedEvent(tip.dot));
        }
        let last = self.stage.last().zip(self.end.last);
        let last = last.map(|(dot, hash)| Tip { dot, hash });
        let frontier = Frontier::new(self.end.frontier.drain(..).chain(last));
        let (leaves, found) = (self.leaves.take(), self.comparison.differences.take());
        let has_descended = found.is_some();
        // In an audit, both replicas had the same events from HELLO to END, so their live entries
        // must be equal. See PROTOCOL.md, section 3, Descents.
        let is_audit = !self.end.judged && !self.end.named && vector == *self.announced && vector == *ours;
        let mut forks = core::mem::take(&mut self.end.forks);
        let mut conflicts = Vec::new();
        if is_audit {
            let found = &mut self.comparison.conflicts;
            conflicts.extend(found.iter().map(|fork| fork.dot));
            // One fork is kept per author.
            found.dedup_by_key(|fork| fork.dot.author);
            forks.append(found);
        }
        // Ignore claims about dots that neither end has.
        forks.retain(|fork| vector.covers(&fork.dot) || ours.covers(&fork.dot));
        let deletions = if self.end.named {
            Some(Deletions::Named(leaves.unwrap_or_default()))
        } else if self.end.judged {
            Some(Deletions::Announced {
                announced: Arc::clone(&self.announced),
                limits: core::mem::take(&mut self.comparison.limits),
                is_complete: leaves.is_some(),
                leaves: leaves.or(found).unwrap_or_default(),
            })
        } else if let Some(found) = found.filter(|found| is_audit && !found.is_empty()) {
            if !has_forks && forks.is_empty() {
                // Both ends have the same events but different live dots, and no known fork can
                // explain that. So a member has told one of them of a removal without an event, or
                // a disk has lost an entry. Record it as a fork, so that callers and all other
                // replicas learn of it.
                let removals = core::mem::take(&mut self.comparison.removals).into_iter();
                forks.extend(removals.map(Equivocation::of_removal).take(FORKS_MAX));
            }
            // An entry that is removed on one replica must be removed on both. See PROTOCOL.md,
            // section 3, Forks.
            Some(Deletions::Announced {
                announced: Arc::clone(&self.announced),
                limits: OrderedMap::new(),
                is_complete: false,
                leaves: found,
            })
        } else {
            None
        };
        let counts = self.stage.counts();
        let (resumed, events) = self.stage.take();
        Ok(Delta {
            vector,
            frontier,
            content_digest: self.end.content_digest,
            events,
            resumed: resumed.events,
            resumed_dots: resumed.live,
            counts,
            deletions,
            forks,
            conflicts,
            is_audited: is_audit && has_descended,
        })
    }
}
