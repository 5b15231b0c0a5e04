//! The keys of a store, found by text, by number and in key order.

use alloc::string::String;
use core::{num::NonZeroU32, ops::Bound};

use hashbrown::hash_table::Entry;

use super::{
    entry_slot::{KeyNumber, NO_SLOT, Slot},
    index::Index,
    key_order::KeyOrder,
    secret_hasher::SecretHasher,
    slab::Slab,
};
use crate::causality::Key;

/// A range of keys. Keys are sorted by their UTF-8 bytes, which is also the order of their code
/// points. All bounds that are given apply together.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Scan<'a> {
    /// Only keys with this prefix.
    pub prefix: &'a str,
    /// Only keys greater than or equal to this one.
    pub gte: Option<&'a str>,
    /// Only keys greater than this one.
    pub gt: Option<&'a str>,
    /// Only keys less than or equal to this one.
    pub lte: Option<&'a str>,
    /// Only keys less than this one.
    pub lt: Option<&'a str>,
    /// Iterate from the last key to the first.
    pub reverse: bool,
}

/// A key that has entries. Takes 24 bytes beyond its text.
#[derive(Clone, Debug)]
pub(super) struct Record {
    pub(super) text: Key,
    /// The sibling with the greatest rank. The others are linked behind it.
    pub(super) head: Slot,
    /// Never zero, so that an `Option` of the record takes no extra memory.
    hash: NonZeroU32,
}

const _: () = assert!(size_of::<Option<Record>>() == 24);

/// The number of parts of the index. With a million keys, each part has about four thousand.
const INDEX_PARTS: usize = 256;

#[derive(Clone, Debug)]
pub(super) struct Keys {
    keys: Slab<Record>,
    hasher: SecretHasher,
    index: Index<INDEX_PARTS>,
    order: KeyOrder,
}

impl Keys {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            keys: Slab::default(),
            hasher: SecretHasher::new(seed),
            index: Index::default(),
            order: KeyOrder::default(),
        }
    }

    pub(super) fn find(&self, text: &str) -> Option<KeyNumber> {
        let eq = |key: KeyNumber| self.keys[key].text == *text;
        self.index.find(self.short_hash(text).get(), eq)
    }

    pub(super) fn find_or_add(&mut self, text: &Key) -> KeyNumber {
        let hash = self.short_hash(text);
        let keys = &self.keys;
        let eq = |key: KeyNumber| keys[key].text == *text;
        let vacant = match self.index.entry(hash.get(), eq, |key| keys[key].hash.get()) {
            Entry::Occupied(found) => return *found.get(),
            Entry::Vacant(vacant) => vacant,
        };
        let number = self.keys.insert(Record {
            text: text.clone(),
            head: NO_SLOT,
            hash,
        });
        vacant.insert(number);
        self.order.insert(number, text, |key| &self.keys[key].text);
        number
    }

    pub(super) fn remove(&mut self, number: KeyNumber) {
        let keys = &self.keys;
        let hash = |number: KeyNumber| keys[number].hash.get();
        self.index.remove(hash(number), number, hash);
        self.order.remove(number, |key| &keys[key].text);
        self.keys.remove(number);
    }

    pub(super) fn get(&self, number: KeyNumber) -> &Record {
        &self.keys[number]
    }

    pub(super) fn get_mut(&mut self, number: KeyNumber) -> &mut Record {
        &mut self.keys[number]
    }

    pub(super) fn scan<'a>(&'a self, scan: &Scan<'_>) -> impl Iterator<Item = KeyNumber> + use<'a> {
        let prefix_end = end_of_prefix(scan.prefix);
        let low = [
            Some(Bound::Included(scan.prefix)),
            scan.gte.map(Bound::Included),
            scan.gt.map(Bound::Excluded),
        ];
        let high = [
            prefix_end.as_deref().map(Bound::Excluded),
            scan.lte.map(Bound::Included),
            scan.lt.map(Bound::Excluded),
        ];
        // The narrowest of several bounds applies: the last of the lower and the first of the upper
        // ones.
        let text = |key: KeyNumber| &self.keys[key].text;
        let position = |bound: &Bound<&str>, is_low: bool| match *bound {
            Bound::Included(key) => self.order.position(key, !is_low, text),
            Bound::Excluded(key) => self.order.position(key, is_low, text),
            Bound::Unbounded => self.order.end(),
        };
        let first = low
            .iter()
            .flatten()
            .map(|bound| position(bound, true))
            .max()
            .unwrap_or_default();
        let end = high
            .iter()
            .flatten()
            .map(|bound| position(bound, false))
            .min()
            .unwrap_or_else(|| self.order.end());
        self.order.range(first, end, scan.reverse)
    }

    fn short_hash(&self, text: &str) -> NonZeroU32 {
        NonZeroU32::new(self.hash(text) as u32).unwrap_or(NonZeroU32::MIN)
    }

    pub(super) fn hash(&self, text: &str) -> u64 {
        self.hasher.hash(text)
    }
}

/// Returns the first string after all strings with this prefix, or `None` if there is none.
fn end_of_prefix(prefix: &str) -> Option<String> {
    let mut end = String::from(prefix);
    while let Some(last) = end.pop() {
        // Skip the surrogates, which are no valid `char`s.
        let next = if last == '\u{D7FF}' {
            Some('\u{E000}')
        } else {
            char::from_u32(u32::from(last) + 1)
        };
        if let Some(next) = next {
            end.push(next);
            return Some(end);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    fn scanned(scan: &Scan<'_>) -> Vec<String> {
        let texts = [
            "b",
            "a/2",
            "a",
            "\u{10FFFF}z",
            "a/1",
            "a/\u{10FFFF}",
            "\u{D7FF}x",
            "\u{10FFFF}",
        ];
        let mut keys = Keys::new(7);
        for text in texts {
            keys.find_or_add(&Key::from(text));
        }
        keys.scan(scan).map(|key| String::from(&*keys.get(key).text)).collect()
    }

    #[test]
    fn applies_all_bounds_of_a_range() {
        let all = Scan::default();
        assert_eq!(scanned(&all).len(), 8);
        let cases: [(Scan<'_>, &[&str]); 9] = [
            (Scan { prefix: "a/", ..all }, &["a/1", "a/2", "a/\u{10FFFF}"]),
            (
                Scan {
                    prefix: "a/",
                    reverse: true,
                    ..all
                },
                &["a/\u{10FFFF}", "a/2", "a/1"],
            ),
            (
                Scan {
                    prefix: "\u{D7FF}",
                    ..all
                },
                &["\u{D7FF}x"],
            ),
            (
                Scan {
                    prefix: "\u{10FFFF}",
                    ..all
                },
                &["\u{10FFFF}", "\u{10FFFF}z"],
            ),
            (
                Scan {
                    gte: Some("a/1"),
                    lt: Some("b"),
                    ..all
                },
                &["a/1", "a/2", "a/\u{10FFFF}"],
            ),
            (
                Scan {
                    gt: Some("a/1"),
                    lte: Some("b"),
                    ..all
                },
                &["a/2", "a/\u{10FFFF}", "b"],
            ),
            (
                Scan {
                    gte: Some("a/1"),
                    gt: Some("a/1"),
                    lt: Some("a/2"),
                    ..all
                },
                &[],
            ),
            (
                Scan {
                    gte: Some("b"),
                    lt: Some("a"),
                    ..all
                },
                &[],
            ),
            (
                Scan {
                    prefix: "a",
                    gt: Some("c"),
                    ..all
                },
                &[],
            ),
        ];
        for (scan, expected) in cases {
            assert_eq!(scanned(&scan), expected, "{scan:?}");
        }
    }
}
