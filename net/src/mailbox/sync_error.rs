//! The reasons why a visit to a mailbox fails, and how long to pause after each.

use std::{fmt, time::Duration};

use gossipstore_core::{
    mailbox::{MAILBOX_FULL, STATUS_OUTDATED},
    membership::{LogError, relay_url::printable},
    roster::{Access, MemberError},
    sync::SessionError,
    wire::WireError,
};

use super::retry::{LONG_PAUSE, SHORT_PAUSE};
use crate::{error::StoreError, line::HttpError, storage::StorageError};

/// A pause grows until it has so many milliseconds for each byte that the failed request has
/// wasted. A failure that stays then costs less than 500 KB an hour.
const PAUSE_MS_PER_BYTE: u64 = 10;

/// The longest pause after a refusal for lack of room, unless the request was long.
const FULL_PAUSE: Duration = Duration::from_mins(1);

pub(super) const NO_ROOM_FOR_LOG: &str =
    "the relay or the quota is too full for the last changes of members; delete data, or ask its operator";

#[derive(Debug)]
pub(super) enum SyncError {
    /// An outage: the relay has signed nothing. A status may be that of any proxy. `bytes` were
    /// wasted.
    Unanswered {
        error: HttpError,
        bytes: usize,
    },
    /// The relay has signed a refusal with an HTTP status.
    Declined {
        status: u16,
        reason: String,
        bytes: usize,
    },
    /// The relay has no room for a pack that is long to record.
    NoRoomForPack(String),
    /// The relay has sent something else than a list or a pack.
    Invalid(WireError),
    /// The relay does not know this device as a member.
    Denied(Access),
    /// The log says that the store needs a newer version.
    Outdated,
    /// The relay's membership log cannot be merged.
    Log(LogError),
    /// A quota keeps this newcomer out of the relay's log.
    NoRoomForLog,
    /// The relay has answered, but its log lacks an operation that it was offered.
    OperationNotStored,
    /// The two logs differ in another way after each exchange.
    LogUnsettled,
    /// The log has changed since the list was read.
    LogChanged,
    /// Other members have added a pack before each attempt.
    PacksKeepChanging,
    /// The answer cannot be the requested part of a pack.
    WrongLength,
    /// No linked member has some values that the next pack needs.
    ValuesAwaited,
    /// The replica did not accept a pack.
    Refused(SessionError),
    /// The shortest parts fail, and shorter requests pass.
    TooLong(HttpError),
    /// Another source is sending the data that this visit needs. The status shows no error.
    Postponed,
    /// The recording of a pack has found a lost value. The mailbox is searched for it first.
    ValueLost,
    Storage(StorageError),
    Store(StoreError),
    NoRandomness,
    /// The disk has refused or lost a pack that was waiting for its upload.
    Spool,
    /// Another mailbox has reported a file, and does not deliver it.
    FileUnreadable,
}

impl SyncError {
    /// Returns the error for an answer that is not the relay's.
    pub(super) fn foreign(reason: &str, bytes: usize) -> Self {
        let error = HttpError::no_response(reason);
        Self::Unanswered { error, bytes }
    }

    /// Returns the length to which the pause grows if this failure stays.
    pub(super) fn pause_max(&self) -> Duration {
        match self {
            Self::Unanswered { bytes, .. } | Self::Declined { bytes, .. } => {
                let least = if self.is_full() { FULL_PAUSE } else { SHORT_PAUSE };
                Duration::from_millis(PAUSE_MS_PER_BYTE * *bytes as u64).max(least)
            }
            _ => LONG_PAUSE,
        }
    }

    /// Returns whether the plan of an upload is outdated, mostly because another member has changed
    /// the list of packs in the meantime.
    pub(super) fn is_conflict(&self) -> bool {
        matches!(self, Self::LogChanged | Self::ValueLost) || self.is_id_taken() || self.has_status(STATUS_OUTDATED)
    }

    /// Returns whether the relay has this pack under another header: the status "Conflict".
    fn is_id_taken(&self) -> bool {
        self.has_status(409)
    }

    /// Returns whether the relay has refused the signer. It may know a newer log, or have lost its
    /// own.
    pub(super) fn is_forbidden(&self) -> bool {
        self.has_status(403)
    }

    /// Returns whether the mailbox or its relay has no room: the status "Insufficient Storage".
    pub(super) fn is_full(&self) -> bool {
        self.has_status(507) || matches!(self, Self::NoRoomForPack(_))
    }

    /// Returns whether the packs of this mailbox are the cause of that.
    pub(super) fn is_mailbox_full(&self) -> bool {
        matches!(self, Self::Declined { reason, .. } | Self::NoRoomForPack(reason) if reason.starts_with(MAILBOX_FULL))
    }

    /// Returns whether an upload that has failed with this error can be continued later. The relay
    /// deletes an upload that it has no room for.
    pub(super) fn is_resumable(&self) -> bool {
        !(matches!(self, Self::Spool) || self.is_full() || self.is_id_taken())
    }

    fn has_status(&self, status: u16) -> bool {
        matches!(self, Self::Declined { status: own, .. } if *own == status)
    }
}

impl fmt::Display for SyncError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unanswered {
                error: HttpError { reason, .. },
                ..
            }
            | Self::Declined { reason, .. }
            | Self::NoRoomForPack(reason)
                if !self.is_conflict() =>
            {
                f.write_str(&printable(reason))
            }
            Self::Unanswered { .. } | Self::Declined { .. } | Self::NoRoomForPack(_) | Self::PacksKeepChanging => f.write_str("the list of packs keeps changing"),
            Self::Invalid(error) => write!(f, "the relay has sent invalid data, and may need an update: {error}"),
            Self::Denied(Access::Joining) => {
                f.write_str("the relay does not know the invitation yet; the admin who made it has to be online once")
            }
            Self::Denied(Access::Waiting) => f.write_str("an admin has yet to accept this member"),
            Self::Denied(Access::Left) => f.write_str("this member has left; ask an admin for a new invitation"),
            Self::Denied(Access::SignedOut) => MemberError::SignedOut.fmt(f),
            Self::NoRoomForLog => f.write_str(NO_ROOM_FOR_LOG),
            Self::Denied(Access::Refused(_)) => f.write_str("the invitation has ended; ask an admin for a new one"),
            Self::Denied(Access::Removed) => f.write_str("this member was removed; ask an admin for a new invitation"),
            Self::Denied(Access::Granted(_)) => {
                f.write_str("the relay does not know this member or link; an admin has to be online once, and may have to accept it")
            }
            Self::Outdated => f.write_str("the store needs a newer version; update the app"),
            Self::Log(error) => error.fmt(f),
            Self::OperationNotStored => f.write_str("the relay has not stored the change of members"),
            Self::LogUnsettled | Self::LogChanged => f.write_str("the membership log keeps changing"),
            Self::WrongLength => f.write_str("the answer has the wrong length"),
            Self::ValuesAwaited => f.write_str("some values have yet to arrive from another member"),
            Self::Refused(error) => write!(f, "the copy cannot be merged: {error}"),
            Self::TooLong(error) => write!(f, "only short requests pass, so let any proxy take 2 MiB: {}", printable(&error.reason)),
            Self::Postponed => f.write_str("a member or another mailbox is sending the same data"),
            Self::ValueLost => f.write_str("the storage has lost a value"),
            Self::Storage(error) => error.fmt(f),
            Self::Store(error) => error.fmt(f),
            Self::Spool => f.write_str("the storage cannot keep a long upload"),
            Self::FileUnreadable => f.write_str("it lacks a file that cannot be read from the other mailbox"),
            Self::NoRandomness => f.write_str("the system provides no random bytes"),
        }
    }
}

impl From<WireError> for SyncError {
    fn from(error: WireError) -> Self {
        Self::Invalid(error)
    }
}

impl From<LogError> for SyncError {
    fn from(error: LogError) -> Self {
        Self::Log(error)
    }
}

impl From<StoreError> for SyncError {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}
