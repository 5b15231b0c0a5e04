//! Causality: dots, version vectors, contexts, frontiers and transactions, which decide which event
//! removes which.
//!
//! The design follows dotted version vectors (Preguiça et al., arXiv 1011.5808) and the delta-CRDT
//! causal map with one shared context (Almeida, Shoker, Baquero, arXiv 1603.01529). It is
//! specialised to full replicas whose visible state is a closed event set: contiguous per author,
//! closed under `deps`, with whole transactions. Three guarantees follow, and the rest of core
//! relies on them:
//!
//! * A version vector never has gaps.
//! * Equal version vectors mean equal live entries.
//! * A dot that is covered but not live *is* the tombstone, at no cost.
//!
//! This module holds values and their algebra. The `store` module holds the live entries.

mod context;
mod count_end;
pub mod counter;
mod counts;
mod entry;
mod equivocation;
mod event;
mod frontier;
mod hash;
mod small_list;
mod stored_value;
mod succession;
mod vector;

pub use context::Context;
pub(crate) use count_end::{END_EXPIRY, revivals_of, subtract_ends};
pub(crate) use entry::LentEntry;
pub use entry::{Entry, EntryRef};
pub use equivocation::{Equivocation, Evidence};
pub(crate) use event::is_update;
pub use event::{Event, FIRST_PLAIN_KEY, Key, Kind, Op, Txn, Value, is_reserved};
pub(crate) use event::{compare_bytes, compare_keys};
pub use frontier::{Frontier, Tip};
pub use hash::{TxnHasher, event_fingerprint};
pub use small_list::{Dots, SmallList, Tips};
pub(crate) use stored_value::first_occurrences;
pub use stored_value::{ContentId, StoredValue, ValueRef, distinct};
pub(crate) use succession::{HOLLOW, Succession, SuccessorNames, split_author};
pub use vector::VersionVector;
