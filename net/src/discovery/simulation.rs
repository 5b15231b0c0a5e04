//! Simulates a large group with the real choice of members and the real forwarding of gossip.
//! Connections take no time, and the relay answers with a sample of all members.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use gossipstore_core::{id::Peer, time::Timestamp};
use libp2p::{PeerId, multihash::Multihash};
use rand::{
    RngExt as _, SeedableRng as _,
    rngs::SmallRng,
    seq::{IndexedRandom as _, SliceRandom as _},
};

use super::members::{MEMBERS_MAX, MemberAction, Members};
use crate::gossip::{Gossip, payload_of};

const WRITES: usize = 20;

struct Node {
    id: PeerId,
    members: Members,
    gossip: Gossip,
    links: BTreeSet<usize>,
}

struct Group {
    relay: PeerId,
    nodes: Vec<Node>,
    online: BTreeMap<PeerId, usize>,
    /// The same members, in a list to choose from.
    registered: Vec<PeerId>,
    now: Timestamp,
    rng: SmallRng,
}

impl Group {
    fn new() -> Self {
        Self {
            relay: PeerId::random(),
            nodes: Vec::new(),
            online: BTreeMap::new(),
            registered: Vec::new(),
            now: Timestamp(0),
            rng: SmallRng::seed_from_u64(1),
        }
    }

    fn join(&mut self) {
        let id = PeerId::from_multihash(Multihash::wrap(0, &self.rng.random::<[u8; 32]>()).unwrap()).unwrap();
        let index = self.nodes.len();
        let mut members = Members::new(id);
        members.on_relay_connected(self.relay, self.now);
        self.nodes.push(Node {
            id,
            members,
            gossip: Gossip::new(&id),
            links: BTreeSet::new(),
        });
        self.online.insert(id, index);
        self.registered.push(id);
        self.discover(index);
    }

    fn discover(&mut self, index: usize) {
        let sample = self.registered.sample(&mut self.rng, 16).map(|id| (*id, 300));
        self.nodes[index].members.on_discovered(&self.relay, sample, self.now);
        let mut changed = vec![index];
        while let Some(index) = changed.pop() {
            for action in self.nodes[index].members.tick(self.now, &mut self.rng) {
                let (MemberAction::Dial { member, .. } | MemberAction::Disconnect { member }) = action;
                match self.online.get(&member).copied() {
                    Some(other) => {
                        self.set_linked(index, other, matches!(action, MemberAction::Dial { .. }));
                        changed.push(other);
                    }
                    None => {
                        self.nodes[index]
                            .members
                            .on_disconnected(&member, self.now, &mut self.rng);
                        changed.push(index);
                    }
                }
            }
        }
    }

    fn set_linked(&mut self, one: usize, other: usize, is_linked: bool) {
        for (index, to) in [(one, other), (other, one)] {
            let id = self.nodes[to].id;
            let node = &mut self.nodes[index];
            if is_linked && node.links.insert(to) {
                node.members.on_connected(id, Some(self.relay), self.now);
            } else if !is_linked && node.links.remove(&to) {
                node.members.on_disconnected(&id, self.now, &mut self.rng);
            }
            let links = self.nodes[index]
                .links
                .iter()
                .map(|to| (Peer(*to as u64), self.nodes[*to].id));
            let links = Vec::from_iter(links);
            self.nodes[index].gossip.set_links(&links);
        }
    }

    fn halve(&mut self) {
        self.registered.shuffle(&mut self.rng);
        for id in self.registered.split_off(self.registered.len() / 2) {
            let index = self.online.remove(&id).unwrap();
            self.nodes[index]
                .links
                .clone()
                .into_iter()
                .for_each(|other| self.set_linked(index, other, false));
        }
        self.now = self.now + Duration::from_secs(1);
        self.online.clone().into_values().for_each(|index| self.discover(index));
    }

    /// Gossips one message. Returns the hops to each member that it has reached, and its copies.
    fn write(&mut self) -> (Vec<usize>, usize) {
        let author = self.online[self.registered.choose(&mut self.rng).unwrap()];
        let bytes = self.nodes[author].gossip.publish(&self.rng.random::<[u8; 16]>());
        let mut queue = VecDeque::from_iter(self.nodes[author].links.iter().map(|to| (author, *to, 1)));
        let (mut reached, mut copies) = (vec![0], 0);
        while let Some((from, index, hops)) = queue.pop_front() {
            copies += 1;
            let node = &mut self.nodes[index];
            if node.gossip.mark_seen(Peer(from as u64), payload_of(&bytes)) {
                reached.push(hops);
                let others = node.links.iter().filter(|to| **to != from).map(|to| Peer(*to as u64));
                let chosen = node.gossip.forward_targets(&bytes, others, &mut self.rng);
                queue.extend(chosen.into_iter().map(|to| (index, to.0 as usize, hops + 1)));
            }
        }
        (reached, copies)
    }

    fn check(&mut self, label: &str) {
        let count = self.online.len();
        let (reached, copies): (Vec<_>, Vec<_>) = (0..WRITES).map(|_| self.write()).unzip();
        let hops = *reached.iter().flatten().max().unwrap();
        let share = reached.concat().len() as f64 / (WRITES * count) as f64;
        let copies = copies.iter().sum::<usize>() as f64 / (WRITES * count) as f64;
        let links = self.nodes.iter().map(|node| node.links.len()).max().unwrap();
        println!(
            "| {count}{label} | {links} | {copies:.1} | {hops} | {:.3} % |",
            share * 100.0
        );
        assert!(links <= MEMBERS_MAX && copies < 10.0 && share > 0.995);
        assert!(hops <= count.ilog2() as usize + 1);
    }
}

#[test]
fn gossip_in_a_large_group_takes_logarithmic_time_at_a_constant_cost() {
    println!(
        "\n| simulated members | most links | copies of a write for each | most hops | reached without a session |"
    );
    println!("|---|---:|---:|---:|---:|");
    let mut group = Group::new();
    for count in [100, 1_000, 10_000] {
        (group.online.len()..count).for_each(|_| group.join());
        group.check("");
    }
    group.halve();
    group.check(", after the others left at once");
    (0..5_000).for_each(|_| group.join());
    group.check(", half of them new");
}

#[test]
fn two_full_meshes_meet_when_their_relay_returns_or_after_some_minutes() {
    for relay_returns in [true, false] {
        let mut group = Group::new();
        (0..7).for_each(|_| group.join());
        let first = std::mem::take(&mut group.registered);
        (0..7).for_each(|_| group.join());
        assert!(group.nodes.iter().all(|node| node.links.len() == 6));
        group.registered.extend(first);
        for index in 0..14 {
            group.nodes[index]
                .members
                .tick(group.now + Duration::from_secs(61), &mut group.rng);
        }
        group.now = group.now + Duration::from_secs(61);
        let members = &mut group.nodes[0].members;
        match relay_returns {
            true => members.on_relay_connected(group.relay, group.now),
            false => group.now = members.poll_timeout(group.now).unwrap(),
        }
        assert!(group.now <= Timestamp(14 * 60 * 1_000));
        group.discover(0);
        assert_eq!(group.nodes[0].links.iter().filter(|other| **other >= 7).count(), 1);
    }
}
