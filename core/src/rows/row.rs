//! A row as a reader gets it.

use alloc::vec::Vec;

use super::{
    DocumentVersion, Fields, ROW_BYTES_MAX, RowKey, RowVersion, ValueSource, cbor, documents_in,
    entries::{STORED_BYTES_MAX, load},
    entries_of,
    fields::split_head,
    is_pruned,
    key::HIDDEN,
    stored_size,
};
use crate::{
    causality::{Entry, Key, Value},
    id::MemberId,
    store::Store,
    time::Timestamp,
};

/// The merged fields of a row.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Row {
    /// The fields as a canonical CBOR map. Of concurrent values, it has the winner.
    pub fields: Value,
    /// The fields with several concurrent values. Of a deleted row, all fields.
    pub conflicts: Vec<Conflict>,
    /// The writers of the shown values, if the row has a record of an upgrade and was updated. A
    /// reader needs them to list an old field and its successor as one conflict.
    pub authors: Vec<FieldAuthor>,
    /// The fields that have updates of a document. Reading the row does not load these.
    pub documents: Vec<DocumentVersion>,
    /// Whether the row was deleted, and only updates that were concurrent with that are left.
    pub is_deleted: bool,
    /// The time of the latest entry, by its writer's clock.
    pub updated_at: Timestamp,
    /// The writer of the latest entry.
    pub updated_by: MemberId,
    /// The entries that were read.
    pub version: RowVersion,
}

/// The concurrent values of a field.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Conflict {
    /// The name of the field.
    pub field: Key,
    /// The different values, the winner first.
    pub values: Vec<FieldValue>,
}

/// One value of a field in conflict.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FieldValue {
    /// The value, in CBOR.
    pub value: Value,
    /// The writer.
    pub by: MemberId,
    /// The time by the writer's clock.
    pub at: Timestamp,
}

/// The write that has given a field its shown value.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FieldAuthor {
    /// The name of the field.
    pub field: Key,
    /// The writer.
    pub by: MemberId,
    /// The time by the writer's clock.
    pub at: Timestamp,
}

/// Why a row cannot be read.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Unreadable {
    /// An entry holds bytes that no honest replica writes.
    #[error("it is malformed")]
    Malformed,
    /// The row is larger than [`ROW_BYTES_MAX`].
    #[error("it is larger than 16 MiB")]
    TooLarge,
    /// A value is not on this device.
    #[error(
        "a part of it is not on this device, and no connected member has it (it is fetched from the next one that does)"
    )]
    ValueLost,
}

impl Row {
    /// Reads a row. Returns `None` if a value is pending, and `Some(Ok(None))` if there is no such
    /// row.
    pub fn read(store: &Store, key: &RowKey, source: ValueSource<'_>) -> Option<Result<Option<Self>, Unreadable>> {
        let mut entries = entries_of(store, key);
        if !key.exists(&entries) {
            return Some(Ok(None));
        }
        load(&mut entries, |entry| key.update_of(&entry.key).is_none(), source)
            .then(|| Self::merge(key, &entries).map(Some))
    }

    pub(super) fn has_conflict(&self) -> bool {
        !self.conflicts.is_empty() || self.is_deleted && !self.documents.is_empty()
    }

    /// Merges the entries of a row, after [`load`].
    pub(super) fn merge(key: &RowKey, entries: &[Entry]) -> Result<Self, Unreadable> {
        if stored_size(entries) > STORED_BYTES_MAX {
            return Err(Unreadable::TooLarge);
        }
        let fields = Fields::new(key, entries);
        let (names, latest) = (fields.names()?, fields.latest().ok_or(Unreadable::Malformed)?);
        let mut conflicts = Vec::new();
        let mut authors = Vec::new();
        let merged = match (fields.heads, fields.later) {
            // Most rows are never updated.
            ([head], []) if !is_pruned(&head.value) => match split_head(head)? {
                (map, true) => map.into(),
                (_, false) => head.value.loaded().cloned().ok_or(Unreadable::ValueLost)?,
            },
            _ => merge_fields(&fields, &names, &mut conflicts, &mut authors)?,
        };
        if merged.len() > ROW_BYTES_MAX {
            return Err(Unreadable::TooLarge);
        }
        Ok(Self {
            fields: merged,
            conflicts,
            authors,
            documents: documents_in(key, fields.later),
            is_deleted: fields.heads.is_empty(),
            updated_at: latest.hlc.timestamp(),
            updated_by: fields.author_of(latest),
            version: RowVersion::of(key, entries),
        })
    }
}

fn merge_fields(
    fields: &Fields<'_>,
    names: &[&str],
    conflicts: &mut Vec<Conflict>,
    authors: &mut Vec<FieldAuthor>,
) -> Result<Value, Unreadable> {
    let has_record = names.iter().any(|name| name.starts_with(HIDDEN));
    let (mut count, mut pairs) = (0, Vec::new());
    for name in names {
        let values = fields.get(name).values()?;
        let Some((winner, entry)) = values.first() else {
            continue;
        };
        if has_record {
            authors.push(FieldAuthor {
                field: Key::from(*name),
                by: fields.author_of(entry),
                at: entry.hlc.timestamp(),
            });
        }
        count += 1;
        pairs.extend(cbor::encode_text(name));
        pairs.extend_from_slice(winner);
        if values.len() > 1 || fields.heads.is_empty() {
            let values = values.iter().map(|(value, entry)| FieldValue {
                value: Value::from(&value[..]),
                by: fields.author_of(entry),
                at: entry.hlc.timestamp(),
            });
            conflicts.push(Conflict {
                field: Key::from(*name),
                values: values.collect(),
            });
        }
    }
    let mut map = Vec::new();
    cbor::write_head(cbor::MAP, count, &mut map);
    map.extend(pairs);
    Ok(map.into())
}
