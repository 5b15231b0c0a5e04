//! The errors that end a session early.

use core::fmt;

use crate::{id::Dot, wire::WireError};

/// Why a session was abandoned. None of its events have become visible, so the next session starts
/// from the same state.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum SessionError {
    /// The peer sent bytes that are not a valid frame.
    Wire(WireError),
    /// The peer holds another store.
    WrongStore,
    /// A frame is missing or arrived twice.
    OutOfOrder {
        /// The sequence number of the next frame.
        expected: u64,
        /// The sequence number of the frame that arrived.
        received: u64,
    },
    /// An event was not requested, arrived twice, or is not covered by the peer's own vector.
    UnexpectedEvent(Dot),
    /// An event omits its key, and this replica does not know it. The next session requests every
    /// key.
    UnknownKey(Dot),
    /// A large value arrived without its event, is longer than announced, or is still missing at
    /// the end.
    UnexpectedBody,
    /// A large value does not match the announced hash.
    WrongHash,
    /// The peer's vector covers events that the peer did not describe.
    NotDescribed {
        /// The number of missing events.
        events: u64,
    },
    /// A recorded session builds on events that are neither applied nor staged.
    NotStaged,
    /// A frame that is not valid at this point of the session. The text names the violation.
    Protocol(&'static str),
    /// The staged events would exceed the limit of [`STAGE_BYTES_MAX`](super::STAGE_BYTES_MAX) (1
    /// GiB), or the store its [`capacity`](crate::replica::Config::capacity).
    StageFull {
        /// The number of bytes that were staged.
        bytes: usize,
    },
    /// The peer brings more new authors than one peer may in an hour, or the vector would exceed
    /// [`crate::limits::AUTHORS_MAX`].
    TooManyAuthors,
    /// The merged frontier would exceed [`crate::limits::FRONTIER_MAX`]. A join event shortens it
    /// within seconds, and the next session succeeds.
    TooManyTips,
    /// No frame arrived for [`crate::replica::Config::session_timeout`].
    Timeout,
}

impl From<WireError> for SessionError {
    fn from(error: WireError) -> Self {
        match error {
            WireError::UnknownKey(dot) => Self::UnknownKey(dot),
            error => Self::Wire(error),
        }
    }
}

impl fmt::Display for SessionError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Wire(error) => write!(f, "malformed frame: {error}"),
            Self::WrongStore => write!(f, "the peer holds another store"),
            Self::OutOfOrder { expected, received } => write!(f, "frame {received} arrived instead of {expected}"),
            Self::UnexpectedEvent(dot) => write!(f, "event {dot} is unexpected"),
            Self::UnknownKey(dot) => write!(
                f,
                "an event omits its key, and this replica does not know the key of {dot}"
            ),
            Self::UnexpectedBody => write!(f, "a large value is unexpected or incomplete"),
            Self::WrongHash => write!(f, "a large value does not match its hash"),
            Self::NotDescribed { events } => write!(f, "the peer did not describe {events} events that it has"),
            Self::NotStaged => write!(f, "a recorded session builds on events that are missing here"),
            Self::Protocol(violation) => write!(f, "the peer violated the protocol: {violation}"),
            Self::StageFull { bytes } => write!(f, "the session brought {bytes} bytes, more than the stage can hold"),
            Self::TooManyAuthors => write!(f, "the peer brings more new authors than one peer may in an hour"),
            Self::TooManyTips => write!(
                f,
                "too many transactions are concurrent; they are joined within seconds, and a later session succeeds"
            ),
            Self::Timeout => write!(f, "the peer did not respond in time"),
        }
    }
}

impl core::error::Error for SessionError {}
