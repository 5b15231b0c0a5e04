//! Rows: ranges of ordinary keys that read as one record (PROTOCOL.md, section 8).
//!
//! Each field that changes gets a key of its own. So dots and siblings do all merging, and this
//! module needs no state beside the store: [`Row::read`] is a pure function of the live entries of
//! a range, and [`QueryPlanner`] has caches of its results. `replica::write` makes the writes.
//!
//! Architecture invariant: reading a row takes O(n log n) time for its size and never panics,
//! for any contents of its entries.

pub(crate) mod cbor;
mod dead;
mod digests;
mod document;
mod ended_counts;
mod entries;
mod field;
mod fields;
mod key;
mod lifetime;
mod notes;
mod pruned;
mod queries;
mod register;
pub(crate) mod released;
mod rest;
mod row;
mod search;
mod subtotal;
mod successors;
mod sweep;
mod undone;
mod version;

pub(crate) use dead::{Split, spells_removed_element, split_dead};
pub(crate) use digests::{DIGEST_BYTES_MAX, digest};
pub use document::{Document, DocumentVersion};
pub(crate) use document::{compaction_key, documents_in, is_compaction, is_scrub, scrub_key, update_key, updates_in};
pub(crate) use ended_counts::{delete_marker_key, has_no_count, is_delete_marker, is_of_ended_count};
pub use entries::{Loaded, ROW_BYTES_MAX, ValueSource, value_dots};
pub(crate) use entries::{entries_of, folded_entries, live_entries, rank_order, siblings_in, stored_size};
pub(crate) use field::{Field, integer_of, items_of};
pub(crate) use fields::{Fields, SEED_TAG};
pub(crate) use key::HISTORY_SUFFIX;
pub(crate) use key::{Item, Part, Place, is_name};
pub use key::{RowKey, collection_prefix, is_metadata};
pub use lifetime::unexpired_files;
pub(crate) use lifetime::{expired_dots, take_expired};
pub(crate) use notes::{SIGN_TIME, applies, author_of, is_change, is_note, note_for, take_notes};
pub(crate) use pruned::{emptied, have_same_origin, includes, is_pruned, union};
pub use queries::{
    Column, Condition, DiskQuery, Filter, KeyRange, Page, Query, QueryPlanner, ReadAhead, Search, Selection,
    StoredRows, Unseen, range_of_type, write_sort_key,
};
pub(crate) use register::{
    Candidate, FILL, PIN, REMINDER, RENEWAL, Register, TRACE, holds, is_fill, is_inert, is_marker, is_of_pin, outranks,
};
pub(crate) use rest::{rest_of, stale_rests};
pub use row::{Conflict, FieldAuthor, FieldValue, Row, Unreadable};
pub use search::{Fold, SearchTexts, bucket_of_update};
pub(crate) use subtotal::{Subtotal, Total};
pub(crate) use successors::{distinct_origins, fold};
pub use sweep::Sweep;
pub(crate) use sweep::has_pruned_rows;
pub(crate) use undone::{lent_part, written_part};
pub use version::RowVersion;

/// The version of the keys and values that make up a row. Disks and backups state it, and a greater
/// one is refused. Replicas learn of a greater one from the membership log.
pub const VERSION: u8 = 3;

/// The last version without pruning.
pub(crate) const UNPRUNED_VERSION: u8 = 2;
