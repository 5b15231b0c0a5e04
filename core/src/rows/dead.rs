//! Finds the embedded values that writes have replaced, and takes them out of their entries
//! (PROTOCOL.md, "Pruning").

use alloc::{borrow::Cow, vec::Vec};

use super::{Fields, Item, Part, Place, RowKey, cbor, is_marker, pruned::Unwrapped};
use crate::{
    causality::{Entry, Succession, Value},
    id::Dot,
};

/// A dead value: the entry that embeds it, the encoded name of its field, and that of the item if
/// it is only a part of the field.
type Path = (Dot, Vec<u8>, Option<Vec<u8>>);

/// An entry with dead values, in two parts. Their union is its present value.
pub(crate) struct Split {
    /// The position of the entry.
    pub(crate) at: usize,
    /// Its value without the dead ones.
    pub(crate) live: Value,
    /// Its value with only the dead ones.
    pub(crate) dead: Value,
}

/// Splits the entries of a row that have dead values of the wanted fields. A value that is not in
/// memory has none, and neither has an entry whose key is too long for a successor.
pub(crate) fn split_dead(row: &RowKey, entries: &[Entry], is_wanted: impl Fn(&str) -> bool) -> Vec<Split> {
    let mut names = Vec::from_iter(entries.iter().filter_map(|entry| row.field_of(&entry.key)));
    names.dedup();
    names.retain(|name| is_wanted(name));
    if names.is_empty() {
        return Vec::new();
    }
    let fields = Fields::new(row, entries);
    let mut paths: Vec<Path> = Vec::new();
    for name in names {
        let dead = fields.get(name).dead_values().into_iter();
        paths.extend(dead.map(|(dot, item)| (dot, cbor::encode_text(name), item)));
    }
    paths.sort_unstable();
    let splits = entries.iter().enumerate().filter_map(|(at, entry)| {
        let own = &paths[paths.partition_point(|path| path.0 < entry.dot)..];
        let own = &own[..own.partition_point(|path| path.0 == entry.dot)];
        let is_split = !own.is_empty() && Succession::has_room(&entry.key);
        let value = Unwrapped::of(entry.value.loaded().filter(|_| is_split)?);
        let [live, dead] = match entry.key == *row.head() {
            true => split_head(value, own),
            false => split_items(value, own),
        }
        .map(Value::from);
        Some(Split { at, live, dead })
    });
    splits.collect()
}

/// Returns whether an entry is a marker or a trace of version 2 that has its element in its key.
pub(crate) fn spells_removed_element(row: &RowKey, entry: &Entry) -> bool {
    matches!(row.place(&entry.key), Place::Field(_, Part::Text(_) | Part::Number(_))) && is_marker(entry)
}

fn split_head(head: Unwrapped<'_>, paths: &[Path]) -> [Vec<u8>; 2] {
    let (mut live, mut dead) = (Vec::new(), Vec::new());
    for (name, value) in head.items() {
        let own = &paths[paths.partition_point(|path| *path.1 < *name)..];
        match &own[..own.partition_point(|path| path.1 == name)] {
            [] => live.push((name, Cow::from(value))),
            [(_, _, None), ..] => dead.push((name, Cow::from(value))),
            items => {
                let [live_items, dead_items] = split_items(Unwrapped::of(value), items);
                live.push((name, live_items.into()));
                dead.push((name, dead_items.into()));
            }
        }
    }
    [head.with_items(&live), head.with_items(&dead)]
}

fn split_items(container: Unwrapped<'_>, paths: &[Path]) -> [Vec<u8>; 2] {
    let (mut live, mut dead) = (Vec::new(), Vec::new());
    for (name, value) in container.items() {
        if paths
            .binary_search_by(|path| path.2.as_deref().cmp(&Some(name)))
            .is_err()
        {
            live.push((name, Cow::from(value)));
            continue;
        }
        dead.push((name, Cow::from(value)));
        // The name stays, so that a later removal of the property still writes a marker.
        live.extend((Item::of(container.value) == Some(Item::Property)).then_some((name, cbor::UNDEFINED.into())));
    }
    [container.with_items(&live), container.with_items(&dead)]
}
