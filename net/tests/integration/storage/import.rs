//! Exporting a store to a file, and importing the file.

use gossipstore_core::replica::{Key, Write};
use gossipstore_net::{ImportError, Options, open_stored, storage::MemoryStorage};

use super::support::{TestStore, put};

#[tokio::test]
async fn merges_an_imported_file_with_existing_data() {
    let one = TestStore::new(MemoryStorage::default()).await.expect("it opens");
    let many = (0..5_000).map(|n| put(&format!("many/{n}"), &[7; 40]));
    one.handle.transact(many.collect()).await.expect("it is stored");
    one.set("large", &[9; 100_000]).await.expect("it is stored");
    one.set("both", b"one").await.expect("it is stored");
    one.set("deleted later", b"1").await.expect("it is stored");
    let file = one.handle.export().await.expect("all values are present");
    let gone = Write::Delete {
        key: Key::from("deleted later"),
        context: None,
    };
    one.handle.transact(vec![gone]).await.expect("it is stored");
    one.handle.import(file.clone()).await.expect("its own file");
    assert_eq!(one.get("deleted later").await, None, "a deleted key stays deleted");

    // Import into a store with another name and its own storage.
    let storage = MemoryStorage::default();
    let (node, handle) = open_stored(Options::new("another"), storage.clone())
        .await
        .expect("it opens");
    let other = TestStore {
        node: tokio::spawn(node.run()),
        handle,
    };
    other.set("both", b"other").await.expect("it is stored");
    let (first, second) = (other.handle.import(file.clone()), other.handle.import(file.clone()));
    let (first, second) = futures::join!(first, second);
    assert_eq!((first, second), (Ok(()), Ok(())));
    other.kill().await;
    let (_, handle) = open_stored(Options::new("another"), storage).await.expect("it opens");
    handle.read(|replica| {
        assert_eq!(replica.len(), 5_003);
        assert_eq!(replica.get("large").map(|value| value.len()), Some(100_000));
        assert_eq!(replica.siblings("both").values.len(), 2);
        assert!(replica.get("deleted later").is_some());
    });

    let refused = one.handle.import(file[1..].to_vec()).await;
    assert!(matches!(refused, Err(ImportError::File(_))), "{refused:?}");
    one.close().await;
}

#[tokio::test]
async fn export_and_import_let_other_tasks_run() {
    let store = TestStore::new(MemoryStorage::default()).await.expect("it opens");
    let many = (0..300).map(|n| put(&format!("{n}"), &[n as u8; 50_000]));
    store.handle.transact(many.collect()).await.expect("it is stored");
    let turns_until = async |done: &mut (dyn Future<Output = ()> + Unpin)| {
        let mut turns = 0;
        while futures::poll!(&mut *done).is_pending() {
            turns += 1;
            tokio::task::yield_now().await;
        }
        turns
    };
    let mut file = Vec::new();
    let mut exported = Box::pin(async { file = store.handle.export().await.expect("all values are present") });
    let turns = turns_until(&mut exported).await;
    drop(exported);
    assert!(turns >= 50, "15 MB took {turns} turns to export");
    let mut imported = Box::pin(async { store.handle.import(file).await.expect("its own file") });
    let turns = turns_until(&mut imported).await;
    assert!(turns >= 50, "15 MB took {turns} turns to import");
    drop(imported);
    store.close().await;
}
