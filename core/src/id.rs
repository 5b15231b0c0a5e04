//! Identifiers of stores, authors, events, transactions, values and tabs.
//!
//! An identifier is a plain value that can be compared, ordered and encoded. The relations between
//! events (which one supersedes which) belong to [`causality`](crate::causality).

use core::{fmt, str::FromStr};

use base64ct::{Base64UrlUnpadded, Encoding as _};

use gossipstore_relay_protocol::{members::Identity, order_by_bytes};

/// The id under which a replica writes: 8 random bytes, drawn at the first write after each
/// opening and each time that it goes offline, and the [`MemberId`]. It is never read back from
/// disk, so that no dot is used twice after a crash that lost writes.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct AuthorId(pub [u8; 16]);

order_by_bytes!(AuthorId);

impl AuthorId {
    /// Returns the member that writes under this id.
    pub fn member(&self) -> MemberId {
        let [.., a, b, c, d, e, f, g, h] = self.0;
        MemberId([a, b, c, d, e, f, g, h])
    }

    /// Returns this id with another member in it.
    pub(crate) fn with_member(mut self, member: MemberId) -> Self {
        self.0[8..].copy_from_slice(&member.0);
        self
    }
}

impl fmt::Debug for AuthorId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_hex(f, &self.0[..4])
    }
}

impl fmt::Display for AuthorId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_hex(f, &self.0)
    }
}

/// The id of a member: the first 8 bytes of its identity in the membership log. All its author ids
/// end with it, so that writes can be attributed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct MemberId(pub [u8; 8]);

impl MemberId {
    /// Returns the id of the member with this identity.
    pub fn of(identity: &Identity) -> Self {
        Self(core::array::from_fn(|at| identity.0[at]))
    }

    /// Reads the written form.
    pub fn parse(text: &str) -> Option<Self> {
        Base64UrlUnpadded::decode_vec(text).ok()?.try_into().ok().map(Self)
    }
}

impl fmt::Display for MemberId {
    /// Writes the id in 11 characters that need no escaping in keys and URLs.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Base64UrlUnpadded::encode_string(&self.0))
    }
}

/// The identifier of one event: the `n`th event of its author. Numbers start at 1 and have no gaps.
/// The default value identifies no event.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Dot {
    /// The author of the event.
    pub author: AuthorId,
    /// The number of the event among the author's events, counted from 1.
    pub n: u64,
}

impl Dot {
    /// Returns the dot of the `n`th event of `author`.
    pub const fn new(author: AuthorId, n: u64) -> Self {
        Self { author, n }
    }
}

impl fmt::Display for Dot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.author, self.n)
    }
}

/// The error for text that is not a dot in its written form, `author.n`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ParseDotError;

impl FromStr for Dot {
    type Err = ParseDotError;

    fn from_str(text: &str) -> Result<Self, ParseDotError> {
        let (author, n) = text.split_once('.').ok_or(ParseDotError)?;
        let number = u128::from_str_radix(author, 16).ok().filter(|_| author.len() == 32);
        Ok(Self {
            author: AuthorId(number.ok_or(ParseDotError)?.to_be_bytes()),
            n: n.parse().map_err(|_| ParseDotError)?,
        })
    }
}

impl fmt::Debug for Dot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.author, f)?;
        write!(f, ".{}", self.n)
    }
}

/// The identifier of a store or of a storage. Members compare store ids before they exchange
/// anything about the contents.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StoreId(pub [u8; 16]);

impl StoreId {
    /// Derives the id from a name.
    pub fn from_name(name: &str) -> Self {
        Self(truncate(blake3::derive_key("gossipstore 1 store id", name.as_bytes())))
    }
}

impl fmt::Display for StoreId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_hex(f, &self.0)
    }
}

impl fmt::Debug for StoreId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_hex(f, &self.0[..4])
    }
}

/// The digest of a version vector: half a BLAKE3 hash. Equal digests mean equal vectors.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Digest(pub [u8; 16]);

impl Digest {
    /// Takes the first half of a finished hash.
    pub(crate) fn of(hash: &blake3::Hash) -> Self {
        Self(truncate(*hash.as_bytes()))
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_hex(f, &self.0[..4])
    }
}

/// The hash of a transaction: half a BLAKE3 hash. It covers the transaction and everything that it
/// depends on (PROTOCOL.md, "Forks").
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct TxnHash(pub [u8; 16]);

order_by_bytes!(TxnHash);

impl TxnHash {
    /// Takes the first half of a finished hash.
    pub(crate) fn of(hash: &blake3::Hash) -> Self {
        Self(truncate(*hash.as_bytes()))
    }
}

impl fmt::Debug for TxnHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_hex(f, &self.0[..4])
    }
}

impl fmt::Display for TxnHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_hex(f, &self.0)
    }
}

/// The BLAKE3 hash of a value's bytes.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct ContentHash(pub [u8; 32]);

order_by_bytes!(ContentHash);

impl ContentHash {
    /// Hashes the bytes of a value.
    pub fn of(value: &[u8]) -> Self {
        Self(*blake3::hash(value).as_bytes())
    }
}

impl fmt::Debug for ContentHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_hex(f, &self.0[..4])
    }
}

/// The identifier of an open tab in the presence list: a number drawn at random when the tab opens
/// its store.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct PresenceId(pub u64);

impl fmt::Display for PresenceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// The error for text that is not a presence id in its written form, 16 lower-case hexadecimal
/// digits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ParsePresenceIdError;

impl FromStr for PresenceId {
    type Err = ParsePresenceIdError;

    fn from_str(text: &str) -> Result<Self, ParsePresenceIdError> {
        let number = u64::from_str_radix(text, 16).map_err(|_| ParsePresenceIdError)?;
        // Accept the one form that `Display` writes: `from_str_radix` also takes a sign and other
        // lengths.
        let is_canonical = text.len() == 16 && !text.contains(|c: char| c == '+' || c.is_ascii_uppercase());
        is_canonical.then_some(Self(number)).ok_or(ParsePresenceIdError)
    }
}

/// The identifier of one opening of a replica, among those that publish the presence of their tabs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct PresenceHost(pub u64);

impl PresenceHost {
    /// Derives the identifier from the seed of this opening. All other randomness comes from the
    /// same seed, and the identifier reveals nothing about it.
    pub fn of(seed: &[u8; 32]) -> Self {
        let [a, b, c, d, e, f, g, h, ..] = blake3::derive_key("gossipstore 1 home", seed);
        Self(u64::from_le_bytes([a, b, c, d, e, f, g, h]))
    }
}

/// A connected peer: a number that the driver chose for one connection. A peer that reconnects may
/// get another number, so nothing durable depends on it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Peer(pub u64);

/// Truncates a hash to 128 bits. That is enough for identifiers that nobody gains from colliding,
/// and for digests of version vectors.
fn truncate(hash: [u8; 32]) -> [u8; 16] {
    let mut truncated = [0; 16];
    truncated.copy_from_slice(&hash[..16]);
    truncated
}

fn write_hex(f: &mut fmt::Formatter<'_>, bytes: &[u8]) -> fmt::Result {
    bytes.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;

    use super::*;

    #[test]
    fn parses_a_presence_id_in_its_written_form_only() {
        let id = PresenceId(0xab);
        assert_eq!(
            (id.to_string().as_str(), id.to_string().parse()),
            ("00000000000000ab", Ok(id))
        );
        for text in ["", "ab", "+0000000000000ab", "00000000000000ag", "000000000000000ab"] {
            assert_eq!(text.parse::<PresenceId>(), Err(ParsePresenceIdError), "{text}");
        }
    }

    #[test]
    fn parses_a_dot_in_its_written_form_only() {
        let dot = Dot::new(AuthorId(*b"\x00\x01 sixteenbytes!"), u64::MAX);
        assert_eq!(dot.to_string().parse(), Ok(dot));
        for text in [
            "",
            "1.1",
            "00.1",
            "x",
            "0001207369787465656e206279746573.",
            "+001207369787465656e20627974657.1",
        ] {
            assert_eq!(text.parse::<Dot>(), Err(ParseDotError), "{text}");
        }
    }
}
