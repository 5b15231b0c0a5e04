//! The reasons for which a client is not admitted. Applications show them in their status, so each
//! names its remedy. None contains a part of the token.

use std::fmt;

/// The longest origin that a message repeats, in bytes.
const ORIGIN_BYTES_MAX: usize = 256;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Denial {
    /// Pages of this origin are not allowed.
    Origin(String),
    NoToken,
    /// It is no JWT, or has an unknown algorithm such as `none`.
    Malformed,
    /// No key of the relay has signed it.
    Forged,
    Expired,
    NotYetValid,
    /// It lacks this claim, or has an invalid value for it.
    Claim(String),
    /// It is not meant for this audience.
    Audience(String),
    /// It is not from this issuer.
    Issuer(String),
    /// The connection was admitted for another subject.
    OtherSubject,
    TooManyConnections {
        max: usize,
    },
    /// The client's address has sent too many new tokens.
    Busy,
}

impl Denial {
    pub(super) fn origin(header: &[u8]) -> Self {
        let printable = header.iter().filter(|byte| byte.is_ascii_graphic());
        Self::Origin(printable.take(ORIGIN_BYTES_MAX).copied().map(char::from).collect())
    }
}

impl fmt::Display for Denial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Origin(origin) => write!(
                f,
                "the relay does not serve this site; start it with --allow-origin {origin}"
            ),
            Self::NoToken => write!(
                f,
                "the relay admits only signed-in users; pass `token` to `open`, or --token-file to a command"
            ),
            Self::Malformed => write!(
                f,
                "the token is not a signed JWT; `token` must return one, without `Bearer`"
            ),
            Self::Forged => write!(
                f,
                "no key of the relay has signed the token; check its --token-secret, --token-key or --token-jwks"
            ),
            Self::Expired => write!(f, "the token has expired; `token` must return a new one"),
            Self::NotYetValid => write!(
                f,
                "the token is not valid yet; check the clocks of the relay and of the issuer"
            ),
            Self::Claim(claim) => write!(
                f,
                "the token lacks a valid claim `{claim}`; it needs the strings `sub` and `aud`, and the number `exp`"
            ),
            Self::Audience(audience) => write!(
                f,
                "the token is meant for another audience; its `aud` must be `{audience}`"
            ),
            Self::Issuer(issuer) => write!(f, "the token is from another issuer; its `iss` must be `{issuer}`"),
            Self::OtherSubject => write!(f, "the token is for another user than the connection; connect again"),
            Self::TooManyConnections { max } => write!(
                f,
                "your account has {max} connections to the relay from this network; close the app elsewhere, or ask for a higher --max-subject-connections"
            ),
            Self::Busy => write!(f, "too many new tokens from your address; try again later"),
        }
    }
}
