//! Keeps data away from peers of 9de12669, which misread rows and transactions (PROTOCOL.md,
//! "Peers of earlier releases").
//!
//! They state the same versions as peers of ddb4f455, which are welcome. But only those skip an
//! operation of an unknown kind. So the operations for an unproven peer begin with a *probe*, and
//! no peer can report roles before it has read such a message: until then it gets *masked* digests,
//! which never equal its own. A peer that masks its own digests needs no probe, and costs nothing.

use gossipstore_relay_protocol::members::LogDigest;

/// The bytes in place of the roles of a masked LOG: a mark, and the version of the handshake.
/// Earlier releases read them as "no roles".
pub(super) const MASKED: [u8; 2] = [0xff, 2];

/// An operation of the kind 255, with zeros as its signer, key, length and signature.
pub(crate) const PROBE: [u8; 114] = {
    let mut probe = [0; _];
    probe[0] = 255;
    probe
};

/// Masks digests, or unmasks them.
pub(super) fn invert(digests: [LogDigest; 2]) -> [LogDigest; 2] {
    digests.map(|digest| LogDigest(digest.0.map(|byte| !byte)))
}
