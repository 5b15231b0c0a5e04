//! The options with which a store is opened.

use gossipstore_core::cache;
use gossipstore_net::{Endpoints, Environment, FileLimit, IceServer, Invitation, Membership, Options};
use serde::Deserialize;
use tsify::Tsify;
use wasm_bindgen::JsValue;

use crate::{
    convert::{self, InputBytes},
    error::Failure,
    invitation::{membership_of, secret_of},
};

thread_local! {
    /// The endpoints that the stores of this page share.
    static ENDPOINTS: Endpoints = Endpoints::default();
}

/// The options of `open` that the engine needs. The facade has checked them.
#[derive(Deserialize, Tsify)]
#[serde(rename_all = "camelCase")]
struct StoreOptions {
    name: String,
    /// The member's secret.
    #[tsify(optional, type = "Uint8Array | undefined")]
    secret: Option<InputBytes>,
    /// The member of an account.
    #[tsify(optional, type = "string | undefined")]
    membership: Option<String>,
    /// Whether this device has just created that member's store.
    #[tsify(optional, type = "boolean | undefined")]
    is_new_store: Option<bool>,
    /// Whether the store has no links and reads no packs.
    #[tsify(optional, type = "boolean | undefined")]
    is_log_only: Option<bool>,
    /// Encrypts the stored records.
    #[tsify(optional, type = "Uint8Array | undefined")]
    storage_key: Option<InputBytes>,
    #[tsify(optional, type = "string | undefined")]
    invitation: Option<String>,
    #[tsify(optional, type = "string | undefined")]
    member_name: Option<String>,
    /// Default: the relays that the store was last opened with.
    #[tsify(optional, type = "readonly string[] | undefined")]
    relays: Option<Vec<String>>,
    #[tsify(optional, type = "readonly IceServerOptions[] | undefined")]
    ice: Option<Vec<IceServerOptions>>,
    /// Limits on the values that are held in memory, for a store that is on the disk, too.
    #[serde(default)]
    cache: Option<CacheLimits>,
    /// How many bytes of files this device keeps. With `Infinity` it fetches all of them.
    #[tsify(optional, type = "number | undefined")]
    files: Option<f64>,
    /// The last event of the previous opening, as its `close` returned it. This opening continues
    /// under the same author.
    #[serde(default)]
    resume_from: Option<String>,
    /// Restores the member if the stored data is lost.
    #[serde(default)]
    recovery_copy: Option<String>,
    /// Whether to begin without the network.
    #[tsify(optional, type = "boolean | undefined")]
    disconnected: Option<bool>,
    /// Whether to stay offline until `setToken`.
    #[tsify(optional, type = "boolean | undefined")]
    needs_token: Option<bool>,
    #[tsify(optional, type = "'shared' | 'own' | undefined")]
    connection: Option<String>,
    /// See `stall-factor.ts`.
    #[tsify(optional, type = "number | undefined")]
    stall_factor: Option<u32>,
}

#[derive(Deserialize, Tsify)]
pub(crate) struct IceServerOptions {
    urls: Vec<String>,
    #[serde(default)]
    username: Option<String>,
    #[serde(default)]
    credential: Option<String>,
}

/// The limits are at least 1, and may exceed every integer type.
#[derive(Default, Deserialize, Tsify)]
#[serde(default, rename_all = "camelCase")]
struct CacheLimits {
    max_items: Option<f64>,
    max_memory_bytes: Option<f64>,
}

/// Converts [`StoreOptions`] to the options of the node, and the endpoints that it uses.
pub(crate) fn read(options: JsValue) -> Result<(Options, Endpoints), Failure> {
    let options: StoreOptions = convert::from_js(options)?;
    let secret = options.secret.map(|bytes| secret_of(&bytes.0)).transpose()?;
    let ice = options.ice.map(ice_servers);
    let limits = options.cache.unwrap_or_default();
    // The casts saturate.
    let cache = cache::Limits::new(
        limits.max_items.map(|max| max as usize),
        limits.max_memory_bytes.map(|max| max as u64),
    );

    let node_options = Options {
        secret,
        membership: options.membership.as_deref().map(membership_of).transpose()?,
        is_new_store: options.is_new_store.unwrap_or_default(),
        is_log_only: options.is_log_only.unwrap_or_default(),
        storage_key: options.storage_key.map(|bytes| secret_of(&bytes.0)).transpose()?,
        invitation: options.invitation.as_deref().map(Invitation::decode).transpose()?,
        member_name: options.member_name,
        // A copy that cannot be decoded is ignored.
        recovery: options.recovery_copy.as_deref().and_then(Membership::from_text),
        relays: options.relays,
        is_disconnected: options.disconnected.unwrap_or_default(),
        needs_token: options.needs_token.unwrap_or_default(),
        files: options
            .files
            .map_or_else(FileLimit::default, |bytes| match bytes.is_finite() {
                true => FileLimit::Bytes(bytes as u64),
                false => FileLimit::All,
            }),
        environment: Environment::default().with_stall_factor(options.stall_factor.unwrap_or(1)),
        ..Options::new(options.name)
    };
    let node_options = node_options
        .ice(ice)
        .resume_from(options.resume_from.and_then(|last| last.parse().ok()))
        .cache(cache.map_err(Failure::internal)?);
    let endpoints = match options.connection.as_deref() {
        Some("own") => Endpoints::default(),
        _ => ENDPOINTS.with(Endpoints::clone),
    };
    Ok((node_options, endpoints))
}

pub(crate) fn ice_servers(list: Vec<IceServerOptions>) -> Vec<IceServer> {
    let convert = |server: IceServerOptions| IceServer {
        urls: server.urls,
        username: server.username,
        credential: server.credential,
    };
    list.into_iter().map(convert).collect()
}
