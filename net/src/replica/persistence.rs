//! Batches for the storage writer, and the results of its transactions.

use futures::channel::oneshot;
use gossipstore_core::{
    disk::{Preview, PreviewStamp},
    replica::{BatchId, Input, StorageFailure},
    store::{Batch, Store},
};

use super::{Phase, SharedReplica, State};
use crate::{
    error::StoreError,
    replica::events::NodeEvent,
    storage::{StorageError, writer::StorageEvent},
};

impl SharedReplica {
    /// Passes the batches made since the last call to `plan`, with the store that contains their
    /// changes.
    pub(crate) fn persist<T>(&self, plan: impl FnOnce(Vec<(BatchId, Batch)>, &Store) -> T) -> T {
        let state = &mut *self.lock();
        plan(std::mem::take(&mut state.batches), state.replica.store())
    }

    /// See [`Handle::save_preview`](crate::Handle::save_preview).
    pub(crate) fn save_preview(&self, bytes: &[u8]) {
        let state = &mut *self.lock();
        // The next opening could not tell which results have expired.
        if state.replica.store().first_expiry().is_some() {
            return;
        }
        let stamp = PreviewStamp::new(state.replica.vector(), state.replica.store().totals());
        state.preview = Some(Preview::new(stamp, bytes));
        self.node.wake();
    }

    /// Takes the preview that waits for the storage writer.
    pub(crate) fn take_preview(&self) -> Option<Preview> {
        self.lock().preview.take()
    }

    /// See [`Handle::durable`](crate::Handle::durable).
    pub(crate) fn durable(&self) -> Option<impl Future<Output = Result<(), StoreError>> + use<>> {
        let mut state = self.lock();
        let batch = state.replica.last_change().filter(|batch| !state.is_settled(*batch))?;
        let (waiter, settled) = oneshot::channel();
        if state.phase != Phase::Closed {
            state.durable_waiters.push_back((batch, waiter));
        }
        Some(async move { settled.await.map_err(|_| StoreError::Superseded) })
    }

    /// Handles an event of the storage writer.
    pub(crate) fn on_storage(&self, event: StorageEvent) {
        match event {
            StorageEvent::Written { last, values: dots } => {
                tracing::debug!("a storage transaction is durable");
                let mut state = self.lock();
                if state.storage_problem.take().is_some() {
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
            StorageEvent::Files(Err(error @ StorageError::Gone { .. })) => self.on_storage_failed(&error),
            StorageEvent::Files(Err(StorageError::Superseded)) | StorageEvent::Failed(StorageError::Superseded) => {
                self.supersede()
            }
            StorageEvent::Files(result) => self.lock().on_files_written(result),
            StorageEvent::Failed(error) => self.on_storage_failed(&error),
        }
    }

    /// Handles a storage failure. If the storage is gone for good, the store continues in memory.
    fn on_storage_failed(&self, error: &StorageError) {
        tracing::warn!(%error, "a storage operation failed");
        let mut state = self.lock();
        let is_gone = matches!(error, StorageError::Gone { .. });
        let retry_note = if is_gone { "" } else { "; the write will be retried" };
        let failure = StorageFailure {
            reason: format!("{error}{retry_note}").into(),
            is_full: matches!(error, StorageError::Full { .. }),
        };
        let is_first = state.storage_problem.replace(failure.clone()).is_none();
        state.feed(Input::PersistFailed {
            failure: failure.clone(),
        });
        if is_gone {
            state.storage = None;
            state.batches.clear();
            state.files.on_storage_gone();
            if let Some(id) = state.last_batch {
                state.feed(Input::Persisted { id });
            }
        }
        if is_first {
            state.subscribers.notify(&NodeEvent::StorageFailed(failure));
        }
        state.subscribers.notify(&NodeEvent::StatusChanged);
    }
}

impl State {
    pub(super) fn wake_durable_waiters(&mut self) {
        while self
            .durable_waiters
            .front()
            .is_some_and(|(batch, _)| self.is_settled(*batch))
            && let Some((_, waiter)) = self.durable_waiters.pop_front()
        {
            // An error means that the caller has dropped its future.
            let _ = waiter.send(());
        }
    }

    /// Whether a batch is durable, or waiting for that is pointless because the storage fails.
    fn is_settled(&self, batch: BatchId) -> bool {
        self.replica.has_persisted(batch) || self.storage_problem.is_some()
    }
}
