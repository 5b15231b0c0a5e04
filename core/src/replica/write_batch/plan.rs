//! The events of a transaction, before they have dots and a timestamp.

use alloc::{collections::VecDeque, vec::Vec};

use super::{
    Outcome,
    draft::{Draft, NOW, is_new},
};
use crate::{
    causality::{Dots, Entry, Kind, is_reserved},
    id::Dot,
    limits::REMOVES_MAX,
    ordered,
    time::{Clock, Hlc, Timestamp},
};

/// The transaction that a command makes.
#[derive(Debug, Default)]
pub(in crate::replica) struct Plan {
    pub(in crate::replica) events: VecDeque<PlannedEvent>,
    pub(in crate::replica) outcome: Outcome,
    /// The removed entries of rows that no event names yet. Few events remove all of them.
    deleted: Vec<Dot>,
    /// When the caller made the writes, if it has said so.
    time: Option<Timestamp>,
    /// The transaction must be later than this timestamp: that of the latest entry of its rows.
    later_than: Option<Hlc>,
    /// The timestamp of an undo or a restore that puts entries back: that of the latest of them. So
    /// they do not win over the later writes of others.
    restored_at: Option<Hlc>,
}

/// An event of a [`Plan`].
#[derive(Debug)]
pub(in crate::replica) enum PlannedEvent {
    /// The dot and the timestamp of the entry are placeholders.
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
    pub(super) fn new(capacity: usize, time: Option<Timestamp>) -> Self {
        Self {
            events: VecDeque::with_capacity(capacity),
            time,
            ..Self::default()
        }
    }

    /// Adds as few events as can remove these entries.
    pub(in crate::replica) fn delete(&mut self, dots: &[Dot]) {
        let delete = |dots: &[Dot]| PlannedEvent::Delete(dots.iter().copied().collect());
        self.events.extend(dots.chunks(REMOVES_MAX).map(delete));
    }

    /// Returns the timestamp of the transaction.
    pub(in crate::replica) fn timestamp(&self, clock: &mut Clock, now: Timestamp) -> Hlc {
        // The clock stays as it is: one row from the future must not move it.
        let after_rows = Hlc(self.later_than.map_or(0, |hlc| hlc.0.saturating_add(1)));
        self.restored_at
            .unwrap_or_else(|| clock.tick(self.time.unwrap_or(now)).max(after_rows))
    }

    /// Adds the events that turn the entries of the store into those of a draft.
    pub(super) fn add(&mut self, draft: Draft) {
        let is_row = is_reserved(&draft.unit);
        if draft.added().next().is_some() {
            // A restored value has to win over the subtotals that stay beside it.
            let is_outranked = |entry: &&Entry| is_row || draft.is_restored && entry.kind == Kind::Counter;
            let outranked = draft.entries.iter().chain(&draft.removed).filter(is_outranked);
            self.later_than = self.later_than.max(latest(outranked));
            self.restored_at = self.restored_at.max(latest(draft.added()));
        }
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
        ordered::sort_by(&mut removed, |one, other| one.key < other.key);
        // Backwards: of two puts under one key, the later dot has the higher rank.
        for mut entry in draft.entries.into_iter().rev().filter(is_new) {
            while let Some(other) = removed.pop_if(|other| other.key > entry.key) {
                self.deleted.push(other.dot);
            }
            // Only its own siblings: a receiver may take the key of a put from the first of them.
            let siblings = core::iter::from_fn(|| removed.pop_if(|other| other.key == entry.key));
            entry.removes = siblings.take(REMOVES_MAX).map(|sibling| sibling.dot).collect();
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

    pub(super) fn flush_deletes(&mut self) {
        let deleted = core::mem::take(&mut self.deleted);
        self.delete(&deleted);
    }
}

/// Returns the greatest timestamp of entries that have one.
fn latest<'a>(entries: impl Iterator<Item = &'a Entry>) -> Option<Hlc> {
    entries.map(|entry| entry.hlc).filter(|hlc| *hlc != NOW).max()
}
