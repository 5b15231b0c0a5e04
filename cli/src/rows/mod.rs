//! The commands `gossipstore rows …`.

mod import;
mod text;

use std::{collections::BTreeSet, process::ExitCode};

use gossipstore_core::{
    replica::{FieldChange, FieldOperation, Operation, RowAction, Seen},
    rows::{Query, Row, RowKey},
};
use gossipstore_net::Handle;
use serde_json::{Map, Value as Json, json};

use crate::{EXIT_NO_VALUE, Result, arguments::RowsCommand, json, member::Member, query, terminal};

/// The properties that every row has beside its fields.
const RESERVED_FIELDS: [&str; 4] = ["id", "updatedAt", "updatedBy", "conflicts"];

pub(crate) async fn execute(command: RowsCommand, member: &Member) -> Result<ExitCode> {
    let store = &member.store;
    match command {
        RowsCommand::List {
            collection,
            conditions,
            order_by,
            limit,
        } => {
            let query = query::parse(&collection, conditions.as_deref(), &order_by, limit)?;
            member.sync().await?;
            list(store, query).await?;
        }
        RowsCommand::Get { collection, id } => {
            member.sync().await?;
            let Some(row) = get(store, &row_key(&collection, &id)?).await? else {
                return Ok(EXIT_NO_VALUE.into());
            };
            terminal::print(to_json(&id, &row)?)?;
        }
        RowsCommand::Text { collection, id, field } => {
            member.sync().await?;
            let Some(text) = text::read(store, row_key(&collection, &id)?, field).await? else {
                return Ok(EXIT_NO_VALUE.into());
            };
            terminal::print(Json::from(text))?;
        }
        RowsCommand::Update {
            collection,
            id,
            json,
            upsert,
            expiry,
        } => {
            let (key, fields) = (row_key(&collection, &id)?, parse_fields(&json, &id)?);
            let fields = encode(&fields)?.into_iter().map(|(name, value)| (name.into(), value));
            member.sync_before_write().await?;
            let changes = changes(store, &key, fields).await?;
            if !upsert && get(store, &key).await?.is_none() {
                terminal::warn(format!("{collection} has no row {id}; add --upsert to create it"));
                return Ok(EXIT_NO_VALUE.into());
            }
            let action = if upsert {
                RowAction::Upsert(changes)
            } else {
                RowAction::Update(changes)
            };
            member.write(expiry.apply_to(Operation::Row(key, action))).await?;
        }
        RowsCommand::Import { collection, path } => import::run(member, &collection, path).await?,
        RowsCommand::Delete { collection, id } => {
            let key = row_key(&collection, &id)?;
            member.sync_before_write().await?;
            member.write(Operation::Row(key, RowAction::Delete(None))).await?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns the changes that set fields to encoded values. That resolves their conflicts, as it does
/// in the package.
pub(crate) async fn changes(
    store: &Handle,
    key: &RowKey,
    fields: impl IntoIterator<Item = (String, Vec<u8>)>,
) -> Result<Vec<FieldChange>> {
    changes_to(get(store, key).await?.as_ref(), fields)
}

/// Like [`changes`], for a row that was just read.
pub(crate) fn changes_to(
    row: Option<&Row>,
    fields: impl IntoIterator<Item = (String, Vec<u8>)>,
) -> Result<Vec<FieldChange>> {
    let seen = Seen::Version(row.map_or_default(|row| row.version.clone()));
    let is_document = |field: &str| row.is_some_and(|row| row.documents.iter().any(|one| *one.field == *field));
    let change = |(field, value): (String, Vec<u8>)| match RESERVED_FIELDS.contains(&field.as_str()) {
        true => Err(reserved(&field).into()),
        false if is_document(&field) => {
            Err(format!("{field:?} is a document, which only an app can edit; leave it out").into())
        }
        false => Ok(FieldChange {
            field: field.into(),
            operation: FieldOperation::Set(value.into()),
            default: None,
            base: None,
            seen: seen.clone(),
        }),
    };
    fields.into_iter().map(change).collect()
}

pub(crate) fn row_key(collection: &str, id: &str) -> Result<RowKey> {
    Ok(RowKey::new(collection, id).ok_or("the name of the collection and the id must not be empty")?)
}

/// Returns the fields with their encoded values.
pub(crate) fn encode(fields: &Map<String, Json>) -> std::result::Result<Vec<(&str, Vec<u8>)>, String> {
    let in_field = |name, error| format!("the field {name:?} is refused: {error}");
    let encoded = fields.iter().map(|(name, value)| {
        Ok((
            &**name,
            json::encode_field(value).map_err(|error| in_field(name, error))?,
        ))
    });
    encoded.collect()
}

/// Removes the properties beside `id` that a printed row has. Fails if it has only some of them,
/// because those are meant as fields.
pub(crate) fn remove_printed_properties(row: &mut Map<String, Json>) -> std::result::Result<(), String> {
    let removed = Vec::from_iter(RESERVED_FIELDS[1..].iter().filter(|name| row.remove(**name).is_some()));
    match removed[..] {
        [name] | [name, _] => Err(reserved(name)),
        _ => Ok(()),
    }
}

fn reserved(field: &str) -> String {
    format!("every row has its own \"{field}\"; leave it out")
}

/// Parses the fields for a row. They may be a copy of it as it was printed.
fn parse_fields(text: &str, id: &str) -> Result<Map<String, Json>> {
    let Json::Object(mut fields) = json::parse(text).map_err(|error| format!("the fields are refused: {error}"))?
    else {
        return Err("the fields are no JSON object; write them as '{\"done\":true}'".into());
    };
    if fields.remove("id").is_some_and(|given| given != id) {
        return Err("the \"id\" of a row cannot change; leave it out".into());
    }
    remove_printed_properties(&mut fields)?;
    Ok(fields)
}

pub(crate) async fn get(store: &Handle, key: &RowKey) -> Result<Option<Row>> {
    let read = store.read_values({
        let key = key.clone();
        move |replica, values| Row::read(replica.store(), &key, &mut |evicted| values.load(evicted))
    });
    let row = read.resolve().await?.unwrap_or(Ok(None));
    Ok(row.map_err(|problem| format!("the row {} cannot be read: {problem}", key.id()))?)
}

async fn list(store: &Handle, mut query: Query) -> Result<()> {
    // Each page names the rows that cannot be read.
    let mut reported = BTreeSet::new();
    while query.limit > 0 {
        let (page, _) = store.query(query.clone()).resolve().await??;
        for (key, row) in page.rows {
            match row {
                Ok(row) => {
                    terminal::print(to_json(key.id(), &row)?)?;
                    query.limit -= 1;
                }
                Err(problem) if reported.insert(key.clone()) => {
                    terminal::warn(format!("the row {} is left out: {problem}", key.id()));
                }
                Err(_) => {}
            }
        }
        let Some(last) = page.last else { break };
        query.continue_after(last);
    }
    Ok(())
}

fn to_json(id: &str, row: &Row) -> Result<Json> {
    let conflicts = row.conflicts.iter().map(|conflict| {
        let values = conflict.values.iter();
        let values =
            values.map(|one| json!({ "value": json::decode(&one.value), "by": one.by.to_string(), "at": one.at.0 }));
        (conflict.field.to_string(), Json::from_iter(values))
    });
    let fields = json::fields(&row.fields).ok_or_else(|| format!("the row {id} has a value of an unknown kind"))?;
    let mut fields = Map::from_iter(
        fields
            .into_iter()
            .map(|(name, value)| (name.into(), json::decode(value))),
    );
    let values = [
        id.into(),
        row.updated_at.0.into(),
        row.updated_by.to_string().into(),
        conflicts.collect(),
    ];
    fields.extend(RESERVED_FIELDS.map(String::from).into_iter().zip(values));
    Ok(fields.into())
}
