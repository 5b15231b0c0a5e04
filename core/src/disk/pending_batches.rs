//! Batches that wait for the disk. They are encoded into commits in slices.
//!
//! A session may bring a hundred thousand entries in one batch. To encode, hash and hand over all
//! of them at once would block the only thread of a tab for a quarter of a second. So each turn
//! prepares a slice, and the commits are handed out when all are ready.

use alloc::{collections::VecDeque, vec::Vec};
use core::mem;

use super::{Sizes, commit::BatchEncoder, record::Key as RecordKey};
use crate::{
    causality::{Dots, Entry},
    id::Dot,
    ordered::OrderedMap,
    store::{Batch, BatchId, Removed},
};

/// The cost of an entry beyond its bytes, expressed as the number of bytes that take the same time.
const ENTRY_COST_BYTES: usize = 200;

/// After this many consecutive turns that leave work undone, a turn encodes twice as much as at
/// first, and the amount keeps growing at this rate. No commit is handed out until all batches are
/// encoded. With a fixed amount, a fast writer could therefore delay all commits for ever.
const TURNS_TO_GROW: usize = 8;

/// The waiting batches, and the commits made of them so far.
#[derive(Clone, Debug, Default)]
pub(super) struct PendingBatches {
    /// The batches that are in no commit yet.
    batches: VecDeque<Batch>,
    current: Option<PartialBatch>,
    /// The commits that are complete, sealed, in the order of their numbers.
    sealed: Vec<Vec<u8>>,
    /// The payload of the commit that is not complete yet.
    payload: Vec<u8>,
    last: Option<BatchId>,
    turns: usize,
}

/// A batch that is being encoded.
#[derive(Clone, Debug)]
struct PartialBatch {
    batch: Batch,
    /// How many of its items are encoded.
    encoded: usize,
    /// The encoded events that are in no commit yet.
    events: BatchEncoder,
    /// The dots that the batch removes, and whether an event that is encoded names them.
    removed: OrderedMap<Dot, bool>,
}

/// An item of a batch.
pub(super) enum BatchItem<'a> {
    /// An entry is dead after the batch.
    Removed(&'a Removed),
    /// An entry has lost its value to a successor.
    Hollowed(&'a Removed),
    /// An entry became live, or its missing value has arrived.
    Written(&'a Entry),
    /// The record of a dead event, and the dots that it had removed.
    Record(Dot, &'a Dots),
    /// The missing value of an entry has arrived, but the batch removes the entry.
    Skipped,
}

impl PendingBatches {
    pub(super) fn push(&mut self, id: BatchId, batch: Batch) {
        self.batches.push_back(batch);
        self.last = Some(id);
    }

    /// Adds a batch that needs no commit.
    pub(super) fn push_empty(&mut self, id: BatchId) {
        self.last = Some(id);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.last.is_none()
    }

    /// Encodes a slice, into commits that are numbered from `first` on, and passes each item to
    /// `on_item`. Returns whether everything is ready.
    pub(super) fn prepare(&mut self, first: u64, sizes: &Sizes, mut on_item: impl FnMut(&BatchItem<'_>)) -> bool {
        let scaled = sizes.prepared_bytes.saturating_mul(TURNS_TO_GROW + self.turns);
        let mut budget = (scaled / TURNS_TO_GROW).max(1);
        loop {
            let next = || self.batches.pop_front().map(PartialBatch::new);
            let Some(mut current) = self.current.take().or_else(next) else {
                self.turns = 0;
                return true;
            };
            loop {
                if budget == 0 {
                    self.current = Some(current);
                    self.turns += 1;
                    return false;
                }
                let Some(weight) = current.encode_next(&mut on_item) else {
                    break;
                };
                budget = budget.saturating_sub(weight);
                if current.events.len() >= sizes.commit_bytes {
                    // The batch takes several commits. This part gets a commit of its own, without
                    // the batches before it.
                    self.seal_commit(first);
                    mem::take(&mut current.events).finish_part(&mut self.payload);
                    self.seal_commit(first);
                }
            }
            current.finish(&mut self.payload);
            if self.payload.len() >= sizes.commit_bytes {
                self.seal_commit(first);
            }
        }
    }

    /// Returns the sealed commits and the last batch in them. Call this once everything is ready.
    pub(super) fn take(&mut self, first: u64) -> (Option<BatchId>, Vec<Vec<u8>>) {
        self.seal_commit(first);
        (self.last.take(), mem::take(&mut self.sealed))
    }

    fn seal_commit(&mut self, first: u64) {
        if !self.payload.is_empty() {
            let key = RecordKey::Commit(first + self.sealed.len() as u64);
            self.sealed.push(key.seal(mem::take(&mut self.payload)));
        }
    }
}

impl PartialBatch {
    fn new(batch: Batch) -> Self {
        Self {
            batch,
            encoded: 0,
            events: BatchEncoder::default(),
            removed: OrderedMap::new(),
        }
    }

    /// Encodes the next item. Returns its cost, or `None` if there are no items left.
    fn encode_next(&mut self, on_item: &mut impl FnMut(&BatchItem<'_>)) -> Option<usize> {
        let Self {
            batch,
            encoded,
            events,
            removed,
        } = self;
        let item = BatchItem::at(*encoded, batch, removed)?;
        *encoded += 1;
        let mut mark_named = |removes: &[Dot]| {
            for dot in removes {
                if let Some(is_named) = removed.get_mut(dot) {
                    *is_named = true;
                }
            }
        };
        match &item {
            BatchItem::Removed(Removed { dot, .. }) => {
                removed.insert(*dot, false);
            }
            BatchItem::Written(entry) => {
                mark_named(&entry.removes);
                events.push_live(entry);
            }
            BatchItem::Record(dot, removes) => {
                mark_named(removes);
                events.push_dead(*dot, removes);
            }
            BatchItem::Hollowed(_) | BatchItem::Skipped => {}
        }
        on_item(&item);
        Some(item.weight())
    }

    fn finish(self, out: &mut Vec<u8>) {
        let unnamed = self.removed.into_iter().filter(|(_, is_named)| !is_named);
        let unnamed: Vec<_> = unnamed.map(|(dot, _)| dot).collect();
        self.events.finish(&self.batch, &unnamed, out);
    }
}

impl<'a> BatchItem<'a> {
    /// Returns the item at an index, in the order `removed`, `entries`, `restored`, `hollowed`,
    /// `records`.
    ///
    /// A batch can both add and remove an entry. Such an entry must not be encoded as live: if the
    /// batch is split, its removal may be in an earlier commit, and a reader would then keep it.
    /// The removals come first, so that `is_removed` is complete before any entry is encoded.
    fn at(mut at: usize, batch: &'a Batch, is_removed: &OrderedMap<Dot, bool>) -> Option<Self> {
        let Batch {
            removed,
            entries,
            restored,
            hollowed,
            records,
            ..
        } = batch;
        if let Some(removed) = removed.get(at) {
            return Some(Self::Removed(removed));
        }
        at -= removed.len();
        if let Some(entry) = entries.get(at) {
            return Some(match is_removed.contains_key(&entry.dot) {
                true => Self::Record(entry.dot, &entry.removes),
                false => Self::Written(entry),
            });
        }
        at -= entries.len();
        if let Some(entry) = restored.get(at) {
            return Some(match is_removed.contains_key(&entry.dot) {
                true => Self::Skipped,
                false => Self::Written(entry),
            });
        }
        at -= restored.len();
        if let Some(hollowed) = hollowed.get(at) {
            return Some(Self::Hollowed(hollowed));
        }
        at -= hollowed.len();
        records.get(at).map(|(dot, removes)| Self::Record(*dot, removes))
    }

    fn weight(&self) -> usize {
        let bytes = match self {
            Self::Removed(_) | Self::Hollowed(_) | Self::Skipped => 0,
            Self::Written(entry) => entry.key.len() + entry.value.loaded().map_or(0, |value| value.len()),
            Self::Record(_, removes) => size_of_val(&***removes),
        };
        ENTRY_COST_BYTES + bytes
    }
}
