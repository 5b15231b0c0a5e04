//! Storages that refuse writes, or lose their data while a store is open.

use std::{
    future::ready,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use futures::channel::oneshot;
use gossipstore_core::{disk::Transaction, replica::CommandError};
use gossipstore_net::{
    Ended, NodeEvent, OpenError, StorageKind, StoreError,
    storage::{MemoryStorage, Pending, Record, Storage, StorageError, StorageReader},
};

use super::support::TestStore;

/// How many transactions the first opening writes before the store is open: the membership record.
const MEMBERSHIP_WRITES: usize = 1;

/// A storage whose writes fail with this error after a number of successful ones.
#[derive(Clone, Debug)]
struct Failing {
    inner: MemoryStorage,
    remaining: Arc<AtomicUsize>,
    error: StorageError,
    /// Whether a write is applied before it fails, as with an error of the last `fsync`.
    fails_late: bool,
}

impl Failing {
    fn after(writes: usize, inner: MemoryStorage, error: StorageError) -> Self {
        let remaining = Arc::new(AtomicUsize::new(writes));
        Self {
            inner,
            remaining,
            error,
            fails_late: false,
        }
    }
}

impl Storage for Failing {
    fn kind(&self) -> StorageKind {
        self.inner.kind()
    }

    fn read(&mut self, after: Option<&[u8]>, end: &[u8]) -> Pending<Result<Vec<Record>, StorageError>> {
        self.inner.read(after, end)
    }

    fn write(&mut self, transaction: Arc<Transaction>) -> Pending<Result<(), StorageError>> {
        let decrement = |remaining: usize| remaining.checked_sub(1);
        match self.remaining.try_update(Ordering::SeqCst, Ordering::SeqCst, decrement) {
            Ok(_) => self.inner.write(transaction),
            Err(_) if self.fails_late => {
                let (written, error) = (self.inner.write(transaction), self.error.clone());
                Box::pin(async move { written.await.and(Err(error)) })
            }
            Err(_) => Box::pin(ready(Err(self.error.clone()))),
        }
    }

    fn reader(&self) -> Box<dyn StorageReader> {
        self.inner.reader()
    }
}

#[tokio::test]
async fn acknowledged_writes_survive_a_storage_that_fails_at_any_point() {
    for allowed in 0..12 {
        let inner = MemoryStorage::default();
        let full = StorageError::Full {
            used: Some(7),
            quota: Some(8),
        };
        let failing = Failing::after(MEMBERSHIP_WRITES + allowed, inner.clone(), full);
        let store = TestStore::new(failing).await.expect("it opens");
        let mut acknowledged = Vec::new();
        for n in 0..20_u8 {
            let key = format!("{n}");
            match store.set(&key, &[n; 2_000]).await {
                Ok(()) => acknowledged.push(key),
                Err(StoreError::Command(CommandError::NotDurable(failure))) => {
                    assert!(
                        failure.is_full && failure.reason.contains("7 of 8 bytes"),
                        "{failure:?}"
                    );
                    assert_eq!(
                        store.get(&key).await,
                        Some(vec![n; 2_000]),
                        "the write is visible anyway"
                    );
                }
                Err(StoreError::Command(CommandError::StorageFails(_))) => {
                    assert_eq!(store.get(&key).await, None, "nothing was changed");
                }
                Err(error) => panic!("{error}"),
            }
        }
        assert_eq!(
            acknowledged.len(),
            allowed.min(20),
            "each awaited write has its own transaction"
        );
        store.close().await;
        let reopened = TestStore::new(inner).await.expect("it opens");
        for key in &acknowledged {
            assert!(reopened.get(key).await.is_some(), "{key} of {allowed}");
        }
        assert_eq!(reopened.handle.read(|replica| replica.len()), acknowledged.len());
    }
}

#[tokio::test]
async fn refuses_to_open_a_store_on_a_full_storage() {
    let full = StorageError::Full {
        used: Some(7),
        quota: Some(8),
    };
    let inner = MemoryStorage::default();
    let refused = TestStore::new(Failing::after(0, inner.clone(), full.clone())).await;
    assert_eq!(refused.map(|_| ()).unwrap_err(), OpenError::StorageUnavailable(full));
    assert!(TestStore::new(inner).await.is_ok(), "the failed attempt leaves no data");
}

#[tokio::test]
async fn saves_pending_writes_when_a_full_storage_has_space_again() {
    let inner = MemoryStorage::default();
    let full = StorageError::Full {
        used: Some(7),
        quota: Some(8),
    };
    let failing = Failing::after(MEMBERSHIP_WRITES, inner.clone(), full);
    let remaining = Arc::clone(&failing.remaining);
    let store = TestStore::new(failing).await.expect("it opens");
    let mut events = store.handle.events();
    let written = store.set("a", b"1").await;
    assert!(
        matches!(written, Err(StoreError::Command(CommandError::NotDurable(_)))),
        "{written:?}"
    );
    let refused = store.set("b", b"2").await;
    assert!(
        matches!(refused, Err(StoreError::Command(CommandError::StorageFails(_)))),
        "{refused:?}"
    );
    assert!(
        store
            .handle
            .status()
            .storage
            .problem
            .is_some_and(|problem| problem.contains("7 of 8"))
    );
    loop {
        match events.next().await.expect("the store is open") {
            NodeEvent::StorageFailed(failure) => break assert!(failure.is_full),
            _ => continue,
        }
    }

    remaining.store(usize::MAX, Ordering::SeqCst);
    while store.handle.status().storage.problem.is_some() {
        events.next().await.expect("the store is open");
    }
    assert_eq!(store.set("b", b"2").await, Ok(()));
    store.kill().await;
    let reopened = TestStore::new(inner).await.expect("it opens");
    assert_eq!(
        (reopened.get("a").await, reopened.get("b").await),
        (Some(b"1".to_vec()), Some(b"2".to_vec()))
    );
}

#[tokio::test]
async fn goes_on_after_a_write_that_was_applied_in_spite_of_its_error() {
    let (used, quota, reason) = (None, None, "fdatasync has failed".into());
    for error in [StorageError::Failed { reason }, StorageError::Full { used, quota }] {
        let failing = Failing {
            fails_late: true,
            ..Failing::after(MEMBERSHIP_WRITES, MemoryStorage::default(), error)
        };
        let store = TestStore::new(failing).await.expect("it opens");
        for key in ["a", "b"] {
            assert_eq!(store.set(key, b"1").await, Ok(()));
        }
    }
}

/// A storage that reports the loss of its data on request.
#[derive(Debug)]
struct Wiped {
    inner: MemoryStorage,
    loss_receiver: Option<oneshot::Receiver<()>>,
}

impl Storage for Wiped {
    fn kind(&self) -> StorageKind {
        StorageKind::File
    }

    fn read(&mut self, after: Option<&[u8]>, end: &[u8]) -> Pending<Result<Vec<Record>, StorageError>> {
        self.inner.read(after, end)
    }

    fn write(&mut self, transaction: Arc<Transaction>) -> Pending<Result<(), StorageError>> {
        self.inner.write(transaction)
    }

    fn reader(&self) -> Box<dyn StorageReader> {
        self.inner.reader()
    }

    fn lost(&mut self) -> Pending<StorageError> {
        let loss_receiver = self.loss_receiver.take().expect("this is called once");
        Box::pin(async move {
            loss_receiver.await.expect("the sender is not dropped");
            StorageError::Gone
        })
    }
}

#[tokio::test]
async fn ends_when_the_storage_is_lost_while_idle() {
    let (loss_sender, loss_receiver) = oneshot::channel();
    let inner = MemoryStorage::default();
    let store = TestStore::new(Wiped {
        inner,
        loss_receiver: Some(loss_receiver),
    })
    .await
    .expect("it opens");
    store.set("a", b"1").await.expect("it is stored");
    let mut events = store.handle.events();
    loss_sender.send(()).expect("the store waits for this");
    while events.next().await.is_ok() {}
    assert_eq!(events.next().await, Err(Ended::StorageLost));
    assert_eq!(store.set("b", b"2").await, Err(Ended::StorageLost.into()));
}

#[tokio::test]
async fn acknowledges_no_write_after_losing_the_storage() {
    let failing = Failing::after(MEMBERSHIP_WRITES + 1, MemoryStorage::default(), StorageError::Gone);
    let store = TestStore::new(failing).await.expect("it opens");
    assert_eq!(store.set("a", b"1").await, Ok(()));
    for key in ["b", "c"] {
        assert_eq!(store.set(key, b"2").await, Err(Ended::StorageLost.into()));
    }
    store.node.await.expect("the node does not panic");
}
