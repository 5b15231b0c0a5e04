//! Reverses earlier writes of this replica in a draft (PROTOCOL.md, "Undo").

use alloc::vec::Vec;

use super::{
    CommandError,
    draft::{Changes, Draft, Writer},
    field_write::add_to_subtotal,
    key_write,
    undo_record::{Difference, Recorded, Unit},
};
use crate::{
    causality::{Entry, Key, Kind, counter},
    mutation::Mutation,
    ordered::OrderedMap,
    rows::{Fields, Part, Place, RowKey, Subtotal, cbor, items_of},
};

/// Reverses the differences of the plain key or the row with this key.
pub(super) fn apply(draft: &mut Draft, key: &Key, unit: &Unit, writer: &Writer<'_>) -> Result<(), CommandError> {
    let mut undo = Undo {
        draft,
        writer,
        changes: Changes::default(),
    };
    match RowKey::of(key) {
        Some(row) => undo.row(&row, unit)?,
        None => unit
            .values()
            .try_for_each(|difference| undo.plain_key(key, difference))?,
    }
    let changes = undo.changes;
    draft.apply(changes);
    Ok(())
}

struct Undo<'a> {
    draft: &'a Draft,
    writer: &'a Writer<'a>,
    changes: Changes,
}

impl Undo<'_> {
    fn plain_key(&mut self, key: &Key, difference: &Difference) -> Result<(), CommandError> {
        let counters = |recorded: &[Recorded]| {
            let counters = recorded.iter().filter(|entry| entry.kind == Kind::Counter);
            let amounts = counters.filter_map(|entry| counter::decode(entry.value.loaded()?));
            amounts.reduce(i64::saturating_add)
        };
        let (added, removed) = (counters(&difference.added), counters(&difference.removed));
        let siblings = self.draft.siblings(key);
        let is_counter_gone = added.is_some() && siblings.iter().all(|entry| entry.kind != Kind::Counter);
        if is_counter_gone || !self.swap(key, difference)? || added == removed {
            return Ok(());
        }
        // A counter is not put back: its author may have gone on counting from it.
        let amount = removed.unwrap_or(0).saturating_sub(added.unwrap_or(0));
        key_write::add(siblings, key, amount, self.writer, &mut self.changes)
    }

    fn row(&mut self, row: &RowKey, unit: &Unit) -> Result<(), CommandError> {
        let has_added = |difference: &Difference| !difference.added.is_empty();
        let head = unit.get(row.head());
        if head.is_some_and(has_added) {
            if !self.is_as_inserted(row, unit) {
                let is_update = head.is_some_and(is_upsert) && self.draft.siblings(row.head()).len() > 1;
                return if is_update { self.fields(row, unit) } else { Ok(()) };
            }
            self.changes.remove(&self.draft.entries);
            unit.iter()
                .try_for_each(|(key, difference)| self.put_back(key, difference))
        } else if head.is_none_or(|head| head.removed.is_empty()) && unit.values().any(has_added) {
            self.fields(row, unit)
        } else {
            self.delete(row, unit)
        }
    }

    /// Reverses a delete. Subtotals come back as copies, so that they count once.
    fn delete(&mut self, row: &RowKey, unit: &Unit) -> Result<(), CommandError> {
        let has_head = unit.contains_key(row.head());
        if has_head {
            // The head has its old time, and would bring back the entries that have expired since.
            let hidden = self.draft.hidden.iter();
            self.changes
                .remove(hidden.filter(|entry| self.writer.could_see(&entry.dot)));
        }
        let is_created_again = has_head && !self.draft.siblings(row.head()).is_empty();
        for (key, difference) in unit {
            // Subtotals and items would change the value that somebody has set since.
            let is_replaced =
                matches!(row.place(key), Place::Field(name, _) if self.was_set_since(&row.field(name), unit));
            if !(is_created_again && is_replaced) {
                self.swap(key, difference)?;
            }
        }
        Ok(())
    }

    /// Returns whether a row has no entry of another replica, and reads as the unit has left it.
    fn is_as_inserted(&self, row: &RowKey, unit: &Unit) -> bool {
        let mut amounts = OrderedMap::<&str, i128>::new();
        for (key, difference) in unit {
            if let Place::Field(field, Part::Subtotal) = row.place(key) {
                *amounts.entry(field).or_default() -= i128::from(amount_of(&difference.added));
            }
        }
        let mut keys = self.draft.entries.chunk_by(|one, other| one.key == other.key);
        let are_all_written = keys.all(|siblings| match row.place(&siblings[0].key) {
            // An increment that was undone leaves these behind.
            Place::Field(field, Part::Subtotal) => {
                *amounts.entry(field).or_default() += i128::from(Subtotal::of(siblings).amount);
                true
            }
            Place::Field(_, Part::Start) => true,
            _ => siblings
                .iter()
                .all(|entry| unit.get(&entry.key).is_some_and(|own| was_added(own, entry))),
        });
        let is_own = self.draft.entries.iter().all(|entry| self.may_remove(entry));
        let exists = row.exists(&self.draft.entries, self.writer.store.mutated());
        exists && is_own && are_all_written && amounts.values().all(|amount| *amount == 0)
    }

    /// Reverses updates, key by key.
    fn fields(&mut self, row: &RowKey, unit: &Unit) -> Result<(), CommandError> {
        let fields = Fields::new(row, &self.draft.entries, self.writer.store.mutated());
        if fields.heads.is_empty() {
            return Ok(());
        }
        let mut amounts = OrderedMap::<&str, i64>::new();
        // The field whose whole value somebody has replaced since. Its items stay removed.
        let mut replaced = None;
        for (key, difference) in unit.iter().filter(|(key, _)| *key != row.head()) {
            match row.place(key) {
                Place::Field(name, Part::Subtotal) if !self.draft.siblings(key).is_empty() => {
                    let amount = amount_of(&difference.removed).saturating_sub(amount_of(&difference.added));
                    let total = amounts.entry(name).or_default();
                    *total = total.saturating_add(amount);
                }
                Place::Field(_, Part::Subtotal) => {}
                Place::Field(name, Part::Whole) => replaced = (!self.swap(key, difference)?).then_some(name),
                Place::Field(name, _) if replaced == Some(name) => {}
                Place::Field(name, Part::Start) if difference.removed.is_empty() => {
                    let field = fields.get(name);
                    let needs_start = |entry| field.part(entry) == Part::Subtotal || !self.writer.owns(entry);
                    // Items imply an empty start by themselves.
                    let is_empty =
                        |start: &Recorded| start.value.loaded().and_then(|value| items_of(value)) == Some(Vec::new());
                    if difference.added.iter().all(is_empty) || !field.below.iter().any(needs_start) {
                        self.swap(key, difference)?;
                    }
                }
                _ => drop(self.swap(key, difference)?),
            }
        }
        for (name, amount) in amounts.into_iter().filter(|(_, amount)| *amount != 0) {
            if self.was_set_since(&row.field(name), unit) {
                continue;
            }
            let key = row.subtotal(name, &self.writer.author);
            let added = add_to_subtotal(&fields.get(name), key, amount, &mut self.changes);
            added.ok_or_else(|| CommandError::CounterOverflow { key: name.into() })?;
        }
        Ok(())
    }

    /// Returns whether a field has only values that the unit has not met. They have replaced the
    /// count, with the unit's increments.
    fn was_set_since(&self, key: &Key, unit: &Unit) -> bool {
        let known = unit
            .get(key)
            .into_iter()
            .flat_map(|difference| difference.added.iter().chain(&difference.kept));
        let is_known = |entry| known.clone().any(|known| known.matches(entry));
        let values = self.draft.siblings(key);
        !values.is_empty()
            && !values.iter().any(is_known)
            && !self.writer.store.mutated().is(Mutation::UndoIgnoresAssignment)
    }

    /// Replaces the values that were added under a key by those that were removed. Does nothing and
    /// returns `false` if the added ones have been replaced since.
    fn swap(&mut self, key: &Key, difference: &Difference) -> Result<bool, CommandError> {
        let is_value = |kind: Kind| kind == Kind::Value;
        let siblings = self.draft.siblings(key).iter();
        let is_removed = |entry: &&Entry| self.may_remove(entry) && was_added(difference, entry);
        let written: Vec<&Entry> = siblings
            .filter(|entry| is_value(entry.kind))
            .filter(is_removed)
            .collect();
        if written.is_empty() && difference.added.iter().any(|entry| is_value(entry.kind)) {
            return Ok(false);
        }
        self.changes.remove(written);
        self.put_back(key, difference).map(|()| true)
    }

    fn put_back(&mut self, key: &Key, difference: &Difference) -> Result<(), CommandError> {
        // Backwards, because of entries with one timestamp the later one has the higher rank.
        for entry in difference
            .removed
            .iter()
            .rev()
            .filter(|entry| entry.kind == Kind::Value)
        {
            entry.value.loaded().ok_or(CommandError::UndoValueLost)?;
            let expires = entry
                .expires
                .filter(|_| !self.writer.store.mutated().is(Mutation::UndoDropsExpiry));
            self.changes
                .put_as(key.clone(), entry.value.clone(), entry.kind, entry.hlc, expires);
        }
        Ok(())
    }

    fn may_remove(&self, entry: &Entry) -> bool {
        self.writer.owns(entry) || self.writer.store.mutated().is(Mutation::UndoRemovesOthers)
    }
}

/// Returns whether the difference of a head has created a row without initial values.
fn is_upsert(head: &Difference) -> bool {
    let is_empty = |added: &Recorded| added.value.loaded().is_some_and(|value| **value == *cbor::EMPTY_MAP);
    head.removed.is_empty() && head.added.iter().all(is_empty)
}

fn was_added(difference: &Difference, entry: &Entry) -> bool {
    difference.added.iter().any(|added| added.matches(entry))
}

/// Returns the amount of the subtotal that counts among recorded siblings.
fn amount_of(siblings: &[Recorded]) -> i64 {
    let subtotals = siblings.iter().map(|entry| Subtotal::decode(&entry.value));
    subtotals.max().unwrap_or_default().amount
}
