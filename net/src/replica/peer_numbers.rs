//! Peer numbers: the numbers by which the replica identifies its peers.

use std::collections::HashMap;

use gossipstore_core::id::Peer;
use libp2p::PeerId;

/// How many members are remembered. Forgetting one costs only time: its next session is longer.
const MEMBERS_MAX: usize = 1_024;

/// Gives a returning member the same number again. The replica stores under this number the version
/// vector that the two agreed on, which makes the next session short.
#[derive(Debug, Default)]
pub(super) struct PeerNumbers {
    next: u64,
    members: HashMap<PeerId, Peer>,
}

impl PeerNumbers {
    pub(super) fn get_or_assign(&mut self, member: &PeerId) -> Peer {
        if let Some(peer) = self.members.get(member) {
            return *peer;
        }
        if self.members.len() >= MEMBERS_MAX {
            self.members.clear();
        }
        let peer = Peer(self.next);
        self.next += 1;
        self.members.insert(*member, peer);
        peer
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_returning_member_keeps_its_number() {
        let mut numbers = PeerNumbers::default();
        let first = PeerId::random();
        let number = numbers.get_or_assign(&first);
        assert_eq!(numbers.get_or_assign(&first), number);
        let mut others: Vec<_> = (0..2 * MEMBERS_MAX)
            .map(|_| numbers.get_or_assign(&PeerId::random()))
            .collect();
        assert!(!others.contains(&number));
        others.dedup();
        assert_eq!(others.len(), 2 * MEMBERS_MAX);

        let again = numbers.get_or_assign(&first);
        assert_ne!(again, number, "the member was forgotten");
    }
}
