//! Writes a row in a draft (PROTOCOL.md, "Writing a row").

use alloc::{boxed::Box, vec::Vec};

use super::{
    CommandError, FieldChange, FieldOperation, Seen,
    draft::{Changes, Draft, Writer},
    field_write::{FieldWriter, check_value, has_files, item_key},
    row_delete,
};
use crate::{
    causality::{Entry, Key, Kind, Value},
    files::Reference,
    limits::KEY_BYTES_MAX,
    rows::{
        self, DIGEST_BYTES_MAX, Field, Fields, Item, Part, Place, ROW_BYTES_MAX, RowKey, RowVersion, Total,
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
    /// The initial values, as a canonical CBOR map. An object with a file among its properties is
    /// inserted empty, and then filled as by [`FieldOperation::Assign`].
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
    /// The new update. If it is empty, this is a *scrub*: only the compaction is stored, with the
    /// time of the updates that it replaces, and also among the leftovers of a deleted row.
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
    let exists = row.exists(&draft.entries);
    match action {
        RowAction::Insert(new) if !exists => insert(draft, row, new, writer),
        RowAction::Insert(new) if new.if_missing => Ok(()),
        RowAction::Insert(_) => Err(CommandError::RowExists { row: row.clone() }),
        RowAction::Append(edit) if edit.update.is_empty() => scrub(draft, row, edit),
        RowAction::Append(edit) if exists => append(draft, row, edit),
        RowAction::Update(changes) | RowAction::Upsert(changes) if exists => update(draft, row, changes, writer),
        RowAction::Update(_) | RowAction::Append(_) => Err(CommandError::NoSuchRow { row: row.clone() }),
        RowAction::Upsert(changes) => {
            // The row has no values yet, so one that equals the default is not shown already.
            let mut changes = changes.clone();
            for FieldChange { operation, .. } in &mut changes {
                if let FieldOperation::Set(value) | FieldOperation::Keep(value) = operation
                    && **value != *UNDEFINED
                {
                    *operation = FieldOperation::Confirm(value.clone());
                }
            }
            let mut inserted = draft.clone();
            insert(&mut inserted, row, &NewRow::if_missing(cbor::EMPTY_MAP.into()), writer)?;
            update(&mut inserted, row, &changes, writer)?;
            *draft = inserted;
            Ok(())
        }
        RowAction::Delete(version) => {
            row_delete::delete(draft, row, version.as_ref(), writer);
            Ok(())
        }
    }
}

fn insert(draft: &mut Draft, row: &RowKey, new: &NewRow, writer: &Writer<'_>) -> Result<(), CommandError> {
    let mut changes = Changes::default();
    // The new head would bring back updates that outlive the row which has expired.
    changes.remove(draft.hidden.iter().filter(|entry| writer.could_see(&entry.dot)));
    let values = cbor::pairs(&new.fields).ok_or(CommandError::Malformed)?;
    // Updates that were concurrent with a delete apply again, but no removal hides a new value.
    // Like any write, an insert replaces the earlier values of its own replica.
    let is_given = |field: &str| {
        values
            .binary_search_by_key(&&cbor::encode_text(field)[..], |(name, _)| name)
            .is_ok()
    };
    let is_replaced = |entry: &Entry| match row.place(&entry.key) {
        Place::Field(field, part) if part == Part::Whole || part.is_of_items() => match rows::is_marker(entry) {
            // Without its marker, a counted field would show the increments that were ended.
            true if Total::of_marker(&entry.value).is_some() && !is_given(field) => false,
            true if rows::is_delete_marker(entry) => false,
            true => writer.could_see(&entry.dot),
            false => !new.if_missing && writer.owns(entry) && is_given(field),
        },
        _ => false,
    };
    changes.remove(draft.entries.iter().filter(|entry| is_replaced(entry)));
    let leftovers = Fields::new(row, &draft.entries);
    let mut initial = Vec::new();
    let mut contested = Vec::new();
    for &(name, value) in values.iter().filter(|(_, value)| *value != UNDEFINED) {
        let field = cbor::text(name).ok_or(CommandError::Malformed)?;
        check_name(row, field)?;
        check_value(row, field, value)?;
        if !draft.entries.is_empty() && overrides(&leftovers.get(field), value, is_replaced) {
            contested.push((field, value));
        } else if has_files(value) {
            initial.push((name, cbor::EMPTY_MAP));
            for (name, property) in cbor::pairs(value).unwrap_or_default() {
                changes.put(item_key(row, field, Item::Property, name)?, property);
            }
        } else if value.len() > INITIAL_BYTES_MAX && !new.if_missing || Reference::parse(value).is_some() {
            changes.put(row.field(field), value);
        } else {
            initial.push((name, value));
        }
    }
    for (field, update) in &new.updates {
        // The edits of the deleted row would merge with the given text.
        let edits = leftovers
            .get(field)
            .entries
            .iter()
            .filter(|entry| row.update_of(&entry.key).is_some());
        changes.remove(edits.filter(|entry| !new.if_missing && writer.could_see(&entry.dot)));
        check_name(row, field)?;
        put_update(draft, rows::update_key(row, field, update), update, &mut changes)?;
    }
    let tag = match new.if_missing && !initial.is_empty() {
        true => rows::SEED_TAG,
        false => &[],
    };
    let head = Value::from([tag, &cbor::encode_map(&initial)].concat());
    changes.put_as(row.head().clone(), head.into(), Kind::Value, writer.expires);
    if contested.is_empty() {
        return commit(draft, changes);
    }
    let mut inserted = draft.clone();
    commit(&mut inserted, changes)?;
    for (field, value) in contested {
        set_beside_leftovers(&mut inserted, row, field, value, writer)?;
    }
    *draft = inserted;
    Ok(())
}

/// Returns whether the entries that a delete has left in a field would change an initial value.
fn overrides(leftover: &Field<'_>, value: &[u8], is_replaced: impl Fn(&Entry) -> bool) -> bool {
    let is_ended = leftover.whole.entries.iter().all(|entry| rows::is_delete_marker(entry))
        && leftover.total() == Some(leftover.removed_total());
    leftover.entries.iter().any(|entry| match leftover.part(entry) {
        Part::Subtotal => rows::integer_of(value).is_some() && !is_ended,
        part => (part == Part::Whole || part.is_of_items()) && !is_replaced(entry) && !rows::is_delete_marker(entry),
    })
}

/// Writes a field of a new row as an update would, but keeps its leftovers as a conflict.
fn set_beside_leftovers(
    draft: &mut Draft,
    row: &RowKey,
    name: &str,
    value: &[u8],
    writer: &Writer<'_>,
) -> Result<(), CommandError> {
    let field = Fields::new(row, &draft.entries).get(name);
    let mut changes = Changes::default();
    // Items would apply to the new value, so they become a part of the value that they have now.
    let is_item = |entry: &&Entry| field.part(entry).is_of_items() && writer.could_see(&entry.dot);
    if field.parts().iter().any(|entry| is_item(&entry)) {
        let values = field
            .values()
            .map_err(|_| CommandError::FieldValueLost { field: name.into() })?;
        for (merged, entry) in values.iter().filter(|(merged, _)| Item::of(merged).is_some()) {
            changes.remove((field.part(entry) == Part::Whole).then_some(*entry));
            changes.put_copies(&[Entry {
                key: row.field(name),
                value: Value::from(&**merged).into(),
                ..Entry::clone(entry)
            }]);
        }
        changes.remove(field.parts().iter().filter(is_item));
    }
    let change = |operation| FieldChange {
        field: name.into(),
        operation,
        default: None,
        base: None,
        seen: Seen::Increments,
    };
    // The copies are new entries of this replica, which a later update would replace.
    let whole = if has_files(value) { cbor::EMPTY_MAP } else { value };
    update(draft, row, &[change(FieldOperation::Confirm(whole.into()))], writer)?;
    draft.apply(changes);
    match has_files(value) {
        true => update(draft, row, &[change(FieldOperation::Assign(value.into()))], writer),
        false => Ok(()),
    }
}

fn update(draft: &mut Draft, row: &RowKey, all: &[FieldChange], writer: &Writer<'_>) -> Result<(), CommandError> {
    let fields = Fields::new(row, &draft.entries);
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
    commit(draft, changes)
}

fn append(draft: &mut Draft, row: &RowKey, edit: &DocumentEdit) -> Result<(), CommandError> {
    let stored = |id: &Key| draft.siblings(&row.update(&edit.field, id));
    let mut changes = Changes::default();
    // A compaction of updates that were deleted meanwhile would bring them back.
    let (key, update) = match &edit.compaction {
        Some(Compaction { merged, replaces }) if replaces.iter().all(|id| !stored(id).is_empty()) => {
            changes.remove(replaces.iter().flat_map(stored));
            (rows::compaction_key(row, &edit.field, merged), merged)
        }
        _ => (rows::update_key(row, &edit.field, &edit.update), &edit.update),
    };
    check_name(row, &edit.field)?;
    put_update(draft, key, update, &mut changes)?;
    commit(draft, changes)
}

fn scrub(draft: &mut Draft, row: &RowKey, edit: &DocumentEdit) -> Result<(), CommandError> {
    let Compaction { merged, replaces } = edit.compaction.as_ref().ok_or(CommandError::Malformed)?;
    let stored = |id: &Key| draft.siblings(&row.update(&edit.field, id));
    let latest = replaces.iter().flat_map(stored).max_by_key(|entry| entry.hlc);
    // A copy of updates that were deleted meanwhile would bring them back.
    let Some(latest) = latest.filter(|_| replaces.iter().all(|id| !stored(id).is_empty())) else {
        return Ok(());
    };
    if merged.len() > ROW_BYTES_MAX {
        return Err(CommandError::RowTooLarge { bytes: merged.len() });
    }
    let copy = Entry {
        key: rows::scrub_key(row, &edit.field, merged),
        value: merged.clone().into(),
        ..latest.clone()
    };
    let mut changes = Changes::default();
    changes.remove(replaces.iter().flat_map(stored).chain(draft.siblings(&copy.key)));
    changes.put_copies(&[copy]);
    commit(draft, changes)
}

fn put_update(draft: &Draft, key: Key, update: &[u8], changes: &mut Changes) -> Result<(), CommandError> {
    if update.len() > ROW_BYTES_MAX {
        return Err(CommandError::RowTooLarge { bytes: update.len() });
    }
    changes.remove(draft.siblings(&key));
    changes.put(key, update);
    Ok(())
}

/// Checks that a field can have this name, now and in later updates.
fn check_name(row: &RowKey, field: &str) -> Result<(), CommandError> {
    match row.head().len() + 1 + field.len() + DIGEST_BYTES_MAX {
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
