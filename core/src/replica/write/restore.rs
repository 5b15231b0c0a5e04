//! Restore: makes a store read like a backup, by ordinary writes (PROTOCOL.md, "Restore").
//!
//! It walks both in key order and compares hashes, so only the difference is read or written.

use alloc::{sync::Arc, vec::Vec};

use super::write_batch::{is_later_update, later_than, reads_same, unwritten_entry};
use crate::{
    causality::{Entry, Key, Value, VersionVector, counter},
    limits::TXN_EVENTS_MAX,
    ordered::OrderedSet,
    replica::{Operation, Replica, WriteBatch},
    rows::{self, DocumentVersion, Field, Fields, Part, Place, RowKey, Total, cbor},
    store::{Scan, Store},
    time::Hlc,
};

/// A slice ends after so many compared entries, or bytes of them. That takes some milliseconds.
const ENTRIES_PER_SLICE: usize = 2_000;
const BYTES_PER_SLICE: usize = 4 * 1024 * 1024;

/// The most entries of one row in a transaction. The other events are left to the rest of its
/// slice, and to removals.
const PUTS_PER_TXN: usize = TXN_EVENTS_MAX - 2 * ENTRIES_PER_SLICE;

/// A restore in progress.
#[derive(Debug)]
pub struct Restore {
    backup: Replica,
    keeps_new: bool,
    /// The events that were visible at the beginning, and those of the backup. Later ones stay.
    seen: Arc<VersionVector>,
    /// The first key that is not compared yet.
    next: Key,
    /// The plain keys and rows whose missing values were taken from the backup before.
    repaired: OrderedSet<Key>,
    /// The next entries of a row that is too large for one transaction, the last part first.
    parts: Vec<Operation>,
    restored: Restored,
}

/// How many plain keys and rows a restore has changed.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Restored {
    /// Those that it has put back.
    pub written: u64,
    /// Those that it has deleted, because the backup lacks them.
    pub deleted: u64,
    /// The documents that still have later edits. Only a caller that knows their format can
    /// revert these, by another update.
    pub edited: Vec<EditedDocument>,
}

/// A document with updates that the backup lacks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct EditedDocument {
    /// The row.
    pub row: RowKey,
    /// The name of the field.
    pub field: Key,
    /// The updates of the backup.
    pub backup: Vec<Value>,
    /// The ids of the other updates that the store had when the restore began.
    pub later: Vec<Key>,
    /// Whether [`Restored::written`] includes the row.
    pub is_counted: bool,
}

impl Restore {
    /// Begins to restore a replica. `backup` must have all its values in memory. With `keeps_new`,
    /// keys and rows that it lacks stay.
    pub fn new(replica: &Replica, backup: Replica, keeps_new: bool) -> Self {
        let mut seen = replica.snapshot();
        Arc::make_mut(&mut seen).merge(backup.vector());
        Self {
            backup,
            keeps_new,
            seen,
            next: Key::new(),
            repaired: OrderedSet::new(),
            parts: Vec::new(),
            restored: Restored::default(),
        }
    }

    /// Continues an earlier attempt, which began at this vector. The writes since then stay.
    #[must_use]
    pub fn since(self, mut began: VersionVector) -> Self {
        began.merge(self.backup.vector());
        Self {
            seen: began.into(),
            ..self
        }
    }

    /// Counts these plain keys and rows as written, even if they need no rewrite.
    #[must_use]
    pub fn with_repaired(self, repaired: OrderedSet<Key>) -> Self {
        Self { repaired, ..self }
    }

    /// Returns the backup.
    pub fn into_backup(self) -> Replica {
        self.backup
    }

    /// Returns the changes of the batches so far.
    pub fn restored(&self) -> Restored {
        self.restored.clone()
    }

    /// Compares the next keys. Returns the batch that makes them equal, which may be empty, or
    /// `None` after the last key. A batch splits a row only if that does not fit one transaction.
    pub fn next_batch(&mut self, replica: &Replica) -> Option<WriteBatch> {
        if let Some(part) = self.parts.pop() {
            return Some(WriteBatch::atomic([part]));
        }
        let store = replica.store();
        let mut operations = Vec::new();
        let (mut count, mut bytes) = (0, 0);
        while count < ENTRIES_PER_SLICE && bytes < BYTES_PER_SLICE {
            let scan = Scan {
                gte: Some(&self.next),
                ..Scan::default()
            };
            let firsts = [store, self.backup.store()].map(|store| store.entries(&scan).next().map(|entry| entry.key));
            let Some(first) = firsts.into_iter().flatten().min().map(Key::from) else {
                break;
            };
            let row = RowKey::of(&first);
            let unit = row.as_ref().map_or(&first, RowKey::head).clone();
            let mut present = unit_of(store, &unit, row.as_ref());
            let wanted = self.wanted(store, &unit, &present);
            self.next = row.as_ref().map_or_else(|| [&unit, "\0"].concat(), RowKey::end).into();
            count += 1 + present.len() + wanted.len();
            bytes += rows::stored_size(&wanted);
            let exists = |entries: &[Entry]| entries.first().is_some_and(|entry| entry.key == unit);
            // A history only gets back the entries of the rows that return.
            let is_history = row
                .as_ref()
                .is_some_and(|row| row.collection().ends_with(rows::HISTORY_SUFFIX));
            let is_kept = !exists(&wanted) && (self.keeps_new || is_history) || rows::is_metadata(&unit);
            let is_later = |entry: &mut Entry| {
                row.as_ref()
                    .is_some_and(|row| is_later_update(row, &entry.key, &wanted))
            };
            let later = Vec::from_iter(
                present
                    .extract_if(.., is_later)
                    .filter(|entry| self.seen.covers(&entry.dot)),
            );
            // The counts that a delete has ended are not shown, and stay.
            let is_ended = |row: &RowKey| {
                let others = present.iter().filter(|entry| !rows::is_of_ended_count(row, entry));
                !exists(&wanted)
                    && reads_same(&Vec::from_iter(others.cloned()), &wanted)
                    && rows::has_no_count(row, &present)
            };
            let is_same = reads_same(&present, &wanted)
                || row.as_ref().is_some_and(is_ended)
                || row
                    .as_ref()
                    .is_some_and(|row| reads_same(&present, &pruned(row, &wanted)));
            if let Some(row) = &row {
                self.list_edited(row, &wanted, &later, !is_same);
            }
            if is_kept || is_same {
                self.restored.written += u64::from(self.repaired.contains(&unit));
                continue;
            }
            let is_seen = !is_history && present.iter().all(|entry| self.seen.covers(&entry.dot));
            self.restored.written += u64::from(is_seen && exists(&wanted));
            self.restored.deleted += u64::from(is_seen && exists(&present) && !exists(&wanted));
            let parts = row
                .map(|row| leading_parts(&row, &present, &wanted))
                .unwrap_or_default();
            let rewrite = Operation::Rewrite(unit.clone(), wanted, Arc::clone(&self.seen));
            if parts.is_empty() {
                operations.push(rewrite);
                continue;
            }
            self.parts.push(rewrite);
            for part in parts.into_iter().rev() {
                self.parts
                    .push(Operation::RewritePart(unit.clone(), part, Arc::clone(&self.seen)));
            }
            break;
        }
        (count > 0).then(|| WriteBatch::atomic(operations))
    }

    fn list_edited(&mut self, row: &RowKey, wanted: &[Entry], later: &[Entry], is_counted: bool) {
        for DocumentVersion { field, .. } in rows::documents_in(row, later) {
            let updates = |entries| rows::updates_in(row, &field, entries).into_iter();
            self.restored.edited.push(EditedDocument {
                row: row.clone(),
                backup: updates(wanted)
                    .filter_map(|(_, entry)| entry.value.loaded().cloned())
                    .collect(),
                later: updates(later).map(|(id, _)| id).collect(),
                field,
                is_counted,
            });
        }
    }

    /// Returns the entries that make a plain key or a row read like the backup.
    fn wanted(&self, store: &Store, unit: &Key, present: &[Entry]) -> Vec<Entry> {
        let Some(row) = RowKey::of(unit) else {
            let siblings = self.backup.store().counted_siblings(unit).into_iter();
            return siblings.filter(|entry| !store.is_expired(entry.expires)).collect();
        };
        let mut wanted = rows::live_entries(self.backup.store(), &row);
        rows::fold(&mut wanted);
        rows::take_expired(&row, &mut wanted, store.hidden_until());
        rows::take_notes(&row, &mut wanted);
        if !row.exists(&wanted) {
            wanted.retain(|entry| !rows::is_of_ended_count(&row, entry));
            return wanted;
        }
        // Concurrent operators go on from the present subtotals and starts, so these stay.
        let backup = Fields::new(&row, &wanted);
        let is_kept = |entry: &&Entry| match row.place(&entry.key) {
            _ if entry.value.loaded().is_none() || !self.seen.covers(&entry.dot) => false,
            Place::Field(_, Part::Subtotal) => true,
            Place::Field(name, Part::Start) => !depends_on_start(&backup.get(name)),
            _ => false,
        };
        let kept = Vec::from_iter(present.iter().filter(is_kept).cloned());
        match kept.is_empty() {
            true => wanted,
            false => with_kept(&row, &backup, kept, &Fields::new(&row, present)),
        }
    }
}

/// Returns the entries of a row that have to be written ahead, so that the rest fits a transaction.
///
/// The head stays for the end, so that a deleted row appears as a whole. So do the whole values as
/// far as they fit: once one is written, its field counts as set since the restore began.
fn leading_parts(row: &RowKey, present: &[Entry], wanted: &[Entry]) -> Vec<Vec<Entry>> {
    let mut parts: Vec<Vec<Entry>> = Vec::new();
    if wanted.len() <= PUTS_PER_TXN {
        return parts;
    }
    let mut keys: [Vec<&[Entry]>; 2] = Default::default();
    let mut puts = 0;
    for siblings in wanted.chunk_by(|one, other| one.key == other.key) {
        let key = &siblings[0].key;
        if key != row.head() && !reads_same(rows::siblings_in(present, key), siblings) {
            keys[usize::from(matches!(row.place(key), Place::Field(_, Part::Whole)))].push(siblings);
            puts += siblings.len();
        }
    }
    for siblings in keys.concat() {
        if puts <= PUTS_PER_TXN {
            break;
        }
        puts -= siblings.len();
        match parts.last_mut().filter(|part| part.len() < PUTS_PER_TXN) {
            Some(part) => part.extend_from_slice(siblings),
            None => parts.push(siblings.to_vec()),
        }
    }
    parts
        .iter_mut()
        .for_each(|part| part.sort_unstable_by(rows::rank_order));
    parts
}

/// Returns the entries of a row without their dead values.
fn pruned(row: &RowKey, entries: &[Entry]) -> Vec<Entry> {
    let mut pruned = entries.to_vec();
    for split in rows::split_dead(row, entries, |_| true) {
        pruned[split.at].value = split.live.into();
    }
    pruned
}

/// Returns whether a field has a start, or would read differently with one.
fn depends_on_start(field: &Field<'_>) -> bool {
    let has_whole_value = field.whole_values().is_ok_and(|wholes| !wholes.is_empty());
    field.entries_of(Part::Start).next().is_some() || !has_whole_value && !field.parts().is_empty()
}

/// Returns entries that read like a row of the backup, but have `kept` under their keys.
fn with_kept(row: &RowKey, backup: &Fields<'_>, kept: Vec<Entry>, present: &Fields<'_>) -> Vec<Entry> {
    let all = backup.heads.iter().chain(backup.later);
    let mut entries = Vec::from_iter(
        all.filter(|entry| rows::siblings_in(&kept, &entry.key).is_empty())
            .cloned(),
    );
    entries.extend_from_slice(&kept);
    entries.sort_unstable_by(rows::rank_order);

    let merged = Fields::new(row, &entries);
    let (mut compensated, mut wholes) = (Vec::new(), Vec::new());
    for of_field in kept.chunk_by(|one, other| row.field_of(&one.key) == row.field_of(&other.key)) {
        let name = row.field_of(&of_field[0].key).unwrap_or_default();
        let (before, after) = (backup.get(name), merged.get(name));
        let added = after.total().unwrap_or_default() - before.total().unwrap_or_default();
        // A new value is later than those it replaces, or an undo could mistake it for one.
        let present = present.get(name);
        let earlier = [backup.heads, after.entries, present.entries];
        let hlc = earlier
            .into_iter()
            .fold(Hlc::default(), |hlc, entries| later_than(entries, hlc));
        if added != Total::default()
            && let Some(mut replacing) = compensate(row, name, &before, added, hlc)
        {
            // After an earlier restore, the values may be right already.
            replacing.sort_unstable_by(rows::rank_order);
            let stored = &present.entries[..present.whole.entries.len()];
            let is_same = |(one, other): (&Entry, &Entry)| one.key == other.key && one.value == other.value;
            if stored.len() == replacing.len() && stored.iter().zip(&replacing).all(is_same) {
                replacing = stored.to_vec();
            }
            compensated.push(row.field(name));
            wholes.extend(replacing);
        }
    }
    compensated.sort_unstable();
    entries.retain(|entry| {
        let register = row.register_of(&entry.key);
        compensated.binary_search_by_key(&&*register, Key::as_str).is_err()
    });
    entries.extend(wholes);
    entries.sort_unstable_by(rows::rank_order);
    entries
}

/// Returns the whole values with which a field reads the same although it has more increments, from
/// the timestamp `hlc` on. `None` if it needs no others, or if a number overflows.
fn compensate(row: &RowKey, name: &str, field: &Field<'_>, added: Total, hlc: Hlc) -> Option<Vec<Entry>> {
    let wholes = field.whole_values().ok()?;
    let mut values = Vec::new();
    if wholes.is_empty() {
        values.push((field.removed_total() + added).to_marker()?);
    } else if wholes.iter().all(|whole| rows::integer_of(whole.value).is_none()) {
        return None;
    }
    let shortfalls = field.shortfalls();
    for whole in wholes.iter().rev() {
        let amount = field.offset_of(&shortfalls, whole.entry.hlc, whole.value) - added.amount;
        values.push(match rows::integer_of(whole.value) {
            Some(integer) => counter::encode(i64::try_from(i128::from(integer) + amount).ok()?),
            None => Value::from(&*whole.shown()),
        });
    }
    let key = row.field(name);
    let initial = field.whole.embedded.iter().filter(|one| !one.is_weak);
    let mut named = Vec::from_iter(initial.map(|one| row.with_digest(&key, &one.digest())));
    // The backup may have pruned an initial value that the store still has.
    named.extend(
        field
            .whole
            .entries
            .iter()
            .filter(|entry| !rows::is_delete_marker(entry))
            .map(|entry| entry.key.clone())
            .filter(|other| *other != key),
    );
    named.sort_unstable();
    named.dedup();
    let markers = named.into_iter().map(|key| (key, Value::from(cbor::UNDEFINED)));
    let all = markers.chain(values.into_iter().map(|value| (key.clone(), value)));
    let entries = all
        .zip(0..)
        .map(|((key, value), at)| unwritten_entry(key, value.into(), Hlc(hlc.0.saturating_add(at))));
    Some(entries.collect())
}

fn unit_of(store: &Store, key: &Key, row: Option<&RowKey>) -> Vec<Entry> {
    let Some(row) = row else {
        let siblings = store.counted_siblings(key).into_iter();
        return siblings.filter(|entry| !store.is_expired(entry.expires)).collect();
    };
    let mut entries = rows::folded_entries(store, row);
    entries.retain(|entry| !rows::is_note(row, entry));
    entries
}
