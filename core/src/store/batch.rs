//! Batches: the changes that storage writes atomically.

use alloc::vec::Vec;

use super::{Delivery, Refusal, RequestId};
use crate::{
    causality::{Dots, Entry, Equivocation, Frontier, Key, StoredValue, is_reserved},
    id::{AuthorId, Dot},
};

/// The identifier of a batch that was handed to storage. The replica chooses it, and storage
/// returns it when the batch is durable.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct BatchId(pub u64);

/// The changes of one step, written atomically. A disk that held some of them without the others
/// would describe a state that never existed. Applying all batches in order restores the state.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Batch {
    /// Entries that became live.
    pub entries: Vec<Entry>,
    /// Entries that are dead after the step. Each leaves a record of the dots that its event had
    /// removed.
    pub removed: Vec<Removed>,
    /// Live entries whose missing values have arrived, or that have become hollow. The disk has to
    /// write them again.
    pub restored: Vec<Entry>,
    /// The entries that have become hollow, with the lengths of their former values.
    pub hollowed: Vec<Removed>,
    /// Records of dead events that were never live on this replica.
    pub records: Vec<(Dot, Dots)>,
    /// The counts of the version vector that rose.
    pub vector: Vec<(AuthorId, u64)>,
    /// The frontier after the step.
    pub frontier: Frontier,
    /// Equivocations that became known.
    pub forks: Vec<Equivocation>,
    /// The authors under which this replica writes, if their [`Delivery`] changed.
    pub own_authors: Vec<(AuthorId, Delivery)>,
    /// The request of another tab that this batch executes, if it may be retried.
    pub request: Option<RequestId>,
    /// The parts of that request that were refused.
    pub refusals: Vec<Refusal>,
    /// By how many milliseconds the clock of a relay is ahead of the own one, if that has changed.
    pub relay_ahead_ms: Option<i64>,
    /// The new record of the [`Roster`](crate::roster::Roster). Such a batch has nothing else.
    pub roster: Option<Vec<u8>>,
    /// The new record of the [backlog](crate::replica::Replica::backlog). Such a batch has nothing
    /// else.
    pub backlog: Option<Vec<u8>>,
    /// The new record of the [sync points](super::SyncPoint), if the step has made one.
    pub sync_points: Option<Vec<u8>>,
    /// Whether the store begins anew, without events. Such a batch only names the `removed`
    /// entries.
    pub is_reset: bool,
    /// The size of the store after the step.
    pub totals: Totals,
}

/// The size of a store.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Totals {
    /// The number of keys that have a value.
    pub keys: usize,
    /// How many of these belong to rows.
    pub row_keys: usize,
    /// The bytes of these keys, and of the values that plain reads of them show.
    pub bytes: u64,
}

impl Totals {
    /// Returns the number of keys that plain reads show.
    pub fn plain_keys(&self) -> usize {
        self.keys.saturating_sub(self.row_keys)
    }

    /// Adds a key that reads as `value`.
    pub(super) fn add(&mut self, key: &Key, value: &StoredValue) {
        self.keys += 1;
        self.row_keys += usize::from(is_reserved(key));
        self.bytes += (key.len() + value.len()) as u64;
    }

    /// Subtracts a key that reads as `value`.
    pub(super) fn subtract(&mut self, key: &Key, value: &StoredValue) {
        self.keys -= 1;
        self.row_keys -= usize::from(is_reserved(key));
        self.bytes -= (key.len() + value.len()) as u64;
    }
}

impl Batch {
    /// Returns whether there is nothing to write.
    pub fn is_empty(&self) -> bool {
        // Every event raises the version vector, so these fields cover all steps with events. The
        // others of them can change without an event: an equivocation, for example, removes entries
        // of events that were applied before.
        self.vector.is_empty()
            && self.restored.is_empty()
            && self.forks.is_empty()
            && self.removed.is_empty()
            && self.own_authors.is_empty()
            && self.request.is_none()
            && self.relay_ahead_ms.is_none()
    }
}

/// An entry that is dead after the step.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Removed {
    /// The dot of the event that wrote the entry.
    pub dot: Dot,
    /// The key of the entry.
    pub key: Key,
    /// The length of its value in bytes.
    pub bytes: usize,
}
