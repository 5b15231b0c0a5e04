//! The options with which a store is opened.

use gossipstore_core::{cache, membership::SECRET_BYTES};
use gossipstore_net::{IceServer, Invitation, Options, Secret};
use serde::Deserialize;
use wasm_bindgen::JsValue;

use crate::error::Failure;

/// The options as the facade passes them.
#[derive(Deserialize, Debug)]
#[serde(rename_all = "camelCase")]
pub(crate) struct OpenOptions {
    /// The store's name on this device.
    name: String,
    /// The store secret. Without it, the secret that is stored under the name, or a new one.
    secret: Option<[u8; SECRET_BYTES]>,
    /// The multiaddresses of the relays; with an empty list the store stays on this device. Without
    /// it, the relays that the store was last opened with.
    relays: Option<Vec<String>>,
    /// STUN and TURN servers, which help browsers to find a direct path.
    ice: Option<Vec<IceServer>>,
    /// The last event of a previous opening, as its `lastEvent` returned it. This opening continues
    /// under the same author.
    resume_from: Option<String>,
    /// Limits on the values that are held in memory, for a store that is on the disk, too.
    #[serde(default)]
    cache: CacheOptions,
    /// The recovery invitation that this browser has beside the store's database.
    recovery_invitation: Option<String>,
}

#[derive(Deserialize, Default, Debug)]
#[serde(rename_all = "camelCase")]
struct CacheOptions {
    max_items: Option<f64>,
    max_memory_bytes: Option<f64>,
}

impl OpenOptions {
    /// Converts the options to those of the node.
    pub(crate) fn read(options: JsValue) -> Result<Options, Failure> {
        let Self {
            name,
            secret,
            relays,
            ice,
            resume_from,
            cache: limits,
            recovery_invitation,
        } = serde_wasm_bindgen::from_value(options)?;
        let last = resume_from.and_then(|last| last.parse().ok());
        // The facade has checked the limits: they are at least 1, and may exceed every integer
        // type, in which case the cast saturates.
        let cache = cache::Limits::new(
            limits.max_items.map(|max| max as usize),
            limits.max_memory_bytes.map(|max| max as u64),
        );
        let cache = cache.map_err(Failure::internal)?;
        let options = Options {
            secret: secret.map(Secret::new),
            relays,
            ..Options::new(name)
        };
        // A recovery invitation that cannot be decoded is ignored.
        let recovery_invitation = recovery_invitation.and_then(|text| Invitation::decode(&text, 0).ok());
        Ok(options
            .ice(ice)
            .resume_from(last)
            .cache(cache)
            .recovery_invitation(recovery_invitation))
    }
}
