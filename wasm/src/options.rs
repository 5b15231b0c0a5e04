//! The options with which a store is opened.

use gossipstore_core::cache;
use gossipstore_net::{IceServer, Invitation, Options};
use wasm_bindgen::JsValue;

use crate::{error::Failure, fields::Fields, invitation::secret_of};

/// Converts the facade's options, which `ts/engine/host.ts` describes, to those of the node.
pub(crate) fn read(options: JsValue) -> Result<Options, Failure> {
    let given = Fields(options);
    let secret = given.bytes("secret").map(|bytes| secret_of(&bytes)).transpose()?;
    let ice = given.list("ice").map(|list| list.iter().map(ice_server).collect());
    // The facade has checked the limits: they are at least 1, and may exceed every integer type, in
    // which case the cast saturates.
    let limits = given.object("cache");
    let cache = cache::Limits::new(
        limits.number("maxItems").map(|max| max as usize),
        limits.number("maxMemoryBytes").map(|max| max as u64),
    );
    // A recovery invitation that cannot be decoded is ignored.
    let recovery_invitation = given
        .text("recoveryInvitation")
        .and_then(|text| Invitation::decode(&text, 0).ok());
    let options = Options {
        secret,
        relays: given.texts("relays"),
        ..Options::new(given.text("name").unwrap_or_default())
    };
    Ok(options
        .ice(ice)
        .resume_from(given.text("resumeFrom").and_then(|last| last.parse().ok()))
        .cache(cache.map_err(Failure::internal)?)
        .recovery_invitation(recovery_invitation))
}

fn ice_server(server: JsValue) -> IceServer {
    let server = Fields(server);
    IceServer {
        urls: server.texts("urls").unwrap_or_default(),
        username: server.text("username"),
        credential: server.text("credential"),
    }
}
