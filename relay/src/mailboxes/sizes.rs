//! The sizes of all mailboxes, so that no request has to scan the disk.

use std::{
    collections::HashMap,
    sync::{Mutex, PoisonError},
};

use super::name::Name;
use crate::metrics::Metrics;

/// Size of a block on the disk, in bytes. Most file systems store even one byte in a whole block,
/// so every limit counts whole blocks.
pub(super) const BLOCK_BYTES: u64 = 4 * 1024;

/// Returns the room that a file of this length takes on the disk, in bytes.
pub(super) fn size_on_disk(length: u64) -> u64 {
    length.checked_next_multiple_of(BLOCK_BYTES).unwrap_or(u64::MAX)
}

/// The size of each mailbox on the disk. A mailbox takes at least one block, so the limit for all
/// mailboxes also bounds this table: 16 GiB are at most 4 million entries.
#[derive(Debug, Default)]
pub(super) struct Sizes(Mutex<Table>);

#[derive(Debug, Default)]
struct Table {
    mailboxes: HashMap<Name, u64>,
    total: u64,
}

impl Sizes {
    /// Returns the size of all mailboxes in bytes.
    pub(super) fn total(&self) -> u64 {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).total
    }

    /// Sets the size of a mailbox in bytes. 0 removes it. The caller holds the mailbox's lock.
    pub(super) fn set(&self, name: Name, bytes: u64, metrics: &Metrics) {
        let mut table = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let before = if bytes == 0 {
            table.mailboxes.remove(&name)
        } else {
            table.mailboxes.insert(name, bytes)
        };
        table.total = table.total - before.unwrap_or(0) + bytes;
        metrics.set_mailboxes(table.mailboxes.len(), table.total);
    }
}
