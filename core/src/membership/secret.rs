//! The secret of a member, and the keys derived from it.
//!
//! The secret itself encrypts and proves nothing. Each purpose has its own key, derived by HKDF
//! with SHA-256 (RFC 5869) with an `info` that names the purpose. So a leaked key reveals neither
//! the secret nor another key.

use core::fmt;

use hkdf::Hkdf;
use sha2::Sha256;
use zeroize::{Zeroize, ZeroizeOnDrop};

use super::DiscoverySecret;

/// The length of a secret in bytes, which is also the strength of all derived keys.
pub const SECRET_BYTES: usize = 32;

/// The secret of a member. All devices that have it are that member. Its memory is overwritten when
/// it is dropped.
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

    /// Returns the bytes, to store them.
    pub const fn bytes(&self) -> &[u8; SECRET_BYTES] {
        &self.0
    }

    /// Returns the discovery secret of the store that this secret creates under a name.
    pub fn discovery(&self, name: &str) -> DiscoverySecret {
        DiscoverySecret(derive(&self.0, &[b"gossipstore 1 discovery", name.as_bytes()].concat()))
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

pub(crate) fn derive<const N: usize>(key: &[u8], info: &[u8]) -> [u8; N] {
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
}
