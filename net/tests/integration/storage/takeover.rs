//! Another process takes over the storage of an open store.

use gossipstore_core::{
    replica::{Command, Key, RequestId, Write},
    store::ClientId,
};
use gossipstore_net::{Ended, Options, StoreError, storage::MemoryStorage};

use super::support::{TestStore, put};

#[tokio::test]
async fn executes_a_repeated_request_once_after_a_takeover() {
    let name = |n| RequestId { client: ClientId(1), n };
    let add = || {
        let (key, amount) = (Key::from("likes"), 1);
        Command::write([Write::Add { key, amount }])
    };
    let storage = MemoryStorage::default();
    let first = TestStore::new(storage.clone()).await.expect("it opens");
    first.handle.call(name(1), add()).await.expect("it is stored");
    let (second, third) = (first.handle.call(name(2), add()), first.handle.call(name(3), add()));
    first.handle.supersede();
    assert_eq!(
        (second.await, third.await),
        (
            Err(StoreError::Ended(Ended::Superseded)),
            Err(StoreError::Ended(Ended::Superseded))
        )
    );
    first.node.await.expect("the node does not panic");
    assert_eq!(
        first.handle.call(name(4), add()).await,
        Err(StoreError::Ended(Ended::Superseded))
    );

    let next = TestStore::new(storage).await.expect("the stored data can be read");
    for n in 1..=4 {
        next.handle.call(name(n), add()).await.expect("it is stored");
    }
    assert_eq!(next.get("likes").await.as_deref(), Some(&[4][..]));
    next.close().await;
}

#[tokio::test]
async fn a_takeover_by_another_process_ends_the_store() {
    let storage = MemoryStorage::default();
    let first = TestStore::new(storage.clone()).await.expect("it opens");
    first.set("a", b"1").await.expect("it is stored");
    let taking_over = || Options::new("kept").takes_over(true);
    let second = TestStore::with(taking_over(), storage.clone()).await.expect("it opens");
    assert_eq!(first.set("a", b"2").await, Err(StoreError::Ended(Ended::Superseded)));
    first.node.await.expect("the node does not panic");
    assert_eq!(
        first.handle.transact(vec![put("b", b"2")]).await,
        Err(StoreError::Ended(Ended::Superseded))
    );
    second.set("c", b"2").await.expect("it is stored");
    // Of two simultaneous takeovers, one succeeds.
    let (remaining, right) = futures::join!(
        TestStore::with(taking_over(), storage.clone()),
        TestStore::with(taking_over(), storage.clone())
    );
    let mut written = Vec::new();
    for store in [second, remaining.expect("it opens"), right.expect("it opens")] {
        assert_eq!(
            (store.get("a").await, store.get("c").await),
            (Some(b"1".to_vec()), Some(b"2".to_vec()))
        );
        written.push(store.set("d", b"3").await.is_ok());
    }
    assert_eq!(written.iter().filter(|written| **written).count(), 1, "{written:?}");
}
