//! Refusals: the parts of a request that were not executed, as the idempotency log keeps them.
//!
//! ```text
//! refusals = varint count, then for each: kind (1 byte), varint first operation, varint count
//! ```

use alloc::vec::Vec;
use core::ops::Range;

use crate::{
    limits::TXN_EVENTS_MAX,
    wire::{
        WireError,
        bytes::{Reader, Writer as _},
    },
};

/// Neighbouring operations of a request that were refused for one reason.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Refusal {
    /// Their indexes. The range is empty if the request was refused as a whole.
    pub operations: Range<usize>,
    /// The reason.
    pub kind: RefusalKind,
}

/// Why a write was refused. [`CommandError`](crate::replica::CommandError) has the details.
///
/// The disk holds the position of a kind in this list, so new ones go to its end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[allow(missing_docs, reason = "`reason` describes each")]
pub enum RefusalKind {
    NotStored,
    ReadOnly,
    Removed,
    InvalidKey,
    Malformed,
    NoSuchRow,
    RowExists,
    WrongType,
    NotStorable,
    TooLarge,
    ValueLost,
    NotACounter,
    TooManyAuthors,
    Changed,
}

/// All kinds in their order, each with its reason.
const KINDS: [(RefusalKind, &str); 14] = [
    (RefusalKind::NotStored, "it could not be stored; write again"),
    (RefusalKind::ReadOnly, "this member may not write"),
    (RefusalKind::Removed, "this member was removed"),
    (RefusalKind::InvalidKey, "a key or a name is invalid"),
    (RefusalKind::Malformed, "a value is malformed"),
    (RefusalKind::NoSuchRow, "there is no such row"),
    (RefusalKind::RowExists, "the row exists already"),
    (RefusalKind::WrongType, "an operator does not suit its field"),
    (RefusalKind::NotStorable, "a file is inside an object"),
    (RefusalKind::TooLarge, "it is too large"),
    (RefusalKind::ValueLost, "a value is not on this device"),
    (RefusalKind::NotACounter, "it increments no counter"),
    (RefusalKind::TooManyAuthors, "the store has too many authors"),
    (RefusalKind::Changed, "something has changed since it was read"),
];

impl RefusalKind {
    /// Returns the reason in words.
    pub fn reason(self) -> &'static str {
        KINDS[self as usize].1
    }
}

pub(crate) fn write_refusals(refusals: &[Refusal], out: &mut Vec<u8>) {
    out.varint(refusals.len() as u64);
    for Refusal { operations, kind } in refusals {
        out.byte(*kind as u8);
        out.varint(operations.start as u64);
        out.varint(operations.len() as u64);
    }
}

pub(crate) fn read_refusals(reader: &mut Reader<'_>) -> Result<Vec<Refusal>, WireError> {
    let mut refusals = Vec::new();
    for _ in 0..reader.length("refusals", TXN_EVENTS_MAX)? {
        let (kind, _) = *KINDS
            .get(usize::from(reader.byte()?))
            .ok_or(WireError::OutOfRange("kind of a refusal"))?;
        let first = reader.length("operations", TXN_EVENTS_MAX)?;
        let operations = first..first + reader.length("operations", TXN_EVENTS_MAX)?;
        refusals.push(Refusal { operations, kind });
    }
    Ok(refusals)
}
