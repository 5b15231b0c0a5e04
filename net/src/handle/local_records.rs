//! Numbered records that stay on this device: the texts for searches, and the log of marks.

use std::ops::Range;

use gossipstore_core::disk::{FileRecords, LocalKind};

use super::Handle;
use crate::{
    error::StoreError,
    storage::{Pending, StorageError},
};

/// About the most bytes of texts in one transaction, behind which a write may have to wait.
const TEXT_BYTES_AT_ONCE: usize = 512 * 1024;

impl Handle {
    /// Reads the undamaged records with some numbers, in order. A store in memory has none.
    ///
    /// # Errors
    /// Fails if the storage cannot be read, or cannot list its records.
    pub fn local_records(&self, kind: LocalKind, numbers: Range<u32>) -> Pending<Result<Vec<Vec<u8>>, StorageError>> {
        let [first, last] =
            [numbers.start, numbers.end.saturating_sub(1)].map(|n| FileRecords::list_key(&kind.name(n)));
        let reader = self.replica.with_disk(|disk, _| disk.reader());
        Box::pin(async move {
            let Some(reader) = reader else { return Ok(Vec::new()) };
            let reading = reader
                .read_range(&first, &last, numbers.len())
                .ok_or(StorageError::Failed {
                    reason: "this storage cannot list its records".into(),
                })?;
            let mut records = Vec::new();
            for (key, mut record) in reading.await? {
                let name = str::from_utf8(&key[1..]).ok().filter(|_| key >= first);
                if let Some(length) = name
                    .and_then(|name| FileRecords::read_list(name, &record))
                    .map(<[u8]>::len)
                {
                    record.truncate(length);
                    records.push(record);
                }
            }
            Ok(records)
        })
    }

    /// Replaces a record. Resolves when that is durable.
    ///
    /// # Errors
    /// Fails if the storage cannot be written.
    pub fn save_local_record(&self, kind: LocalKind, number: u32, bytes: Vec<u8>) -> Pending<Result<(), StoreError>> {
        self.replica
            .with_files(|files, _, now| files.write_lists(&mut [(kind.name(number), bytes)].into_iter(), now))
    }

    /// Stores some of the texts that have changed. `None` if none has.
    pub fn save_texts(&self) -> Option<Pending<Result<(), StoreError>>> {
        self.replica.with_files_and_replica(|files, replica, now| {
            let (mut buckets, mut bytes) = (Vec::new(), 0);
            while bytes < TEXT_BYTES_AT_ONCE
                && let Some((number, bucket)) = replica.search_texts().take_unsaved()
            {
                bytes += bucket.len();
                buckets.push((LocalKind::Texts.name(number), bucket));
            }
            (!buckets.is_empty()).then(|| files.write_lists(&mut buckets.into_iter(), now))
        })
    }
}
