//! Reads invitations. That needs no open store.

use gossipstore_core::membership::{Invitation, Secret};
use serde::Serialize;
use tsify::Tsify;
use wasm_bindgen::prelude::*;

use crate::{
    convert::{self, Bytes},
    error::Failure,
};

#[derive(Serialize, Tsify)]
struct DecodedInvitation {
    name: String,
    secret: Bytes,
    relays: Vec<String>,
    /// In seconds since 1970.
    expires: Option<f64>,
}

/// Decodes an invitation. Fails if it has expired by `now`, in seconds since 1970.
#[wasm_bindgen(js_name = readInvitation, unchecked_return_type = "DecodedInvitation")]
pub fn read_invitation(text: &str, now: f64) -> Result<JsValue, Failure> {
    let invitation = Invitation::decode(text, now as u64)?;
    convert::to_js(&DecodedInvitation {
        name: invitation.name,
        secret: Bytes(invitation.secret.bytes()[..].into()),
        relays: invitation.relays,
        expires: invitation.expires.map(|at| at as f64),
    })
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
