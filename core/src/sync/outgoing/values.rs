//! Large values, and values that the receiver has lost.

use alloc::vec::Vec;

use super::{Outgoing, SessionError, Source};
use crate::{
    budget::Budget,
    causality::{EntryRef, Value, ValueRef},
    id::Dot,
    limits::VALUE_BYTES_MAX,
    ordered::OrderedMap,
    wire::Frame,
};

/// The most large values that may wait for the receiver's WANT. Each is held in memory until then.
const OFFERED_MAX: usize = 16;

/// The most bytes of large values that may wait for the receiver's WANT: as many as one value may
/// have.
const OFFERED_BYTES_MAX: usize = VALUE_BYTES_MAX;

/// The most values, and about the most bytes, that are read from the disk at a time. Reading many
/// at once means that few pages are read twice; the limit bounds memory.
const LOAD_VALUES_MAX: usize = 256;
const LOAD_BYTES_MAX: usize = 1024 * 1024;

/// How many entries are searched for evicted values to read. Most values may be in memory.
const LOOKAHEAD_MAX: usize = 2_048;

impl Outgoing {
    /// Handles a WANT: the receiver requests a large value from this offset on, or declines it with
    /// the value's length as the offset.
    ///
    /// # Errors
    /// If no such value was named, or the offset is beyond its end.
    pub fn on_want(&mut self, index: u64, offset: u64) -> Result<(), SessionError> {
        let value = self
            .offered
            .remove(&index)
            .ok_or(SessionError::Protocol("WANT for a value that was not named"))?;
        let offset = usize::try_from(offset).ok().filter(|offset| *offset <= value.len());
        match offset.ok_or(SessionError::Protocol("WANT beyond the end of a value"))? {
            offset if offset == value.len() => {}
            offset => self.send_queue.push_back((index, value, offset)),
        }
        Ok(())
    }

    /// Sends all large values that were named, for a receiver that cannot answer with WANT.
    pub fn queue_all_offered(&mut self, frames: &mut Vec<Vec<u8>>) {
        if self.offered.is_empty() {
            return;
        }
        // The events that name them come first.
        self.flush(frames);
        let offered = core::mem::take(&mut self.offered).into_iter();
        self.send_queue.extend(offered.map(|(index, value)| (index, value, 0)));
    }

    /// Whether the receiver must answer with WANT before further large values are named.
    pub(super) fn is_offer_window_full(&self) -> bool {
        let bytes = self.offered.values().map(|value| value.len()).sum::<usize>();
        self.offered.len() >= OFFERED_MAX || bytes >= OFFERED_BYTES_MAX
    }

    /// Returns the values that must be read before the answer can continue. The caller passes them
    /// to [`Self::supply`].
    pub fn take_loads(&mut self) -> Vec<ValueRef> {
        core::mem::take(&mut self.pending_loads)
    }

    /// Takes the values that were read, with `None` for those that are lost.
    pub fn supply(&mut self, values: Vec<(Dot, Option<Value>)>) {
        // These values may have been read for an earlier answer to the same peer. So stop waiting
        // only if they include the first value that this answer has requested.
        self.loading = self.loading.filter(|first| values.iter().all(|(dot, _)| dot != first));
        self.loaded.extend(values);
    }

    /// Iterates over the live entries whose values the receiver lacks, after the last one
    /// processed. Each step returns the dot up to which it has searched, and the entry if one is
    /// live here.
    ///
    /// It skips ahead alternately in the set of missing values and in the live entries, since each
    /// may have long ranges where the other has nothing.
    pub(super) fn missing_at_receiver<'a>(
        &self,
        source: &'a impl Source,
    ) -> impl Iterator<Item = (Dot, Option<EntryRef<'a>>)> {
        let mut at = self.missing_cursor;
        core::iter::from_fn(move || {
            let missing = self.peer_missing.next(at)?;
            let upto = Some(self.announced.get(&missing.author)).filter(|upto| missing.n <= *upto);
            let live = upto.and_then(|upto| source.live(missing.author, missing.n - 1, upto).next());
            let (searched, found) = match live {
                Some(live) if live.dot == missing => (missing.n, Some(live)),
                Some(live) => (live.dot.n - 1, None),
                None => (u64::MAX, None),
            };
            let searched = Dot::new(missing.author, searched);
            at = Some(searched);
            Some((searched, found))
        })
    }

    /// Describes the next entry whose value the receiver lacks, or requests that the value is read
    /// first. Skips entries whose values this replica lacks too. Each step reduces `budget`.
    /// Returns whether there may be more.
    pub(super) fn send_missing(
        &mut self,
        source: &impl Source,
        frames: &mut Vec<Vec<u8>>,
        budget: &mut Budget,
    ) -> bool {
        let (mut cursor, mut found) = (self.missing_cursor, None);
        for (at, live) in self.missing_at_receiver(source).take(budget.remaining()) {
            budget.spend(1);
            if live.is_some() {
                found = live;
                break;
            }
            cursor = Some(at);
        }
        let Some(live) = found else {
            self.missing_cursor = cursor;
            return budget.is_spent();
        };
        self.missing_cursor = cursor;
        if needs_load(&live, &self.loaded) {
            let steps = self.missing_at_receiver(source).take(LOOKAHEAD_MAX);
            let to_load = values_to_load(steps.filter_map(|(_, live)| live), &self.loaded);
            self.request_loads(to_load);
            return true;
        }
        let dot = live.dot;
        self.missing_cursor = Some(dot);
        // Skip the entry if its value has not arrived here either, or if the disk has lost it
        // (`None` in `loaded`).
        if !live.deferred && self.loaded.get(&dot).is_none_or(Option::is_some) {
            let mut event = Vec::new();
            self.write_live(live, false, &mut event);
            self.push(&event, frames);
        }
        true
    }

    /// Requests that these values are read.
    pub(super) fn request_loads(&mut self, to_load: Vec<ValueRef>) {
        self.loading = to_load.first().map(|evicted| evicted.dot);
        self.pending_loads = to_load;
    }

    pub(super) fn write_body(&mut self, index: u64, value: Value, offset: usize, frames: &mut Vec<Vec<u8>>) {
        let end = value.len().min(offset + Frame::PAYLOAD_BYTES_MAX);
        let frame = Frame::Body {
            tag: self.tag,
            sequence: self.next_sequence(),
            index,
            bytes: &value[offset..end],
        };
        frames.push(frame.encode());
        if end < value.len() {
            self.send_queue.push_front((index, value, end));
        }
    }
}

/// Whether the value of an event must be read before the event can be described.
pub(crate) fn needs_load(event: &EntryRef<'_>, loaded: &OrderedMap<Dot, Option<Value>>) -> bool {
    event.value.loaded().is_none() && !event.deferred && !loaded.contains_key(&event.dot)
}

/// Returns the values to read for the next events.
pub(crate) fn values_to_load<'a>(
    events: impl Iterator<Item = EntryRef<'a>>,
    loaded: &OrderedMap<Dot, Option<Value>>,
) -> Vec<ValueRef> {
    let mut bytes = 0;
    let to_load = events.take(LOOKAHEAD_MAX).filter(|event| needs_load(event, loaded));
    let evicted = to_load.filter_map(|event| ValueRef::of(event.dot, event.key, event.value));
    let fits = |evicted: &ValueRef| {
        let fits = bytes < LOAD_BYTES_MAX;
        bytes += evicted.content_id.length as usize;
        fits
    };
    evicted.take_while(fits).take(LOAD_VALUES_MAX).collect()
}
