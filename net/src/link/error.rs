//! The failures of a connection.

use std::{fmt, io};

use super::{flow_control::AckOverflow, framing::ReadError};
use crate::transport::dial_error::is_unsupported;

/// Why a connection failed.
#[derive(Debug)]
pub(crate) enum LinkError {
    /// The other end does not support the protocols, so it is not a member of any store.
    UnsupportedProtocol,
    /// The other end has accepted a channel without knowing the discovery secret.
    NotAMember,
    /// The other end has opened no channel in time.
    TimedOut,
    /// The id of the link or a frame about a channel is invalid.
    Malformed,
    /// The other end skipped frames, or acknowledged ones that do not exist.
    OutOfSequence,
    /// The other end asks for frames faster than it acknowledges them.
    NotAcknowledging,
    /// No more frames can be read from the other end's stream.
    Reading(ReadError),
    /// The other end opened a second stream of the same protocol.
    SecondStream,
    /// The other end acknowledged data that was never sent.
    AckOverflow(AckOverflow),
    /// The outgoing stream broke or could not be opened.
    Io(io::Error),
}

impl LinkError {
    /// Returns whether the other end closed the connection, or the network in between did.
    pub(crate) fn is_remote_close(&self) -> bool {
        matches!(self, Self::Reading(ReadError::Closed | ReadError::Io(_)) | Self::Io(_))
    }
}

impl fmt::Display for LinkError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnsupportedProtocol => write!(f, "it does not support the protocols of GossipStore"),
            Self::NotAMember => write!(f, "it did not authenticate as a member of the store"),
            Self::TimedOut => write!(f, "it did not authenticate in time"),
            Self::Malformed => write!(f, "it sent an invalid frame"),
            Self::OutOfSequence => write!(f, "it named a frame that was never sent"),
            Self::NotAcknowledging => write!(f, "it does not acknowledge the frames that it asks for"),
            Self::Reading(error) => write!(f, "its stream ended: {error}"),
            Self::SecondStream => write!(f, "it opened a second stream of one protocol"),
            Self::AckOverflow(error) => write!(f, "the outgoing stream failed: {error}"),
            Self::Io(error) => write!(f, "the outgoing stream broke: {error}"),
        }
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
