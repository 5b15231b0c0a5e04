//! The events that have arrived ahead of the session that will make them visible.

use alloc::{sync::Arc, vec::Vec};

use super::{
    STAGE_BYTES_MAX, SessionError,
    partial_value::PartialValue,
    stage::{deferrable_bytes, memory_bytes},
};
use crate::{
    causality::{Entry, StoredValue, Value, VersionVector},
    id::Dot,
    ordered::{OrderedMap, OrderedSet},
    wire::{AuthorTable, Bundle, BundleContents, DotSet, EventRecord, Frame, LeafWriter, Piece, Tag, with_more_flag},
};

/// The events of interrupted sessions and of bundles. The description of an event is a fact,
/// regardless of its source. So the next session, with any peer or pack, need not bring the live
/// events again. It only says which of them are dead by then.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Staged {
    /// The events, grouped by frame or bundle. Each group is shared with the sessions that resume
    /// from it.
    pub(super) events: Vec<Arc<Vec<EventRecord>>>,
    pub(super) live: DotSet,
    /// Per author, the highest number of any event that was received or removed.
    pub(super) mentioned: VersionVector,
    pub(super) partial_values: OrderedMap<Dot, Arc<PartialValue>>,
    pub(super) bytes: usize,
    /// See [`Self::limit`].
    pub(super) bytes_max: Option<usize>,
    /// How many of these bytes belong to values that could have been deferred.
    pub(super) value_bytes: usize,
}

/// The state of the replica that a stage belongs to.
#[derive(Clone, Copy)]
pub struct Applied<'a> {
    /// Its version vector.
    pub vector: &'a VersionVector,
    /// Returns whether it has an entry without its value.
    pub lacks_value: &'a dyn Fn(&Dot) -> bool,
}

impl Staged {
    /// Whether there is nothing that a later session could use.
    pub fn is_empty(&self) -> bool {
        self.blocks() == 0 && self.partial_values.is_empty()
    }

    /// Frees the events of one frame. Returns how many there were, or `None` if no frame is left.
    /// Allows freeing a large stage in steps.
    pub fn free_frame(&mut self) -> Option<usize> {
        // Other sessions may still share the frame.
        self.events.pop().map(|frame| frame.len())
    }

    /// Returns the number of blocks of 256 dots that contain staged live events.
    pub fn blocks(&self) -> usize {
        self.live.block_count()
    }

    /// Lets this stage, and a session that resumes it, hold only so many bytes.
    pub fn limit(&mut self, bytes_max: Option<usize>) {
        self.bytes_max = bytes_max;
    }

    /// Fails if a stage of so many bytes is too large.
    pub(super) fn check_size(&self, bytes: usize) -> Result<(), SessionError> {
        match bytes <= self.bytes_max.unwrap_or(STAGE_BYTES_MAX) {
            true => Ok(()),
            false => Err(SessionError::StageFull { bytes }),
        }
    }

    /// Returns the approximate number of bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns about how many events beyond a vector have arrived, including the dead ones between.
    pub fn events_beyond(&self, vector: &VersionVector) -> u64 {
        self.mentioned.events_beyond(vector)
    }

    /// Returns whether a bundle has events or values that are neither staged nor applied.
    pub fn needs(&self, contents: &BundleContents, applied: Applied<'_>) -> bool {
        let needs_piece = |(dot, end): (Dot, usize)| {
            self.lacks(&dot, applied) && self.partial_values.get(&dot).is_none_or(|value| value.len() < end)
        };
        !contents.dots.is_within(applied.vector, &self.live)
            || contents.unfinished.is_some_and(needs_piece)
            || contents.dots.iter().any(|dot| (applied.lacks_value)(&dot))
    }

    /// Stages the new events of a bundle. Values beyond `value_bytes_max` in all are deferred.
    /// Returns the values that applied entries lack.
    ///
    /// # Errors
    /// If the stage is full, or a value has another hash than its event. Discard the stage then.
    pub fn add_bundle(
        &mut self,
        Bundle {
            mut entries, pieces, ..
        }: Bundle,
        applied: Applied<'_>,
        value_bytes_max: usize,
    ) -> Result<Vec<(Dot, Value)>, SessionError> {
        for piece in pieces {
            if self.lacks(&piece.entry.dot, applied) {
                entries.extend(self.add_piece(piece)?);
            }
        }
        let mut events = Vec::new();
        let mut values = Vec::new();
        for mut entry in entries {
            if !self.lacks(&entry.dot, applied) {
                continue;
            } else if applied.vector.covers(&entry.dot) {
                values.extend(entry.value.loaded().map(|value| (entry.dot, Value::clone(value))));
                continue;
            }
            if entry.value.is_evictable() && self.value_bytes + entry.value.len() > value_bytes_max {
                entry.value = StoredValue::Evicted(entry.value.content_id().into());
                entry.deferred = true;
            }
            self.live.insert(entry.dot);
            for dot in entry.removes.iter().chain([&entry.dot]) {
                self.mentioned.advance(dot.author, dot.n);
            }
            let event = EventRecord::Live(entry);
            self.bytes += memory_bytes(&event);
            self.value_bytes += deferrable_bytes(&event);
            events.push(event);
        }
        self.events.extend((!events.is_empty()).then(|| Arc::new(events)));
        self.check_size(self.bytes).map(|()| values)
    }

    /// Adds the events of another stage, frame by frame. A frame that adds no complete live event
    /// is left out. Returns these frames as a stage, so that the caller can free them in slices.
    pub fn merge(&mut self, mut other: Self) -> Self {
        let is_known = |event: &EventRecord| !other.live.contains(&event.dot()) || self.live.contains(&event.dot());
        let known = other
            .events
            .extract_if(.., |frame| frame.iter().all(is_known))
            .collect();
        self.events.append(&mut other.events);
        self.live.merge(&other.live);
        self.mentioned.merge(&other.mentioned);
        self.bytes += other.bytes;
        self.value_bytes += other.value_bytes;
        for (dot, value) in other.partial_values {
            if self.partial_values.get(&dot).is_none_or(|own| own.len() < value.len()) {
                self.partial_values.insert(dot, value);
            }
        }
        self.release(known)
    }

    /// Removes the events that are applied, and returns them.
    pub fn remove_applied(&mut self, applied: Applied<'_>) -> Self {
        self.live.remove_covered(applied.vector);
        self.partial_values
            .retain(|dot, _| !applied.vector.covers(dot) || (applied.lacks_value)(dot));
        if self.is_empty() {
            return core::mem::take(self);
        }
        let is_applied = |event: &EventRecord| applied.vector.covers(&event.dot());
        let frames = self.events.extract_if(.., |frame| frame.iter().rev().all(is_applied));
        let frames = frames.collect();
        self.release(frames)
    }

    /// Encodes HAVE frames that name the staged live events, and the live entries `lost` whose
    /// values are missing.
    pub fn have_frames(&self, tag: Tag, lost: &OrderedSet<Dot>) -> Vec<Vec<u8>> {
        let mut authors = AuthorTable::default();
        let mut payloads = |dots: &DotSet| {
            let mut writer = LeafWriter::default();
            dots.blocks().for_each(|block| writer.push(&block, &mut authors));
            writer.finish(&mut authors)
        };
        let mut all = payloads(&self.live);
        let staged = all.len();
        if !lost.is_empty() {
            let mut dots = DotSet::default();
            lost.iter().for_each(|dot| dots.insert(*dot));
            all.extend(payloads(&dots));
        }
        let frame = |(at, (more, leaves))| {
            let lost = at >= staged;
            Frame::Have {
                tag,
                more,
                lost,
                leaves,
            }
            .encode()
        };
        with_more_flag(&all).enumerate().map(frame).collect()
    }

    fn lacks(&self, dot: &Dot, applied: Applied<'_>) -> bool {
        match applied.vector.covers(dot) {
            true => (applied.lacks_value)(dot),
            false => !self.live.contains(dot),
        }
    }

    /// Appends a piece to its partial value, without the bytes that are there already. Ignores a
    /// piece that begins beyond the end of those. A partial value with another hash or length is
    /// replaced. Returns the event once its value is complete.
    fn add_piece(&mut self, Piece { entry, offset, bytes }: Piece) -> Result<Option<Entry>, SessionError> {
        let id = entry.value.content_id();
        let known = self.partial_values.remove(&entry.dot);
        self.bytes = self
            .bytes
            .saturating_sub(known.as_ref().map_or(0, |known| known.memory_bytes()));
        let mut partial = known
            .filter(|known| known.id == id)
            .unwrap_or_else(|| PartialValue::new(id).into());
        if let Some(new @ [_, ..]) = partial.len().checked_sub(offset).and_then(|known| bytes.get(known..))
            && let Some(value) = Arc::make_mut(&mut partial).push(new)?
        {
            let value = value.into();
            return Ok(Some(Entry { value, ..entry }));
        }
        self.bytes += partial.memory_bytes();
        self.partial_values.insert(entry.dot, partial);
        Ok(None)
    }

    /// Subtracts the bytes of removed events, and returns them as a stage to be freed.
    fn release(&mut self, events: Vec<Arc<Vec<EventRecord>>>) -> Self {
        for event in events.iter().flat_map(|frame| frame.iter()) {
            self.bytes = self.bytes.saturating_sub(memory_bytes(event));
            self.value_bytes = self.value_bytes.saturating_sub(deferrable_bytes(event));
        }
        Self {
            events,
            ..Self::default()
        }
    }
}
