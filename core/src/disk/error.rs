//! Errors in the records of a disk.

use alloc::format;

use crate::{causality::Key, id::StoreId, wire::WireError};

/// The reason why the records on a disk are not a valid replica. Reading them has changed nothing.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DiskError {
    /// Another version of GossipStore has written the records, in this format.
    #[error(
        "it has format {0}, and this version of GossipStore reads formats {oldest} to {present}",
        oldest = super::OLDEST_FORMAT,
        present = super::FORMAT
    )]
    Format(u8),
    /// A newer version of GossipStore has written rows of this version.
    #[error(
        "it has rows of version {0}, and this version of GossipStore reads them up to version {present}",
        present = crate::rows::VERSION
    )]
    RowVersion(u8),
    /// The records belong to another store.
    #[error("it belongs to another store, {0}")]
    Store(StoreId),
    /// There are records, but the state record is missing.
    #[error("the state record is missing")]
    StateMissing,
    /// There are records, but the membership record is missing.
    #[error("the membership record is missing")]
    MembershipMissing,
    /// A record has a key that is not part of the format.
    #[error("there is a record with an unknown key")]
    Key,
    /// A record differs from the one that was written under its key.
    #[error("a {kind} record is damaged{}", error.as_ref().map_or_default(|error| format!(": {error}")))]
    Damaged {
        /// The kind of the record.
        kind: &'static str,
        /// The decoding error. `None` if the checksum is wrong.
        error: Option<WireError>,
    },
    /// A page is missing: the one with this first key.
    #[error("the page that begins at key \"{0}\" is missing")]
    PageMissing(Key),
    /// The commit with this number is missing between the others.
    #[error("commit {0} is missing")]
    CommitMissing(u64),
}
