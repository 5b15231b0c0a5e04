//! Pruned values: heads, objects and sets that lack some of their items (PROTOCOL.md, "Pruning").
//!
//! ```text
//! pruned = tag 135, [origin, value]
//! ```
//!
//! The *origin* is the digest of the complete value. Keys name a value by that, and it tells which
//! pruned values are parts of the same one.

use alloc::{borrow::Cow, string::String, vec::Vec};

use super::{
    Item, SEED_TAG,
    cbor::{self, Pair, UNDEFINED},
    digest,
    digests::digest_of_hash,
    items_of,
};
use crate::causality::{Entry, StoredValue};

const TAG: &[u8] = &[0xd8, 135, 0x82];

/// A head has fields, and these have items. Nothing deeper is pruned.
const LEVELS: u8 = 2;

/// A stored value, split into its origin and its contents.
#[derive(Clone, Copy)]
pub(super) struct Unwrapped<'a> {
    /// `None` if the value is complete.
    pub(super) origin: Option<&'a str>,
    pub(super) value: &'a [u8],
}

impl<'a> Unwrapped<'a> {
    pub(super) fn of(stored: &'a [u8]) -> Self {
        let split = || {
            let (origin, value) = cbor::split_item(stored.strip_prefix(TAG)?)?;
            let origin = Some(cbor::text(origin)?);
            Some(Self { origin, value })
        };
        split().unwrap_or(Self {
            origin: None,
            value: stored,
        })
    }

    /// Returns the digest of the complete value.
    pub(super) fn digest(self) -> String {
        self.origin.map_or_else(|| digest(self.value), String::from)
    }

    /// Returns the fields of a head, or the items of an object or a set.
    pub(super) fn items(self) -> Vec<Pair<'a>> {
        items_of(self.split_seed_tag().1).unwrap_or_default()
    }

    /// Returns the stored form of the same value with other items, which are sorted.
    pub(super) fn with_items(self, items: &[(&[u8], Cow<'_, [u8]>)]) -> Vec<u8> {
        let items = Vec::from_iter(items.iter().map(|(name, value)| (*name, &**value)));
        let (seed_tag, container) = self.split_seed_tag();
        let encoded = match Item::of(container) {
            Some(Item::Element) => cbor::encode_set(&items),
            _ => cbor::encode_map(&items),
        };
        let (origin, value) = (self.digest(), [seed_tag, &encoded].concat());
        match digest(&value) == origin {
            true => value,
            false => [TAG, &cbor::encode_text(&origin), &value].concat(),
        }
    }

    /// Returns the value for a reader: without the names of pruned properties.
    pub(super) fn shown(self) -> Cow<'a, [u8]> {
        match self.origin.and_then(|_| cbor::pairs(self.value)) {
            Some(mut pairs) => {
                pairs.retain(|(_, value)| *value != UNDEFINED);
                cbor::encode_map(&pairs).into()
            }
            None => self.value.into(),
        }
    }

    fn split_seed_tag(self) -> (&'a [u8], &'a [u8]) {
        let untagged = self.value.strip_prefix(SEED_TAG);
        untagged.map_or((&[], self.value), |map| (SEED_TAG, map))
    }
}

impl Entry {
    /// Returns whether this is the other entry, or a copy that an undo or a restore has made of it.
    ///
    /// A copy has a new dot and keeps its timestamp. But concurrent writes can have the same
    /// timestamp, so the values have to have the same origin, too.
    pub(crate) fn is_copy_of(&self, other: &Self) -> bool {
        self.hlc == other.hlc && self.key == other.key && have_same_origin(&self.value, &other.value)
    }
}

/// Returns whether a value is in memory and lacks items.
pub(crate) fn is_pruned(value: &StoredValue) -> bool {
    value.loaded().is_some_and(|value| value.starts_with(TAG))
}

/// Returns whether two values were equal before they were pruned.
pub(crate) fn have_same_origin(one: &StoredValue, other: &StoredValue) -> bool {
    one == other || (is_pruned(one) || is_pruned(other)) && origin(one) == origin(other)
}

/// Returns the digest that a value had before it was pruned. If a pruned value is not in memory,
/// the result is its own digest.
pub(super) fn origin(value: &StoredValue) -> String {
    match value {
        StoredValue::Loaded(value) => Unwrapped::of(value).digest(),
        StoredValue::Evicted(content_id) => digest_of_hash(&content_id.hash.0),
    }
}

/// Returns whether a value has the origin and all items of another one.
pub(crate) fn includes(whole: &StoredValue, part: &StoredValue) -> bool {
    have_same_origin(whole, part)
        && match (whole.loaded(), part.loaded()) {
            (Some(whole), Some(part)) => *union(whole, part) == **whole,
            _ => !is_pruned(whole),
        }
}

/// Returns a short value with the same origin as a pruned one.
pub(crate) fn emptied(stored: &[u8]) -> Vec<u8> {
    Unwrapped::of(stored).with_items(&[])
}

/// Returns the items of two parts of one value. Of parts of different values, it returns the first.
pub(crate) fn union<'a>(one: &'a [u8], other: &'a [u8]) -> Cow<'a, [u8]> {
    union_within(one, other, LEVELS)
}

fn union_within<'a>(one: &'a [u8], other: &'a [u8], levels: u8) -> Cow<'a, [u8]> {
    let (first, second) = (Unwrapped::of(one), Unwrapped::of(other));
    if one == UNDEFINED {
        return other.into();
    } else if first.origin.is_none() || levels == 0 || one == other || first.digest() != second.digest() {
        return one.into();
    }
    let mut all = [first.items(), second.items()].concat();
    all.sort_by_key(|(name, _)| *name);
    let names = all.chunk_by(|(name, _), (next, _)| name == next);
    let items = names.map(|same| (same[0].0, union_within(same[0].1, same[same.len() - 1].1, levels - 1)));
    first.with_items(&Vec::from_iter(items)).into()
}
