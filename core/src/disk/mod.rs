//! The storage format of a replica: records under ordered keys, written in atomic transactions.
//!
//! # Example
//!
//! A store has two *pages*, with the keys before `m` and from `m` on. Its *journal* is empty.
//!
//! ```text
//! step               journal                 dirty pages    on the disk
//! put jam            8                       first          commit 8 is added
//! put tea            8, 9                    first, second  commit 9 is added
//! checkpoint         9                       second         the first page is replaced,
//!                                                           and commit 8 is deleted
//! crash and opening  9                       second
//! ```
//!
//! Each put is durable with its small commit, and leaves its page *dirty*: out of date on the disk.
//! Suppose that a *checkpoint* has room only for the first page. Only that page needed commit 8, so
//! half the journal is now obsolete, and the same transaction deletes it. After the crash, the
//! opening finds `jam` in a page, and `tea` in commit 9.
//!
//! # Records
//!
//! A storage is an ordered map from bytes to bytes. It executes a [`Transaction`] as a whole or not
//! at all, and returns its records in the order of their keys. IndexedDB, redb and an `OrderedMap`
//! all do this; nothing else is required.
//!
//! ```text
//! key                    record
//! 0                      state       store id, version vector, frontier, where the journal begins
//! 0, 0                   membership  the store secret, the replica id, and the relays
//! 0, 1                   preview     results of reads, for the next opening to show at once
//! 0, 2                   clock       by how much the clock of a relay is ahead
//! 0, 3, number (1 byte)  catalog     the files that have parts here
//! 0, 4                   roster      the membership log
//! 0, 5                   sync points past states by which a long transfer can proceed
//! 0, 6                   backlog     how much an unfinished first sync has yet to bring
//! 0, 7                   patch       the changes of the preview, and the state that it fits
//! 1, number (8 bytes)    commit      one or more batches, or a part of a long one
//! 2, number (8 bytes)    ring        the dots that recently dead events had removed
//! 3, text                page        the live entries of the keys from this text to the next page
//! 4, author, n (8 bytes) body        a value that is too large for a commit or page
//! 5, id, n (4 bytes)     part        a part of a file
//! 6, text                list        the packs that a mailbox has listed, the history of syncs,
//!                                    texts for searches, or marks
//! ```
//!
//! # Journal and checkpoints
//!
//! A write appends one commit to the journal, or several if it is long, and is durable with them.
//! When the journal has grown long, or the storage is idle, a checkpoint writes the changed (dirty)
//! pages, a few at a time, and truncates the journal. So small writes cost one small record each,
//! the disk holds little more than the live entries, and dead entries leave nothing behind, however
//! many there were.
//!
//! Each opening holds the journal in memory, so its length is bounded: see
//! [`Sizes::journal_bytes_max`].
//!
//! # Fencing
//!
//! A process can be considered dead and still be alive, like a frozen tab. When another process has
//! taken the disk over, the former one must not write any more. Therefore commits are numbered
//! without gaps, and a transaction is executed only if there is no record yet under the number of
//! the next commit ([`Transaction::guard`]). The process that takes over uses this number up with a
//! *fence*, an empty commit ([`DiskReader::fencing_transaction`]). All later transactions of the
//! former process then fail. Fences stay on the disk when the journal is truncated.
//!
//! # Damage
//!
//! A damaged record costs only what it holds. A body is a lost value, and the replica does without
//! a ring, the clock, the sync points and the backlog. The catalog is rebuilt. A store does not
//! open if its state, its membership, a commit or a page is damaged, because it would seem to have
//! removed those entries.
//!
//! # Pages
//!
//! Pages are sorted by key, not by dot. An overwrite then changes one page and leaves no gap in
//! another, and a key or a range can be read without the other pages. Before a dirty page is
//! written, those of its values that were evicted from memory are read again
//! ([`StoragePlanner::take_loads`]).
//!
//! # Encryption
//!
//! A device of an account may seal all records with a [`RecordCipher`]. The storage then gives the
//! pages other keys of the same order; see `gossipstore_net::storage::SealedStorage`.
//!
//! # Modules
//!
//! [`StoragePlanner`] decides which records to write, and when. [`DiskReader`] reads all records
//! when a store is opened, and a [`PointReader`] and a [`RangeReader`] read keys before that is
//! done. None of them does I/O.
//!
//! Events are encoded as in a session (`wire::events`), but with another limit for inline values:
//! [`INLINE_BYTES_MAX`]. Numbers in keys are big-endian, so that the keys sort by number.

mod backpressure;
mod cipher;
mod commit;
mod error;
mod files;
mod journal;
mod membership;
mod page;
mod pages;
mod pending_batches;
mod planner;
mod point_reader;
mod preview;
mod range_reader;
mod reader;
mod record;
mod ring;
mod state;
mod value_ref;

pub use cipher::{PAGE_KIND, RecordCipher};
pub use error::DiskError;
pub use files::{FileRecords, LocalKind};
pub use membership::StoredMembership;
pub use planner::{Maintenance, StoragePlanner};
pub use point_reader::{PointRead, PointReader};
pub use preview::{Preview, PreviewVersion};
pub use range_reader::RangeReader;
pub use reader::{DiskContents, DiskEntry, DiskReader};
pub use record::{BODIES_END, CHECKSUM_BYTES, JOURNAL_END, Outcome, PAGES_END, STATE_END, Transaction};
pub use value_ref::{page_entries, values};

pub use crate::limits::INLINE_BYTES_MAX;
use crate::{cache::Limits, causality::StoredValue};

/// How much is written at a time, and when the journal is truncated.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Sizes {
    /// The maximum number of entries in a page. A change of one entry writes its whole page.
    pub page_entries: usize,
    /// The maximum size of a page in bytes of keys and values: about as much as a disk writes at
    /// once anyway.
    pub page_bytes: usize,
    /// The maximum size of the events in a commit, in bytes; the last event may exceed it. A longer
    /// batch takes several commits in one transaction.
    pub commit_bytes: usize,
    /// How many bytes of waiting batches are encoded in one turn, at first. This takes a few
    /// milliseconds.
    pub prepared_bytes: usize,
    /// How many bytes of pages one transaction writes. This takes a few milliseconds, so that no
    /// write waits long behind it.
    pub checkpoint_bytes: usize,
    /// Beyond this length in bytes, the journal is checkpointed whenever no write is waiting. Its
    /// commits have to be applied at each opening, which takes some ten milliseconds for this
    /// length.
    pub journal_bytes_soft_max: usize,
    /// How many bytes of pages one turn writes while batches wait for them.
    pub checkpoint_bytes_max: usize,
    /// The limit of the journal in bytes, unless an eighth of all pages is more. Beyond the limit,
    /// writers are slowed down. No transaction leaves the journal above twice the limit, as long
    /// as the disk can be read.
    pub journal_bytes_max: usize,
}

impl Sizes {
    /// Returns the sizes for a store with these limits on values in memory. Values that only the
    /// journal has cannot be evicted, so the journal is limited to a fraction of that memory.
    pub fn for_limits(values: &Limits) -> Self {
        let defaults = Self::default();
        let bytes = usize::try_from(values.max_bytes()).unwrap_or(usize::MAX);
        Self {
            journal_bytes_soft_max: defaults.journal_bytes_soft_max.min(bytes / 16),
            journal_bytes_max: defaults.journal_bytes_max.min(bytes / 4),
            ..defaults
        }
    }
}

impl Default for Sizes {
    fn default() -> Self {
        Self {
            page_entries: 256,
            page_bytes: 32 * 1024,
            commit_bytes: 256 * 1024,
            prepared_bytes: 1024 * 1024,
            checkpoint_bytes: 128 * 1024,
            checkpoint_bytes_max: 1024 * 1024,
            journal_bytes_soft_max: 512 * 1024,
            journal_bytes_max: 8 * 1024 * 1024,
        }
    }
}

/// The version of the format. One that no release has written is rejected with its number, before
/// anything else is read.
pub const FORMAT: u8 = 13;

/// The first format of a release.
const OLDEST_FORMAT: u8 = 12;

/// Returns whether a value is short enough to be stored inside a commit or page, but is not in
/// memory. Such a value has no record of its own. So if a commit or page has only its hash, the
/// entry is marked as deferred, and the value is fetched from a peer.
fn is_missing(value: &StoredValue) -> bool {
    value.loaded().is_none() && value.len() <= INLINE_BYTES_MAX
}
