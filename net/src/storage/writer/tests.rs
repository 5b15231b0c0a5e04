use std::vec;

use futures::task::noop_waker;
use gossipstore_core::{
    disk::Sizes,
    id::StoreId,
    replica::{Command, CommandId, Config, Input, Output, Replica, Write},
};

use super::*;
use crate::{
    status::StorageKind,
    storage::{MemoryStorage, Record, StorageReader},
};

/// A storage whose writes give these results.
#[derive(Debug)]
struct Scripted(vec::IntoIter<Result<(), StorageError>>);

impl Storage for Scripted {
    fn kind(&self) -> StorageKind {
        StorageKind::Memory
    }

    fn read(&mut self, _: Option<&[u8]>, _: &[u8]) -> Pending<Result<Vec<Record>, StorageError>> {
        std::future::ready(Ok(Vec::new())).boxed()
    }

    fn write(&mut self, _: Arc<Transaction>) -> Pending<Result<(), StorageError>> {
        let result = self.0.next().expect("no further write is expected");
        std::future::ready(result).boxed()
    }

    fn reader(&self) -> Box<dyn StorageReader> {
        MemoryStorage::default().reader()
    }
}

const NOW: Timestamp = Timestamp(1_000_000);

struct Fixture {
    replica: Replica,
    writer: StorageWriter,
}

impl Fixture {
    /// Makes a replica on a storage whose writes give these results. Each key has a page of its
    /// own, and a checkpoint writes one page at a time.
    fn new<const N: usize>(results: [Result<(), StorageError>; N]) -> Self {
        let store = StoreId::from_name("list");
        let sizes = Sizes {
            page_entries: 1,
            checkpoint_bytes: 1,
            ..Sizes::default()
        };
        let storage = Box::new(Scripted(Vec::from(results).into_iter()));
        Self {
            replica: Replica::new(Config::new(store, [1; 32]), NOW),
            writer: StorageWriter::new(storage, StoragePlanner::new(store, sizes), Environment::default()),
        }
    }

    /// Writes a key and plans the next transaction.
    fn write(&mut self, key: &str, now: Timestamp) {
        let write = Write::Put {
            key: key.into(),
            value: [1].into(),
            context: None,
        };
        let id = CommandId(0);
        let command = Command::write([write]);
        self.replica.handle(Input::Command { id, command }, now);
        self.plan(now);
    }

    fn plan(&mut self, now: Timestamp) {
        let outputs = std::iter::from_fn(|| self.replica.poll_output());
        let batches = outputs.filter_map(|output| match output {
            Output::Persist { id, batch } => Some((id, batch)),
            _ => None,
        });
        let batches = batches.collect();
        assert!(self.writer.plan(batches, self.replica.store(), now));
    }

    fn poll(&mut self) -> Poll<StorageEvent> {
        self.writer.poll(&mut Context::from_waker(&noop_waker()), || NOW)
    }

    /// Polls until the current transaction has succeeded. Returns the last batch in it.
    fn written(&mut self) -> Option<BatchId> {
        match self.poll() {
            Poll::Ready(StorageEvent::Written { last, .. }) => last,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn runs_one_transaction_at_a_time_and_writes_a_checkpoint_when_idle() {
    let mut fixture = Fixture::new([(); 4].map(Ok));
    fixture.write("a", NOW);
    fixture.write("b", NOW);
    assert_eq!(fixture.writer.poll_timeout(), None);
    assert_eq!(
        fixture.written(),
        Some(BatchId(0)),
        "the second write waits for the first"
    );
    assert!(fixture.poll().is_pending());
    fixture.plan(NOW);
    assert_eq!(fixture.written(), Some(BatchId(1)));
    fixture.plan(NOW);
    assert!(fixture.writer.is_free(), "the store is not idle yet");
    // A checkpoint does not count as activity, so the next part of it can follow at once.
    for _ in 0..2 {
        assert_eq!(fixture.writer.poll_timeout(), Some(NOW + IDLE_AFTER));
        fixture.plan(NOW + IDLE_AFTER);
        assert_eq!(fixture.written(), None);
    }
    assert_eq!(fixture.writer.poll_timeout(), None);
}

#[test]
fn retries_a_failed_transaction_before_any_other() {
    let full = StorageError::Full {
        used: None,
        quota: None,
    };
    let mut fixture = Fixture::new([Err(full.clone()), Err(full.clone()), Ok(())]);
    fixture.write("a", NOW);
    assert_eq!(fixture.poll(), Poll::Ready(StorageEvent::Failed(full.clone())));
    assert_eq!(fixture.writer.poll_timeout(), Some(NOW + RETRY_DELAY));
    fixture.write("b", NOW);
    assert!(fixture.poll().is_pending());
    fixture.plan(NOW + RETRY_DELAY);
    assert_eq!(fixture.poll(), Poll::Ready(StorageEvent::Failed(full)));
    assert_eq!(fixture.writer.poll_timeout(), Some(NOW + 2 * RETRY_DELAY));
    fixture.plan(NOW + 2 * RETRY_DELAY);
    assert_eq!(
        fixture.written(),
        Some(BatchId(1)),
        "changes made in the meantime are added to the retry"
    );
}

#[test]
fn writes_nothing_after_a_permanent_failure() {
    let error = StorageError::Gone;
    let mut fixture = Fixture::new([Err(error.clone())]);
    fixture.write("a", NOW);
    assert_eq!(fixture.poll(), Poll::Ready(StorageEvent::Failed(error)));
    fixture.write("b", NOW + IDLE_AFTER);
    assert!(fixture.poll().is_pending());
    assert_eq!((fixture.writer.poll_timeout(), fixture.writer.is_free()), (None, false));
}
