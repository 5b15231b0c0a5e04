//! Reads invitations and recovery copies. That needs no open store.

use gossipstore_core::{
    id::{MemberId, StoreId},
    membership::{Invitation, Keys, Membership, Secret},
};
use gossipstore_net::MemberRole;
use serde::Serialize;
use tsify::Tsify;
use wasm_bindgen::prelude::*;

use crate::{convert, error::Failure};

#[derive(Serialize, Tsify)]
struct DecodedInvitation {
    name: String,
    /// The id of the store, in hexadecimal.
    store: String,
    relays: Vec<String>,
    role: MemberRole,
    public: bool,
}

/// Decodes an invitation.
#[wasm_bindgen(js_name = readInvitation, unchecked_return_type = "DecodedInvitation")]
pub fn read_invitation(text: &str) -> Result<JsValue, Failure> {
    let invitation = Invitation::decode(text)?;
    convert::to_js(&DecodedInvitation {
        name: invitation.name,
        store: invitation.store.to_string(),
        relays: invitation.relays,
        role: invitation.ticket.role.into(),
        public: invitation.ticket.is_public,
    })
}

/// Returns the id of the store of a recovery copy. Nothing if it is damaged.
#[wasm_bindgen(js_name = readRecoveryCopy)]
pub fn read_recovery_copy(text: &str) -> Option<String> {
    Membership::from_text(text).map(|copy| copy.store.to_string())
}

/// Returns the id that the member with this secret has in a store.
#[wasm_bindgen(js_name = memberOf)]
pub fn member_of(secret: &[u8], store: &str) -> Result<String, Failure> {
    let store = u128::from_str_radix(store, 16).map_err(Failure::internal)?;
    let (secret, store) = (secret_of(secret)?, StoreId(store.to_be_bytes()));
    let keys = Keys::of_member(&secret, (secret.store() != store).then_some(store));
    Ok(MemberId::of(&keys.identity()).to_string())
}

pub(crate) fn secret_of(bytes: &[u8]) -> Result<Secret, Failure> {
    let secret = bytes.try_into().map(Secret::new);
    secret.map_err(|_| Failure::internal("the secret has the wrong length"))
}
