//! The keys that may have signed a token: from the options, from files or from a URL.

use std::{fs, io, path::Path, sync::Arc, time::Duration};

use hyper::Uri;
use jsonwebtoken::{
    AlgorithmFamily, DecodingKey,
    jwk::{Jwk, PublicKeyUse},
};
use serde::Deserialize;
use tokio::{
    sync::{Notify, watch},
    task::JoinSet,
};
use ureq::{
    Agent,
    tls::{Certificate, TlsConfig},
};

use super::options::TokenKeys;

/// Minimum length of a secret in bytes: that of the hash of HS256 (RFC 7518, section 3.2).
const SECRET_BYTES_MIN: usize = 32;

/// A key set is downloaded again at this interval, or earlier if no key verifies a token. Any
/// client can send such a token, so two downloads are at least `REFRESH_PAUSE` apart.
const REFRESH_INTERVAL: Duration = Duration::from_mins(10);
const REFRESH_PAUSE: Duration = Duration::from_secs(10);

const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
const KEY_SET_BYTES_MAX: u64 = 1024 * 1024;

/// How many keys are tried for one token, which bounds the cost of a forged one. Several keys can
/// fit if the token or the keys have no `kid` (key id). Keys from PEM files have none.
pub(super) const CANDIDATES_MAX: usize = 4;

/// A key, and its `kid`.
pub(super) type Key = (Option<String>, DecodingKey);

/// The present keys.
#[derive(Debug)]
pub(super) struct Keys {
    pub(super) current: watch::Receiver<Arc<[Key]>>,
    /// Notified when no key verifies a token. With keys from a URL, that starts a new download.
    pub(super) is_outdated: Arc<Notify>,
}

pub(super) async fn start(source: &TokenKeys, tasks: &mut JoinSet<()>) -> io::Result<Keys> {
    let (sender, current) = watch::channel(Arc::default());
    let is_outdated = Arc::<Notify>::default();
    let keys = match source {
        TokenKeys::Secrets(secrets) if secrets.len() > CANDIDATES_MAX => {
            let message = format!("only {CANDIDATES_MAX} secrets are tried for a token; remove the oldest");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }
        TokenKeys::Secrets(secrets) => secrets
            .iter()
            .map(|secret| Ok((None, read_secret(secret)?)))
            .collect::<io::Result<_>>()?,
        TokenKeys::Files(paths) if paths.len() > CANDIDATES_MAX => {
            let message =
                format!("only {CANDIDATES_MAX} key files are tried for a token; publish more keys as a key set");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }
        TokenKeys::Files(paths) => paths
            .iter()
            .map(|path| Ok((None, read_pem(path)?)))
            .collect::<io::Result<_>>()?,
        TokenKeys::Jwks(url) => {
            let (keys, hash) = fetch(url.clone()).await?;
            tasks.spawn(refresh(url.clone(), hash, sender.clone(), Arc::clone(&is_outdated)));
            keys
        }
    };
    sender.send_replace(keys.into());
    Ok(Keys { current, is_outdated })
}

async fn refresh(url: String, mut last: blake3::Hash, keys: watch::Sender<Arc<[Key]>>, is_outdated: Arc<Notify>) {
    loop {
        // Either outcome is a reason to read the keys.
        let _ = tokio::time::timeout(REFRESH_INTERVAL, is_outdated.notified()).await;
        match fetch(url.clone()).await {
            // An unchanged set is not sent again, because that would empty the cache of verified
            // tokens. Any client could then empty it, by causing a refresh with a forged token.
            Ok((_, hash)) if hash == last => {}
            Ok((new, hash)) => {
                last = hash;
                keys.send_replace(new.into());
            }
            Err(error) => tracing::warn!("{error}; the last keys stay in use"),
        }
        tokio::time::sleep(REFRESH_PAUSE).await;
    }
}

fn read_secret(secret: &str) -> io::Result<DecodingKey> {
    if secret.len() < SECRET_BYTES_MIN {
        return Err(io::Error::other(format!(
            "a secret needs at least {SECRET_BYTES_MIN} characters, and no comma; make one with `openssl rand -hex 32`"
        )));
    }
    DecodingKey::from_secret(secret.as_bytes()).map_err(io::Error::other)
}

fn read_pem(path: &Path) -> io::Result<DecodingKey> {
    let fail = |reason: &dyn std::fmt::Display| io::Error::other(format!("{}: {reason}", path.display()));
    let pem = fs::read_to_string(path).map_err(|error| fail(&error))?;
    if pem.contains("PRIVATE KEY") {
        return Err(fail(
            &"this is a private key; make the public one with `openssl pkey -pubout`",
        ));
    }
    let readers = [
        DecodingKey::from_ed_pem,
        DecodingKey::from_ec_pem,
        DecodingKey::from_rsa_pem,
    ];
    let key = readers.iter().find_map(|read| read(pem.as_bytes()).ok());
    key.ok_or_else(|| fail(&"this is no public key of RSA, P-256, P-384 or Ed25519 in the PEM format"))
}

/// Returns the keys of a set, and its hash.
async fn fetch(url: String) -> io::Result<(Vec<Key>, blake3::Hash)> {
    let fetch = move || {
        let keys = download(&url).and_then(|bytes| Ok((read_key_set(&bytes)?, blake3::hash(&bytes))));
        keys.map_err(|error| io::Error::other(format!("cannot read the keys at {url}: {error}")))
    };
    tokio::task::spawn_blocking(fetch).await?
}

fn download(url: &str) -> io::Result<Vec<u8>> {
    let uri: Uri = url.parse().map_err(io::Error::other)?;
    let is_local = matches!(uri.host(), Some("localhost" | "127.0.0.1" | "[::1]"));
    let roots = crate::tls::https_roots();
    let config = Agent::config_builder()
        .tls_config(
            TlsConfig::builder()
                .root_certs(roots.iter().map(|root| Certificate::from_der(root).to_owned()).into())
                .unversioned_rustls_crypto_provider(crate::tls::provider())
                .build(),
        )
        // Without TLS, anybody on the way could put in a key of their own.
        .https_only(!is_local)
        .proxy(ureq::Proxy::try_from_env().filter(|_| !is_local))
        .timeout_global(Some(FETCH_TIMEOUT));
    let mut response = Agent::from(config.build()).get(uri).call().map_err(io::Error::other)?;
    response
        .body_mut()
        .with_config()
        .limit(KEY_SET_BYTES_MAX)
        .read_to_vec()
        .map_err(io::Error::other)
}

/// Returns the public keys for signatures. Other keys are skipped (RFC 7517, section 5).
fn read_key_set(bytes: &[u8]) -> io::Result<Vec<Key>> {
    #[derive(Deserialize)]
    struct KeySet {
        keys: Vec<serde_json::Value>,
    }

    let read = |key| {
        let jwk: Jwk = serde_json::from_value(key).ok()?;
        let key = DecodingKey::from_jwk(&jwk).ok()?;
        // With a secret that is published, everybody could sign.
        let is_usable =
            key.family() != AlgorithmFamily::Hmac && jwk.common.public_key_use != Some(PublicKeyUse::Encryption);
        is_usable.then_some((jwk.common.key_id, key))
    };
    let keys: Vec<_> = serde_json::from_slice::<KeySet>(bytes)?
        .keys
        .into_iter()
        .filter_map(read)
        .collect();
    match keys.is_empty() {
        true => Err(io::Error::other("the set has no public key for signatures")),
        false => Ok(keys),
    }
}
