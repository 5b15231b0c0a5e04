//! Gossip: how a message reaches all members (core/PROTOCOL.md, section 2).
//!
//! The author sends a message to every linked member. Each of them forwards a new message to
//! others. In small groups, where everybody is linked to everybody, nobody forwards anything: the
//! message names the group that its author has reached.
//!
//! Messages may be lost. The replica finds out by comparing digests, and a session brings the
//! missing writes.

use std::{collections::HashSet, mem};

use gossipstore_core::{id::Peer, ordered::OrderedSet, roster::Envelope};
use libp2p::PeerId;
use rand::{Rng, seq::IteratorRandom as _};

/// The number of links to which a member forwards a message that was new to it. Most members have 6
/// to 12 links. With 5 instead of 8, one of 84 messages missed somebody in a group of 12 tabs.
const FANOUT: usize = 8;

/// The number of messages that are remembered at least, to recognise copies of them. A tab that
/// writes as fast as it can takes some seconds for so many.
const SEEN_CACHE_MIN: usize = 32 * 1024;

/// The length of a [`Group`] in front of each message, in bytes.
const GROUP_BYTES: usize = 8;

/// Identifies a member and all members that it is linked to: the last 8 bytes of their peer ids,
/// combined by XOR.
type Group = u64;

/// Decides where messages go.
#[derive(Debug)]
pub(crate) struct Gossip {
    /// This member alone, and with its links.
    local: Group,
    group: Group,
    seen: SeenCache,
    /// The peers that have forwarded messages which were known here. They receive messages from
    /// others, too. All other peers may depend on this member alone, so they get every message.
    redundant_peers: OrderedSet<Peer>,
}

impl Gossip {
    /// Makes the state of a member without links.
    pub(crate) fn new(local: &PeerId) -> Self {
        Self {
            local: group_bits(local),
            group: group_bits(local),
            seen: SeenCache::default(),
            redundant_peers: OrderedSet::new(),
        }
    }

    /// Sets the linked members.
    pub(crate) fn set_links(&mut self, links: &[(Peer, PeerId)]) {
        self.group = links
            .iter()
            .fold(self.local, |group, (_, member)| group ^ group_bits(member));
        self.redundant_peers
            .retain(|peer| links.iter().any(|(linked, _)| linked == peer));
    }

    /// Returns the bytes to send to all linked members for a message of this replica.
    pub(crate) fn publish(&mut self, message: &[u8]) -> Vec<u8> {
        self.insert_seen(message);
        [&self.group.to_le_bytes(), message].concat()
    }

    /// Records a message from a peer. Returns whether it is new.
    pub(crate) fn mark_seen(&mut self, from: Peer, message: &[u8]) -> bool {
        let is_new = self.insert_seen(message);
        if !is_new {
            self.redundant_peers.insert(from);
        }
        is_new
    }

    /// Chooses the peers to which these received bytes are forwarded. `others` are all except the
    /// one that they came from.
    pub(crate) fn forward_targets(
        &self,
        bytes: &[u8],
        others: impl Iterator<Item = Peer>,
        rng: &mut impl Rng,
    ) -> Vec<Peer> {
        // The author has sent it to all members that are linked here.
        if bytes.starts_with(&self.group.to_le_bytes()) {
            return Vec::new();
        }
        let (redundant_peers, mut chosen) = others.partition::<Vec<_>, _>(|peer| self.redundant_peers.contains(peer));
        let more = FANOUT.saturating_sub(chosen.len());
        chosen.extend(redundant_peers.into_iter().sample(rng, more));
        chosen
    }

    /// Remembers a message. Returns whether it was unknown.
    fn insert_seen(&mut self, message: &[u8]) -> bool {
        let is_new = self.seen.insert(Envelope::invariant(message));
        if is_new && self.seen.recent.is_empty() {
            // Links change, so the set is built again. Until then, all peers get all messages.
            self.redundant_peers.clear();
        }
        is_new
    }
}

/// Recognises copies of recent messages.
#[derive(Debug, Default)]
pub(crate) struct SeenCache {
    /// The hashes of the latest messages.
    recent: HashSet<u64>,
    /// The hashes before those. `recent` replaces them when it is full.
    previous: HashSet<u64>,
}

impl SeenCache {
    pub(crate) fn contains(&self, message: &[u8]) -> bool {
        let hash = hash(message);
        self.recent.contains(&hash) || self.previous.contains(&hash)
    }

    /// Remembers a message. Returns whether it was unknown.
    pub(crate) fn insert(&mut self, message: &[u8]) -> bool {
        let hash = hash(message);
        if self.previous.contains(&hash) || !self.recent.insert(hash) {
            return false;
        }
        if self.recent.len() >= SEEN_CACHE_MIN {
            self.previous = mem::take(&mut self.recent);
        }
        true
    }
}

fn hash(message: &[u8]) -> u64 {
    u64::from_le_bytes(
        *blake3::hash(message)
            .as_bytes()
            .first_chunk()
            .expect("a hash has 32 bytes"),
    )
}

/// Returns the envelope in received bytes. Bytes that are too short contain an empty one, which the
/// replica refuses.
pub(crate) fn payload_of(bytes: &[u8]) -> &[u8] {
    bytes.get(GROUP_BYTES..).unwrap_or_default()
}

/// Returns the part of a member in a [`Group`]. A peer id ends with a public key or its hash, so
/// the last bytes are random.
fn group_bits(member: &PeerId) -> Group {
    let bytes = member.to_bytes();
    u64::from_le_bytes(*bytes.last_chunk().expect("a peer id has more than 8 bytes"))
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use rand::{SeedableRng as _, rngs::SmallRng};

    use super::*;

    /// Members with links to each other.
    struct Mesh {
        members: Vec<Gossip>,
        links: Vec<Vec<Peer>>,
        rng: SmallRng,
        published: u64,
    }

    impl Mesh {
        fn new(members: usize, links: impl IntoIterator<Item = (usize, usize)>) -> Self {
            let ids = (0..members).map(|_| PeerId::random()).collect::<Vec<_>>();
            let mut mesh = Self {
                members: ids.iter().map(Gossip::new).collect(),
                links: vec![Vec::new(); members],
                rng: SmallRng::seed_from_u64(7),
                published: 0,
            };
            for (one, other) in links {
                for (index, to) in [(one, other), (other, one)] {
                    if !mesh.links[index].contains(&Peer(to as u64)) {
                        mesh.links[index].push(Peer(to as u64));
                        let links = mesh.links[index].iter().map(|peer| (*peer, ids[peer.0 as usize]));
                        mesh.members[index].set_links(&Vec::from_iter(links));
                    }
                }
            }
            mesh
        }

        /// Sends a message from the first member. Returns how many copies each member has received.
        fn publish(&mut self) -> Vec<usize> {
            let mut received = vec![0; self.members.len()];
            self.published += 1;
            let message = self.published.to_be_bytes();
            let bytes = self.members[0].publish(&message);
            assert_eq!(payload_of(&bytes), message);
            let mut in_flight = VecDeque::new();
            in_flight.extend(self.links[0].iter().map(|to| (Peer(0), *to)));
            while let Some((from, Peer(index))) = in_flight.pop_front() {
                let peer = Peer(index);
                let index = index as usize;
                received[index] += 1;
                if self.members[index].mark_seen(from, &message) {
                    let others = self.links[index].iter().copied().filter(|to| *to != from);
                    let to = self.members[index].forward_targets(&bytes, others, &mut self.rng);
                    in_flight.extend(to.into_iter().map(|to| (peer, to)));
                }
            }
            received
        }
    }

    fn all_pairs(members: std::ops::Range<usize>) -> impl Iterator<Item = (usize, usize)> {
        members
            .clone()
            .flat_map(move |one| (members.start..one).map(move |other| (one, other)))
    }

    /// Links each member to this number of others, in addition to those that choose it.
    fn random_links(members: usize, each: usize, rng: &mut SmallRng) -> Vec<(usize, usize)> {
        let mut links = Vec::new();
        for one in 0..members {
            let others = (0..members).filter(|other| *other != one);
            links.extend(others.sample(rng, each).into_iter().map(|other| (one, other)));
        }
        links
    }

    #[test]
    fn each_member_of_a_group_receives_one_copy() {
        for members in 2..34 {
            let received = Mesh::new(members, all_pairs(0..members)).publish();
            assert_eq!(received[0], 0);
            assert!(
                received[1..].iter().all(|copies| *copies == 1),
                "{members}: {received:?}"
            );
        }
    }

    #[test]
    fn members_that_depend_on_a_single_link_receive_every_message() {
        let chain = Mesh::new(9, (1..9).map(|index| (index - 1, index)));
        // Two groups with one link between them, and a member with one link to a large group.
        let groups = Mesh::new(24, all_pairs(0..12).chain(all_pairs(12..24)).chain([(11, 12)]));
        let leaf = Mesh::new(13, all_pairs(0..12).chain([(11, 12)]));
        for mut mesh in [chain, groups, leaf] {
            for _ in 0..100 {
                let received = mesh.publish();
                assert!(received[1..].iter().all(|copies| *copies > 0), "{received:?}");
            }
        }
    }

    #[test]
    fn misses_hardly_anybody_in_a_group_that_is_not_fully_linked() {
        let (members, groups, messages) = (12, 100, 20);
        let (mut rng, mut missed) = (SmallRng::seed_from_u64(1), 0);
        for _ in 0..groups {
            let mut mesh = Mesh::new(members, random_links(members, 4, &mut rng));
            for _ in 0..messages {
                missed += usize::from(mesh.publish()[1..].contains(&0));
            }
        }
        assert!(missed * 200 < groups * messages, "{missed} messages missed somebody");
    }

    #[test]
    fn reaches_nearly_all_of_many_members_with_few_copies() {
        let members = 2_000;
        let mut mesh = Mesh::new(members, random_links(members, 8, &mut SmallRng::seed_from_u64(1)));
        // The first message fills the sets of redundant peers.
        mesh.publish();
        let received = mesh.publish();
        let missed = received[1..].iter().filter(|copies| **copies == 0).count();
        assert!(
            missed < members / 50,
            "{missed} of {members} did not receive the message"
        );
        let copies = received.iter().sum::<usize>();
        assert!(
            copies <= members * (FANOUT + 1) + mesh.links[0].len(),
            "{copies} copies"
        );
    }

    #[test]
    fn recognises_copies_and_forgets_old_messages() {
        let mut gossip = Gossip::new(&PeerId::random());
        let from = Peer(1);
        gossip.publish(b"own");
        assert!(
            !gossip.mark_seen(from, b"own") && gossip.mark_seen(from, b"first") && !gossip.mark_seen(from, b"first")
        );
        for n in 0..2 * SEEN_CACHE_MIN {
            let message = n.to_be_bytes();
            assert!(gossip.mark_seen(from, &message) && !gossip.mark_seen(from, &message));
            assert!(gossip.seen.recent.len() + gossip.seen.previous.len() <= 2 * SEEN_CACHE_MIN);
        }
        assert!(gossip.mark_seen(from, b"first"));
    }

    #[test]
    fn bytes_that_are_too_short_are_an_empty_message() {
        assert!(payload_of(&[1; GROUP_BYTES - 1]).is_empty());
        assert_eq!(payload_of(&[1; GROUP_BYTES + 1]), [1]);
    }
}
