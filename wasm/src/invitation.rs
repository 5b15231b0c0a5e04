//! Reads invitations. That needs no open store.

use gossipstore_core::membership::{Invitation, Secret};
use js_sys::{Array, Uint8Array};
use wasm_bindgen::prelude::*;

use crate::{convert, error::Failure};

/// Decodes an invitation to its `name`, `secret`, `relays` and `expires`. Times are in seconds
/// since 1970.
#[wasm_bindgen(js_name = readInvitation)]
pub fn read_invitation(invitation: &str, now: f64) -> Result<JsValue, Failure> {
    let Invitation {
        name,
        secret,
        relays,
        expires,
    } = Invitation::decode(invitation, now as u64)?;
    Ok(convert::object([
        ("name", name.into()),
        ("secret", Uint8Array::from(&secret.bytes()[..]).into()),
        (
            "relays",
            relays.into_iter().map(JsValue::from).collect::<Array>().into(),
        ),
        ("expires", expires.map(|at| at as f64).into()),
    ]))
}

/// Returns the id of the store that has this secret, in hexadecimal.
#[wasm_bindgen(js_name = storeOf)]
pub fn store_of(secret: &[u8]) -> Result<String, Failure> {
    Ok(secret_of(secret)?.store().to_string())
}

pub(crate) fn secret_of(bytes: &[u8]) -> Result<Secret, Failure> {
    let secret = bytes.try_into().map(Secret::new);
    secret.map_err(|_| Failure::internal("the store secret has the wrong length"))
}
