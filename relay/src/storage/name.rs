//! The names of mailboxes and objects in a storage.

use std::{fmt, io};

use gossipstore_relay_protocol::{mailbox::AccessKey, members::Identity};

/// The name of a mailbox; see [`AccessKey::mailbox_name`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Name(blake3::Hash);

/// The name of an object in its mailbox.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct ObjectId(pub(crate) [u8; 16]);

impl Name {
    pub(crate) fn of(key: &AccessKey, store: Identity) -> Self {
        Self(key.mailbox_name(store))
    }

    /// Parses 64 hexadecimal digits.
    pub(crate) fn from_hex(hex: &str) -> Option<Self> {
        blake3::Hash::from_hex(hex).ok().map(Self)
    }

    #[cfg(feature = "cluster")]
    pub(crate) fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes.into())
    }

    pub(crate) fn as_bytes(&self) -> &[u8; 32] {
        self.0.as_bytes()
    }

    /// Returns the two segments of the mailbox's path. 256 outer folders keep each folder small
    /// enough for all file systems.
    pub(crate) fn segments(&self) -> [String; 2] {
        let hex = self.0.to_hex();
        [hex[..2].into(), hex[2..].into()]
    }

    /// Reverses [`Self::segments`], for the outer folder of this byte.
    pub(super) fn parse(first_byte: u8, inner: &str) -> Option<Self> {
        let hex = format!("{first_byte:02x}{inner}");
        let hash = blake3::Hash::from_hex(&hex).ok()?;
        (hash.to_hex().as_str() == hex).then_some(Self(hash))
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.segments().join("/"))
    }
}

impl ObjectId {
    pub(super) fn random() -> io::Result<Self> {
        let mut id = [0; 16];
        getrandom::fill(&mut id).map_err(io::Error::other)?;
        Ok(Self(id))
    }

    /// Reverses `to_string`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let id = Self(u128::from_str_radix(text, 16).ok()?.to_be_bytes());
        (id.to_string() == text).then_some(id)
    }
}

impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_round_trip_and_lack_the_key() {
        let name = Name::of(&AccessKey([7; 32]), Identity::default());
        let ([_, inner], first_byte) = (name.segments(), name.as_bytes()[0]);
        assert_eq!(Name::parse(first_byte, &inner), Some(name));
        assert!(!name.to_string().contains("0707"));
        for other in [&inner[1..], &inner.to_uppercase(), "", "lock"] {
            assert_eq!(Name::parse(first_byte, other), None, "{other}");
        }
        let id = ObjectId([1; 16]).to_string();
        assert_eq!(
            [&id, &id[1..], "index"].map(ObjectId::parse),
            [Some(ObjectId([1; 16])), None, None]
        );
    }
}
