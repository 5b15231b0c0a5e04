//! The proof of the discovery secret. Two devices exchange it before they send anything about the
//! store.
//!
//! ```text
//! proof = HMAC-SHA-256 (RFC 2104) with the proof key of: "gossipstore 1 member",
//!         then for the proving end and for the verifying end:
//!         length of the peer id (2 bytes, big endian), peer id
//! ```
//!
//! The connection has authenticated both peer ids, by Noise, or by DTLS with fingerprints that were
//! exchanged over Noise. So nobody else can forward, replay or reflect a proof. Without the secret,
//! it looks like random bytes that differ for each pair of peers, so it names no store.

use core::fmt;

use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::Sha256;
use zeroize::Zeroizing;

const LABEL: &[u8] = b"gossipstore 1 member";

/// Shows one peer that another one has the discovery secret of a store.
pub type Proof = [u8; 32];

/// Creates the proofs for one store.
#[derive(Clone)]
pub struct Prover(Zeroizing<[u8; 32]>);

impl Prover {
    pub(super) fn new(key: Zeroizing<[u8; 32]>) -> Self {
        Self(key)
    }

    /// Returns the proof that the peer with the id `prover` sends to that with the id `verifier`.
    pub fn prove(&self, prover: &[u8], verifier: &[u8]) -> Proof {
        let mut mac = Hmac::<Sha256>::new_from_slice(&*self.0).expect("HMAC accepts keys of any length");
        mac.update(LABEL);
        for peer in [prover, verifier] {
            let length = u16::try_from(peer.len()).expect("peer ids have about 40 bytes");
            mac.update(&length.to_be_bytes());
            mac.update(peer);
        }
        mac.finalize().into_bytes().into()
    }
}

impl fmt::Debug for Prover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Prover(..)")
    }
}

#[cfg(test)]
mod tests {
    use crate::membership::Secret;

    #[test]
    fn a_proof_is_valid_for_one_store_and_one_direction_between_two_peers() {
        let prove =
            |secret, from: &[u8], to: &[u8]| Secret::new([secret; 32]).discovery("list").prover().prove(from, to);
        let proof = prove(1, b"ann", b"ben");
        assert_eq!(prove(1, b"ann", b"ben"), proof);
        assert_ne!(prove(2, b"ann", b"ben"), proof, "another store");
        assert_ne!(prove(1, b"ben", b"ann"), proof, "reflected to its sender");
        assert_ne!(prove(1, b"relay", b"ben"), proof, "forwarded by another peer");
        assert_ne!(prove(1, b"ann", b"relay"), proof, "forwarded to another peer");
        assert_ne!(prove(1, b"an", b"nben"), proof);
    }
}
