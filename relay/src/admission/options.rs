//! The options of admission.

use std::{fmt, path::PathBuf, str::FromStr};

use hyper::Uri;

/// The conditions for using a relay. By default, everybody.
#[derive(Clone, Debug, Default)]
pub struct AdmissionOptions {
    /// The origins whose pages may use it. If empty, all may.
    pub origins: Vec<AllowedOrigin>,
    /// With these, each client needs a token.
    pub tokens: Option<TokenOptions>,
    /// The hash of the bearer token for `/subjects` and `/mailboxes`. Without it, those paths do
    /// not exist.
    pub admin_secret: Option<blake3::Hash>,
}

/// The JSON Web Tokens (RFC 7519) that a relay accepts, and the limits of their subjects. A token
/// needs the claims `sub`, `aud` and `exp`.
#[derive(Clone, Debug)]
pub struct TokenOptions {
    /// The keys that may have signed a token.
    pub keys: TokenKeys,
    /// The value that `aud` must have or contain.
    pub audience: String,
    /// The value that `iss` must have, if any.
    pub issuer: Option<String>,
    /// Maximum number of connections of one subject at one address.
    pub subject_connections: usize,
    /// Maximum number of bytes that one subject sends through circuits and exchanges with
    /// mailboxes in a day.
    pub subject_bytes_per_day: u64,
}

/// The source of the keys for tokens.
#[derive(Clone)]
pub enum TokenKeys {
    /// Secrets that the backend shares with the relay, for HS256, HS384 and HS512.
    Secrets(Vec<String>),
    /// PEM files with public keys: RSA, P-256, P-384 or Ed25519.
    Files(Vec<PathBuf>),
    /// The URL of a JSON Web Key Set (RFC 7517).
    Jwks(String),
}

impl TokenOptions {
    /// Returns options with the default limits.
    pub fn new(keys: TokenKeys, audience: String) -> Self {
        Self {
            keys,
            audience,
            issuer: None,
            subject_connections: 32,
            subject_bytes_per_day: 10 << 30,
        }
    }
}

impl fmt::Debug for TokenKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Secrets(_) => f.write_str("Secrets(..)"),
            Self::Files(paths) => f.debug_tuple("Files").field(paths).finish(),
            Self::Jwks(url) => f.debug_tuple("Jwks").field(url).finish(),
        }
    }
}

/// An origin such as `https://app.example.org`, or `https://*.example.org` for all its subdomains.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AllowedOrigin(String);

/// The error for a text that is no [`AllowedOrigin`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("give a scheme and a host without a path, such as https://app.example.org or https://*.example.org")]
pub struct InvalidOrigin;

impl AllowedOrigin {
    pub(super) fn matches(&self, origin: &[u8]) -> bool {
        let Some((scheme, domain)) = self.0.split_once('*') else {
            return self.0.as_bytes() == origin;
        };
        let labels = origin
            .strip_prefix(scheme.as_bytes())
            .and_then(|rest| rest.strip_suffix(domain.as_bytes()));
        labels.is_some_and(|labels| {
            !labels.is_empty()
                && labels
                    .iter()
                    .all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(byte))
        })
    }
}

impl FromStr for AllowedOrigin {
    type Err = InvalidOrigin;

    /// Returns the origin as browsers write it: in lower case, without a default port.
    fn from_str(text: &str) -> Result<Self, InvalidOrigin> {
        let text = text.to_ascii_lowercase();
        let uri: Uri = text
            .replacen("://*.", "://any.", 1)
            .parse()
            .map_err(|_| InvalidOrigin)?;
        let is_origin = uri.path() == "/" && uri.query().is_none() && !uri.to_string().contains(['*', '@']);
        let default_port = match uri
            .scheme_str()
            .filter(|_| is_origin && !text.contains('#'))
            .ok_or(InvalidOrigin)?
        {
            "http" => ":80",
            "https" => ":443",
            _ => "",
        };
        let text = text.trim_end_matches('/');
        Ok(Self(text.strip_suffix(default_port).unwrap_or(text).into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_origin_matches_only_itself_and_a_wildcard_only_subdomains() {
        for (allowed, origin, expected) in [
            ("https://App.example.org:443/", "https://app.example.org", true),
            ("https://app.example.org", "http://app.example.org", false),
            ("https://app.example.org", "https://app.example.org:8443", false),
            ("https://app.example.org", "https://app.example.org.evil.test", false),
            ("https://app.example.org", "null", false),
            ("http://localhost:8080", "http://localhost:8080", true),
            ("capacitor://localhost", "capacitor://localhost", true),
            ("https://*.example.org", "https://a.b.example.org", true),
            ("https://*.example.org", "https://example.org", false),
            ("https://*.example.org", "https://evilexample.org", false),
            ("https://*.example.org", "https://evil.test/.example.org", false),
        ] {
            assert_eq!(
                allowed.parse::<AllowedOrigin>().unwrap().matches(origin.as_bytes()),
                expected,
                "{allowed} {origin}"
            );
        }
        for invalid in [
            "",
            "*",
            "null",
            "example.org",
            "https://*",
            "https://a*.org",
            "https://a.org/app",
            "https://a.org?x",
        ] {
            assert_eq!(invalid.parse::<AllowedOrigin>(), Err(InvalidOrigin), "{invalid}");
        }
    }
}
