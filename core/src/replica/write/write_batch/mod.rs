//! Write batches: writes of rows and keys that are applied one after the other, and then committed
//! as one transaction.
//!
//! The operations work on drafts, which are copies of the entries that they touch. Only
//! the difference becomes events, so twenty updates of a field make one put. The same difference is
//! the unit that an undo reverses.

mod causal_view;
mod clear;
mod copies;
mod counts;
mod draft;
mod field_change;
mod field_write;
mod form_write;
mod history;
mod item_run;
mod key_undo;
mod key_write;
mod needed_values;
mod plan;
mod planner;
mod pruning;
mod rewrite;
mod row_delete;
mod row_write;
mod undo;
mod undo_record;

use alloc::{boxed::Box, sync::Arc, vec::Vec};
use core::time::Duration;

pub use causal_view::CausalView;
pub(super) use clear::Clearing;
pub(super) use draft::{Writer, later_than, unwritten_entry};
pub use field_change::{FieldChange, FieldOperation, Seen};
pub use history::History;
pub use key_write::Write;
pub(super) use plan::{Plan, PlannedEvent};
pub(super) use planner::Planner;
pub(super) use rewrite::{is_later_update, reads_same};
pub use row_write::{Compaction, DocumentEdit, NewRow, RowAction};

use crate::{
    causality::{Context, Entry, Key, Value, VersionVector},
    id::Dot,
    ordered::OrderedMap,
    replica::CommandError,
    rows::{RowKey, RowVersion, is_metadata},
    time::Timestamp,
};

/// The argument of [`Command::Write`](crate::replica::Command::Write).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct WriteBatch {
    /// The operations, at most [`crate::limits::TXN_EVENTS_MAX`]. Each sees the result of those
    /// before it.
    pub operations: Vec<Operation>,
    /// Compare and set: the keys that must be as they were read, or the command fails with
    /// [`CommandError::Changed`]. The comparison and the writes are one atomic step.
    pub expected: Vec<Expected>,
    /// The rows that must be as they were read. A missing row has the default version.
    pub expected_rows: Vec<(RowKey, RowVersion)>,
    /// Whether an operation that fails makes the whole command fail. If not, it is left out and
    /// listed in the [`Outcome`].
    pub is_atomic: bool,
    /// Whether the [`Outcome`] has an undo record.
    pub is_undoable: bool,
    /// Whether the membership log allows pruning. If not, the batch writes rows of version 2.
    pub may_prune: bool,
    /// The fields whose changes get an entry in the history of their collection.
    pub histories: Vec<History>,
    /// When the caller made the writes, if that was before the command arrived.
    pub time: Option<Timestamp>,
    /// The values of [`Self::evicted_values`], as far as they could be read. Without them, a write
    /// is made although it may change nothing, is not checked against the type of its field, and
    /// cannot be undone.
    pub values: OrderedMap<Dot, Value>,
    /// The state in which the caller made the writes, if the driver has delayed them. The default
    /// is the state when the command arrives.
    pub view: Option<CausalView>,
}

/// The siblings that a caller has read under a key, as a condition of a [`WriteBatch`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Expected {
    /// The key that was read.
    pub key: Key,
    /// The siblings that were read, from [`crate::replica::Replica::siblings`]. An empty context
    /// stands for a key without a value.
    pub context: Context,
}

/// One step of a [`WriteBatch`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Operation {
    /// Writes a plain key.
    Key(Write),
    /// Writes a row.
    Row(RowKey, RowAction),
    /// Reverses the changes by earlier batches of this replica, given their undo records
    /// from the oldest to the latest. It removes no entry of another replica. Its own undo record
    /// is the redo.
    Undo(Vec<Value>),
    /// Makes a put, an insert or an upsert whose value expires after a time. A row that exists
    /// keeps its expiry.
    Expiring(Duration, Box<Operation>),
    /// Makes a plain key, or the row with this head, read like these entries of a backup. Keys with
    /// entries that the vector does not cover stay as they are.
    Rewrite(Key, Vec<Entry>, Arc<VersionVector>),
    /// Like [`Self::Rewrite`], only for the keys of these entries.
    RewritePart(Key, Vec<Entry>, Arc<VersionVector>),
    /// Drops the dead values of a row. It reads as before.
    Prune(RowKey),
}

/// The result of a [`WriteBatch`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Outcome {
    /// The operations that were left out, by their indexes.
    pub failures: Vec<(usize, CommandError)>,
    /// The opaque argument of [`Operation::Undo`], if the batch is undoable and changed anything.
    pub undo_record: Option<Value>,
    /// Whether the batch is undoable, but its record is missing: it would exceed
    /// [`crate::limits::UNDO_BYTES_MAX`], or the batch is a retry that was executed before.
    pub is_irreversible: bool,
    /// The changes that an [`Operation::Undo`] has not reversed.
    pub kept: Vec<Kept>,
}

/// A change that stays after an undo.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Kept {
    /// That of a plain key, which was written since.
    Key(Key),
    /// That of a field, which was written since.
    Field(RowKey, Key),
    /// The insert of a row, which was changed since.
    ChangedRow(RowKey),
    /// All of a row, which was deleted or inserted since.
    DeletedRow(RowKey),
}

impl Operation {
    /// Returns the operation inside [`Self::Expiring`], or else this one.
    pub fn without_expiry(&self) -> &Self {
        match self {
            Self::Expiring(_, operation) => operation.without_expiry(),
            operation => operation,
        }
    }
}

impl WriteBatch {
    /// Returns a batch that fails as a whole if one of its operations does.
    pub fn atomic(operations: impl IntoIterator<Item = Operation>) -> Self {
        Self {
            operations: operations.into_iter().collect(),
            is_atomic: true,
            ..Self::default()
        }
    }

    /// Returns whether it may replace an embedded value in a row of the application.
    pub fn updates_rows(&self) -> bool {
        self.operations
            .iter()
            .any(|operation| match operation.without_expiry() {
                Operation::Row(row, RowAction::Update(_) | RowAction::Upsert(_)) => !is_metadata(row.head()),
                Operation::Prune(_) => true,
                _ => false,
            })
    }

    pub(super) fn only_deletes(&self) -> bool {
        self.operations.iter().all(|operation| {
            matches!(
                operation,
                Operation::Key(Write::Delete { .. }) | Operation::Row(_, RowAction::Delete(_))
            )
        })
    }
}
