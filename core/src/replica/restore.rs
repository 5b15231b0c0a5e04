//! Restore: makes a store read like a backup, by ordinary writes (PROTOCOL.md, "Restore").
//!
//! It walks both in key order and compares hashes, so only the difference is read or written.

use alloc::{sync::Arc, vec::Vec};

use super::{Operation, Replica, WriteBatch, write_batch::reads_same};
use crate::{
    causality::{Entry, Key, VersionVector},
    rows::{self, RowKey},
    store::{Scan, Store},
};

/// A slice ends after so many compared entries, or bytes of them. That takes some milliseconds.
const ENTRIES_PER_SLICE: usize = 2_000;
const BYTES_PER_SLICE: usize = 4 * 1024 * 1024;

/// A restore in progress.
#[derive(Debug)]
pub struct Restore {
    backup: Replica,
    keeps_new: bool,
    /// The events that were visible at the beginning. Later ones stay.
    seen: Arc<VersionVector>,
    /// The first key that is not compared yet.
    next: Key,
    restored: Restored,
}

/// How many plain keys and rows a restore has changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Restored {
    /// Those that it has put back.
    pub written: u64,
    /// Those that it has deleted, because the backup lacks them.
    pub deleted: u64,
}

impl Restore {
    /// Begins to restore a replica. `backup` must have all its values in memory. With `keeps_new`,
    /// keys and rows that it lacks stay.
    pub fn new(replica: &Replica, backup: Replica, keeps_new: bool) -> Self {
        Self {
            backup,
            keeps_new,
            seen: replica.snapshot(),
            next: Key::new(),
            restored: Restored::default(),
        }
    }

    /// Returns what the batches so far change.
    pub fn restored(&self) -> Restored {
        self.restored
    }

    /// Compares the next keys. Returns the batch that makes them equal, which may be empty, or
    /// `None` after the last key. A batch never splits a row.
    pub fn next_batch(&mut self, replica: &Replica) -> Option<WriteBatch> {
        let (store, mut operations) = (replica.store(), Vec::new());
        let (mut count, mut bytes) = (0, 0);
        while count < ENTRIES_PER_SLICE && bytes < BYTES_PER_SLICE {
            let scan = Scan {
                gte: Some(&self.next),
                ..Scan::default()
            };
            let firsts = [store, self.backup.store()].map(|store| store.entries(&scan).next().map(|entry| entry.key));
            let Some(first) = firsts.into_iter().flatten().min() else {
                break;
            };
            let row = RowKey::of(first);
            let unit = row.as_ref().map_or(first, RowKey::head).clone();
            let present = unit_of(store, &unit, row.as_ref());
            let mut wanted = unit_of(self.backup.store(), &unit, row.as_ref());
            wanted.retain(|entry| !store.is_expired(entry.expires));
            self.next = row.as_ref().map_or_else(|| [&unit, "\0"].concat(), RowKey::end).into();
            count += 1 + present.len() + wanted.len();
            bytes += rows::stored_size(&wanted);
            let exists = |entries: &[Entry]| entries.first().is_some_and(|entry| entry.key == unit);
            let is_kept = !exists(&wanted) && self.keeps_new;
            if is_kept || reads_same(&present, &wanted) {
                continue;
            }
            let is_seen = present.iter().all(|entry| self.seen.covers(&entry.dot));
            self.restored.written += u64::from(is_seen && exists(&wanted));
            self.restored.deleted += u64::from(is_seen && exists(&present) && !exists(&wanted));
            operations.push(Operation::Rewrite(unit, wanted, Arc::clone(&self.seen)));
        }
        (count > 0).then(|| WriteBatch::atomic(operations))
    }
}

fn unit_of(store: &Store, key: &Key, row: Option<&RowKey>) -> Vec<Entry> {
    match row {
        Some(row) => rows::entries_of(store, row),
        None => store.siblings(key).map(Entry::from).collect(),
    }
}
