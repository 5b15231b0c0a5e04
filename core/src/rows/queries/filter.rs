//! The conditions of a query. `wasm/ts/queries/condition.ts` tests them in the same way, and
//! `wasm/tests/vectors/conditions.json` checks both.

use alloc::{boxed::Box, string::String, vec::Vec};

use super::{Column, write_sort_key};
use crate::{
    causality::{Key, Value},
    id::{Dot, MemberId},
    rows::{Fold, cbor},
};

/// The first sort key or position of a range, and the first one after it.
pub type KeyRange = (Vec<u8>, Vec<u8>);

/// Which rows a query selects.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Filter {
    /// Those that pass each of these. Without any, all rows.
    All(Vec<Filter>),
    /// Those that pass one of these.
    Any(Vec<Filter>),
    /// Those that fail this one.
    Not(Box<Filter>),
    /// Those whose field meets a condition. The direction of the column does not matter.
    Field(Column, Condition),
    /// Those with some words. It must be one of the query's outermost conditions.
    Search(Search),
    /// Those with an entry that an earlier state lacked.
    Changed(Unseen),
}

/// The rows in which each of some words occurs, in any of some fields.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Search {
    /// The words, with white space between them.
    pub words: String,
    /// The fields that may hold strings, also in a set or an array.
    pub strings: Vec<Column>,
    /// The fields that hold documents.
    pub documents: Vec<Key>,
    /// The folding of words and texts.
    pub fold: Fold,
}

/// The entries that a version vector does not cover.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Unseen {
    /// Each author (16 bytes) and its last event (8, big-endian), sorted.
    pub vector: Value,
    /// The member whose entries do not count.
    pub except: Option<MemberId>,
}

impl Unseen {
    pub(super) fn includes(&self, dot: Dot) -> bool {
        let counts = self.vector.as_chunks::<24>().0;
        let author = u128::from_be_bytes(dot.author.0);
        let author_of = |count: &[u8; 24]| count.first_chunk().map_or(0, |bytes| u128::from_be_bytes(*bytes));
        let found = counts.get(counts.partition_point(|count| author_of(count) < author));
        let last = found
            .filter(|count| author_of(count) == author)
            .and_then(|count| count.last_chunk());
        dot.n > last.map_or(0, |bytes| u64::from_be_bytes(*bytes)) && self.except != Some(dot.author.member())
    }
}

/// The tests that a value must all pass.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Condition {
    /// Its sort key lies in one of these. They ascend, and do not overlap. An id is its own key.
    pub ranges: Vec<KeyRange>,
    /// Whether each range has a single value, whose sort key is its start.
    pub is_values: bool,
    /// It is a set or an array, and a member meets this.
    pub has: Option<Box<Condition>>,
    /// It fails this.
    pub not: Option<Box<Condition>>,
}

impl Filter {
    /// Returns the filters that a row must all pass.
    pub(super) fn parts(&self) -> &[Self] {
        match self {
            Self::All(parts) => parts,
            other => core::slice::from_ref(other),
        }
    }
}

impl Condition {
    /// Returns whether a CBOR value meets it. `key` is a buffer for its sort key.
    pub fn matches(&self, value: &[u8], key: &mut Vec<u8>) -> bool {
        if !matches!(&self.ranges[..], [(from, until)] if from.is_empty() && matches!(until[..], [u8::MAX])) {
            key.clear();
            write_sort_key(Some(value), key);
            if !contains(&self.ranges, key) {
                return false;
            }
        }
        let has = |has: &Self| cbor::members(value).is_some_and(|mut members| members.any(|one| has.matches(one, key)));
        self.has.as_deref().is_none_or(has) && self.not.as_ref().is_none_or(|not| !not.matches(value, key))
    }

    pub(super) fn matches_id(&self, id: &str) -> bool {
        contains(&self.ranges, id.as_bytes())
            && self.has.is_none()
            && self.not.as_ref().is_none_or(|not| !not.matches_id(id))
    }

    /// Returns whether its ranges alone decide.
    pub(super) fn is_ranges(&self) -> bool {
        self.has.is_none() && self.not.is_none()
    }
}

/// Returns the range of all sort keys and positions. None begins with the byte 255.
pub(super) fn everything() -> KeyRange {
    (Vec::new(), [u8::MAX].into())
}

fn contains(ranges: &[KeyRange], key: &[u8]) -> bool {
    if let [(from, until)] = ranges {
        return from[..] <= *key && *key < until[..];
    }
    let after = ranges.partition_point(|(from, _)| from[..] <= *key);
    ranges[..after].last().is_some_and(|(_, until)| *key < until[..])
}
