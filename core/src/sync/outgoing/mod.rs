//! The sending end of a session.

mod deletions;
mod values;

use alloc::{collections::VecDeque, sync::Arc, vec::Vec};

pub(crate) use self::values::{needs_load, values_to_load};
use super::{SessionError, Source, descent::Responder, vector_overlay::VectorOverlay};
use crate::{
    budget::Budget,
    causality::{EntryRef, Kind, StoredValue, Value, ValueRef, VersionVector},
    id::{AuthorId, Dot},
    ordered::OrderedMap,
    wire::{AuthorTable, End, EventWriter, Frame, LiveDots, LiveItem, SampleRate, TIMESTAMP_ORIGIN, Tag},
};

/// How many authors are compared in the time that it takes to describe one event.
const AUTHORS_PER_UNIT: usize = 8;

/// How many bytes are hashed in the time that it takes to describe one event.
const HASHED_BYTES_PER_UNIT: usize = 512;

/// Options for the answer to a HELLO.
#[derive(Clone, Copy, Debug)]
pub struct AnswerOptions {
    /// Whether every key is spelled out, even where the receiver should know it.
    pub full_keys: bool,
    /// Whether the live dots are compared even if no events are missing (an audit).
    pub audit: bool,
    /// The most bytes of events in a frame. An event that is longer gets a frame of its own.
    pub event_bytes_max: usize,
    /// The most bytes of LEAVES. Beyond that, a descent finds the differences.
    pub leaves_bytes_max: usize,
    /// The random salt for the fingerprints of a descent.
    pub salt: u64,
    /// The share of blocks whose event fingerprints are compared in an audit.
    pub sample_rate: SampleRate,
}

/// Answers one HELLO. Frames are created only as the link accepts them, so that a large store is
/// never held as frames in memory.
#[derive(Clone, Debug)]
pub struct Outgoing {
    tag: Tag,
    /// The receiver's vector, as HELLO announced it.
    announced: Arc<VersionVector>,
    /// The announced vector, raised by all events processed so far.
    processed: VectorOverlay,
    /// The announced vector, raised by the events that were described. The receiver computes the
    /// same one.
    described: VectorOverlay,
    /// The last event that was described.
    last: Option<Dot>,
    /// Whether the receiver takes no more values in this session.
    defers_values: bool,
    /// The events that the receiver has already staged.
    peer_staged: LiveDots,
    /// The live events whose values the receiver lacks.
    peer_missing: LiveDots,
    /// The last dot of `peer_missing` that was processed.
    missing_cursor: Option<Dot>,
    writer: EventWriter,
    sequence: u64,
    /// Authors that still have unsent events, as of the last look at the vector.
    pending_authors: VecDeque<AuthorId>,
    /// The vector at the beginning of the answer. The entries that its events have removed were
    /// gone by then, so none of them is sent as live. A later event, in contrast, may remove an
    /// entry that this answer has already sent.
    start_vector: Arc<VersionVector>,
    /// Whether every event that `start_vector` covers was described. If not, the receiver must
    /// learn which of its dots are dead here.
    is_fully_described: bool,
    /// Whether to describe the dead events that `start_vector` covers. They tell the receiver which
    /// of its entries to remove. That is useless if it has announced no events. It is also useless
    /// once one such event was omitted, because LEAVES or a descent then shows all these removals.
    sends_records: bool,
    /// Whether an event after `start_vector` was not described. It may have removed an entry that
    /// was sent as live, so LEAVES must name all live dots.
    has_late_gap: bool,
    /// The number of events still to be sent, as counted once at the beginning.
    remaining: u64,
    has_started: bool,
    /// The frame that announces a long answer, until it is sent, and whether it is the only one.
    backlog: Option<(Vec<u8>, bool)>,
    options: AnswerOptions,
    /// The events for the next frame.
    events: Vec<u8>,
    /// Large values that were named and wait for the receiver's WANT.
    offered: OrderedMap<u64, Value>,
    offered_count: u64,
    /// Values that the receiver has requested, with the offset of the next byte to send.
    send_queue: VecDeque<(u64, Value, usize)>,
    /// Evicted values that must be read before the answer continues.
    pending_loads: Vec<ValueRef>,
    /// The first of the values that are being read.
    loading: Option<Dot>,
    /// The values that were read; `None` for those that are lost.
    loaded: OrderedMap<Dot, Option<Value>>,
    descent: Descent,
}

#[derive(Clone, Debug)]
enum Descent {
    None,
    Running(Responder<LiveItem>),
    Done,
}

impl Outgoing {
    /// Begins the answer to a HELLO that announced the vector `announced`. The receiver has staged
    /// the events `peer_staged` and lacks the values of `peer_missing`. `start_vector` is the
    /// present vector of this replica.
    pub fn new(
        tag: Tag,
        announced: Arc<VersionVector>,
        (peer_staged, peer_missing): (LiveDots, LiveDots),
        start_vector: Arc<VersionVector>,
        options: AnswerOptions,
    ) -> Self {
        let writer = EventWriter::new(AuthorTable::new(&announced), TIMESTAMP_ORIGIN);
        Self {
            tag,
            processed: VectorOverlay::new(Arc::clone(&announced)),
            described: VectorOverlay::new(Arc::clone(&announced)),
            last: None,
            sends_records: !announced.is_empty(),
            announced,
            defers_values: false,
            peer_staged,
            peer_missing,
            missing_cursor: None,
            writer,
            sequence: 0,
            pending_authors: VecDeque::new(),
            start_vector,
            is_fully_described: true,
            has_late_gap: false,
            remaining: 0,
            has_started: false,
            backlog: None,
            options,
            events: Vec::new(),
            offered: OrderedMap::new(),
            offered_count: 0,
            send_queue: VecDeque::new(),
            pending_loads: Vec::new(),
            loading: None,
            loaded: OrderedMap::new(),
            descent: Descent::None,
        }
    }

    /// Makes this a long answer if `frame` is given: that BACKLOG is sent first. With
    /// `is_declined`, nothing else is sent. Otherwise the authors are sent oldest first, as in a
    /// pack. If the receiver continues from a mailbox, it can then skip whole bundles.
    #[must_use]
    pub fn with_backlog(self, frame: Option<Vec<u8>>, is_declined: bool) -> Self {
        let backlog = frame.map(|frame| (frame, is_declined));
        Self { backlog, ..self }
    }

    /// Returns the tag of the HELLO that this answers.
    pub fn tag(&self) -> Tag {
        self.tag
    }

    /// Returns the vector that the HELLO announced.
    pub fn announced(&self) -> &VersionVector {
        &self.announced
    }

    /// Handles ENOUGH: the receiver takes no more values in this session.
    pub fn on_enough(&mut self) {
        self.defers_values = true;
    }

    /// Whether the receiver compares live entries with this replica (an audit).
    pub fn is_audit(&self) -> bool {
        self.options.audit
    }

    /// Whether the receiver requests missing values.
    pub fn has_lost_values(&self) -> bool {
        !self.peer_missing.is_empty()
    }

    /// Handles EXPAND: the receiver requests children of the nodes that were sent last.
    ///
    /// # Errors
    /// If no such request is valid at this point.
    pub fn on_expand(&mut self, choices: &[u8], more: bool) -> Result<(), SessionError> {
        let Descent::Running(responder) = &mut self.descent else {
            return Err(SessionError::Protocol("choice outside a descent"));
        };
        if responder.on_choices(choices, more)? {
            self.descent = Descent::Done;
        }
        Ok(())
    }

    /// Appends up to about `frames_max` frames and processes up to `budget` events. Returns whether
    /// the answer is complete, that is, whether it includes END. If the budget is spent, a further
    /// call may append more at once.
    pub fn fill(
        &mut self,
        source: &impl Source,
        frames: &mut Vec<Vec<u8>>,
        frames_max: usize,
        budget: &mut Budget,
    ) -> bool {
        if !self.has_started {
            self.has_started = true;
            // A receiver with events that are unknown here may have removed entries that its vector
            // covers. Then it may not know their keys, so every key must be spelled out.
            let mut equal = true;
            for (author, n) in source.vector().differing(&self.announced) {
                equal = false;
                let announced = self.announced.get(&author);
                self.options.full_keys |= n < announced;
                if n > announced {
                    self.remaining = self.remaining.saturating_add(n - announced);
                    self.pending_authors.push_back(author);
                }
            }
            if let Some((backlog, is_declined)) = self.backlog.take() {
                frames.push(backlog);
                if is_declined {
                    return true;
                }
                source.sort_by_age(self.pending_authors.make_contiguous());
            }
            // Only equal vectors imply equal live entries, so only they allow an audit.
            self.options.audit &= equal;
            let is_plain = !self.options.audit && !self.has_lost_values();
            if equal && is_plain {
                frames.push(Frame::Equal(self.tag).encode());
                return true;
            }
            if self.remaining == 0 && is_plain {
                frames.push(Frame::Nothing(self.tag).encode());
                return true;
            }
            budget.spend(self.announced.len() / AUTHORS_PER_UNIT);
        }
        let initial_budget = budget.remaining();
        while frames.len() < frames_max && !budget.is_spent() {
            if let Some((index, value, offset)) = self.send_queue.pop_front() {
                self.write_body(index, value, offset, frames);
            } else if self.loading.is_some() || self.is_offer_window_full() {
                // The remaining events wait until the values are read, or until the receiver has
                // sent WANT for those that are named.
                self.flush(frames);
                return false;
            } else if !self.defers_values && self.send_missing(source, frames, budget) {
                // `send_missing` has taken from the budget.
            } else if let Some(author) = self.next_author(source.vector()) {
                let upto = source.vector().get(&author);
                self.write_author(source, author, upto, (frames, frames_max), budget);
            } else {
                // All events are described. The receiver may still have to learn which of its dots
                // are dead here: see PROTOCOL.md, section 3, Deletions without a record.
                self.flush(frames);
                if self.needs_deletions() && budget.remaining() < initial_budget / 2 {
                    // `send_deletions` passes over all blocks of live dots and cannot pause. More
                    // than half of the budget is spent, so leave that to the next call.
                    *budget = Budget::of(0);
                    return false;
                }
                if !self.offered.is_empty() || !self.send_deletions(source, frames) {
                    return false;
                }
                // Nothing can change in the source between here and END, so the dots named are
                // those of the state at END.
                self.write_end(source, frames);
                return true;
            }
        }
        false
    }

    fn next_author(&mut self, vector: &VersionVector) -> Option<AuthorId> {
        if self.pending_authors.is_empty() {
            // Both vectors are ordered by author, so one pass finds the differences.
            let differing = vector.beyond(&self.announced);
            let unsent = differing.filter(|(author, n)| *n > self.processed.get(author));
            self.pending_authors = unsent.map(|(author, _)| author).collect();
        }
        self.pending_authors.pop_front()
    }

    /// Describes the author's events up to number `upto`, or as many as the frames and `budget`
    /// allow.
    fn write_author(
        &mut self,
        source: &impl Source,
        author: AuthorId,
        upto: u64,
        (frames, frames_max): (&mut Vec<Vec<u8>>, usize),
        budget: &mut Budget,
    ) {
        let after = self.processed.get(&author);
        let mut live = source.live(author, after, upto).peekable();
        let mut at = after;
        let mut event = Vec::new();
        let start = self.start_vector.get(&author);
        while at < upto && frames.len() < frames_max && !self.is_offer_window_full() && !budget.is_spent() {
            budget.spend(1);
            let next_live = live.peek().map_or(upto + 1, |event| event.dot.n);
            let dot = Dot::new(author, at + 1);
            let is_staged = self.peer_staged.contains(&dot);
            event.clear();
            if dot.n == next_live {
                // A live event. It is skipped if the receiver has staged it.
                let must_load =
                    |live: &EntryRef<'_>| !is_staged && !self.defers_values && needs_load(live, &self.loaded);
                if live.peek().is_some_and(must_load) {
                    let to_load =
                        values_to_load(live.filter(|live| !self.peer_staged.contains(&live.dot)), &self.loaded);
                    self.request_loads(to_load);
                    break;
                }
                if let Some(live) = live.next()
                    && !is_staged
                {
                    if self.defers_values && live.value.loaded().is_some() {
                        // The value is sent as a hash, which must be computed.
                        budget.spend(live.value.len() / HASHED_BYTES_PER_UNIT);
                    }
                    // A revival names a dot that was removed before it.
                    let is_key_known = !self.options.full_keys
                        && live.removes.first().is_some_and(|dot| self.announced.covers(dot))
                        && live.removes.first() != live.removes.get(1);
                    self.write_live(live, is_key_known, &mut event);
                }
            } else if let Some(removes) = self.wants_record(dot.n > start).then(|| source.record(&dot)).flatten() {
                self.writer.dead(dot, &removes, &mut event);
            } else {
                // A dead event without a record. It cannot be described, so the receiver learns of
                // the deletion by LEAVES or a descent.
                if dot.n > start {
                    self.has_late_gap = true;
                } else {
                    // END will have the flag *judged*. The receiver then removes all entries that
                    // are dead here, so further dead events up to `start` need no description.
                    (self.is_fully_described, self.sends_records) = (false, false);
                }
                if !is_staged && !self.wants_record(dot.n > start) {
                    // An author may claim up to 2^52 events, too many to visit one by one. So jump
                    // to the next event that may need a description: a live one, one that the
                    // receiver has staged, or the first one after `start`.
                    let next_have = self.peer_staged.next_after(&author, at).unwrap_or(u64::MAX);
                    let boundary = if dot.n > start { u64::MAX } else { start + 1 };
                    let skipped_to = next_live.min(next_have).min(boundary) - 1;
                    self.remaining = self.remaining.saturating_sub(skipped_to - at);
                    at = skipped_to;
                    continue;
                }
            }
            if is_staged && event.is_empty() && dot.n != next_live {
                // The receiver has staged this event as live. It must learn that the event is dead.
                self.writer.forgotten(dot, &mut event);
            }
            self.push(&event, frames);
            at = dot.n;
            if !event.is_empty() {
                self.described.advance(author, dot.n);
                self.last = Some(dot);
            }
            self.remaining = self.remaining.saturating_sub(1);
        }
        self.processed.advance(author, at);
        if at < upto {
            self.pending_authors.push_front(author);
        }
    }

    /// Encodes a live event, with its value if that was read. The value is deferred if it is
    /// missing here, or if the receiver takes no more values.
    fn write_live(&mut self, live: EntryRef<'_>, is_key_known: bool, event: &mut Vec<u8>) {
        let loaded = self.loaded.remove(&live.dot).flatten().map(StoredValue::from);
        // The entry may have become hollow during the read.
        let value = loaded
            .as_ref()
            .filter(|_| !live.value.is_hollow())
            .unwrap_or(live.value);
        let deferred =
            value.loaded().is_none() || self.defers_values && live.kind == Kind::Value && value.is_evictable();
        let live = EntryRef {
            value,
            deferred,
            ..live
        };
        if self.writer.live(&live, is_key_known, event)
            && let Some(value) = live.value.loaded()
        {
            self.offered.insert(self.offered_count, Value::clone(value));
            self.offered_count += 1;
        }
    }

    /// Appends an encoded event to the next frame.
    fn push(&mut self, event: &[u8], frames: &mut Vec<Vec<u8>>) {
        if self.events.len() + event.len() > self.options.event_bytes_max.min(Frame::PAYLOAD_BYTES_MAX) {
            self.flush(frames);
        }
        self.events.extend_from_slice(event);
    }

    /// Whether to describe dead events: those after the beginning of the answer if `is_late`, else
    /// those before it.
    fn wants_record(&self, is_late: bool) -> bool {
        if is_late {
            !self.has_late_gap
        } else {
            self.sends_records
        }
    }

    fn flush(&mut self, frames: &mut Vec<Vec<u8>>) {
        if !self.events.is_empty() {
            let frame = Frame::Events {
                tag: self.tag,
                sequence: self.next_sequence(),
                remaining: self.remaining,
                events: &self.events,
            };
            frames.push(frame.encode());
            self.events.clear();
        }
    }

    fn write_end(&mut self, source: &impl Source, frames: &mut Vec<Vec<u8>>) {
        // The receiver already knows the counts that it can derive from HELLO and the events
        // described.
        let differing = source.vector().differing(&self.announced);
        let counts = differing.filter(|(author, n)| *n != self.described.get(author));
        let frontier = source.frontier().tips();
        let last = match frontier {
            [tip] if self.last == Some(tip.dot) => Some(tip.hash),
            _ => None,
        };
        let forks = source.forks();
        let end = End {
            more: false,
            content_digest: source.content_digest(),
            last,
            forks: forks.copied().collect(),
            judged: !self.is_fully_described,
            named: self.has_late_gap,
            vector: counts.collect(),
            frontier: if last.is_some() { Vec::new() } else { frontier.to_vec() },
        };
        frames.extend(end.frames(self.tag, self.sequence, self.writer.authors()));
    }

    fn next_sequence(&mut self) -> u64 {
        let sequence = self.sequence;
        self.sequence += 1;
        sequence
    }
}
