//! The step under way.

use alloc::vec::Vec;

use super::{Batch, Change, Totals, authors::CompactDot, stack::Stack};
use crate::{
    causality::{Frontier, Key, StoredValue},
    ordered::OrderedMap,
    time::Timestamp,
};

/// The changes of the step under way. None of them is visible yet.
#[derive(Clone, Debug, Default)]
pub(super) struct StagedChanges {
    pub(super) added: Stack<CompactDot>,
    pub(super) removed: Stack<CompactDot>,
    /// The added entries that are successors.
    pub(super) successors: Vec<CompactDot>,
    /// An entry of each key that the step changes.
    pub(super) touched: Stack<CompactDot>,
    pub(super) batch: Batch,
    pub(super) frontier: Option<Frontier>,
    pub(super) changes: Vec<Change>,
    /// The keys whose sum of counters changes with the step, and the new sum. `None` if the key
    /// needs no stored sum after the step.
    pub(super) sums: OrderedMap<Key, Option<StoredValue>>,
    /// How many of the touched keys have been compared. Nothing may be added to the step after the
    /// first comparison.
    pub(super) compared: usize,
    /// The size of the keys and values that the store holds after the step and did not hold before.
    pub(super) totals_added: Totals,
    /// The size of the keys and values that the store held before the step and does not hold after
    /// it.
    pub(super) totals_removed: Totals,
    /// The time up to which entries are hidden after the step, if it changes that.
    pub(super) hidden_until: Option<Timestamp>,
    /// Whether readers see the state after the step.
    pub(super) is_published: bool,
}

impl StagedChanges {
    /// Returns whether no step is under way.
    pub(super) fn is_empty(&self) -> bool {
        let entries = self.added.len() + self.removed.len() + self.touched.len();
        entries == 0 && self.batch.records.is_empty() && !self.is_published
    }
}
