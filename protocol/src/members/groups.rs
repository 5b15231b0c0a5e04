//! Positions in a list, grouped by an id.

use alloc::vec::Vec;

use super::OperationId;
use crate::ordered::OrderedMap;

/// A multimap. All lookups of the log use this one type, so that its code is downloaded once.
#[derive(Clone, Debug, Default)]
pub(super) struct Groups(OrderedMap<OperationId, Vec<usize>>);

impl Groups {
    pub(super) fn add(&mut self, id: OperationId, position: usize) {
        self.0.entry(id).or_default().push(position);
    }

    /// Returns the positions of a group, in the order in which they were added.
    pub(super) fn get(&self, id: &OperationId) -> &[usize] {
        self.0.get(id).map_or(&[], Vec::as_slice)
    }

    pub(super) fn first(&self, id: &OperationId) -> Option<usize> {
        self.get(id).first().copied()
    }

    pub(super) fn contains(&self, id: &OperationId) -> bool {
        !self.get(id).is_empty()
    }

    /// Iterates over the groups in the order of their ids.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&OperationId, &[usize])> {
        self.0.iter().map(|(id, positions)| (id, &positions[..]))
    }
}
