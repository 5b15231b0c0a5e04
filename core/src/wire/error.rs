//! Errors in the bytes that a peer has sent.

use super::bytes::DecodeError;
use crate::id::Dot;

/// Why bytes are not a valid frame. Reading them has changed no state.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum WireError {
    /// The frame ends too early.
    #[error("the frame ends too early")]
    Truncated,
    /// Surplus bytes follow the end of the frame.
    #[error("{bytes} surplus bytes follow the end of the frame")]
    Trailing {
        /// The number of surplus bytes.
        bytes: usize,
    },
    /// This version does not support a frame of this kind.
    #[error("frame kind {0} is unknown")]
    UnknownFrame(u8),
    /// The peer uses another version of the protocol.
    #[error("the peer uses protocol version {0}, this replica uses version {own}", own = super::VERSION)]
    Version(u8),
    /// The peer is in another epoch. Reserved: authors may have been retired there.
    #[error("the peer is in epoch {0}, this replica in epoch {own}", own = super::EPOCH)]
    Epoch(u64),
    /// A length or count exceeds its bound.
    #[error("{field}: {length} exceeds the bound of {max}")]
    TooLong {
        /// The part of the frame that is too long.
        field: &'static str,
        /// The length that the frame announces.
        length: u64,
        /// The greatest length allowed.
        max: u64,
    },
    /// A number is not valid at its position. The text names the field.
    #[error("{0} is out of range")]
    OutOfRange(&'static str),
    /// An event omits its key, which the receiver should know by this dot but does not.
    #[error("an event omits its key, and this replica does not know the key of {0}")]
    UnknownKey(Dot),
    /// A key is not valid UTF-8.
    #[error("a key is not UTF-8")]
    NotUtf8,
    /// A counter's event has a value that is not an integer.
    #[error("{0} is a counter's event, but its value is no integer")]
    CounterNotInteger(Dot),
}

impl From<DecodeError> for WireError {
    fn from(error: DecodeError) -> Self {
        match error {
            DecodeError::Truncated => Self::Truncated,
            DecodeError::Trailing { bytes } => Self::Trailing { bytes },
            DecodeError::TooLong { field, length, max } => Self::TooLong { field, length, max },
            DecodeError::OutOfRange(field) => Self::OutOfRange(field),
        }
    }
}
