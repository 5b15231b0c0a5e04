//! The value of an entry, in memory or evicted, and its identity by hash and length.

use alloc::{boxed::Box, vec::Vec};

use super::{Key, Value};
use crate::{
    files::Reference,
    id::{ContentHash, Dot},
};

/// The value of an event: in memory, or evicted and represented by its hash and length. Two values
/// are equal if their bytes are.
#[derive(Clone, Debug)]
pub enum StoredValue {
    /// The value is in memory.
    Loaded(Value),
    /// The value is elsewhere: on the disk, or not fetched from a peer yet.
    Evicted(Box<ContentId>),
}

/// Identifies a value by hash and length, so that it can be fetched and checked.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ContentId {
    /// The hash of the value's bytes.
    pub hash: ContentHash,
    /// The value's length in bytes.
    pub length: u32,
}

/// The pointer of a shared slice is never null, so the enum needs no extra space for its variant.
const _: () = assert!(size_of::<StoredValue>() == size_of::<Value>());

impl StoredValue {
    /// Returns an evicted value with this hash and length in bytes.
    pub fn evicted(hash: ContentHash, length: u32) -> Self {
        Self::Evicted(Box::new(ContentId { hash, length }))
    }

    /// Returns the value if it is in memory.
    pub fn loaded(&self) -> Option<&Value> {
        match self {
            Self::Loaded(value) => Some(value),
            Self::Evicted(_) => None,
        }
    }

    /// Returns the length of the value in bytes, also when it is evicted.
    pub fn len(&self) -> usize {
        match self {
            Self::Loaded(value) => value.len(),
            Self::Evicted(content_id) => content_id.length as usize,
        }
    }

    /// Whether the value has length 0.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether the value may be evicted or deferred: it is longer than its [`ContentId`] (36
    /// bytes), and no reference to a file. Others always stay in memory and are never sent as
    /// hashes.
    pub fn is_evictable(&self) -> bool {
        self.len() > size_of::<ContentId>() && self.file().is_none()
    }

    /// Returns the file that the value refers to, if it is in memory and does so.
    pub fn file(&self) -> Option<Reference> {
        Reference::parse(self.loaded()?)
    }

    /// Returns hash and length of the value. Computes the hash if the value is in memory.
    pub fn content_id(&self) -> ContentId {
        match self {
            Self::Loaded(value) => ContentId::of(value),
            Self::Evicted(content_id) => **content_id,
        }
    }
}

impl PartialEq for StoredValue {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Loaded(one), Self::Loaded(other)) => one == other,
            _ => self.len() == other.len() && self.content_id() == other.content_id(),
        }
    }
}

impl Eq for StoredValue {}

impl From<Value> for StoredValue {
    fn from(value: Value) -> Self {
        Self::Loaded(value)
    }
}

impl ContentId {
    /// Hashes a value.
    pub fn of(value: &[u8]) -> Self {
        Self {
            hash: ContentHash::of(value),
            // Values are bounded by 16 MiB everywhere, so the length always fits.
            length: u32::try_from(value.len()).unwrap_or(u32::MAX),
        }
    }
}

/// Returns the index of the first occurrence of each distinct value, in ascending order.
pub fn distinct<'a>(values: impl Iterator<Item = &'a StoredValue> + Clone) -> Vec<usize> {
    let loaded: Option<Vec<&[u8]>> = values.clone().map(|value| Some(&**value.loaded()?)).collect();
    if let Some(loaded) = loaded {
        return first_occurrences(&loaded);
    }
    let hashes = Vec::from_iter(values.map(|value| value.content_id().hash.0));
    first_occurrences(&Vec::from_iter(hashes.iter().map(|hash| hash.as_slice())))
}

/// Returns the index of the first occurrence of each distinct value, in ascending order.
pub(crate) fn first_occurrences(values: &[&[u8]]) -> Vec<usize> {
    let mut indexes: Vec<usize> = (0..values.len()).collect();
    // The first of several equal values stays first.
    indexes.sort_unstable_by_key(|&index| (values[index], index));
    indexes.dedup_by(|later, first| values[*later] == values[*first]);
    indexes.sort_unstable();
    indexes
}

/// A reference to an evicted value, as a request to read or fetch it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ValueRef {
    /// The dot of the entry.
    pub dot: Dot,
    /// The key of the entry.
    pub key: Key,
    /// Hash and length of the value.
    pub content_id: ContentId,
}

impl ValueRef {
    /// Returns a reference to the value if it is evicted, and `None` if it is in memory.
    pub fn of(dot: Dot, key: &str, value: &StoredValue) -> Option<Self> {
        match value {
            StoredValue::Loaded(_) => None,
            StoredValue::Evicted(content_id) => Some(Self {
                dot,
                key: key.into(),
                content_id: **content_id,
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loaded_and_evicted_values_are_equal_if_their_bytes_are() {
        let loaded = |bytes: &[u8]| StoredValue::Loaded(Value::from(bytes));
        let evicted = |bytes: &[u8]| StoredValue::Evicted(Box::new(ContentId::of(bytes)));
        for one in [loaded, evicted] {
            for other in [loaded, evicted] {
                assert_eq!(one(b"abc"), other(b"abc"));
                assert_ne!(one(b"abc"), other(b"abd"));
                assert_ne!(one(b"abc"), other(b""));
            }
        }
    }
}
