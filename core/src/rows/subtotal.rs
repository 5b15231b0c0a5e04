//! The increments of a field: each author's subtotal, and their total.

use alloc::vec::Vec;
use core::ops::{Add, Sub};

use super::{RowKey, cbor, released};
use crate::causality::{Entry, StoredValue, Value, counter};

/// The CBOR tag 129 in front of the total in the marker of a counted field.
const MARKER_TAG: &[u8] = &[0xd8, 129];

/// Some increments.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct Total {
    /// Their number, without those that were undone. It tells a missing field from a count of 0.
    pub(crate) increments: i128,
    /// Their sum.
    pub(crate) amount: i128,
}

/// An author's increments of a field, stored as the array `[revision, increments, amount]`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct Subtotal {
    /// How often the author has changed it. An undo may copy a subtotal to a new event, and this
    /// tells the copy of an older subtotal from the present one.
    pub(crate) revision: i128,
    pub(crate) total: Total,
}

impl Total {
    /// Returns the marker that removes a field with these increments. `None` if it overflows.
    ///
    /// The subtotals have to stay, because their authors go on counting from them. So the marker
    /// says which increments no longer count.
    pub(crate) fn to_marker(self) -> Option<Value> {
        encode(MARKER_TAG, &[self.increments, self.amount])
    }

    /// Decodes the result of [`Self::to_marker`].
    pub(crate) fn of_marker(value: &StoredValue) -> Option<Self> {
        match decode(MARKER_TAG, value)?[..] {
            [increments, amount] => Some(Self { increments, amount }),
            _ => None,
        }
    }
}

impl Subtotal {
    /// Returns the subtotal that counts among the siblings of one key: the latest revision.
    pub(crate) fn of(siblings: &[Entry]) -> Self {
        let subtotals = siblings.iter().map(|entry| Self::decode(&entry.value));
        subtotals.max().unwrap_or_default()
    }

    /// Decodes a subtotal. Any other value adds nothing.
    pub(crate) fn decode(value: &StoredValue) -> Self {
        let numbers = decode(&[], value).unwrap_or_default();
        let numbers = numbers[..].try_into().ok().or_else(|| released::subtotal(&numbers));
        let [revision, increments, amount] = numbers.unwrap_or_default();
        let total = Total { increments, amount };
        Self { revision, total }
    }

    /// Returns the total of the corrections that undo increments of this revision, given its key
    /// and the sorted entries of its field.
    pub(super) fn corrections(self, key: &str, entries: &[Entry]) -> Total {
        let later = &entries[entries.partition_point(|entry| entry.key.as_str() <= key)..];
        let corrections = later.chunk_by(|one, other| one.key == other.key).map_while(|siblings| {
            let (subtotal, revision) = RowKey::split_correction(&siblings[0].key)?;
            (subtotal == key).then_some((revision, siblings))
        });
        let own = corrections.filter(|(revision, _)| *revision <= self.revision);
        own.fold(Total::default(), |sum, (_, siblings)| sum + Self::of(siblings).total)
    }

    /// Returns whether any of its increments was undone.
    pub(super) fn has_undos(self) -> bool {
        self.revision > self.total.increments
    }

    /// Returns its numbers, as [`Self::from_numbers`] takes them.
    pub(super) fn numbers(self) -> [i64; 3] {
        [self.revision, self.total.increments, self.total.amount].map(|number| number as i64)
    }

    pub(super) fn from_numbers(numbers: [i64; 3]) -> Self {
        let [revision, increments, amount] = numbers.map(i128::from);
        let total = Total { increments, amount };
        Self { revision, total }
    }

    /// Returns the encoding of the next revision. `None` if it overflows.
    pub(crate) fn plus(self, change: Total) -> Option<Value> {
        let Total { increments, amount } = self.total + change;
        encode(&[], &[self.revision + 1, increments, amount])
    }
}

// Stored numbers have 64 bits, and a row has far fewer than 2^63 entries. So no sum overflows.
impl Add for Total {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            increments: self.increments + other.increments,
            amount: self.amount + other.amount,
        }
    }
}

impl Sub for Total {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self {
            increments: self.increments - other.increments,
            amount: self.amount - other.amount,
        }
    }
}

fn encode(tag: &[u8], numbers: &[i128]) -> Option<Value> {
    let mut out = tag.to_vec();
    cbor::write_head(cbor::ARRAY, numbers.len(), &mut out);
    for number in numbers {
        out.extend_from_slice(&counter::encode(i64::try_from(*number).ok()?));
    }
    Some(out.into())
}

fn decode(tag: &[u8], value: &StoredValue) -> Option<Vec<i128>> {
    let array = value.loaded()?.strip_prefix(tag)?;
    // The result must not depend on whether a long value is in memory.
    let items = cbor::array((!value.is_evictable()).then_some(array)?)?;
    items
        .into_iter()
        .map(|item| counter::decode(item).map(i128::from))
        .collect()
}
