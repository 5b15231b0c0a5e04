//! Limits that every replica must share: a replica rejects peers' messages that exceed one.
//!
//! Section 5 of PROTOCOL.md lists them with their reasons. They have a module of their own because
//! both `store` and `wire` need them.

pub use gossipstore_relay_protocol::mailbox::AUTHORS_MAX;

use crate::time::Timestamp;

/// The longest key, in bytes of UTF-8. All keys stay in memory permanently, and 1 KiB is enough for
/// a long path.
pub const KEY_BYTES_MAX: usize = 1024;

/// The longest value, in bytes. Sender and receiver both hold the whole value in memory during the
/// transfer.
pub const VALUE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The most events of one transaction. A transaction is applied as one indivisible step, and this
/// bounds its work.
pub const TXN_EVENTS_MAX: usize = 65_536;

/// The most dots that one event may supersede: the largest number for which an event with the
/// longest key and inline value still fits a frame (1,024 x 27 bytes + 1 KiB + 32 KiB + header < 64
/// KiB).
pub const REMOVES_MAX: usize = 1_024;

/// The most tips in a frontier. The frontiers of honest replicas have few tips: each write replaces
/// all tips that its author saw, and a replica joins a frontier that has grown long within seconds.
pub const FRONTIER_MAX: usize = 4_096;

/// The highest number of a dot, so that arithmetic on numbers cannot overflow. An author that
/// writes a million events a second reaches it after 142 years.
pub const DOT_NUMBER_MAX: u64 = 1 << 52;

/// The most equivocations that a replica keeps and sends, one for each author. Honest authors never
/// equivocate, so a higher limit would only help members that forge evidence.
pub const FORKS_MAX: usize = 64;

/// The latest expiry, in the year 10889 like the latest timestamp. Arithmetic on it cannot
/// overflow.
pub const EXPIRY_MAX: Timestamp = Timestamp(1 << 48);

/// The most bytes of values in the undo record of one batch. They have to be in memory at once,
/// whatever the size of the cache. Two rows of the largest size fit.
pub const UNDO_BYTES_MAX: usize = 2 * VALUE_BYTES_MAX;

/// The longest value in bytes that is stored in a commit or page. A longer one gets a record of its
/// own. It is then written once, and not again with every change of its page.
pub const INLINE_BYTES_MAX: usize = 4 * 1024;
