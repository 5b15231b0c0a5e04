//! Writes a row in a draft (PROTOCOL.md, "Writing a row").

use alloc::vec::Vec;

use super::{
    CommandError, FieldChange, FieldOperation,
    draft::{Changes, Draft, NOW, Writer},
    field_write::FieldWriter,
};
use crate::{
    causality::{Entry, Kind, Value},
    files::Reference,
    limits::KEY_BYTES_MAX,
    mutation::Mutation,
    rows::{
        self, Fields, ROW_BYTES_MAX, RowKey, RowVersion,
        cbor::{self, Pair, UNDEFINED},
    },
};

/// The longest initial value in a head, in bytes. A head is never written again, so a longer value
/// gets the key of its field, where an update frees it. So does a file.
const INITIAL_BYTES_MAX: usize = 256;

/// A write of a row.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RowAction {
    /// Creates the row with a canonical CBOR map of initial values. Does nothing if it exists.
    Insert(Value),
    /// Changes fields. Fails with [`CommandError::NoSuchRow`] if the row does not exist.
    Update(Vec<FieldChange>),
    /// Like [`Self::Update`], but first creates a missing row, without initial values.
    Upsert(Vec<FieldChange>),
    /// Deletes the row. With a version, entries of others that it does not cover stay.
    Delete(Option<RowVersion>),
}

pub(super) fn apply(
    draft: &mut Draft,
    row: &RowKey,
    action: &RowAction,
    writer: &Writer<'_>,
) -> Result<(), CommandError> {
    let mutated = writer.store.mutated();
    let exists = row.exists(&draft.entries, mutated);
    match action {
        RowAction::Insert(_) if exists && !mutated.is(Mutation::InsertOverRow) => Ok(()),
        RowAction::Insert(fields) => insert(draft, row, &cbor::pairs(fields).ok_or(CommandError::Malformed)?, writer),
        RowAction::Update(changes) | RowAction::Upsert(changes) if exists => update(draft, row, changes, writer),
        RowAction::Update(_) => Err(CommandError::NoSuchRow { row: row.clone() }),
        RowAction::Upsert(changes) => {
            // The values are updates, so they win over those of a concurrent insert. That needs an
            // entry also for a value that equals the default.
            let mut changes = changes.clone();
            for change in &mut changes {
                if let FieldOperation::Set(value) | FieldOperation::Keep(value) = &change.operation {
                    change.default.take_if(|default| default == value);
                }
            }
            let mut inserted = draft.clone();
            insert(&mut inserted, row, &[], writer)?;
            update(&mut inserted, row, &changes, writer)?;
            *draft = inserted;
            Ok(())
        }
        RowAction::Delete(version) => {
            let is_seen = |entry: &&Entry| match version {
                _ if mutated.is(Mutation::DeleteLeavesFields) => entry.key == *row.head(),
                Some(version) => version.covers(&entry.dot) || writer.owns(entry),
                None => writer.could_see(&entry.dot),
            };
            let mut changes = Changes::default();
            changes.remove(draft.entries.iter().chain(&draft.hidden).filter(is_seen));
            draft.apply(changes);
            Ok(())
        }
    }
}

fn insert(draft: &mut Draft, row: &RowKey, fields: &[Pair<'_>], writer: &Writer<'_>) -> Result<(), CommandError> {
    let mut changes = Changes::default();
    // The new head would bring back updates that outlive the row which has expired.
    changes.remove(draft.hidden.iter().filter(|entry| writer.could_see(&entry.dot)));
    let mut initial = Vec::new();
    for &(name, value) in fields {
        let field = cbor::text(name)
            .filter(|_| cbor::is_item(value))
            .ok_or(CommandError::Malformed)?;
        check_name(row, field)?;
        if value.len() > INITIAL_BYTES_MAX || Reference::parse(value).is_some() {
            let key = row.field(field);
            changes.remove(draft.siblings(&key).iter().filter(|entry| writer.owns(entry)));
            changes.put(key, value);
        } else if value != UNDEFINED {
            initial.push((name, value));
        }
    }
    let head = Value::from(cbor::encode_map(&initial));
    changes.put_as(row.head().clone(), head.into(), Kind::Value, NOW, writer.expires);
    commit(draft, changes)
}

fn update(draft: &mut Draft, row: &RowKey, all: &[FieldChange], writer: &Writer<'_>) -> Result<(), CommandError> {
    let fields = Fields::new(row, &draft.entries, writer.store.mutated());
    let mut changes = Changes::default();
    for change in all {
        check_name(row, &change.field)?;
        let field = fields.get(&change.field);
        FieldWriter {
            row,
            change,
            field,
            writer,
        }
        .write(&mut changes)?;
    }
    if changes.puts().is_empty() && changes.removes() > 0 {
        // A delete leaves no timestamp, and `updatedAt` needs one.
        let key = row.field("");
        changes.remove(draft.siblings(&key));
        changes.put(key, UNDEFINED);
    }
    commit(draft, changes)
}

/// Checks that a field can have this name, now and in later updates.
fn check_name(row: &RowKey, field: &str) -> Result<(), CommandError> {
    match row.head().len() + 1 + field.len() {
        _ if !rows::is_name(field) => Err(CommandError::InvalidName),
        bytes if bytes > KEY_BYTES_MAX => Err(CommandError::KeyTooLong { bytes }),
        _ => Ok(()),
    }
}

/// Applies changes, unless a key or the row would be too long.
fn commit(draft: &mut Draft, changes: Changes) -> Result<(), CommandError> {
    if let Some(entry) = changes.puts().iter().find(|entry| entry.key.len() > KEY_BYTES_MAX) {
        return Err(CommandError::KeyTooLong { bytes: entry.key.len() });
    }
    let before = rows::stored_size(&draft.entries);
    if before.saturating_add(rows::stored_size(changes.puts())) <= ROW_BYTES_MAX {
        draft.apply(changes);
        return Ok(());
    }
    let mut changed = draft.clone();
    changed.apply(changes);
    let bytes = rows::stored_size(&changed.entries);
    // A row that concurrent writes have made too large can still be made smaller.
    if bytes > ROW_BYTES_MAX.max(before) {
        return Err(CommandError::RowTooLarge { bytes });
    }
    *draft = changed;
    Ok(())
}
