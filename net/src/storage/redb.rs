//! A storage in a file, based on redb, for native processes.

use std::{
    io::{self, ErrorKind},
    ops::Bound,
    path::Path,
    sync::{Arc, PoisonError, RwLock},
};

use gossipstore_core::disk::Transaction;
use redb::{Database, ReadOnlyTable, ReadableDatabase as _, ReadableTable as _, TableDefinition, TableError};

use super::{Pending, READ_BYTES, Record, Storage, StorageError, StorageReader};
use crate::status::StorageKind;

type Table = ReadOnlyTable<&'static [u8], &'static [u8]>;

const RECORDS: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("records");

/// A storage in a file. Only one process can open the file at a time.
#[derive(Clone)]
pub struct RedbStorage {
    path: Arc<Path>,
    file: Arc<RwLock<File>>,
}

enum File {
    Open(Database),
    /// After an I/O error, redb refuses all work until the file is opened again. That has failed.
    Broken,
    Closed,
}

impl std::fmt::Debug for RedbStorage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RedbStorage").finish_non_exhaustive()
    }
}

impl RedbStorage {
    /// Opens the file, or creates it.
    ///
    /// # Errors
    /// Fails if the file is already open, is not a storage, or cannot be read and written.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, StorageError> {
        let path = path.as_ref();
        let database = Database::create(path).map_err(|error| StorageError::Failed {
            reason: format!("{} cannot be used: {error}", path.display()),
        })?;
        Ok(Self {
            path: path.into(),
            file: Arc::new(File::Open(database).into()),
        })
    }

    /// Closes the file for all clones and readers. Blocks until a running operation has ended.
    ///
    /// Call it before the process exits. The next opening of a file that was not closed checks all
    /// of it, and fails if a single value is damaged.
    pub fn close(&self) {
        *self.file.write().unwrap_or_else(PoisonError::into_inner) = File::Closed;
    }

    /// Returns a snapshot of the records. `None` before the first write.
    fn table(database: &Database) -> Result<Option<Table>, redb::Error> {
        match database.begin_read()?.open_table(RECORDS) {
            Err(TableError::TableDoesNotExist(_)) => Ok(None),
            table => Ok(Some(table?)),
        }
    }

    fn read_after(database: &Database, after: Option<&[u8]>, end: &[u8]) -> Result<Vec<Record>, redb::Error> {
        let Some(table) = Self::table(database)? else {
            return Ok(Vec::new());
        };
        let (mut records, mut bytes) = (Vec::new(), 0);
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        for record in table.range((from, Bound::Excluded(end)))? {
            let (key, record) = record?;
            let (key, record) = (key.value().to_vec(), record.value().to_vec());
            bytes += key.len() + record.len();
            records.push((key, record));
            if bytes >= READ_BYTES {
                break;
            }
        }
        Ok(records)
    }

    fn last_upto(database: &Database, upto: &[u8]) -> Result<Option<Record>, redb::Error> {
        let Some(table) = Self::table(database)? else {
            return Ok(None);
        };
        let mut before = table.range((Bound::Unbounded, Bound::Included(upto)))?;
        let Some(last) = before.next_back() else {
            return Ok(None);
        };
        let (key, record) = last?;
        Ok(Some((key.value().to_vec(), record.value().to_vec())))
    }

    /// Applies a transaction. Returns `false` if its guard key exists, and then changes nothing.
    fn apply(database: &Database, transaction: &Transaction) -> Result<bool, redb::Error> {
        let write = database.begin_write()?;
        {
            let mut table = write.open_table(RECORDS)?;
            if let Some(guard) = &transaction.guard
                && table.get(&guard[..])?.is_some()
            {
                return Ok(false);
            }
            for (key, change) in &transaction.changes {
                match change {
                    Some(record) => table.insert(&key[..], &record[..])?,
                    None => table.remove(&key[..])?,
                };
            }
        }
        write.commit()?;
        Ok(true)
    }

    fn with_database<T>(&self, work: impl FnOnce(&Database) -> Result<T, redb::Error>) -> Result<T, redb::Error> {
        let shared = || self.file.read().unwrap_or_else(PoisonError::into_inner);
        if matches!(*shared(), File::Broken) {
            self.reopen()?;
        }
        let result = match &*shared() {
            File::Open(database) => work(database),
            File::Broken => Err(redb::Error::PreviousIo),
            File::Closed => Err(redb::Error::DatabaseClosed),
        };
        if matches!(result, Err(redb::Error::Io(_) | redb::Error::PreviousIo)) {
            // Close and open in one step. Closing releases the file's lock, so another process
            // could take the file if the opening waited. If it fails, the next call tries again.
            let _ = self.reopen();
        }
        result
    }

    fn reopen(&self) -> Result<(), redb::Error> {
        let mut file = self.file.write().unwrap_or_else(PoisonError::into_inner);
        if !matches!(*file, File::Closed) {
            *file = File::Broken;
            *file = File::Open(Database::open(&self.path)?);
        }
        Ok(())
    }

    /// Runs blocking work on one of tokio's threads for blocking tasks.
    fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Database) -> Result<T, redb::Error> + Send + 'static,
    ) -> Pending<Result<T, StorageError>> {
        let storage = self.clone();
        Box::pin(async move {
            let result = tokio::task::spawn_blocking(move || storage.with_database(work)).await;
            let failed = |reason: String| StorageError::Failed { reason };
            match result {
                Ok(Err(redb::Error::Io(error))) if is_full(&error) => Err(StorageError::Full {
                    used: None,
                    quota: None,
                }),
                Ok(result) => result.map_err(|error| failed(error.to_string())),
                Err(error) => Err(failed(error.to_string())),
            }
        })
    }
}

fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

impl Storage for RedbStorage {
    fn kind(&self) -> StorageKind {
        StorageKind::File
    }

    fn read(&mut self, after: Option<&[u8]>, end: &[u8]) -> Pending<Result<Vec<Record>, StorageError>> {
        let after = after.map(<[u8]>::to_vec);
        let end = end.to_vec();
        self.run(move |database| Self::read_after(database, after.as_deref(), &end))
    }

    fn write(&mut self, transaction: Arc<Transaction>) -> Pending<Result<(), StorageError>> {
        let applied = self.run(move |database| Self::apply(database, &transaction));
        Box::pin(async move {
            let is_applied = applied.await?;
            is_applied.then_some(()).ok_or(StorageError::Superseded)
        })
    }

    fn reader(&self) -> Box<dyn StorageReader> {
        Box::new(self.clone())
    }
}

impl StorageReader for RedbStorage {
    fn last(&self, upto: &[u8]) -> Pending<Result<Option<Record>, StorageError>> {
        let upto = upto.to_vec();
        self.run(move |database| Self::last_upto(database, &upto))
    }
}
