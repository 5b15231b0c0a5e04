//! Saves the readable part of a store that does not open.

use gossipstore_net::{OpenError, Rescued};
use serde::Serialize;
use tsify::Tsify;
use wasm_bindgen::prelude::*;

use crate::{
    convert::{self, Bytes},
    error::Failure,
    indexed_db::IndexedDb,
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

/// Reads as much as possible of a store in IndexedDB. Returns `undefined` if nothing is stored
/// under the name.
#[wasm_bindgen(unchecked_return_type = "RescuedFile | undefined")]
pub async fn rescue(name: String) -> Result<JsValue, Failure> {
    let Some(storage) = IndexedDb::open_existing(&name).await.map_err(OpenError::Unreachable)? else {
        return Ok(JsValue::UNDEFINED);
    };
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
