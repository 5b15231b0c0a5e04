//! Queries of rows, and rows as the facade gets them.
//!
//! Positions cross as strings with one character for each byte, which JavaScript compares natively.

use std::fmt::Write as _;

use gossipstore_core::{
    id::MemberId,
    replica::Key,
    rows::{
        Column, Condition, Conflict, FieldAuthor, Filter, Page, Query, Row, RowKey, Search, Selection, Unreadable,
        Unseen,
    },
};
use serde::{Deserialize, Serialize};
use tsify::Tsify;

use crate::{
    convert::{Bytes, InputBytes},
    fold::FOLD,
};

/// A selection of the rows of a collection. The position of a row is the sort keys of the columns,
/// and then its id.
#[derive(Debug, Deserialize, Tsify)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RowQueryRequest {
    collection: String,
    /// Default: all rows.
    #[tsify(optional, type = "RowFilter | undefined")]
    filter: Option<RowFilter>,
    /// The fields by which rows are sorted before their ids.
    #[tsify(type = "readonly RowColumn[]")]
    columns: Vec<RowColumn>,
    /// The first position of the range.
    from: String,
    /// The first position after the range.
    until: String,
    reverse: bool,
    #[tsify(optional, type = "number | undefined")]
    offset: Option<f64>,
    limit: f64,
    #[tsify(type = "'rows' | 'count' | 'groups' | 'values' | 'conflicts'")]
    select: String,
    /// The field of the groups, or those of the values.
    #[tsify(optional, type = "readonly RowColumn[]")]
    selected: Option<Vec<RowColumn>>,
    /// Whether to build an index of the columns, and keep it for as long as the store is open.
    #[tsify(optional)]
    is_declared: Option<bool>,
}

/// The stored name of a field, its encoded default, and whether greater values come first.
#[derive(Debug, Deserialize, Tsify)]
struct RowColumn(String, Option<InputBytes>, bool);

#[derive(Debug, Deserialize, Tsify)]
#[serde(rename_all = "camelCase")]
enum RowFilter {
    All(Vec<RowFilter>),
    Any(Vec<RowFilter>),
    Not(Box<RowFilter>),
    Field(RowColumn, FieldCondition),
    /// The words, the fields of strings, and those of documents. It must be an outermost condition.
    Search(String, Vec<RowColumn>, Vec<String>),
    /// The rows with an entry beyond a packed vector, other than those of a member.
    Changed(InputBytes, Option<String>),
}

/// The tests that a value must all pass.
#[derive(Debug, Deserialize, Tsify)]
#[serde(rename_all = "camelCase")]
struct FieldCondition {
    /// Its sort key lies in one of these. They ascend, and do not overlap.
    #[tsify(type = "readonly (readonly [from: string, until: string])[]")]
    ranges: Vec<(String, String)>,
    /// Whether each range has a single value, whose sort key is its start.
    #[tsify(optional)]
    is_values: Option<bool>,
    /// The condition that a member of the value must meet.
    #[tsify(optional)]
    has: Option<Box<FieldCondition>>,
    #[tsify(optional)]
    not: Option<Box<FieldCondition>>,
}

/// A page whose rows or groups cross as one text and one buffer, which is several times faster
/// than an object for each. `wasm/ts/hosts/engine/row-page.ts` unpacks it.
#[derive(Serialize, Tsify)]
pub(crate) struct PackedRowPage {
    /// Items that each end with U+0000. A row has its id, the length of its fields, its time,
    /// writer and version, the number of its documents, and the field and version of each. An empty
    /// id stands for the next of `others`. A group has the length of its value, and its count.
    text: String,
    /// The fields of the rows, the values of the groups, or the selected values.
    bytes: Bytes,
    /// The rows that have conflicts, writers of fields or a problem.
    others: Vec<EncodedRow>,
    /// The position of the last row that the offset has skipped.
    #[tsify(optional)]
    skipped: Option<String>,
    /// The last position that the page covers, unless it reaches the end of the range.
    #[tsify(optional)]
    last: Option<String>,
    count: usize,
    /// How many searched documents lack their texts. Unless it is 0, the page is void.
    missing: usize,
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
        let mut selected = columns(request.selected.unwrap_or_default());
        Self {
            collection: request.collection.into(),
            filter: request.filter.map_or(Filter::All(Vec::new()), Filter::from),
            columns: columns(request.columns),
            from: to_bytes(&request.from),
            until: to_bytes(&request.until),
            reverse: request.reverse,
            offset: request.offset.unwrap_or_default() as usize,
            limit: request.limit as usize,
            selection: match request.select.as_str() {
                "count" | "groups" => selected.pop().map_or(Selection::Count, Selection::Groups),
                "values" => Selection::Values(selected),
                "conflicts" => Selection::Conflicts,
                _ => Selection::Rows,
            },
            is_declared: request.is_declared.unwrap_or_default(),
        }
    }
}

impl From<RowColumn> for Column {
    fn from(RowColumn(field, default, is_descending): RowColumn) -> Self {
        Self {
            field: field.into(),
            default: default.map(|default| default.0),
            is_descending,
        }
    }
}

impl From<RowFilter> for Filter {
    fn from(filter: RowFilter) -> Self {
        let all = |parts: Vec<RowFilter>| parts.into_iter().map(Self::from).collect();
        match filter {
            RowFilter::All(parts) => Self::All(all(parts)),
            RowFilter::Any(parts) => Self::Any(all(parts)),
            RowFilter::Not(inner) => Self::Not(Box::new(Self::from(*inner))),
            RowFilter::Field(column, condition) => Self::Field(column.into(), condition.into()),
            RowFilter::Search(words, strings, documents) => Self::Search(Search {
                words,
                strings: columns(strings),
                documents: documents.into_iter().map(Into::into).collect(),
                fold: FOLD,
            }),
            RowFilter::Changed(vector, except) => Self::Changed(Unseen {
                vector: vector.0,
                except: except.as_deref().and_then(MemberId::parse),
            }),
        }
    }
}

fn columns(columns: Vec<RowColumn>) -> Vec<Column> {
    columns.into_iter().map(Column::from).collect()
}

impl From<FieldCondition> for Condition {
    fn from(condition: FieldCondition) -> Self {
        let inner = |inner: Box<FieldCondition>| Box::new(Self::from(*inner));
        let ranges = condition.ranges.iter();
        Self {
            ranges: ranges.map(|(from, until)| (to_bytes(from), to_bytes(until))).collect(),
            is_values: condition.is_values.unwrap_or_default(),
            has: condition.has.map(inner),
            not: condition.not.map(inner),
        }
    }
}

impl PackedRowPage {
    pub(crate) fn new((page, revision): (Page, u64)) -> Self {
        let (mut text, mut bytes, mut others) = (String::new(), page.values, Vec::new());
        // Writing to a string cannot fail.
        for (value, count) in page.groups {
            let _ = write!(text, "{}\0{count}\0", value.len());
            bytes.extend(value);
        }
        let mut writer = (None, String::new());
        for (key, row) in page.rows {
            match row {
                Ok(row) if row.conflicts.is_empty() && row.authors.is_empty() && !row.is_deleted => {
                    if writer.0 != Some(row.updated_by) {
                        writer = (Some(row.updated_by), row.updated_by.to_string());
                    }
                    let (length, at, version) = (row.fields.len(), row.updated_at.0, row.version.encode());
                    let (id, by, documents) = (key.id(), &writer.1, row.documents.len());
                    let _ = write!(text, "{id}\0{length}\0{at}\0{by}\0{version}\0{documents}\0");
                    for document in &row.documents {
                        text.extend([document.field.as_str(), "\0", &document.version, "\0"]);
                    }
                    bytes.extend_from_slice(&row.fields);
                }
                other => {
                    text.push('\0');
                    others.push(EncodedRow::new(&key, other));
                }
            }
        }
        let to_text = |position: Vec<u8>| position.into_iter().map(char::from).collect();
        Self {
            text,
            bytes: Bytes(bytes.into()),
            others,
            skipped: page.skipped.map(to_text),
            last: page.last.map(to_text),
            count: page.count,
            missing: page.missing_texts,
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

fn to_bytes(position: &str) -> Vec<u8> {
    position.chars().map(|byte| byte as u8).collect()
}
