//! Errors in the bytes that a peer has sent.

use core::fmt;

use super::bytes::DecodeError;
use crate::id::Dot;

/// Why bytes are not a valid frame. Reading them has changed no state.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum WireError {
    /// The frame ends too early.
    Truncated,
    /// Surplus bytes follow the end of the frame.
    Trailing {
        /// The number of surplus bytes.
        bytes: usize,
    },
    /// This version does not support a frame of this kind.
    UnknownFrame(u8),
    /// The peer uses another version of the protocol.
    Version(u8),
    /// The peer is in another epoch. Reserved: authors may have been retired there.
    Epoch(u64),
    /// A length or count exceeds its bound.
    TooLong {
        /// The part of the frame that is too long.
        field: &'static str,
        /// The length that the frame announces.
        length: u64,
        /// The greatest length allowed.
        max: u64,
    },
    /// A number is not valid at its position. The text names the field.
    OutOfRange(&'static str),
    /// An event omits its key, which the receiver should know by this dot but does not.
    UnknownKey(Dot),
    /// A key is not valid UTF-8.
    NotUtf8,
    /// A counter's event has a value that is not an integer.
    CounterNotInteger(Dot),
}

impl fmt::Display for WireError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Truncated => write!(f, "the frame ends too early"),
            Self::Trailing { bytes } => write!(f, "{bytes} surplus bytes follow the end of the frame"),
            Self::UnknownFrame(kind) => write!(f, "frame kind {kind} is unknown"),
            Self::Version(version) => {
                write!(
                    f,
                    "the peer uses protocol version {version}, this replica uses version {}",
                    super::VERSION
                )
            }
            Self::Epoch(epoch) => write!(
                f,
                "the peer is in epoch {epoch}, this replica in epoch {}",
                super::EPOCH
            ),
            Self::TooLong { field, length, max } => write!(f, "{field}: {length} exceeds the bound of {max}"),
            Self::OutOfRange(field) => write!(f, "{field} is out of range"),
            Self::UnknownKey(dot) => write!(
                f,
                "an event omits its key, and this replica does not know the key of {dot}"
            ),
            Self::NotUtf8 => write!(f, "a key is not UTF-8"),
            Self::CounterNotInteger(dot) => write!(f, "{dot} is a counter's event, but its value is no integer"),
        }
    }
}

impl core::error::Error for WireError {}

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
