//! The reasons for which a request to a mailbox is refused.

use std::{fmt, io};

use gossipstore_relay_protocol::{
    bytes::DecodeError,
    mailbox::{MAILBOX_FULL, PACKS_MAX, RequestError},
    members::{LogError, Role},
};
use hyper::StatusCode;

use super::{blob::Gap, index::NewerFormat};
use crate::{admission::Denial, storage};

/// The reason why a request was not carried out. The listed packs have not changed.
#[derive(Debug)]
pub(crate) enum Refusal {
    /// The bytes are not a valid request.
    Invalid(RequestError),
    /// The body of the request is too long.
    TooLong,
    /// The client sends the body too slowly.
    TooSlow,
    /// The connection failed before the end of the body.
    Incomplete,
    /// The signer lacks this role, or the signature or the time of the request is wrong.
    NotAllowed(Role),
    /// An offered operation of the membership log is malformed or wrongly signed.
    ForgedLog,
    /// An offered operation cannot be decoded.
    MalformedLog(DecodeError),
    /// The requested pack is not listed.
    NoSuchPack,
    /// The offset is beyond the end of the pack.
    BeyondEnd { length: u64 },
    /// The part does not continue at the end of the stored ones.
    Gap { stored: u64 },
    /// The mailbox has changed, so the member has to plan its request again.
    Conflict(&'static str),
    /// The pack is listed, or just was, with another summary.
    IdTaken,
    /// The mailbox has reached its maximum size, in bytes.
    MailboxFull { max: u64 },
    /// The files of the mailbox have reached their maximum size, in bytes.
    FilesFull { max: u64 },
    /// The mailbox lists as many packs as it may.
    TooManyPacks,
    /// The mailbox has as many files as it may.
    TooManyFiles { max: u64 },
    /// The subject of the token has stored as many bytes as it may.
    SubjectFull { max: u64 },
    /// The subject of the token has sent and received too many bytes today.
    OverTraffic,
    /// The client is not admitted.
    Denied(Denial),
    /// The client's address or subject sends too many requests.
    Busy,
    /// The client's address or subject has stored too many bytes today.
    OverQuota,
    /// All mailboxes together have reached their maximum size.
    RelayFull,
    /// The free space of the disk is needed for other programs.
    LowDisk,
    /// The operator has deleted the mailbox for good.
    TakenDown,
    /// The log says that the store needs a newer version than this relay.
    NeedsNewerVersion,
    /// The relay is stopping.
    Stopping,
    /// The relay has not yet measured all mailboxes since its start.
    Measuring,
    /// Other requests have changed the mailbox during each attempt.
    Contended,
    /// The work needs bytes of the mailbox that are damaged.
    Damaged,
    /// The relay's storage failed.
    Storage(io::Error),
    /// The same, because it has no room.
    StorageFull,
}

impl Refusal {
    /// Returns whether the work has ended in the middle of a change, which must not be stored.
    pub(super) fn is_failure(&self) -> bool {
        matches!(self, Self::Storage(_) | Self::StorageFull | Self::Contended)
    }

    /// Returns the label in the metrics and in the summary of the log.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Invalid(_) | Self::ForgedLog | Self::MalformedLog(_) | Self::BeyondEnd { .. } | Self::IdTaken => {
                "invalid"
            }
            Self::TooLong => "too_long",
            Self::TooSlow | Self::Incomplete => "incomplete",
            Self::NotAllowed(_) => "role",
            Self::NoSuchPack | Self::Gap { .. } | Self::Conflict(_) => "outdated",
            Self::MailboxFull { .. } | Self::FilesFull { .. } | Self::TooManyPacks | Self::TooManyFiles { .. } => {
                "mailbox_full"
            }
            Self::SubjectFull { .. } => "subject_full",
            Self::OverTraffic | Self::OverQuota => "daily_limit",
            Self::Denied(_) => "admission",
            Self::Busy => "rate_limit",
            Self::RelayFull => "relay_full",
            Self::LowDisk | Self::StorageFull => "disk_full",
            Self::TakenDown => "taken_down",
            Self::NeedsNewerVersion => "outdated_relay",
            Self::Stopping | Self::Measuring => "not_ready",
            Self::Contended => "contended",
            Self::Damaged | Self::Storage(_) => "storage",
        }
    }

    /// Returns a warning for the operator, if only the operator can mend this. The storage reports
    /// its other failures itself.
    pub(crate) fn warning(&self) -> Option<&'static str> {
        match self {
            Self::RelayFull => Some("refusing uploads: the mailboxes have reached --max-mailboxes-mib; raise it"),
            Self::LowDisk | Self::StorageFull => {
                Some("refusing uploads: the disk is full; free space or inodes on it, or enlarge it")
            }
            _ => None,
        }
    }

    pub(crate) fn status(&self) -> StatusCode {
        match self {
            Self::Denied(Denial::Busy) => StatusCode::TOO_MANY_REQUESTS,
            Self::Denied(_) => StatusCode::UNAUTHORIZED,
            Self::NotAllowed(_) => StatusCode::FORBIDDEN,
            Self::Invalid(_) | Self::ForgedLog | Self::MalformedLog(_) | Self::Incomplete | Self::BeyondEnd { .. } => {
                StatusCode::BAD_REQUEST
            }
            Self::TooSlow => StatusCode::REQUEST_TIMEOUT,
            // See `STATUS_OUTDATED`.
            Self::NoSuchPack | Self::Gap { .. } | Self::Conflict(_) => StatusCode::RESET_CONTENT,
            Self::IdTaken => StatusCode::CONFLICT,
            Self::TooLong => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Busy | Self::OverQuota | Self::OverTraffic => StatusCode::TOO_MANY_REQUESTS,
            Self::MailboxFull { .. }
            | Self::FilesFull { .. }
            | Self::TooManyPacks
            | Self::TooManyFiles { .. }
            | Self::SubjectFull { .. }
            | Self::RelayFull
            | Self::LowDisk
            | Self::StorageFull => StatusCode::INSUFFICIENT_STORAGE,
            Self::Stopping | Self::Measuring | Self::Contended => StatusCode::SERVICE_UNAVAILABLE,
            Self::Storage(error) if storage::is_unavailable(error) => StatusCode::SERVICE_UNAVAILABLE,
            Self::TakenDown => StatusCode::GONE,
            Self::NeedsNewerVersion => StatusCode::NOT_IMPLEMENTED,
            Self::Damaged | Self::Storage(_) => StatusCode::INTERNAL_SERVER_ERROR,
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Invalid(error) => write!(f, "invalid request: {error}"),
            Self::TooLong => write!(f, "the request is too long"),
            Self::TooSlow => write!(f, "the request arrives too slowly"),
            Self::Incomplete => write!(f, "the request is incomplete"),
            Self::NotAllowed(Role::Reader) => write!(f, "the request is not signed by a member, or its time is wrong"),
            Self::NotAllowed(Role::Writer) => write!(f, "the request is not signed by a writer, or its time is wrong"),
            Self::NotAllowed(Role::Admin) => write!(f, "the request is not signed by an admin, or its time is wrong"),
            Self::ForgedLog => LogError::Signature.fmt(f),
            Self::MalformedLog(error) => write!(f, "an operation of the membership log is malformed: {error}"),
            Self::NoSuchPack => write!(f, "the mailbox does not list this pack"),
            Self::BeyondEnd { length } => write!(f, "the pack has only {length} bytes"),
            Self::Gap { stored } => write!(f, "the next part must begin at byte {stored}"),
            Self::IdTaken => write!(f, "the pack has another summary already; upload it with a new id"),
            Self::Conflict(rule) => write!(f, "{rule}; read the list again"),
            Self::MailboxFull { max } => write!(f, "{MAILBOX_FULL}: it may have {} MiB", max / (1024 * 1024)),
            Self::FilesFull { max } => write!(
                f,
                "the mailbox has no room for more files: they may have {} MiB",
                max / (1024 * 1024)
            ),
            Self::TooManyPacks => write!(f, "{MAILBOX_FULL}: it may list {PACKS_MAX} packs"),
            Self::TooManyFiles { max } => write!(f, "the mailbox has no room for more files: it may have {max}"),
            Self::SubjectFull { max } => write!(
                f,
                "your account is full: it may store {} MiB at this relay, half of it in the stores of others; delete data, or ask for a higher --max-subject-mib",
                max / (1024 * 1024)
            ),
            Self::OverTraffic => write!(
                f,
                "your account has used up its traffic for today; wait, or ask for a higher --max-subject-mib-per-day"
            ),
            Self::Denied(denial) => denial.fmt(f),
            Self::Measuring => write!(f, "the relay is still measuring its mailboxes; try again later"),
            Self::Contended => write!(f, "too many members change the mailbox at once; try again"),
            Self::Damaged => write!(f, "the mailbox is damaged; the operator of the relay has to restore it"),
            Self::TakenDown => write!(f, "the operator of the relay has taken this store down"),
            Self::NeedsNewerVersion => write!(
                f,
                "the store needs a newer version of the relay; ask its operator to update it"
            ),
            Self::Busy => write!(f, "too many requests from your address or account"),
            Self::OverQuota => write!(f, "your address or account has stored too much data today"),
            Self::RelayFull | Self::LowDisk | Self::StorageFull => write!(f, "the relay has no room for more data"),
            Self::Stopping => write!(f, "the relay is stopping"),
            Self::Storage(error) if storage::is_unavailable(error) => {
                write!(f, "the relay's storage is unavailable; try again later")
            }
            // The client must not learn paths of the relay's machine.
            Self::Storage(error) if let Some(newer) = NewerFormat::of(error) => newer.fmt(f),
            Self::Storage(_) => write!(f, "the relay's storage failed"),
        }
    }
}

impl From<io::Error> for Refusal {
    fn from(error: io::Error) -> Self {
        if storage::is_full(&error) {
            Self::StorageFull
        } else if storage::is_outdated(&error) {
            Self::Contended
        } else {
            Self::Storage(error)
        }
    }
}

impl From<Gap> for Refusal {
    fn from(Gap { stored }: Gap) -> Self {
        Self::Gap { stored }
    }
}

impl From<RequestError> for Refusal {
    fn from(error: RequestError) -> Self {
        Self::Invalid(error)
    }
}
