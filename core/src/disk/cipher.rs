//! Encrypts records at rest with XChaCha20-Poly1305.
//!
//! ```text
//! sealed record = nonce (24), ciphertext, tag (16)
//! ```

use alloc::vec::Vec;
use core::fmt;

use chacha20poly1305::{AeadInOut as _, KeyInit as _, XChaCha20Poly1305};

use crate::membership::{Secret, secret::derive};

/// The first byte of the keys of pages. Only these contain keys of the application.
pub const PAGE_KIND: u8 = 3;

const NONCE_BYTES: usize = 24;
const TAG_BYTES: usize = 16;

/// The key of the records of one store.
#[derive(Clone)]
pub struct RecordCipher(XChaCha20Poly1305);

impl RecordCipher {
    /// Derives the key for a store from that of the device.
    pub fn new(device: &Secret, store: &str) -> Self {
        let key = Secret::new(derive(
            device.bytes(),
            &[b"gossipstore 1 records", store.as_bytes()].concat(),
        ));
        Self(XChaCha20Poly1305::new(key.bytes().into()))
    }

    /// Encrypts the concatenated parts, bound to the key of their record. `nonce` must be random.
    pub fn seal(&self, key: &[u8], parts: &[&[u8]], nonce: [u8; NONCE_BYTES]) -> Vec<u8> {
        let length: usize = parts.iter().map(|part| part.len()).sum();
        let mut record = Vec::with_capacity(NONCE_BYTES + length + TAG_BYTES);
        record.extend(nonce);
        parts.iter().for_each(|part| record.extend_from_slice(part));
        let tag = self
            .0
            .encrypt_inout_detached(&nonce.into(), key, (&mut record[NONCE_BYTES..]).into());
        record.extend(tag.expect("a record is much shorter than the cipher's limit of 256 GiB"));
        record
    }

    /// Decrypts a record. `None` if it is damaged, or belongs under another key.
    pub fn open(&self, key: &[u8], mut record: Vec<u8>) -> Option<Vec<u8>> {
        let (nonce, rest) = record.split_first_chunk_mut::<NONCE_BYTES>()?;
        let (text, tag) = rest.split_last_chunk_mut::<TAG_BYTES>()?;
        self.0
            .decrypt_inout_detached((&*nonce).into(), key, text.into(), (&*tag).into())
            .ok()?;
        record.truncate(record.len() - TAG_BYTES);
        record.drain(..NONCE_BYTES);
        Some(record)
    }
}

impl fmt::Debug for RecordCipher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RecordCipher(..)")
    }
}
