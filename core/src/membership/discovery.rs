//! The discovery secret, which every invitation carries, and the keys derived from it.
//!
//! It lets a device find members and mailboxes, and read the membership log. It gives no right to
//! any data, so it stays the same when a member is removed.

use alloc::{format, string::String, vec::Vec};
use core::fmt;

use chacha20poly1305::{ChaCha20Poly1305, KeyInit as _, aead::Aead as _};
use gossipstore_relay_protocol::mailbox::AccessKey;
use zeroize::{Zeroize, ZeroizeOnDrop, Zeroizing};

use super::{Identity, Prover, secret::derive};

/// Seconds in a day. The store's namespace at relays changes every day.
const DAY: u64 = 24 * 60 * 60;

/// The secret that all members of a store share. Its memory is overwritten when it is dropped.
#[derive(Clone, PartialEq, Eq, Zeroize, ZeroizeOnDrop)]
pub struct DiscoverySecret(pub(super) [u8; 32]);

impl DiscoverySecret {
    /// Returns the key for the proofs that open a channel.
    pub fn prover(&self) -> Prover {
        Prover::new(self.derive("proof"))
    }

    /// Returns the names under which members find each other.
    pub fn namespace_key(&self) -> NamespaceKey {
        NamespaceKey(self.derive("topic"))
    }

    /// Returns the key that names the store's mailbox at the relay with this peer id. Each relay
    /// gets another one, so that it cannot replay requests at other relays.
    pub fn mailbox_access(&self, relay: &[u8]) -> AccessKey {
        AccessKey(derive(&self.0, &[b"gossipstore 1 mailbox at ", relay].concat()))
    }

    /// Encrypts the name of a member. The nonce is a keyed hash of member and name, so different
    /// names never share one.
    pub fn seal_name(&self, member: &Identity, name: &str) -> Vec<u8> {
        let nonce: [u8; 12] = derive(&*self.derive("name nonce"), &[&member.0[..], name.as_bytes()].concat());
        let sealed = self.name_cipher().encrypt(&nonce.into(), name.as_bytes());
        [&nonce[..], &sealed.expect("a name is far below the cipher's limit")].concat()
    }

    /// Decrypts a name. `None` if a modified client has written something else.
    pub fn open_name(&self, sealed: &[u8]) -> Option<String> {
        let (nonce, sealed) = sealed.split_first_chunk::<12>()?;
        String::from_utf8(self.name_cipher().decrypt(nonce.into(), sealed).ok()?).ok()
    }

    fn name_cipher(&self) -> ChaCha20Poly1305 {
        ChaCha20Poly1305::new((&*self.derive("name")).into())
    }

    fn derive(&self, purpose: &str) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(derive(&self.0, format!("gossipstore 1 {purpose}").as_bytes()))
    }
}

impl fmt::Debug for DiscoverySecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DiscoverySecret(..)")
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_change_daily() {
        let key = DiscoverySecret([7; 32]).namespace_key();
        let midnight = 20_000 * DAY;
        let today = key.namespace_at(midnight);
        assert_eq!(key.namespace_at(midnight + DAY - 1), today);
        assert_ne!(key.namespace_at(midnight - 1), today);
        assert_ne!(key.namespace_at(midnight + DAY), today);
        assert_ne!(DiscoverySecret([8; 32]).namespace_key().namespace_at(midnight), today);
        assert_eq!(today.len(), "gossipstore/1/".len() + 32);
    }

    #[test]
    fn debug_output_does_not_reveal_secrets() {
        let secret = DiscoverySecret([0xab; 32]);
        for printed in [
            format!("{secret:?}"),
            format!("{:?}", secret.namespace_key()),
            format!("{:?}", secret.prover()),
        ] {
            assert!(!printed.contains("ab") && !printed.contains("171"), "{printed}");
        }
    }
}
