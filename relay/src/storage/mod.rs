//! The place of the mailboxes: a folder, or the database and the bucket of a cluster.
//!
//! Both hold the same two things for each mailbox. *Objects* have random names and never change.
//! The *index* refers to them, and changes only by compare-and-swap. One further *record* says
//! which relay the storage belongs to. The `catalog` answers questions about all mailboxes.
//! `crate::mailboxes` has all rules; this module only makes bytes durable.

mod catalog;
mod folder;
mod measured;
pub(crate) mod memory;
mod name;
mod options;

use std::{
    fmt,
    io::{self, Read},
    ops::Range,
    sync::Arc,
};

pub use self::options::{ClusterOptions, Storage};
pub(crate) use self::{
    catalog::{Catalog, Found, Listing, Queries, Share, Stored, Summary, Totals},
    folder::Folder,
    measured::Measured,
    name::{Name, ObjectId},
};

/// A deleted mailbox leaves an empty index, which is shorter than this, even in two copies.
pub(crate) const EMPTY_INDEX_BYTES_MAX: u64 = 128;

/// The bytes that may lie in the index of a database, apart from the newest pack. Each edit writes
/// the whole index to the write-ahead log, while a short object costs only one more row.
pub(crate) const SHORT_INLINE_BYTES_MAX: usize = 4 * 1024;

/// Tells apart the contents that an index has had.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Version(pub(crate) i64);

/// The state of a disk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Room {
    /// The bytes that the relay may still write. A part of the disk stays free for other programs.
    pub(crate) free_bytes: u64,
    /// The bytes that have to go before the relay may write again. `u64::MAX` if that is unknown.
    overdrawn_bytes: u64,
    pub(crate) disk_bytes: u64,
}

impl Room {
    /// `available` is `None` if the disk takes no more files, whatever their size.
    pub(crate) fn new(available: Option<u64>, reserve: u64, disk_bytes: u64) -> Self {
        Self {
            free_bytes: available.map_or(0, |available| available.saturating_sub(reserve)),
            overdrawn_bytes: available.map_or(u64::MAX, |available| reserve.saturating_sub(available)),
            disk_bytes,
        }
    }

    /// Returns how many bytes have to be deleted, so that so many new ones fit.
    pub(crate) fn lacking(self, added: u64) -> u64 {
        added
            .saturating_add(self.overdrawn_bytes)
            .saturating_sub(self.free_bytes)
    }
}

/// The cause of an [`io::Error`]: the index has changed since it was read, so the work on the
/// mailbox has to start over.
#[derive(Debug, thiserror::Error)]
#[error("the mailbox has changed meanwhile")]
pub(crate) struct Outdated;

/// The operations of a storage. All of them block, and a write returns only when it is durable.
/// After an error, a write may have happened or not.
pub(crate) trait Objects: fmt::Debug + Send + Sync {
    /// Returns the bytes of an index. A storage without checksums of its own keeps them twice, and
    /// returns one copy after the other.
    fn read_index(&self, name: Name) -> io::Result<Option<(Vec<u8>, Version)>>;

    /// Replaces an index together with its summary, and returns the new version. The caller holds
    /// the mailbox's lock.
    ///
    /// # Errors
    /// [`Outdated`] if another process has replaced the expected version.
    fn swap_index(
        &self,
        name: Name,
        expected: Option<&Version>,
        bytes: Vec<u8>,
        summary: &Summary,
    ) -> io::Result<Version>;

    /// # Errors
    /// [`Outdated`] if another process has retired the mailbox.
    fn put(&self, name: Name, id: ObjectId, bytes: Vec<u8>) -> io::Result<()>;

    /// Opens a part of an object. `None` if the object does not exist.
    fn open(&self, name: Name, id: ObjectId, range: Range<u64>) -> io::Result<Option<Box<dyn Read + Send>>>;

    fn delete(&self, name: Name, ids: &[ObjectId]) -> io::Result<()>;

    /// Returns the objects of one mailbox.
    fn objects(&self, name: Name) -> io::Result<Vec<ObjectId>>;

    /// Returns those of [`Self::objects`] whose bytes are not stored. Only a storage that keeps
    /// the names apart from the bytes has any.
    fn missing(&self, _: Name) -> io::Result<Vec<ObjectId>> {
        Ok(Vec::new())
    }

    /// Removes the remains of a mailbox, if it still has this empty index.
    fn retire(&self, name: Name, empty: &Version) -> io::Result<()>;

    fn read_record(&self) -> io::Result<Option<Vec<u8>>>;

    fn write_record(&self, bytes: Vec<u8>) -> io::Result<()>;

    /// Returns `None` for a storage without a limit.
    fn room(&self) -> io::Result<Option<Room>> {
        Ok(None)
    }

    /// Returns 16 bytes that it has never returned before, and that no client can guess.
    fn new_id(&self) -> io::Result<ObjectId> {
        ObjectId::random()
    }

    /// Returns the cost of an object that its size in a mailbox does not show, as a number of
    /// bytes.
    fn cost_of_put(&self, _length: usize) -> u64 {
        0
    }

    /// Returns how many bytes of packs, tables and the log a commit may write again unchanged in an
    /// index, apart from the newest pack.
    fn inline_bytes_max(&self) -> usize;

    fn catalog(self: Arc<Self>) -> Catalog;

    /// Gives up the storage after the last write.
    fn close(&self) {}
}

impl From<Outdated> for io::Error {
    fn from(outdated: Outdated) -> Self {
        Self::other(outdated)
    }
}

pub(crate) fn is_outdated(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|cause| cause.is::<Outdated>())
}

/// Returns whether an error says that the database or the bucket cannot be reached, or takes no
/// writes.
pub(crate) fn is_unavailable(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::NotConnected
}

/// Returns whether an error says that the disk, or the user's share of it, is full.
pub(crate) fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}
