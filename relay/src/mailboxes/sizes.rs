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
    mailboxes: HashMap<Name, Size>,
    total: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct Size {
    packs: u64,
    /// `None` until they are measured.
    files: Option<u64>,
}

impl Size {
    fn total(self) -> u64 {
        self.packs + self.files.unwrap_or(0)
    }
}

impl Sizes {
    /// Returns the size of all mailboxes in bytes.
    pub(super) fn total(&self) -> u64 {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).total
    }

    /// Returns the size of a mailbox's files in bytes, if it is known.
    pub(super) fn files(&self, name: Name) -> Option<u64> {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .mailboxes
            .get(&name)?
            .files
    }

    /// Sets the size of a mailbox without its files, in bytes. The caller holds the mailbox's lock.
    pub(super) fn set_packs(&self, name: Name, bytes: u64, metrics: &Metrics) {
        self.update(name, |size| size.packs = bytes, metrics);
    }

    /// Sets the size of a mailbox's files, in bytes. The caller holds the mailbox's lock.
    pub(super) fn set_files(&self, name: Name, bytes: u64, metrics: &Metrics) {
        self.update(name, |size| size.files = Some(bytes), metrics);
    }

    fn update(&self, name: Name, change: impl FnOnce(&mut Size), metrics: &Metrics) {
        let mut table = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut size = table.mailboxes.remove(&name).unwrap_or_default();
        table.total -= size.total();
        change(&mut size);
        table.total += size.total();
        if size.total() > 0 {
            table.mailboxes.insert(name, size);
        }
        metrics.set_mailboxes(table.mailboxes.len(), table.total);
    }
}
