//! An author's part of a counter in a row.

use alloc::vec::Vec;

use super::cbor;
use crate::causality::{Entry, StoredValue, Value, counter};

/// The sum of an author's additions to a field, stored as the array `[additions, amount]`.
///
/// An undo may copy a subtotal to a new event. The number of additions tells the copy of an older
/// subtotal from the present one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct Subtotal {
    pub(crate) additions: i64,
    pub(crate) amount: i64,
}

impl Subtotal {
    /// Returns the subtotal that counts among the siblings of one key: that with the most
    /// additions.
    pub(crate) fn of(siblings: &[Entry]) -> Self {
        let subtotals = siblings.iter().map(|entry| Self::decode(&entry.value));
        subtotals.max().unwrap_or_default()
    }

    /// Decodes a subtotal. Any other value adds nothing.
    pub(crate) fn decode(value: &StoredValue) -> Self {
        // The result must not depend on whether a long value is in memory.
        let items = value
            .loaded()
            .filter(|_| !value.is_evictable())
            .and_then(|value| cbor::array(value));
        let numbers = items.and_then(|items| items.into_iter().map(counter::decode).collect::<Option<Vec<_>>>());
        match numbers.as_deref() {
            Some(&[additions, amount]) => Self { additions, amount },
            _ => Self::default(),
        }
    }

    /// Returns the encoding of the subtotal after one more addition. `None` if it overflows.
    pub(crate) fn plus(self, amount: i64) -> Option<Value> {
        let mut out = Vec::new();
        cbor::write_head(cbor::ARRAY, 2, &mut out);
        out.extend_from_slice(&counter::encode(self.additions.checked_add(1)?));
        out.extend_from_slice(&counter::encode(self.amount.checked_add(amount)?));
        Some(out.into())
    }
}
