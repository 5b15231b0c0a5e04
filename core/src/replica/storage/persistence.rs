//! Hands changes to the storage, and handles its answers.
//!
//! A *step* is a change of the store, by a local command or by a merge of a peer's events. Its
//! *batch* is the data that the storage must write atomically. The replica does no I/O: it emits
//! the batch as an output, and learns from a later input that the batch is durable.

use alloc::vec::Vec;

use crate::{
    budget::Budget,
    id::{Dot, Peer},
    replica::{BatchId, Change, Event, Output, Replica, Value},
    store::Batch,
    time::Timestamp,
};

impl Replica {
    /// Completes every step that changed the store: hands the batch to storage, notifies callers
    /// and schedules a digest for the peers.
    pub(in crate::replica) fn commit(&mut self, batch: Batch, changes: Vec<Change>, now: Timestamp) -> BatchId {
        self.report_changes(changes);
        self.prune_after(&batch);
        self.keep_documents_whole(&batch);
        let id = self.persist(batch);
        self.durability.mark_changed();
        // The step may have left a key with too many siblings, or the frontier with too many tips.
        // Both are reduced later by an own event. "Join" refers to tips here, not to members.
        self.schedule_crowded(now);
        self.schedule_join(now);
        self.invalidate_digests();
        self.sessions.changed_at = now;
        if !self.links.is_empty() && self.sessions.digest_due_at.is_none() {
            self.sessions.digest_due_at = Some(now + self.config.digest_delay);
        }
        self.mark_peers_stale();
        id
    }

    /// Tells the indexes and the callers about the changes of a step.
    pub(in crate::replica) fn report_changes(&mut self, changes: Vec<Change>) {
        if !changes.is_empty() {
            self.queries.get_mut().on_changes(&changes);
            self.texts.get_mut().on_changes(&changes);
            self.outputs.push_back(Output::Emit(Event::Changed(changes)));
        }
    }

    /// Hands a batch to storage.
    pub(in crate::replica) fn persist(&mut self, batch: Batch) -> BatchId {
        let id = self.durability.next_batch();
        self.outputs.push_back(Output::Persist { id, batch });
        id
    }

    /// Handles [`Input::StoreRoster`](crate::replica::Input::StoreRoster).
    pub(in crate::replica) fn store_roster(&mut self, record: Vec<u8>) {
        self.persist(Batch {
            roster: Some(record),
            ..Batch::default()
        });
        self.durability.mark_changed();
    }

    /// Handles the news that a batch is durable. Replies and transfers that have waited for the
    /// disk continue. Once all changes are durable, the waiting peers are notified.
    pub(in crate::replica) fn on_persisted(&mut self, id: BatchId, now: Timestamp) {
        self.durability.on_persisted(id, &mut self.outputs);
        self.grant_credit();
        self.resume_fetch(now);
        if self.links.is_empty() || !self.is_stored() {
            return;
        }
        self.advance_next_sync_points(now);
        if self.merge.is_some() || self.commands.job.is_some() {
            // A report contains the digests, and they are not valid in the middle of a merge or a
            // command. So schedule a digest for later, which tells the peers the same.
            self.sessions
                .digest_due_at
                .get_or_insert(now + self.config.digest_delay);
            return;
        }
        for peer in self.links.keys().copied().collect::<Vec<_>>() {
            self.report_stored(peer);
        }
    }

    /// Handles the news that these values can be read from the disk, so they may be evicted.
    pub(in crate::replica) fn on_values_persisted(&mut self, dots: &[Dot]) {
        for dot in dots {
            self.store.mark_persisted(dot);
        }
        self.store.evict(&mut Budget::unlimited());
    }

    /// Takes values that were read from the disk. `None` marks a value that the disk has lost.
    /// `peer` is set if they were read for a session that sends them to this peer.
    pub(in crate::replica) fn on_loaded(
        &mut self,
        peer: Option<Peer>,
        values: Vec<(Dot, Option<Value>)>,
        now: Timestamp,
    ) {
        let mut has_new_losses = false;
        for (dot, value) in &values {
            match value {
                Some(value) => self.store.supply(dot, Value::clone(value)),
                None => has_new_losses |= self.store.mark_lost(dot),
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

    /// Returns whether the present state must not leave this device yet: it contains a request that
    /// is not durable. After a crash the caller would repeat that request. If peers had already
    /// received its write, it would take effect twice.
    pub fn is_output_gated(&self) -> bool {
        self.durability.is_gated()
    }

    /// Returns whether a batch is durable.
    pub fn has_persisted(&self, batch: BatchId) -> bool {
        self.durability.is_durable(Some(batch))
    }

    /// Returns the last batch that has changed the store. Everything visible is durable with it.
    pub fn last_change(&self) -> Option<BatchId> {
        self.durability.last_change()
    }

    /// Whether all changes of the store are durable.
    pub(in crate::replica) fn is_stored(&self) -> bool {
        self.durability.is_durable(self.last_change())
    }

    /// Returns the last batch that was handed to storage.
    pub fn last_batch(&self) -> Option<BatchId> {
        self.durability.last_batch()
    }
}
