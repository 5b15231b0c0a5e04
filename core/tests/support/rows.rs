//! Writes and reads rows as CBOR values, which another library encodes and decodes.

pub use ciborium::Value as Cbor;
use gossipstore_core::{
    replica::{
        Command, CommandError, Compaction, DocumentEdit, Event, FieldChange, FieldOperation, Key, NewRow, Operation,
        Outcome, RowAction, Seen, Value, WriteBatch,
    },
    rows::{Loaded, Row, RowKey},
};

use super::Driver;

/// The encoding of `undefined`, which removes a field or a property.
pub const UNDEFINED: [u8; 1] = [0xf7];

pub fn encode(value: &Cbor) -> Value {
    let mut bytes = Vec::new();
    ciborium::into_writer(value, &mut bytes).expect("a vector accepts all bytes");
    bytes.into()
}

pub fn decode(bytes: &[u8]) -> Cbor {
    ciborium::from_reader(bytes).expect("valid CBOR")
}

/// Returns an object with its properties in canonical order.
pub fn object<N: AsRef<str>>(properties: impl IntoIterator<Item = (N, Cbor)>) -> Cbor {
    let mut properties = Vec::from_iter(properties);
    properties.sort_by_key(|(name, _)| (name.as_ref().len(), name.as_ref().to_owned()));
    Cbor::Map(
        properties
            .into_iter()
            .map(|(name, value)| (name.as_ref().into(), value))
            .collect(),
    )
}

pub fn set_of(elements: impl IntoIterator<Item = Cbor>) -> Cbor {
    Cbor::Tag(258, Box::new(Cbor::Array(elements.into_iter().collect())))
}

/// Returns a property of an object, or `true` for an element of a set.
pub fn item_of(whole: &Cbor, name: &str) -> Option<Cbor> {
    let is_named = |key: &Cbor| key.as_text() == Some(name);
    match whole {
        Cbor::Tag(_, elements) => elements.as_array()?.iter().any(is_named).then_some(true.into()),
        _ => Some(whole.as_map()?.iter().find(|(key, _)| is_named(key))?.1.clone()),
    }
}

pub fn key(id: &str) -> RowKey {
    RowKey::new("cards", id).expect("valid names")
}

pub fn insert(id: &str, fields: &Cbor) -> Operation {
    Operation::Row(key(id), RowAction::Insert(NewRow::if_missing(encode(fields))))
}

pub fn change(field: &str, operation: FieldOperation) -> FieldChange {
    FieldChange {
        field: field.into(),
        operation,
        default: None,
        base: None,
        seen: Seen::default(),
    }
}

pub fn update(id: &str, field: &str, operation: FieldOperation) -> Operation {
    Operation::Row(key(id), RowAction::Update([change(field, operation)].into()))
}

pub fn set(id: &str, field: &str, value: impl Into<Cbor>) -> Operation {
    update(id, field, FieldOperation::Set(encode(&value.into())))
}

pub fn delete(id: &str) -> Operation {
    Operation::Row(key(id), RowAction::Delete(None))
}

/// Executes a batch and returns its outcome.
pub fn execute(driver: &mut Driver, batch: WriteBatch) -> Result<Outcome, CommandError> {
    driver.command(Command::Write(batch.into()))?;
    let outcome = driver.events.iter().rev().find_map(|event| match event {
        Event::Executed { outcome, .. } => Some(outcome.clone()),
        _ => None,
    });
    Ok(outcome.expect("the outcome precedes the reply"))
}

/// Executes valid operations, and returns the operation that undoes them.
pub fn write(driver: &mut Driver, operations: impl IntoIterator<Item = Operation>) -> Operation {
    write_with(driver, operations, false)
}

/// Like [`write`], in a store that may allow pruning.
pub fn write_with(driver: &mut Driver, operations: impl IntoIterator<Item = Operation>, may_prune: bool) -> Operation {
    let batch = WriteBatch {
        is_undoable: true,
        may_prune,
        ..WriteBatch::atomic(operations)
    };
    let outcome = execute(driver, batch).expect("valid operations");
    Operation::Undo(Vec::from_iter(outcome.undo_record))
}

/// Reads a row whose values are all in memory.
pub fn read(driver: &Driver, id: &str) -> Option<Row> {
    let read = Row::read(driver.replica.store(), &key(id), &mut |_| Loaded::Lost);
    read.expect("nothing is pending").expect("a readable row")
}

/// Returns all values of a field, the winner first.
pub fn values_of(row: &Row, field: &str) -> Vec<Cbor> {
    match row.conflicts.iter().find(|conflict| conflict.field == field) {
        Some(conflict) => conflict.values.iter().map(|one| decode(&one.value)).collect(),
        None => Vec::from_iter(item_of(&decode(&row.fields), field)),
    }
}

/// Adds an update to the document `body`, or a compaction in the place of other updates.
pub fn append(id: &str, update: &[u8], replaces: Option<Vec<Key>>) -> Operation {
    let edit = DocumentEdit {
        field: "body".into(),
        update: update.into(),
        compaction: replaces.map(|replaces| Compaction {
            merged: b"merged"[..].into(),
            replaces,
        }),
    };
    Operation::Row(key(id), RowAction::Append(edit.into()))
}
