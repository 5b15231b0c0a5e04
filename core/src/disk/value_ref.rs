//! Where to find values that are not in memory.
//!
//! A value is in the page of its key or, if it is large, in a record of its own. Pages are split
//! and joined over time, but each time in one transaction. So at any time, the page of a key is the
//! last page that begins at or before the key, and it has all live entries of the key that were in
//! a page before.

use alloc::vec::Vec;

use super::{
    DiskError, INLINE_BYTES_MAX, page,
    record::{Key as RecordKey, unseal},
};
use crate::{
    causality::{ContentId, Entry, Key, StoredValue, Value, ValueRef},
    id::Dot,
};

impl ValueRef {
    /// Returns the key of the record to look for. The value is in the last record at or before this
    /// key.
    pub fn record_key(&self) -> Vec<u8> {
        if self.is_large() {
            RecordKey::Body(self.dot).bytes()
        } else {
            RecordKey::Page(&self.key).bytes()
        }
    }

    /// Returns the value from the record that was found, if the record contains it and the value
    /// has the expected hash.
    ///
    /// # Errors
    /// If the record is damaged.
    pub fn read(&self, (record_key, record): (&[u8], &[u8])) -> Result<Option<Value>, DiskError> {
        let mut values = values(record_key, record)?.into_iter();
        let value = values.find_map(|(dot, value)| (dot == self.dot).then_some(value));
        Ok(value.and_then(|value| self.verify(value)))
    }

    /// Returns the value if it has the expected hash and length.
    pub fn verify(&self, value: Value) -> Option<Value> {
        (ContentId::of(&value) == self.content_id).then_some(value)
    }

    /// Returns whether the value has a record of its own, and is in no page.
    pub fn is_large(&self) -> bool {
        self.content_id.length as usize > INLINE_BYTES_MAX
    }
}

/// Returns the values in a record: those of a page, or a large value. Other records have none.
///
/// # Errors
/// If the record is damaged.
pub fn values(record_key: &[u8], record: &[u8]) -> Result<Vec<(Dot, Value)>, DiskError> {
    let key = RecordKey::parse(record_key)?;
    let payload = unseal(record_key, record, key.name())?;
    match key {
        RecordKey::Page(_) => {
            let (_, entries) = page::decode(payload).map_err(|error| key.damaged(error))?;
            Ok(entries.into_iter().filter_map(loaded_value).collect())
        }
        RecordKey::Body(dot) => Ok(Vec::from([(dot, Value::from(payload))])),
        _ => Ok(Vec::new()),
    }
}

/// Returns the entries of a page, and the first key of the next page if there is one. `None` if the
/// record is no page, or is damaged.
pub fn page_entries(record_key: &[u8], record: &[u8]) -> Option<(Option<Key>, Vec<Entry>)> {
    let key = RecordKey::parse(record_key)
        .ok()
        .filter(|key| matches!(key, RecordKey::Page(_)))?;
    page::decode(unseal(record_key, record, key.name()).ok()?).ok()
}

fn loaded_value(entry: Entry) -> Option<(Dot, Value)> {
    match entry.value {
        StoredValue::Loaded(value) => Some((entry.dot, value)),
        StoredValue::Evicted(_) => None,
    }
}
