//! Verifies JSON Web Tokens (RFC 7519), as RFC 8725 recommends: the key decides the kind of
//! algorithm, and the audience is always checked.

use std::{
    collections::HashMap,
    mem,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant, SystemTime},
};

use jsonwebtoken::{Validation, errors::ErrorKind};
use serde::Deserialize;

use super::{
    denial::Denial,
    keys::{CANDIDATES_MAX, Key, Keys},
    options::TokenOptions,
};
use crate::{site_buckets::SiteBuckets, source::Source, token_bucket::Rate};

/// Rate limit for the signatures that are checked for one address. Each takes up to a millisecond.
const VERIFICATION_RATE: Rate = Rate {
    burst: 4_096,
    per_second: 20,
};

/// How many tokens each half of the cache holds.
const CACHED_MAX: usize = 32 * 1024;

/// The longest subject in bytes (OpenID Connect Core, section 2).
const SUBJECT_BYTES_MAX: usize = 255;

/// A later expiry counts as this one, in seconds since 1970: the year 3000.
const EXPIRY_MAX: f64 = 32_503_680_000.0;

#[derive(Debug)]
pub(super) struct Tokens {
    audience: String,
    issuer: Option<String>,
    keys: Keys,
    verifications: SiteBuckets,
    cache: Mutex<Cache>,
}

/// The claims of a valid token.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Verified {
    pub(super) subject: Arc<str>,
    pub(super) expires: SystemTime,
}

/// The valid tokens by their hash, because each request to a mailbox has one.
#[derive(Debug, Default)]
struct Cache {
    /// The keys that have verified them.
    keys: Arc<[Key]>,
    recent: HashMap<blake3::Hash, Verified>,
    /// `recent` replaces these when it is full.
    previous: HashMap<blake3::Hash, Verified>,
}

#[derive(Deserialize)]
struct Claims {
    #[serde(default)]
    sub: serde_json::Value,
    #[serde(default)]
    exp: serde_json::Value,
}

impl Tokens {
    pub(super) fn new(options: &TokenOptions, keys: Keys) -> Self {
        Self {
            audience: options.audience.clone(),
            issuer: options.issuer.clone(),
            keys,
            verifications: SiteBuckets::new(VERIFICATION_RATE),
            cache: Mutex::default(),
        }
    }

    pub(super) fn verify(&self, token: &[u8], address: Source, now: SystemTime) -> Result<Verified, Denial> {
        if token.is_empty() {
            return Err(Denial::NoToken);
        }
        let (hash, keys) = (blake3::hash(token), Arc::clone(&self.keys.current.borrow()));
        let cached = self.cache(&keys).get(&hash);
        let verified = match cached {
            Some(verified) => verified,
            None if !self.verifications.try_take(address, 1, Instant::now()) => return Err(Denial::Busy),
            None => self.decode(token, &keys)?,
        };
        self.cache(&keys).insert(hash, &verified);
        (now < verified.expires).then_some(verified).ok_or(Denial::Expired)
    }

    /// Checks the signature and the claims, except whether the token has expired. The result is
    /// cached, so `verify` checks the expiry at each use.
    fn decode(&self, token: &[u8], keys: &[Key]) -> Result<Verified, Denial> {
        let header = jsonwebtoken::decode_header(token).map_err(|_| Denial::Malformed)?;
        let mut validation = Validation::new(header.alg);
        validation.validate_exp = false;
        validation.validate_nbf = true;
        validation.set_required_spec_claims(&["aud"]);
        validation.set_audience(&[&self.audience]);
        if let Some(issuer) = &self.issuer {
            validation.set_required_spec_claims(&["aud", "iss"]);
            validation.set_issuer(&[issuer]);
        }
        let fits = |(id, key): &&Key| {
            key.family() == header.alg.family() && (id.is_none() || header.kid.is_none() || *id == header.kid)
        };
        for (_, key) in keys.iter().filter(fits).take(CANDIDATES_MAX) {
            return match jsonwebtoken::decode::<Claims>(token, key, &validation).map_err(|error| error.into_kind()) {
                Ok(token) => token.claims.read(),
                Err(ErrorKind::InvalidAudience) => Err(Denial::Audience(self.audience.clone())),
                Err(ErrorKind::InvalidIssuer) => Err(Denial::Issuer(self.issuer.clone().unwrap_or_default())),
                Err(ErrorKind::ImmatureSignature) => Err(Denial::NotYetValid),
                Err(ErrorKind::MissingRequiredClaim(claim) | ErrorKind::InvalidClaimFormat(claim)) => {
                    Err(Denial::Claim(claim))
                }
                Err(_) => continue,
            };
        }
        // The issuer may have a new key.
        self.keys.is_outdated.notify_one();
        Err(Denial::Forged)
    }

    /// Locks the cache, and empties it if the keys have changed. Otherwise the cached tokens of a
    /// withdrawn key would still be accepted.
    fn cache(&self, keys: &Arc<[Key]>) -> MutexGuard<'_, Cache> {
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        if !Arc::ptr_eq(&cache.keys, keys) {
            *cache = Cache {
                keys: Arc::clone(keys),
                ..Cache::default()
            };
        }
        cache
    }
}

impl Claims {
    fn read(self) -> Result<Verified, Denial> {
        // PostgreSQL cannot store a text with a zero byte.
        let subject = self
            .sub
            .as_str()
            .filter(|subject| (1..=SUBJECT_BYTES_MAX).contains(&subject.len()) && !subject.contains('\0'));
        let seconds = self.exp.as_f64().ok_or(Denial::Claim("exp".into()))?;
        Ok(Verified {
            subject: subject.ok_or(Denial::Claim("sub".into()))?.into(),
            expires: SystemTime::UNIX_EPOCH + Duration::from_secs_f64(seconds.clamp(0.0, EXPIRY_MAX)),
        })
    }
}

impl Cache {
    fn get(&self, hash: &blake3::Hash) -> Option<Verified> {
        self.recent.get(hash).or_else(|| self.previous.get(hash)).cloned()
    }

    fn insert(&mut self, hash: blake3::Hash, verified: &Verified) {
        if self.recent.len() >= CACHED_MAX {
            self.previous = mem::take(&mut self.recent);
        }
        self.recent.entry(hash).or_insert_with(|| verified.clone());
    }
}
