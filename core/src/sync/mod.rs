//! Sessions: one-way catch-up between two peers. A session is a value that is fed frames.
//!
//! # Example
//!
//! Ada and Ben both have Ada's first two events: A1 puts `tea`, and A2 puts `milk`. While Ben is
//! offline, Ada puts `jam` (A3) and deletes `tea` (A4). Ben puts `rice` (B1). Then they meet:
//!
//! ```text
//! Ben -> Ada  HELLO   my version vector is {A: 2, B: 1}
//! Ada -> Ben  EVENTS  A3 is live, and puts jam; A4 is dead, and has removed A1
//! Ada -> Ben  END     my version vector is {A: 4}
//! ```
//!
//! Ben *stages* the events: he holds them apart from his store. At END, he adds A3, removes A1 and
//! raises his vector to {A: 4, B: 1}, all in one step. Ada's vector does not cover B1, so she
//! cannot have deleted `rice`, and it stays. She gets it by a session in the other direction.
//!
//! # Algorithm
//!
//! The receiver sends HELLO with its version vector. The sender answers with every event that the
//! vector does not cover: live ones with their entry, dead ones with the dots that they removed.
//! Events that reach the sender meanwhile are sent the same way before END, so it need not keep a
//! snapshot. The receiver stages all events and returns them as a whole at END, as a [`Delta`]. A
//! session that is interrupted before END leaves no trace in the visible state. Its staged events
//! are kept ([`Staged`]), so that the next session need not bring them again.
//!
//! Why the delta is enough: let `R` be the receiver's state and `T` the sender's at END, both
//! closed event sets. Every event of `T` outside `R` is described with the dots that it removes. So
//! `live = puts(R and T) - removes(R and T)` can be computed from the receiver's entries and the
//! delta. When the record of a dead event has left the sender's ring, the receiver learns instead
//! which of its dots are dead at the sender. The sender lists the live ones (LEAVES), or, where
//! that list would be long, a descent finds the differences.
//!
//! PROTOCOL.md, section 3, specifies the frames and proves the algorithm correct. A session reads
//! the store through the small trait [`Source`], which the replica implements for its store.

mod comparison;
mod delta;
mod descent;
mod error;
mod incoming;
mod outgoing;
mod partial_value;
mod recording;
mod source;
mod stage;
mod staged;
mod trie;
mod vector_descent;
mod vector_overlay;

pub use delta::{Deletions, Delta, EventCounts};
pub use error::SessionError;
pub use incoming::{Incoming, Progress};
pub use outgoing::{AnswerOptions, Outgoing};
pub(crate) use outgoing::{needs_load, values_to_load};
pub use recording::Recording;
pub use source::Source;
pub use stage::STAGE_BYTES_MAX;
pub(crate) use stage::STAGED_EVENT_BYTES;
pub use staged::{Applied, Staged};
pub use vector_descent::VectorDescent;
