//! The values that a write batch has to read from the disk first.

use alloc::vec::Vec;

use super::{FieldChange, FieldOperation, History, Operation, RowAction, WriteBatch, item_run, undo_record};
use crate::{
    causality::{Entry, Succession, ValueRef},
    id::Dot,
    limits::UNDO_BYTES_MAX,
    ordered::OrderedMap,
    rows::{self, Part, Place, RowKey},
    store::Store,
};

/// Entries by their dots, and why their values are needed.
#[derive(Default)]
struct Needed {
    /// The result depends on these.
    for_planning: OrderedMap<Dot, Entry>,
    /// These may be removed, and the undo record has to hold them then.
    for_undo: OrderedMap<Dot, Entry>,
}

impl WriteBatch {
    /// Returns the values that the batch needs and that are on the disk only. The batch keeps the
    /// others, because they may be evicted while it waits.
    pub fn evicted_values(&mut self, store: &Store) -> Vec<ValueRef> {
        let mut needed = Needed::default();
        let mut rest = &self.operations[..];
        while let Some(operation) = rest.first() {
            // The operations of a run need the same values.
            rest = &rest[item_run::join(rest).map_or(1, |(_, count)| count)..];
            needed.add(operation.without_expiry(), self.is_undoable, store);
            if !self.histories.is_empty() {
                needed.add_recorded(operation.without_expiry(), &self.histories, store);
            }
        }
        let mut entries = needed.for_planning;
        // A record beyond the limit is not made, so its values need not take memory either.
        let lengths = needed.for_undo.values().map(|entry| entry.value.len());
        if self.is_undoable && lengths.fold(0, usize::saturating_add) <= UNDO_BYTES_MAX {
            entries.extend(needed.for_undo);
        }
        let loaded = |entry: &Entry| {
            Some((
                entry.dot,
                entry.value.loaded().filter(|_| entry.value.is_evictable())?.clone(),
            ))
        };
        self.values.extend(entries.values().filter_map(loaded));
        let stored = entries.values().filter(|entry| !entry.deferred);
        let evicted = stored.filter_map(|entry| ValueRef::of(entry.dot, &entry.key, &entry.value));
        evicted.collect()
    }
}

impl Needed {
    fn add(&mut self, operation: &Operation, is_undoable: bool, store: &Store) {
        match operation {
            Operation::Row(row, RowAction::Update(changes) | RowAction::Upsert(changes)) => {
                self.add_update(row, changes, &rows::entries_of(store, row));
            }
            // An insert reads only the rare leftovers of a deleted row. While all values are in
            // memory, an import is spared the search for them.
            Operation::Row(_, RowAction::Insert(_)) if store.is_fully_loaded() => {}
            Operation::Row(row, RowAction::Insert(_)) => {
                let entries = rows::entries_of(store, row);
                if !row.exists(&entries) {
                    self.for_planning
                        .extend(entries.into_iter().map(|entry| (entry.dot, entry)));
                }
            }
            Operation::Row(row, RowAction::Delete(_) | RowAction::Append(_)) if is_undoable => {
                let entries = rows::entries_of(store, row).into_iter();
                self.for_undo.extend(entries.map(|entry| (entry.dot, entry)));
            }
            Operation::Key(write) if is_undoable => self.add_key(write.key(), store),
            Operation::Undo(records) => {
                let records = Vec::from_iter(records.iter().filter_map(|record| undo_record::decode(record).ok()));
                for key in records.iter().flat_map(|record| record.keys.keys()) {
                    self.add_key(key, store);
                }
                for (row, differences) in records.into_iter().flat_map(|record| record.rows) {
                    for entry in rows::entries_of(store, &row) {
                        let difference = differences.get(&*row.register_of(&entry.key));
                        // A scrub gives an added update another key.
                        let may_be_scrubbed = row.update_of(&entry.key).is_some()
                            && differences.get(row.head()).is_some_and(|head| !head.added.is_empty());
                        if may_be_scrubbed || difference.is_some_and(|difference| !difference.added.is_empty()) {
                            self.for_undo.insert(entry.dot, entry.clone());
                        }
                        // These may have been pruned, and may get values back.
                        let is_of_batch = |name| differences.contains_key(&row.field(name));
                        if is_container(&row, &entry) && row.field_of(&entry.key).is_none_or(is_of_batch) {
                            self.for_planning.insert(entry.dot, entry);
                        }
                    }
                }
            }
            Operation::Prune(row) => {
                let entries = rows::entries_of(store, row);
                for of_field in entries.chunk_by(|one, other| row.field_of(&one.key) == row.field_of(&other.key)) {
                    let is_item =
                        |entry: &Entry| matches!(row.place(&entry.key), Place::Field(_, part) if part.is_of_items());
                    if row.field_of(&of_field[0].key).is_none() || of_field.iter().any(is_item) {
                        let containers = of_field.iter().filter(|entry| is_container(row, entry));
                        self.for_planning
                            .extend(containers.map(|entry| (entry.dot, entry.clone())));
                    }
                }
            }
            _ => {}
        }
    }

    /// Adds the heads and the fields with a history, of the rows that an operation may change.
    fn add_recorded(&mut self, operation: &Operation, histories: &[History], store: &Store) {
        let mut add_row = |row: &RowKey| {
            let Some(history) = History::of(histories, row) else {
                return;
            };
            for entry in rows::entries_of(store, row) {
                let field = row.field_of(&entry.key);
                if field.is_none_or(|field| field.is_empty() || history.fields.iter().any(|other| other == field)) {
                    self.for_planning.insert(entry.dot, entry);
                }
            }
        };
        match operation {
            Operation::Row(row, RowAction::Update(_) | RowAction::Upsert(_)) => add_row(row),
            Operation::Rewrite(key, ..) | Operation::RewritePart(key, ..) => RowKey::of(key).iter().for_each(add_row),
            Operation::Undo(records) => {
                for record in records.iter().filter_map(|record| undo_record::decode(record).ok()) {
                    record.rows.keys().for_each(&mut add_row);
                }
            }
            _ => {}
        }
    }

    fn add_key(&mut self, key: &str, store: &Store) {
        self.for_undo
            .extend(store.siblings(key).map(|entry| (entry.dot, entry.into())));
    }

    fn add_update(&mut self, row: &RowKey, changes: &[FieldChange], entries: &[Entry]) {
        for of_field in entries.chunk_by(|one, other| row.field_of(&one.key) == row.field_of(&other.key)) {
            let name = row.field_of(&of_field[0].key);
            let change = changes.iter().find(|change| Some(change.field.as_str()) == name);
            let by_dot = |entry: &Entry| (entry.dot, entry.clone());
            match change.map(|change| &change.operation) {
                None if name.is_some() => {}
                Some(FieldOperation::Set(value) | FieldOperation::Keep(value) | FieldOperation::Confirm(value)) => {
                    // The old value is only compared. Without items, its length mostly decides.
                    let may_be_equal = |entry: &Entry| {
                        entry.value.len() == value.len()
                            || !matches!(row.place(&entry.key), Place::Field(_, Part::Whole))
                    };
                    if of_field.iter().any(may_be_equal) {
                        self.for_planning.extend(of_field.iter().map(by_dot));
                    }
                    self.for_undo.extend(of_field.iter().map(by_dot));
                }
                _ => self.for_planning.extend(of_field.iter().map(by_dot)),
            }
        }
    }
}

/// Returns whether an entry may embed values: a head, a whole value, or a successor of either.
fn is_container(row: &RowKey, entry: &Entry) -> bool {
    matches!(row.place(&entry.key), Place::Head | Place::Field(_, Part::Whole)) || Succession::of(&entry.key).is_some()
}
