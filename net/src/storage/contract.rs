//! The contract of [`Storage`] as a test suite, which every implementation has to pass.

use std::sync::Arc;

use gossipstore_core::{disk::Transaction, ordered::OrderedMap};

use super::{READ_BYTES, Record, Storage, StorageError};

/// Tests an empty storage. `open` opens it; the storage that the previous call returned is dropped
/// by then.
///
/// # Panics
/// Panics if the storage breaks the contract. The message names the broken rule.
pub async fn check<S: Storage>(mut open: impl AsyncFnMut() -> S) {
    let mut storage = open().await;
    let mut model = OrderedMap::new();
    assert_matches_model(&mut storage, &model, "a new storage is empty").await;

    // Keys may hold any bytes, and records are returned in byte order of their keys.
    let keys: [&[u8]; 8] = [b"a", b"\0", b"a\0", b"ab", b"\xff\xff", b"\xff", &[7; 1_100], b"b"];
    let first = keys.map(|key| (key.to_vec(), Some(key.repeat(3))));
    write(&mut storage, &mut model, first).await;
    assert_matches_model(&mut storage, &model, "written records can be read").await;
    drop(storage);
    let mut storage = open().await;
    assert_matches_model(&mut storage, &model, "records survive closing and opening").await;

    let changes = [
        (b"a".to_vec(), Some(Vec::new())),
        (b"ab".to_vec(), None),
        (b"never there".to_vec(), None),
        (b"new".to_vec(), Some(vec![0, 1, 255])),
    ];
    write(&mut storage, &mut model, changes).await;
    assert_matches_model(&mut storage, &model, "records can be replaced, deleted and empty").await;

    let between = storage.read(Some(b"a"), b"b").await.expect("records can be read");
    let keys: Vec<_> = between.iter().map(|(key, _)| &key[..]).collect();
    assert_eq!(keys, [b"a\0"], "a read leaves out both of its bounds");

    let reader = storage.reader();
    for upto in [
        &b""[..],
        b"\0",
        b"a",
        b"aa",
        b"new",
        b"newer",
        &[7; 1_100],
        b"\xff\xff\xff",
    ] {
        let expected = model.range(..=upto.to_vec()).next_back();
        let expected = expected.map(|(key, record)| (key.clone(), record.clone()));
        assert_eq!(
            reader.last(upto).await,
            Ok(expected),
            "the last record at or before {upto:?}"
        );
        let last = reader.last(upto).await.expect("records can be read");
        let following = model.iter().filter(|(key, _)| key[..] > *upto && key[..] <= b"new"[..]);
        let following = following.take(2).map(|(key, record)| (key.clone(), record.clone()));
        let expected: Vec<Record> = last.iter().cloned().chain(following).collect();
        let read = reader.read_ahead(upto, b"new", 2).await.expect("records can be read");
        assert!(read == expected || read == Vec::from_iter(last), "ahead of {upto:?}");
    }
    drop(reader);

    // One transaction with more records than one read returns, and a record larger than that limit.
    let many = (0..300_u32).map(|n| (n.to_be_bytes().to_vec(), Some(vec![n as u8; 10_000])));
    let large = (vec![255; 3], Some(vec![9; 3 * READ_BYTES]));
    write(&mut storage, &mut model, many.chain([large])).await;
    let longest = assert_matches_model(&mut storage, &model, "many records are read in several parts").await;
    assert!(longest < 2 * READ_BYTES, "one read returned {longest} bytes");
    write(
        &mut storage,
        &mut model,
        (0..300_u32).map(|n| (n.to_be_bytes().to_vec(), None)),
    )
    .await;
    drop(storage);
    let mut storage = open().await;
    assert_matches_model(&mut storage, &model, "deleted records stay deleted").await;
    write(&mut storage, &mut model, []).await;
    assert_matches_model(&mut storage, &model, "an empty transaction changes nothing").await;

    // Guard keys that the transaction itself writes, deletes or does not touch, and one that exists
    // before.
    write(&mut storage, &mut model, [(b"stands".to_vec(), Some(vec![3]))]).await;
    for (guard, is_fenced) in [
        ("guard", false),
        ("a", false),
        ("never", false),
        ("guard", true),
        ("c", true),
        ("stands", true),
    ] {
        let changes = [
            (b"guard".to_vec(), Some(vec![1])),
            (b"a".to_vec(), None),
            (b"c".to_vec(), Some(vec![2])),
        ];
        // The long records before, between and after the others may force the storage to write in
        // parts.
        let long = (*b"Abdx").map(|kind| (0..10_u8).map(move |n| (vec![kind, n], Some(vec![n; 40_000]))));
        let transaction = Transaction {
            changes: changes.into_iter().chain(long.into_iter().flatten()).collect(),
            guard: Some(guard.into()),
        };
        assert_eq!(transaction.clone().apply(&mut model), !is_fenced);
        let expected = if is_fenced {
            Err(StorageError::Superseded)
        } else {
            Ok(())
        };
        assert_eq!(
            storage.write(Arc::new(transaction)).await,
            expected,
            "the guard {guard:?}"
        );
        assert_matches_model(&mut storage, &model, "a transaction is atomic").await;
    }
}

/// Tests how an empty storage recovers when `disconnect` breaks its connection: no data is lost,
/// and the next read connects again.
///
/// # Panics
/// Panics like [`check`].
pub async fn check_connection<S: Storage>(mut storage: S, mut disconnect: impl FnMut()) {
    let (mut model, reader) = (OrderedMap::new(), storage.reader());
    assert_matches_model(&mut storage, &model, "a new storage is empty").await;
    write(&mut storage, &mut model, [(vec![1], Some(vec![1]))]).await;
    disconnect();
    assert_matches_model(&mut storage, &model, "reading connects again").await;
    write(&mut storage, &mut model, [(vec![2], Some(vec![2]))]).await;
    disconnect();
    let last = reader.last(&[9]).await;
    assert_eq!(last, Ok(Some((vec![2], vec![2]))), "an earlier reader still works");

    // The connection breaks before a transaction and during one, with short and long transactions.
    for (n, bytes) in [(3, 10), (4, 3 * READ_BYTES)] {
        for is_during_write in [false, true] {
            assert_matches_model(&mut storage, &model, "reading connects again").await;
            let changes = (0..4).map(|part| (vec![n, part, is_during_write.into()], Some(vec![n; bytes])));
            let transaction = Arc::new(Transaction {
                changes: changes.collect(),
                guard: Some(vec![n, 0, is_during_write.into()]),
            });
            let written = if is_during_write {
                let written = storage.write(Arc::clone(&transaction));
                disconnect();
                written.await
            } else {
                disconnect();
                storage.write(Arc::clone(&transaction)).await
            };
            let last = storage.reader().last(&[n, 9]).await.expect("a reader connects again");
            let is_done = last.is_some_and(|(key, _)| key == [n, 3, is_during_write.into()]);
            match written {
                Ok(()) => assert!(is_done, "a transaction reported as applied was applied"),
                Err(StorageError::Disconnected { .. }) => {}
                Err(error) => panic!("a lost connection must be reported as `Disconnected`, not as: {error}"),
            }
            if !is_done {
                assert_eq!(
                    storage.write(Arc::clone(&transaction)).await,
                    Ok(()),
                    "the transaction can be repeated"
                );
            }
            Transaction::clone(&transaction).apply(&mut model);
        }
    }
    assert_matches_model(&mut storage, &model, "a transaction is atomic").await;
}

async fn write(
    storage: &mut impl Storage,
    model: &mut OrderedMap<Vec<u8>, Vec<u8>>,
    changes: impl IntoIterator<Item = (Vec<u8>, Option<Vec<u8>>)>,
) {
    let changes: OrderedMap<_, _> = changes.into_iter().collect();
    for (key, change) in changes.clone() {
        match change {
            Some(record) => model.insert(key, record),
            None => model.remove(&key),
        };
    }
    let written = storage.write(Arc::new(Transaction { changes, guard: None })).await;
    assert_eq!(written, Ok(()), "a transaction is applied");
}

/// Checks that the storage holds the records of the model. Returns the bytes of the longest read
/// without its last record.
async fn assert_matches_model(storage: &mut impl Storage, model: &OrderedMap<Vec<u8>, Vec<u8>>, rule: &str) -> usize {
    let (mut read, mut after, mut longest) = (Vec::<Record>::new(), None, 0);
    loop {
        let records = storage
            .read(after.as_deref(), &[u8::MAX; 4])
            .await
            .expect("records can be read");
        let Some((last, _)) = records.last() else { break };
        after = Some(last.clone());
        let bytes = records
            .iter()
            .rev()
            .skip(1)
            .map(|(key, record)| key.len() + record.len());
        longest = longest.max(bytes.sum());
        read.extend(records);
    }
    let expected: Vec<Record> = model
        .iter()
        .map(|(key, record)| (key.clone(), record.clone()))
        .collect();
    assert!(
        read == expected,
        "{rule}: found {} records, expected {}",
        read.len(),
        expected.len()
    );
    longest
}
