//! Encryption at rest: a storage that seals each record of another one.
//!
//! The key of a page contains a key of the application. So a page is stored under a
//! [label](super::labels), and has its real key inside:
//!
//! ```text
//! page = length of its key (4), key, record
//! ```
//!
//! Opening a store reads all pages before it writes one, which yields their labels. Until then, the
//! page of a key is found by [a search](super::labels::Search).

use std::{
    future::ready,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use gossipstore_core::{
    disk::{PAGE_KIND, RecordCipher, Transaction},
    membership::Secret,
};

use super::{
    Pending, Record, Storage, StorageError, StorageReader,
    labels::{Labels, Search},
};
use crate::{runtime::environment::Environment, status::StorageKind};

/// A storage whose records are encrypted. The number and the sizes of the records stay visible, and
/// so do the keys of all records except pages. Each record is authenticated alone, with its stored
/// key. So this layer does not detect that a record was deleted or replaced by an older version.
#[derive(Debug)]
pub struct SealedStorage {
    inner: Box<dyn Storage>,
    sealer: Arc<Sealer>,
}

#[derive(Debug)]
struct SealedReader {
    inner: Arc<dyn StorageReader>,
    sealer: Arc<Sealer>,
}

#[derive(Debug)]
struct Sealer {
    cipher: RecordCipher,
    labels: Mutex<Labels>,
    /// Held by a search, and awaited by the load. Otherwise each probe would wait for a slice of
    /// the load.
    turn: futures::lock::Mutex<()>,
}

impl SealedStorage {
    /// Wraps the storage of the store with this name, if there is a key.
    pub fn wrap(inner: Box<dyn Storage>, key: Option<&Secret>, store: &str) -> Box<dyn Storage> {
        let Some(key) = key else { return inner };
        let sealer = Arc::new(Sealer {
            cipher: RecordCipher::new(key, store),
            labels: Mutex::default(),
            turn: futures::lock::Mutex::default(),
        });
        Box::new(Self { inner, sealer })
    }
}

impl Storage for SealedStorage {
    fn kind(&self) -> StorageKind {
        self.inner.kind()
    }

    fn read(&mut self, after: Option<&[u8]>, end: &[u8]) -> Pending<Result<Vec<Record>, StorageError>> {
        if after.is_none() {
            // Another process may have changed the pages since the last reading.
            *self.sealer.labels() = Labels::default();
        }
        let label = after.and_then(|key| self.sealer.labels().get(key).cloned());
        let (read, sealer) = (
            self.inner.read(label.as_deref().or(after), end),
            Arc::clone(&self.sealer),
        );
        Box::pin(async move {
            let open = |(stored_key, sealed): Record| {
                let (key, record) = sealer.open(&stored_key, sealed);
                if key != stored_key {
                    sealer.labels().insert(key.clone(), stored_key);
                }
                (key, record)
            };
            let records = read.await?;
            drop(sealer.turn.lock().await);
            Ok(records.into_iter().map(open).collect())
        })
    }

    fn write(&mut self, transaction: Arc<Transaction>) -> Pending<Result<(), StorageError>> {
        let sealed = match self.sealer.seal(&transaction) {
            Ok(sealed) => sealed,
            Err(error) => return Box::pin(ready(Err(error))),
        };
        let (written, sealer) = (self.inner.write(Arc::new(sealed)), Arc::clone(&self.sealer));
        Box::pin(async move {
            // Forget the labels of deleted pages only after success. A retry must use the same
            // labels, or it would not delete the stored records.
            written.await?;
            let deleted = transaction.changes.iter().filter(|(_, record)| record.is_none());
            deleted.for_each(|(key, _)| sealer.labels().remove(key));
            Ok(())
        })
    }

    fn reader(&self) -> Box<dyn StorageReader> {
        Box::new(SealedReader {
            inner: self.inner.reader().into(),
            sealer: Arc::clone(&self.sealer),
        })
    }

    fn lost(&mut self) -> Pending<StorageError> {
        self.inner.lost()
    }
}

impl StorageReader for SealedReader {
    fn last(&self, upto: &[u8]) -> Pending<Result<Option<Record>, StorageError>> {
        let mut read = self.inner.last(&self.sealer.stored_bound(upto));
        let (inner, sealer, upto) = (Arc::clone(&self.inner), Arc::clone(&self.sealer), upto.to_vec());
        Box::pin(async move {
            // Further searches run beside the first, and do not hold up the load any longer.
            let _turn = sealer.turn.try_lock();
            let mut search = Search::default();
            let mut found = None;
            loop {
                let opened = read.await?.map(|(label, sealed)| (sealer.open(&label, sealed), label));
                let next = match opened {
                    // The page is damaged, and its key is unknown. The caller reports that.
                    Some((damaged, label)) if is_page(&label) && damaged.1.is_empty() => return Ok(Some(damaged)),
                    Some(((key, _), label)) if key > upto => search.on_beyond(&label),
                    opened => {
                        found = opened.map(|(record, _)| record);
                        search.on_within()
                    }
                };
                match next {
                    Some(bound) => read = inner.last(&bound),
                    None => return Ok(found),
                }
            }
        })
    }

    fn read_ahead(&self, first: &[u8], upto: &[u8], count: usize) -> Pending<Result<Vec<Record>, StorageError>> {
        let [first, upto] = [first, upto].map(|key| self.sealer.stored_bound(key));
        self.open_all(self.inner.read_ahead(&first, &upto, count))
    }

    /// The order of pages is not known until all are loaded.
    fn read_range(
        &self,
        first: &[u8],
        upto: &[u8],
        count: usize,
    ) -> Option<Pending<Result<Vec<Record>, StorageError>>> {
        (!is_page(first)).then_some(())?;
        Some(self.open_all(self.inner.read_range(first, upto, count)?))
    }
}

impl SealedReader {
    fn open_all(&self, read: Pending<Result<Vec<Record>, StorageError>>) -> Pending<Result<Vec<Record>, StorageError>> {
        let sealer = Arc::clone(&self.sealer);
        Box::pin(async move {
            let records = read.await?.into_iter();
            Ok(records.map(|(label, sealed)| sealer.open(&label, sealed)).collect())
        })
    }
}

impl Sealer {
    /// Translates `upto`, the inclusive end of a range of real keys, into a stored key. For a page
    /// key, this is the label of the last page at or before it. If no known page follows `upto`,
    /// it is the end of all pages instead. That is exact once all pages are known. Until then, a
    /// read may return a page after `upto`, and `last` goes on with a search.
    fn stored_bound(&self, upto: &[u8]) -> Vec<u8> {
        match self.labels().around(upto) {
            _ if !is_page(upto) => upto.into(),
            [before, Some(_)] => before.cloned().unwrap_or(vec![PAGE_KIND]),
            // Pages that are not read yet may lie on both sides of `upto`.
            [_, None] => vec![PAGE_KIND + 1],
        }
    }

    fn seal(&self, transaction: &Transaction) -> Result<Transaction, StorageError> {
        let mut sealed = Transaction {
            guard: transaction.guard.clone(),
            ..Transaction::default()
        };
        let (mut labels, environment) = (self.labels(), Environment::default());
        for (key, record) in &transaction.changes {
            let stored_key = if is_page(key) { labels.assign(key) } else { key.clone() };
            let head = match is_page(key) {
                true => [&(key.len() as u32).to_be_bytes()[..], key].concat(),
                false => Vec::new(),
            };
            let seal = |record: &Vec<u8>| {
                let nonce = environment.random_bytes().map_err(|error| StorageError::Failed {
                    reason: error.to_string(),
                })?;
                Ok(self.cipher.seal(&stored_key, &[&head, record], nonce))
            };
            let record = record.as_ref().map(seal).transpose()?;
            sealed.changes.insert(stored_key, record);
        }
        Ok(sealed)
    }

    /// A record that cannot be decrypted becomes empty, so that its reader reports the damage.
    fn open(&self, stored_key: &[u8], sealed: Vec<u8>) -> Record {
        let mut record = self.cipher.open(stored_key, sealed).unwrap_or_default();
        let length = record.first_chunk().map(|length| u32::from_be_bytes(*length) as usize);
        match length.filter(|length| is_page(stored_key) && *length <= record.len() - 4) {
            Some(length) => (record.drain(..4 + length).skip(4).collect(), record),
            None => (stored_key.into(), record),
        }
    }

    fn labels(&self) -> MutexGuard<'_, Labels> {
        self.labels.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn is_page(key: &[u8]) -> bool {
    key.first() == Some(&PAGE_KIND)
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;
    use gossipstore_core::{ordered::OrderedMap, sim::Random};

    use super::*;
    use crate::storage::MemoryStorage;

    const CANARY: &[u8] = b"canary";

    fn wrap(storage: &MemoryStorage, key: u8) -> Box<dyn Storage> {
        SealedStorage::wrap(Box::new(storage.clone()), Some(&Secret::new([key; 32])), "list")
    }

    fn read_all(storage: &mut dyn Storage) -> Vec<Record> {
        let mut all: Vec<Record> = Vec::new();
        loop {
            let next = block_on(storage.read(all.last().map(|(key, _)| &key[..]), &[u8::MAX])).unwrap();
            if next.is_empty() {
                return all;
            }
            all.extend(next);
        }
    }

    fn last_of(model: &OrderedMap<Vec<u8>, Vec<u8>>, upto: &[u8]) -> Option<Record> {
        let last = model.range(..=upto.to_vec()).next_back();
        last.map(|(key, record)| (key.clone(), record.clone()))
    }

    fn random_key(random: &mut Random) -> Vec<u8> {
        let [number, ..] = random.bytes();
        match random.pick(&[1, PAGE_KIND, PAGE_KIND, PAGE_KIND, 4]) {
            PAGE_KIND => [&[PAGE_KIND, number][..], CANARY].concat(),
            kind => vec![kind, number],
        }
    }

    #[test]
    fn reads_like_a_plain_storage_and_stores_no_canary() {
        let (mut random, mut plain, mut model) = (Random::new(7), MemoryStorage::default(), OrderedMap::new());
        for _ in 0..20 {
            let mut sealed = wrap(&plain, 1);
            // No label is known before the pages are read.
            for _ in 0..50 {
                let upto = random_key(&mut random);
                assert_eq!(block_on(sealed.reader().last(&upto)), Ok(last_of(&model, &upto)));
            }
            assert_eq!(read_all(&mut *sealed), Vec::from_iter(model.clone()));
            for _ in 0..10 {
                let mut transaction = Transaction::default();
                for _ in 0..5 {
                    let record = CANARY.repeat(random.pick(&[1, 9, 5_000]));
                    let record = random.pick(&[true, true, false]).then_some(record);
                    transaction.changes.insert(random_key(&mut random), record);
                }
                transaction.clone().apply(&mut model);
                block_on(sealed.write(Arc::new(transaction))).unwrap();
                let upto = random_key(&mut random);
                assert_eq!(block_on(sealed.reader().last(&upto)), Ok(last_of(&model, &upto)));
            }
        }
        for (key, record) in read_all(&mut plain) {
            assert!(
                ![key, record]
                    .concat()
                    .windows(CANARY.len())
                    .any(|bytes| bytes == CANARY)
            );
        }
    }

    #[test]
    fn shows_nothing_to_another_key() {
        let plain = MemoryStorage::default();
        let changes = [1, 2].map(|number| (vec![PAGE_KIND, number], Some(CANARY.to_vec())));
        let transaction = Transaction {
            changes: changes.into(),
            guard: None,
        };
        block_on(wrap(&plain, 1).write(Arc::new(transaction))).unwrap();
        assert!(
            read_all(&mut *wrap(&plain, 2))
                .iter()
                .all(|(_, record)| record.is_empty())
        );
    }
}
