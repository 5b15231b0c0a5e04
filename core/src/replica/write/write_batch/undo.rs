//! Reverses an earlier batch of this replica in the draft of a row (PROTOCOL.md, "Undo").

use alloc::vec::Vec;

use super::{
    CommandError, Kept,
    draft::{Changes, Draft, Writer, is_new},
    field_write::add_to_subtotal,
    pruning,
    undo_record::{Difference, Differences},
};
use crate::{
    causality::{Entry, Key},
    rows::{self, Fields, Item, Part, Place, Register, RowKey, Subtotal, Total, cbor},
    time::Hlc,
};

/// Returns the changes that stay.
pub(super) fn apply(
    draft: &mut Draft,
    row: &RowKey,
    differences: &Differences,
    writer: &Writer<'_>,
) -> Result<Vec<Kept>, CommandError> {
    let mut undo = Undo {
        draft,
        row,
        differences,
        writer,
        changes: Changes::default(),
        reset_fields: Vec::new(),
        kept: Vec::new(),
    };
    undo.row()?;
    let Undo {
        changes,
        reset_fields,
        kept,
        ..
    } = undo;
    let is_changed = !changes.removes().is_empty();
    draft.apply(changes);
    if is_changed {
        let dead = || differences.values().flat_map(|difference| &difference.dead);
        dead().for_each(|dead| pruning::refill(draft, row, dead, writer.may_prune));
        dead().for_each(|dead| pruning::lend(draft, row, dead, differences, writer.may_prune));
    }
    if !reset_fields.is_empty() {
        draft.apply(keep_later_properties(draft, row, &reset_fields, differences));
    }
    // If a sweep did that later, the redo would take the marker for a change.
    pruning::hash_markers(draft, row, |entry| writer.may_prune && is_new(entry));
    Ok(kept)
}

struct Undo<'a, 'r> {
    draft: &'a Draft,
    row: &'a RowKey,
    differences: &'r Differences,
    writer: &'a Writer<'a>,
    changes: Changes,
    /// The fields that get an earlier whole value back.
    reset_fields: Vec<&'r str>,
    kept: Vec<Kept>,
}

impl Undo<'_, '_> {
    fn row(&mut self) -> Result<(), CommandError> {
        let unchanged = Difference::default();
        let head = self.differences.get(self.row.head()).unwrap_or(&unchanged);
        if !head.added.is_empty() {
            // Updates that an earlier delete has left behind are older than the head. They stay.
            let is_leftover = |entry: &Entry| {
                let is_older = entry.key != *self.row.head() && entry.hlc < head.added[0].hlc;
                let is_end =
                    rows::is_delete_marker(entry) || matches!(self.row.place(&entry.key), Place::Field(_, Part::Basis));
                (is_older || is_end || self.is_kept_subtotal(entry)) && !self.was_added(entry)
            };
            let inserted = Vec::from_iter(self.draft.entries.iter().filter(|entry| !is_leftover(entry)).cloned());
            if self.is_as_inserted(&inserted) {
                self.changes.remove(&inserted);
                return self.put_all_back();
            }
            // An upsert would have been an update, had it known of a concurrent insert.
            let is_update = is_upsert(head) && self.draft.siblings(self.row.head()).len() > 1;
            if is_update {
                return self.fields();
            }
            let is_there = self
                .draft
                .siblings(self.row.head())
                .iter()
                .any(|entry| self.was_added(entry));
            let kept = if is_there { Kept::ChangedRow } else { Kept::DeletedRow };
            self.kept.push(kept(self.row.clone()));
            return Ok(());
        }
        let heads = self.draft.siblings(self.row.head());
        let was_removed = |entry: &Entry| head.removed.iter().any(|removed| entry.is_copy_of(removed));
        if !heads.is_empty() && heads.iter().all(was_removed) {
            self.complete_other_undo()
        } else if self.was_set_since(self.row.head()) {
            // The row was deleted or inserted again, and is no longer the one that was changed.
            self.kept.push(Kept::DeletedRow(self.row.clone()));
            Ok(())
        } else if head.removed.is_empty() && head.latest.is_some() {
            self.fields()
        } else {
            // The head has its old time, and would bring back the entries that have expired since.
            let hidden = self.draft.hidden.iter().filter(|_| !head.removed.is_empty());
            self.changes
                .remove(hidden.filter(|entry| self.writer.could_see(&entry.dot)));
            // The undo of an insert has put back the markers which that had removed.
            self.remove_added();
            self.put_all_back()
        }
    }

    fn remove_added(&mut self) {
        let is_added = |entry: &&Entry| self.writer.owns(entry) && self.was_added(entry);
        let added = Vec::from_iter(self.draft.entries.iter().filter(is_added));
        self.changes.remove(added);
    }

    /// Reverses a delete after another replica has undone its own. That one has put back only the
    /// entries that it had seen.
    fn complete_other_undo(&mut self) -> Result<(), CommandError> {
        self.remove_added();
        for (key, difference) in self.differences {
            let mut present = Register::find(self.row, &self.draft.entries, key).entries;
            present.retain(|entry| !rows::is_delete_marker(entry));
            let is_lacking = match self.row.place(key) {
                Place::Field(_, Part::Subtotal) => {
                    Subtotal::of(self.draft.siblings(key)) < Subtotal::of(&difference.removed)
                }
                _ => present.is_empty(),
            };
            if is_lacking {
                self.put_back(difference)?;
            }
        }
        Ok(())
    }

    /// Returns whether an entry is a subtotal with the total that it had before the batch. An
    /// increment and its undo give it a new timestamp.
    fn is_kept_subtotal(&self, entry: &Entry) -> bool {
        let kept = self
            .differences
            .get(&entry.key)
            .map_or(&[][..], |difference| &difference.kept);
        matches!(self.row.place(&entry.key), Place::Field(_, Part::Subtotal))
            && !kept.is_empty()
            && Subtotal::of(kept).total == Subtotal::decode(&entry.value).total
    }

    /// Returns whether these entries are all this replica's, and read as the batch has left them.
    fn is_as_inserted(&self, entries: &[Entry]) -> bool {
        let mut keys = entries.chunk_by(|one, other| one.key == other.key);
        let are_all_added = keys.all(|siblings| match self.row.place(&siblings[0].key) {
            // An operator that was undone leaves its subtotal and its start behind.
            Place::Field(_, Part::Subtotal) => {
                let added = self
                    .differences
                    .get(&siblings[0].key)
                    .map(|difference| Subtotal::of(&difference.added));
                Subtotal::of(siblings).total == added.unwrap_or_default().total
            }
            Place::Field(_, Part::Start) => true,
            _ => siblings
                .iter()
                .all(|entry| self.was_added(entry) || self.is_scrub_of_added(entry)),
        });
        let is_own = entries.iter().all(|entry| self.writer.owns(entry));
        let exists = self.row.exists(entries);
        exists && is_own && are_all_added
    }

    /// Returns whether an entry has replaced an update of a document that the batch has added. A
    /// scrub keeps the timestamp, while an edit gets a later one.
    fn is_scrub_of_added(&self, entry: &Entry) -> bool {
        let is_update = |entry: &Entry| self.row.update_of(&entry.key).is_some();
        let mut added = self.differences.values().flat_map(|difference| &difference.added);
        is_update(entry) && added.any(|added| added.hlc == entry.hlc && is_update(added))
    }

    /// Reverses updates, register by register.
    fn fields(&mut self) -> Result<(), CommandError> {
        for (key, difference) in self.differences {
            let Place::Field(name, part) = self.row.place(key) else {
                continue;
            };
            let is_field_set = self.was_set_since(&self.row.field(name));
            match part {
                // The author goes on counting from a subtotal, so it gets the opposite increments,
                // also if this replica has a new author by now: a removal compares it with its
                // basis. Setting the field has ended these already, and so has removing their
                // subtotal.
                Part::Subtotal => {
                    let has_ended = is_field_set || self.draft.siblings(key).is_empty();
                    let opposite = Subtotal::of(&difference.removed).total - Subtotal::of(&difference.added).total;
                    if has_ended && opposite != Total::default() {
                        self.keep(key);
                    } else if opposite != Total::default() {
                        let key = self.key_of_opposite(name, key, difference, opposite);
                        let added = add_to_subtotal(&self.draft.entries, key, opposite, &mut self.changes);
                        added.ok_or_else(|| CommandError::CounterOverflow { key: name.into() })?;
                    }
                }
                // Concurrent operators rely on a default, and alone it is not shown. Items imply
                // an empty start by themselves.
                Part::Start if difference.removed.is_empty() && !difference.added.iter().all(is_empty) => {}
                Part::Whole => {
                    if self.swap(key, difference, true)? {
                        self.reset_fields.push(name);
                    }
                }
                // Whoever has set the field since has replaced the earlier items, too.
                _ => drop(self.swap(key, difference, !is_field_set)?),
            }
        }
        Ok(())
    }

    /// Returns the key of the subtotal that takes the opposite of some increments.
    ///
    /// A basis tells only the latest increments of a subtotal from those that it has seen. So if
    /// another tab has counted since, the undo writes a correction. That never changes.
    fn key_of_opposite(&self, field: &str, key: &Key, difference: &Difference, opposite: Total) -> Key {
        let (added, present) = (Subtotal::of(&difference.added), Subtotal::of(self.draft.siblings(key)));
        if RowKey::split_correction(key).is_some() {
            self.row.subtotal(field, self.writer.last_event(), &self.draft.entries)
        } else if opposite.increments < 0 && present.total.increments > added.total.increments {
            RowKey::correction(key, added.revision)
        } else {
            key.clone()
        }
    }

    /// Removes the entries that the batch has added to a register. With `puts_back`, the ones that
    /// it has removed return. Returns `false` if the register was set since: nothing returns then.
    fn swap(&mut self, key: &str, difference: &Difference, puts_back: bool) -> Result<bool, CommandError> {
        let mut added = Register::find(self.row, &self.draft.entries, key).entries;
        added.retain(|entry| self.writer.owns(entry) && self.was_added(entry));
        // Others remove traces and pins without setting their registers.
        let is_replaced = match difference.added.iter().all(rows::is_inert) {
            true => self.was_set_since(key),
            false => added.is_empty(),
        };
        let is_unchanged = added.is_empty() && difference.removed.is_empty();
        self.changes.remove(added);
        let is_value = |entry: &Entry| !rows::is_of_pin(entry);
        if (is_replaced || !puts_back) && difference.added.iter().chain(&difference.removed).any(is_value) {
            self.keep(key);
        }
        if is_replaced || is_unchanged {
            return Ok(false);
        }
        if puts_back {
            self.put_back(difference)?;
        }
        Ok(true)
    }

    /// Reports the field of a register that is left as it is.
    fn keep(&mut self, key: &str) {
        if let Place::Field(name, part) = self.row.place(key)
            && !matches!(part, Part::Start | Part::Basis | Part::Rest)
        {
            self.kept.push(Kept::Field(self.row.clone(), name.into()));
        }
    }

    /// Reverses a delete. Subtotals come back as copies, so that they count once.
    fn put_all_back(&mut self) -> Result<(), CommandError> {
        let mut differences = self.differences.values();
        differences.try_for_each(|difference| self.put_back(difference))
    }

    fn put_back(&mut self, difference: &Difference) -> Result<(), CommandError> {
        let mut removed = difference.removed.clone();
        let superseded_before = removed.first().and_then(|entry| self.superseded_before(&entry.key));
        for entry in Vec::from_iter(removed.extract_if(.., |entry| Some(entry.hlc) < superseded_before)) {
            if !rows::is_inert(&entry) {
                self.keep(&entry.key);
            }
        }
        for entry in &removed {
            entry.value.loaded().ok_or(CommandError::UndoValueLost)?;
        }
        self.changes.put_copies(&removed);
        Ok(())
    }

    /// Returns the time before which another write has replaced the removed entries of a key's
    /// register, too: a removal, or for an item a whole value. Beside a later value of its own
    /// register an entry returns as a conflict, because that value may be concurrent.
    fn superseded_before(&self, key: &str) -> Option<Hlc> {
        let latest = |register: &str, counts_values: bool| {
            let entries = Register::find(self.row, &self.draft.entries, register).entries;
            let replacing = entries.into_iter().filter(|entry| {
                let is_undone = self.writer.owns(entry) && self.was_added(entry);
                let replaces = counts_values || rows::is_marker(entry) && !rows::is_of_pin(entry);
                replaces
                    && !rows::is_delete_marker(entry)
                    && !is_undone
                    && !was_there(self.differences, register, entry)
            });
            replacing.map(|entry| entry.hlc).max()
        };
        let of_whole = match self.row.place(key) {
            Place::Field(name, part) if part.is_of_items() => latest(&self.row.field(name), true),
            _ => None,
        };
        let of_removal = match self.row.place(key) {
            Place::Field(name, part @ (Part::Text(_) | Part::Number(_))) => part
                .item()
                .and_then(|(_, element)| latest(&self.row.removal(name, &element), false)),
            _ => None,
        };
        of_whole.max(of_removal).max(latest(&self.row.register_of(key), false))
    }

    fn was_set_since(&self, register: &str) -> bool {
        let difference = self.differences.get(register);
        let latest = difference.and_then(|difference| difference.latest.as_ref());
        Register::find(self.row, &self.draft.entries, register).was_set_since(latest)
    }

    fn was_added(&self, entry: &Entry) -> bool {
        let difference = self.differences.get(&*self.row.register_of(&entry.key));
        difference.is_some_and(|difference| difference.added.iter().any(|added| entry.is_copy_of(added)))
    }
}

/// Returns the markers by which later properties replace those of the objects that are back.
///
/// Ada sets an object, Ben assigns its `font`, and Ada undoes. Ben's key has the digest of Ada's
/// font. Without a marker, the earlier font would count as concurrent, and be in conflict with his.
fn keep_later_properties(draft: &Draft, row: &RowKey, names: &[&str], differences: &Differences) -> Changes {
    let fields = Fields::new(row, &draft.entries);
    let mut markers = Changes::default();
    for field in names.iter().map(|name| fields.get(name)) {
        // A value that cannot be read has no digests. The conflict then stays, which loses nothing.
        let containers = field
            .whole_values()
            .and_then(|wholes| field.containers(Item::Property, &wholes));
        for (_, register) in field.items(Item::Property, containers.unwrap_or_default().first()) {
            let key = &*row.register_of(&register.entries[0].key);
            let is_later = |entry: &&Entry| !rows::is_inert(entry) && !was_there(differences, key, entry);
            let has_later = register.entries.iter().any(is_later);
            for earlier in register.unreplaced().iter().filter(|_| has_later) {
                markers.put(row.with_digest(key, &earlier.digest()), cbor::UNDEFINED);
            }
        }
    }
    markers
}

/// Returns whether a register had an entry before the batch, or the original of this copy.
fn was_there(differences: &Differences, register: &str, entry: &Entry) -> bool {
    differences.get(register).is_some_and(|difference| {
        let mut earlier = difference.kept.iter().chain(&difference.removed);
        earlier.any(|other| entry.is_copy_of(other))
    })
}

/// Returns whether the difference of a head has created a row without initial values.
fn is_upsert(head: &Difference) -> bool {
    head.removed.is_empty() && head.added.iter().all(is_empty)
}

fn is_empty(entry: &Entry) -> bool {
    rows::holds(entry, cbor::EMPTY_MAP) || rows::holds(entry, cbor::EMPTY_SET)
}
