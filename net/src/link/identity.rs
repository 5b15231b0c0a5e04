//! The frame IDENTITY, by which a member signs its peer id (core/PROTOCOL.md, section 10). The
//! connection has shown that the sender has the key of that peer id, which is new at each opening.
//!
//! ```text
//! IDENTITY  27, identity (16), signing key (32), signature (64)
//! ```

use gossipstore_core::{
    membership::{Credential, Identity, OperationId, PublicKey, Purpose, Signature},
    roster::Roster,
    wire::bytes::Reader,
};
use libp2p::PeerId;

/// The first byte of the frame. The replica's frames begin with other numbers.
const IDENTITY_TAG: u8 = 27;

pub(crate) fn encode(roster: &Roster, local: &PeerId) -> Vec<u8> {
    let Credential { identity, key } = roster.keys().credential();
    let signature = roster
        .keys()
        .pair
        .signing
        .sign(Purpose::Link, roster.log().owner(), &message(&identity, local));
    [&[IDENTITY_TAG][..], &identity.0, &key.0, &signature.0].concat()
}

pub(crate) fn is_identity(frame: &[u8]) -> bool {
    frame.first() == Some(&IDENTITY_TAG)
}

/// Returns `None` if the frame is malformed, or not signed for this peer.
pub(crate) fn verify(frame: &[u8], store: Identity, remote: &PeerId) -> Option<Credential> {
    let mut reader = Reader::new(frame.get(1..)?);
    let (identity, key) = (OperationId(reader.array().ok()?), PublicKey(reader.array().ok()?));
    let signature = Signature(reader.rest().try_into().ok()?);
    key.verify(Purpose::Link, store, &message(&identity, remote), &signature)
        .then_some(Credential { identity, key })
}

fn message(identity: &Identity, peer: &PeerId) -> Vec<u8> {
    [&identity.0[..], &peer.to_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use gossipstore_core::{
        membership::{Membership, Secret},
        time::Timestamp,
    };

    use super::*;

    #[test]
    fn is_valid_for_one_peer_in_one_store() {
        let roster = Roster::open(
            Membership::of_owner(Secret::new([1; 32])),
            &[],
            None,
            Timestamp::default(),
        )
        .unwrap();
        let (peer, store) = (PeerId::random(), roster.log().owner());
        let frame = encode(&roster, &peer);
        assert_eq!(verify(&frame, store, &peer), Some(roster.keys().credential()));
        assert_eq!(
            verify(&frame, store, &PeerId::random()),
            None,
            "replayed by another peer"
        );
        assert_eq!(verify(&frame, Identity::default(), &peer), None);
        for at in 1..frame.len() {
            let mut changed = frame.clone();
            changed[at] ^= 1;
            assert_eq!(
                [verify(&changed, store, &peer), verify(&frame[..at], store, &peer)],
                [None; 2]
            );
        }
    }
}
