//! The wire format: all bytes that peers exchange, and how to read them from a peer that may be
//! hostile.
//!
//! A [`Message`] is parsed once, into values that cannot be out of bounds. No other module
//! handles these bytes. All numbers are unsigned LEB128 varints unless said otherwise; fixed-width
//! integers are little-endian. Every length is checked before memory is allocated for it.
//! `PROTOCOL.md` specifies each frame byte by byte.

mod authors;
mod bundle;
mod dot_set;
mod end;
mod error;
mod events;
mod file_frame;
mod frame;
mod gossip;
mod hello;
pub mod kind;
mod leaves;
mod log_frame;
mod message;
mod presence;
pub(crate) mod released;
mod trie;

pub use authors::AuthorTable;
pub(crate) use bundle::Piece;
pub use bundle::{BUNDLE_BYTES, BUNDLE_BYTES_MAX, Bundle, BundleContents, BundleWriter};
pub use dot_set::DotSet;
pub use end::End;
pub(crate) use end::{read_evidence, write_evidence};
pub use error::WireError;
pub use events::{EventReader, EventRecord, EventWriter};
pub use file_frame::FileFrame;
pub use frame::{Frame, SampleRate, Tag, choices, with_more_flag, write_choice};
pub use gossip::{Gossip, TxnWriter};
pub use gossipstore_relay_protocol::bytes;
pub use hello::{Base, EPOCH, Hello, HelloFlags, INCOMPLETE};
pub(crate) use leaves::masked;
pub use leaves::{Bits, LeafWriter, LiveBlock, LiveDots, bit_of, read_leaves};
pub use log_frame::{LogFrame, LogState, PartKind};
pub use message::Message;
pub use presence::{PRESENCE_BYTES_MAX, Presence};
pub use trie::{
    INNER_BYTES_MAX, Item, LIMIT_BYTES_MAX, LiveItem, Node, NodeReader, Prefix, RADIX, read_limits, write_inner,
    write_leaf, write_limit,
};

use crate::{
    id::{AuthorId, Dot},
    limits::DOT_NUMBER_MAX,
    time::{Hlc, Timestamp},
};

/// The version of the protocol. A peer with another version is rejected, with an error that names
/// the version, before anything else is read.
pub const VERSION: u8 = 1;

/// The longest frame, in bytes. It is small enough that one frame never occupies a slow link for
/// long, and large enough that the overhead of headers is negligible.
pub const FRAME_BYTES_MAX: usize = 64 * 1024;

/// The longest value that is sent inside its event, in bytes. A longer one follows its event in
/// BODY frames, so that no frame exceeds [`FRAME_BYTES_MAX`].
pub const INLINE_VALUE_BYTES_MAX: usize = 32 * 1024;

/// The first timestamp of a session's stream is encoded relative to this: 2025-06-15. That takes
/// one byte less than relative to 1970.
pub const TIMESTAMP_ORIGIN: Hlc = Hlc::at(Timestamp(1_750_000_000_000));

/// The length of an author id in bytes.
const AUTHOR_BYTES: usize = size_of::<AuthorId>();

fn checked_dot(author: AuthorId, n: u64) -> Result<Dot, WireError> {
    if (1..=DOT_NUMBER_MAX).contains(&n) {
        Ok(Dot::new(author, n))
    } else {
        Err(WireError::OutOfRange("dot number"))
    }
}
