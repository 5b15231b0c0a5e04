//! Taking over a storage from another process, by fencing that process off.

use std::sync::Arc;

use gossipstore_core::{
    disk::{DiskReader, JOURNAL_END, STATE_END, Sizes},
    id::StoreId,
};

use crate::{
    error::OpenError,
    storage::{Storage, StorageError, loading::Records},
};

/// How often fencing is attempted when a storage is taken over. An attempt fails if the other
/// process has written in the meantime, so it is still running.
const FENCE_ATTEMPTS_MAX: usize = 64;

/// How often inconsistent records are read again during a takeover. The other process may have
/// written while they were read, so that some are older than that write and some newer.
const TORN_READS_MAX: usize = 4;

/// Takes over the storage from another process that may still have it open, by fencing that
/// process off.
pub(crate) async fn take_over(storage: &mut dyn Storage, store: StoreId) -> Result<(), OpenError> {
    let mut torn_reads = 0;
    for _ in 0..FENCE_ATTEMPTS_MAX {
        let commits = match read_until(storage, store, JOURNAL_END).await {
            Ok(commits) => commits,
            Err(OpenError::Damaged { .. }) if torn_reads < TORN_READS_MAX => {
                torn_reads += 1;
                continue;
            }
            Err(error) => return Err(error),
        };
        // The fencing transaction occupies the key of the next commit. The other process uses
        // that key as the guard of its next transaction, which therefore fails.
        let fence = Arc::new(commits.fencing_transaction());
        match storage.write(Arc::clone(&fence)).await {
            // The guard also passes if the other process has written that commit and truncated it.
            Ok(()) if read_until(storage, store, STATE_END).await?.begins_after(&fence) => {}
            Ok(()) => return Ok(()),
            // Either the other process has written in the meantime, or the connection broke and
            // this fence may exist already. Read again and fence again; a second fence does no
            // harm.
            Err(StorageError::Superseded | StorageError::Disconnected { .. }) => {}
            Err(error) => return Err(OpenError::Unreachable(error)),
        }
    }
    Err(OpenError::Unreachable(StorageError::Superseded))
}

async fn read_until(storage: &mut dyn Storage, store: StoreId, end: &'static [u8]) -> Result<DiskReader, OpenError> {
    let mut reading = DiskReader::new(store, Sizes::default());
    let mut records = Records::new(storage, None, end);
    while let Some((key, record)) = records.next(storage).await? {
        reading.push(&key, &record)?;
    }
    Ok(reading)
}

#[cfg(test)]
mod tests {
    use std::{sync::Mutex, vec};

    use futures::{FutureExt as _, executor::block_on};
    use gossipstore_core::disk::Transaction;

    use super::*;
    use crate::{
        status::StorageKind,
        storage::{MemoryStorage, Pending, Record, StorageReader},
    };

    /// A storage that returns another list of records at each complete read, one record at a time.
    /// The last list is repeated. Written transactions are recorded.
    #[derive(Debug)]
    struct Changing {
        readings: vec::IntoIter<Vec<Record>>,
        current: Vec<Record>,
        written: Arc<Mutex<Vec<Transaction>>>,
    }

    impl Storage for Changing {
        fn kind(&self) -> StorageKind {
            StorageKind::Memory
        }

        fn read(&mut self, after: Option<&[u8]>, end: &[u8]) -> Pending<Result<Vec<Record>, StorageError>> {
            if after.is_none()
                && let Some(next) = self.readings.next()
            {
                self.current = next;
            }
            let is_next = |(key, _): &&Record| after.is_none_or(|after| key[..] > *after) && key[..] < *end;
            let next = self.current.iter().find(is_next).cloned();
            std::future::ready(Ok(next.into_iter().collect())).boxed()
        }

        fn write(&mut self, transaction: Arc<Transaction>) -> Pending<Result<(), StorageError>> {
            self.written.lock().unwrap().push((*transaction).clone());
            std::future::ready(Ok(())).boxed()
        }

        fn reader(&self) -> Box<dyn StorageReader> {
            MemoryStorage::default().reader()
        }
    }

    /// Takes over a storage that returns these lists of records. Returns the result and the
    /// transactions that were written.
    fn take_over_changing(readings: Vec<Vec<Record>>) -> (Result<(), OpenError>, Vec<Transaction>) {
        let written = Arc::default();
        let mut storage = Changing {
            readings: readings.into_iter(),
            current: Vec::new(),
            written: Arc::clone(&written),
        };
        let result = block_on(take_over(&mut storage, StoreId::from_name("list")));
        let written = std::mem::take(&mut *written.lock().unwrap());
        (result, written)
    }

    /// Returns the records that a transaction creates in an empty storage.
    fn records(transaction: &Transaction) -> Vec<Record> {
        let put = |(key, change): (&Vec<u8>, &Option<Vec<u8>>)| Some((key.clone(), change.clone()?));
        transaction.changes.iter().filter_map(put).collect()
    }

    #[test]
    fn repeats_an_inconsistent_read_when_taking_over_a_storage() {
        let (result, written) = take_over_changing(vec![Vec::new()]);
        assert_eq!((result, written.len()), (Ok(()), 1));
        let complete = records(&written[0]);
        // Another process took over the empty storage between the reads of the first and the second
        // record. Its commit is visible, but not the record before it.
        let torn = complete[1..].to_vec();
        let (result, written) = take_over_changing(vec![torn.clone(), complete.clone()]);
        assert_eq!((result, written.len()), (Ok(()), 1));
        assert_ne!(
            records(&written[0]),
            complete,
            "the fence has the next number after the other process's"
        );
        // If the records stay inconsistent, they are damaged.
        let (result, written) = take_over_changing(vec![torn]);
        assert!(matches!(result, Err(OpenError::Damaged { .. })), "{result:?}");
        assert_eq!(written, []);
    }
}
