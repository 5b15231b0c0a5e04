//! The place of the mailboxes: a folder, or a bucket of an S3-compatible service.
//!
//! Both hold the same two things for each mailbox. *Objects* have random names and never change.
//! The *index* refers to them, and changes only by compare-and-swap. `crate::mailboxes` has all
//! rules; this module only makes bytes durable.

#[cfg(feature = "s3")]
mod bucket;
mod folder;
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

use libp2p::PeerId;

pub(crate) use self::name::{Name, ObjectId};

/// The name of the index beside the objects of its mailbox.
const INDEX: &str = "index";

/// Where a relay keeps its mailboxes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Storage {
    /// The subfolder `mailboxes` of this folder. Two relays cannot use the same one.
    Folder(PathBuf),
    /// A URL such as `s3://bucket/prefix`. The variables `AWS_*` of the environment give the
    /// endpoint and the credentials. It needs the feature `s3`.
    Bucket(String),
}

/// Tells apart the contents that an index has had.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Version(String);

/// A mailbox that a listing has found, and its objects.
pub(crate) type Found = (Name, Vec<ObjectId>);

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
    /// holds the mailbox's lock, so only another relay can have changed it.
    fn swap_index(&self, name: Name, expected: Option<&Version>, bytes: Vec<u8>) -> io::Result<bool>;

    fn put(&self, name: Name, id: ObjectId, bytes: Vec<u8>) -> io::Result<()>;

    /// Opens a part of an object. `None` if the object does not exist.
    fn open(&self, name: Name, id: ObjectId, range: Range<u64>) -> io::Result<Option<Box<dyn Read + Send>>>;

    fn delete(&self, name: Name, ids: &[ObjectId]) -> io::Result<()>;

    /// Returns the mailboxes whose names begin with this byte.
    fn list(&self, first_byte: u8) -> io::Result<Vec<Found>>;

    /// Removes the remains of a mailbox with an empty index.
    fn retire(&self, name: Name) -> io::Result<()>;

    /// Returns whether so many new bytes leave enough room for other programs.
    fn has_room(&self, new: u64) -> io::Result<bool>;

    fn sweep_plan(&self) -> SweepPlan;

    /// Returns whether each request costs money, so that few long objects are better than many.
    fn charges_for_requests(&self) -> bool;

    /// Gives up the storage after the last write.
    fn close(&self) {}
}

impl Storage {
    /// Opens the storage of the relay with this peer id. Blocks.
    pub(crate) fn open(&self, relay: PeerId) -> io::Result<Arc<dyn Objects>> {
        match self {
            Self::Folder(data) => Ok(Arc::new(folder::Folder::open(data.join("mailboxes"))?)),
            #[cfg(feature = "s3")]
            Self::Bucket(url) => Ok(Arc::new(bucket::Bucket::open(url, relay)?)),
            #[cfg(not(feature = "s3"))]
            Self::Bucket(_) => {
                let _ = relay;
                Err(io::Error::other("this relay was built without `--features s3`"))
            }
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
