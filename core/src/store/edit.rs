//! Steps: changes of a store that become visible together.

use alloc::vec::Vec;
use core::mem;

use super::{
    Batch, Change, Delivery, KeyView, Origin, Removed, Store, Winner,
    pages::{Slot, State},
};
use crate::{
    budget::Budget,
    causality::{
        Dots, Entry, Equivocation, Event, Frontier, Key, Op, Succession, Tip, Txn, Value, VersionVector, is_reserved,
        is_update,
    },
    id::{AuthorId, Dot, TxnHash},
    limits::FORKS_MAX,
};

/// The cost of removing an entry, where any other work on an entry costs 1. Removal is slower
/// because it touches all indexes and the record ring, and most of that memory is not in the
/// processor's cache.
const REMOVAL_COST: usize = 2;

/// Changes that become visible together. The caller must make sure that a step leads from one
/// closed event set to another (PROTOCOL.md, "Invariants").
///
/// A step can be interrupted and continued. Readers see the state before it until
/// [`Self::publish`].
#[derive(Debug)]
pub struct Edit<'a> {
    store: &'a mut Store,
}

impl<'a> Edit<'a> {
    pub(super) fn new(store: &'a mut Store) -> Self {
        Self { store }
    }

    /// Returns the store as readers see it.
    pub fn store(&self) -> &Store {
        self.store
    }

    /// Reserves memory for the given numbers of entries, removals and records, so that a long step
    /// never copies the collected entries.
    pub fn reserve(&mut self, entries: usize, removed: usize, records: usize) {
        let Batch {
            entries: added_entries,
            removed: removed_entries,
            records: dead_records,
            ..
        } = &mut self.store.step.batch;
        added_entries.reserve_exact(entries);
        removed_entries.reserve_exact(removed);
        dead_records.reserve_exact(records);
    }

    /// Adds a live entry. Does nothing if the event was applied before, or if the step has an entry
    /// with this dot.
    pub fn put(&mut self, entry: Entry) {
        if self.store.vector.covers(&entry.dot) || self.store.find(&entry.dot).is_some() {
            return;
        }
        let store = &mut *self.store;
        let slot = store.insert(&entry, State::Added, false);
        store.touch_key(slot);
        let dot = store.pages.get(slot).dot();
        store.step.added.push(dot);
        store.step.successors.extend(Succession::of(&entry.key).map(|_| dot));
        store.step.batch.entries.push(entry);
    }

    /// Removes the entry with this dot, if it is live.
    pub fn remove(&mut self, dot: &Dot) {
        if let Some(entry) = self.store.find(dot) {
            self.remove_slot(entry.slot);
        }
    }

    /// Adds the record of a dead event that was never live on this replica: the dots that it had
    /// removed.
    pub fn record(&mut self, dot: Dot, removes: Dots) {
        self.store.push_record(&dot, &removes);
        self.store.step.batch.records.push((dot, removes));
    }

    /// Puts back the missing value of a live entry, if the value has the expected hash. If the key
    /// shows this value, subscribers are notified as if it had changed.
    pub fn restore_value(&mut self, dot: &Dot, value: Value) {
        let Some((restored, evicted)) = self.store.restore_value(dot, value) else {
            return;
        };
        let store = &mut *self.store;
        let (KeyView { winner, siblings, .. }, _) = store.key_view(store.pages.find_key(&restored.key), false);
        // A row shows all siblings.
        if let Some(winner) = winner.filter(|winner| winner.dot == *dot || is_reserved(&restored.key)) {
            let value = if winner.dot == *dot {
                evicted
            } else {
                winner.value.clone()
            };
            store.step.changes.push(Change {
                key: restored.key.clone(),
                previous: Some(Winner { value, ..winner }),
                current: Some(winner),
                siblings,
                origin: Origin::Remote,
            });
        }
        store.step.batch.restored.push(restored);
    }

    /// Raises the author's count in the version vector to `n` with the step.
    pub fn advance(&mut self, author: AuthorId, n: u64) {
        if n > self.store.vector.get(&author) {
            self.store.step.batch.vector.push((author, n));
        }
    }

    /// Applies a whole transaction with this hash. The caller has checked that it continues its
    /// author's events and that its dependencies are visible.
    pub fn apply(&mut self, txn: Txn, hash: TxnHash) {
        let dot = txn.last();
        self.reserve(txn.events.len(), 0, 0);
        for (n, Event { op, removes }) in (txn.first..).zip(txn.events) {
            let dot = Dot::new(txn.author, n);
            for removed in &removes {
                self.remove(removed);
            }
            // A delete leaves no entry, only the record of the dots that it removed.
            match op {
                Op::Put {
                    key,
                    value,
                    kind,
                    expires,
                    hlc,
                } => self.put(Entry {
                    dot,
                    key,
                    value: value.into(),
                    kind,
                    expires,
                    hlc,
                    removes,
                    deferred: false,
                }),
                Op::Delete => self.record(dot, removes),
            }
        }
        self.advance(dot.author, dot.n);
        // The transaction replaces the tips that it depends on.
        let mut frontier = self.store.frontier.clone();
        frontier.advance(Tip { dot, hash }, &txn.deps);
        self.store.step.frontier = Some(frontier);
    }

    /// Ends a transaction that this replica wrote. It depends on everything that was visible
    /// before, so it becomes the only tip of the frontier.
    pub fn finish_local_txn(&mut self, last: Tip) {
        self.advance(last.dot.author, last.dot.n);
        self.store.step.frontier = Some(Frontier::at(last));
    }

    /// Records an equivocation, unless one by the same author is known or there are [`FORKS_MAX`]
    /// already.
    pub fn record_fork(&mut self, fork: Equivocation) {
        let (known, added) = (&self.store.forks, &mut self.store.step.batch.forks);
        let is_known = |added: &[Equivocation]| added.iter().any(|other| other.dot.author == fork.dot.author);
        if known.len() + added.len() < FORKS_MAX && !known.contains_key(&fork.dot.author) && !is_known(added) {
            added.push(fork);
        }
    }

    /// Records that this replica writes as `author`, and how far the author's events have come.
    pub fn set_delivery(&mut self, author: AuthorId, delivery: Delivery) {
        self.store.step.batch.own_authors.push((author, delivery));
    }

    /// Records by how many milliseconds the clock of a relay is ahead of the own one.
    pub fn set_relay_ahead(&mut self, ms: i64) {
        self.store.step.batch.relay_ahead_ms = Some(ms);
    }

    /// Merges the version vector and the frontier of another closed event set.
    pub fn join(&mut self, vector: &VersionVector, frontier: &Frontier) {
        let store = &mut *self.store;
        store.step.batch.vector.extend(vector.beyond(&store.vector));
        let mut merged = store.frontier.clone();
        if store.vector == *vector {
            // Both have applied the same events. Their frontiers differ only if a member lied, and
            // then both keep all tips (PROTOCOL.md, "Forks").
            merged.union_with(frontier);
        } else {
            // For the frontier of a union see PROTOCOL.md, "Why this is right".
            merged.merge(&store.vector, frontier, vector);
        }
        store.step.frontier = Some(merged);
    }

    /// Compares how the touched keys read before and after the step, up to `budget` of them, and
    /// collects the changes with the cause `origin`. Returns whether all keys are compared. Nothing
    /// may be added to the step after the first call.
    pub fn compare(&mut self, origin: Origin, budget: &mut Budget) -> bool {
        let store = &mut *self.store;
        let (from, count) = (store.step.compared, store.step.touched.len());
        if from == 0 {
            store.step.changes.reserve_exact(count);
        }
        let to = count.min(from.saturating_add(budget.remaining()));
        for at in from..to {
            let Some(&dot) = store.step.touched.get(at) else { break };
            let entry = store.listed(dot);
            let (slot, key) = (entry.slot, Key::from(entry.key()));
            let siblings = store.pages.siblings(slot);
            let (before, _) = store.key_view(siblings.clone(), false);
            let (after, sum) = store.key_view(siblings.clone(), true);
            if store.is_crowded(siblings) {
                store.crowded.push(key.clone());
            }
            store.pages.set_touched(slot, false);
            if sum.is_some() || store.sums.contains_key(&key) {
                store.step.sums.insert(key.clone(), sum);
            }
            if before.winner.is_some() != after.winner.is_some() {
                store.key_ages.record(&key, after.winner.is_some());
            }
            // A row shows the dots and timestamps of its entries, too.
            if !before.looks_same(&after) || is_reserved(&key) {
                if let Some(winner) = &after.winner {
                    store.step.totals_added.add(&key, &winner.value);
                }
                if let Some(winner) = &before.winner {
                    store.step.totals_removed.add(&key, &winner.value);
                }
                store.step.changes.push(Change {
                    key,
                    current: after.winner,
                    previous: before.winner,
                    siblings: after.siblings,
                    origin,
                });
            }
        }
        store.step.compared = to;
        budget.spend(to - from);
        to == count
    }

    /// Makes the whole step visible at once. Returns the batch that storage has to write, and the
    /// keys that read differently. Before another step begins, the caller must call [`Self::clean`]
    /// until it returns `true`.
    pub fn publish(&mut self) -> (Batch, Vec<Change>) {
        let store = &mut *self.store;
        let step = &mut store.step;
        debug_assert_eq!(step.compared, step.touched.len(), "all keys are compared");
        step.is_published = true;
        store.key_ages.advance();
        if let Some(time) = step.hidden_until.take() {
            store.expiries.hidden_until = time;
        }
        step.compared = 0;
        step.touched.clear();
        store.vector.advance_all(&step.batch.vector);
        if let Some(frontier) = step.frontier.take() {
            store.frontier = frontier;
        }
        let forks = step.batch.forks.iter().map(|fork| (fork.dot.author, *fork));
        store.forks.extend(forks);
        store.own_authors.extend(step.batch.own_authors.iter().copied());
        step.batch.frontier = store.frontier.clone();
        let (added, removed) = (mem::take(&mut step.totals_added), mem::take(&mut step.totals_removed));
        store.totals.keys = store.totals.keys + added.keys - removed.keys;
        store.totals.row_keys = store.totals.row_keys + added.row_keys - removed.row_keys;
        store.totals.bytes = store.totals.bytes + added.bytes - removed.bytes;
        // An opening finds a lost sync point by its number of entries, which hollow ones keep.
        let is_record_outdated = store.hollow_predecessors();
        store.step.batch.totals = store.totals;
        store.step.batch.sync_points =
            (store.make_sync_point() || is_record_outdated).then(|| store.sync_point_record());
        (mem::take(&mut store.step.batch), mem::take(&mut store.step.changes))
    }

    /// Removes the dead entries of the published step from the indexes and marks the new ones as
    /// live, up to about `budget` entries. Returns whether everything is done.
    pub fn clean(&mut self, budget: &mut Budget) -> bool {
        while budget.spend(1) {
            if let Some(dot) = self.store.step.removed.pop() {
                budget.spend(REMOVAL_COST - 1);
                self.store.remove_entry(dot);
            } else if let Some(dot) = self.store.step.added.pop() {
                // Entries that the step added and removed again are gone already.
                if let Some(entry) = self.store.pages.find_dot(dot) {
                    self.store.pages.get_mut(entry.slot).state = State::Live;
                }
            } else if let Some((key, sum)) = self.store.step.sums.pop_first() {
                match sum {
                    Some(sum) => self.store.sums.insert(key, sum),
                    None => self.store.sums.remove(&key),
                };
            } else if self.store.evict(budget) {
                self.store.step.is_published = false;
                return true;
            }
        }
        false
    }

    /// Compares, publishes and cleans up a short step in one go.
    pub fn finish(mut self, origin: Origin) -> (Batch, Vec<Change>) {
        self.compare(origin, &mut Budget::unlimited());
        let published = self.publish();
        self.clean(&mut Budget::unlimited());
        published
    }

    fn remove_slot(&mut self, slot: Slot) {
        let store = &mut *self.store;
        let stored = store.pages.get_mut(slot);
        stored.state = match stored.state {
            State::Live => State::Removing,
            State::Added => State::AddedThenRemoved,
            State::Removing | State::AddedThenRemoved => return,
        };
        store.step.removed.push(stored.dot());
        store.touch_key(slot);
        let entry = store.pages.get(slot);
        let dot = store.authors.dot(entry.dot());
        if entry.state == State::Removing && is_update(entry.key()) {
            let update = store.entry(entry).into();
            store.removed_updates.push(update);
        }
        store.step.batch.removed.push(Removed {
            dot,
            key: entry.key().into(),
            bytes: entry.value.len(),
        });
        store.drop_sync_points_with(&dot);
    }
}
