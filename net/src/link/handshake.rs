//! The handshake at the start of a link: both ends prove that they know the discovery secret before
//! any data of the store is sent. See section 6 of core/PROTOCOL.md.
//!
//! ```text
//! on each end's stream: its challenge, its proof once it has the other's challenge, then frames
//! ```

use gossipstore_core::membership::{CHALLENGE_BYTES, PROOF_BYTES, Prover, Side};
use libp2p::PeerId;
use rand::{RngExt as _, rngs::StdRng};

/// A random challenge, used for one connection only.
pub(crate) type Challenge = [u8; CHALLENGE_BYTES];

/// Random for each link at each end. It tells whether a new connection continues a link.
pub(crate) type LinkId = [u8; 8];

/// Returns a new challenge. It begins with the id of the link, which the proofs thereby cover.
pub(crate) fn challenge(link: LinkId, rng: &mut StdRng) -> Challenge {
    let mut challenge: Challenge = rng.random();
    challenge[..link.len()].copy_from_slice(&link);
    challenge
}

/// The state of a handshake at one end.
#[derive(Debug)]
pub(crate) struct Handshake {
    prover: Prover,
    local: Vec<u8>,
    remote: Vec<u8>,
    local_challenge: Challenge,
    remote_challenge: Option<Challenge>,
}

/// The next step after receiving a frame.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Step {
    /// Send this proof.
    Prove([u8; PROOF_BYTES]),
    /// The other end has authenticated as a member. Its link has this id.
    Authenticated(LinkId),
}

/// The other end does not know the discovery secret.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct NotAMember;

impl Handshake {
    pub(crate) fn new(prover: Prover, local: &PeerId, remote: &PeerId, local_challenge: Challenge) -> Self {
        Self {
            prover,
            local: local.to_bytes(),
            remote: remote.to_bytes(),
            local_challenge,
            remote_challenge: None,
        }
    }

    /// Returns the challenge, which has to be sent first.
    pub(crate) fn challenge(&self) -> &Challenge {
        &self.local_challenge
    }

    /// Processes the next frame of the other end: first its challenge, then its proof.
    pub(crate) fn receive(&mut self, frame: &[u8]) -> Result<Step, NotAMember> {
        let local = Side {
            peer: &self.local,
            challenge: &self.local_challenge,
        };
        match &self.remote_challenge {
            None => {
                let remote_challenge = Challenge::try_from(frame).map_err(|_| NotAMember)?;
                let remote = Side {
                    peer: &self.remote,
                    challenge: &remote_challenge,
                };
                let proof = self.prover.prove(local, remote);
                self.remote_challenge = Some(remote_challenge);
                Ok(Step::Prove(proof))
            }
            Some(remote_challenge) => {
                let remote = Side {
                    peer: &self.remote,
                    challenge: remote_challenge,
                };
                let is_member = self.prover.verify(remote, local, frame);
                let link = remote_challenge.first_chunk().filter(|_| is_member);
                link.copied().map(Step::Authenticated).ok_or(NotAMember)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use gossipstore_core::membership::Secret;

    use super::*;

    /// Returns the two ends of a handshake with these secrets.
    fn pair(secrets: [u8; 2]) -> [Handshake; 2] {
        let [ann, ben] = [(); 2].map(|()| PeerId::random());
        let [of_ann, of_ben] = secrets.map(|secret| Secret::new([secret; 32]).discovery().prover());
        [
            Handshake::new(of_ann, &ann, &ben, [1; 32]),
            Handshake::new(of_ben, &ben, &ann, [2; 32]),
        ]
    }

    fn prove(handshake: &mut Handshake, challenge: &Challenge) -> [u8; PROOF_BYTES] {
        match handshake.receive(challenge) {
            Ok(Step::Prove(proof)) => proof,
            other => panic!("a challenge must be answered by a proof, not by {other:?}"),
        }
    }

    #[test]
    fn authenticates_members_of_the_same_store_only() {
        for (secrets, expected) in [
            ([1, 1], [2, 1].map(|id| Ok(Step::Authenticated([id; 8])))),
            ([1, 2], [Err(NotAMember); 2]),
        ] {
            let [mut ann, mut ben] = pair(secrets);
            let challenges = [*ann.challenge(), *ben.challenge()];
            let of_ann = prove(&mut ann, &challenges[1]);
            let of_ben = prove(&mut ben, &challenges[0]);
            assert_eq!([ann.receive(&of_ben), ben.receive(&of_ann)], expected);
        }
    }

    #[test]
    fn rejects_a_reflected_proof() {
        let [mut ann, _] = pair([1, 1]);
        let challenge = *ann.challenge();
        let proof = prove(&mut ann, &challenge);
        assert_eq!(ann.receive(&proof), Err(NotAMember));
    }

    #[test]
    fn rejects_a_challenge_or_proof_of_the_wrong_length() {
        for length in [0, 31, 33] {
            let [mut ann, _] = pair([1, 1]);
            assert_eq!(ann.receive(&vec![3; length]), Err(NotAMember));
            prove(&mut ann, &[2; 32]);
            assert_eq!(ann.receive(&vec![3; length]), Err(NotAMember));
        }
    }
}
