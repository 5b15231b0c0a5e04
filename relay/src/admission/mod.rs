//! Admission: which pages and which users may use the relay (`core/PROTOCOL.md`, section 11).
//!
//! [`Admission`] decides, for connections and for HTTP requests alike. `tokens` verifies a JWT with
//! the `keys` of the application's backend, and `accounts` counts the usage of each subject. `gate`
//! has the state of each connection, whose token arrives by `wire`.

mod accounts;
mod denial;
mod gate;
mod keys;
mod options;
mod tokens;
mod wire;

use std::{
    io,
    sync::Arc,
    time::{Instant, SystemTime},
};

use tokio::task::JoinSet;

pub use self::options::{AdmissionOptions, AllowedOrigin, InvalidOrigin, TokenKeys, TokenOptions};
use self::tokens::Tokens;
pub(crate) use self::{
    accounts::{Account, Accounts},
    denial::Denial,
    gate::{Admitted, Gate},
    wire::{Behaviour, Token, behaviour},
};
use crate::source::Source;

#[derive(Debug, Default)]
pub(crate) struct Admission {
    /// Empty if all are allowed.
    origins: Vec<AllowedOrigin>,
    tokens: Option<(Tokens, Accounts)>,
}

/// A valid token.
#[derive(Clone, Debug)]
pub(crate) struct Ticket {
    pub(crate) account: Arc<Account>,
    /// The subject at the client's address.
    pub(crate) holder: Source,
    pub(crate) expires: SystemTime,
}

impl Admission {
    /// Reads the keys. Those of a URL are read again by a task.
    pub(crate) async fn start(options: &AdmissionOptions, tasks: &mut JoinSet<()>) -> io::Result<Self> {
        let tokens = match &options.tokens {
            Some(tokens) => Some((
                Tokens::new(tokens, keys::start(&tokens.keys, tasks).await?),
                Accounts::new(tokens),
            )),
            None => None,
        };
        Ok(Self {
            origins: options.origins.clone(),
            tokens,
        })
    }

    pub(crate) fn accounts(&self) -> Option<&Accounts> {
        self.tokens.as_ref().map(|(_, accounts)| accounts)
    }

    /// Checks the `Origin` header. Programs other than browsers send none, and could send any.
    pub(crate) fn check_origin(&self, origin: Option<&[u8]>) -> Result<(), Denial> {
        let is_allowed =
            |origin: &&[u8]| self.origins.is_empty() || self.origins.iter().any(|allowed| allowed.matches(origin));
        origin
            .filter(|origin| !is_allowed(origin))
            .map_or(Ok(()), |origin| Err(Denial::origin(origin)))
    }

    /// Checks a token, which may be empty. Returns `None` if the relay needs no tokens.
    pub(crate) fn check_token(&self, token: &[u8], address: Source) -> Result<Option<Ticket>, Denial> {
        let Some((tokens, accounts)) = &self.tokens else {
            return Ok(None);
        };
        let verified = tokens.verify(token, address, SystemTime::now())?;
        Ok(Some(Ticket {
            account: accounts.open(&verified.subject, Instant::now()),
            holder: address.holder_of(&verified.subject),
            expires: verified.expires,
        }))
    }
}
