//! The limits of core on writes, so that the facade can reject invalid ones early and split
//! batches.

use gossipstore_core::{
    limits::{KEY_BYTES_MAX, TXN_EVENTS_MAX},
    wire,
};
use serde::Serialize;
use tsify::Tsify;
use wasm_bindgen::prelude::*;

use crate::{convert, error::Failure};

/// The engine's limits on writes and presences.
#[derive(Debug, Serialize, Tsify)]
#[serde(rename_all = "camelCase")]
struct Limits {
    /// The highest length of a key in bytes of UTF-8.
    key_bytes: usize,
    /// The highest number of writes in a transaction.
    transaction_writes: usize,
    /// The highest size of a tab's presence value in bytes.
    presence_bytes: usize,
}

/// Returns the [`Limits`] as a plain object.
#[wasm_bindgen(unchecked_return_type = "Limits")]
pub fn limits() -> Result<JsValue, Failure> {
    let limits = Limits {
        key_bytes: KEY_BYTES_MAX,
        transaction_writes: TXN_EVENTS_MAX,
        presence_bytes: wire::PRESENCE_BYTES_MAX,
    };
    convert::to_js(&limits)
}
