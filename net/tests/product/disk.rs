//! A disk that can be full, or stall.

use std::{
    collections::BTreeMap,
    future::{pending, ready},
    sync::{Arc, Mutex},
};

use gossipstore_core::disk::{CHECKSUM_BYTES, PAGE_KIND, Sizes, Transaction};
use gossipstore_net::{
    StorageKind,
    storage::{MemoryStorage, Pending, Record, Storage, StorageError, StorageReader},
};

/// The first byte of the keys of commits.
const COMMIT_KIND: u8 = 1;

/// Clones share their records and their quota.
#[derive(Clone, Debug, Default)]
pub struct Disk {
    records: MemoryStorage,
    usage: Arc<Mutex<Usage>>,
}

#[derive(Debug, Default)]
struct Usage {
    lengths: BTreeMap<Vec<u8>, usize>,
    quota: Option<usize>,
    is_stalled: bool,
    /// All bytes that were ever written, if they are kept.
    history: Option<Vec<u8>>,
    /// Those of the device, if its journal is to be checked after each transaction.
    sizes: Option<Sizes>,
}

impl Disk {
    /// Leaves room for so many more bytes, or with `None` for any number.
    pub fn set_room(&self, room: Option<usize>) {
        let mut usage = self.usage.lock().unwrap();
        usage.quota = room.map(|room| room + usage.lengths.values().sum::<usize>());
    }

    /// While it is stalled, a write never ends.
    pub fn set_stalled(&self, is_stalled: bool) {
        self.usage.lock().unwrap().is_stalled = is_stalled;
    }

    /// Makes each transaction check the bound of the journal. The records must not be encrypted.
    pub fn check_journal(&self, sizes: Sizes) {
        self.usage.lock().unwrap().sizes = Some(sizes);
    }

    /// Returns the bytes of all records that were written since the last call.
    pub fn take_history(&self) -> Vec<u8> {
        self.usage
            .lock()
            .unwrap()
            .history
            .replace(Vec::new())
            .unwrap_or_default()
    }

    pub fn has_quota(&self) -> bool {
        self.usage.lock().unwrap().quota.is_some()
    }
}

impl Storage for Disk {
    fn kind(&self) -> StorageKind {
        StorageKind::File
    }

    fn read(&mut self, after: Option<&[u8]>, end: &[u8]) -> Pending<Result<Vec<Record>, StorageError>> {
        self.records.read(after, end)
    }

    fn write(&mut self, transaction: Arc<Transaction>) -> Pending<Result<(), StorageError>> {
        let mut usage = self.usage.lock().unwrap();
        if usage.is_stalled {
            return Box::pin(pending());
        }
        let mut lengths = usage.lengths.clone();
        for (key, record) in &transaction.changes {
            match record {
                Some(record) => lengths.insert(key.clone(), record.len()),
                None => lengths.remove(key),
            };
        }
        if usage.quota.is_some_and(|quota| lengths.values().sum::<usize>() > quota) {
            return Box::pin(ready(Err(StorageError::Full {
                used: None,
                quota: None,
            })));
        }
        if let Some(sizes) = usage.sizes {
            let bytes_of = |kind: u8| -> usize {
                let records = lengths.range(vec![kind]..vec![kind + 1]);
                records.map(|(_, length)| length - CHECKSUM_BYTES).sum()
            };
            let limit = sizes.journal_limit(bytes_of(PAGE_KIND));
            assert!(
                bytes_of(COMMIT_KIND) <= 2 * limit,
                "the journal exceeds twice {limit} bytes"
            );
        }
        usage.lengths = lengths;
        if let Some(history) = &mut usage.history {
            history.extend(transaction.changes.values().flatten().flatten());
        }
        self.records.write(transaction)
    }

    fn reader(&self) -> Box<dyn StorageReader> {
        self.records.reader()
    }
}
