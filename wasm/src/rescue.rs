//! Saves the readable part of a store that does not open.

use gossipstore_net::{OpenError, Rescued};
use js_sys::{Array, Uint8Array};
use wasm_bindgen::prelude::*;

use crate::{convert, error::Failure, indexed_db::IndexedDb};

/// How many unreadable parts are listed one by one. If there are more, their names are of no help.
const LEFT_OUT_MAX: usize = 100;

/// Reads as much as possible of a store in IndexedDB. Returns the `file`, the number of its
/// `values`, and descriptions of the parts that were `leftOut`; `undefined` if nothing is stored
/// under the name.
#[wasm_bindgen]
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
    Ok(convert::object([
        ("file", Uint8Array::from(&file[..]).into()),
        ("values", (values as f64).into()),
        ("leftOut", left_out.map(JsValue::from).collect::<Array>().into()),
    ]))
}
