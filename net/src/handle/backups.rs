//! Export, import and restore.

use std::sync::Arc;

use futures::TryFutureExt as _;
use gossipstore_core::{
    causality::VersionVector,
    pack::{Backup, Export},
    replica::{CommandError, History, Replica, Restore, Restored, Rights, Value, ValueState},
    roster::Roster,
    rows::{is_metadata, unexpired_files},
    store::Scan,
};

use super::Handle;
use crate::{
    error::{ImportError, StoreError},
    replica::{SharedReplica, cleanup, import},
    runtime::yield_now::YieldNow,
    storage::reads::Read,
};

/// The result of [`Handle::export_with_files`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Exported {
    /// The result of [`Handle::export`].
    pub snapshot: Vec<u8>,
    /// A reference to each file that the snapshot refers to. Their bytes are not in it.
    pub files: Vec<Value>,
}

/// The options of [`Handle::restore`].
#[derive(Clone, Debug, Default)]
pub struct RestoreOptions {
    /// Whether the keys and rows stay that the backup lacks.
    pub keeps_new: bool,
    /// Whether the backup of another store may replace the data. An empty store takes any backup.
    pub accepts_other_store: bool,
    /// The vector at the first attempt, for a caller that may repeat the call. Later writes stay.
    pub began: Option<VersionVector>,
    /// The fields whose changes get an entry in the history of their collection.
    pub histories: Vec<History>,
}

impl Handle {
    /// Exports the whole store as a file for [`Handle::import`]. The file is a snapshot of the
    /// moment of the call, or of a later moment if values first have to be read from the storage,
    /// fetched from members or pruned. The file is written in slices, between which other tasks
    /// run, and is held in memory as a whole.
    ///
    /// # Errors
    /// Fails if the storage cannot be read, or if neither the storage nor a linked member has a
    /// value.
    pub fn export(&self) -> impl Future<Output = Result<Vec<u8>, StoreError>> + use<> {
        self.export_with_files().map_ok(|exported| exported.snapshot)
    }

    /// Like [`Handle::export`], with a list of the files at the same moment.
    ///
    /// # Errors
    /// Fails like [`Handle::export`].
    pub fn export_with_files(&self) -> impl Future<Output = Result<Exported, StoreError>> + use<> {
        let handle = self.clone();
        let is_ready = !self.read(Replica::is_fetching) && !cleanup::is_needed(&self.replica);
        let immediate = is_ready.then(|| handle.snapshot());
        async move {
            let snapshot = match immediate {
                Some(snapshot) => snapshot,
                None => {
                    handle.replica.fetch_all().await;
                    // A backup is needed most when the disk fails.
                    if let Err(error) = cleanup::clean_up(&handle.replica).await {
                        tracing::warn!(%error, "the backup may have replaced or expired values");
                    }
                    handle.snapshot()
                }
            };
            let (mut export, files) = snapshot.resolve().await??;
            let mut yield_now = YieldNow::default();
            loop {
                if let Some(snapshot) = export.step() {
                    return Ok(Exported { snapshot, files });
                }
                yield_now.wait().await;
            }
        }
    }

    fn snapshot(&self) -> Read<Result<(Export, Vec<Value>), StoreError>> {
        self.read_values(|replica, values| {
            if !Export::fits(replica.store()) {
                return Err(StoreError::BackupTooLarge);
            }
            let mut lost = None;
            let snapshot = Export::new(replica.id(), replica.store(), &mut |value_ref| {
                let value = values.get_by_ref(value_ref);
                if value.is_none() {
                    let key = value_ref.key.clone();
                    lost = Some(match replica.value_state(&value_ref.dot) {
                        Some(ValueState::Awaited) => StoreError::ValueNotArrived { key },
                        _ => StoreError::ValueLost { key },
                    });
                }
                value
            });
            let mut files: Vec<_> = unexpired_files(replica.store()).collect();
            files.dedup_by_key(|entry| entry.id);
            let files = files.iter().map(|entry| Value::clone(entry.value)).collect();
            lost.map_or(Ok((snapshot, files)), Err)
        })
    }

    /// Merges the contents of an exported file, as if a peer had sent them. Concurrent values are
    /// kept as siblings, and keys that were deleted here after the export stay deleted. The file
    /// may come from another store. It also brings back lost values. Resolves when the result is
    /// durable.
    ///
    /// # Errors
    /// Fails without changing anything if the file was not made by [`Handle::export`], or if this
    /// member may not write.
    pub fn import(&self, file: Vec<u8>) -> impl Future<Output = Result<(), ImportError>> + 'static {
        let replica = Arc::clone(&self.replica);
        async move {
            check_rights(&replica)?;
            let file = import::read(file).await?;
            admit(&file, &replica)?;
            if !replica.read(|replica| replica.store().is_fully_loaded()) {
                import::repair(&import::load(file.clone(), &replica).await?, &replica).await?;
            }
            import::merge(file, &replica).await
        }
    }

    /// Makes the store read like an exported file, by writing the difference. Writes that are
    /// concurrent with that stay.
    /// It may take several transactions. Resolves when the result is durable.
    ///
    /// # Errors
    /// Fails without changing anything if the file was not made by [`Handle::export`], or is
    /// that of another store. After any other error, calling it again completes it.
    pub fn restore(
        &self,
        file: Vec<u8>,
        options: RestoreOptions,
    ) -> impl Future<Output = Result<Restored, ImportError>> + use<> {
        let handle = self.clone();
        async move {
            check_rights(&handle.replica)?;
            let file = import::read(file).await?;
            let origin = file.store;
            let mut backup = import::load(file.clone(), &handle.replica).await?;
            if let Some(executed) = handle.executed() {
                executed.await;
            }
            let began = options
                .began
                .unwrap_or_else(|| handle.read(|replica| replica.vector().clone()));
            let is_foreign = |replica: &Replica| {
                let mut entries = replica.store().entries(&Scan::default());
                origin != replica.id() && entries.any(|entry| began.covers(&entry.dot) && !is_metadata(entry.key))
            };
            if !options.accepts_other_store && handle.read(is_foreign) {
                return Err(ImportError::OtherStore);
            }
            admit(&file, &handle.replica)?;
            // A rewrite compares hashes, so it would skip an entry that has lost its value.
            let repaired = import::repair(&backup, &handle.replica).await?;
            let begin = |backup| {
                let restore = handle.read(|replica| Restore::new(replica, backup, options.keeps_new));
                restore.since(began.clone()).with_repaired(repaired.clone())
            };
            let is_behind =
                handle.read(|replica| origin == replica.id() && !replica.vector().dominates(backup.vector()));
            let mut yield_now = YieldNow::default();
            let mut restored = None;
            // The backup has events that are still on their way. Their copies would count twice.
            if is_behind {
                let mut dry_run = begin(backup);
                while handle.read(|replica| dry_run.next_batch(replica)).is_some() {
                    yield_now.wait().await;
                }
                restored = Some(dry_run.restored());
                backup = dry_run.into_backup();
                import::merge(file, &handle.replica).await?;
            }
            let mut restore = begin(backup);
            while let Some(mut batch) = handle.read(|replica| restore.next_batch(replica)) {
                // A rewrite compares hashes, so only a history needs values from the storage.
                batch.histories.clone_from(&options.histories);
                if let Some(values) = handle.load_for(&mut batch) {
                    batch.values.extend(values.await.map_err(StoreError::from)?);
                }
                handle.submit(batch, None).1.await?;
                yield_now.wait().await;
            }
            let mut result = restore.restored();
            if let Some(before_merge) = restored {
                result.written = before_merge.written;
                result.deleted = before_merge.deleted;
            }
            Ok(result)
        }
    }
}

/// Lets the store take the pruned rows of a backup. Devices of earlier versions would misread them.
fn admit(backup: &Backup, store: &SharedReplica) -> Result<(), ImportError> {
    match !backup.is_pruned || store.update_roster(Roster::allow_pruning)? {
        true => Ok(()),
        false => Err(ImportError::NeedsAdmin),
    }
}

/// Fails if this member may not write.
fn check_rights(store: &SharedReplica) -> Result<(), StoreError> {
    match store.read_roster(|roster, _| roster.rights()) {
        Rights::Write => Ok(()),
        Rights::Read => Err(CommandError::ReadOnly.into()),
        Rights::Removed => Err(CommandError::Removed.into()),
    }
}
