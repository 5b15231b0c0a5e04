//! Losing the connection to a storage loses no acknowledged write, and only stored writes are
//! acknowledged. The connection breaks before, during and after a transaction, and then returns or
//! not.

use std::{
    future::ready,
    sync::{Arc, Mutex},
};

use futures::channel::oneshot;
use gossipstore_core::{disk::Transaction, replica::CommandError};
use gossipstore_net::{
    NodeEvent, OpenError, Options, StorageKind, StoreError,
    storage::{MemoryStorage, Pending, Record, Storage, StorageError, StorageReader, contract},
};

use super::support::TestStore;

/// When the connection breaks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum BreakPoint {
    /// Before the next transaction is applied.
    BeforeWrite,
    /// After the next transaction was applied, but before the result is reported.
    AfterWrite,
}

#[derive(Debug, Default)]
struct Connection {
    is_connected: bool,
    /// Whether connecting again fails.
    is_dead: bool,
    next: Option<BreakPoint>,
    loss_sender: Option<oneshot::Sender<StorageError>>,
}

/// A storage behind a connection that can break.
#[derive(Clone, Debug, Default)]
struct Remote {
    inner: MemoryStorage,
    state: Arc<Mutex<Connection>>,
}

fn disconnected() -> StorageError {
    let reason = "the line is dead".into();
    StorageError::Disconnected { reason }
}

impl Remote {
    /// Makes the connection break once.
    fn break_at(&self, point: BreakPoint) {
        self.state.lock().unwrap().next = Some(point);
    }

    /// Breaks the connection, and sets whether connecting again fails.
    fn set_dead(&self, is_dead: bool) {
        let state = &mut *self.state.lock().unwrap();
        (state.is_dead, state.is_connected) = (is_dead, false);
    }

    /// Reports the lost connection while no operation is running, as browsers do.
    fn report_loss(&self) {
        let loss_sender = self
            .state
            .lock()
            .unwrap()
            .loss_sender
            .take()
            .expect("the store waits for this");
        loss_sender.send(disconnected()).expect("the store waits for this");
    }

    fn connect(&self) -> Result<(), StorageError> {
        let state = &mut *self.state.lock().unwrap();
        if state.is_dead {
            return Err(disconnected());
        }
        state.is_connected = true;
        Ok(())
    }
}

impl Storage for Remote {
    fn kind(&self) -> StorageKind {
        StorageKind::File
    }

    fn read(&mut self, after: Option<&[u8]>, end: &[u8]) -> Pending<Result<Vec<Record>, StorageError>> {
        match self.connect() {
            Ok(()) => self.inner.read(after, end),
            Err(error) => Box::pin(ready(Err(error))),
        }
    }

    fn write(&mut self, transaction: Arc<Transaction>) -> Pending<Result<(), StorageError>> {
        let state = &mut *self.state.lock().unwrap();
        let break_point = state.next.take();
        if !state.is_connected || break_point == Some(BreakPoint::BeforeWrite) {
            state.is_connected = false;
            return Box::pin(ready(Err(disconnected())));
        }
        let written = self.inner.write(transaction);
        if break_point.is_none() {
            return written;
        }
        state.is_connected = false;
        Box::pin(async move { written.await.and(Err(disconnected())) })
    }

    fn reader(&self) -> Box<dyn StorageReader> {
        Box::new(self.clone())
    }

    fn lost(&mut self) -> Pending<StorageError> {
        let (loss_sender, loss_receiver) = oneshot::channel();
        self.state.lock().unwrap().loss_sender = Some(loss_sender);
        Box::pin(async move { loss_receiver.await.expect("the sender is not dropped") })
    }
}

impl StorageReader for Remote {
    fn last(&self, upto: &[u8]) -> Pending<Result<Option<Record>, StorageError>> {
        match self.connect() {
            Ok(()) => self.inner.last(upto),
            Err(error) => Box::pin(ready(Err(error))),
        }
    }
}

impl TestStore {
    fn problem(&self) -> Option<String> {
        self.handle.status().storage.problem
    }

    /// Waits until the status reports a storage problem, or none.
    async fn until_problem(&self, expected: bool) {
        let mut events = self.handle.events();
        while self.problem().is_some() != expected {
            events.next().await.expect("the store is open");
        }
    }
}

/// Returns the stored entries in the order of their keys.
async fn stored(storage: &Remote) -> Vec<(String, u8)> {
    let reopened = TestStore::new(storage.inner.clone()).await.expect("it opens");
    let keys = reopened.handle.read(|replica| {
        let all = Default::default();
        let items = replica.scan(&all);
        items.map(|item| item.key.to_owned()).collect::<Vec<_>>()
    });
    let mut entries = Vec::new();
    for key in keys {
        let value = reopened
            .handle
            .get(&key)
            .await
            .expect("the value can be read")
            .expect("the key has a value");
        entries.push((key.to_string(), value[0]));
    }
    reopened.kill().await;
    entries
}

fn entries(entries: &[(&str, u8)]) -> Vec<(String, u8)> {
    entries.iter().map(|(key, value)| ((*key).to_owned(), *value)).collect()
}

#[tokio::test]
async fn fulfils_the_contract_for_lost_connections() {
    let storage = Remote::default();
    contract::check_connection(storage.clone(), || storage.set_dead(false)).await;
}

#[tokio::test]
async fn acknowledged_writes_survive_a_connection_lost_at_any_moment() {
    for point in [BreakPoint::BeforeWrite, BreakPoint::AfterWrite] {
        let storage = Remote::default();
        let store = TestStore::new(storage.clone()).await.expect("it opens");
        let mut events = store.handle.events();
        for n in 0..4 {
            storage.break_at(point);
            let value = &[n];
            // Several writes wait for one transaction, and the next is prepared in the meantime.
            let written = futures::join!(store.set("a", value), store.set("b", value), store.set("c", value));
            assert_eq!(written, (Ok(()), Ok(()), Ok(())), "{point:?}");
            assert_eq!(store.problem(), None);
        }
        store.kill().await;
        while let Ok(event) = events.next().await {
            assert!(!matches!(event, NodeEvent::StorageFailed(_)), "{point:?}: {event:?}");
        }
        assert_eq!(
            stored(&storage).await,
            entries(&[("a", 3), ("b", 3), ("c", 3)]),
            "{point:?}"
        );
    }
}

#[tokio::test]
async fn acknowledges_no_write_while_the_storage_is_unreachable() {
    for point in [BreakPoint::BeforeWrite, BreakPoint::AfterWrite] {
        let storage = Remote::default();
        let store = TestStore::new(storage.clone()).await.expect("it opens");
        assert_eq!(store.set("before", &[1]).await, Ok(()));
        storage.break_at(point);
        storage.state.lock().unwrap().is_dead = true;
        let written = store.set("within", &[1]).await;
        assert!(
            matches!(&written, Err(StoreError::Command(CommandError::NotDurable(failure))) if failure.reason.contains("dead")),
            "{written:?}"
        );
        for n in 0..3 {
            let refused = store.set("later", &[n]).await;
            assert!(
                matches!(refused, Err(StoreError::Command(CommandError::StorageFails(_)))),
                "{refused:?}"
            );
        }
        assert_eq!(
            store.handle.status().storage.kind,
            StorageKind::File,
            "the store does not fall back to memory"
        );
        storage.set_dead(false);
        store.until_problem(false).await;
        assert_eq!(store.set("after", &[1]).await, Ok(()));
        store.kill().await;
        assert_eq!(
            stored(&storage).await,
            entries(&[("after", 1), ("before", 1), ("within", 1)]),
            "{point:?}"
        );
    }
}

#[tokio::test]
async fn reports_a_connection_lost_while_idle_and_connects_again() {
    let storage = Remote::default();
    let store = TestStore::new(storage.clone()).await.expect("it opens");
    storage.set_dead(true);
    storage.report_loss();
    store.until_problem(true).await;
    let refused = store.set("a", &[1]).await;
    assert!(
        matches!(refused, Err(StoreError::Command(CommandError::StorageFails(_)))),
        "{refused:?}"
    );
    storage.set_dead(false);
    store.until_problem(false).await;
    assert_eq!(store.set("a", &[2]).await, Ok(()));
    store.kill().await;
    assert_eq!(stored(&storage).await, entries(&[("a", 2)]));
}

#[tokio::test]
async fn a_takeover_during_a_lost_connection_is_final() {
    for point in [BreakPoint::BeforeWrite, BreakPoint::AfterWrite] {
        let storage = Remote::default();
        let store = TestStore::new(storage.clone()).await.expect("it opens");
        assert_eq!(store.set("a", &[1]).await, Ok(()));
        storage.break_at(point);
        storage.state.lock().unwrap().is_dead = true;
        store.set("a", &[2]).await.expect_err("the write is not durable");
        let taking_over = Options::new("kept").takes_over(true);
        let second = TestStore::with(taking_over, storage.inner.clone())
            .await
            .expect("it opens");
        assert_eq!(second.set("b", &[3]).await, Ok(()));
        storage.set_dead(false);
        // The first store learns of the takeover when it retries.
        store.node.await.expect("the node does not panic");
        assert_eq!(second.set("b", &[4]).await, Ok(()));
        second.kill().await;
        let a = if point == BreakPoint::AfterWrite { 2 } else { 1 };
        assert_eq!(stored(&storage).await, entries(&[("a", a), ("b", 4)]), "{point:?}");
    }
}

#[tokio::test]
async fn opens_a_store_although_the_connection_breaks() {
    for point in [BreakPoint::BeforeWrite, BreakPoint::AfterWrite] {
        for taking_over in [false, true] {
            let storage = Remote::default();
            storage.break_at(point);
            let options = Options::new("kept").takes_over(taking_over);
            let store = TestStore::with(options, storage.clone()).await.expect("it opens");
            assert_eq!(store.set("a", &[1]).await, Ok(()));
            store.kill().await;
            assert_eq!(stored(&storage).await, entries(&[("a", 1)]));
        }
    }
}

#[tokio::test]
async fn distinguishes_an_unreachable_storage_from_a_damaged_one() {
    let storage = Remote::default();
    storage.set_dead(true);
    let refused = TestStore::new(storage).await.map(|_| ()).unwrap_err();
    assert_eq!(refused, OpenError::Unreachable(disconnected()));
    assert!(!refused.to_string().contains("delete"), "{refused}");
}
