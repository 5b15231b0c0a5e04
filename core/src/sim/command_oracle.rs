//! Checks that a command makes the events that its caller has asked for. The [`Oracle`] then checks
//! that these events reach all replicas.
//!
//! The expected effect follows from the entries that the caller could read when it made the call,
//! however long the command waits (PROTOCOL.md, "Writing", "Writing a row" and "Undo").
//!
//! [`Oracle`]: super::Oracle

use alloc::{collections::BTreeMap, format, string::String, vec::Vec};

use super::Stats;
use crate::{
    causality::{Entry, Kind, StoredValue, Succession, is_reserved},
    id::Dot,
    replica::{
        Command, CommandId, FieldOperation, Key, Operation, Outcome, Replica, RowAction, Scan, Value, VersionVector,
        Write,
    },
    rows::{self, RowKey},
    store::{Batch, Removed, Status},
};

/// The commands of one replica.
#[derive(Debug, Default)]
pub(super) struct CommandOracle {
    pending: BTreeMap<CommandId, Effect>,
    /// The latest transaction that the replica has written.
    last_txn: Batch,
    /// The history of undoable commands. It outlives a crash, as in another tab.
    history: Vec<UndoStep>,
}

/// The expected effect of a command.
#[derive(Clone, Debug, Default)]
struct Effect {
    /// The live entries at the time of the call. No later entry of another replica may be removed.
    before: Vec<Entry>,
    removes: Vec<Dot>,
    keeps: Vec<Dot>,
    /// Keys with their new values, and whether these expire if that is known.
    puts: Vec<(Key, StoredValue, Option<bool>)>,
    /// Whether the command only sets and deletes values, so that an undo puts back those of rows.
    is_reversible: bool,
}

#[derive(Debug)]
struct UndoStep {
    record: Value,
    /// The effect of the undo, as long as the replica has this vector.
    effect: Option<(VersionVector, Effect)>,
}

impl CommandOracle {
    /// Returns the undo record of the latest undoable command, or of so many commands before.
    pub(super) fn undo_record(&self, age: usize) -> Option<Value> {
        self.history
            .iter()
            .rev()
            .nth(age)
            .map(|step| Value::clone(&step.record))
    }

    /// Takes a command just before the replica does.
    pub(super) fn on_command(&mut self, id: CommandId, command: &Command, replica: &Replica, stats: &mut Stats) {
        let before: Vec<Entry> = replica.store().entries(&Scan::default()).map(Entry::from).collect();
        let mut effect = Effect {
            is_reversible: !replica.has_work(),
            ..Effect::default()
        };
        match command {
            Command::Write(batch) => {
                for operation in &batch.operations {
                    if let Operation::Undo(records) = operation {
                        effect = self.undo_effect(&records[0], &before, replica);
                        stats.undos += u64::from(!effect.puts.is_empty());
                    } else if batch
                        .operations
                        .iter()
                        .filter(|other| unit_of(other) == unit_of(operation))
                        .count()
                        == 1
                    {
                        effect.add(operation, &before, replica, stats);
                    } else {
                        effect.is_reversible = false;
                    }
                }
            }
            Command::Clear => effect.removes.extend(lasting(before.iter().filter(is_uncounted))),
            Command::Join => {}
        }
        stats.commands_delayed += u64::from(replica.has_work());
        self.pending.insert(id, Effect { before, ..effect });
    }

    /// An undo removes no entry of another replica, and reverses the latest change completely.
    fn undo_effect(&self, record: &Value, before: &[Entry], replica: &Replica) -> Effect {
        let known = self
            .history
            .last()
            .filter(|step| step.record == *record && !replica.has_work());
        let known = known
            .and_then(|step| step.effect.as_ref())
            .filter(|(vector, _)| vector == replica.vector());
        let mut effect = known.map(|(_, effect)| effect.clone()).unwrap_or_default();
        if !effect.removes.iter().all(|dot| is_own(dot, replica)) {
            // The disk was replaced by that of another replica.
            effect = Effect::default();
        }
        // The undo of a first increment also removes the subtotals whose sum is 0.
        let values = before
            .iter()
            .filter(|entry| entry.kind == Kind::Value && entry.ended_dot().is_none());
        effect
            .keeps
            .extend(values.map(|entry| entry.dot).filter(|dot| !is_own(dot, replica)));
        effect
    }

    pub(super) fn on_local_txn(&mut self, batch: &Batch) {
        self.last_txn = batch.clone();
    }

    /// Compares an executed command with its expected effect.
    pub(super) fn on_executed(&mut self, id: CommandId, outcome: Outcome, replica: &Replica) -> Result<(), String> {
        let effect = self.pending.remove(&id).filter(|_| outcome.failures.is_empty());
        if let Some(effect) = &effect {
            if let Some(dot) = effect
                .removes
                .iter()
                .find(|dot| replica.store().status(dot) == Status::Live)
            {
                return Err(format!("has kept {dot:?}, which its caller has overwritten"));
            }
            // Other commands may have made no transaction.
            if outcome.undo_record.is_some() || !effect.puts.is_empty() {
                effect.check(&self.last_txn, replica)?;
            }
        }
        let undo = effect.and_then(|effect| effect.inverse(&self.last_txn, replica));
        self.history
            .extend(outcome.undo_record.map(|record| UndoStep { record, effect: undo }));
        Ok(())
    }
}

impl Effect {
    /// Adds the effect of the only operation on a key or row.
    fn add(&mut self, operation: &Operation, before: &[Entry], replica: &Replica, stats: &mut Stats) {
        let is_in_unit = |entry: &&Entry| {
            Some(RowKey::of(&entry.key).as_ref().map_or(&entry.key, RowKey::head)) == unit_of(operation)
        };
        // The model of counts checks their ends.
        let entries = before
            .iter()
            .filter(is_in_unit)
            .filter(|entry| entry.ended_dot().is_none());
        match operation.without_expiry() {
            Operation::Key(
                Write::Put {
                    context: Some(read), ..
                }
                | Write::Delete {
                    context: Some(read), ..
                },
            ) => {
                for Entry { dot, .. } in entries {
                    if read.contains(dot) {
                        self.removes.push(*dot)
                    } else {
                        self.keeps.push(*dot)
                    }
                }
            }
            Operation::Key(Write::Put { key, .. }) if operation == operation.without_expiry() => {
                self.overwrite(key, replica, stats);
                let expired = entries.filter(|entry| replica.store().is_expired(entry.expires));
                self.removes.extend(expired.map(|entry| entry.dot));
            }
            Operation::Key(Write::Put { .. } | Write::Delete { .. }) => {
                self.removes.extend(entries.map(|entry| entry.dot))
            }
            Operation::Row(_, RowAction::Delete(_)) => self.removes.extend(lasting(entries.filter(is_uncounted))),
            Operation::Row(row, RowAction::Update(changes)) => match &changes[0].operation {
                FieldOperation::Set(value) => {
                    let key = row.field(&changes[0].field);
                    self.overwrite(&key, replica, stats);
                    self.puts.push((key, Value::clone(value).into(), None));
                }
                _ => self.is_reversible = false,
            },
            _ => self.is_reversible = false,
        }
        if let Operation::Key(Write::Put { key, value, .. }) = operation.without_expiry() {
            let expires = matches!(operation, Operation::Expiring(..));
            self.puts.push((key.clone(), Value::clone(value).into(), Some(expires)));
        }
    }

    /// A write without a context replaces the value that a read returns, and the replica's own.
    fn overwrite(&mut self, key: &Key, replica: &Replica, stats: &mut Stats) {
        if replica.is_executing() {
            // The caller's earlier commands may change the winner.
            return;
        }
        let store = replica.store();
        let siblings: Vec<_> = store.siblings(key).collect();
        // A row that outlives one of its heads still shows the entries with the expiry of that head
        // (PROTOCOL.md, "Expiry"). `siblings` hides them, so its first may not be the winner.
        let may_lack_winner = RowKey::of(key).is_some() && store.live_siblings(key).count() > siblings.len();
        for entry in siblings.iter().filter(|entry| entry.expires.is_none()) {
            let winner = &siblings[0];
            let is_read = entry.kind == winner.kind && (entry.kind == Kind::Counter || entry.value == winner.value);
            if is_read && !may_lack_winner || is_own(&entry.dot, replica) {
                self.removes.push(entry.dot);
            } else if !may_lack_winner {
                self.keeps.push(entry.dot);
                stats.siblings_kept += 1;
            }
        }
    }

    fn check(&self, txn: &Batch, replica: &Replica) -> Result<(), String> {
        let removed = txn.removed.iter().filter(|removed| is_write(&removed.key));
        for Removed { dot, key, .. } in removed {
            // A later subtotal has increments that the caller has read.
            let is_continued =
                |entry: &Entry| entry.kind == Kind::Counter && entry.key == *key && entry.dot.author == dot.author;
            let is_later = self
                .before
                .iter()
                .all(|entry| entry.dot != *dot && !is_continued(entry));
            // An undone delete also removes the expired entries of its row (PROTOCOL.md, "Undo").
            let has_expired =
                |entry: &Entry| RowKey::of(&entry.key).is_some() && replica.store().is_expired(entry.expires);
            let is_expired = self.before.iter().any(|entry| entry.dot == *dot && has_expired(entry));
            if self.keeps.contains(dot) && !is_expired || is_later && !is_own(dot, replica) {
                return Err(format!("has overwritten {dot:?}, which its caller has never read"));
            }
        }
        for (key, value, expires) in &self.puts {
            let mut written = txn
                .entries
                .iter()
                .filter(|entry| entry.key == *key && entry.value == *value);
            if !written.any(|entry| expires.is_none_or(|expires| expires == entry.expires.is_some())) {
                return Err(format!("has not written {key:?} as its caller has asked"));
            }
        }
        Ok(())
    }

    /// Returns the effect of an undo that directly follows the transaction, and the vector then.
    fn inverse(self, txn: &Batch, replica: &Replica) -> Option<(VersionVector, Self)> {
        let is_latest = txn.frontier.tips() == replica.frontier();
        let is_removed = |entry: &&Entry| txn.removed.iter().any(|removed| removed.dot == entry.dot);
        let is_of_row = |entry: &&Entry| is_reserved(&entry.key);
        let is_written = |entry: &&Entry| is_write(&entry.key);
        let removed = self
            .before
            .iter()
            .filter(is_removed)
            .filter(is_of_row)
            .filter(is_written);
        let values = removed.filter(|entry| !replica.store().is_expired(entry.expires) && !entry.value.is_hollow());
        let added = txn.entries.iter().filter(is_of_row).filter(is_written);
        let undo = Self {
            removes: lasting(added.clone()).collect(),
            puts: values
                .map(|entry| (entry.key.clone(), entry.value.clone(), entry.expires.map(|_| true)))
                .collect(),
            ..Self::default()
        };
        // An undo leaves a key alone whose new value has expired.
        let is_known = self.is_reversible && is_latest && undo.removes.len() == added.count();
        is_known.then(|| (replica.vector().clone(), undo))
    }
}

/// Returns the plain key of an operation, or the key of its row's head.
fn unit_of(operation: &Operation) -> Option<&Key> {
    match operation.without_expiry() {
        Operation::Key(write) => Some(write.key()),
        Operation::Row(row, _) => Some(row.head()),
        _ => None,
    }
}

/// Returns whether a key holds a write of its own, unlike that of a successor or a note.
fn is_write(key: &Key) -> bool {
    RowKey::of(key).is_none_or(|row| Succession::of(key).is_none() && !key[row.head().len()..].starts_with("\0\0"))
}

/// Returns whether a delete of its row has to remove an entry.
fn is_uncounted(entry: &&Entry) -> bool {
    RowKey::of(&entry.key).is_none_or(|row| !rows::is_of_ended_count(&row, entry))
}

/// Returns the dots of the entries that cannot expire while a command waits.
fn lasting<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> impl Iterator<Item = Dot> {
    entries
        .into_iter()
        .filter(|entry| entry.expires.is_none())
        .map(|entry| entry.dot)
}

fn is_own(dot: &Dot, replica: &Replica) -> bool {
    replica.store().own_authors().contains(&dot.author)
}
