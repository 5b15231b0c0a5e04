//! The events of a transaction, before they have dots.

use alloc::{collections::VecDeque, vec::Vec};

use super::{
    Outcome,
    draft::{Draft, is_new},
    pruning::Pruned,
};
use crate::{
    causality::{Dots, Entry, Kind, is_reserved},
    id::Dot,
    limits::{REMOVES_MAX, TXN_EVENTS_MAX},
    ordered::OrderedSet,
    time::Hlc,
};

/// How many values a batch prunes in passing. The others wait for a sweep, so that a long batch
/// does not take twice its time.
const IN_PASSING_MAX: usize = 1_000;

/// The transaction that a command makes.
#[derive(Debug, Default)]
pub(in crate::replica) struct Plan {
    pub(in crate::replica) events: VecDeque<PlannedEvent>,
    pub(in crate::replica) outcome: Outcome,
    /// The removed entries of rows that no event names yet. Few events remove all of them.
    pub(super) deleted: Vec<Dot>,
    /// The successors and notes that are written as far as the transaction has room.
    optional: Vec<Entry>,
    /// The timestamp of the transaction, if its entries depend on it.
    pub(in crate::replica) hlc: Option<Hlc>,
}

/// An event of a [`Plan`].
#[derive(Debug)]
pub(in crate::replica) enum PlannedEvent {
    /// The dot of the entry is a placeholder.
    Put(Entry),
    Delete(Dots),
}

impl PlannedEvent {
    pub(in crate::replica) fn removes(&self) -> &[Dot] {
        match self {
            Self::Put(Entry { removes, .. }) | Self::Delete(removes) => removes,
        }
    }

    /// Returns the units of a budget that the event takes.
    pub(in crate::replica) fn cost(&self) -> usize {
        self.removes().len().max(1)
    }
}

impl Plan {
    pub(super) fn new(capacity: usize, hlc: Hlc) -> Self {
        Self {
            events: VecDeque::with_capacity(capacity),
            hlc: Some(hlc),
            ..Self::default()
        }
    }

    /// Adds as few events as can remove these entries.
    pub(in crate::replica) fn delete(&mut self, dots: &[Dot]) {
        let delete = |dots: &[Dot]| PlannedEvent::Delete(dots.iter().copied().collect());
        self.events.extend(dots.chunks(REMOVES_MAX).map(delete));
    }

    /// Adds the events that turn the entries of the store into those of a draft.
    pub(super) fn add(&mut self, draft: Draft, pruned: Pruned) {
        self.events.extend(pruned.required.into_iter().map(PlannedEvent::Put));
        self.optional.extend(pruned.optional);
        self.deleted.extend(pruned.orphans);
        let is_row = is_reserved(&draft.unit);
        // A row expires as a whole, with the last of its heads. An entry that is put back keeps its
        // expiry.
        let heads = if is_row && !draft.is_restored {
            draft.siblings(&draft.unit)
        } else {
            &[]
        };
        let expiries = heads.iter().map(|head| head.expires);
        let row_expires = expiries.reduce(|one, other| Some(one?.max(other?))).flatten();
        let mut removed = draft.removed;
        let has_own_removes = |entry: &Entry| entry.kind == Kind::Counter || entry.ended_dot().is_some();
        let naming = draft
            .entries
            .iter()
            .filter(|entry| is_new(entry) && has_own_removes(entry));
        let named = OrderedSet::from_iter(naming.filter_map(|entry| entry.removes.first()));
        removed.retain(|entry| !named.contains(&entry.dot));
        removed.sort_unstable_by(|one, other| one.key.cmp(&other.key));
        // Backwards: of two puts under one key, the later dot has the higher rank.
        for mut entry in draft.entries.into_iter().rev().filter(is_new) {
            while let Some(other) = removed.pop_if(|other| other.key > entry.key) {
                self.deleted.push(other.dot);
            }
            if !has_own_removes(&entry) {
                // Only its own siblings: a receiver may take the key of a put from the first one.
                let siblings = core::iter::from_fn(|| removed.pop_if(|other| other.key == entry.key));
                entry.removes = siblings.take(REMOVES_MAX).map(|sibling| sibling.dot).collect();
            }
            entry.expires = entry.expires.or(row_expires.filter(|_| entry.key != draft.unit));
            self.events.push_back(PlannedEvent::Put(entry));
        }
        let rest = removed.iter().map(|entry| entry.dot);
        match is_row {
            true => self.deleted.extend(rest),
            // The changes of plain keys are reported in the order of the calls.
            false => self.delete(&rest.collect::<Dots>()),
        }
    }

    /// Returns whether the next draft may be pruned in passing.
    pub(super) fn prunes_in_passing(&self) -> bool {
        self.optional.len() < IN_PASSING_MAX
    }

    /// Adds the events that all drafts share.
    pub(super) fn flush(&mut self) {
        let deleted = core::mem::take(&mut self.deleted);
        self.delete(&deleted);
        let room = TXN_EVENTS_MAX.saturating_sub(self.events.len());
        let optional = core::mem::take(&mut self.optional).into_iter().take(room);
        self.events.extend(optional.map(PlannedEvent::Put));
    }
}
