//! Adds a file whose bytes arrive one after the other.

use gossipstore_core::files::{CHUNK_BYTES, FILE_BYTES_MAX, FileKey, Reference, Update};

use super::Files;
use crate::error::StoreError;

/// A file that is being added. It is deleted when this is dropped, unless [`Self::keep`] was
/// called.
#[derive(Debug)]
pub struct FileWriter {
    files: Files,
    key: FileKey,
    /// The file that the bytes must make, if it is known.
    known: Option<Reference>,
    /// The bytes of the next chunk. The last one waits here until [`Self::finish`].
    buffer: Vec<u8>,
    hashes: Vec<u8>,
    chunks: u32,
    is_kept: bool,
}

impl FileWriter {
    /// Begins a new file.
    ///
    /// # Errors
    /// Fails if the system provides no random bytes for its key.
    pub fn new(files: Files) -> Result<Self, getrandom::Error> {
        let key = FileKey(files.store.environment().random_bytes()?);
        Ok(Self::with(files, key, None))
    }

    /// Begins the bytes of a known file. [`Self::finish`] fails if they are not the right ones.
    pub fn of(files: Files, file: &Reference) -> Self {
        Self::with(files, file.key, Some(*file))
    }

    fn with(files: Files, key: FileKey, known: Option<Reference>) -> Self {
        Self {
            known,
            is_kept: files
                .store
                .with_files(|files, _, _| files.catalog.get(&key.id()).is_some()),
            files,
            key,
            buffer: Vec::new(),
            hashes: Vec::new(),
            chunks: 0,
        }
    }

    /// Appends bytes.
    ///
    /// # Errors
    /// Fails if the file gets too large, or if the storage refuses it.
    pub async fn write(&mut self, bytes: &[u8]) -> Result<(), StoreError> {
        self.buffer.extend_from_slice(bytes);
        while self.buffer.len() > CHUNK_BYTES {
            let rest = self.buffer.split_off(CHUNK_BYTES);
            self.add_chunk(rest).await?;
        }
        Ok(())
    }

    /// Completes the file, and returns its reference.
    ///
    /// # Errors
    /// Fails like [`Self::write`].
    pub async fn finish(&mut self) -> Result<Reference, StoreError> {
        let file = self.add_chunk(Vec::new()).await?;
        self.files.finish(file, std::mem::take(&mut self.hashes)).await
    }

    /// Leaves the file on the disk.
    pub fn keep(mut self) {
        self.is_kept = true;
    }

    /// Stores the buffer, and replaces it. Returns the file as far as it is known.
    async fn add_chunk(&mut self, rest: Vec<u8>) -> Result<Reference, StoreError> {
        let size = u64::from(self.chunks) * CHUNK_BYTES as u64 + (self.buffer.len() + rest.len()) as u64;
        if size > FILE_BYTES_MAX {
            return Err(StoreError::FileTooLarge);
        }
        let file = self.known.unwrap_or(Reference {
            key: self.key,
            hash: Reference::UNFINISHED,
            size,
        });
        let bytes = std::mem::replace(&mut self.buffer, rest);
        self.hashes
            .extend(self.files.add_chunk(file, self.chunks, bytes).await?.0);
        self.chunks += 1;
        Ok(file)
    }
}

impl Drop for FileWriter {
    fn drop(&mut self) {
        if !self.is_kept && self.chunks > 0 {
            // If this fails, the file is garbage, and is deleted later.
            drop(
                self.files
                    .store
                    .update_files(vec![(Update::Remove(self.key.id()), Vec::new())]),
            );
        }
    }
}
