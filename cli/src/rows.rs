//! The commands `gossipstore rows …`.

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
            terminal::print(to_json(&id, &row))?;
        }
        RowsCommand::Update {
            collection,
            id,
            json,
            upsert,
            expiry,
        } => {
            let (key, fields) = (row_key(&collection, &id)?, parse_fields(&json)?);
            member.sync_before_write().await?;
            let fields = fields.into_iter().map(|(field, value)| (field, json::encode(value)));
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
    let seen = Seen::Version(get(store, key).await?.map(|row| row.version).unwrap_or_default());
    let change = |(field, value): (String, Vec<u8>)| match RESERVED_FIELDS.contains(&field.as_str()) {
        true => Err(format!("every row has its own \"{field}\"; leave it out").into()),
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

fn parse_fields(text: &str) -> Result<Map<String, Json>> {
    Ok(serde_json::from_str(text)
        .map_err(|error| format!("the fields are no JSON object ({error}); write them as '{{\"done\":true}}'"))?)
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
                    terminal::print(to_json(key.id(), &row))?;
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

fn to_json(id: &str, row: &Row) -> Json {
    let conflicts = row.conflicts.iter().map(|conflict| {
        let values = conflict.values.iter();
        let values =
            values.map(|one| json!({ "value": json::decode(&one.value), "by": one.by.to_string(), "at": one.at.0 }));
        (conflict.field.to_string(), Json::from_iter(values))
    });
    let mut fields = match json::decode(&row.fields) {
        Json::Object(fields) => fields,
        _ => Map::new(),
    };
    let values = [
        id.into(),
        row.updated_at.0.into(),
        row.updated_by.to_string().into(),
        conflicts.collect(),
    ];
    fields.extend(RESERVED_FIELDS.map(String::from).into_iter().zip(values));
    fields.into()
}
