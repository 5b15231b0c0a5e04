//! The failures of a connection.

use std::io;

use super::{flow_control::AckOverflow, framing::ReadError};
use crate::transport::dial_error::is_unsupported;

/// Why a connection failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LinkError {
    /// The other end does not support the protocols, so it is not a member of any store.
    #[error("it does not support the protocols of GossipStore")]
    UnsupportedProtocol,
    /// The other end has accepted a channel without knowing the discovery secret.
    #[error("it did not authenticate as a member of the store")]
    NotAMember,
    /// The other end has opened no channel in time.
    #[error("it did not authenticate in time")]
    TimedOut,
    /// The id of the link or a frame about a channel is invalid.
    #[error("it sent an invalid frame")]
    Malformed,
    /// The other end skipped frames, or acknowledged ones that do not exist.
    #[error("it named a frame that was never sent")]
    OutOfSequence,
    /// The other end asks for frames faster than it acknowledges them.
    #[error("it does not acknowledge the frames that it asks for")]
    NotAcknowledging,
    /// No more frames can be read from the other end's stream.
    #[error("its stream ended: {0}")]
    Reading(ReadError),
    /// The other end opened a second stream of the same protocol.
    #[error("it opened a second stream of one protocol")]
    SecondStream,
    /// The other end acknowledged data that was never sent.
    #[error("the outgoing stream failed: {0}")]
    AckOverflow(AckOverflow),
    /// The outgoing stream broke or could not be opened.
    #[error("the outgoing stream broke: {0}")]
    Io(io::Error),
}

impl LinkError {
    /// Returns whether the other end closed the connection, or the network in between did.
    pub(crate) fn is_remote_close(&self) -> bool {
        matches!(self, Self::Reading(ReadError::Closed | ReadError::Io(_)) | Self::Io(_))
    }
}

impl From<io::Error> for LinkError {
    fn from(error: io::Error) -> Self {
        if is_unsupported(&error) {
            return Self::UnsupportedProtocol;
        }
        error.downcast().map_or_else(Self::Io, Self::AckOverflow)
    }
}
