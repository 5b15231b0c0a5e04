//! Files: adds them to the disk, and reads their parts from there, from members or from mailboxes
//! (PROTOCOL.md, section 9). `crate::mailbox` uploads them.
//!
//! A *part* is a chunk or the *index*, which lists the hashes of all chunks. The hash of a file is
//! that of its index. A file of one chunk has no index, and has the hash of that chunk. The
//! *catalog* lists the parts that are on this disk.

mod fetching;
mod maintenance;
mod writer;

use std::{sync::Arc, time::Duration};

use gossipstore_core::{
    files::{FileId, Reference, Update},
    id::ContentHash,
    replica::CommandError,
};

pub use self::writer::FileWriter;
use crate::{
    error::StoreError,
    replica::SharedReplica,
    storage::{Pending, PendingFor, StorageError},
};

/// How many verified indexes stay in memory. The index of a 1 GB file takes 64 KB.
const INDEXES_MAX: usize = 8;

/// The pauses between attempts to write a part to a full disk. Making room takes time: a file may
/// be evicted only after a mailbox has confirmed its copy, and browsers free space with a delay.
const FULL_PAUSES_MS: [u64; 4] = [0, 500, 1_000, 3_000];

/// The files of a store. Cheap to clone.
///
/// To store a file, add its bytes, and then write [`Reference::encode`] as a value. A file without
/// a reference is deleted after a day, or after ten minutes if space is needed.
#[derive(Clone, Debug)]
pub struct Files {
    store: Arc<SharedReplica>,
}

impl Files {
    pub(crate) fn new(store: Arc<SharedReplica>) -> Self {
        Self { store }
    }

    /// Stores a chunk of a file, and returns its hash. The hash of `file` is
    /// [`Reference::UNFINISHED`] for a new file. Repeating the call is harmless. After all chunks,
    /// call [`Self::finish`].
    ///
    /// # Errors
    /// Fails if the bytes have the wrong length, if a known hash shows that they are wrong, or if
    /// the storage refuses them.
    pub fn add_chunk(
        &self,
        file: Reference,
        chunk: u32,
        bytes: Vec<u8>,
    ) -> PendingFor<'_, Result<ContentHash, StoreError>> {
        Box::pin(async move {
            if chunk >= file.chunks() || file.part_len(chunk) != Some(bytes.len()) {
                return Err(StoreError::FileDamaged);
            }
            let is_known = file.hash != Reference::UNFINISHED;
            if is_known
                && let Some(index) = self.index_for(&file, chunk).await?
                && !file.verifies(chunk, &bytes, &index)
            {
                return Err(StoreError::FileDamaged);
            }
            // A chunk that was stored without the index is unverified, and may be from a damaged
            // backup. So other bytes replace it. But a reference that repeats the key of another
            // file must not change that file.
            let replaces = is_known && self.store.with_files(|files, _, _| files.catalog.accepts(&file));
            let hash = ContentHash::of(&bytes);
            // If this is the only chunk, the catalog takes its hash as that of the file. Otherwise
            // the catalog ignores the hash, and takes that of the index later.
            self.add_part(Reference { hash, ..file }, chunk, bytes, replaces)
                .await?;
            Ok(hash)
        })
    }

    /// Completes a file, given the hashes of all its chunks. Returns its reference, whose bytes are
    /// durable. `given.hash` is [`Reference::UNFINISHED`] for a new file. For a known file, such as
    /// one from a backup, it is the hash that the bytes must have.
    ///
    /// # Errors
    /// Fails if a chunk is missing, if the storage refuses the index, or if the bytes do not have
    /// the expected hash.
    pub fn finish(&self, given: Reference, hashes: Vec<u8>) -> PendingFor<'_, Result<Reference, StoreError>> {
        Box::pin(async move {
            let hash = match given.index() {
                None => ContentHash(hashes[..].try_into().map_err(|_| StoreError::FileDamaged)?),
                Some(index) if given.part_len(index) == Some(hashes.len()) => ContentHash::of(&hashes),
                Some(_) => return Err(StoreError::FileDamaged),
            };
            let file = Reference { hash, ..given };
            if given.hash != Reference::UNFINISHED && given != file {
                // The chunks are not those of the expected file. Delete them, so that they do not
                // count as stored. But if the catalog has another hash or size under this id, the
                // record belongs to a file that was here before, and stays.
                if self.store.with_files(|files, _, _| files.catalog.accepts(&file)) {
                    self.store
                        .update_files(vec![(Update::Remove(file.id()), Vec::new())])
                        .await?;
                }
                return Err(StoreError::FileDamaged);
            }
            if let Some(index) = file.index() {
                self.add_part(file, index, hashes, false).await?;
            }
            // No entry refers to the file until the caller writes the reference. Mark the file as
            // used, so that it is not deleted as garbage before then.
            self.store
                .with_files(|files, _, now| files.catalog.touch(&file.id(), now));
            self.has_all(&file).then_some(file).ok_or(StoreError::FileDamaged)
        })
    }

    /// Deletes the chunks of a file that could not be added, unless it is whole or has a reference.
    ///
    /// # Errors
    /// Fails if the storage does. The chunks are garbage then, and are deleted later.
    pub async fn abort(&self, file: Reference) -> Result<(), StoreError> {
        if self.has_all(&file) || self.store.read(|replica| replica.store().refers_to(&file.id())) {
            return Ok(());
        }
        self.store
            .update_files(vec![(Update::Remove(file.id()), Vec::new())])
            .await
    }

    /// Returns whether all bytes of a file are on this device.
    pub fn has_all(&self, file: &Reference) -> bool {
        self.store.with_files(|files, _, _| files.catalog.has_all(file))
    }

    /// Reads a part from the disk and verifies it. `None` if it is not there, or damaged.
    pub(crate) async fn read_stored(&self, file: &Reference, part: u32) -> Result<Option<Vec<u8>>, StoreError> {
        match self.index_for(file, part).await? {
            Some(index) => self.load(file, part, &index).await,
            None => Ok(None),
        }
    }

    /// Returns the index that verifies a part, from memory or from the disk. It is empty for the
    /// last part, which the hash in the reference verifies.
    async fn index_for(&self, file: &Reference, part: u32) -> Result<Option<Arc<[u8]>>, StoreError> {
        let Some(index) = file.index().filter(|_| file.needs_index(part)) else {
            return Ok(Some(Arc::default()));
        };
        if let Some(known) = self.known_index(file) {
            return Ok(Some(known));
        }
        let loaded = self.load(file, index, &[]).await?;
        Ok(loaded.map(|index| self.remember_index(file, index)))
    }

    async fn load(&self, file: &Reference, part: u32, index: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        if !self.store.with_files(|files, _, _| files.catalog.has_part(file, part)) {
            return Ok(None);
        }
        let bytes = self.load_part(file.id(), part).await?;
        let bytes = bytes.filter(|bytes| file.verifies(part, bytes, index));
        self.store.with_files(|files, _, now| match bytes {
            Some(_) => files.catalog.touch(&file.id(), now),
            None => files.catalog.on_damaged(&file.id(), part),
        });
        Ok(bytes)
    }

    /// Reads a part from the storage, without verifying it.
    fn load_part(&self, id: FileId, part: u32) -> Pending<Result<Option<Vec<u8>>, StorageError>> {
        self.store.with_files(|files, _, _| files.load_part(id, part))
    }

    /// Stores a part. One that is stored with other bytes stays, unless `replaces`.
    async fn add_part(&self, file: Reference, part: u32, bytes: Vec<u8>, replaces: bool) -> Result<(), StoreError> {
        let is_stored = self.store.with_files(|files, _, now| {
            files.catalog.touch(&file.id(), now);
            files
                .catalog
                .get(&file.id())
                .is_some_and(|record| record.has_part(part))
        });
        // Check the disk too. When it is full, parts are deleted first and the catalog is written
        // later. After a crash in between, the catalog lists parts that are gone.
        if is_stored
            && let Some(stored) = self.load_part(file.id(), part).await?
            && (!replaces || stored == bytes)
        {
            return Ok(());
        }
        let write = || self.store.update_files(vec![(Update::Add(file, part), bytes.clone())]);
        let mut written = write().await;
        for pause in FULL_PAUSES_MS.map(Duration::from_millis) {
            let Err(StoreError::Command(CommandError::StorageFails(failure))) = &written else {
                break;
            };
            if !failure.is_full {
                // The connection to the storage may be lost. A read reopens it, so read anything,
                // and then try once more.
                self.load_part(file.id(), part).await?;
                return write().await;
            }
            // A limit of 0 bytes deletes all files that may be deleted. Its error is ignored: room
            // may appear anyway, and the next write reports any remaining fault.
            let _ = self.tidy(Some(0)).await;
            self.store.sleep(pause).await;
            written = write().await;
        }
        written
    }

    fn known_index(&self, file: &Reference) -> Option<Arc<[u8]>> {
        self.store.with_files(|files, _, _| {
            let known = files.indexes.iter().find(|(known, _)| known == file);
            known.map(|(_, index)| Arc::clone(index))
        })
    }

    fn remember_index(&self, file: &Reference, index: Vec<u8>) -> Arc<[u8]> {
        let index = Arc::from(index);
        self.store.with_files(|files, _, _| {
            files.indexes.retain(|(known, _)| known != file);
            files.indexes.push((*file, Arc::clone(&index)));
            files.indexes.drain(..files.indexes.len().saturating_sub(INDEXES_MAX));
        });
        index
    }
}
