//! An in-memory storage.

use std::{
    future::ready,
    ops::Bound,
    sync::{Arc, Mutex},
};

use gossipstore_core::{disk::Transaction, ordered::OrderedMap};

use super::{Pending, READ_BYTES, Record, Storage, StorageError, StorageReader};
use crate::status::StorageKind;

/// A storage in the memory of this process. Clones share their records, so that a store can be
/// closed and opened again.
#[derive(Clone, Debug, Default)]
pub struct MemoryStorage {
    records: Arc<Mutex<OrderedMap<Vec<u8>, Vec<u8>>>>,
}

impl Storage for MemoryStorage {
    fn kind(&self) -> StorageKind {
        StorageKind::Memory
    }

    fn read(&mut self, after: Option<&[u8]>, end: &[u8]) -> Pending<Result<Vec<Record>, StorageError>> {
        let records = self.records.lock().expect("no code panics while holding this lock");
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut bytes = 0;
        let next = records
            .range::<[u8]>((from, Bound::Excluded(end)))
            .take_while(|(key, record)| {
                let fits = bytes < READ_BYTES;
                bytes += key.len() + record.len();
                fits
            });
        let next = next.map(|(key, record)| (key.clone(), record.clone())).collect();
        Box::pin(ready(Ok(next)))
    }

    fn write(&mut self, transaction: Arc<Transaction>) -> Pending<Result<(), StorageError>> {
        let mut records = self.records.lock().expect("no code panics while holding this lock");
        let is_applied = Arc::unwrap_or_clone(transaction).apply(&mut records);
        Box::pin(ready(is_applied.then_some(()).ok_or(StorageError::Superseded)))
    }

    fn reader(&self) -> Box<dyn StorageReader> {
        Box::new(self.clone())
    }
}

impl StorageReader for MemoryStorage {
    fn read_range(
        &self,
        first: &[u8],
        upto: &[u8],
        count: usize,
    ) -> Option<Pending<Result<Vec<Record>, StorageError>>> {
        Some(super::read_range_of(self.clone(), first, upto, count))
    }

    fn last(&self, upto: &[u8]) -> Pending<Result<Option<Record>, StorageError>> {
        let records = self.records.lock().expect("no code panics while holding this lock");
        let last = records
            .range::<[u8]>((Bound::Unbounded, Bound::Included(upto)))
            .next_back();
        Box::pin(ready(Ok(last.map(|(key, record)| (key.clone(), record.clone())))))
    }
}
