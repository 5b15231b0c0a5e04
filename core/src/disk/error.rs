//! Errors in the records of a disk.

use core::fmt;

use crate::{causality::Key, id::StoreId, wire::WireError};

/// The reason why the records on a disk are not a valid replica. Reading them has changed nothing.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum DiskError {
    /// Another version of GossipStore has written the records, in this format.
    Format(u8),
    /// The records belong to another store.
    Store(StoreId),
    /// There are records, but the state record is missing.
    StateMissing,
    /// There are records, but the membership record is missing.
    MembershipMissing,
    /// A record has a key that is not part of the format.
    Key,
    /// A record differs from the one that was written under its key.
    Damaged {
        /// The kind of the record.
        kind: &'static str,
        /// The decoding error. `None` if the checksum is wrong.
        error: Option<WireError>,
    },
    /// A page is missing: the one with this first key.
    PageMissing(Key),
    /// The commit with this number is missing between the others.
    CommitMissing(u64),
}

impl fmt::Display for DiskError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Format(version) => write!(
                f,
                "it has format {version}, and this version of GossipStore supports only format {}",
                super::FORMAT
            ),
            Self::Store(store) => write!(f, "it belongs to another store, {store}"),
            Self::StateMissing => write!(f, "the state record is missing"),
            Self::MembershipMissing => write!(f, "the membership record is missing"),
            Self::Key => write!(f, "there is a record with an unknown key"),
            Self::Damaged { kind, error: None } => write!(f, "a {kind} record is damaged"),
            Self::Damaged {
                kind,
                error: Some(error),
            } => write!(f, "a {kind} record is damaged: {error}"),
            Self::PageMissing(first) => write!(f, "the page that begins at key \"{first}\" is missing"),
            Self::CommitMissing(number) => write!(f, "commit {number} is missing"),
        }
    }
}

impl core::error::Error for DiskError {}
