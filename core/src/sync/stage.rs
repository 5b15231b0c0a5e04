//! The stage: events that a session has received and not made visible yet.

use alloc::{boxed::Box, sync::Arc, vec::Vec};

use super::{
    EventCounts, SessionError,
    staged::{Blocks, Staged, insert_dot},
    trie::masked,
    vector_overlay::VectorOverlay,
};
use crate::{
    causality::{ContentId, Entry, StoredValue, Value, VersionVector},
    id::{ContentHash, Dot},
    ordered::{OrderedMap, OrderedSet},
    wire::{Bits, EventRecord, Frame, Tag},
};

/// The most bytes that one session stages. [`crate::replica::Config::value_bytes_max`] bounds the
/// values among them. So this bounds keys and event metadata, which stay in memory once they are
/// visible. All memory of a tab is 4 GiB.
pub const STAGE_BYTES_MAX: usize = 1024 * 1024 * 1024;

/// The estimated memory of a staged event beyond its key and value, in bytes.
pub(super) const STAGED_EVENT_BYTES: usize = 128;

/// The stage of one session.
#[derive(Clone, Debug)]
pub(super) struct Stage {
    /// The announced vector, raised by the events received. Each event must be beyond it.
    vector: VectorOverlay,
    /// Per author, the highest number of any event that was received or removed. The sender's
    /// vector must cover it.
    pub(super) mentioned: VersionVector,
    /// The staged events of interrupted sessions.
    resumed: Staged,
    /// The live entries whose missing values were requested. Each may be described again.
    missing: OrderedSet<Dot>,
    /// The requested missing values that have arrived.
    fetched: Vec<(Dot, Value)>,
    /// The bytes of other values that were accepted.
    value_bytes: usize,
    /// The most bytes of other values to accept. The values of further events are deferred.
    value_bytes_max: usize,
    /// The number of events whose values were deferred.
    deferred: u64,
    has_sent_enough: bool,
    /// The events, grouped by frame, so that a large stage grows without being copied.
    events: Vec<Vec<EventRecord>>,
    /// The live events whose values are complete.
    live: Blocks,
    /// The numbers of events in `events`.
    counts: EventCounts,
    bytes: usize,
    /// The number of events described in this session.
    described: u64,
    /// How many of these were already staged as live.
    redescribed: u64,
    /// The number of events received, including dead ones that the sender skipped.
    received: u64,
    /// The large values that are awaited, by their index in the session.
    awaited: OrderedMap<u64, PartialValue>,
    offered_count: u64,
}

#[derive(Clone, Debug)]
struct PartialValue {
    dot: Dot,
    /// The position of the staged event: frame, and index within it. `None` for a missing value of
    /// a visible entry.
    position: Option<(usize, usize)>,
    hash: ContentHash,
    length: usize,
    bytes: Vec<u8>,
    /// Hashes the bytes as they arrive: hashing a long value at its end would block the thread.
    /// `None` if an earlier session has left a part of the value; then the value is hashed as a
    /// whole.
    hasher: Option<Box<blake3::Hasher>>,
}

impl Stage {
    pub(super) fn new(
        announced: Arc<VersionVector>,
        resumed: Staged,
        missing: OrderedSet<Dot>,
        value_bytes_max: usize,
    ) -> Self {
        let live = resumed.live.values().flatten().map(|word| u64::from(word.count_ones()));
        Self {
            vector: VectorOverlay::new(announced),
            mentioned: VersionVector::new(),
            received: live.sum(),
            bytes: resumed.bytes,
            described: 0,
            redescribed: 0,
            value_bytes: resumed.value_bytes,
            value_bytes_max,
            resumed,
            missing,
            fetched: Vec::new(),
            deferred: 0,
            has_sent_enough: false,
            events: Vec::new(),
            live: Blocks::new(),
            counts: EventCounts::default(),
            awaited: OrderedMap::new(),
            offered_count: 0,
        }
    }

    /// Begins a frame of events.
    pub(super) fn begin_frame(&mut self) {
        self.events.push(Vec::new());
    }

    /// Stages an event, or takes the missing value that was requested. Appends the responses to
    /// `replies`.
    pub(super) fn push(
        &mut self,
        mut event: EventRecord,
        tag: Tag,
        replies: &mut Vec<Vec<u8>>,
    ) -> Result<(), SessionError> {
        let dot = event.dot();
        if let EventRecord::Live(entry) = &event
            && self.missing.remove(&dot)
        {
            // The event is visible already, and only its value was missing.
            match &entry.value {
                StoredValue::Loaded(value) => self.fetched.push((dot, Value::clone(value))),
                StoredValue::Evicted(_) if entry.deferred => {}
                StoredValue::Evicted(content_id) => replies.push(self.request_value(dot, None, **content_id, tag)),
            }
            return Ok(());
        }
        self.track(&event)?;
        let mut bytes = STAGED_EVENT_BYTES;
        if let EventRecord::Live(Entry { removes, .. }) | EventRecord::Dead { removes, .. } = &event {
            bytes += size_of_val(&**removes);
        }
        if let EventRecord::Live(Entry {
            key, value, deferred, ..
        }) = &mut event
        {
            bytes += key.len();
            let has_room = !value.is_evictable() || self.value_bytes + value.len() <= self.value_bytes_max;
            if !*deferred && !has_room {
                if let StoredValue::Evicted(content_id) = value {
                    // The value's length as the offset declines the value.
                    let (index, offset) = (self.next_value_index(), u64::from(content_id.length));
                    replies.push(Frame::Want { tag, index, offset }.encode());
                }
                *value = StoredValue::Evicted(value.content_id().into());
                *deferred = true;
                if !self.has_sent_enough {
                    self.has_sent_enough = true;
                    replies.push(Frame::Enough(tag).encode());
                }
            }
            self.deferred += u64::from(*deferred);
            if !*deferred && value.is_evictable() {
                self.value_bytes += value.len();
            }
            match value {
                StoredValue::Evicted(content_id) if !*deferred => {
                    let frame = self.events.len().saturating_sub(1);
                    let position = (frame, self.events.last().map_or(0, Vec::len));
                    let content_id = **content_id;
                    replies.push(self.request_value(dot, Some(position), content_id, tag));
                }
                StoredValue::Evicted(_) => insert_dot(&mut self.live, dot),
                StoredValue::Loaded(value) => {
                    bytes += value.len();
                    insert_dot(&mut self.live, dot);
                }
            }
        }
        self.counts.add(&event);
        if let Some(frame) = self.events.last_mut() {
            frame.push(event);
        }
        self.charge(bytes)
    }

    /// Returns the requested missing values that have arrived since the last call. They are valid
    /// even if the session fails later.
    pub(super) fn take_fetched(&mut self) -> Vec<(Dot, Value)> {
        core::mem::take(&mut self.fetched)
    }

    /// Checks that an event is new and records its dots.
    fn track(&mut self, event: &EventRecord) -> Result<(), SessionError> {
        let dot = event.dot();
        if self.vector.covers(&dot) {
            return Err(SessionError::UnexpectedEvent(dot));
        }
        self.received = self.received.saturating_add(dot.n - self.vector.get(&dot.author));
        self.vector.advance(dot.author, dot.n);
        self.mentioned.advance(dot.author, dot.n);
        self.described += 1;
        self.redescribed += u64::from(self.resumed.contains(&dot));
        if let EventRecord::Live(Entry { removes, .. }) | EventRecord::Dead { removes, .. } = event {
            for removed in removes {
                self.mentioned.advance(removed.author, removed.n);
            }
        }
        Ok(())
    }

    /// Registers a large value that an event has named, and returns the WANT frame that requests
    /// its missing bytes.
    fn request_value(
        &mut self,
        dot: Dot,
        position: Option<(usize, usize)>,
        content_id: ContentId,
        tag: Tag,
    ) -> Vec<u8> {
        let ContentId { hash, length } = content_id;
        let length = length as usize;
        let index = self.next_value_index();
        let mut bytes = self
            .resumed
            .bodies
            .get(&hash)
            .map_or_else(Vec::new, |part| part.to_vec());
        // Request at least one byte, so that the whole value is checked when it arrives.
        bytes.truncate(length - 1);
        let offset = bytes.len() as u64;
        let awaited = PartialValue {
            dot,
            position,
            hash,
            length,
            hasher: bytes.is_empty().then(Box::default),
            bytes,
        };
        self.awaited.insert(index, awaited);
        Frame::Want { tag, index, offset }.encode()
    }

    fn next_value_index(&mut self) -> u64 {
        self.offered_count += 1;
        self.offered_count - 1
    }

    /// Adds the next bytes of a large value. Stages the value when it is complete and its hash is
    /// right.
    pub(super) fn on_body(&mut self, index: u64, bytes: &[u8]) -> Result<(), SessionError> {
        self.charge(bytes.len())?;
        let awaited = self.awaited.get_mut(&index).ok_or(SessionError::UnexpectedBody)?;
        if bytes.is_empty() || awaited.bytes.len() + bytes.len() > awaited.length {
            return Err(SessionError::UnexpectedBody);
        }
        awaited.bytes.extend_from_slice(bytes);
        if let Some(hasher) = &mut awaited.hasher {
            hasher.update(bytes);
        }
        if awaited.bytes.len() < awaited.length {
            return Ok(());
        }
        let hash = match &awaited.hasher {
            Some(hasher) => ContentHash(*hasher.finalize().as_bytes()),
            None => ContentHash::of(&awaited.bytes),
        };
        if hash != awaited.hash {
            return Err(SessionError::WrongHash);
        }
        let value = Value::from(core::mem::take(&mut awaited.bytes));
        let (dot, position) = (awaited.dot, awaited.position);
        self.awaited.remove(&index);
        let Some((frame, at)) = position else {
            self.fetched.push((dot, value));
            return Ok(());
        };
        let event = self.events.get_mut(frame).and_then(|frame| frame.get_mut(at));
        if let Some(EventRecord::Live(entry)) = event {
            entry.value = StoredValue::Loaded(value);
            insert_dot(&mut self.live, dot);
        }
        Ok(())
    }

    /// Whether the large value with this index is awaited.
    pub(super) fn awaits(&self, index: u64) -> bool {
        self.awaited.contains_key(&index)
    }

    /// Whether large values are still awaited.
    pub(super) fn awaits_values(&self) -> bool {
        !self.awaited.is_empty()
    }

    /// Returns the approximate number of staged bytes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the number of events received.
    pub(super) fn received(&self) -> u64 {
        self.received
    }

    /// Returns the number of events received, without those whose values were deferred.
    pub(super) fn done(&self) -> u64 {
        self.received.saturating_sub(self.deferred)
    }

    /// Returns the dots of the entries whose missing values are still awaited.
    pub(super) fn missing(&self) -> &OrderedSet<Dot> {
        &self.missing
    }

    /// Returns how many events between two vectors were described, in this session or in
    /// interrupted ones.
    pub(super) fn described_between(&self, from: &VersionVector, to: &VersionVector) -> u64 {
        let ones = |bits: Bits| bits.iter().map(|word| u64::from(word.count_ones())).sum::<u64>();
        let resumed = self.resumed.live.iter().map(|((author, block), bits)| {
            let upto = |vector: &VersionVector| ones(masked(bits, *block, 256, vector.get(author)));
            upto(to).saturating_sub(upto(from))
        });
        self.described + resumed.sum::<u64>() - self.redescribed
    }

    /// Finds a dot that a resumed event removes, although `vector` covers the event and not the
    /// dot. No closed state contains such an event, so a member has invented it.
    pub(super) fn unknown_reference(&self, vector: &VersionVector) -> Option<Dot> {
        if vector.dominates(&self.resumed.mentioned) {
            return None;
        }
        let events = self.resumed.events.iter().flat_map(|frame| frame.iter());
        events
            .filter(|event| vector.covers(&event.dot()))
            .find_map(|event| match event {
                EventRecord::Live(entry) => entry.removes.iter().find(|dot| !vector.covers(dot)).copied(),
                _ => None,
            })
    }

    /// Returns the announced vector, raised by the events received.
    pub(super) fn vector(&self) -> VersionVector {
        self.vector.to_vector()
    }

    /// Returns the dot of the last event received.
    pub(super) fn last(&self) -> Option<Dot> {
        self.events
            .iter()
            .rev()
            .find_map(|frame| frame.last())
            .map(EventRecord::dot)
    }

    /// Returns the events received so far, grouped by frame.
    pub(super) fn events(&self) -> &[Vec<EventRecord>] {
        &self.events
    }

    /// Returns the numbers of events received, by kind.
    pub(super) fn counts(&self) -> EventCounts {
        self.counts
    }

    /// Returns the events of interrupted sessions and those of this session, both grouped by frame.
    pub(super) fn take(&mut self) -> (Vec<Arc<Vec<EventRecord>>>, Vec<Vec<EventRecord>>) {
        (
            core::mem::take(&mut self.resumed.events),
            core::mem::take(&mut self.events),
        )
    }

    /// Ends an interrupted session and returns the staged data that the next session can use.
    pub(super) fn into_staged(self) -> Staged {
        let mut staged = self.resumed;
        staged.events.extend(self.events.into_iter().map(Arc::new));
        if staged.live.is_empty() {
            staged.live = self.live;
        } else {
            for (block, bits) in self.live {
                let into = staged.live.entry(block).or_default();
                into.iter_mut().zip(bits).for_each(|(into, bits)| *into |= bits);
            }
        }
        for awaited in self.awaited.into_values().filter(|awaited| !awaited.bytes.is_empty()) {
            staged.bodies.insert(awaited.hash, awaited.bytes.into());
        }
        staged.mentioned.merge(&self.mentioned);
        staged.bytes = self.bytes;
        staged.value_bytes = self.value_bytes;
        staged
    }

    pub(super) fn charge(&mut self, bytes: usize) -> Result<(), SessionError> {
        self.bytes += bytes;
        if self.bytes > STAGE_BYTES_MAX {
            Err(SessionError::StageFull { bytes: self.bytes })
        } else {
            Ok(())
        }
    }
}
