//! Why commands fail.

use alloc::{format, string::String, sync::Arc};

use crate::{causality::Key, rows::RowKey, store::RefusalKind};

/// Why storage fails at present.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StorageFailure {
    /// The message of the storage backend.
    pub reason: Arc<str>,
    /// Whether the disk is full.
    pub is_full: bool,
}

/// Why a command failed. Each variant says whether anything was changed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CommandError {
    /// This member may only read. Nothing was changed.
    #[error("this member may not write; ask an admin for the role `writer`")]
    ReadOnly,
    /// This member was removed from the store. Nothing was changed.
    #[error("this member was removed from the store, or has left it; ask an admin for a new invitation")]
    Removed,
    /// A key is empty. Nothing was changed.
    #[error("the key is empty; use a non-empty string")]
    KeyEmpty,
    /// A key is longer than [`crate::limits::KEY_BYTES_MAX`]. Nothing was changed.
    #[error(
        "the key has {bytes} bytes of UTF-8; at most {} are allowed",
        crate::limits::KEY_BYTES_MAX
    )]
    KeyTooLong {
        /// The length of the key in bytes of UTF-8.
        bytes: usize,
    },
    /// A plain key begins with U+0000. Nothing was changed.
    #[error("keys that begin with U+0000 hold rows; use another first character")]
    KeyReserved,
    /// The name of a field is empty or contains U+0000. Nothing was changed.
    #[error("the name of a field is empty or contains U+0000; use another name")]
    InvalidName,
    /// A value for a row, or an undo record, is not encoded as it should be. Nothing was changed.
    #[error("a value is not canonical CBOR of the type that its place needs")]
    Malformed,
    /// An update of a row that does not exist. Nothing was changed.
    #[error("{} has no row {}; it was deleted, or never inserted: use upsert to create it", row.collection(), row.id())]
    NoSuchRow {
        /// The row.
        row: RowKey,
    },
    /// An insert of a row that exists. Nothing was changed.
    #[error(
        "{} has a row {} already; leave the id out, change that row by upsert, or delete it first",
        row.collection(), row.id()
    )]
    RowExists {
        /// The row.
        row: RowKey,
    },
    /// A change of items in a field that holds another type of value. Nothing was changed.
    #[error("the field \"{field}\" does not hold {expected}; set it to one first")]
    WrongType {
        /// The name of the field.
        field: Key,
        /// The type that the change needs, in words.
        expected: &'static str,
    },
    /// An element of a set, or the name of a property, does not fit into a key together with the
    /// names of its collection, row and field. Nothing was changed.
    #[error(
        "an element or property name of \"{field}\" takes {bytes} bytes with the names of its row; at most {} are allowed: use an array for long texts",
        crate::limits::KEY_BYTES_MAX
    )]
    ItemTooLong {
        /// The name of the field.
        field: Key,
        /// The length of that key in bytes.
        bytes: usize,
    },
    /// A whole value is an object with a file among its properties. Nothing was changed.
    #[error("\"{field}\" has a file inside an object; write it by assign")]
    FileInObject {
        /// The name of the field.
        field: Key,
    },
    /// A value that is to be removed is not on this device. Nothing was changed.
    #[error("\"{field}\" cannot be removed while its value is not on this device; sync first")]
    FieldValueLost {
        /// The name of the field.
        field: Key,
    },
    /// A row would be larger than [`crate::rows::ROW_BYTES_MAX`]. Nothing was changed.
    #[error(
        "the row would take {bytes} bytes; at most {} are allowed: split it into several rows",
        crate::rows::ROW_BYTES_MAX
    )]
    RowTooLarge {
        /// The size of its entries in bytes.
        bytes: usize,
    },
    /// A value that an undo has to put back was not on this device when it was replaced. Nothing
    /// was changed.
    #[error("the change cannot be undone: the value before it is not on this device")]
    UndoValueLost,
    /// A value is longer than [`crate::limits::VALUE_BYTES_MAX`]. Nothing was changed.
    #[error(
        "the value takes {bytes} bytes; at most {} are allowed: split it over several keys",
        crate::limits::VALUE_BYTES_MAX
    )]
    ValueTooLarge {
        /// The length of the value in bytes.
        bytes: usize,
    },
    /// The transaction has more writes than [`crate::limits::TXN_EVENTS_MAX`]. Nothing was changed.
    #[error(
        "the transaction has {events} writes; at most {} are allowed: split it, or use setMany",
        crate::limits::TXN_EVENTS_MAX
    )]
    TransactionTooLarge {
        /// The number of writes.
        events: usize,
    },
    /// An increment of a key that holds a plain value, or of a field that holds no integer. Nothing
    /// was changed.
    #[error("\"{key}\" holds a value that is not a counter; delete it first, or count under another name")]
    NotACounter {
        /// The key, or the name of the field.
        key: Key,
    },
    /// A field that is incremented holds no integer. Nothing was changed.
    #[error("the field \"{field}\" holds no integer; set it to one first")]
    NotAnInteger {
        /// The name of the field.
        field: Key,
    },
    /// A counter would leave the range of ±(2^53 - 1), or an author's subtotal that of an `i64`.
    /// Nothing was changed.
    #[error("the counter \"{key}\" would leave the range of exact integers; delete it to restart at 0")]
    CounterOverflow {
        /// The key, or the name of the field.
        key: Key,
    },
    /// The store already has [`crate::limits::AUTHORS_MAX`] authors, and this opening would need
    /// another. Nothing was changed. Copy the data to a new store.
    #[error(
        "the store has had {} authors, one for each opening that wrote, which is the maximum; copy the data to a new store",
        crate::limits::AUTHORS_MAX
    )]
    TooManyAuthors,
    /// An [expected](super::WriteBatch::expected) key or row is no longer as it was read. Nothing
    /// was changed.
    #[error("the key \"{key}\" has changed since it was read; read it again")]
    Changed {
        /// The key, or the id of the row.
        key: Key,
    },
    /// A retry of a request, or of one of its operations, that was refused at its first execution.
    /// Nothing was changed.
    #[error("{}the former leading tab has refused this write: {}", row_prefix(row.as_ref()), kind.reason())]
    RefusedBefore {
        /// The reason.
        kind: RefusalKind,
        /// The row of the operation, if one that writes a row has failed alone.
        row: Option<RowKey>,
    },
    /// The change is visible, but storage fails at present. The change is lost if the process ends
    /// before storage works again.
    #[error("the change is visible but not stored: {}", .0.reason)]
    NotDurable(StorageFailure),
    /// Storage fails at present. Nothing was changed.
    #[error("nothing was changed: {}", .0.reason)]
    StorageFails(StorageFailure),
}

impl CommandError {
    /// Returns the kind of the error, without its details.
    pub fn kind(&self) -> RefusalKind {
        match self {
            Self::ReadOnly => RefusalKind::ReadOnly,
            Self::Removed => RefusalKind::Removed,
            Self::KeyEmpty
            | Self::KeyTooLong { .. }
            | Self::KeyReserved
            | Self::InvalidName
            | Self::ItemTooLong { .. } => RefusalKind::InvalidKey,
            Self::Malformed => RefusalKind::Malformed,
            Self::NoSuchRow { .. } => RefusalKind::NoSuchRow,
            Self::RowExists { .. } => RefusalKind::RowExists,
            Self::WrongType { .. } => RefusalKind::WrongType,
            Self::FileInObject { .. } => RefusalKind::NotStorable,
            Self::RowTooLarge { .. }
            | Self::ValueTooLarge { .. }
            | Self::TransactionTooLarge { .. }
            | Self::CounterOverflow { .. } => RefusalKind::TooLarge,
            Self::UndoValueLost | Self::FieldValueLost { .. } => RefusalKind::ValueLost,
            Self::NotACounter { .. } | Self::NotAnInteger { .. } => RefusalKind::NotACounter,
            Self::TooManyAuthors => RefusalKind::TooManyAuthors,
            Self::Changed { .. } => RefusalKind::Changed,
            Self::NotDurable(_) | Self::StorageFails(_) => RefusalKind::NotStored,
            Self::RefusedBefore { kind, .. } => *kind,
        }
    }
}

fn row_prefix(row: Option<&RowKey>) -> String {
    row.map_or_default(|row| format!("the row {} of {}: ", row.id(), row.collection()))
}
