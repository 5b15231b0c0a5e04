//! The secrets with which the root of an account acts in one store. No device stores them.

use alloc::{string::String, vec::Vec};

use base64ct::{Base64UrlUnpadded, Encoding as _};

use super::{
    PublicKey, Secret,
    keys::{device_seed, identity_key},
    secret::derive,
};
use crate::wire::bytes::Reader;

/// Signs a rekey or a handover for a member of an account.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Authority {
    /// The member's seed.
    pub(crate) member: Secret,
    /// The seed of the member of the account's own store.
    pub(crate) account: Secret,
    /// The generation to which a lock-out moves the member.
    pub generation: u64,
}

impl Authority {
    /// Encodes it as text, for the tab that has the store open.
    pub fn to_text(&self) -> String {
        let generation = self.generation.to_be_bytes();
        Base64UrlUnpadded::encode_string(&[&self.member.bytes()[..], self.account.bytes(), &generation].concat())
    }

    /// Reads the result of [`Self::to_text`].
    pub fn from_text(text: &str) -> Option<Self> {
        let bytes: Vec<u8> = Base64UrlUnpadded::decode_vec(text).ok()?;
        let mut reader = Reader::new(&bytes);
        Some(Self {
            member: Secret::new(reader.array().ok()?),
            account: Secret::new(reader.array().ok()?),
            generation: u64::from_be_bytes(reader.array().ok()?),
        })
    }

    /// Returns the member's device seed in a generation of the account.
    pub(crate) fn device_seed(&self, generation: u64) -> Secret {
        let of_account = device_seed(&self.account, generation);
        if self.member == self.account {
            of_account
        } else {
            store_seed(&of_account, identity_key(&self.member).public())
        }
    }
}

/// Derives a member's device seed from that of its account. So a device that has the account's
/// present seed has the present keys of all its stores.
pub(crate) fn store_seed(account: &Secret, identity_key: PublicKey) -> Secret {
    let info = [b"gossipstore 1 store device", &identity_key.0[..]].concat();
    Secret::new(derive(account.bytes(), &info))
}
