//! Export, import and restore.

use std::sync::Arc;

use futures::TryFutureExt as _;
use gossipstore_core::{
    disk::Export,
    replica::{Replica, Restore, Restored, Value},
};

use super::Handle;
use crate::{
    error::{ImportError, StoreError},
    replica::import,
    runtime::yield_now::YieldNow,
    storage::reads::Read,
};

/// How many bytes of an exported file are written before yielding: about a millisecond of work.
const EXPORT_SLICE_BYTES: usize = 256 * 1024;

/// The result of [`Handle::export_with_files`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Exported {
    /// The result of [`Handle::export`].
    pub snapshot: Vec<u8>,
    /// A reference to each file that the snapshot refers to. Their bytes are not in it.
    pub files: Vec<Value>,
}

impl Handle {
    /// Exports the whole store as a file for [`Handle::import`]. The file is a snapshot of the
    /// moment of the call, or of a later moment if values first have to be read from the storage or
    /// fetched from members. The file is written in slices, between which other tasks run, and is
    /// held in memory as a whole.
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
        let immediate = (!self.read(Replica::is_fetching)).then(|| handle.snapshot());
        async move {
            let snapshot = match immediate {
                Some(snapshot) => snapshot,
                None => {
                    handle.replica.fetch_all().await;
                    handle.snapshot()
                }
            };
            let (mut export, files) = snapshot.resolve().await??;
            let mut yield_now = YieldNow::default();
            loop {
                if let Some(snapshot) = export.step(EXPORT_SLICE_BYTES) {
                    return Ok(Exported { snapshot, files });
                }
                yield_now.wait().await;
            }
        }
    }

    fn snapshot(&self) -> Read<Result<(Export, Vec<Value>), StoreError>> {
        self.read_values(|replica, values| {
            let mut lost = None;
            let snapshot = Export::new(replica.id(), replica.store(), |value_ref| {
                let value = values.get_by_ref(value_ref);
                if value.is_none() {
                    lost = Some(value_ref.key.clone());
                }
                value
            });
            let mut files: Vec<_> = replica.store().files().filter(|entry| !entry.is_expired).collect();
            files.dedup_by_key(|entry| entry.id);
            let files = files.iter().map(|entry| Value::clone(entry.value)).collect();
            lost.map_or(Ok((snapshot, files)), |key| Err(StoreError::ValueLost { key }))
        })
    }

    /// Merges the contents of an exported file, as if a peer had sent them. Concurrent values are
    /// kept as siblings, and keys that were deleted here after the export stay deleted. The file
    /// may come from another store. Resolves when the result is durable.
    ///
    /// # Errors
    /// Fails without changing anything if the file was not made by [`Handle::export`], or if this
    /// member may not write.
    pub fn import(&self, file: Vec<u8>) -> impl Future<Output = Result<(), ImportError>> + 'static {
        let replica = Arc::clone(&self.replica);
        async move {
            replica.check_rights()?;
            Ok(import::merge(&replica, import::read(file, &replica).await?).await?)
        }
    }

    /// Makes the store read like an exported file, by writing the difference. Writes that are
    /// concurrent with that stay, and with `keeps_new` so do all keys and rows that the file lacks.
    /// It may take several transactions. Resolves when the result is durable.
    ///
    /// # Errors
    /// Fails without changing anything if the file was not made by [`Handle::export`]. After any
    /// other error, calling it again completes it.
    pub fn restore(
        &self,
        file: Vec<u8>,
        keeps_new: bool,
    ) -> impl Future<Output = Result<Restored, ImportError>> + use<> {
        let handle = self.clone();
        async move {
            handle.replica.check_rights()?;
            let backup = import::read(file, &handle.replica).await?;
            if let Some(executed) = handle.executed() {
                executed.await;
            }
            let mut restore = handle.read(|replica| Restore::new(replica, backup, keeps_new));
            let mut yield_now = YieldNow::default();
            while let Some(batch) = handle.read(|replica| restore.next_batch(replica)) {
                if !batch.operations.is_empty() {
                    handle.write(batch).await?;
                }
                yield_now.wait().await;
            }
            Ok(restore.restored())
        }
    }
}
