//! The results of the storage's transactions, and the callers that wait for them.

use gossipstore_core::replica::{BatchId, CommandError, Input, Replica, StorageFailure};

use super::{Phase, SharedReplica, State, events::NodeEvent, waiters::reply_channel};
use crate::{
    error::StoreError,
    storage::{StorageError, writer::StorageEvent},
};

impl SharedReplica {
    /// See [`Handle::durable`](crate::Handle::durable).
    pub(crate) fn durable(&self) -> Option<impl Future<Output = Result<(), StoreError>> + use<>> {
        let mut state = self.lock();
        let is_pending = |batch: &BatchId| !state.replica.has_persisted(*batch) && state.disk.problem().is_none();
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
        loop {
            let input = {
                let mut state = self.lock();
                if holds(&state.replica) {
                    return Ok(());
                }
                state.disk.check(CommandError::NotDurable)?;
                state.phase.check_open()?;
                state.waiters.input.wait()
            };
            input.await;
        }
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
                if state.disk.set_problem(None).is_some() {
                    state.feed(Input::StorageRecovered);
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
                let state = &mut *self.lock();
                state.files.on_written(result, state.clock.now());
                if let Some(ended) = state.files.stage.pop_saved_bundle() {
                    state.feed(ended);
                }
            }
            StorageEvent::Failed(error) => self.lock().on_storage_failed(&error),
        }
    }
}

impl State {
    /// Handles a failed transaction, which is retried.
    fn on_storage_failed(&mut self, error: &StorageError) {
        tracing::warn!(%error, "a storage operation failed");
        let is_full = matches!(error, StorageError::Full { .. });
        if is_full && self.files.make_room(self.replica.store()) && self.phase == Phase::Open {
            return;
        }
        let failure = StorageFailure {
            reason: format!("{error}; the write will be retried").into(),
            is_full,
        };
        let is_first = self.disk.set_problem(Some(failure.clone())).is_none();
        self.feed(Input::PersistFailed {
            failure: failure.clone(),
        });
        if is_first {
            self.subscribers.notify(&NodeEvent::StorageFailed(failure));
        }
    }
}
