//! Queries of rows (PROTOCOL.md, "Queries").
//!
//! Each way to answer one reads rows by a [`Projection`](projection::Projection), and tests them by
//! a [`Selector`](selector::Selector):
//!
//! * A *walk* reads a page in the order of the ids, and keeps no state.
//! * A *scan* reads all rows, and keeps a *tally* of each segment: its best rows, count or groups.
//! * An *index* is built once walks and scans of its columns have cost about as much.
//! * A [`DiskQuery`] reads the pages of a store that is not loaded yet.
//!
//! Architecture invariant: all four give the same result.

mod disk_query;
mod filter;
mod head_reader;
mod index;
mod index_builder;
mod packed_map;
mod plan;
mod planner;
mod positions;
mod projection;
mod query;
mod read_ahead;
mod row_walk;
mod scan;
mod selector;
mod sort_key;
mod tally;
mod walk;

pub use disk_query::DiskQuery;
pub use filter::{Condition, Filter, KeyRange, Search, Unseen};
pub use planner::QueryPlanner;
pub use query::{Column, Page, Query, Selection};
pub use read_ahead::{ReadAhead, StoredRows};
pub use sort_key::{range_of_type, write_sort_key};
