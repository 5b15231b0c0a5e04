//! Restore: makes a store read like a backup, by ordinary writes (PROTOCOL.md, "Restore").
//!
//! It walks both in key order and compares hashes, so only the difference is read or written.

use alloc::{sync::Arc, vec::Vec};

use super::{
    Operation, Replica, WriteBatch,
    write_batch::{is_later_update, reads_same, restored_time},
};
use crate::{
    causality::{Entry, Key, Value, VersionVector, counter},
    mutation::{Mutated, Mutation},
    ordered::{self, OrderedMap},
    rows::{self, DocumentVersion, Fields, Part, Place, RowKey, Subtotal},
    store::{Scan, Store},
};

/// A slice ends after so many compared entries, or bytes of them. That takes some milliseconds.
const ENTRIES_PER_SLICE: usize = 2_000;
const BYTES_PER_SLICE: usize = 4 * 1024 * 1024;

/// A restore in progress.
#[derive(Debug)]
pub struct Restore {
    backup: Replica,
    keeps_new: bool,
    /// The events that were visible at the beginning, and those of the backup. Later ones stay.
    seen: Arc<VersionVector>,
    /// The first key that is not compared yet.
    next: Key,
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

    /// Returns the backup.
    pub fn into_backup(self) -> Replica {
        self.backup
    }

    /// Returns the changes of the batches so far.
    pub fn restored(&self) -> Restored {
        self.restored.clone()
    }

    /// Compares the next keys. Returns the batches that make them equal, in any order, or `None`
    /// after the last key. A batch never splits a row.
    pub fn next_batches(&mut self, replica: &Replica) -> Option<Vec<WriteBatch>> {
        let store = replica.store();
        // A transaction has one timestamp, and each row gets its own back.
        let mut by_time = OrderedMap::<_, Vec<_>>::new();
        let (mut count, mut bytes) = (0, 0);
        while count < ENTRIES_PER_SLICE && bytes < BYTES_PER_SLICE {
            let scan = Scan {
                gte: Some(&self.next),
                ..Scan::default()
            };
            let firsts = [store, self.backup.store()].map(|store| store.entries(&scan).next().map(|entry| entry.key));
            let Some(first) = firsts.into_iter().flatten().min() else {
                break;
            };
            let row = RowKey::of(first);
            let unit = row.as_ref().map_or(first, RowKey::head).clone();
            let mut present = unit_of(store, &unit, row.as_ref());
            let wanted = self.wanted(store, &unit, &present);
            self.next = row.as_ref().map_or_else(|| [&unit, "\0"].concat(), RowKey::end).into();
            count += 1 + present.len() + wanted.len();
            bytes += rows::stored_size(&wanted);
            let exists = |entries: &[Entry]| entries.first().is_some_and(|entry| entry.key == unit);
            let is_kept = !exists(&wanted) && self.keeps_new || rows::is_metadata(&unit);
            let is_later = |entry: &mut Entry| {
                row.as_ref()
                    .is_some_and(|row| is_later_update(row, &entry.key, &wanted))
            };
            let later = Vec::from_iter(
                present
                    .extract_if(.., is_later)
                    .filter(|entry| self.seen.covers(&entry.dot)),
            );
            let is_same = reads_same(&present, &wanted);
            if let Some(row) = &row {
                self.list_edited(row, &wanted, &later, !is_same);
            }
            if is_kept || is_same {
                continue;
            }
            let is_seen = present.iter().all(|entry| self.seen.covers(&entry.dot));
            self.restored.written += u64::from(is_seen && exists(&wanted));
            self.restored.deleted += u64::from(is_seen && exists(&present) && !exists(&wanted));
            let operations = by_time.entry(restored_time(&wanted)).or_default();
            operations.push(Operation::Rewrite(unit, wanted, Arc::clone(&self.seen)));
        }
        (count > 0).then(|| by_time.into_values().map(WriteBatch::atomic).collect())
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
            let siblings = self.backup.store().live_siblings(unit).map(Entry::from);
            return siblings.filter(|entry| !store.is_expired(entry.expires)).collect();
        };
        let mut wanted = rows::live_entries(self.backup.store(), &row);
        rows::take_expired(store, &row, &mut wanted, store.hidden_until());
        let is_subtotal = |entry: &&Entry| {
            matches!(row.place(&entry.key), Place::Field(_, Part::Subtotal))
                && entry.value.loaded().is_some()
                && self.seen.covers(&entry.dot)
        };
        let subtotals: Vec<_> = present.iter().filter(is_subtotal).cloned().collect();
        if subtotals.is_empty() || store.mutated().is(Mutation::RestoreCopiesSubtotals) {
            return wanted;
        }
        keep_subtotals(&row, &wanted, &subtotals, present)
    }
}

/// Returns entries that read like `wanted`, but have the present subtotals. Their authors go on
/// counting from those, so the value of each counted field makes up the difference.
fn keep_subtotals(row: &RowKey, wanted: &[Entry], subtotals: &[Entry], present: &[Entry]) -> Vec<Entry> {
    let fields = Fields::new(row, wanted, Mutated::default());
    let mut entries = Vec::new();
    for of_field in subtotals.chunk_by(|one, other| row.field_of(&one.key) == row.field_of(&other.key)) {
        let name = row.field_of(&of_field[0].key).unwrap_or_default();
        let field = fields.get(name);
        let values = field.values().unwrap_or_default();
        let counts: Option<Vec<_>> = values
            .iter()
            .map(|(value, entry)| Some((counter::decode(value)?, *entry)))
            .collect();
        let (Some(mut counts), Some(head)) = (counts, rows::siblings_in(wanted, row.head()).first()) else {
            continue;
        };
        if counts.is_empty() {
            // A field with subtotals cannot be missing. It goes back to its default, as by an undo.
            let start = rows::siblings_in(present, &row.start(name)).first();
            let start = start.and_then(|entry| Some((counter::decode(entry.value.loaded()?)?, entry)));
            entries.extend(start.map(|(_, entry)| entry.clone()));
            counts.push(start.unwrap_or((0, head)));
        }
        let amount = |siblings| i128::from(Subtotal::of(siblings).amount);
        let by_author = of_field.chunk_by(|one, other| one.key == other.key);
        let added: i128 = by_author
            .map(|siblings| amount(siblings) - amount(field.siblings(&siblings[0].key)))
            .sum();
        let sum = field.sum().unwrap_or(0) + added;
        for (count, entry) in counts.into_iter().filter(|_| added != 0) {
            let start = (i128::from(count) - sum).clamp(i64::MIN.into(), i64::MAX.into()) as i64;
            entries.push(Entry {
                key: row.field(name),
                value: counter::encode(start).into(),
                ..entry.clone()
            });
        }
        entries.extend_from_slice(of_field);
    }
    let others: Vec<_> = wanted
        .iter()
        .filter(|entry| rows::siblings_in(&entries, &entry.key).is_empty())
        .cloned()
        .collect();
    entries.extend(others);
    ordered::sort_by(&mut entries, rows::rank_order);
    entries
}

fn unit_of(store: &Store, key: &Key, row: Option<&RowKey>) -> Vec<Entry> {
    match row {
        Some(row) => rows::entries_of(store, row),
        None => store.siblings(key).map(Entry::from).collect(),
    }
}
