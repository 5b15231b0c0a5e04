//! The members with which one store has a channel: their numbers as peers of the replica, and the
//! rate limits of their gossip.

use std::collections::HashMap;

use gossipstore_core::{id::Peer, ordered::OrderedMap, time::Timestamp};
use libp2p::PeerId;

use crate::link::rate_limit::{Cost, Rates, TokenBucket};

/// The number of refused frames or messages after which a channel is closed. A single one may be
/// an accident, such as a frame of a session that was aborted. The replica can refuse any number,
/// but that costs processor time.
const VIOLATIONS_MAX: u32 = 8;

/// All linked members.
#[derive(Debug, Default)]
pub(crate) struct Peers {
    linked: OrderedMap<Peer, LinkedPeer>,
    numbers: HashMap<PeerId, Peer>,
}

#[derive(Debug)]
struct LinkedPeer {
    member: PeerId,
    /// The number of refused frames and messages.
    violations: u32,
    /// The limits for gossip messages, and for presence messages, which count towards both.
    messages: TokenBucket,
    presences: TokenBucket,
}

impl Peers {
    /// Adds a member as this peer of the replica.
    pub(crate) fn add(&mut self, peer: Peer, member: PeerId, now: Timestamp) {
        let linked = LinkedPeer {
            member,
            violations: 0,
            messages: TokenBucket::new(Rates::MESSAGES, now),
            presences: TokenBucket::new(Rates::PRESENCES, now),
        };
        self.linked.insert(peer, linked);
        self.numbers.insert(member, peer);
    }

    pub(crate) fn remove(&mut self, peer: Peer) {
        if let Some(linked) = self.linked.remove(&peer) {
            self.numbers.remove(&linked.member);
        }
    }

    /// Charges a gossip message to the sender's rate limit. Returns whether it is accepted.
    pub(crate) fn try_charge_gossip(&mut self, from: Peer, bytes: usize, now: Timestamp) -> bool {
        let linked = self.linked.get_mut(&from);
        linked.is_some_and(|linked| linked.messages.try_charge(bytes, now))
    }

    /// Charges the cost of an accepted message, beyond the bytes that it was sent in.
    pub(crate) fn charge_gossip_cost(&mut self, from: Peer, cost: Cost, now: Timestamp) {
        // All members that cause much work share the processor time allowed for one. So a member
        // cannot get more of it by using many peer ids.
        let mut busy = 0;
        for linked in self.linked.values_mut() {
            busy += u32::from(linked.messages.is_busy(now));
        }
        if let Some(linked) = self.linked.get_mut(&from) {
            let work = cost.work.saturating_mul(busy.max(1));
            linked.messages.charge(Cost { work, ..cost }, now);
        }
    }

    /// Charges a presence frame, or a gossip message with presences, to the rate limit for these.
    /// Returns whether it is accepted.
    pub(crate) fn try_charge_presence(&mut self, peer: Peer, bytes: usize, now: Timestamp) -> bool {
        let linked = self.linked.get_mut(&peer);
        linked.is_some_and(|linked| linked.presences.try_charge(bytes, now))
    }

    /// Records that data from a member was refused. Returns whether the channel has to be
    /// closed.
    pub(crate) fn record_violation(&mut self, peer: Peer) -> bool {
        let linked = self.linked.get_mut(&peer);
        linked.is_some_and(|linked| {
            linked.violations += 1;
            linked.violations == VIOLATIONS_MAX
        })
    }

    /// Returns the number of a linked member.
    pub(crate) fn peer(&self, member: &PeerId) -> Option<Peer> {
        self.numbers.get(member).copied()
    }

    /// Returns the linked member with a number.
    pub(crate) fn member(&self, peer: Peer) -> Option<PeerId> {
        Some(self.linked.get(&peer)?.member)
    }

    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = (Peer, PeerId)> {
        self.numbers.iter().map(|(member, peer)| (*peer, *member))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const NOW: Timestamp = Timestamp(1_000_000);

    fn with_members(members: u64) -> Peers {
        let mut peers = Peers::default();
        (0..members).for_each(|n| peers.add(Peer(n), PeerId::random(), NOW));
        peers
    }

    #[test]
    fn limits_gossip_and_more_strictly_presences() {
        let mut peers = with_members(1);
        let presences = (0..10_000).filter(|_| peers.try_charge_presence(Peer(0), 100, NOW));
        assert_eq!(presences.count(), 2_000);
        let messages = (0..100_000).filter(|_| peers.try_charge_gossip(Peer(0), 100, NOW));
        assert_eq!(messages.count(), 40_000);
        assert!(!peers.try_charge_gossip(Peer(9), 100, NOW), "there is no such peer");
    }

    #[test]
    fn busy_members_share_one_allowance_of_processor_time() {
        let mut peers = with_members(5);
        let work = Duration::from_millis(5);
        let mut worked = Duration::ZERO;
        for ms in 0..10_000 {
            let now = NOW + Duration::from_millis(ms);
            for busy in 1..5 {
                if peers.try_charge_gossip(Peer(busy), 100, now) {
                    worked += work;
                    peers.charge_gossip_cost(Peer(busy), Cost { bytes: 0, work }, now);
                }
            }
            if ms % 100 == 0 {
                assert!(peers.try_charge_gossip(Peer(0), 100, now));
            }
        }
        // Each member may start with a burst of up to one second.
        assert!(worked <= Duration::from_secs(4 + 4), "{worked:?}");
        assert!(worked >= Duration::from_secs(4), "{worked:?}");
    }

    #[test]
    fn reports_a_misbehaving_member_once() {
        let mut peers = with_members(2);
        let reported = (0..2 * VIOLATIONS_MAX).filter(|_| peers.record_violation(Peer(0)));
        assert_eq!(reported.count(), 1);
        assert!(!peers.record_violation(Peer(1)) && !peers.record_violation(Peer(9)));
    }
}
