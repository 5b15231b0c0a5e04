//! The proof of the discovery secret, and of a member's key. Both ends of a connection exchange it
//! before they send anything about the store.
//!
//! ```text
//! challenge = 32 random bytes, drawn for this connection
//! proof     = HMAC-SHA-256 (RFC 2104) with the proof key of: "gossipstore 1 member",
//!             then for the proving end and for the verifying end:
//!             length of the peer id (2 bytes, big endian), peer id, challenge
//! ```
//!
//! The member also signs its proof, which binds its key to the connection. Three properties protect
//! the proof:
//!
//! * It covers the peer ids that the connection itself has authenticated (by Noise, or by DTLS with
//!   fingerprints that were exchanged over Noise). So a man in the middle cannot forward it.
//! * It covers both challenges, so it is valid for this connection only.
//! * It covers the two ends in a fixed order, so it cannot be reflected to its sender.

use core::fmt;

use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::Sha256;
use zeroize::Zeroizing;

/// The length of a challenge in random bytes.
pub const CHALLENGE_BYTES: usize = 32;

/// The length of a proof in bytes.
pub const PROOF_BYTES: usize = 32;

const LABEL: &[u8] = b"gossipstore 1 member";

/// One end of a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Side<'a> {
    /// The peer id of this end, as bytes.
    pub peer: &'a [u8],
    /// The challenge that this end has drawn for the connection.
    pub challenge: &'a [u8; CHALLENGE_BYTES],
}

/// Creates and verifies proofs of the discovery secret for one store.
#[derive(Clone)]
pub struct Prover(Zeroizing<[u8; 32]>);

impl Prover {
    pub(super) fn new(key: Zeroizing<[u8; 32]>) -> Self {
        Self(key)
    }

    /// Returns the proof that `prover` sends to `verifier`.
    pub fn prove(&self, prover: Side<'_>, verifier: Side<'_>) -> [u8; PROOF_BYTES] {
        self.mac(prover, verifier).finalize().into_bytes().into()
    }

    /// Whether `proof` shows `verifier` that `prover` has the discovery secret. Runs in constant
    /// time, so that the duration reveals nothing about the right proof.
    pub fn verify(&self, prover: Side<'_>, verifier: Side<'_>, proof: &[u8]) -> bool {
        self.mac(prover, verifier).verify_slice(proof).is_ok()
    }

    fn mac(&self, prover: Side<'_>, verifier: Side<'_>) -> Hmac<Sha256> {
        let mut mac = Hmac::<Sha256>::new_from_slice(&*self.0).expect("HMAC accepts keys of any length");
        mac.update(LABEL);
        for Side { peer, challenge } in [prover, verifier] {
            let length = u16::try_from(peer.len()).expect("peer ids have about 40 bytes");
            mac.update(&length.to_be_bytes());
            mac.update(peer);
            mac.update(challenge);
        }
        mac
    }
}

impl fmt::Debug for Prover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Prover(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::Secret;

    const ANN: Side<'_> = Side {
        peer: b"ann",
        challenge: &[1; 32],
    };
    const BEN: Side<'_> = Side {
        peer: b"ben",
        challenge: &[2; 32],
    };

    fn prover(secret: u8) -> Prover {
        Secret::new([secret; 32]).discovery().prover()
    }

    #[test]
    fn members_accept_each_others_proofs() {
        assert!(prover(1).verify(ANN, BEN, &prover(1).prove(ANN, BEN)));
        assert!(prover(1).verify(BEN, ANN, &prover(1).prove(BEN, ANN)));
    }

    #[test]
    fn a_proof_is_valid_for_one_store_one_direction_and_one_connection() {
        let proof = prover(1).prove(ANN, BEN);
        assert!(!prover(2).verify(ANN, BEN, &proof), "another store");
        assert!(!prover(1).verify(BEN, ANN, &proof), "reflected to its sender");
        let relay = Side { peer: b"relay", ..ANN };
        assert!(!prover(1).verify(relay, BEN, &proof), "forwarded by another peer");
        assert!(
            !prover(1).verify(ANN, Side { peer: b"relay", ..BEN }, &proof),
            "forwarded to another peer"
        );
        let again = Side {
            challenge: &[3; 32],
            ..BEN
        };
        assert!(!prover(1).verify(ANN, again, &proof), "replayed");
        for length in 0..PROOF_BYTES {
            assert!(
                !prover(1).verify(ANN, BEN, &proof[..length]),
                "truncated to {length} bytes"
            );
        }
    }
}
