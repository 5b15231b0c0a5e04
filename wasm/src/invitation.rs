//! Reads invitations and recovery copies. That needs no open store. A *recovery copy* is the text
//! of a member's secrets, which a browser keeps in `localStorage` in case it loses the database.

use gossipstore_core::{
    id::{MemberId, StoreId},
    membership::{Invitation, Membership, Secret},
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

/// Returns whether `secret` yields the id `member` in a store.
///
/// The keys of most members derive from their secret and the store's id. Those of the first owner
/// derive from its secret and the discovery secret. An invitation contains both the id and the
/// discovery secret. Without one, the id is `store`, and the discovery secret is derived from
/// `secret` and `name`, as it was when the first owner created the store.
#[wasm_bindgen(js_name = isSecretOf)]
pub fn is_secret_of(
    secret: &[u8],
    member: &str,
    store: &str,
    name: &str,
    invitation: Option<String>,
) -> Result<bool, Failure> {
    let secret = secret_of(secret)?;
    let membership = match invitation {
        Some(text) => Membership::by_invitation(secret, Invitation::decode(&text)?),
        // This also suits other members: `keys` tries the first owner's keys, and derives those of
        // an ordinary member if they do not match the store's id.
        None => Membership {
            store: StoreId(
                u128::from_str_radix(store, 16)
                    .map_err(Failure::internal)?
                    .to_be_bytes(),
            ),
            ..Membership::of_owner(secret, name)
        },
    };
    Ok(MemberId::of(&membership.keys().identity()).to_string() == member)
}

pub(crate) fn membership_of(text: &str) -> Result<Membership, Failure> {
    Membership::from_text(text).ok_or_else(|| Failure::internal("a membership is damaged"))
}

pub(crate) fn secret_of(bytes: &[u8]) -> Result<Secret, Failure> {
    let secret = bytes.try_into().map(Secret::new);
    secret.map_err(|_| Failure::internal("the secret has the wrong length"))
}
