//! Notes: bytes that the devices of one generation of an account have sealed.
//!
//! ```text
//! note = generation (8), nonce (16), sealed contents
//! ```
//!
//! The nonce is a keyed hash of the contents, so two devices that write the same note write the
//! same bytes. A note without contents marks its generation as used.

use alloc::vec::Vec;

use zeroize::Zeroizing;

use crate::{
    membership::{Keys, Secret, secret::derive},
    pack::PackCipher,
};

/// An authentic note, decrypted.
#[derive(Clone, PartialEq, Eq)]
pub struct Note {
    /// The generation whose seed has sealed it.
    pub generation: u64,
    pub(super) contents: Zeroizing<Vec<u8>>,
}

impl Note {
    /// Returns the sealed note that marks the present generation of an account's keys.
    pub fn sentinel(account: &Keys) -> Vec<u8> {
        seal(&[], account)
    }

    /// Decrypts a note. `None` if it is forged, or if the keys lack its generation.
    pub fn open(sealed: &[u8], account: &Keys) -> Option<Self> {
        let (generation, rest) = sealed.split_first_chunk()?;
        let (nonce, sealed) = rest.split_first_chunk::<16>()?;
        let generation = u64::from_be_bytes(*generation);
        let contents = cipher(&account.device_seed(generation)?, nonce).open(0, sealed)?.into();
        Some(Self { generation, contents })
    }
}

impl core::fmt::Debug for Note {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Note(..)")
    }
}

pub(super) fn seal(contents: &[u8], account: &Keys) -> Vec<u8> {
    let seed = account.present_seed();
    let nonce: [u8; 16] = derive(seed.bytes(), &[b"gossipstore 1 note nonce", contents].concat());
    let sealed = cipher(&seed, &nonce).seal(0, contents.into());
    [&account.generation().to_be_bytes()[..], &nonce, &sealed].concat()
}

fn cipher(seed: &Secret, nonce: &[u8]) -> PackCipher {
    PackCipher::new(&Zeroizing::new(derive(seed.bytes(), b"gossipstore 1 note key")), nonce)
}
