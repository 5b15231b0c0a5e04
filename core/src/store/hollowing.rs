//! Drops the values of the entries that a step gives a successor (PROTOCOL.md, "Pruning").

use alloc::vec::Vec;
use core::mem;

use super::{Removed, Store, authors::CompactDot, pages::Slot};
use crate::causality::{HOLLOW, StoredValue, Succession, Value};

impl Store {
    /// Returns a number that rises whenever a value is removed or pruned, and is 0 before that.
    pub fn deaths(&self) -> u64 {
        let events = self.vector.iter().fold(0_u64, |sum, (_, n)| sum.saturating_add(n));
        let whole = self.pages.len() - self.hollow_count;
        events.saturating_sub(whole as u64)
    }

    /// Makes the predecessors hollow, once the step is published. Returns whether that has cost a
    /// sync point.
    pub(super) fn hollow_predecessors(&mut self) -> bool {
        let mut has_lost_sync_point = false;
        let mut hollowed = Vec::new();
        for successor in mem::take(&mut self.step.successors) {
            if let Some(slot) = self.predecessor_of(successor) {
                let entry = self.entry(self.pages.get(slot));
                let removed = Removed {
                    dot: entry.dot,
                    key: entry.key.into(),
                    bytes: entry.value.len(),
                };
                has_lost_sync_point |= self.drop_sync_points_with(&removed.dot);
                self.hollow(slot);
                self.step.batch.restored.push(self.entry(self.pages.get(slot)).into());
                hollowed.push(removed);
            }
        }
        if !hollowed.is_empty() {
            // A value that has arrived together with its successor never reaches the disk.
            hollowed.sort_unstable_by_key(|removed| removed.dot);
            for entry in &mut self.step.batch.entries {
                if hollowed.binary_search_by_key(&entry.dot, |removed| removed.dot).is_ok() {
                    entry.value = Value::from(HOLLOW).into();
                    entry.deferred = false;
                }
            }
            self.step.batch.hollowed = hollowed;
        }
        has_lost_sync_point
    }

    /// Returns the live entry that a successor names, unless that is hollow already.
    fn predecessor_of(&self, successor: CompactDot) -> Option<Slot> {
        let successor = self.listed(successor);
        let succession = Succession::of(successor.key()).filter(|_| self.is_visible(&successor))?;
        let entry = self.find_visible(&succession.dot)?;
        (succession.fits(entry.key()) && !entry.value.is_hollow()).then_some(entry.slot)
    }

    fn hollow(&mut self, slot: Slot) {
        let shown_bytes = |store: &Self| {
            let (view, _) = store.key_view(store.pages.siblings(slot), true);
            view.winner.map_or(0, |winner| winner.value.len())
        };
        let shown_before = shown_bytes(self);
        self.replace_value(slot, StoredValue::Loaded(HOLLOW.into()), false);
        self.totals.bytes = self.totals.bytes + shown_bytes(self) as u64 - shown_before as u64;
    }
}
