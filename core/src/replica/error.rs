//! Why commands fail.

use alloc::sync::Arc;
use core::fmt;

use crate::{causality::Key, rows::RowKey};

/// Why storage fails at present.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StorageFailure {
    /// The message of the storage backend.
    pub reason: Arc<str>,
    /// Whether the disk is full.
    pub is_full: bool,
}

/// Why a command failed. Each variant says whether anything was changed.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum CommandError {
    /// This member may only read. Nothing was changed.
    ReadOnly,
    /// This member was removed from the store. Nothing was changed.
    Removed,
    /// A key is empty. Nothing was changed.
    KeyEmpty,
    /// A key is longer than [`crate::limits::KEY_BYTES_MAX`]. Nothing was changed.
    KeyTooLong {
        /// The length of the key in bytes of UTF-8.
        bytes: usize,
    },
    /// A plain key begins with U+0000. Nothing was changed.
    KeyReserved,
    /// The name of a field is empty or contains U+0000. Nothing was changed.
    InvalidName,
    /// A value for a row, or an undo record, is not encoded as it should be. Nothing was changed.
    Malformed,
    /// An update of a row that does not exist. Nothing was changed.
    NoSuchRow {
        /// The row.
        row: RowKey,
    },
    /// An insert of a row that exists. Nothing was changed.
    RowExists {
        /// The row.
        row: RowKey,
    },
    /// A change of items in a field that holds another type of value. Nothing was changed.
    WrongType {
        /// The name of the field.
        field: Key,
        /// The type that the change needs, in words.
        expected: &'static str,
    },
    /// A row would be larger than [`crate::rows::ROW_BYTES_MAX`]. Nothing was changed.
    RowTooLarge {
        /// The size of its entries in bytes.
        bytes: usize,
    },
    /// A value that an undo has to put back was not on this device when it was replaced. Nothing
    /// was changed.
    UndoValueLost,
    /// A value is longer than [`crate::limits::VALUE_BYTES_MAX`]. Nothing was changed.
    ValueTooLarge {
        /// The length of the value in bytes.
        bytes: usize,
    },
    /// The transaction has more writes than [`crate::limits::TXN_EVENTS_MAX`]. Nothing was changed.
    TransactionTooLarge {
        /// The number of writes.
        events: usize,
    },
    /// An increment of a key that holds a plain value, or of a field that holds no integer. Nothing
    /// was changed.
    NotACounter {
        /// The key, or the name of the field.
        key: Key,
    },
    /// A field that is incremented holds no integer. Nothing was changed.
    NotAnInteger {
        /// The name of the field.
        field: Key,
    },
    /// The author's subtotal of a counter would leave the range of an `i64`, or a field that of
    /// ±(2^53 - 1). Nothing was changed.
    CounterOverflow {
        /// The key, or the name of the field.
        key: Key,
    },
    /// The store already has [`crate::limits::AUTHORS_MAX`] authors, and this opening would need
    /// another. Nothing was changed. Copy the data to a new store.
    TooManyAuthors,
    /// An [expected](super::WriteBatch::expected) key or row is no longer as it was read. Nothing
    /// was changed.
    Changed {
        /// The key, or the id of the row.
        key: Key,
    },
    /// The change is visible, but storage fails at present. The change is lost if the process ends
    /// before storage works again.
    NotDurable(StorageFailure),
    /// Storage fails at present. Nothing was changed.
    StorageFails(StorageFailure),
}

impl fmt::Display for CommandError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ReadOnly => write!(f, "this member may not write; ask an admin for the role `writer`"),
            Self::Removed => write!(
                f,
                "this member was removed from the store, or has left it; ask an admin for a new invitation"
            ),
            Self::KeyEmpty => write!(f, "the key is empty; use a non-empty string"),
            Self::KeyTooLong { bytes } => {
                write!(
                    f,
                    "the key has {bytes} bytes of UTF-8; at most {} are allowed",
                    crate::limits::KEY_BYTES_MAX
                )
            }
            Self::KeyReserved => write!(f, "keys that begin with U+0000 hold rows; use another first character"),
            Self::InvalidName => write!(f, "the name of a field is empty or contains U+0000; use another name"),
            Self::Malformed => write!(f, "a value is not canonical CBOR of the type that its place needs"),
            Self::RowExists { row } => write!(
                f,
                "{} has a row {} already; leave the id out, change that row by upsert, or delete it first",
                row.collection(),
                row.id()
            ),
            Self::NoSuchRow { row } => write!(
                f,
                "{} has no row {}; it was deleted, or never inserted: use upsert to create it",
                row.collection(),
                row.id()
            ),
            Self::WrongType { field, expected } => {
                write!(f, "the field \"{field}\" does not hold {expected}; set it to one first")
            }
            Self::RowTooLarge { bytes } => write!(
                f,
                "the row would take {bytes} bytes; at most {} are allowed: split it into several rows",
                crate::rows::ROW_BYTES_MAX
            ),
            Self::UndoValueLost => write!(
                f,
                "the change cannot be undone: the value before it is not on this device"
            ),
            Self::ValueTooLarge { bytes } => write!(
                f,
                "the value takes {bytes} bytes; at most {} are allowed: split it over several keys",
                crate::limits::VALUE_BYTES_MAX
            ),
            Self::TransactionTooLarge { events } => write!(
                f,
                "the transaction has {events} writes; at most {} are allowed: split it, or use setMany",
                crate::limits::TXN_EVENTS_MAX
            ),
            Self::NotACounter { key } => write!(
                f,
                "\"{key}\" holds a value that is not a counter; delete it first, or count under another name"
            ),
            Self::NotAnInteger { field } => write!(f, "the field \"{field}\" holds no integer; set it to one first"),
            Self::TooManyAuthors => write!(
                f,
                "the store has had {} authors, one for each opening that wrote, which is the maximum; copy the data to a new store",
                crate::limits::AUTHORS_MAX
            ),
            Self::CounterOverflow { key } => write!(
                f,
                "the counter \"{key}\" would leave the range of exact integers; delete it to restart at 0"
            ),
            Self::Changed { key } => write!(f, "the key \"{key}\" has changed since it was read; read it again"),
            Self::NotDurable(StorageFailure { reason, .. }) => {
                write!(f, "the change is visible but not stored: {reason}")
            }
            Self::StorageFails(StorageFailure { reason, .. }) => write!(f, "nothing was changed: {reason}"),
        }
    }
}

impl core::error::Error for CommandError {}
