//! Undo records: the entries that a write batch has removed and added.
//!
//! The caller keeps them in memory and hands them back, perhaps to another process. They never
//! leave the device.
//!
//! ```text
//! record = to the end: flags (1 byte), key (length, text), hlc, [expiry], length of the value,
//!          the value or its hash (32)
//! flags  = 1 added, 2 written by this replica, 4 counter, 8 hash, 16 expires, 32 kept
//! ```

use alloc::vec::Vec;

use super::{
    CommandError,
    draft::{Draft, Writer},
};
use crate::{
    causality::{Entry, Key, Kind, StoredValue, Value},
    id::ContentHash,
    limits::{EXPIRY_MAX, KEY_BYTES_MAX, VALUE_BYTES_MAX},
    ordered::OrderedMap,
    rows::{Part, Place, RowKey},
    time::{Hlc, Timestamp},
    wire::bytes::{DecodeError, Reader, Writer as _},
};

const ADDED: u8 = 1;
const OWN: u8 = 2;
const COUNTER: u8 = 4;
const HASH: u8 = 8;
const EXPIRES: u8 = 16;
const KEPT: u8 = 32;

/// A recorded entry. Entries are recognised by their values, because an undo gives them new dots.
#[derive(Debug)]
pub(super) struct Recorded {
    pub(super) value: StoredValue,
    pub(super) kind: Kind,
    pub(super) hlc: Hlc,
    pub(super) expires: Option<Timestamp>,
}

impl Recorded {
    pub(super) fn matches(&self, entry: &Entry) -> bool {
        self.kind == entry.kind && self.value == entry.value
    }
}

/// The combined effect of several batches on a key.
#[derive(Debug, Default)]
pub(super) struct Difference {
    pub(super) added: Vec<Recorded>,
    pub(super) removed: Vec<Recorded>,
    /// The values of a field on top of which it was incremented.
    pub(super) kept: Vec<Recorded>,
}

/// The differences of a plain key, or of all keys of a row.
pub(super) type Unit = OrderedMap<Key, Difference>;

/// Appends the difference of a draft to a record. An undo need not put back an expired entry.
pub(super) fn write(draft: &Draft, writer: &Writer<'_>, out: &mut Vec<u8>) {
    for entry in draft
        .removed
        .iter()
        .filter(|entry| !writer.store.is_expired(entry.expires))
    {
        write_entry(entry, if writer.owns(entry) { OWN } else { 0 }, out);
    }
    draft.added().for_each(|entry| write_entry(entry, ADDED, out));
    let Some(row) = RowKey::of(&draft.unit) else { return };
    for entry in draft.added() {
        if let Place::Field(name, Part::Subtotal) = row.place(&entry.key) {
            draft
                .siblings(&row.field(name))
                .iter()
                .for_each(|value| write_entry(value, KEPT, out));
        }
    }
}

fn write_entry(entry: &Entry, flags: u8, out: &mut Vec<u8>) {
    // An added or kept value only has to be recognised.
    let value = entry
        .value
        .loaded()
        .filter(|_| flags & (ADDED | KEPT) == 0 || !entry.value.is_evictable());
    let counter = if entry.kind == Kind::Counter { COUNTER } else { 0 };
    let expires = if entry.expires.is_some() { EXPIRES } else { 0 };
    out.byte(flags | counter | expires | if value.is_none() { HASH } else { 0 });
    out.text(&entry.key);
    out.varint(entry.hlc.0);
    entry.expires.iter().for_each(|at| out.varint(at.0));
    out.varint(entry.value.len() as u64);
    match value {
        Some(value) => out.put(value),
        None => out.put(&entry.value.content_id().hash.0),
    }
}

/// Joins records, from the oldest to the latest. Returns the units by their plain keys, and by the
/// keys of their heads.
pub(super) fn units(records: &[Value]) -> Result<OrderedMap<Key, Unit>, CommandError> {
    let mut units: OrderedMap<Key, Unit> = OrderedMap::new();
    for record in records {
        let mut later = OrderedMap::<Key, Vec<(u8, Recorded)>>::new();
        let mut reader = Reader::new(record);
        while !reader.is_empty() {
            let read = read_entry(&mut reader).ok().filter(|(_, key, _)| !key.is_empty());
            let (flags, key, entry) = read.ok_or(CommandError::Malformed)?;
            later.entry(key).or_default().push((flags, entry));
        }
        for (key, entries) in later {
            let unit = RowKey::of(&key).map_or_else(|| key.clone(), |row| row.head().clone());
            units.entry(unit).or_default().entry(key).or_default().append(entries);
        }
    }
    Ok(units)
}

/// Returns the keys under which an undo may remove entries.
pub(super) fn written_keys(records: &[Value]) -> Vec<Key> {
    let keys = units(records).unwrap_or_default().into_values().flatten();
    keys.filter(|(_, difference)| !difference.added.is_empty())
        .map(|(key, _)| key)
        .collect()
}

fn read_entry(reader: &mut Reader<'_>) -> Result<(u8, Key, Recorded), DecodeError> {
    let flags = reader.byte()?;
    let key = reader.text(KEY_BYTES_MAX)?.into();
    let hlc = Hlc(reader.varint()?);
    let expires = (flags & EXPIRES != 0).then(|| reader.varint()).transpose()?;
    let expires = expires.map(|at| Timestamp(at).min(EXPIRY_MAX));
    let length = reader.length("value", VALUE_BYTES_MAX)?;
    let value = match flags & HASH {
        0 => StoredValue::Loaded(reader.take(length)?.into()),
        _ => StoredValue::evicted(ContentHash(reader.array()?), length as u32),
    };
    let kind = if flags & COUNTER == 0 {
        Kind::Value
    } else {
        Kind::Counter
    };
    Ok((
        flags,
        key,
        Recorded {
            value,
            kind,
            hlc,
            expires,
        },
    ))
}

impl Difference {
    /// Adds the entries of a later batch.
    fn append(&mut self, entries: Vec<(u8, Recorded)>) {
        let count = self.added.len();
        let (mut added, mut removed) = (Vec::new(), Vec::new());
        for (flags, entry) in entries {
            let is_same = |earlier: &Recorded| earlier.kind == entry.kind && earlier.value == entry.value;
            match self.added.iter().position(is_same).filter(|_| flags & OWN != 0) {
                Some(at) => drop(self.added.remove(at)),
                None if flags & KEPT != 0 => self.kept.push(entry),
                None if flags & ADDED == 0 => removed.push(entry),
                None => added.push(entry),
            }
        }
        // An earlier value that this batch did not remove was replaced by somebody else. So the
        // values that it had replaced must not come back either.
        let is_written = !added.is_empty() || !removed.is_empty() || self.added.len() < count;
        if is_written && self.added.iter().any(|earlier| earlier.kind == Kind::Value) {
            self.added.clear();
            self.removed.clear();
        }
        self.added.extend(added);
        self.removed.extend(removed);
    }
}
