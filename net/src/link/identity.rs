//! The frame IDENTITY, by which a member signs its peer id (core/PROTOCOL.md, section 10). The
//! connection has shown that the sender has the key of that peer id, which is new at each opening.

use gossipstore_core::{
    membership::{Credential, Identity, Purpose, Signature},
    roster::Roster,
    wire::Message,
};
use libp2p::PeerId;

pub(crate) fn encode(roster: &Roster, local: &PeerId) -> Vec<u8> {
    let credential = roster.keys().credential();
    let signature = roster.keys().pair.signing.sign(
        Purpose::Link,
        roster.log().store(),
        &message(&credential.identity, local),
    );
    Message::Identity(credential, signature).encode()
}

/// Returns whether the signature was made for this peer and this store.
pub(crate) fn is_valid(credential: &Credential, signature: &Signature, store: Identity, remote: &PeerId) -> bool {
    credential
        .key
        .verify(Purpose::Link, store, &message(&credential.identity, remote), signature)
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

    fn verify(frame: &[u8], store: Identity, remote: &PeerId) -> Option<Credential> {
        let Ok(Message::Identity(credential, signature)) = Message::parse(frame) else {
            return None;
        };
        is_valid(&credential, &signature, store, remote).then_some(credential)
    }

    #[test]
    fn is_valid_for_one_peer_in_one_store() {
        let roster = Roster::open(
            Membership::of_owner(Secret::new([1; 32]), "list"),
            &[],
            None,
            Timestamp::default(),
        )
        .unwrap();
        let (peer, store) = (PeerId::random(), roster.log().store());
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
