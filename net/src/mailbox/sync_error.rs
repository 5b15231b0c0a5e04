//! The reasons why a visit to a mailbox fails. The next visit tries again.

use std::fmt;

use gossipstore_core::{mailbox::STATUS_OUTDATED, wire::WireError};

use super::PostError;
use crate::{error::StoreError, storage::StorageError};

#[derive(Debug)]
pub(super) enum Failure {
    Post(PostError),
    /// The relay has sent something else than a list or a pack.
    Invalid(WireError),
    /// The answer cannot be the requested part of a pack.
    WrongLength,
    /// No linked member has some values that the next pack needs.
    ValuesMissing,
    /// The replica did not accept a pack.
    Refused,
    /// A member is sending the data that this visit needs. The status shows no error for that.
    Postponed,
    /// The vector of the store is too long for a mailbox.
    TooManyAuthors,
    /// The disk has lost a value, which a pack to be replaced may still have.
    ValueLost,
    Storage(StorageError),
    Store(StoreError),
    NoRandomness,
}

impl Failure {
    /// Returns whether another member has changed the list of packs in the meantime.
    pub(super) fn is_conflict(&self) -> bool {
        matches!(self, Self::Post(error) if error.status == Some(STATUS_OUTDATED))
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Post(_) if self.is_conflict() => f.write_str("the list of packs keeps changing"),
            Self::Post(error) => error.fmt(f),
            Self::Invalid(error) => write!(f, "the relay has sent invalid data: {error}"),
            Self::WrongLength => f.write_str("the answer has the wrong length; a proxy may have replaced it"),
            Self::ValuesMissing => f.write_str("some values have yet to arrive from another member"),
            Self::Refused => f.write_str("the copy cannot be merged at present"),
            Self::Postponed => f.write_str("a member is sending the same data"),
            Self::TooManyAuthors => f.write_str("the store has too many authors for a copy"),
            Self::ValueLost => f.write_str("the storage has lost a value"),
            Self::Storage(error) => error.fmt(f),
            Self::Store(error) => error.fmt(f),
            Self::NoRandomness => f.write_str("the system provides no random bytes"),
        }
    }
}

impl From<PostError> for Failure {
    fn from(error: PostError) -> Self {
        Self::Post(error)
    }
}

impl From<WireError> for Failure {
    fn from(error: WireError) -> Self {
        Self::Invalid(error)
    }
}

impl From<StoreError> for Failure {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}
