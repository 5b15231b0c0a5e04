//! The *rest* of an object: the properties that a merge has left as they were (PROTOCOL.md,
//! "Writing a row").
//!
//! A form saves a whole object, but writes only the changed properties as items. If a concurrent
//! write removes the object, the rest keeps it whole.

use alloc::vec::Vec;

use super::{
    Field, Fields, Item, Part, Place, RowKey,
    cbor::{self, Pair},
    is_inert,
};
use crate::{
    causality::{Entry, Value},
    files::Reference,
};

impl<'a> Field<'a> {
    /// Returns the properties of all rests, sorted. Of concurrent ones, the latest counts.
    pub(crate) fn rest(&self) -> Vec<Pair<'a>> {
        let rests = self
            .entries_of(Part::Rest)
            .filter_map(|entry| cbor::pairs(entry.value.loaded()?));
        let mut pairs = Vec::from_iter(rests.flatten());
        pairs.sort_by_key(|(name, _)| *name);
        pairs.dedup_by_key(|(name, _)| *name);
        pairs
    }

    /// Iterates over the rests that have replaced values, each with the value that it should have.
    /// `None` if it has no items to complete.
    fn stale_rests(&self) -> impl Iterator<Item = (&'a Entry, Option<Value>)> {
        self.entries_of(Part::Rest).filter_map(|rest| {
            let stored = rest.value.loaded()?;
            let items = self.items(Item::Property, None);
            let latest = |at: usize| items[at].1.entries.iter().find(|entry| !is_inert(entry));
            if (0..items.len()).all(|at| latest(at).is_none()) {
                return Some((rest, None));
            }
            let values = self.values().ok()?;
            let shown = values
                .iter()
                .find_map(|(value, _)| cbor::pairs(value))
                .unwrap_or_default();
            let pairs = cbor::pairs(stored)?.into_iter().filter_map(|(name, _)| {
                let item = items.binary_search_by(|(other, _)| other[..].cmp(name)).ok();
                let is_set_later = item.and_then(latest).is_some_and(|entry| entry.hlc > rest.hlc);
                let at = shown.binary_search_by_key(&name, |(other, _)| other).ok()?;
                (!is_set_later).then_some(shown[at])
            });
            let wanted = rest_of(pairs);
            (wanted != *stored).then_some((rest, Some(wanted)))
        })
    }
}

/// Returns the rests of a row that have replaced values, each with the value that it should have.
pub(crate) fn stale_rests(row: &RowKey, entries: &[Entry]) -> Vec<(Entry, Option<Value>)> {
    let mut names = Vec::from_iter(entries.iter().filter_map(|entry| match row.place(&entry.key) {
        Place::Field(name, Part::Rest) => Some(name),
        _ => None,
    }));
    names.dedup();
    let mut stale = Vec::new();
    for name in names {
        let field = Fields::new(row, entries).get(name);
        stale.extend(field.stale_rests().map(|(rest, wanted)| (rest.clone(), wanted)));
    }
    stale
}

/// Encodes sorted properties as a rest. A file is kept only by its item.
pub(crate) fn rest_of<'a>(properties: impl Iterator<Item = Pair<'a>>) -> Value {
    let pairs = Vec::from_iter(properties.filter(|(_, value)| Reference::parse(value).is_none()));
    cbor::encode_map(&pairs).into()
}
