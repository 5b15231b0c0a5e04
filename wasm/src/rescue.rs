//! Saves the readable part of a store that does not open.

use gossipstore_net::{
    Rescued,
    storage::{SealedStorage, Storage},
};
use serde::Serialize;
use tsify::Tsify;
use wasm_bindgen::prelude::*;

use crate::{
    convert::{self, Bytes},
    error::Failure,
    indexed_db::{IndexedDb, OpenedDatabase},
    invitation::secret_of,
    record_store::{JsRecordStore, RecordStore},
};

/// How many unreadable parts are listed one by one. If there are more, their names are of no help.
const LEFT_OUT_MAX: usize = 100;

#[derive(Serialize, Tsify)]
#[serde(rename_all = "camelCase")]
struct RescuedFile {
    file: Bytes,
    /// The number of values in the file.
    values: usize,
    /// Descriptions of the parts that could not be read.
    left_out: Vec<String>,
}

/// Reads as much as possible of a store in `records`, or else in `database`. Returns `undefined` if
/// nothing is stored there. `key` is the option `storageKey`.
#[wasm_bindgen(unchecked_return_type = "RescuedFile | undefined")]
pub async fn rescue(
    name: String,
    records: Option<JsRecordStore>,
    database: Option<OpenedDatabase>,
    key: Option<Vec<u8>>,
) -> Result<JsValue, Failure> {
    let storage: Box<dyn Storage> = match (records, database) {
        (Some(records), _) => Box::new(RecordStore::new(records)),
        (None, Some(database)) => Box::new(IndexedDb::new(&database)),
        (None, None) => return Ok(JsValue::UNDEFINED),
    };
    let key = key.as_deref().map(secret_of).transpose()?;
    let storage = SealedStorage::wrap(storage, key.as_ref(), &name);
    let Some(rescued) = gossipstore_net::rescue(&name, storage).await? else {
        return Ok(JsValue::UNDEFINED);
    };
    let Rescued { file, values, skipped } = rescued;
    let more = skipped.len().saturating_sub(LEFT_OUT_MAX);
    let named = skipped.iter().take(LEFT_OUT_MAX).map(ToString::to_string);
    let left_out = named.chain((more > 0).then(|| format!("and {more} more")));
    convert::to_js(&RescuedFile {
        file: Bytes(file.into()),
        values,
        left_out: left_out.collect(),
    })
}
