//! The links between replicas, the messages in flight, and the obstacles.
//!
//! A link carries frames in order until it is cut. Frames that were in flight are lost, or arrive
//! on a later link, which no real driver allows. The two ends of a cut link may notice it at
//! different times. One direction may be closed without either end noticing: frames wait, gossip is
//! lost, and the other direction stays open.
//!
//! Gossip travels through the mesh. Each reachable replica gets the message from its neighbour on
//! the path.

use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};

use super::random::Random;
use crate::id::Peer;

/// A message on its way to a replica.
#[derive(Clone, Debug)]
pub(super) struct InFlight {
    pub(super) to: usize,
    pub(super) from: usize,
    pub(super) bytes: Vec<u8>,
}

/// A copy of an old message, delivered long after the original.
#[derive(Clone, Debug)]
pub(super) enum Late {
    /// A frame of an earlier link, delivered on the link with this number.
    Frame(Peer, InFlight),
    /// A gossip message.
    Gossip(InFlight),
}

/// A connection between two replicas.
#[derive(Debug)]
struct Link {
    ends: [usize; 2],
    /// Whether each end considers the link up. A link that one end has given up carries nothing.
    up: [bool; 2],
    /// The frames in flight to each end.
    queues: [VecDeque<Vec<u8>>; 2],
}

impl Link {
    fn is_up(&self) -> bool {
        self.up == [true; 2]
    }

    fn connects(&self, a: usize, b: usize) -> bool {
        self.ends == [a, b] || self.ends == [b, a]
    }

    /// Returns which of the two ends a replica is.
    fn end(&self, replica: usize) -> usize {
        usize::from(self.ends[1] == replica)
    }
}

/// How many late frames are kept, and how many late gossip messages. The oldest are dropped first.
const LATE_MAX: usize = 32;

/// All links and everything in flight. A link gets a new number each time it comes up.
#[derive(Debug, Default)]
pub(super) struct Network {
    links: BTreeMap<Peer, Link>,
    next_number: u64,
    /// The closed directions, as (from, to).
    blocked: BTreeSet<(usize, usize)>,
    /// Frozen replicas: they neither send nor receive, but their links stay up.
    frozen: BTreeSet<usize>,
    gossip: Vec<InFlight>,
    late_frames: VecDeque<(Peer, InFlight)>,
    late_gossip: VecDeque<InFlight>,
}

impl Network {
    /// Links two replicas. Returns the number of the link, or `None` if they are linked already.
    pub(super) fn connect(&mut self, a: usize, b: usize) -> Option<Peer> {
        if a == b || self.link(a, b).is_some() {
            return None;
        }
        let number = Peer(self.next_number);
        self.next_number += 1;
        let link = Link {
            ends: [a, b],
            up: [true; 2],
            queues: Default::default(),
        };
        self.links.insert(number, link);
        Some(number)
    }

    /// Closes a link at one end and drops the frames in flight. The other end does not notice.
    pub(super) fn disconnect(&mut self, replica: usize, peer: Peer) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        let end = link.end(replica);
        link.up[end] = false;
        for (to, queue) in link.queues.iter_mut().enumerate() {
            let (to, from) = (link.ends[to], link.ends[1 - to]);
            for bytes in queue.drain(..) {
                push_bounded(&mut self.late_frames, (peer, InFlight { to, from, bytes }));
            }
        }
        if link.up == [false; 2] {
            self.links.remove(&peer);
        }
    }

    /// Returns the link between two replicas.
    pub(super) fn link(&self, a: usize, b: usize) -> Option<Peer> {
        let mut links = self.links.iter();
        let (number, _) = links.find(|(_, link)| link.is_up() && link.connects(a, b))?;
        Some(*number)
    }

    /// Returns the links that a replica considers up, each with the replica at the other end.
    pub(super) fn links_of(&self, replica: usize) -> Vec<(Peer, usize)> {
        let mine = self.links.iter().filter(|(_, link)| link.ends.contains(&replica));
        mine.filter(|(_, link)| link.up[link.end(replica)])
            .map(|(number, link)| (*number, link.ends[1 - link.end(replica)]))
            .collect()
    }

    /// Returns the half-open links: those that one end has given up, with the end that still
    /// considers them up.
    pub(super) fn half_open(&self) -> Vec<(usize, Peer)> {
        let broken = self.links.iter().filter(|(_, link)| !link.is_up());
        broken
            .map(|(number, link)| (link.ends[usize::from(link.up[1])], *number))
            .collect()
    }

    /// Returns the replica at the other end of a link.
    pub(super) fn other_end(&self, replica: usize, peer: Peer) -> Option<usize> {
        let link = self.links.get(&peer)?;
        Some(link.ends[1 - link.end(replica)])
    }

    /// Closes one direction.
    pub(super) fn block(&mut self, from: usize, to: usize) {
        self.blocked.insert((from, to));
    }

    /// Opens all directions.
    pub(super) fn unblock_all(&mut self) {
        self.blocked.clear();
    }

    /// Freezes these replicas and wakes all others.
    pub(super) fn freeze(&mut self, replicas: BTreeSet<usize>) {
        self.frozen = replicas;
    }

    pub(super) fn has_frozen(&self) -> bool {
        !self.frozen.is_empty()
    }

    pub(super) fn is_frozen(&self, replica: usize) -> bool {
        self.frozen.contains(&replica)
    }

    /// Returns whether one replica reaches another through replicas that `is_open` accepts.
    pub(super) fn reaches(&self, from: usize, to: usize, passes: impl Fn(usize) -> bool) -> bool {
        self.hops(from, passes).iter().any(|(_, reached)| *reached == to)
    }

    /// Sends a frame to the other end. If the other end has given up the link, the frame is lost.
    pub(super) fn send(&mut self, from: usize, peer: Peer, bytes: Vec<u8>) {
        if let Some(link) = self.links.get_mut(&peer).filter(|link| link.is_up()) {
            let to = 1 - link.end(from);
            link.queues[to].push_back(bytes);
        }
    }

    /// Returns where a frame can arrive: the receiving replica and the link.
    pub(super) fn deliverable(&self) -> impl Iterator<Item = (usize, Peer)> {
        self.links.iter().flat_map(|(number, link)| {
            [0, 1].into_iter().filter_map(|to| {
                let passes = self.is_open(link.ends[1 - to], link.ends[to]);
                (passes && !link.queues[to].is_empty()).then_some((link.ends[to], *number))
            })
        })
    }

    /// Takes the next frame for `to`. Returns it with its sender, and whether that direction of the
    /// link is now empty. With `copied`, a copy is kept that may arrive on a later link.
    pub(super) fn receive(&mut self, to: usize, peer: Peer, copied: bool) -> Option<(InFlight, bool)> {
        let link = self.links.get_mut(&peer)?;
        let end = link.end(to);
        let bytes = link.queues[end].pop_front()?;
        let (from, empty) = (link.ends[1 - end], link.queues[end].is_empty());
        let frame = InFlight { to, from, bytes };
        if copied {
            push_bounded(&mut self.late_frames, (peer, frame.clone()));
        }
        Some((frame, empty))
    }

    /// Gossips from one replica to all that it reaches, hop by hop.
    pub(super) fn gossip(&mut self, from: usize, bytes: &[u8]) {
        for (from, to) in self.hops(from, |_| true) {
            self.unicast(from, to, bytes);
        }
    }

    /// Sends a gossip message to one replica only.
    pub(super) fn unicast(&mut self, from: usize, to: usize, bytes: &[u8]) {
        let bytes = bytes.to_vec();
        self.gossip.push(InFlight { to, from, bytes });
    }

    pub(super) fn is_gossiping(&self) -> bool {
        !self.gossip.is_empty()
    }

    /// Takes a random gossip message in flight, regardless of the order of sending. With
    /// `duplicate`, the message also stays in flight.
    pub(super) fn take_gossip(&mut self, random: &mut Random, duplicate: bool) -> Option<InFlight> {
        if self.gossip.is_empty() {
            return None;
        }
        let at = random.below(self.gossip.len());
        if duplicate {
            return Some(self.gossip[at].clone());
        }
        let message = self.gossip.swap_remove(at);
        if random.chance(10) {
            push_bounded(&mut self.late_gossip, message.clone());
        }
        Some(message)
    }

    /// Returns a message to deliver late: a frame for a link that is newer than the frame's own, or
    /// a gossip message.
    pub(super) fn late(&self, random: &mut Random) -> Option<Late> {
        if random.chance(50) {
            let at = random.below(self.late_gossip.len());
            return self.late_gossip.get(at).cloned().map(Late::Gossip);
        }
        let fitting = self.late_frames.iter().filter_map(|(old, frame)| {
            // Links are numbered in the order in which they came up.
            let peer = self.link(frame.from, frame.to).filter(|peer| peer > old)?;
            Some((peer, frame))
        });
        let fitting: Vec<_> = fitting.collect();
        let (peer, frame) = fitting.get(random.below(fitting.len()))?;
        Some(Late::Frame(*peer, (*frame).clone()))
    }

    /// Returns the hops on which a message reaches all replicas that `is_open` accepts, nearest
    /// first.
    fn hops(&self, from: usize, passes: impl Fn(usize) -> bool) -> Vec<(usize, usize)> {
        let (mut hops, mut reached) = (Vec::new(), BTreeSet::from([from]));
        let mut next = VecDeque::from([from]);
        while let Some(from) = next.pop_front() {
            let neighbours = self.neighbours(from).into_iter();
            for to in neighbours.filter(|to| passes(*to) && reached.insert(*to)) {
                hops.push((from, to));
                next.push_back(to);
            }
        }
        hops
    }

    /// Returns the replicas that a replica reaches in one hop.
    fn neighbours(&self, from: usize) -> Vec<usize> {
        let up = self.links.values().filter(|link| link.is_up());
        let mine = up.filter(|link| link.ends.contains(&from));
        mine.map(|link| link.ends[1 - link.end(from)])
            .filter(|to| self.is_open(from, *to))
            .collect()
    }

    fn is_open(&self, from: usize, to: usize) -> bool {
        !self.blocked.contains(&(from, to)) && !self.frozen.contains(&from) && !self.frozen.contains(&to)
    }
}

fn push_bounded<T>(late: &mut VecDeque<T>, item: T) {
    if late.len() == LATE_MAX {
        late.pop_front();
    }
    late.push_back(item);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn deliverable(network: &Network) -> Vec<(usize, Peer)> {
        network.deliverable().collect()
    }

    #[test]
    fn a_link_given_up_by_one_end_carries_nothing() {
        let mut network = Network::default();
        let old = network.connect(0, 1).expect("not joined yet");
        network.send(1, old, b"before".to_vec());
        assert_eq!(deliverable(&network), [(0, old)]);
        network.disconnect(0, old);
        network.send(1, old, b"after".to_vec());
        assert_eq!(
            (deliverable(&network), network.half_open()),
            (Vec::new(), [(1, old)].into())
        );
        // The end that noticed may reconnect before the other end notices.
        let new = network.connect(0, 1).expect("the old link is given up");
        assert_eq!(network.links_of(0), [(new, 1)]);
        assert_eq!(network.links_of(1), [(old, 0), (new, 0)]);
    }

    #[test]
    fn late_frames_arrive_on_newer_links_only() {
        let (mut network, mut random) = (Network::default(), Random::new(1));
        let late = |network: &Network, random: &mut Random| {
            (0..20).find_map(|_| match network.late(random) {
                Some(Late::Frame(peer, frame)) => Some((peer, frame.to, frame.bytes)),
                _ => None,
            })
        };
        let old = network.connect(0, 1).expect("not joined yet");
        network.send(0, old, b"frame".to_vec());
        assert!(network.receive(1, old, true).is_some());
        assert_eq!(late(&network, &mut random), None);
        network.disconnect(0, old);
        network.disconnect(1, old);
        assert_eq!(late(&network, &mut random), None);
        let new = network.connect(1, 0).expect("the old link is given up");
        assert_eq!(late(&network, &mut random), Some((new, 1, b"frame".to_vec())));
    }

    #[test]
    fn a_closed_direction_holds_frames_and_loses_gossip() {
        let mut network = Network::default();
        let link = network.connect(0, 1).expect("not joined yet");
        network.block(0, 1);
        network.send(0, link, Vec::new());
        network.send(1, link, Vec::new());
        assert_eq!(deliverable(&network), [(0, link)]);
        network.gossip(0, b"message");
        assert!(!network.is_gossiping());
        // Through a third replica the message arrives, and that replica is its sender.
        network.connect(0, 2);
        network.connect(2, 1);
        network.gossip(0, b"message");
        let hops: Vec<_> = network
            .gossip
            .iter()
            .map(|message| (message.from, message.to))
            .collect();
        assert_eq!(hops, [(0, 2), (2, 1)]);
        network.unblock_all();
        assert_eq!(deliverable(&network), [(0, link), (1, link)]);
    }
}
