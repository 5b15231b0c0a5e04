//! Opening a store on a storage that holds data, and closing it.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use gossipstore_core::disk::{BODIES_END, PAGES_END, Transaction};
use gossipstore_net::{
    Invitation, InviteOptions, OpenError, Options, RevokeOptions, StorageKind, StoreError,
    storage::{MemoryStorage, Pending, Record, RedbStorage, Storage, StorageError, StorageReader, contract},
};

use super::support::{TestStore, put};

#[tokio::test]
async fn memory_storage_fulfils_the_contract() {
    let storage = MemoryStorage::default();
    contract::check(async || storage.clone()).await;
}

#[tokio::test]
async fn file_storage_fulfils_the_contract() {
    let folder = tempfile::tempdir().expect("a folder");
    contract::check(async || RedbStorage::open(folder.path().join("store")).expect("it opens")).await;
}

#[tokio::test]
async fn refuses_a_file_that_is_already_open_or_not_a_storage() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("store");
    let storage = RedbStorage::open(&path).expect("it opens");
    assert!(RedbStorage::open(&path).is_err_and(|error| error.to_string().contains("store")));
    drop(storage);
    assert!(RedbStorage::open(&path).is_ok());
    assert!(RedbStorage::open(folder.path()).is_err());
}

#[tokio::test]
async fn writes_are_present_when_the_store_is_opened_again() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("store");
    for round in 0..3_u8 {
        let store = TestStore::new(RedbStorage::open(&path).expect("it opens"))
            .await
            .expect("it opens");
        assert_eq!(store.handle.status().storage.kind, StorageKind::File);
        if round > 0 {
            assert_eq!(store.get("key").await, Some(vec![round - 1]));
            assert_eq!(store.get("large").await.map(|value| value.len()), Some(100_000));
            assert_eq!(store.handle.read(|replica| replica.len()), 502);
            assert!(store.handle.status().storage.used_bytes > 100_000);
        }
        let many = (0..500).map(|n| put(&format!("many/{n}"), &[round]));
        let (one, two, three) = tokio::join!(
            store.handle.transact(vec![put("key", &[round])]),
            store.handle.transact(vec![put("large", &vec![round; 100_000])]),
            store.handle.transact(many.collect()),
        );
        assert_eq!((one, two, three), (Ok(()), Ok(()), Ok(())));
        if round == 1 {
            store.kill().await;
        } else {
            store.close().await;
        }
    }
}

#[tokio::test]
async fn closing_saves_writes_that_were_not_awaited() {
    let storage = MemoryStorage::default();
    let store = TestStore::new(storage.clone()).await.expect("it opens");
    for n in 0..100_u8 {
        drop(store.handle.transact(vec![put(&format!("{n}"), &[n])]));
    }
    // Enough data that preparing the transaction takes several turns.
    let long = (0..1_000).map(|n| put(&format!("long {n}"), &[7; 8_000]));
    drop(store.handle.transact(long.collect()));
    store.close().await;
    let reopened = TestStore::new(storage).await.expect("it opens");
    assert_eq!(reopened.handle.read(|replica| replica.len()), 1_100);
}

#[tokio::test]
async fn opens_a_joined_store_again_by_its_name() {
    let ann = TestStore::new(MemoryStorage::default()).await.expect("it opens");
    let text = ann
        .handle
        .members()
        .invite(Default::default())
        .await
        .expect("the name is short");
    let invitation = Invitation::decode(&text).expect("the invitation is valid");
    let storage = MemoryStorage::default();
    let ben = TestStore::with(Options::join(invitation.clone()), storage.clone())
        .await
        .expect("it opens");
    assert_eq!(ben.handle.store(), ann.handle.store());
    ben.close().await;
    let reopened = TestStore::new(storage.clone()).await.expect("it opens");
    assert_eq!(reopened.handle.store(), ann.handle.store());
    reopened.close().await;

    let other = TestStore::new(MemoryStorage::default()).await.expect("it opens");
    assert_ne!(other.handle.store(), ann.handle.store());
    let text = other
        .handle
        .members()
        .invite(Default::default())
        .await
        .expect("the name is short");
    let invitation = Invitation::decode(&text).expect("the invitation is valid");
    let refused = TestStore::with(Options::join(invitation), storage).await;
    let name = "kept".to_owned();
    assert_eq!(refused.map(|_| ()).unwrap_err(), OpenError::NameTaken { name });
}

#[tokio::test]
async fn reports_damaged_data_without_changing_it() {
    let mut storage = MemoryStorage::default();
    let store = TestStore::new(storage.clone()).await.expect("it opens");
    store.set("key", b"value").await.expect("it is written");
    store.close().await;
    let records = storage.read(None, &[u8::MAX]).await.expect("it is read");
    let (key, mut record) = records.last().expect("there is a record").clone();
    record[0] ^= 1;
    let changes = [(key, Some(record))].into();
    storage
        .write(Arc::new(Transaction { changes, guard: None }))
        .await
        .expect("it is written");
    let damaged = storage.read(None, &[u8::MAX]).await.expect("it is read");
    let error = TestStore::new(storage.clone())
        .await
        .map(|_| ())
        .expect_err("the damage is reported");
    assert!(
        matches!(&error, OpenError::Damaged { reason } if reason.contains("damaged")),
        "{error}"
    );
    assert_eq!(storage.read(None, &[u8::MAX]).await, Ok(damaged));
}

/// A storage that counts the bytes of its reads, and lets something happen before its first write.
struct Observed {
    inner: MemoryStorage,
    bytes_read: Arc<AtomicUsize>,
    before_write: Option<Pending<()>>,
}

impl std::fmt::Debug for Observed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.inner.fmt(f)
    }
}

impl Storage for Observed {
    fn kind(&self) -> StorageKind {
        StorageKind::File
    }

    fn read(&mut self, after: Option<&[u8]>, end: &[u8]) -> Pending<Result<Vec<Record>, StorageError>> {
        let (read, bytes_read) = (self.inner.read(after, end), Arc::clone(&self.bytes_read));
        Box::pin(async move {
            let records = read.await?;
            bytes_read.fetch_add(records.iter().map(|(_, record)| record.len()).sum(), Ordering::SeqCst);
            Ok(records)
        })
    }

    fn write(&mut self, transaction: Arc<Transaction>) -> Pending<Result<(), StorageError>> {
        let (mut inner, before) = (self.inner.clone(), self.before_write.take());
        Box::pin(async move {
            futures::future::OptionFuture::from(before).await;
            inner.write(transaction).await
        })
    }

    fn reader(&self) -> Box<dyn StorageReader> {
        self.inner.reader()
    }
}

#[tokio::test]
async fn an_opening_reads_no_large_value_and_a_damaged_one_costs_only_itself() {
    let mut storage = MemoryStorage::default();
    let store = TestStore::new(storage.clone()).await.expect("it opens");
    for key in ["first", "second"] {
        store.set(key, &[7; 100_000]).await.expect("it is written");
    }
    store.close().await;
    let bodies = storage.read(Some(PAGES_END), BODIES_END).await.expect("it is read");
    let (key, mut record) = bodies[0].clone();
    record[9] ^= 1;
    let changes = [(key, Some(record))].into();
    let damaged = storage.write(Arc::new(Transaction { changes, guard: None }));
    damaged.await.expect("it is written");

    let bytes_read = Arc::default();
    let observed = Observed {
        inner: storage,
        bytes_read: Arc::clone(&bytes_read),
        before_write: None,
    };
    let store = TestStore::with(Options::new("kept").takes_over(true), observed)
        .await
        .expect("it opens");
    assert!(bytes_read.load(Ordering::SeqCst) < 10_000, "{bytes_read:?}");
    assert!(matches!(
        store.handle.get("first").await,
        Err(StoreError::ValueLost { .. })
    ));
    assert_eq!(store.get("second").await, Some(vec![7; 100_000]));
}

#[tokio::test]
async fn a_takeover_keeps_a_change_of_members_from_just_before_its_fence() {
    let storage = MemoryStorage::default();
    let former = TestStore::new(storage.clone()).await.expect("it opens");
    let members = former.handle.members();
    members.invite(InviteOptions::default()).await.expect("it invites");
    let id = members.list().invitations[0].id.clone();
    let observed = Observed {
        inner: storage,
        bytes_read: Arc::default(),
        before_write: Some(Box::pin(async move {
            members.revoke(&id, RevokeOptions::default()).await.expect("it revokes");
        })),
    };
    let next = TestStore::with(Options::new("kept").takes_over(true), observed)
        .await
        .expect("it opens");
    assert_eq!(next.handle.members().list().invitations, []);
}
