//! Batches for the storage, and its answers.

use alloc::vec::Vec;

use super::{BatchId, Change, CommandError, Event, Output, Replica, StorageFailure, Value};
use crate::{
    budget::Budget,
    id::{Dot, Peer},
    store::Batch,
    time::Timestamp,
};

impl Replica {
    /// Completes every step that changed the store: hands the batch to storage, notifies callers
    /// and schedules a digest for the peers.
    pub(super) fn commit(&mut self, batch: Batch, changes: Vec<Change>, now: Timestamp) -> BatchId {
        self.report_changes(changes);
        let id = self.persist(batch);
        self.last_change = Some(id);
        self.schedule_crowded(now);
        self.schedule_join(now);
        self.invalidate_digests();
        self.changed_at = now;
        if !self.links.is_empty() && self.digest_due_at.is_none() {
            self.digest_due_at = Some(now + self.config.digest_delay);
        }
        self.mark_peers_stale();
        id
    }

    /// Tells the indexes and the callers about the changes of a step.
    pub(super) fn report_changes(&mut self, changes: Vec<Change>) {
        if !changes.is_empty() {
            self.indexes.get_mut().on_changes(&self.store, &changes);
            self.outputs.push_back(Output::Emit(Event::Changed(changes)));
        }
    }

    /// Hands a batch to storage.
    pub(super) fn persist(&mut self, batch: Batch) -> BatchId {
        let id = BatchId(self.next_batch);
        self.next_batch += 1;
        self.outputs.push_back(Output::Persist { id, batch });
        id
    }

    pub(super) fn on_persisted(&mut self, id: BatchId, now: Timestamp) {
        self.durable = self.durable.max(Some(id));
        self.storage_failure = None;
        self.durability_gate.release(id);
        // Storage works in order, so the commands that wait for these batches are mostly at the
        // front.
        while let Some(at) = self.pending_replies.iter().position(|(batch, _)| *batch <= id) {
            if let Some((_, id)) = self.pending_replies.remove(at) {
                self.outputs.push_back(Output::Reply { id, result: Ok(()) });
            }
        }
        if self.links.is_empty() || !self.is_stored() {
            return;
        }
        if self.merge.is_some() || self.write_job.is_some() {
            // The digests are not valid before the end of this work.
            self.digest_due_at.get_or_insert(now + self.config.digest_delay);
            return;
        }
        for peer in self.links.keys().copied().collect::<Vec<_>>() {
            self.report_stored(peer);
        }
    }

    pub(super) fn on_values_persisted(&mut self, dots: &[Dot], now: Timestamp) {
        for dot in dots {
            self.store.mark_persisted(dot);
        }
        self.store.evict(&mut Budget::unlimited());
        self.resume_fetch(now);
    }

    /// Takes values that were read from the disk. `None` marks a value that the disk has lost.
    pub(super) fn on_loaded(&mut self, peer: Option<Peer>, values: Vec<(Dot, Option<Value>)>, now: Timestamp) {
        let mut has_new_losses = false;
        for (dot, value) in &values {
            match value {
                Some(value) => {
                    self.store.supply(dot, Value::clone(value));
                    self.missing_values.dots.remove(dot);
                }
                // If the entry is not evicted, it was removed in the meantime or never existed.
                None => {
                    let is_lost = self.store.is_evicted(dot) && !self.store.is_deferred(dot);
                    has_new_losses |= is_lost && self.missing_values.dots.insert(*dot);
                }
            }
        }
        self.store.evict(&mut Budget::unlimited());
        if let Some(peer) = peer {
            self.supply_answer(peer, values);
        }
        if has_new_losses {
            self.on_values_lost(None, now);
        }
    }

    /// Fails all commands that wait for storage, and refuses new ones until storage works again.
    pub(super) fn on_persist_failed(&mut self, failure: StorageFailure) {
        for (_, id) in self.pending_replies.drain(..) {
            let result = Err(CommandError::NotDurable(failure.clone()));
            self.outputs.push_back(Output::Reply { id, result });
        }
        self.storage_failure = Some(failure);
        // The callers of held requests have just received an error and do not retry. Their frames
        // may leave.
        if let Some(last) = self.last_batch() {
            self.durability_gate.release(last);
        }
    }

    /// Returns whether the present state must not leave this device yet: it contains a request that
    /// is not durable, and would be executed again after a crash.
    pub fn is_output_gated(&self) -> bool {
        self.durability_gate.blocking_batch().is_some()
    }

    /// Returns whether a batch is durable.
    pub fn has_persisted(&self, batch: BatchId) -> bool {
        Some(batch) <= self.durable
    }

    /// Returns the last batch that has changed the store. Everything visible is durable with it.
    pub fn last_change(&self) -> Option<BatchId> {
        self.last_change
    }

    /// Whether all changes of the store are durable.
    pub(super) fn is_stored(&self) -> bool {
        self.last_change <= self.durable
    }

    /// Returns the last batch that was handed to storage.
    pub fn last_batch(&self) -> Option<BatchId> {
        self.next_batch.checked_sub(1).map(BatchId)
    }
}
