//! Stores whose values do not all fit into memory.

use std::{
    future::ready,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures::FutureExt as _;
use gossipstore_core::{
    cache::Limits,
    causality::Value,
    disk::Transaction,
    replica::{FieldChange, FieldOperation, Operation, RowAction, Seen, WriteBatch},
    rows::{Query, RowKey, Selection},
};
use gossipstore_net::{
    Options, Read, StorageKind, StoreError, open_stored,
    storage::{MemoryStorage, Pending, Record, RedbStorage, Storage, StorageError, StorageReader},
};
use tokio::{sync::Notify, time::timeout};

use super::support::TestStore;

#[tokio::test]
async fn works_with_a_cache_smaller_than_the_data() {
    const CACHE_BYTES: u64 = 100_000;
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("store");
    let options = || {
        let cache = Limits::new(None, Some(CACHE_BYTES)).expect("the limit is valid");
        Options::new("kept").cache(cache)
    };
    let open = async || {
        let storage = RedbStorage::open(&path).expect("it opens");
        let (node, handle) = open_stored(options(), storage).await.expect("it opens");
        let node = tokio::spawn(node.run());
        TestStore { node, handle }
    };
    let value = |n: usize| (0..1_000 + n % 7 * 1_000).map(|at| (n + at) as u8).collect::<Vec<_>>();
    let store = open().await;
    for n in 0..400 {
        store.set(&format!("{n:03}"), &value(n)).await.expect("it is stored");
    }
    let resident = |store: &TestStore| store.handle.read(|replica| replica.store().resident_bytes());
    // Values that wait for a checkpoint count too. They may take up to a quarter of the cache.
    assert!(resident(&store) <= CACHE_BYTES, "{}", resident(&store));
    let file = store.handle.export().await.expect("all values are present");
    store.close().await;

    let store = open().await;
    for n in (0..400).rev() {
        assert_eq!(store.get(&format!("{n:03}")).await, Some(value(n)), "{n}");
    }
    assert!(resident(&store) <= CACHE_BYTES, "{}", resident(&store));
    assert_eq!(store.handle.export().await, Ok(file.clone()));
    store.close().await;

    let other = TestStore::new(MemoryStorage::default()).await.expect("it opens");
    other.handle.import(file.clone()).await.expect("an undamaged file");
    assert_eq!(other.get("399").await, Some(value(399)));
    other.close().await;
}

/// Sets the field `text` of a row to a long value, which consists of one byte.
fn set_text(id: &str, byte: u8) -> WriteBatch {
    let change = FieldChange {
        field: "text".into(),
        operation: FieldOperation::Set(text(byte)),
        default: None,
        base: None,
        seen: Seen::default(),
    };
    WriteBatch::atomic([Operation::Row(row(id), RowAction::Upsert(vec![change]))])
}

fn row(id: &str) -> RowKey {
    RowKey::new("rows", id).expect("the names are valid")
}

/// Returns a CBOR byte string of 65,535 equal bytes.
fn text(byte: u8) -> Value {
    [&[0x59, 0xff, 0xff][..], &[byte; 0xffff]].concat().into()
}

/// Opens a store that has the long values of the key "key" and the row "row" on the disk only.
async fn with_evicted_values(storage: impl Storage + Clone) -> TestStore {
    let cache = Limits::new(Some(1), None).expect("the limit is valid");
    let open = || TestStore::with(Options::new("kept").cache(cache), storage.clone());
    let store = open().await.expect("it opens");
    store.handle.write(set_text("row", 1)).await.expect("it is stored");
    for key in ["key", "other", "third"] {
        store.set(key, &[1; 100_000]).await.expect("it is stored");
    }
    store.close().await;
    let store = open().await.expect("it opens");
    store.get("third").await;
    store
}

#[tokio::test]
async fn a_write_keeps_a_value_that_arrives_while_it_reads_the_former_one() {
    let store = with_evicted_values(MemoryStorage::default()).await;
    let other = TestStore::new(MemoryStorage::default()).await.expect("it opens");
    other
        .handle
        .import(store.handle.export().await.expect("all values"))
        .await
        .expect("a valid file");
    other.handle.write(set_text("row", 2)).await.expect("it is stored");
    store.get("third").await;

    let mut batch = set_text("row", 3);
    let values = store.handle.load_for(&mut batch).expect("the value is evicted");
    batch.values.extend(values.await.expect("the value can be read"));
    store
        .handle
        .import(other.handle.export().await.expect("all values"))
        .await
        .expect("a valid file");
    store.handle.submit(batch, None).1.await.expect("it is stored");
    let key = "\0rows\0row\0text";
    assert_eq!(store.handle.read(|replica| replica.store().siblings(key).count()), 2);
}

/// A storage where reading single records fails a number of times.
#[derive(Clone, Debug, Default)]
struct Unreadable {
    inner: MemoryStorage,
    failures: Arc<AtomicUsize>,
    /// Notified at each transaction.
    written: Arc<Notify>,
}

impl Storage for Unreadable {
    fn kind(&self) -> StorageKind {
        self.inner.kind()
    }

    fn read(&mut self, after: Option<&[u8]>, end: &[u8]) -> Pending<Result<Vec<Record>, StorageError>> {
        self.inner.read(after, end)
    }

    fn write(&mut self, transaction: Arc<Transaction>) -> Pending<Result<(), StorageError>> {
        self.written.notify_waiters();
        self.inner.write(transaction)
    }

    fn reader(&self) -> Box<dyn StorageReader> {
        Box::new(self.clone())
    }
}

impl StorageReader for Unreadable {
    fn last(&self, upto: &[u8]) -> Pending<Result<Option<Record>, StorageError>> {
        let decrement = |remaining: usize| remaining.checked_sub(1);
        match self.failures.try_update(Ordering::SeqCst, Ordering::SeqCst, decrement) {
            Ok(_) => Box::pin(ready(Err(broken()))),
            Err(_) => self.inner.last(upto),
        }
    }
}

fn broken() -> StorageError {
    let reason = "it cannot be read".into();
    StorageError::Failed { reason }
}

/// Values that wait for a checkpoint are durable but stay in memory. Failed reads for a checkpoint
/// are retried automatically.
#[tokio::test]
async fn retries_a_checkpoint_whose_pages_could_not_be_read() {
    const CACHE_BYTES: u64 = 100_000;
    let storage = Unreadable::default();
    let Unreadable { failures, written, .. } = storage.clone();
    let cache = Limits::new(None, Some(CACHE_BYTES)).expect("the limit is valid");
    let store = TestStore::with(Options::new("kept").cache(cache), storage).await;
    let store = store.expect("it opens");
    for n in 0..300 {
        store
            .set(&format!("{n:03}"), &[n as u8; 1_000])
            .await
            .expect("it is stored");
    }
    let resident = || store.handle.read(|replica| replica.store().resident_bytes());
    assert!(resident() <= CACHE_BYTES, "{}", resident());
    failures.store(3, Ordering::SeqCst);
    assert_eq!(
        store.handle.get("000").await,
        Err(StoreError::Unreadable {
            reason: broken().to_string()
        })
    );
    // The other values of the same pages are not in memory, so the checkpoint has to read them.
    for n in (0..300).step_by(3) {
        store.set(&format!("{n:03}"), &[7; 1_500]).await.expect("it is stored");
    }
    loop {
        let next = written.notified();
        if failures.load(Ordering::SeqCst) == 0 && resident() <= CACHE_BYTES {
            break;
        }
        let next = timeout(Duration::from_secs(20), next).await;
        assert!(next.is_ok(), "{} bytes stay in memory", resident());
    }
    assert_eq!(store.get("000").await, Some(vec![7; 1_500]));
    assert_eq!(store.get("001").await, Some(vec![1; 1_000]));
    store.close().await;
}

#[tokio::test]
async fn a_write_keeps_the_values_that_are_evicted_while_it_waits() {
    let store = with_evicted_values(MemoryStorage::default()).await;
    let page = store.handle.query(Query::all("rows")).resolve().await;
    page.expect("it can be read").expect("it has arrived");
    let mut batch = WriteBatch {
        is_undoable: true,
        ..set_text("row", 2)
    };
    assert!(store.handle.load_for(&mut batch).is_none());
    store.get("third").await;
    let executed = store.handle.submit(batch, None).0.await.expect("it is executed");
    let undo = Operation::Undo(Vec::from_iter(executed.outcome.undo_record));
    store
        .handle
        .write(WriteBatch::atomic([undo]))
        .await
        .expect("the former value is known");
}

/// A browser polls a new future in the task that made it. So without a yield before it, the second
/// step of a scan would block the page together with the first.
#[tokio::test]
async fn a_query_yields_between_the_first_two_steps_of_its_scan() {
    let store = TestStore::new(MemoryStorage::default()).await.expect("it opens");
    // The fewest rows that need a second step need no third one.
    for count in (1..100).map(|thousands| 1_000 * thousands) {
        let empty = |n: usize| Operation::Row(row(&n.to_string()), RowAction::Upsert(Vec::new()));
        let batch = WriteBatch::atomic((count - 1_000..count).map(empty));
        store.handle.write(batch).await.expect("it is stored");
        let query = Query {
            selection: Selection::Count,
            // Another query has no tallies yet.
            limit: count,
            ..Query::all("rows")
        };
        if let Read::Later(mut page) = store.handle.query(query) {
            assert!((&mut page).now_or_never().is_none(), "the query has not yielded");
            let (page, _) = page.await.expect("it can be read").expect("it has arrived");
            assert_eq!(page.count, count);
            return;
        }
    }
    panic!("no scan has needed a second step");
}
