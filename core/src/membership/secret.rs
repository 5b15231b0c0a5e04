//! The store secret and the keys derived from it.
//!
//! The secret itself encrypts and proves nothing. Each purpose has its own key, derived by HKDF
//! with SHA-256 (RFC 5869) with an `info` that names the purpose. So a leaked key reveals neither
//! the secret nor another key.

use alloc::{format, string::String};
use core::fmt;

use hkdf::Hkdf;
use sha2::Sha256;
use zeroize::{Zeroize, ZeroizeOnDrop, Zeroizing};

use super::Prover;
use crate::{
    id::StoreId,
    mailbox::{AccessKey, Locator},
};

/// The length of the secret in bytes, which is also the strength of all derived keys.
pub const SECRET_BYTES: usize = 32;

/// Seconds in a day. The store's namespace at relays changes every day.
const DAY: u64 = 24 * 60 * 60;

/// The store secret. Every holder is a member. It leaves a device only in an invitation, and its
/// memory is overwritten when it is dropped.
#[derive(Clone, PartialEq, Eq, Zeroize, ZeroizeOnDrop)]
pub struct Secret([u8; SECRET_BYTES]);

impl Secret {
    /// Returns a secret of these bytes, which must be random.
    pub const fn new(bytes: [u8; SECRET_BYTES]) -> Self {
        Self(bytes)
    }

    /// Derives a secret from a name. Anyone who knows the name can derive it too, so use it only in
    /// tests and simulations.
    pub fn from_name(name: &str) -> Self {
        Self(derive(name.as_bytes(), b"gossipstore 1 public"))
    }

    /// Returns the bytes, to store them or put them into an invitation.
    pub const fn bytes(&self) -> &[u8; SECRET_BYTES] {
        &self.0
    }

    /// Returns the store's id, by which members identify the store. The name may differ on each
    /// device.
    pub fn store(&self) -> StoreId {
        StoreId(derive(&self.0[..], b"gossipstore 1 store"))
    }

    /// Returns the key for proofs of membership.
    pub fn prover(&self) -> Prover {
        Prover::new(self.derive("proof"))
    }

    /// Returns the names under which members find each other.
    pub fn namespace_key(&self) -> NamespaceKey {
        NamespaceKey(self.derive("topic"))
    }

    /// Returns the key that encrypts the store's copies at relays.
    pub fn mailbox_key(&self) -> Zeroizing<[u8; 32]> {
        self.derive("mailbox")
    }

    /// Returns the key that opens the store's mailbox at the relay with this peer id. Each relay
    /// gets another one, so that it cannot use the mailboxes at other relays.
    pub fn mailbox_access(&self, relay: &[u8]) -> AccessKey {
        let info = [b"gossipstore 1 mailbox at ", relay].concat();
        AccessKey(derive(&self.0[..], &info))
    }

    /// Returns the name of the store in a cluster of relays.
    pub fn locator(&self) -> Locator {
        Locator(*self.derive("locator"))
    }

    fn derive(&self, purpose: &str) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(derive(&self.0[..], format!("gossipstore 1 {purpose}").as_bytes()))
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

/// Derives the namespaces under which the members of a store find each other at a relay. Each is
/// valid for one day. Without the secret, nobody can tell that two of them belong to the same
/// store.
#[derive(Clone)]
pub struct NamespaceKey(Zeroizing<[u8; 32]>);

impl NamespaceKey {
    /// Returns the name for the day that contains `time`, in seconds since 1970 (UTC).
    pub fn namespace_at(&self, time: u64) -> String {
        let day = time / DAY;
        let name: [u8; 16] = derive(&self.0[..], &day.to_be_bytes());
        name.iter()
            .fold(String::from("gossipstore/1/"), |name, byte| format!("{name}{byte:02x}"))
    }
}

impl fmt::Debug for NamespaceKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NamespaceKey(..)")
    }
}

fn derive<const N: usize>(key: &[u8], info: &[u8]) -> [u8; N] {
    let mut derived = [0; N];
    Hkdf::<Sha256>::new(None, key)
        .expand(info, &mut derived)
        .expect("HKDF with SHA-256 yields up to 8,160 bytes");
    derived
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 5869, test case 3: no salt, no info.
    #[test]
    fn key_derivation_matches_rfc_5869() {
        let mut derived = [0; 42];
        Hkdf::<Sha256>::new(None, &[0x0b; 22])
            .expand(b"", &mut derived)
            .unwrap();
        let expected = [
            0x8d, 0xa4, 0xe7, 0x75, 0xa5, 0x63, 0xc1, 0x8f, 0x71, 0x5f, 0x80, 0x2a, 0x06, 0x3c, 0x5a, 0x31, 0xb8, 0xa1,
            0x1f, 0x5c, 0x5e, 0xe1, 0x87, 0x9e, 0xc3, 0x45, 0x4e, 0x5f, 0x3c, 0x73, 0x8d, 0x2d, 0x9d, 0x20, 0x13, 0x95,
            0xfa, 0xa4, 0xb6, 0x1a, 0x96, 0xc8,
        ];
        assert_eq!(derived, expected);
    }

    #[test]
    fn names_change_daily() {
        let key = Secret::new([7; 32]).namespace_key();
        let midnight = 20_000 * DAY;
        let today = key.namespace_at(midnight);
        assert_eq!(key.namespace_at(midnight + DAY - 1), today);
        assert_ne!(key.namespace_at(midnight - 1), today);
        assert_ne!(key.namespace_at(midnight + DAY), today);
        assert_ne!(Secret::new([8; 32]).namespace_key().namespace_at(midnight), today);
        assert_eq!(today.len(), "gossipstore/1/".len() + 32);
    }

    #[test]
    fn debug_output_does_not_reveal_secrets() {
        let secret = Secret::new([0xab; 32]);
        for printed in [
            format!("{secret:?}"),
            format!("{:?}", secret.namespace_key()),
            format!("{:?}", secret.prover()),
        ] {
            assert!(!printed.contains("ab") && !printed.contains("171"), "{printed}");
        }
    }
}
