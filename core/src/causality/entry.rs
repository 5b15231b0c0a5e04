//! Live entries: the values of events that no other event has superseded.

use super::{Dots, Key, Kind, StoredValue};
use crate::{
    id::Dot,
    time::{Hlc, Timestamp},
};

/// A live entry: one sibling of its key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Entry {
    /// The dot of the event that wrote the entry.
    pub dot: Dot,
    /// The key of the entry.
    pub key: Key,
    /// The value, or its hash and length if it is not in memory.
    pub value: StoredValue,
    /// Whether the value stands for itself or is its author's part of a counter.
    pub kind: Kind,
    /// When the entry expires, if it does.
    pub expires: Option<Timestamp>,
    /// The timestamp of the event that wrote the entry.
    pub hlc: Hlc,
    /// The dots that the event superseded.
    pub removes: Dots,
    /// Whether the value is deferred: it has yet to be fetched from a peer.
    pub deferred: bool,
}

/// A borrowed [`Entry`]. A store returns its entries in this form.
#[derive(Clone, Debug)]
pub struct EntryRef<'a> {
    /// The dot of the event that wrote the entry.
    pub dot: Dot,
    /// The key of the entry.
    pub key: &'a str,
    /// The value, or its hash and length if it is not in memory.
    pub value: &'a StoredValue,
    /// Whether the value stands for itself or is its author's part of a counter.
    pub kind: Kind,
    /// When the entry expires, if it does.
    pub expires: Option<Timestamp>,
    /// The timestamp of the event that wrote the entry.
    pub hlc: Hlc,
    /// The dots that the event superseded.
    pub removes: Dots,
    /// Whether the value is deferred: it has yet to be fetched from a peer.
    pub deferred: bool,
    /// Whether a store knows that the value is on the disk.
    pub persisted: bool,
}

/// The parts of an entry that reading a row needs. Unlike an [`EntryRef`], it costs no allocation.
#[derive(Clone, Copy)]
pub(crate) struct LentEntry<'a> {
    pub(crate) dot: Dot,
    pub(crate) key: &'a str,
    pub(crate) value: &'a StoredValue,
    pub(crate) expires: Option<Timestamp>,
    pub(crate) hlc: Hlc,
}

impl Entry {
    pub(crate) fn lend(&self) -> LentEntry<'_> {
        LentEntry {
            dot: self.dot,
            key: &self.key,
            value: &self.value,
            expires: self.expires,
            hlc: self.hlc,
        }
    }

    /// Borrows the entry.
    pub fn as_ref(&self) -> EntryRef<'_> {
        EntryRef {
            dot: self.dot,
            key: &self.key,
            value: &self.value,
            kind: self.kind,
            expires: self.expires,
            hlc: self.hlc,
            removes: self.removes.clone(),
            deferred: self.deferred,
            persisted: false,
        }
    }
}

impl From<EntryRef<'_>> for Entry {
    fn from(entry: EntryRef<'_>) -> Self {
        Self {
            dot: entry.dot,
            key: entry.key.into(),
            value: entry.value.clone(),
            kind: entry.kind,
            expires: entry.expires,
            hlc: entry.hlc,
            removes: entry.removes,
            deferred: entry.deferred,
        }
    }
}
