//! The dead values that an undo needs, and the entries that get them back (PROTOCOL.md, "Pruning").

use alloc::{borrow::Cow, vec::Vec};

use super::{Fields, Item, Part, Place, RowKey, cbor, pruned::Unwrapped};
use crate::causality::{Entry, Key, Value};

/// Returns those values of the dead part of an entry that writes of these registers have replaced.
/// Otherwise the undo record of each removed element would have all earlier ones, too.
pub(crate) fn written_part(
    row: &RowKey,
    dead: &Entry,
    live: &Entry,
    is_written: impl Fn(&Key) -> bool,
) -> Option<Value> {
    let live = field_values(row, live);
    part_of(row, dead, |field, value| {
        if is_written(&row.field(field)) {
            return Some(value.into());
        }
        live.iter().find(|(name, _)| *name == field)?;
        let container = Unwrapped::of(value);
        let mut items = container.items();
        items.retain(|(name, _)| registers(row, field, name).iter().any(&is_written));
        with_some(container, &items)
    })
}

/// Returns the items of `dead` that one of the `entries` has, or may have lost, as a part of
/// its value.
///
/// The write of an item also replaces the equal item of a concurrent object or set, which any
/// replica may prune. `is_back` tells by its field and its registers whether an undo ends that.
pub(crate) fn lent_part(
    row: &RowKey,
    entries: &[Entry],
    dead: &Entry,
    entry: &Entry,
    is_back: impl Fn(&str, &[Key]) -> bool,
) -> Option<Value> {
    let lenders = field_values(row, dead);
    part_of(row, entry, |field, value| {
        let (_, lender) = lenders.iter().find(|(name, _)| *name == field)?;
        let [lender, own] = [lender, value].map(Unwrapped::of);
        let kind = Item::of(own.value).filter(|kind| Item::of(lender.value) == Some(*kind))?;
        // Items apply only to the first value of their type.
        let wholes = Fields::new(row, entries).get(field).whole_values().ok()?;
        let first = wholes.iter().find(|whole| Item::of(whole.value) == Some(kind));
        first.filter(|first| first.digest() == own.digest())?;
        let own_items = own.items();
        let may_have = |(name, value): &cbor::Pair<'_>| match own_items.binary_search_by_key(name, |item| item.0) {
            Ok(at) => own_items[at].1 == *value || own.origin.is_some() && own_items[at].1 == cbor::UNDEFINED,
            Err(_) => own.origin.is_some() && kind == Item::Element,
        };
        let mut items = lender.items();
        items.retain(|item| {
            item.1 != cbor::UNDEFINED && may_have(item) && is_back(field, &registers(row, field, item.0))
        });
        with_some(own, &items)
    })
}

/// Returns a value with the origin of an entry, and with the selected part of each field in it.
fn part_of(row: &RowKey, entry: &Entry, select: impl Fn(&str, &[u8]) -> Option<Vec<u8>>) -> Option<Value> {
    let values = field_values(row, entry).into_iter();
    let mut parts =
        Vec::from_iter(values.filter_map(|(field, value)| Some((cbor::encode_text(field), select(field, value)?))));
    if entry.key != *row.head() {
        return parts.pop().map(|(_, part)| part.into());
    }
    let parts = Vec::from_iter(parts.iter().map(|(name, part)| (&name[..], &part[..])));
    with_some(Unwrapped::of(entry.value.loaded()?), &parts).map(Value::from)
}

/// Returns the fields and values of a head, or the field and the value of a whole value.
fn field_values<'a>(row: &RowKey, entry: &'a Entry) -> Vec<(&'a str, &'a [u8])> {
    match (row.place(&entry.key), entry.value.loaded()) {
        (Place::Head, Some(head)) => {
            let fields = Unwrapped::of(head).items().into_iter();
            Vec::from_iter(fields.filter_map(|(name, value)| Some((cbor::text(name)?, value))))
        }
        (Place::Field(field, Part::Whole), Some(value)) => Vec::from([(field, &**value)]),
        _ => Vec::new(),
    }
}

fn with_some(value: Unwrapped<'_>, items: &[cbor::Pair<'_>]) -> Option<Vec<u8>> {
    let items = Vec::from_iter(items.iter().map(|(name, value)| (*name, Cow::from(*value))));
    (!items.is_empty()).then(|| value.with_items(&items))
}

/// Returns the keys of the registers that can replace an item with this encoded name.
fn registers(row: &RowKey, field: &str, name: &[u8]) -> Vec<Key> {
    let items = [Item::Property, Item::Element].map(|kind| row.item(field, kind, name));
    Vec::from_iter(items.into_iter().flatten().chain([row.removal(field, name)]))
}
