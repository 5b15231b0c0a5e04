//! Gives hollow entries the values of their successors (PROTOCOL.md, "Pruning"). All other code
//! sees a row only after that, so pruning changes neither its version nor its time.

use alloc::{string::String, vec::Vec};

use super::pruned::{origin, union};
use crate::{
    causality::{Entry, StoredValue, Succession, Value, first_occurrences},
    id::{ContentHash, Dot},
};

/// Takes the successors out of the entries of a row, and returns them.
///
/// Concurrent successors of one entry are united: an item that only one of them lacks was replaced
/// and stays hidden by its key, or an undo has brought it back.
pub(crate) fn fold(entries: &mut Vec<Entry>) -> Vec<Entry> {
    let successors = Vec::from_iter(entries.extract_if(.., |entry| Succession::of(&entry.key).is_some()));
    let mut named = Vec::from_iter(
        successors
            .iter()
            .filter_map(|entry| Some((Succession::of(&entry.key)?, entry))),
    );
    named.sort_by_key(|(succession, _)| succession.dot);
    for entry in entries.iter_mut().filter(|entry| entry.value.is_hollow()) {
        let own = named[named.partition_point(|(succession, _)| succession.dot < entry.dot)..].iter();
        let own = own.take_while(|(succession, _)| succession.dot == entry.dot);
        let values = own.filter(|(succession, _)| succession.fits(&entry.key));
        // A resumed transfer may bring a hollow entry before its successor. It counts as missing.
        entry.value = values
            .map(|(_, successor)| successor.value.clone())
            .reduce(|one, other| unite(one, other, entry.dot))
            .unwrap_or_else(|| unknown(entry.dot));
    }
    successors
}

/// Returns the position of the first entry of each origin, in ascending order.
pub(crate) fn distinct_origins(folded: &[Entry]) -> Vec<usize> {
    let origins = Vec::from_iter(folded.iter().map(|entry| origin(&entry.value)));
    first_occurrences(&Vec::from_iter(origins.iter().map(String::as_bytes)))
}

fn unite(one: StoredValue, other: StoredValue, dot: Dot) -> StoredValue {
    match (one.loaded(), other.loaded()) {
        (Some(one), Some(other)) => Value::from(&*union(one, other)).into(),
        _ if one == other => one,
        _ => unknown(dot),
    }
}

/// Returns a value that is not in memory, and equals that of no other entry.
fn unknown(dot: Dot) -> StoredValue {
    StoredValue::evicted(ContentHash::of(&[&dot.author.0[..], &dot.n.to_le_bytes()].concat()), 0)
}
