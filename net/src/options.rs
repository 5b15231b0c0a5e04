//! The options for opening a store.

use std::{fmt, sync::Arc};

use gossipstore_core::{
    cache::Limits,
    id::Dot,
    membership::{Invitation, Membership, Secret},
};
use gossipstore_relay_protocol::admission::TOKEN_BYTES_MAX;

use crate::runtime::environment::Environment;

/// The options for one opening of a store.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The store's name. At least one character.
    pub name: String,
    /// The member's secret, for applications with their own login. All devices that have it are one
    /// member. Without an invitation, it opens the store that it owns. If omitted, the stored
    /// secret is used, or a new one is generated.
    pub secret: Option<Secret>,
    /// The member as which the store is opened, such as one that [`Account::member`] returns. A
    /// stored one has to be the same member, and takes its further keys.
    ///
    /// [`Account::member`]: crate::Account::member
    pub membership: Option<Membership>,
    /// Whether this device has just created `membership`, so that no data can be missing.
    pub is_new_store: bool,
    /// Whether the store has no links and reads no packs. It still answers the calls of
    /// [`Members`](crate::Members), whatever its writers have uploaded.
    pub is_log_only: bool,
    /// The key with which all stored records are encrypted. It has to be the same at each opening.
    pub storage_key: Option<Secret>,
    /// The invitation by which this member joins a store, or gets a higher role in it.
    pub invitation: Option<Invitation>,
    /// The name that the member takes, unless it has one.
    pub member_name: Option<String>,
    /// The URLs or multiaddresses of the relays. With an empty list the
    /// store stays on this device. If omitted, the relays of the last opening are used, and at the
    /// first opening those of the invitation.
    pub relays: Option<Vec<String>>,
    /// STUN and TURN servers, which help two browsers behind routers to connect directly. If
    /// omitted, the STUN servers of the relays are used.
    pub ice: Option<Vec<IceServer>>,
    /// The last event of an earlier opening of the same storage that was closed, so that this
    /// opening continues as the same author. See
    /// [`Replica::resume_after`](gossipstore_core::replica::Replica::resume_after).
    pub resume_from: Option<Dot>,
    /// Whether to fence off another process that may still have the storage open. Its later writes
    /// fail, and its store ends with [`Ended::Superseded`](crate::Ended::Superseded).
    pub takes_over: bool,
    /// How much memory the values of a stored replica may use. The others are read when needed.
    pub cache: Limits,
    /// Which files this device keeps.
    pub files: FileLimit,
    /// A copy of [`Handle::membership`](crate::Handle::membership) that was kept outside the
    /// storage. If the storage is empty, this device is that member again, instead of creating a
    /// new store.
    pub recovery: Option<Membership>,
    /// Whether to begin as after [`Handle::set_disconnected`](crate::Handle::set_disconnected).
    pub is_disconnected: bool,
    /// Whether the relays are not used before [`Handle::set_token`](crate::Handle::set_token).
    pub needs_token: bool,
    /// The clocks and the random bytes. Only simulations replace them.
    pub environment: Environment,
    /// A lower [`Config::bundle_bytes`](gossipstore_core::replica::Config::bundle_bytes), so that
    /// a simulation gets long transfers from few writes.
    pub bundle_bytes: Option<usize>,
}

/// A token by which relays admit a user of an application. It is shown to all relays of a store, so
/// they must not come from a stranger's invitation.
#[derive(Clone, PartialEq, Eq)]
pub struct Token {
    text: Arc<str>,
    pub(crate) subject: Arc<str>,
}

impl Token {
    /// Takes an encoded JWT. Stores share connections only if their tokens have the same `subject`,
    /// which is any text that names the user.
    ///
    /// # Errors
    /// Returns the reason if the token is too long.
    pub fn new(text: &str, subject: &str) -> Result<Self, String> {
        if text.len() > TOKEN_BYTES_MAX {
            return Err(format!(
                "the token is longer than {TOKEN_BYTES_MAX} bytes; leave out some claims"
            ));
        }
        Ok(Self {
            text: text.into(),
            subject: subject.into(),
        })
    }

    pub(crate) fn text(&self) -> &str {
        &self.text
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(..)")
    }
}

/// Which files a device keeps.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FileLimit {
    /// Those that were used last, up to so many bytes, and all that no mailbox has. The default is
    /// 256 MiB.
    Bytes(u64),
    /// All. They are fetched without being read.
    All,
}

impl Default for FileLimit {
    fn default() -> Self {
        Self::Bytes(256 * 1024 * 1024)
    }
}

/// A STUN server (`stun:`), which tells a browser its public address, or a TURN server (`turn:`),
/// which relays data when no direct path exists.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct IceServer {
    /// The URLs of the server, such as `stun:stun.example.org:3478`.
    pub urls: Vec<String>,
    /// The user name, for `turn:` only.
    pub username: Option<String>,
    /// The password, for `turn:` only.
    pub credential: Option<String>,
}

impl Options {
    /// Returns the options for the store called `name`, without relays.
    pub fn new(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            ..Self::default()
        }
    }

    /// Returns the options for joining the store of an invitation, under the name given there.
    pub fn join(invitation: Invitation) -> Self {
        Self {
            invitation: Some(invitation.clone()),
            ..Self::new(invitation.name)
        }
    }

    /// Sets the member's secret.
    pub fn secret(mut self, secret: Secret) -> Self {
        self.secret = Some(secret);
        self
    }

    /// Sets the relays through which members find each other.
    pub fn relays(mut self, relays: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.relays = Some(relays.into_iter().map(Into::into).collect());
        self
    }

    /// Sets the STUN and TURN servers for direct connections.
    pub fn ice(mut self, servers: Option<Vec<IceServer>>) -> Self {
        self.ice = servers;
        self
    }

    /// Sets whether to take over the storage from another process that has it open.
    pub fn takes_over(mut self, takes_over: bool) -> Self {
        self.takes_over = takes_over;
        self
    }

    /// Sets how much memory values may use.
    pub fn cache(mut self, cache: Limits) -> Self {
        self.cache = cache;
        self
    }

    /// Sets the name that the member takes, unless it has one.
    pub fn member_name(mut self, name: Option<String>) -> Self {
        self.member_name = name;
        self
    }

    /// Continues as the author of an earlier opening, whose last event was `last`.
    pub fn resume_from(mut self, last: Option<Dot>) -> Self {
        self.resume_from = last;
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_has_up_to_8_kib() {
        let is_taken = |bytes| Token::new(&"x".repeat(bytes), "").is_ok();
        assert_eq!([8 * 1024, 8 * 1024 + 1].map(is_taken), [true, false]);
    }
}
