//! Importing a replica from a file: it is merged through an ordinary session, as with a peer, but
//! inside this process.

use std::{collections::VecDeque, iter, time::Duration};

use futures::future::select;
use gossipstore_core::{
    cache::Limits,
    disk::{DiskError, DiskReader, Import, Sizes, SnapshotError},
    id::{Peer, StoreId},
    replica::{Command, Config, Input, Opener, Output, Replica, Scan},
    time::Timestamp,
};

use crate::{
    error::{ImportError, StoreError},
    replica::SharedReplica,
    runtime::yield_now::YieldNow,
    storage::{loading, loading::ENTRIES_PER_TURN},
};

/// How long neither replica may send anything before the import is aborted.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// The replica that is imported. It acts as a peer of the store's replica.
struct ImportPeer {
    replica: Replica,
    /// The number by which each replica identifies the other.
    peer: Peer,
    /// The frames that it has to send.
    frames: VecDeque<Vec<u8>>,
}

/// How many bytes of a file are checked or loaded before yielding: some milliseconds of work, even
/// in a slow browser.
const READ_BYTES_PER_TURN: usize = 512 * 1024;

/// Loads the replica in an exported file, to merge it into `store`. It never writes.
/// Also returns the store that it comes from.
pub(crate) async fn read(file: Vec<u8>, store: &SharedReplica) -> Result<(Replica, StoreId), ImportError> {
    let mut yield_now = YieldNow::default();
    let mut import = Import::new(file).map_err(ImportError::File)?;
    while !import.check(READ_BYTES_PER_TURN).map_err(ImportError::File)? {
        yield_now.wait().await;
    }
    let (id, records) = import.records().map_err(ImportError::File)?;
    let seed = store
        .environment()
        .random_bytes()
        .map_err(|error| ImportError::System {
            reason: error.to_string(),
        })?;
    // The values are in memory only, so none may be evicted.
    let config = Config {
        values: Limits::NONE,
        ..Config::new(store.read(Replica::id), seed)
    };
    let mut opening = Opener::new(config, store.now(), DiskReader::new(id, Sizes::default()));
    let (mut entries, mut bytes) = (0, 0);
    for (key, record) in records {
        entries += opening.push(key, record).map_err(ImportError::Replica)?;
        bytes += record.len();
        if entries >= ENTRIES_PER_TURN || bytes >= READ_BYTES_PER_TURN {
            (entries, bytes) = (0, 0);
            yield_now.wait().await;
        }
    }
    let opened = loading::finish(opening).await.map_err(ImportError::Replica)?;
    let opened = opened.ok_or(ImportError::Replica(DiskError::StateMissing.into()))?;
    let all = Scan::default();
    // A valid export contains every value.
    let mut entries = opened.replica.store().entries(&all);
    if entries.any(|entry| entry.value.loaded().is_none()) {
        return Err(ImportError::File(SnapshotError::Damaged));
    }
    drop(entries);
    Ok((opened.replica, id))
}

/// Merges another replica into the store's replica. Resolves when the result is durable.
pub(crate) async fn merge(store: &SharedReplica, replica: Replica) -> Result<(), StoreError> {
    let has_new_events = !store.read(|own| own.vector().dominates(replica.vector()));
    let peer = store.begin_import(None)?;
    let frames = VecDeque::new();
    let merged = ImportPeer { replica, peer, frames }.merge_into(store).await;
    store.end_import(peer);
    merged?;
    if has_new_events {
        // Only own events count as pending, and nobody else may have those of the file.
        store.command(Command::Join, None).await?;
    }
    store.until_stored(Replica::is_durable).await
}

impl ImportPeer {
    async fn merge_into(&mut self, store: &SharedReplica) -> Result<(), StoreError> {
        let mut yield_now = YieldNow::default();
        let mut progressed_at = store.now();
        self.feed(Input::writer_up(self.peer), progressed_at);
        // The import is complete once the store has applied every event of the file.
        let vector = self.replica.vector().clone();
        let is_merged = || store.read(|replica| replica.vector().dominates(&vector));
        while !is_merged() {
            let now = store.now();
            let mut has_progressed = false;
            while let Some(frame) = self.frames.pop_front() {
                has_progressed = true;
                let peer = self.peer;
                store.feed_import(Input::Received { peer, frame });
            }
            store.feed_import(Input::Drained { peer: self.peer });
            let input = store.next_input();
            if store.has_refused(self.peer) {
                return Err(StoreError::MergeFailed);
            }
            for frame in store.import_frames(self.peer)? {
                has_progressed = true;
                self.feed(Input::Received { peer: self.peer, frame }, now);
            }
            self.feed(Input::Drained { peer: self.peer }, now);
            if self.replica.poll_timeout().is_some_and(|at| at <= now) {
                self.feed(Input::Tick, now);
            }
            if has_progressed || !self.frames.is_empty() || self.replica.has_work() {
                progressed_at = now;
                yield_now.wait().await;
            } else if now > progressed_at + STALL_TIMEOUT {
                return Err(StoreError::MergeFailed);
            } else if !is_merged() {
                // A merge or a write is in progress, or a replica waits for its timer.
                let timeout = self
                    .replica
                    .poll_timeout()
                    .map(|at| Duration::from_millis(at.0.saturating_sub(now.0).max(1)));
                select(input, store.sleep(timeout.unwrap_or(STALL_TIMEOUT).min(STALL_TIMEOUT))).await;
            }
        }
        Ok(())
    }

    fn feed(&mut self, input: Input, now: Timestamp) {
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            self.replica.handle(input, now);
            for output in iter::from_fn(|| self.replica.poll_output()) {
                match output {
                    Output::Send { frame, .. } => self.frames.push_back(frame),
                    // This replica is dropped after the import, so nothing has to be stored.
                    Output::Persist { id, .. } => inputs.push_back(Input::Persisted { id }),
                    // No value is ever loaded, because all are in memory.
                    Output::Load { .. } | Output::Broadcast { .. } | Output::Emit(_) | Output::Reply { .. } => {}
                }
            }
        }
    }
}
