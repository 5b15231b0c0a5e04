//! Writes a row in a draft (PROTOCOL.md, "Writing a row").

use alloc::{borrow::Cow, boxed::Box, vec::Vec};

use super::{
    CommandError, FieldChange, FieldOperation,
    draft::{Changes, Draft, NOW, Writer},
    field_write::{FieldWriter, split_files},
};
use crate::{
    causality::{Entry, Key, Kind, Value},
    files::Reference,
    limits::KEY_BYTES_MAX,
    mutation::Mutation,
    rows::{
        self, Fields, ROW_BYTES_MAX, RowKey, RowVersion,
        cbor::{self, UNDEFINED},
    },
};

/// The longest initial value in a head, in bytes. A head is never written again, so a longer value
/// gets the key of its field, where an update frees it. So does a file. A seed keeps its long
/// values in the head, because under the key of a field they would compete with updates.
const INITIAL_BYTES_MAX: usize = 256;

/// A write of a row.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RowAction {
    /// Creates the row.
    Insert(NewRow),
    /// Changes fields. Fails with [`CommandError::NoSuchRow`] if the row does not exist.
    Update(Vec<FieldChange>),
    /// Like [`Self::Update`], but first creates a missing row, without initial values.
    Upsert(Vec<FieldChange>),
    /// Deletes the row. With a version, entries of others that it does not cover stay.
    Delete(Option<RowVersion>),
    /// Adds an update to a document. Fails with [`CommandError::NoSuchRow`] like an update.
    Append(Box<DocumentEdit>),
}

/// The argument of [`RowAction::Insert`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NewRow {
    /// The initial values, as a canonical CBOR map.
    pub fields: Value,
    /// Updates of documents, each with the name of its field.
    pub updates: Vec<(Key, Value)>,
    /// Whether to do nothing if the row exists. Otherwise that is [`CommandError::RowExists`].
    /// Such an insert is a *seed*: its values rank below those of a concurrent plain insert.
    pub if_missing: bool,
}

impl NewRow {
    /// Returns a row without documents, which is inserted unless it exists.
    pub fn if_missing(fields: Value) -> Self {
        Self {
            fields,
            updates: Vec::new(),
            if_missing: true,
        }
    }
}

/// The argument of [`RowAction::Append`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DocumentEdit {
    /// The name of the field.
    pub field: Key,
    /// The new update.
    pub update: Value,
    /// Stored instead of `update`, if the document still has all updates that it replaces.
    pub compaction: Option<Compaction>,
}

/// One update with the effect of a new one and of some that are stored.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Compaction {
    /// The merged update.
    pub merged: Value,
    /// The ids of the stored updates.
    pub replaces: Vec<Key>,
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
        RowAction::Insert(new) if !exists || mutated.is(Mutation::InsertOverRow) => insert(draft, row, new, writer),
        RowAction::Insert(new) if new.if_missing => Ok(()),
        RowAction::Insert(_) => Err(CommandError::RowExists { row: row.clone() }),
        RowAction::Append(edit) if exists => append(draft, row, edit),
        RowAction::Update(changes) | RowAction::Upsert(changes) if exists => update(draft, row, changes, writer),
        RowAction::Update(_) | RowAction::Append(_) => Err(CommandError::NoSuchRow { row: row.clone() }),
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
            insert(&mut inserted, row, &NewRow::if_missing(cbor::EMPTY_MAP.into()), writer)?;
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

fn insert(draft: &mut Draft, row: &RowKey, new: &NewRow, writer: &Writer<'_>) -> Result<(), CommandError> {
    let mut changes = Changes::default();
    // The new head would bring back updates that outlive the row which has expired.
    changes.remove(draft.hidden.iter().filter(|entry| writer.could_see(&entry.dot)));
    let mut initial = Vec::new();
    for (name, value) in cbor::pairs(&new.fields).ok_or(CommandError::Malformed)? {
        let field = cbor::text(name)
            .filter(|_| cbor::is_item(value))
            .ok_or(CommandError::Malformed)?;
        check_name(row, field)?;
        let rest = split_files(row, field, value, &mut changes)?;
        let is_long = value.len() > INITIAL_BYTES_MAX && !new.if_missing;
        if is_long || Reference::parse(value).is_some() || matches!(rest, Cow::Owned(_)) {
            let key = row.field(field);
            changes.remove(draft.siblings(&key).iter().filter(|entry| writer.owns(entry)));
            changes.put(key, &rest);
        } else if value != UNDEFINED {
            initial.push((name, value));
        }
    }
    for (field, update) in &new.updates {
        put_update(draft, row, field, update, &mut changes)?;
    }
    let tag = match new.if_missing && !initial.is_empty() {
        true => rows::SEED_TAG,
        false => &[],
    };
    let head = Value::from([tag, &cbor::encode_map(&initial)].concat());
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

fn append(draft: &mut Draft, row: &RowKey, edit: &DocumentEdit) -> Result<(), CommandError> {
    let stored = |id: &Key| draft.siblings(&row.update(&edit.field, id));
    let mut changes = Changes::default();
    // A compaction of updates that were deleted meanwhile would bring them back.
    let update = match &edit.compaction {
        Some(Compaction { merged, replaces }) if replaces.iter().all(|id| !stored(id).is_empty()) => {
            changes.remove(replaces.iter().flat_map(stored));
            merged
        }
        _ => &edit.update,
    };
    put_update(draft, row, &edit.field, update, &mut changes)?;
    commit(draft, changes)
}

fn put_update(
    draft: &Draft,
    row: &RowKey,
    field: &str,
    update: &[u8],
    changes: &mut Changes,
) -> Result<(), CommandError> {
    check_name(row, field)?;
    if update.len() > ROW_BYTES_MAX {
        return Err(CommandError::RowTooLarge { bytes: update.len() });
    }
    let key = rows::update_key(row, field, update);
    changes.remove(draft.siblings(&key));
    changes.put(key, update);
    Ok(())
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
