//! The errors that end a session early.

use crate::{id::Dot, wire::WireError};

/// Why a session was abandoned. None of its events have become visible, so the next session starts
/// from the same state.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SessionError {
    /// The peer sent bytes that are not a valid frame.
    #[error("malformed frame: {0}")]
    Wire(WireError),
    /// The peer holds another store.
    #[error("the peer holds another store")]
    WrongStore,
    /// A frame is missing or arrived twice.
    #[error("frame {received} arrived instead of {expected}")]
    OutOfOrder {
        /// The sequence number of the next frame.
        expected: u64,
        /// The sequence number of the frame that arrived.
        received: u64,
    },
    /// An event was not requested, arrived twice, or is not covered by the peer's own vector.
    #[error("event {0} is unexpected")]
    UnexpectedEvent(Dot),
    /// An event omits its key, and this replica does not know it. The next session requests every
    /// key.
    #[error("an event omits its key, and this replica does not know the key of {0}")]
    UnknownKey(Dot),
    /// A large value arrived without its event, is longer than announced, or is still missing at
    /// the end.
    #[error("a large value is unexpected or incomplete")]
    UnexpectedBody,
    /// A large value does not match the announced hash.
    #[error("a large value does not match its hash")]
    WrongHash,
    /// The peer's vector covers events that the peer did not describe.
    #[error("the peer did not describe {events} events that it has")]
    NotDescribed {
        /// The number of missing events.
        events: u64,
    },
    /// A recorded session builds on events that are neither applied nor staged.
    #[error("a recorded session builds on events that are missing here")]
    NotStaged,
    /// A frame that is not valid at this point of the session. The text names the violation.
    #[error("the peer violated the protocol: {0}")]
    Protocol(&'static str),
    /// The staged events would exceed the limit of [`STAGE_BYTES_MAX`](super::STAGE_BYTES_MAX) (1
    /// GiB), or the store its [`capacity`](crate::replica::Config::capacity).
    #[error("the session brought {bytes} bytes, more than the stage can hold")]
    StageFull {
        /// The number of bytes that were staged.
        bytes: usize,
    },
    /// The peer brings more new authors than one peer may in an hour, or the vector would exceed
    /// [`crate::limits::AUTHORS_MAX`].
    #[error("the peer brings more new authors than one peer may in an hour")]
    TooManyAuthors,
    /// The merged frontier would exceed [`crate::limits::FRONTIER_MAX`]. A join event shortens it
    /// within seconds, and the next session succeeds.
    #[error("too many transactions are concurrent; they are joined within seconds, and a later session succeeds")]
    TooManyTips,
    /// No frame arrived for [`crate::replica::Config::session_timeout`].
    #[error("the peer did not respond in time")]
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
