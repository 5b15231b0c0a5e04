//! Write batches as the facade sends them, and their outcomes.

use std::time::Duration;

use gossipstore_core::{
    causality::counter,
    replica::{
        CommandError, Compaction, Context, DocumentEdit, Expected, FieldChange, FieldOperation, History, Kept, NewRow,
        Operation, RowAction, Seen, Write, WriteBatch,
    },
    rows::{RowKey, RowVersion},
    time::Timestamp,
};
use gossipstore_net::Executed;
use js_sys::{Int32Array, Uint8Array, Uint32Array};
use serde::{Deserialize, Serialize};
use tsify::Tsify;

use crate::{
    convert::{self, Bytes, InputBytes},
    error::Failure,
};

/// Writes of rows and keys that make one transaction.
#[derive(Debug, Deserialize, Tsify)]
#[serde(rename_all = "camelCase")]
pub(crate) struct WriteRequest {
    /// Each sees the result of those before it.
    operations: Vec<WriteOperation>,
    /// The keys that must be as they were read, with their contexts.
    #[tsify(optional)]
    expected_keys: Option<Vec<(String, InputBytes)>>,
    /// The rows that must be as they were read: collection, id and version. A missing row has the
    /// empty version.
    #[tsify(optional)]
    expected_rows: Option<Vec<(String, String, String)>>,
    /// Whether one operation that fails makes all fail.
    is_atomic: bool,
    /// Whether the outcome has an undo record.
    is_undoable: bool,
    /// When the calls were made, in milliseconds since 1970.
    time: f64,
    #[tsify(optional, type = "readonly RecordedFields[] | undefined")]
    histories: Option<Vec<RecordedFields>>,
}

/// A collection, its fields with a history, and the time to live of an entry in milliseconds.
#[derive(Debug, Deserialize, Tsify)]
pub(crate) struct RecordedFields(String, Vec<String>, Option<f64>);

pub(crate) fn to_histories(all: Option<Vec<RecordedFields>>) -> Vec<History> {
    let mut histories = Vec::new();
    for RecordedFields(collection, fields, ttl) in all.unwrap_or_default() {
        histories.push(History {
            collection: collection.into(),
            fields: fields.into_iter().map(Into::into).collect(),
            ttl: ttl.map(|ms| Duration::from_millis(ms as u64)),
        });
    }
    histories
}

/// One step of a batch.
#[derive(Debug, Deserialize, Tsify)]
#[serde(rename_all = "camelCase")]
pub(crate) enum WriteOperation {
    /// Key, value, context and time to live in milliseconds. Without a value, it deletes.
    Put(String, Option<InputBytes>, Option<InputBytes>, Option<f64>),
    /// Many puts and deletes. In the indexes of failures, each of them counts as an operation.
    Puts(PackedPuts),
    /// Key and amount.
    Add(String, f64),
    /// Collection, id, the encoded fields, time to live in milliseconds, whether an existing row is
    /// no error, and updates of documents with their fields.
    Insert(String, String, InputBytes, Option<f64>, bool, Vec<(String, InputBytes)>),
    /// Collection, id, field and an update of its document. Then perhaps a compaction: a merged
    /// update, and the ids of those that it replaces.
    Append(String, String, String, InputBytes, Option<(InputBytes, Vec<String>)>),
    Update(String, String, Vec<EncodedChange>),
    Upsert(String, String, Vec<EncodedChange>),
    /// Collection, id and the version that the caller has seen.
    Delete(String, String, Option<String>),
    /// Undo records, the oldest first.
    Undo(Vec<InputBytes>),
}

/// Puts and deletes without contexts, as columns, which cross into wasm faster than objects.
#[derive(Debug, Deserialize, Tsify)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PackedPuts {
    /// All keys in one string.
    keys: String,
    /// The length of each key in UTF-16 units.
    #[serde(with = "serde_wasm_bindgen::preserve")]
    key_lengths: Uint32Array,
    /// All values in one buffer.
    #[serde(with = "serde_wasm_bindgen::preserve")]
    bytes: Uint8Array,
    /// The length of each value. It is negative for a delete.
    #[serde(with = "serde_wasm_bindgen::preserve")]
    lengths: Int32Array,
    /// The time to live of each value, in milliseconds.
    ttl: Option<f64>,
}

/// A change of one field.
#[derive(Debug, Deserialize, Tsify)]
#[serde(rename_all = "camelCase")]
pub(crate) struct EncodedChange {
    field: String,
    /// `keep` sets a value that the caller shows already. `confirm` writes even an equal one.
    #[tsify(type = "'set' | 'keep' | 'confirm' | 'increment' | 'assign' | 'add' | 'remove'")]
    kind: String,
    /// The value, the amount, an object of properties or an array of elements.
    value: InputBytes,
    /// The default of the field.
    #[tsify(optional, type = "Uint8Array | undefined")]
    fallback: Option<InputBytes>,
    /// The object or set that a form has edited.
    #[tsify(optional, type = "Uint8Array | undefined")]
    base: Option<InputBytes>,
    /// The version of the row whose entries the change replaces.
    version: String,
    /// Whether it also replaces the present winner, because the caller does not show the row.
    is_blind: bool,
}

/// The result of a batch.
#[derive(Debug, Serialize, Tsify)]
#[serde(rename_all = "camelCase")]
pub(crate) struct WriteOutcome {
    /// The first revision that includes the batch. See `Changes`.
    revision: f64,
    /// The operations that were left out, by their indexes.
    failures: Vec<(usize, Failure)>,
    #[tsify(optional)]
    undo_record: Option<Bytes>,
    /// Whether it is undoable, but has no record: that is too large, or was lost in a failover.
    is_irreversible: bool,
    /// The changes that an undo has not reversed: the collection, the id or the plain key, the
    /// field, and the reason.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[tsify(
        optional,
        type = "[string | undefined, string, string | undefined, 'changed' | 'deleted'][]"
    )]
    kept: Vec<KeptChange>,
}

#[derive(Debug, Serialize)]
struct KeptChange(Option<String>, String, Option<String>, &'static str);

impl From<Kept> for KeptChange {
    fn from(kept: Kept) -> Self {
        let (row, field, reason) = match kept {
            Kept::Key(key) => return Self(None, key.to_string(), None, "changed"),
            Kept::Field(row, field) => (row, Some(field.to_string()), "changed"),
            Kept::ChangedRow(row) => (row, None, "changed"),
            Kept::DeletedRow(row) => (row, None, "deleted"),
        };
        Self(Some(row.collection().into()), row.id().into(), field, reason)
    }
}

impl TryFrom<WriteRequest> for WriteBatch {
    type Error = Failure;

    fn try_from(request: WriteRequest) -> Result<Self, Failure> {
        let mut batch = Self {
            is_atomic: request.is_atomic,
            is_undoable: request.is_undoable,
            time: Some(Timestamp(request.time as u64)),
            histories: to_histories(request.histories),
            ..Self::default()
        };
        for operation in request.operations {
            operation.append_to(&mut batch.operations)?;
        }
        for (key, bytes) in request.expected_keys.unwrap_or_default() {
            let (key, context) = (key.into(), context(bytes)?);
            batch.expected.push(Expected { key, context });
        }
        for (collection, id, text) in request.expected_rows.unwrap_or_default() {
            batch.expected_rows.push((row_key(&collection, &id)?, version(&text)?));
        }
        Ok(batch)
    }
}

impl WriteOperation {
    fn append_to(self, operations: &mut Vec<Operation>) -> Result<(), Failure> {
        let changes =
            |changes: Vec<EncodedChange>| changes.into_iter().map(TryInto::try_into).collect::<Result<_, _>>();
        let row =
            |collection: String, id: String, action| row_key(&collection, &id).map(|row| Operation::Row(row, action));
        let operation = match self {
            Self::Puts(puts) => {
                let keys = convert::packed_keys(&puts.keys, &puts.key_lengths.to_vec())?;
                let writes = convert::packed_writes(keys, &puts.bytes.to_vec(), &puts.lengths.to_vec())?;
                operations.extend(
                    writes
                        .into_iter()
                        .map(|write| expiring(puts.ttl, Operation::Key(write))),
                );
                return Ok(());
            }
            Self::Put(key, value, bytes, ttl) => {
                let key = key.into();
                let context = bytes.map(context).transpose()?;
                match value {
                    Some(InputBytes(value)) => expiring(ttl, Operation::Key(Write::Put { key, value, context })),
                    None => Operation::Key(Write::Delete { key, context }),
                }
            }
            Self::Add(key, amount) => Operation::Key(Write::Add {
                key: key.into(),
                amount: convert::integer(amount)?,
            }),
            Self::Undo(records) => Operation::Undo(records.into_iter().map(|record| record.0).collect()),
            Self::Insert(collection, id, InputBytes(fields), ttl, if_missing, updates) => {
                let updates = updates
                    .into_iter()
                    .map(|(field, update)| (field.into(), update.0))
                    .collect();
                let new = NewRow {
                    fields,
                    updates,
                    if_missing,
                };
                expiring(ttl, row(collection, id, RowAction::Insert(new))?)
            }
            Self::Append(collection, id, field, InputBytes(update), compaction) => {
                let compaction = compaction.map(|(InputBytes(merged), ids)| Compaction {
                    merged,
                    replaces: ids.into_iter().map(Into::into).collect(),
                });
                let edit = DocumentEdit {
                    field: field.into(),
                    update,
                    compaction,
                };
                row(collection, id, RowAction::Append(edit.into()))?
            }
            Self::Update(collection, id, all) => row(collection, id, RowAction::Update(changes(all)?))?,
            Self::Upsert(collection, id, all) => row(collection, id, RowAction::Upsert(changes(all)?))?,
            Self::Delete(collection, id, seen) => {
                let seen = seen.as_deref().map(version).transpose()?;
                row(collection, id, RowAction::Delete(seen))?
            }
        };
        operations.push(operation);
        Ok(())
    }
}

impl TryFrom<EncodedChange> for FieldChange {
    type Error = Failure;

    fn try_from(change: EncodedChange) -> Result<Self, Failure> {
        let InputBytes(value) = change.value;
        let operation = match change.kind.as_str() {
            "set" => FieldOperation::Set(value),
            "confirm" => FieldOperation::Confirm(value),
            "keep" => FieldOperation::Keep(value),
            "assign" => FieldOperation::Assign(value),
            "add" => FieldOperation::Add(value),
            "remove" => FieldOperation::Remove(value),
            _ => FieldOperation::Increment(counter::decode(&value).ok_or(CommandError::Malformed)?),
        };
        let version = version(&change.version)?;
        Ok(Self {
            field: change.field.into(),
            operation,
            default: change.fallback.map(|default| default.0),
            base: change.base.map(|base| base.0),
            seen: match change.is_blind {
                true => Seen::WinnersAnd(version),
                false => Seen::Version(version),
            },
        })
    }
}

impl From<Executed> for WriteOutcome {
    fn from(Executed { revision, outcome }: Executed) -> Self {
        Self {
            revision: revision as f64,
            failures: outcome
                .failures
                .into_iter()
                .map(|(at, error)| (at, error.into()))
                .collect(),
            undo_record: outcome.undo_record.map(Bytes),
            is_irreversible: outcome.is_irreversible,
            kept: outcome.kept.into_iter().map(Into::into).collect(),
        }
    }
}

fn expiring(ttl_ms: Option<f64>, operation: Operation) -> Operation {
    match ttl_ms {
        Some(ms) => Operation::Expiring(Duration::from_millis(ms as u64), operation.into()),
        None => operation,
    }
}

pub(crate) fn row_key(collection: &str, id: &str) -> Result<RowKey, Failure> {
    Ok(RowKey::new(collection, id).ok_or(CommandError::InvalidName)?)
}

fn version(text: &str) -> Result<RowVersion, Failure> {
    RowVersion::decode(text).ok_or_else(|| Failure::internal("the version of a row is damaged"))
}

fn context(InputBytes(bytes): InputBytes) -> Result<Context, Failure> {
    Context::decode(&bytes).ok_or_else(Failure::invalid_context)
}
