//! Ends of counts: the part of an author's subtotal that a delete or a put has seen (PROTOCOL.md,
//! "Counters").
//!
//! A subtotal holds all increments of its author, so a concurrent one would bring the removed
//! increments back. An *end* is a hidden entry with the amount of a removed subtotal, which it
//! names as its only removed dot.

use alloc::vec::Vec;

use super::{Entry, Kind, counter};
use crate::{id::Dot, limits::DOT_NUMBER_MAX, ordered::OrderedMap, time::Timestamp};

/// The expiry of an end. Earlier versions take it for an expired value, and delete it.
pub(crate) const END_EXPIRY: Timestamp = Timestamp(0);

impl Entry {
    /// Returns the end of this subtotal, without a dot.
    pub(crate) fn to_end(&self) -> Self {
        Self {
            kind: Kind::Value,
            expires: Some(END_EXPIRY),
            removes: [self.dot].into_iter().collect(),
            ..self.clone()
        }
    }

    /// Returns the dot of the subtotal that this entry ends, if it is an end.
    pub(crate) fn ended_dot(&self) -> Option<Dot> {
        self.removes
            .first()
            .copied()
            .filter(|_| self.expires == Some(END_EXPIRY))
    }

    /// Returns the first subtotal that this one continues, or its own dot. An entry that has no
    /// event yet names only subtotals of its author.
    pub(crate) fn first_subtotal(&self) -> Dot {
        let is_own = |dot: &&Dot| dot.author == self.dot.author || self.dot.n > DOT_NUMBER_MAX;
        self.removes.iter().filter(is_own).min().copied().unwrap_or(self.dot)
    }
}

/// Returns the entries of plain keys without the ends, and each subtotal less its ended amount.
pub(crate) fn subtract_ends<'a>(entries: impl Iterator<Item = &'a Entry> + Clone) -> Vec<Entry> {
    let amount = |entry: &Entry| entry.value.loaded().and_then(|value| counter::decode(value));
    let mut ends = OrderedMap::new();
    for (end, dot) in entries.clone().filter_map(|entry| Some((entry, entry.ended_dot()?))) {
        let latest = ends.entry((&end.key, dot.author)).or_insert((0, 0));
        *latest = (dot.n, amount(end).unwrap_or(0)).max(*latest);
    }
    let others = entries.filter(|entry| entry.expires != Some(END_EXPIRY));
    Vec::from_iter(others.map(|entry| {
        let first = entry.first_subtotal();
        let end = ends.get(&(&entry.key, first.author));
        match end.filter(|(n, _)| entry.kind == Kind::Counter && first.n <= *n) {
            Some((_, ended)) => Entry {
                value: counter::encode(amount(entry).unwrap_or(0).saturating_sub(*ended)).into(),
                ..entry.clone()
            },
            None => entry.clone(),
        }
    }))
}
