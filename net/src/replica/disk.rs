//! The work that waits for the storage, and the storage's health.

use std::{collections::VecDeque, mem, ops::Range, sync::Arc};

use gossipstore_core::{
    causality::Key,
    disk::{Preview, PreviewVersion},
    id::Peer,
    replica::{BatchId, CommandError, Input, LostUpdates, Replica, StorageFailure, ValueRef},
    store::{Batch, Store, Totals},
    time::Timestamp,
};

use super::preview::TrackedPreview;
use crate::{
    error::StoreError,
    runtime::effects::Effects,
    status::StorageKind,
    storage::{Storage, StorageReader, reads::Load},
};

#[derive(Debug, Default)]
pub(crate) struct DiskState {
    /// `None` if the data is in memory only.
    storage: Option<(StorageKind, Arc<dyn StorageReader>)>,
    batches: Vec<(BatchId, Batch)>,
    preview: Option<TrackedPreview>,
    /// The totals of the last commit. Those of the store also change when an entry expires.
    totals: Totals,
    loads: VecDeque<Load>,
    /// No batch is written while these have to be read.
    lost_updates: Vec<LostUpdates>,
    problem: Option<StorageFailure>,
    effects: Effects,
}

impl DiskState {
    pub(crate) fn new(storage: Option<&dyn Storage>, totals: Totals) -> Self {
        Self {
            totals,
            storage: storage.map(|storage| (storage.kind(), storage.reader().into())),
            ..Self::default()
        }
    }

    pub(super) fn has_storage(&self) -> bool {
        self.storage.is_some()
    }

    /// Returns whether the data ends with this process.
    pub(crate) fn is_in_memory(&self) -> bool {
        self.kind() == StorageKind::Memory
    }

    pub(super) fn kind(&self) -> StorageKind {
        self.storage.as_ref().map_or(StorageKind::Memory, |(kind, _)| *kind)
    }

    pub(crate) fn reader(&self) -> Option<Arc<dyn StorageReader>> {
        self.storage.as_ref().map(|(_, reader)| Arc::clone(reader))
    }

    /// Returns why nothing can be stored at present.
    pub(super) fn problem(&self) -> Option<&StorageFailure> {
        self.problem.as_ref()
    }

    pub(super) fn has_work(&self) -> bool {
        !self.batches.is_empty() || self.preview.as_ref().is_some_and(TrackedPreview::is_due) || !self.loads.is_empty()
    }

    /// Queues a batch. Without a storage, returns the answer for the replica at once.
    pub(super) fn persist(&mut self, id: BatchId, batch: Batch, store: &Store) -> Option<Input> {
        if batch.roster.is_none() && batch.backlog.is_none() {
            self.totals = batch.totals;
        }
        self.preview.take_if(|preview| !preview.follow(&batch, store));
        if !self.has_storage() {
            return Some(Input::Persisted { id });
        }
        self.batches.push((id, batch));
        None
    }

    /// Queues a read of the values that a peer needs.
    pub(super) fn load(&mut self, peer: Peer, refs: Vec<ValueRef>) {
        let reader = self.reader();
        self.loads.push_back(Load { peer, refs, reader });
    }

    pub(super) fn take_effects(&mut self) -> Effects {
        mem::take(&mut self.effects)
    }

    pub(super) fn on_updates_lost(&mut self, lost: LostUpdates) {
        self.lost_updates.push(lost);
    }

    pub(crate) fn has_lost_updates(&self) -> bool {
        !self.lost_updates.is_empty()
    }

    pub(crate) fn take_lost_updates(&mut self) -> Option<LostUpdates> {
        self.lost_updates.pop()
    }

    /// Takes the requested loads, for the node to run.
    pub(crate) fn take_loads(&mut self) -> VecDeque<Load> {
        mem::take(&mut self.loads)
    }

    /// Takes the batches made since the last call.
    pub(crate) fn take_batches(&mut self) -> Vec<(BatchId, Batch)> {
        mem::take(&mut self.batches)
    }

    /// Sets why nothing can be stored. Returns the reason before.
    pub(super) fn set_problem(&mut self, problem: Option<StorageFailure>) -> Option<StorageFailure> {
        self.effects.changes_status |= self.problem.is_some() || problem.is_some();
        mem::replace(&mut self.problem, problem)
    }

    /// Fails if the storage is failing.
    pub(crate) fn check(&self, error: fn(StorageFailure) -> CommandError) -> Result<(), StoreError> {
        self.problem
            .clone()
            .map_or(Ok(()), |failure| Err(error(failure).into()))
    }

    /// See [`Handle::save_preview`](crate::Handle::save_preview).
    pub(crate) fn save_preview(&mut self, prefixes: Vec<String>, base: Option<Vec<u8>>, patch: Vec<u8>, store: &Store) {
        self.preview = Some(TrackedPreview::new(self.preview.take(), prefixes, base, patch, store));
        self.effects.wakes_node = true;
    }

    /// See [`Handle::preview_changes`](crate::Handle::preview_changes).
    pub(crate) fn preview_changes(&self, store: &Store) -> Option<Vec<Key>> {
        self.preview.as_ref()?.changes(store)
    }

    /// See [`Handle::check_preview`](crate::Handle::check_preview).
    pub(crate) fn check_preview(&self, record: &[u8], replica: &Replica) -> Option<(usize, Range<Timestamp>)> {
        let (offset, valid) = Preview::read_header(record, &PreviewVersion::new(replica.digest(), self.totals))?;
        let own = |time: Timestamp| Timestamp(time.0.saturating_sub(replica.expiry_ahead_ms()));
        Some((offset, own(valid.start)..own(valid.end)))
    }

    /// Takes the records of the preview that wait for the storage writer.
    pub(crate) fn take_preview(&mut self, replica: &Replica) -> Option<Preview> {
        let preview = self.preview.as_mut().filter(|preview| preview.is_due())?;
        Some(preview.take(&PreviewVersion::new(replica.digest(), self.totals)))
    }
}
