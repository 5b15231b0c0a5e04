//! Reads backups, and replays them into the store or into an empty replica.

use std::iter;

use gossipstore_core::{
    cache::Limits,
    id::Peer,
    ordered::OrderedSet,
    pack::{Backup, BackupError, Import},
    replica::{Command, Config, Event, Input, Key, Output, Repair, Replica},
    rows::RowKey,
    sync::SessionError,
};

use crate::{
    error::{ImportError, StoreError},
    replica::SharedReplica,
    runtime::yield_now::YieldNow,
};

/// Verifies and decodes a file.
pub(crate) async fn read(file: Vec<u8>) -> Result<Backup, ImportError> {
    let mut yield_now = YieldNow::default();
    let mut import = Import::new(file).map_err(ImportError::File)?;
    loop {
        match import.step().map_err(ImportError::File)? {
            Some(backup) => return Ok(backup),
            None => yield_now.wait().await,
        }
    }
}

/// Returns a replica in memory that has only the events of a backup.
pub(crate) async fn load(backup: Backup, store: &SharedReplica) -> Result<Replica, ImportError> {
    let seed = store
        .environment()
        .random_bytes()
        .map_err(|error| ImportError::System {
            reason: error.to_string(),
        })?;
    let config = Config {
        values: Limits::NONE,
        ..Config::new(backup.store, seed)
    };
    let now = store.now();
    let mut replica = Replica::new(config, now);
    let mut yield_now = YieldNow::default();
    let replay = backup.replay.into();
    replica.handle(Input::Replay { peer: Peer(0), replay }, now);
    loop {
        let result = iter::from_fn(|| replica.poll_output()).find_map(|output| match output {
            Output::Emit(Event::Replayed { result, .. }) => Some(result),
            _ => None,
        });
        if let Some(result) = result {
            return result.map(|_| replica).map_err(to_import_error);
        }
        yield_now.wait().await;
        replica.handle(Input::Tick, now);
    }
}

/// Takes the values from a backup that the store misses. It reads those that should be on the disk,
/// because only a read finds a loss. Resolves to their plain keys and rows when they are durable.
pub(crate) async fn repair(backup: &Replica, store: &SharedReplica) -> Result<OrderedSet<Key>, StoreError> {
    let (mut repair, mut repaired) = (Repair::default(), OrderedSet::new());
    let mut yield_now = YieldNow::default();
    while let Some((refs, mut values)) = store.read(|replica| repair.next_values(replica, backup)) {
        for (value_ref, stored) in store.load(refs).await? {
            if stored.is_some() {
                values.remove(&value_ref.dot);
            } else {
                repaired.insert(RowKey::of(&value_ref.key).map_or(value_ref.key, |row| row.head().clone()));
            }
        }
        if !values.is_empty() {
            let values = values.into_iter().collect();
            store.try_feed(Input::Repair { values })?;
            // The input waits for its turn behind a long merge.
            store
                .until_stored(|replica| !replica.has_work() && replica.is_durable())
                .await?;
        }
        yield_now.wait().await;
    }
    Ok(repaired)
}

/// Merges a backup into the store's replica. Resolves when the result is durable.
pub(crate) async fn merge(backup: Backup, store: &SharedReplica) -> Result<(), ImportError> {
    let before = store.read(|replica| replica.vector().clone());
    if store.replay(backup.replay, None).await?.map_err(to_import_error)? {
        // Only own events count as pending, and nobody else may have those of the file.
        store.lock().on_imported(&before);
        let joined = store.command(Command::Join, None).await;
        store.lock().on_joined();
        joined?;
    }
    Ok(store.until_stored(Replica::is_durable).await?)
}

fn to_import_error(error: SessionError) -> ImportError {
    match error {
        SessionError::TooManyAuthors | SessionError::TooManyTips => StoreError::MergeFailed.into(),
        _ => ImportError::File(BackupError::Damaged),
    }
}
