//! Applies a write batch to drafts, and turns these into events.

use alloc::vec::Vec;
use core::time::Duration;

use super::{
    CommandError, Operation, Outcome, WriteBatch,
    draft::{Draft, NOW, Writer},
    key_write, rewrite, row_write, undo, undo_record,
};
use crate::{
    causality::{Dots, Entry, Key, Kind, StoredValue, Value, is_reserved},
    id::Dot,
    limits::{REMOVES_MAX, TXN_EVENTS_MAX},
    ordered::{self, OrderedMap},
    rows::{self, RowKey, RowVersion},
    store::{Put, Store},
    time::{Hlc, Timestamp},
};

/// The transaction that a write batch makes.
#[derive(Debug)]
pub(in crate::replica) struct Plan {
    pub(in crate::replica) events: Vec<PlannedEvent>,
    /// The transaction must be later than this timestamp: that of the latest entry of its rows.
    pub(in crate::replica) later_than: Hlc,
    /// The timestamp of an undo that puts entries back: that of the latest of them. So they do not
    /// win over what others have written since.
    pub(in crate::replica) restored_at: Option<Hlc>,
    pub(in crate::replica) outcome: Outcome,
}

/// An event without its dot.
#[derive(Debug)]
pub(in crate::replica) struct PlannedEvent {
    /// `None` for a delete.
    pub(in crate::replica) put: Option<Put>,
    pub(in crate::replica) removes: Dots,
}

impl PlannedEvent {
    /// Returns as few events as can remove these entries.
    pub(in crate::replica) fn deletes(dots: &[Dot]) -> impl Iterator<Item = Self> {
        dots.chunks(REMOVES_MAX).map(|dots| Self {
            put: None,
            removes: dots.iter().copied().collect(),
        })
    }
}

/// The drafts of all rows and keys that a batch has touched so far.
pub(in crate::replica) struct Drafts<'a> {
    writer: Writer<'a>,
    values: &'a OrderedMap<Dot, Value>,
    /// By the key of the head, or by the plain key.
    drafts: OrderedMap<Key, Draft>,
}

impl<'a> Drafts<'a> {
    /// Plans the transaction of a batch, and changes nothing. `expiry` returns the time at
    /// which a time to live ends.
    pub(in crate::replica) fn plan(
        batch: &'a WriteBatch,
        writer: Writer<'a>,
        expiry: &dyn Fn(Duration) -> Timestamp,
    ) -> Result<Plan, CommandError> {
        let store = writer.store;
        if let Some((row, _)) = batch
            .expected_rows
            .iter()
            .find(|(row, read)| version_of(store, row) != *read)
        {
            return Err(CommandError::Changed { key: row.id().into() });
        }
        let mut drafts = Self {
            writer,
            values: &batch.values,
            drafts: OrderedMap::new(),
        };
        let mut outcome = Outcome::default();
        for (at, operation) in batch.operations.iter().enumerate() {
            match drafts.apply(operation, writer, expiry) {
                Err(error) if batch.is_atomic || matches!(operation, Operation::Undo(_)) => return Err(error),
                Err(error) => outcome.failures.push((at, error)),
                Ok(()) => {}
            }
        }
        let events = drafts.events();
        if events.len() > TXN_EVENTS_MAX {
            return Err(CommandError::TransactionTooLarge { events: events.len() });
        }
        if batch.is_undoable && !events.is_empty() {
            outcome.undo_record = Some(undo_record::encode(drafts.drafts.values(), &drafts.writer));
        }
        let changed = drafts.drafts.values().filter(|draft| draft.added().next().is_some());
        let stored = changed
            .clone()
            .flat_map(|draft| draft.entries.iter().chain(&draft.removed));
        // A restored value has to win over the subtotals that stay beside it.
        let restores = batch
            .operations
            .iter()
            .any(|operation| matches!(operation, Operation::Rewrite(..)));
        let outranked = stored.filter(|entry| is_reserved(&entry.key) || restores && entry.kind == Kind::Counter);
        Ok(Plan {
            events,
            later_than: latest(outranked).unwrap_or_default(),
            restored_at: latest(changed.flat_map(Draft::added)),
            outcome,
        })
    }

    fn apply(
        &mut self,
        operation: &Operation,
        writer: Writer<'a>,
        expiry: &dyn Fn(Duration) -> Timestamp,
    ) -> Result<(), CommandError> {
        match operation {
            Operation::Expiring(ttl, operation) => {
                let expires = Some(expiry(*ttl));
                self.apply(operation, Writer { expires, ..writer }, expiry)
            }
            Operation::Rewrite(key, entries, seen) => rewrite::apply(self.draft(key), key, entries, seen, &writer),
            Operation::Key(write) => {
                write.validate()?;
                key_write::apply(self.draft(write.key()), write, &writer)
            }
            Operation::Row(row, action) => row_write::apply(self.draft(row.head()), row, action, &writer),
            Operation::Undo(records) => {
                let mut units = undo_record::units(records)?.into_iter();
                units.try_for_each(|(key, unit)| undo::apply(self.draft(&key), &key, &unit, &writer))
            }
        }
    }

    /// Returns the draft of a plain key, or of the row with this head.
    fn draft(&mut self, key: &Key) -> &mut Draft {
        let (store, values) = (self.writer.store, self.values);
        self.drafts.entry(key.clone()).or_insert_with(|| {
            let mut entries = match RowKey::of(key) {
                Some(row) => rows::entries_of(store, &row),
                None => store.siblings(key).map(Entry::from).collect(),
            };
            for entry in &mut entries {
                if let Some(value) = values.get(&entry.dot) {
                    entry.value = StoredValue::Loaded(Value::clone(value));
                }
            }
            Draft::new(entries)
        })
    }

    fn events(&self) -> Vec<PlannedEvent> {
        let (mut events, mut deleted) = (Vec::new(), Vec::new());
        for (unit, draft) in &self.drafts {
            // A row expires as a whole, with the last of its heads. An entry that is put back keeps
            // its expiry.
            let heads = if is_reserved(unit) { draft.siblings(unit) } else { &[] };
            let of_row = heads
                .iter()
                .map(|head| head.expires)
                .reduce(|one, other| Some(one?.max(other?)));
            let mut removed: Vec<&Entry> = draft.removed.iter().collect();
            ordered::sort_by(&mut removed, |one, other| one.key < other.key);
            // Backwards: of two puts under one key, the later dot has the higher rank.
            for Entry {
                key,
                value,
                kind,
                expires,
                ..
            } in draft.added().rev()
            {
                let mut removes = Vec::new();
                while let Some(entry) = removed.pop_if(|entry| entry.key >= *key) {
                    // A receiver may take the key of a put from the first dot that it removes.
                    match entry.key == *key && removes.len() < REMOVES_MAX {
                        true => removes.push(entry.dot),
                        false => deleted.push(entry.dot),
                    }
                }
                events.push(PlannedEvent {
                    put: value.loaded().map(|value| Put {
                        expires: expires.or(of_row.flatten().filter(|_| key != unit && !draft.is_restored)),
                        ..Put::new(key.clone(), Value::clone(value), *kind)
                    }),
                    removes: removes.into_iter().collect(),
                });
            }
            deleted.extend(removed.iter().map(|entry| entry.dot));
        }
        events.extend(PlannedEvent::deletes(&deleted));
        events
    }
}

/// Returns the greatest timestamp of entries that have one.
fn latest<'a>(entries: impl Iterator<Item = &'a Entry>) -> Option<Hlc> {
    entries.map(|entry| entry.hlc).filter(|hlc| *hlc != NOW).max()
}

fn version_of(store: &Store, row: &RowKey) -> RowVersion {
    let entries = rows::entries_of(store, row);
    match row.exists(&entries, store.mutated()) {
        true => RowVersion::of(&entries),
        false => RowVersion::default(),
    }
}
