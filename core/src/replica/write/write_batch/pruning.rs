//! Takes the dead values out of the draft of a row, and plans its successors (PROTOCOL.md,
//! "Pruning").

use alloc::vec::Vec;

use super::{
    draft::{Changes, Draft, Successors, Writer, is_new},
    undo_record::Differences,
};
use crate::{
    causality::{Dots, Entry, Key, StoredValue, Succession, Value},
    id::Dot,
    limits::{KEY_BYTES_MAX, REMOVES_MAX},
    rows::{self, Place, Register, RowKey, Split},
};

/// The longest value that a write prunes in passing, in bytes. A longer one waits for a sweep.
/// Otherwise the removal of each element would write and send the whole set.
const IN_PASSING_BYTES_MAX: usize = 4 * 1024;

/// The result of [`finish`].
#[derive(Default)]
pub(super) struct Pruned {
    /// The replaced values, each in a copy of the entry that embedded it. An undo needs them.
    pub(super) dead: Vec<Entry>,
    /// The successors without which the draft would read differently.
    pub(super) required: Vec<Entry>,
    /// The successors that only drop dead values.
    pub(super) optional: Vec<Entry>,
    /// The successors without a live predecessor.
    pub(super) orphans: Vec<Dot>,
}

/// Executes [`Operation::Prune`](super::Operation::Prune), apart from the work of [`finish`].
pub(super) fn sweep(draft: &mut Draft, row: &RowKey, writer: &Writer<'_>) {
    draft.successors.is_swept = true;
    hash_markers(draft, row, |_| writer.may_prune);
}

/// Replaces the wanted markers that spell their elements by copies under the keys with the hashes.
pub(super) fn hash_markers(draft: &mut Draft, row: &RowKey, is_wanted: impl Fn(&Entry) -> bool) {
    let mut changes = Changes::default();
    for entry in draft.entries.iter().filter(|entry| is_wanted(entry)) {
        if rows::spells_removed_element(row, entry)
            && let Place::Field(field, part) = row.place(&entry.key)
            && let Some((_, element)) = part.item()
        {
            changes.remove([entry]);
            let key = row.removal(field, &element);
            changes.put_copies(&[Entry { key, ..entry.clone() }]);
        }
    }
    draft.apply(changes);
}

/// Gives the entries with the origin of `earlier` all items of that. With `is_contested`, they get
/// a successor even if they lack none, because another replica may prune them meanwhile.
pub(super) fn refill(draft: &mut Draft, row: &RowKey, earlier: &Entry, is_contested: bool) {
    let parts = draft.entries.iter().map(|entry| {
        let items = earlier.value.loaded().filter(|_| is_same_value(row, entry, earlier));
        items.cloned()
    });
    unite(draft, parts.collect(), is_contested);
}

/// Gives the other objects and sets of their fields those items of `dead` that are back. See
/// [`rows::lent_part`] and [`refill`].
pub(super) fn lend(draft: &mut Draft, row: &RowKey, dead: &Entry, differences: &Differences, is_contested: bool) {
    let was_set = |key: &Key| {
        let difference = differences.get(key);
        difference.is_some_and(|difference| !difference.added.iter().all(rows::is_inert))
    };
    let is_set = |key: &Key| Register::find(row, &draft.entries, key).latest().is_some();
    let is_back =
        |field: &str, keys: &[Key]| keys.iter().any(was_set) && !was_set(&row.field(field)) && !keys.iter().any(is_set);
    let parts = draft.entries.iter().map(|entry| {
        let is_other = !is_same_value(row, entry, dead);
        is_other.then(|| rows::lent_part(row, &draft.entries, dead, entry, is_back))?
    });
    unite(draft, parts.collect(), is_contested);
}

fn is_same_value(row: &RowKey, one: &Entry, other: &Entry) -> bool {
    row.register_of(&one.key) == row.register_of(&other.key) && rows::have_same_origin(&one.value, &other.value)
}

/// Gives each entry the items of the part at its position.
fn unite(draft: &mut Draft, parts: Vec<Option<Value>>, is_contested: bool) {
    for (entry, part) in draft.entries.iter_mut().zip(parts) {
        let Some((present, part)) = entry.value.loaded().zip(part) else {
            continue;
        };
        let refilled = rows::union(present, &part);
        if is_contested || *refilled != **present {
            entry.value = Value::from(&*refilled).into();
            draft.successors.refilled.push(entry.dot);
        }
    }
}

/// Prunes the fields that the operations have written. With `in_passing`, that includes the short
/// values of the store that need no successor otherwise.
pub(super) fn finish(draft: &mut Draft, may_prune: bool, in_passing: bool) -> Pruned {
    let mut pruned = Pruned::default();
    let Successors {
        stored,
        refilled,
        is_swept,
    } = core::mem::take(&mut draft.successors);
    let is_changed = is_swept || !refilled.is_empty() || !draft.removed.is_empty() || draft.added().next().is_some();
    // An insert of a row with short values, or a write of a plain key.
    if !is_changed || draft.entries.len() <= 1 && stored.is_empty() && refilled.is_empty() {
        return pruned;
    }
    let Some(row) = RowKey::of(&draft.unit) else {
        return pruned;
    };
    renew_rests(draft, &row);
    let mut written = Vec::from_iter(draft.added().filter_map(|entry| row.field_of(&entry.key)));
    written.sort_unstable();
    let is_wanted = |name: &str| is_swept || draft.is_restored || written.binary_search(&name).is_ok();
    let mut registers = Vec::from_iter(draft.added().map(|entry| Key::from(&*row.register_of(&entry.key))));
    registers.sort_unstable();
    let mut shortened = Vec::new();
    for Split { at, live, dead } in rows::split_dead(&row, &draft.entries, is_wanted) {
        let entry = &mut draft.entries[at];
        let with_value = |value: Value| Entry {
            value: value.into(),
            ..entry.clone()
        };
        let is_written = |key: &Key| registers.binary_search(key).is_ok();
        let replaced = rows::written_part(&row, &with_value(dead), &with_value(live.clone()), is_written);
        pruned.dead.extend(replaced.map(with_value));
        let is_cheap =
            is_new(entry) || refilled.contains(&entry.dot) || in_passing && live.len() <= IN_PASSING_BYTES_MAX;
        if may_prune && (is_swept || is_cheap) {
            entry.value = StoredValue::Loaded(live);
            shortened.push(entry.dot);
        }
    }
    for entry in draft.entries.iter().filter(|entry| !is_new(entry)) {
        if refilled.contains(&entry.dot) {
            pruned.required.extend(successor(entry, &stored));
        } else if shortened.contains(&entry.dot) {
            pruned.optional.extend(successor(entry, &stored));
        }
    }
    if !stored.is_empty() {
        let mut live = Vec::from_iter(draft.entries.iter().chain(&draft.hidden).map(|entry| entry.dot));
        live.sort_unstable();
        let is_orphan =
            |entry: &&Entry| Succession::of(&entry.key).is_some_and(|one| live.binary_search(&one.dot).is_err());
        pruned
            .orphans
            .extend(stored.iter().filter(is_orphan).map(|entry| entry.dot));
    }
    pruned
}

/// Takes the replaced values out of the rests. Readers of version 2 ignore those anyway.
fn renew_rests(draft: &mut Draft, row: &RowKey) {
    for (rest, wanted) in rows::stale_rests(row, &draft.entries) {
        let mut changes = Changes::default();
        changes.remove([&rest]);
        changes.put_copies(
            wanted
                .map(|value| Entry {
                    value: value.into(),
                    ..rest
                })
                .as_slice(),
        );
        draft.apply(changes);
    }
}

/// Returns the entry that takes over the present value of another one, with its time and its
/// expiry. `None` if the id of the row is so long that no such key fits.
fn successor(entry: &Entry, stored: &[Entry]) -> Option<Entry> {
    let key = Succession::key_for(&entry.key, entry.dot);
    let earlier = rows::siblings_in(stored, &key).iter().map(|earlier| earlier.dot);
    let removes: Dots = earlier.take(REMOVES_MAX).collect();
    (key.len() <= KEY_BYTES_MAX).then(|| Entry {
        key,
        removes,
        deferred: false,
        ..entry.clone()
    })
}
