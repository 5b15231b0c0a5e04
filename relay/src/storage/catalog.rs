//! The questions about all mailboxes of a storage. All calls block.

use std::{collections::HashMap, fmt, io, sync::Arc, time::Duration};

use super::{Name, ObjectId, Version};

/// The way in which a storage answers.
#[derive(Clone, Debug)]
pub(crate) enum Catalog {
    /// It can only name its mailboxes. The relay reads them all, and counts in memory.
    Listing(Arc<dyn Listing>),
    /// It keeps the [`Summary`] of each index, and searches those.
    #[cfg_attr(not(feature = "cluster"), expect(dead_code, reason = "only a database does"))]
    Queries(Arc<dyn Queries>),
}

/// A mailbox that a listing has found, and its objects.
pub(crate) type Found = (Name, io::Result<Vec<ObjectId>>);

/// The facts of an index that quotas and the operator's requests need.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Summary {
    /// The room that the mailbox takes, in bytes.
    pub(crate) bytes: u64,
    /// One for each subject that the index names.
    pub(crate) shares: Vec<Share>,
}

/// The part of one subject in a mailbox.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Share {
    pub(crate) subject: String,
    pub(crate) bytes: u64,
    pub(crate) is_creator: bool,
}

/// The stored amounts of one subject.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Stored {
    /// Its part of all mailboxes, in bytes.
    pub(crate) bytes: u64,
    /// Those of them that lie in mailboxes of other creators.
    pub(crate) guest_bytes: u64,
    /// The number of mailboxes that it has created.
    pub(crate) mailboxes: u64,
}

/// The number and the size of all mailboxes that are not empty.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Totals {
    pub(crate) mailboxes: u64,
    pub(crate) bytes: u64,
}

pub(crate) trait Listing: fmt::Debug + Send + Sync {
    /// Returns the bytes with which names of mailboxes may begin.
    fn first_bytes(&self) -> io::Result<Vec<u8>>;

    /// Returns the mailboxes whose names begin with this byte.
    fn list(&self, first_byte: u8) -> io::Result<Vec<Found>>;
}

pub(crate) trait Queries: fmt::Debug + Send + Sync {
    fn usage(&self, subject: &str) -> io::Result<(Stored, Totals)>;

    /// Returns all subjects that have stored something, or only one.
    fn subjects(&self, only: Option<&str>) -> io::Result<HashMap<Arc<str>, Stored>>;

    /// Returns all mailboxes that are not empty.
    fn mailboxes(&self) -> io::Result<Vec<Name>>;

    /// Returns the mailboxes in which a subject has a [`Share`].
    fn mailboxes_of(&self, subject: &str) -> io::Result<Vec<Name>>;

    /// Returns some mailboxes that are due for the sweep, and makes them due again in a day. So no
    /// two processes get the same. A mailbox is due at most a day after each write.
    fn claim_due(&self) -> io::Result<Vec<Name>>;

    /// Makes a mailbox due after this time, if it still has this version.
    fn postpone(&self, name: Name, version: &Version, time: Duration) -> io::Result<()>;
}

impl Share {
    pub(crate) fn stored(&self) -> Stored {
        Stored {
            bytes: self.bytes,
            guest_bytes: if self.is_creator { 0 } else { self.bytes },
            mailboxes: self.is_creator.into(),
        }
    }
}
