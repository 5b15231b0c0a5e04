//! The place of the mailboxes: a folder, or a bucket of an S3-compatible service.
//!
//! Both hold the same two things for each mailbox. *Objects* have random names and never change.
//! The *index* refers to them, and changes only by compare-and-swap. One further *record* says
//! which relay the storage belongs to. `crate::mailboxes` has all rules; this module only makes
//! bytes durable.

#[cfg(feature = "s3")]
mod bucket;
mod folder;
mod measured;
pub(crate) mod memory;
mod name;

use std::{
    fmt,
    io::{self, Read},
    ops::Range,
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

pub(crate) use self::{
    measured::Measured,
    name::{Name, ObjectId},
};

/// The name of the index beside the objects of its mailbox.
const INDEX: &str = "index";

/// The name of the relay's record, beside the outer folders.
const RECORD: &str = "relay";

/// A deleted mailbox leaves an empty index, which is shorter than this. A listing that knows the
/// lengths skips such an index, so that the sweep does not pay for reading it.
pub(crate) const EMPTY_INDEX_BYTES_MAX: u64 = 128;

/// Where a relay keeps its mailboxes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Storage {
    /// The subfolder `mailboxes` of this folder. Two relays cannot use the same one.
    Folder(PathBuf),
    /// A URL such as `s3://bucket/prefix`. The variables `AWS_*` of the environment give the
    /// endpoint and the credentials. It needs the feature `s3`. Several processes with one key can
    /// use the same one.
    Bucket(String),
}

/// Tells apart the contents that an index has had.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Version(String);

/// A mailbox that a listing has found, and its objects.
pub(crate) type Found = (Name, io::Result<Vec<ObjectId>>);

/// The state of a disk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Room {
    /// The bytes that the relay may still write. A part of the disk stays free for other programs.
    pub(crate) free_bytes: u64,
    pub(crate) disk_bytes: u64,
}

/// How all mailboxes are visited.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SweepPlan {
    pub(crate) interval: Duration,
    pub(crate) threads: usize,
}

/// The operations of a storage. All of them block, and a write returns only when it is durable.
/// After an error, a write may have happened or not.
pub(crate) trait Objects: fmt::Debug + Send + Sync {
    fn read_index(&self, name: Name) -> io::Result<Option<(Vec<u8>, Version)>>;

    /// Replaces an index, if it still has the expected version. Returns whether it had. The caller
    /// holds the mailbox's lock, so only another process can have changed it.
    fn swap_index(&self, name: Name, expected: Option<&Version>, bytes: Vec<u8>) -> io::Result<bool>;

    fn put(&self, name: Name, id: ObjectId, bytes: Vec<u8>) -> io::Result<()>;

    /// Opens a part of an object. `None` if the object does not exist.
    fn open(&self, name: Name, id: ObjectId, range: Range<u64>) -> io::Result<Option<Box<dyn Read + Send>>>;

    fn delete(&self, name: Name, ids: &[ObjectId]) -> io::Result<()>;

    /// Returns the objects of one mailbox.
    fn objects(&self, name: Name) -> io::Result<Vec<ObjectId>>;

    /// Returns the bytes with which names of mailboxes may begin.
    fn first_bytes(&self) -> io::Result<Vec<u8>>;

    /// Returns the mailboxes whose names begin with this byte.
    fn list(&self, first_byte: u8) -> io::Result<Vec<Found>>;

    /// Removes the remains of a mailbox with an empty index.
    fn retire(&self, name: Name) -> io::Result<()>;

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

    fn sweep_plan(&self) -> SweepPlan;

    /// Gives up the storage after the last write.
    fn close(&self) {}
}

impl Storage {
    /// Opens the storage. Blocks.
    pub(crate) fn open(&self) -> io::Result<Arc<dyn Objects>> {
        match self {
            Self::Folder(data) => Ok(Arc::new(folder::Folder::open(data.join("mailboxes"))?)),
            #[cfg(feature = "s3")]
            Self::Bucket(url) => Ok(Arc::new(bucket::Bucket::open(url)?)),
            #[cfg(not(feature = "s3"))]
            Self::Bucket(_) => Err(io::Error::other("this relay was built without `--features s3`")),
        }
    }
}

impl fmt::Display for Storage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Folder(data) => data.display().fmt(f),
            Self::Bucket(url) => url.fmt(f),
        }
    }
}

/// Returns the byte that an outer folder stands for.
fn parse_first_byte(outer: &str) -> Option<u8> {
    let byte = u8::from_str_radix(outer, 16).ok()?;
    (format!("{byte:02x}") == outer).then_some(byte)
}

/// Returns whether an error says that the disk, or the user's share of it, is full.
pub(crate) fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}
