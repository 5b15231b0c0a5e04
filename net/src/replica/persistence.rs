//! Batches for the storage writer, and the results of its transactions.

use std::{collections::VecDeque, sync::Arc};

use gossipstore_core::{
    id::Peer,
    replica::{BatchId, CommandError, Input, Replica, StorageFailure, ValueRef},
    store::{Batch, Store, Totals},
};

use super::{Phase, SharedReplica, preview::TrackedPreview, waiters::reply_channel};
use crate::{
    error::StoreError,
    replica::events::NodeEvent,
    status::StorageKind,
    storage::{Storage, StorageError, StorageReader, reads::Load, writer::StorageEvent},
};

/// The work that waits for the storage, and the storage's health.
#[derive(Debug, Default)]
pub(crate) struct DiskState {
    /// `None` if the data is in memory only.
    storage: Option<(StorageKind, Arc<dyn StorageReader>)>,
    batches: Vec<(BatchId, Batch)>,
    pub(super) preview: Option<TrackedPreview>,
    /// The totals of the last commit. Those of the store also change when an entry expires.
    pub(super) totals: Totals,
    loads: VecDeque<Load>,
    problem: Option<StorageFailure>,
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

    pub(super) fn kind(&self) -> StorageKind {
        self.storage.as_ref().map_or(StorageKind::Memory, |(kind, _)| *kind)
    }

    pub(super) fn reader(&self) -> Option<Arc<dyn StorageReader>> {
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
    pub(super) fn persist(&mut self, id: BatchId, batch: Batch) -> Option<Input> {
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
}

impl SharedReplica {
    /// Takes the requested loads, for the node to run.
    pub(crate) fn take_loads(&self) -> VecDeque<Load> {
        std::mem::take(&mut self.lock().disk.loads)
    }

    /// Passes the batches made since the last call to `plan`, with the store that contains their
    /// changes.
    pub(crate) fn persist<T>(&self, plan: impl FnOnce(Vec<(BatchId, Batch)>, &Store) -> T) -> T {
        let state = &mut *self.lock();
        plan(std::mem::take(&mut state.disk.batches), state.replica.store())
    }

    /// See [`Handle::durable`](crate::Handle::durable).
    pub(crate) fn durable(&self) -> Option<impl Future<Output = Result<(), StoreError>> + use<>> {
        let mut state = self.lock();
        let is_pending = |batch: &BatchId| !state.replica.has_persisted(*batch) && state.disk.problem.is_none();
        let batch = state.replica.last_change().filter(is_pending)?;
        let (waiter, settled) = reply_channel();
        match state.phase {
            Phase::Open | Phase::Closing => state.waiters.add_durable(batch, waiter),
            Phase::Aborting(reason) | Phase::Closed(reason) => drop(waiter.send(Err(reason.into()))),
        }
        Some(settled)
    }

    /// Waits until the disk fulfils a condition. Fails if it is failing, or if the store is closed.
    pub(crate) async fn until_stored(&self, holds: impl Fn(&Replica) -> bool) -> Result<(), StoreError> {
        self.until_decided(|state| match holds(&state.replica) {
            true => Some(Ok(())),
            false => Some(Err(CommandError::NotDurable(state.disk.problem.clone()?).into())),
        })
        .await
    }

    /// Fails if the storage is failing.
    pub(crate) fn check_disk(&self, error: fn(StorageFailure) -> CommandError) -> Result<(), StoreError> {
        let failure = self.lock().disk.problem.clone();
        failure.map_or(Ok(()), |failure| Err(error(failure).into()))
    }

    /// Handles an event of the storage writer.
    pub(crate) fn on_storage(&self, event: StorageEvent) {
        if let StorageEvent::Failed(error) | StorageEvent::Files(Err(error)) = &event
            && let Some(reason) = error.ended()
        {
            return self.abort(reason);
        }
        match event {
            StorageEvent::Written { last, values: dots } => {
                tracing::debug!("a storage transaction is durable");
                let mut state = self.lock();
                state.files.full_count = 0;
                if state.disk.problem.take().is_some() {
                    state.feed(Input::StorageRecovered);
                    state.subscribers.notify(&NodeEvent::StatusChanged);
                }
                if !dots.is_empty() {
                    state.feed(Input::ValuesPersisted { dots });
                }
                if let Some(id) = last {
                    state.feed(Input::Persisted { id });
                }
            }
            StorageEvent::Read { missing } => {
                if !missing.is_empty() {
                    let values = missing.into_iter().map(|dot| (dot, None)).collect();
                    self.feed(Input::Loaded { peer: None, values });
                }
            }
            StorageEvent::Files(result) => {
                let mut state = self.lock();
                state.on_files_written(result);
                if let Some(ended) = state.files.stage.pop_saved_bundle() {
                    state.feed(ended);
                }
            }
            StorageEvent::Failed(error) => self.on_storage_failed(&error),
        }
    }

    /// Handles a failed transaction, which is retried.
    fn on_storage_failed(&self, error: &StorageError) {
        tracing::warn!(%error, "a storage operation failed");
        let state = &mut *self.lock();
        let is_full = matches!(error, StorageError::Full { .. });
        if is_full && state.files.make_room(state.replica.store()) && state.phase == Phase::Open {
            return;
        }
        let failure = StorageFailure {
            reason: format!("{error}; the write will be retried").into(),
            is_full,
        };
        let is_first = state.disk.problem.replace(failure.clone()).is_none();
        state.feed(Input::PersistFailed {
            failure: failure.clone(),
        });
        if is_first {
            state.subscribers.notify(&NodeEvent::StorageFailed(failure));
        }
        state.subscribers.notify(&NodeEvent::StatusChanged);
    }
}
