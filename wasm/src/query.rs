//! Queries of rows, and rows as the facade gets them.
//!
//! Positions cross as strings with one character for each byte, which JavaScript compares natively.

use gossipstore_core::{
    replica::Key,
    rows::{Column, Conflict, FieldAuthor, Page, Query, Row, RowKey, Selection, Unreadable},
};
use serde::{Deserialize, Serialize};
use tsify::Tsify;

use crate::convert::{Bytes, InputBytes};

/// A range of the rows of a collection, by their positions: the sort keys of the columns, and then
/// the id.
#[derive(Debug, Deserialize, Tsify)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RowQueryRequest {
    collection: String,
    /// The stored names of the fields, each with its encoded default.
    #[tsify(type = "readonly (readonly [field: string, fallback: Uint8Array | undefined, isDescending: boolean])[]")]
    columns: Vec<(String, Option<InputBytes>, bool)>,
    /// The alternatives for the sort keys of the first columns, which the other positions lack.
    /// Default: only the empty one.
    #[tsify(optional, type = "readonly string[]")]
    prefixes: Option<Vec<String>>,
    /// The parts of the range that are read, in ascending order. Default: all of it.
    #[tsify(optional, type = "readonly (readonly [from: string, until: string])[]")]
    ranges: Option<Vec<(String, String)>>,
    /// The first position of the range.
    from: String,
    /// The first position after the range.
    until: String,
    reverse: bool,
    limit: f64,
    #[tsify(type = "'rows' | 'count' | 'conflicts'")]
    select: String,
    /// Whether to keep the index for as long as the store is open.
    #[tsify(optional)]
    is_declared: Option<bool>,
}

/// The first rows of a query, all read at one moment.
#[derive(Serialize, Tsify)]
pub(crate) struct RowPage {
    rows: Vec<EncodedRow>,
    /// The last position that the page covers, unless it reaches the end of the range.
    #[tsify(optional)]
    last: Option<String>,
    count: usize,
    /// The revision of the store that the page shows. See `Changes`.
    revision: f64,
}

/// A row with its fields as bytes.
#[derive(Debug, Serialize, Tsify)]
#[serde(untagged)]
pub(crate) enum EncodedRow {
    #[serde(rename_all = "camelCase")]
    Readable {
        #[tsify(type = "string")]
        id: Key,
        /// An object, by the stored names of the fields.
        fields: Bytes,
        /// The time and the writer of the latest entry.
        at: f64,
        by: String,
        /// Opaque, and different after each change.
        version: String,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        #[tsify(optional)]
        conflicts: Vec<EncodedFieldValue>,
        /// The writers of the shown values, in a row with an upgrade. These have no `value`.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        #[tsify(optional)]
        authors: Vec<EncodedFieldValue>,
        /// The fields with documents, each with its version.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        #[tsify(optional, type = "[field: string, version: string][]")]
        documents: Vec<(Key, String)>,
        /// Set for the updates that a delete has left.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[tsify(optional)]
        is_deleted: Option<bool>,
    },
    Unreadable {
        #[tsify(type = "string")]
        id: Key,
        problem: String,
    },
}

/// One of the concurrent values of a field. The winner comes first.
#[derive(Debug, Serialize, Tsify)]
pub(crate) struct EncodedFieldValue {
    #[tsify(type = "string")]
    field: Key,
    value: Bytes,
    by: String,
    at: f64,
}

impl From<RowQueryRequest> for Query {
    fn from(request: RowQueryRequest) -> Self {
        let bytes = |position: String| position.chars().map(|byte| byte as u8).collect();
        let column = |(field, default, is_descending): (String, Option<InputBytes>, bool)| Column {
            field: field.into(),
            default: default.map(|default| default.0),
            is_descending,
        };
        let all = Self::all(&request.collection);
        let range = |(from, until)| (bytes(from), bytes(until));
        Self {
            collection: all.collection,
            prefixes: request
                .prefixes
                .map_or(all.prefixes, |prefixes| prefixes.into_iter().map(bytes).collect()),
            ranges: request
                .ranges
                .map_or(all.ranges, |ranges| ranges.into_iter().map(range).collect()),
            columns: request.columns.into_iter().map(column).collect(),
            from: bytes(request.from),
            until: bytes(request.until),
            reverse: request.reverse,
            limit: request.limit as usize,
            selection: match request.select.as_str() {
                "count" => Selection::Count,
                "conflicts" => Selection::Conflicts,
                _ => Selection::Rows,
            },
            is_declared: request.is_declared.unwrap_or_default(),
        }
    }
}

impl RowPage {
    pub(crate) fn new((page, revision): (Page, u64)) -> Self {
        Self {
            rows: page
                .rows
                .into_iter()
                .map(|(key, row)| EncodedRow::new(&key, row))
                .collect(),
            last: page.last.map(|last| last.into_iter().map(char::from).collect()),
            count: page.count,
            revision: revision as f64,
        }
    }
}

impl EncodedRow {
    pub(crate) fn new(key: &RowKey, row: Result<Row, Unreadable>) -> Self {
        let id = key.id().into();
        let values = |Conflict { field, values }| {
            values.into_iter().map(move |one| EncodedFieldValue {
                field: field.clone(),
                value: Bytes(one.value),
                by: one.by.to_string(),
                at: one.at.0 as f64,
            })
        };
        let author = |FieldAuthor { field, by, at }| EncodedFieldValue {
            field,
            value: Bytes([].into()),
            by: by.to_string(),
            at: at.0 as f64,
        };
        match row {
            Ok(row) => Self::Readable {
                id,
                fields: Bytes(row.fields),
                at: row.updated_at.0 as f64,
                by: row.updated_by.to_string(),
                version: row.version.encode(),
                conflicts: row.conflicts.into_iter().flat_map(values).collect(),
                authors: row.authors.into_iter().map(author).collect(),
                documents: row.documents.into_iter().map(|one| (one.field, one.version)).collect(),
                is_deleted: row.is_deleted.then_some(true),
            },
            Err(problem) => Self::Unreadable {
                id,
                problem: problem.to_string(),
            },
        }
    }
}
