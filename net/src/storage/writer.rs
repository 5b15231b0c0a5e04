//! Persisting a replica: tracks the records in the storage, writes the replica's changes one
//! transaction at a time, retries failed transactions, and writes a checkpoint when the store is
//! idle.

use std::{
    future::pending,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use futures::{FutureExt as _, TryFutureExt as _, future::OptionFuture};
use gossipstore_core::{
    disk::{Maintenance, Outcome, Preview, StoragePlanner, Transaction},
    id::Dot,
    replica::{BatchId, ValueRef},
    store::{Batch, Store},
    time::Timestamp,
};

use crate::runtime::environment::Environment;
use crate::storage::{
    Pending, Storage, StorageError,
    reads::{self, Loaded},
};

/// How long the store must be idle before a checkpoint is written. Longer than the pause between
/// two keystrokes.
const IDLE_AFTER: Duration = Duration::from_secs(2);

/// The backoff of retries: the first delay, and the longest. The longest is short because a person
/// who has freed disk space should not have to wait for long.
const RETRY_DELAY: Duration = Duration::from_millis(500);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(5);

/// Returns the delay before the next retry, after `failures` earlier ones.
fn retry_delay(failures: u32) -> Duration {
    RETRY_DELAY.saturating_mul(1 << failures.min(8)).min(RETRY_DELAY_MAX)
}

/// Writes a replica's batches to the storage. [`Self::plan`] chooses the records, and
/// [`Self::poll`] writes it.
pub(crate) struct StorageWriter {
    storage: Box<dyn Storage>,
    planner: StoragePlanner,
    environment: Environment,
    /// Resolves when the storage is lost while no transaction is running.
    lost: Pending<StorageError>,
    /// The current transaction. No other one starts until it has succeeded.
    current: Option<CurrentTransaction>,
    /// A transaction of files. It is not retried, and the current one waits for it.
    files: Option<Pending<Result<(), StorageError>>>,
    /// Reads the values that the next checkpoint needs.
    reading: Option<Reading>,
    written_at: Timestamp,
    is_closing: bool,
}

/// A read of values that is retried until it succeeds.
struct Reading {
    needed: Vec<ValueRef>,
    result: Pending<Result<Vec<Loaded>, StorageError>>,
    failures: u32,
}

/// A transaction that has not succeeded yet.
struct CurrentTransaction {
    transaction: Arc<Transaction>,
    /// The last batch in the transaction. `None` if it contains no batch.
    last: Option<BatchId>,
    step: Step,
    /// How often it has failed.
    failures: u32,
    /// Whether it may have been applied in spite of an error.
    is_in_doubt: bool,
    /// The error of its last write, while the outcome of that is being read.
    error: Option<StorageError>,
}

enum Step {
    /// It starts at the next poll.
    Planned,
    Running(Pending<Result<Outcome, StorageError>>),
    /// It is retried at this time. `None` if a retry cannot succeed.
    Failed(Option<Timestamp>),
}

/// The result of a storage operation.
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum StorageEvent {
    /// A transaction has succeeded.
    Written {
        /// The last batch in the transaction. `None` if it contained no batch.
        last: Option<BatchId>,
        /// The entries whose values can be read from the storage since then.
        values: Vec<Dot>,
    },
    /// A read for a checkpoint has ended. The storage does not have the values of these entries.
    Read { missing: Vec<Dot> },
    /// A transaction of files has ended.
    Files(Result<(), StorageError>),
    /// A transaction has failed, or the storage was lost.
    Failed(StorageError),
}

impl std::fmt::Debug for StorageWriter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StorageWriter")
            .field("storage", &self.storage)
            .field("is_writing", &self.is_writing())
            .finish_non_exhaustive()
    }
}

impl StorageWriter {
    /// Makes a writer for a storage whose records `planner` knows.
    pub(crate) fn new(mut storage: Box<dyn Storage>, planner: StoragePlanner, environment: Environment) -> Self {
        Self {
            lost: storage.lost(),
            storage,
            planner,
            environment,
            current: None,
            files: None,
            reading: None,
            written_at: Timestamp::default(),
            is_closing: false,
        }
    }

    pub(crate) fn storage(&mut self) -> &mut dyn Storage {
        &mut *self.storage
    }

    /// Replaces the planner by one that knows the records that were loaded.
    pub(crate) fn set_planner(&mut self, planner: StoragePlanner) {
        self.planner = planner;
    }

    pub(crate) fn has_preview(&self) -> bool {
        self.planner.has_preview()
    }

    /// Writes a preview with the next transaction. `batches` are the new ones that it includes.
    pub(crate) fn set_preview(&mut self, preview: Preview, batches: Vec<(BatchId, Batch)>) {
        for (id, batch) in batches {
            self.planner.push(id, batch);
        }
        self.planner.set_preview(preview);
    }

    /// Returns whether a transaction is running.
    pub(crate) fn is_writing(&self) -> bool {
        let is_failed = |current: &CurrentTransaction| matches!(current.step, Step::Failed(_));
        self.files.is_some() || self.current.as_ref().is_some_and(|current| !is_failed(current))
    }

    /// Notes that the store is being closed, so that batches are no longer slowed down.
    pub(crate) fn begin_closing(&mut self) {
        self.is_closing = true;
    }

    /// Returns whether [`Self::poll`] is going to bring a batch further.
    pub(crate) fn is_busy(&self) -> bool {
        self.is_writing() || self.is_free() && self.reading.is_some() && self.planner.has_pending()
    }

    /// Returns whether a batch cannot go further until the replica's step has ended.
    pub(crate) fn waits_for_step(&self, store: &Store) -> bool {
        self.is_free() && self.planner.waits_for_step(store)
    }

    /// Returns whether a transaction of files can start. It may run before the retry of a failed
    /// transaction, because deleting files can make room for that one. But it waits while the
    /// outcome of that transaction is unknown, because the right guard depends on the outcome.
    pub(crate) fn takes_files(&self) -> bool {
        !self.is_writing() && self.current.as_ref().is_none_or(|current| !current.is_in_doubt)
    }

    /// Starts a transaction of files, after [`Self::takes_files`].
    pub(crate) fn write_files(&mut self, transaction: Transaction) {
        // The planner has already counted the commits of a failed transaction, but they are not on
        // the disk. A fence would be under the guard of that transaction, so use the same guard.
        let failed = self
            .current
            .as_ref()
            .and_then(|current| current.transaction.guard.clone());
        let guard = failed.or_else(|| Some(self.planner.guard()));
        self.files = Some(self.storage.write(Arc::new(Transaction { guard, ..transaction })));
    }

    /// Returns whether a new transaction can start.
    pub(crate) fn is_free(&self) -> bool {
        self.current.is_none()
    }

    /// Takes the batches that the replica has made since the last call, and plans the next
    /// transaction if none is running: a retry that is due, a write, or a checkpoint. `store` must
    /// contain the changes of exactly the batches taken so far.
    ///
    /// Returns `false` if encoding the batches, or the pages that they need, takes another turn.
    pub(crate) fn plan(&mut self, batches: Vec<(BatchId, Batch)>, store: &Store, now: Timestamp) -> bool {
        for (id, batch) in batches {
            self.planner.push(id, batch);
        }
        if !self.planner.prepare() {
            return false;
        }
        match &mut self.current {
            None => {
                let maintenance = match self.written_at + IDLE_AFTER <= now {
                    _ if self.is_closing => Maintenance::Closing,
                    true => Maintenance::Full,
                    false => Maintenance::None,
                };
                if let Some((last, transaction)) = self.planner.next_transaction(store, maintenance) {
                    if last.is_some() {
                        self.written_at = now;
                    }
                    self.current = Some(CurrentTransaction::new(last, transaction));
                }
            }
            Some(current) if current.retry_at().is_some_and(|at| at <= now) => {
                // Add later changes: if they delete data, there may be enough space for both. But a
                // transaction that may have been applied stays as it is.
                if !current.is_in_doubt
                    && let Some((last, more)) = self.planner.next_transaction(store, Maintenance::OnRetry)
                {
                    current.last = last.or(current.last);
                    Arc::make_mut(&mut current.transaction).merge(more);
                }
                current.step = Step::Planned;
            }
            Some(_) => {}
        }
        let needed = self.planner.take_loads();
        if !needed.is_empty() {
            self.start_reading(needed, 0);
        }
        !(self.is_free() && self.planner.can_continue(store))
    }

    /// Reads the values that a checkpoint needs, after the pause that earlier failures call for.
    fn start_reading(&mut self, needed: Vec<ValueRef>, failures: u32) {
        let pause = failures.checked_sub(1).map(retry_delay);
        let pause = OptionFuture::from(pause.map(|pause| self.environment.sleep(pause)));
        let load = reads::load(Some(self.storage.reader().into()), needed.clone());
        let result = Box::pin(async move {
            pause.await;
            load.await
        });
        self.reading = Some(Reading {
            needed,
            result,
            failures,
        });
    }

    /// Passes the result of a read to the planner. Returns the entries that the storage lacks.
    fn on_read(&mut self, reading: Reading, result: Result<Vec<Loaded>, StorageError>) -> Vec<Dot> {
        match result {
            Ok(read) => {
                let missing = read.iter().filter(|(_, value)| value.is_none());
                let missing = missing.map(|(value_ref, _)| value_ref.dot).collect();
                self.planner.supply(read);
                missing
            }
            Err(error) => {
                tracing::warn!(%error, "values for a checkpoint could not be read");
                self.planner.on_load_failed();
                self.start_reading(reading.needed, reading.failures + 1);
                Vec::new()
            }
        }
    }

    /// Returns when [`Self::plan`] has to be called next if no batch comes before: to retry a
    /// transaction, or to write a checkpoint.
    pub(crate) fn poll_timeout(&self) -> Option<Timestamp> {
        match &self.current {
            None => self.planner.needs_checkpoint().then(|| self.written_at + IDLE_AFTER),
            Some(current) => current.retry_at(),
        }
    }

    /// Resolves when the current transaction has succeeded or failed, when values for a checkpoint
    /// were read, or when the storage was lost. `now` returns the time, which is needed only after
    /// a failure.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>, now: impl Fn() -> Timestamp) -> Poll<StorageEvent> {
        while let Poll::Ready(error) = self.lost.poll_unpin(cx) {
            if error == StorageError::Gone {
                self.lost = Box::pin(pending());
                return Poll::Ready(StorageEvent::Failed(error));
            }
            self.lost = self.storage.lost();
            // A running or failed transaction reports the problem itself.
            if self.is_free() {
                // An empty transaction, which is retried until the storage works again.
                let current = self
                    .current
                    .insert(CurrentTransaction::new(None, Transaction::default()));
                // The read of its outcome connects again.
                current.is_in_doubt = true;
                return Poll::Ready(current.fail(error, now()));
            }
        }
        if let Some(mut reading) = self.reading.take() {
            match reading.result.poll_unpin(cx) {
                Poll::Ready(result) => {
                    let missing = self.on_read(reading, result);
                    return Poll::Ready(StorageEvent::Read { missing });
                }
                Poll::Pending => self.reading = Some(reading),
            }
        }
        if let Some(files) = &mut self.files {
            let result = ready!(files.poll_unpin(cx));
            self.files = None;
            // The current transaction has waited, so it goes before further files.
            return Poll::Ready(StorageEvent::Files(result));
        }
        let Some(current) = &mut self.current else {
            return Poll::Pending;
        };
        loop {
            let result = match &mut current.step {
                Step::Planned => {
                    current.step = Step::Running(current.start(&mut *self.storage));
                    continue;
                }
                Step::Running(result) => ready!(result.poll_unpin(cx)),
                Step::Failed(_) => return Poll::Pending,
            };
            current.step = Step::Planned;
            let error = match (result, current.error.take()) {
                (Ok(Outcome::Committed), _) => {
                    let last = current.last;
                    self.current = None;
                    let values = self.planner.on_committed();
                    return Poll::Ready(StorageEvent::Written { last, values });
                }
                (Ok(Outcome::NotCommitted), of_write) => {
                    current.is_in_doubt = false;
                    match of_write {
                        // The new connection works, so the first loss is not reported.
                        Some(StorageError::Disconnected { .. }) if current.failures == 0 => {
                            current.failures = 1;
                            continue;
                        }
                        Some(error) => error,
                        None => continue,
                    }
                }
                (Ok(Outcome::Fenced), _) => StorageError::Superseded,
                // A write can be applied and still fail, as in its last `fsync`. Its retry would
                // then meet its own guard, and take that for the fence of another process.
                (Err(error), _) if !current.is_in_doubt && error.ended().is_none() => {
                    current.is_in_doubt = true;
                    current.error = Some(error);
                    continue;
                }
                (Err(error), _) => error,
            };
            return Poll::Ready(current.fail(error, now()));
        }
    }
}

impl CurrentTransaction {
    fn new(last: Option<BatchId>, transaction: Transaction) -> Self {
        Self {
            transaction: Arc::new(transaction),
            last,
            step: Step::Planned,
            failures: 0,
            is_in_doubt: false,
            error: None,
        }
    }

    /// Writes the transaction. If it may have been applied already, this only reads whether it was.
    fn start(&self, storage: &mut dyn Storage) -> Pending<Result<Outcome, StorageError>> {
        let transaction = Arc::clone(&self.transaction);
        if !self.is_in_doubt {
            return Box::pin(storage.write(transaction).map_ok(|()| Outcome::Committed));
        }
        let reader = storage.reader();
        Box::pin(async move {
            let last = reader.last(&Transaction::last_commit_key()).await?;
            Ok(transaction.outcome(last.as_ref().map(|(key, record)| (&key[..], &record[..]))))
        })
    }

    fn fail(&mut self, error: StorageError, now: Timestamp) -> StorageEvent {
        self.step = Step::Failed(error.ended().is_none().then(|| now + retry_delay(self.failures)));
        self.failures += 1;
        StorageEvent::Failed(error)
    }

    fn retry_at(&self) -> Option<Timestamp> {
        match self.step {
            Step::Failed(retry_at) => retry_at,
            Step::Planned | Step::Running(_) => None,
        }
    }
}

#[cfg(test)]
mod tests;
