//! Ends of counts: the part of an author's subtotal that a delete or a put has seen (PROTOCOL.md,
//! "Counters").
//!
//! A subtotal holds all increments of its author, so a concurrent one would bring the removed
//! increments back. An *end* is a hidden entry with the amount of a removed subtotal, which it
//! names as its only removed dot.
//!
//! An undo brings a subtotal back as a *revival*: a counter that names the dot of that subtotal
//! twice, and then the first one that this has continued. Revivals of one subtotal count once.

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

    /// Returns the dots of the last and the first subtotal that this entry revives, if any.
    pub(crate) fn revived(&self) -> Option<(Dot, Dot)> {
        match self.removes[..] {
            [last, again, first] if last == again && self.kind == Kind::Counter => Some((last, first)),
            _ => None,
        }
    }

    /// Returns whether this is a subtotal that its author may continue.
    pub(crate) fn is_subtotal(&self) -> bool {
        self.kind == Kind::Counter && self.revived().is_none()
    }

    /// Returns the first subtotal that this one continues, or its own dot. An entry that has no
    /// event yet names only subtotals of its author.
    pub(crate) fn first_subtotal(&self) -> Dot {
        let is_own = |dot: &&Dot| dot.author == self.dot.author || self.dot.n > DOT_NUMBER_MAX;
        self.removes.iter().filter(is_own).min().copied().unwrap_or(self.dot)
    }
}

/// Returns the entries of plain keys without the ends, and each subtotal less its ended amount.
/// A repeated revival has the amount 0.
pub(crate) fn subtract_ends<'a>(entries: impl Iterator<Item = &'a Entry> + Clone) -> Vec<Entry> {
    let amount = |entry: &Entry| entry.value.loaded().and_then(|value| counter::decode(value));
    let mut ends = OrderedMap::new();
    for (end, dot) in entries.clone().filter_map(|entry| Some((entry, entry.ended_dot()?))) {
        let latest = ends.entry((&end.key, dot.author)).or_insert((0, 0));
        *latest = (dot.n, amount(end).unwrap_or(0)).max(*latest);
    }
    let mut revivals = OrderedMap::new();
    for (entry, (last, first)) in entries.clone().filter_map(|entry| Some((entry, entry.revived()?))) {
        let latest = revivals.entry((&entry.key, first)).or_insert((last, entry.dot));
        *latest = (last, entry.dot).max(*latest);
    }
    let others = entries.filter(|entry| entry.expires != Some(END_EXPIRY));
    Vec::from_iter(others.map(|entry| {
        let own = amount(entry).unwrap_or(0);
        let subtracted = match entry.revived() {
            Some((last, first)) => (revivals.get(&(&entry.key, first)) != Some(&(last, entry.dot))).then_some(own),
            None => {
                let first = entry.first_subtotal();
                let end = ends.get(&(&entry.key, first.author));
                end.filter(|(n, _)| entry.is_subtotal() && first.n <= *n)
                    .map(|(_, ended)| *ended)
            }
        };
        match subtracted {
            Some(subtracted) => Entry {
                value: counter::encode(own.saturating_sub(subtracted)).into(),
                ..entry.clone()
            },
            None => entry.clone(),
        }
    }))
}

/// Returns one revival for each run of subtotals among counters whose ends are subtracted.
pub(crate) fn revivals_of<'a>(counters: impl Iterator<Item = &'a Entry>) -> Vec<Entry> {
    let mut runs = OrderedMap::<Dot, (Dot, &Entry, counter::Sum)>::new();
    for entry in counters {
        let (last, first) = entry.revived().unwrap_or_else(|| (entry.dot, entry.first_subtotal()));
        let (latest, _, sum) = runs.entry(first).or_insert((last, entry, counter::Sum::default()));
        *latest = last.max(*latest);
        sum.add_stored(&entry.value);
    }
    Vec::from_iter(runs.into_iter().map(|(first, (last, entry, sum))| Entry {
        value: counter::encode(sum.get()).into(),
        removes: [last, last, first].into_iter().collect(),
        ..entry.clone()
    }))
}
