//! Search indexes for keys with many siblings.
//!
//! The siblings of a key form a linked list, sorted by descending rank. The rank (timestamp, dot)
//! is a total order and the same on every replica; a plain read shows the sibling with the greatest
//! rank. A long list has an index beside it, so that adding or removing an entry takes O(log n)
//! steps. Otherwise each write would become slower after somebody has written thousands of values
//! under one key.

use core::ops::Bound;

use super::{
    Store,
    authors::CompactDot,
    entry_slot::{EntrySlot, KeyNumber, NO_SLOT, Slot, State},
};
use crate::{id::Dot, ordered::OrderedMap, time::Hlc};

/// An index is built when a search has taken this many steps along a chain.
const LINEAR_SEARCH_MAX: usize = 32;

/// The index is dropped when this few siblings are left.
const DROP_THRESHOLD: usize = 16;

/// The search index of one long chain.
#[derive(Clone, Debug, Default)]
pub(super) struct SiblingIndex {
    by_rank: OrderedMap<(Hlc, Dot), Slot>,
    /// How many of the siblings are added or removed by the step under way.
    changed: usize,
}

impl Store {
    /// Returns the sibling before the position of the rank (`hlc`, `dot`) in a key's chain, or
    /// `None` if that is the first position.
    pub(super) fn predecessor(&mut self, key: KeyNumber, hlc: Hlc, dot: CompactDot) -> Option<Slot> {
        let mut before = None;
        // Search a short chain without an index.
        if !self.sibling_indexes.contains_key(&key) {
            for slot in self.chain(key).take(LINEAR_SEARCH_MAX) {
                let other = &self.slots[slot];
                let dots = || self.authors.dot(other.dot()).cmp(&self.authors.dot(dot));
                if other.hlc.cmp(&hlc).then_with(dots).is_le() {
                    return before;
                }
                before = Some(slot);
            }
            // The chain ended within the steps above.
            if before.is_none_or(|last| self.slots[last].next == NO_SLOT) {
                return before;
            }
        }
        let rank = (hlc, self.authors.dot(dot));
        let mut above = self
            .sibling_index(key)
            .by_rank
            .range((Bound::Excluded(rank), Bound::Unbounded));
        above.next().map(|(_, slot)| *slot)
    }

    /// Returns whether the step under way adds or removes entries of a key.
    pub(super) fn is_touched(&mut self, key: KeyNumber) -> bool {
        if !self.sibling_indexes.contains_key(&key) {
            let mut chain = self.chain(key);
            let is_changed = |slot| self.slots[slot].state != State::Live;
            if chain.by_ref().take(LINEAR_SEARCH_MAX).any(is_changed) {
                return true;
            }
            if chain.next().is_none() {
                return false;
            }
        }
        self.sibling_index(key).changed > 0
    }

    /// Adds an entry to the index of its chain, if there is one.
    pub(super) fn index_sibling(&mut self, slot: Slot) {
        let EntrySlot { key, hlc, state, .. } = self.slots[slot];
        if let Some(index) = self.sibling_indexes.get_mut(&key) {
            let dot = self.authors.dot(self.slots[slot].dot());
            index.by_rank.insert((hlc, dot), slot);
            index.changed += usize::from(state != State::Live);
        }
    }

    /// Removes an entry from the index of its chain, if there is one, and drops an index that has
    /// become small.
    pub(super) fn unindex_sibling(&mut self, entry: &EntrySlot) {
        if let Some(index) = self.sibling_indexes.get_mut(&entry.key) {
            index.by_rank.remove(&(entry.hlc, self.authors.dot(entry.dot())));
            index.changed -= usize::from(entry.state != State::Live);
            if index.by_rank.len() <= DROP_THRESHOLD {
                self.sibling_indexes.remove(&entry.key);
            }
        }
    }

    /// Changes which readers see an entry.
    pub(super) fn set_state(&mut self, slot: Slot, state: State) {
        let entry = &mut self.slots[slot];
        let before = core::mem::replace(&mut entry.state, state);
        if let Some(index) = self.sibling_indexes.get_mut(&entry.key) {
            index.changed += usize::from(state != State::Live);
            index.changed -= usize::from(before != State::Live);
        }
    }

    /// Returns the index of a chain. Builds it if there is none.
    fn sibling_index(&mut self, key: KeyNumber) -> &SiblingIndex {
        if !self.sibling_indexes.contains_key(&key) {
            let mut index = SiblingIndex::default();
            for slot in self.chain(key) {
                let entry = &self.slots[slot];
                index.by_rank.insert((entry.hlc, self.authors.dot(entry.dot())), slot);
                index.changed += usize::from(entry.state != State::Live);
            }
            self.sibling_indexes.insert(key, index);
        }
        &self.sibling_indexes[&key]
    }
}
