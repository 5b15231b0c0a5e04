//! The *rest* of an object or a set: the items that a form has left as they were (PROTOCOL.md,
//! "Writing a row").
//!
//! A form saves a whole value, but writes only the changed items. If a concurrent write removes the
//! value, the rest keeps it whole.

use alloc::vec::Vec;

use super::{Field, Fields, Item, Part, Place, RowKey, cbor::Pair, is_inert, items_of, key::removal_hash};
use crate::{
    causality::{Entry, Value},
    files::Reference,
};

impl<'a> Field<'a> {
    /// Returns the items of all rests of a kind, sorted. Of concurrent ones, the latest counts.
    /// `None` if there is no rest, or no item that it could complete.
    pub(crate) fn rest(&self, kind: Item) -> Option<Vec<Pair<'a>>> {
        let stored = self.entries_of(Part::Rest).filter_map(|entry| entry.value.loaded());
        let rests = Vec::from_iter(stored.filter(|value| Item::of(value) == Some(kind)));
        if rests.is_empty() || !self.has_set_item(kind) {
            return None;
        }
        let mut items = Vec::from_iter(rests.into_iter().filter_map(|value| items_of(value)).flatten());
        items.sort_by_key(|(name, _)| *name);
        items.dedup_by_key(|(name, _)| *name);
        if kind == Item::Element {
            // The keys are sorted, and so are their hashes.
            let removed = Vec::from_iter(self.removals().map(|(hash, _)| hash));
            items.retain(|(name, _)| removed.is_empty() || removed.binary_search(&&*removal_hash(name)).is_err());
        }
        Some(items)
    }

    /// Returns whether an item of this kind has a value or a marker.
    fn has_set_item(&self, kind: Item) -> bool {
        self.parts().iter().any(|entry| {
            let is_of_kind = match self.part(entry) {
                Part::Property(_) => kind == Item::Property,
                Part::Text(_) | Part::Number(_) | Part::Removal(_) => kind == Item::Element,
                _ => false,
            };
            is_of_kind && !is_inert(entry)
        })
    }

    /// Iterates over the rests that have replaced values, each with the value that it should have.
    /// `None` if it has no items to complete.
    fn stale_rests(&self) -> impl Iterator<Item = (&'a Entry, Option<Value>)> {
        self.entries_of(Part::Rest).filter_map(|rest| {
            let stored = rest.value.loaded()?;
            let kind = Item::of(stored)?;
            if !self.has_set_item(kind) {
                return Some((rest, None));
            }
            let items = self.items(kind, None);
            let latest = |at: usize| items[at].1.latest();
            let values = self.values().ok()?;
            let shown = values.iter().find(|(value, _)| Item::of(value) == Some(kind));
            let shown = shown.and_then(|(value, _)| items_of(value)).unwrap_or_default();
            let pairs = items_of(stored)?.into_iter().filter_map(|(name, _)| {
                let item = items.binary_search_by(|(other, _)| other[..].cmp(name)).ok();
                let is_set_later = item.and_then(latest).is_some_and(|entry| entry.hlc > rest.hlc);
                let at = shown.binary_search_by_key(&name, |(other, _)| other).ok()?;
                (!is_set_later).then_some(shown[at])
            });
            let wanted = rest_of(kind, pairs);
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

/// Encodes sorted items as a rest. A file is kept only by its item.
pub(crate) fn rest_of<'a>(kind: Item, items: impl Iterator<Item = Pair<'a>>) -> Value {
    let pairs = Vec::from_iter(items.filter(|(_, value)| Reference::parse(value).is_none()));
    kind.encode(&pairs).into()
}
