//! Encrypts packs with ChaCha20-Poly1305. Each pack has its own key, and each chunk its own nonce.

use alloc::vec::Vec;
use core::fmt;

use chacha20poly1305::{AeadInOut as _, ChaCha20Poly1305, KeyInit as _};

/// The key of a pack, or of its header.
#[derive(Clone)]
pub(crate) struct PackCipher(ChaCha20Poly1305);

impl PackCipher {
    /// Derives the key for a context, which must not be used for other texts.
    pub(crate) fn new(pack_key: &[u8; 32], context: &[u8]) -> Self {
        Self(ChaCha20Poly1305::new(
            blake3::keyed_hash(pack_key, context).as_bytes().into(),
        ))
    }

    pub(crate) fn seal(&self, number: u64, mut plaintext: Vec<u8>) -> Vec<u8> {
        let sealed = self.0.encrypt_in_place(&nonce(number).into(), b"", &mut plaintext);
        sealed.expect("a chunk is much shorter than the cipher's limit of 256 GiB");
        plaintext
    }

    pub(crate) fn open(&self, number: u64, sealed: &[u8]) -> Option<Vec<u8>> {
        let mut plaintext = Vec::from(sealed);
        let opened = self.0.decrypt_in_place(&nonce(number).into(), b"", &mut plaintext);
        opened.ok().map(|()| plaintext)
    }
}

impl fmt::Debug for PackCipher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PackCipher(..)")
    }
}

fn nonce(number: u64) -> [u8; 12] {
    let mut nonce = [0; 12];
    nonce[..8].copy_from_slice(&number.to_le_bytes());
    nonce
}
