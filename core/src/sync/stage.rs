//! The stage: events that a session has received and not made visible yet.

use alloc::{boxed::Box, sync::Arc, vec::Vec};

use super::{EventCounts, SessionError, Staged, partial_value::PartialValue, vector_overlay::VectorOverlay};
use crate::{
    causality::{Entry, StoredValue, Value, VersionVector},
    id::Dot,
    ordered::{OrderedMap, OrderedSet},
    wire::{BundleContents, BundleWriter, DotSet, EventRecord, Frame, Tag},
};

/// The most bytes that one session stages. [`crate::replica::Config::value_bytes_max`] bounds the
/// values among them. So this bounds keys and event metadata, which stay in memory once they are
/// visible. All memory of a tab is 4 GiB.
pub const STAGE_BYTES_MAX: usize = 1024 * 1024 * 1024;

/// The estimated memory of a staged event beyond its key and value, in bytes.
pub(crate) const STAGED_EVENT_BYTES: usize = 128;

/// How many bytes of values are kept beyond the budget of a session: more than a sender's credit.
const IN_FLIGHT_BYTES_MAX: usize = 1024 * 1024;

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
    live: DotSet,
    /// The numbers of events in `events`.
    counts: EventCounts,
    bytes: usize,
    /// The number of events described in this session.
    described: u64,
    /// How many of these were already staged as live.
    redescribed: u64,
    /// The number of events received, including dead ones that the sender skipped.
    received: u64,
    /// The number of resumed events. The sender skips them, so `received` counts them, too, as soon
    /// as a later event arrives.
    resumed_count: u64,
    /// The large values that are awaited, by their index in the session.
    awaited: OrderedMap<u64, AwaitedValue>,
    offered_count: u64,
    /// Set if the events are copied for the disk.
    pub(super) bundler: Option<Box<Bundler>>,
}

#[derive(Clone, Debug)]
struct AwaitedValue {
    entry: Entry,
    /// The position of the staged event: frame, and index within it. `None` for a missing value of
    /// a visible entry.
    position: Option<(usize, usize)>,
    value: PartialValue,
}

/// The staged events as bundles.
#[derive(Clone, Debug)]
pub(super) struct Bundler {
    bundle_bytes: usize,
    writer: BundleWriter,
    /// The full bundles that were not taken yet.
    pub(super) bundles: Vec<(Vec<u8>, BundleContents)>,
}

impl Bundler {
    pub(super) fn new(bundle_bytes: usize) -> Self {
        Self {
            bundle_bytes,
            writer: BundleWriter::new(bundle_bytes),
            bundles: Vec::new(),
        }
    }

    /// Ends the bundle, although it is not full.
    pub(super) fn flush(&mut self) {
        self.bundles.extend(self.writer.take());
    }

    fn write(&mut self, write: impl FnOnce(&mut BundleWriter)) {
        write(&mut self.writer);
        if self.writer.room() == 0 {
            self.flush();
        }
    }
}

impl Stage {
    pub(super) fn new(
        announced: Arc<VersionVector>,
        resumed: Staged,
        missing: OrderedSet<Dot>,
        value_bytes_max: usize,
    ) -> Self {
        Self {
            received: 0,
            resumed_count: resumed.live.count_between(&announced, None),
            vector: VectorOverlay::new(announced),
            mentioned: VersionVector::new(),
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
            live: DotSet::default(),
            counts: EventCounts::default(),
            awaited: OrderedMap::new(),
            offered_count: 0,
            bundler: None,
        }
    }

    /// Begins a frame of events.
    pub(super) fn begin_frame(&mut self) {
        // Frames without events must not add up, because only events are charged.
        if self.events.last().is_none_or(|frame| !frame.is_empty()) {
            self.events.push(Vec::new());
        }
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
                StoredValue::Evicted(_) => replies.push(self.request_value(entry, None, tag)),
            }
            return Ok(());
        }
        self.track(&event)?;
        if let EventRecord::Live(entry) = &mut event {
            if let Some(bundler) = &mut self.bundler
                && (entry.deferred || entry.value.loaded().is_some())
            {
                bundler.write(|writer| writer.push(&entry.as_ref()));
            }
            let Entry { value, deferred, .. } = entry;
            let excess = self
                .value_bytes
                .saturating_add(value.len())
                .saturating_sub(self.value_bytes_max);
            if !*deferred && value.is_evictable() && excess > 0 {
                if let StoredValue::Evicted(content_id) = value {
                    // The value's length as the offset declines the value.
                    let (index, offset) = (self.next_value_index(), u64::from(content_id.length));
                    replies.push(Frame::Want { tag, index, offset }.encode());
                }
                // The sender continues to send values inside events until ENOUGH reaches it. Keep
                // them up to a margin beyond the budget, so that they need not be fetched again.
                // Of a value beyond the margin, or a declined one, keep only the hash and length.
                if value.loaded().is_none() || excess > self.value_bytes_max.min(IN_FLIGHT_BYTES_MAX) {
                    *value = StoredValue::Evicted(value.content_id().into());
                    *deferred = true;
                }
                if !self.has_sent_enough {
                    self.has_sent_enough = true;
                    replies.push(Frame::Enough(tag).encode());
                }
            }
            self.deferred += u64::from(*deferred);
            if *deferred || value.loaded().is_some() {
                self.live.insert(dot);
            } else {
                let position = (
                    self.events.len().saturating_sub(1),
                    self.events.last().map_or(0, Vec::len),
                );
                replies.push(self.request_value(entry, Some(position), tag));
                // The first byte of the value takes a hasher, and a hostile sender may stop there.
                self.charge(size_of::<AwaitedValue>() + size_of::<blake3::Hasher>())?;
            }
        }
        let bytes = memory_bytes(&event);
        self.value_bytes = self.value_bytes.saturating_add(deferrable_bytes(&event));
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
        self.redescribed += u64::from(self.resumed.live.contains(&dot));
        if let EventRecord::Live(Entry { removes, .. }) | EventRecord::Dead { removes, .. } = event {
            for removed in removes {
                self.mentioned.advance(removed.author, removed.n);
            }
        }
        Ok(())
    }

    /// Registers a large value that an event has named, and returns the WANT frame that requests
    /// its missing bytes.
    fn request_value(&mut self, entry: &Entry, position: Option<(usize, usize)>, tag: Tag) -> Vec<u8> {
        let id = entry.value.content_id();
        let index = self.next_value_index();
        let resumed = self
            .resumed
            .partial_values
            .get(&entry.dot)
            .filter(|value| value.id == id);
        let awaited = AwaitedValue {
            entry: entry.clone(),
            position,
            value: resumed.map_or_else(|| PartialValue::new(id), |value| PartialValue::clone(value)),
        };
        let offset = awaited.value.len() as u64;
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
        let offset = awaited.value.len();
        let value = awaited.value.push(bytes)?;
        // Copy the piece to the disk, so that an interrupted transfer can resume. The missing value
        // of a visible entry (no `position`) is stored anyway once it is complete. So its pieces
        // are copied only if it is longer than a bundle.
        if let Some(bundler) = &mut self.bundler
            && (awaited.position.is_some() || awaited.entry.value.len() > bundler.bundle_bytes)
        {
            bundler.write(|writer| writer.push_piece(&awaited.entry, offset, bytes));
        }
        let Some(value) = value else { return Ok(()) };
        let dot = awaited.entry.dot;
        let position = awaited.position;
        self.awaited.remove(&index);
        let Some((frame, at)) = position else {
            self.fetched.push((dot, value));
            return Ok(());
        };
        let event = self.events.get_mut(frame).and_then(|frame| frame.get_mut(at));
        if let Some(EventRecord::Live(entry)) = event {
            entry.value = StoredValue::Loaded(value);
            self.live.insert(dot);
        }
        Ok(())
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
        self.received.max(self.resumed_count)
    }

    /// Returns the number of events received, without those whose values were deferred.
    pub(super) fn done(&self) -> u64 {
        self.received().saturating_sub(self.deferred)
    }

    /// Returns the dots of the entries whose missing values are still awaited.
    pub(super) fn missing(&self) -> impl Iterator<Item = &Dot> {
        let large = self.awaited.values().filter(|awaited| awaited.position.is_none());
        self.missing.iter().chain(large.map(|awaited| &awaited.entry.dot))
    }

    /// Returns how many events between two vectors were described, in this session or in
    /// interrupted ones.
    pub(super) fn described_between(&self, from: &VersionVector, to: &VersionVector) -> u64 {
        self.described + self.resumed.live.count_between(from, Some(to)) - self.redescribed
    }

    /// Checks the events of interrupted sessions against the sender's `vector`. An event can only
    /// remove dots in its own past, so a vector that covers the event must cover these dots too.
    /// Returns a removed dot for which this fails, which shows that a member has lied.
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

    /// Returns the numbers of events received, by kind.
    pub(super) fn counts(&self) -> EventCounts {
        self.counts
    }

    /// Returns the stage that the session has resumed from, and its own events by frame.
    pub(super) fn take(&mut self) -> (Staged, Vec<Vec<EventRecord>>) {
        (core::mem::take(&mut self.resumed), core::mem::take(&mut self.events))
    }

    /// Ends an interrupted session and returns the data that it has added.
    pub(super) fn into_staged(self) -> Staged {
        let begun = self.awaited.into_values().filter(|awaited| awaited.value.len() > 0);
        Staged {
            events: self.events.into_iter().map(Arc::new).collect(),
            live: self.live,
            mentioned: self.mentioned,
            partial_values: begun.map(|awaited| (awaited.entry.dot, awaited.value.into())).collect(),
            bytes: self.bytes - self.resumed.bytes,
            bytes_max: None,
            value_bytes: self.value_bytes - self.resumed.value_bytes,
        }
    }

    pub(super) fn charge(&mut self, bytes: usize) -> Result<(), SessionError> {
        self.bytes += bytes;
        self.resumed.check_size(self.bytes)
    }
}

/// Returns the estimated memory of a staged event in bytes.
pub(super) fn memory_bytes(event: &EventRecord) -> usize {
    STAGED_EVENT_BYTES
        + match event {
            EventRecord::Live(Entry {
                key, value, removes, ..
            }) => key.len() + value.loaded().map_or(0, |value| value.len()) + size_of_val(&**removes),
            EventRecord::Dead { removes, .. } => size_of_val(&**removes),
            EventRecord::Forgotten { .. } => 0,
        }
}

/// Returns the length of a value that was taken although it could have been deferred, or else 0.
pub(super) fn deferrable_bytes(event: &EventRecord) -> usize {
    match event {
        EventRecord::Live(entry) if !entry.deferred && entry.value.is_evictable() => entry.value.len(),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        causality::{Dots, Kind},
        id::AuthorId,
        time::Hlc,
    };

    fn stage(resumed: Staged) -> Stage {
        let mut stage = Stage::new(Arc::default(), resumed, OrderedSet::new(), usize::MAX);
        stage.begin_frame();
        stage
    }

    fn push(stage: &mut Stage, n: u64, value: StoredValue) {
        let entry = Entry {
            dot: Dot::new(AuthorId([1; 16]), n),
            key: "key".into(),
            value,
            kind: Kind::Value,
            expires: None,
            hlc: Hlc::default(),
            removes: Dots::default(),
            deferred: false,
        };
        stage.push(EventRecord::Live(entry), Tag(0), &mut Vec::new()).unwrap();
    }

    fn short_value() -> StoredValue {
        Value::from([1, 2]).into()
    }

    #[test]
    fn charges_the_hasher_of_a_value_that_never_completes() {
        let mut stage = stage(Staged::default());
        push(&mut stage, 1, StoredValue::Evicted(short_value().content_id().into()));
        stage.on_body(0, &[1]).unwrap();
        assert!(stage.bytes() > size_of::<blake3::Hasher>());
    }

    #[test]
    fn frames_without_events_take_no_memory() {
        let mut stage = stage(Staged::default());
        (0..100).for_each(|_| stage.begin_frame());
        assert_eq!(stage.events.len(), 1);
    }

    #[test]
    fn counts_resumed_events_once() {
        let mut first = stage(Staged::default());
        (1..=10).for_each(|n| push(&mut first, n, short_value()));
        let mut second = stage(first.into_staged());
        assert_eq!(second.done(), 10);
        push(&mut second, 11, short_value());
        assert_eq!(second.done(), 11);
    }
}
