//! The linked members: their numbers as peers of the replica, their routes and their rate limits.

use std::{collections::HashMap, time::Duration};

use gossipstore_core::{id::Peer, ordered::OrderedMap, time::Timestamp};
use libp2p::PeerId;

use crate::link::{
    multipath::Route,
    rate_limit::{Cost, Rates, TokenBucket},
};

/// The number of refused frames or messages after which a link is closed. A single one may be
/// an accident, such as a frame of a session that was aborted. The replica can refuse any number,
/// but that costs processor time.
const FAULTS_MAX: u32 = 8;

/// All linked members.
#[derive(Debug, Default)]
pub(crate) struct Peers {
    linked: OrderedMap<Peer, Linked>,
    numbers: HashMap<PeerId, Peer>,
}

#[derive(Debug)]
struct Linked {
    member: PeerId,
    route: Route,
    /// The number of refused frames and messages.
    faults: u32,
    frames: TokenBucket,
    /// The limits for gossip messages, and for presence messages, which count towards both.
    messages: TokenBucket,
    presences: TokenBucket,
    /// Until when reading from this member is paused.
    paused: Option<Timestamp>,
}

impl Peers {
    /// Adds a member as this peer of the replica.
    pub(crate) fn add(&mut self, peer: Peer, member: PeerId, route: Route, now: Timestamp) {
        let linked = Linked {
            member,
            route,
            faults: 0,
            frames: TokenBucket::new(Rates::FRAMES, now),
            messages: TokenBucket::new(Rates::MESSAGES, now),
            presences: TokenBucket::new(Rates::PRESENCES, now),
            paused: None,
        };
        self.linked.insert(peer, linked);
        self.numbers.insert(member, peer);
    }

    pub(crate) fn remove(&mut self, peer: Peer) {
        if let Some(linked) = self.linked.remove(&peer) {
            self.numbers.remove(&linked.member);
        }
    }

    /// Changes the route to a peer. Returns the previous one.
    pub(crate) fn reroute(&mut self, peer: Peer, route: Route) -> Option<Route> {
        Some(std::mem::replace(&mut self.linked.get_mut(&peer)?.route, route))
    }

    /// Charges a received frame to the rate limit. Returns whether reading has to be paused now;
    /// [`Self::resumable`] returns when it can resume.
    pub(crate) fn received(&mut self, peer: Peer, cost: Cost, now: Timestamp) -> bool {
        self.charge(peer, |bucket| bucket.received(cost, now))
    }

    /// Charges further work on the data of a peer. Returns the same as [`Self::received`].
    pub(crate) fn keeps_busy(&mut self, peer: Peer, work: Duration, now: Timestamp) -> bool {
        self.charge(peer, |bucket| bucket.spend(Cost { bytes: 0, work }, now))
    }

    fn charge(&mut self, peer: Peer, charge: impl FnOnce(&mut TokenBucket) -> Option<Timestamp>) -> bool {
        let Some(found) = self.linked.get_mut(&peer) else {
            return false;
        };
        let until = charge(&mut found.frames);
        let begins = until.is_some() && found.paused.is_none();
        found.paused = until.or(found.paused);
        begins
    }

    /// Returns the members whose pause is over.
    pub(crate) fn resumable(&mut self, now: Timestamp) -> Vec<PeerId> {
        let resumable = self.linked.values_mut().filter_map(|found| {
            found.paused.take_if(|until| *until <= now)?;
            Some(found.member)
        });
        resumable.collect()
    }

    /// Charges a gossip message to the sender's rate limit. Returns whether it is accepted.
    pub(crate) fn is_heard(&mut self, from: Peer, bytes: usize, now: Timestamp) -> bool {
        let found = self.linked.get_mut(&from);
        found.is_some_and(|found| found.messages.takes(bytes, now))
    }

    /// Charges the cost of an accepted message, beyond the bytes that it was sent in.
    pub(crate) fn heard(&mut self, from: Peer, cost: Cost, now: Timestamp) {
        // All members that cause much work share the processor time allowed for one. So a member
        // cannot get more of it by using many peer ids.
        let mut busy = 0;
        for found in self.linked.values_mut() {
            busy += u32::from(found.messages.is_busy(now));
        }
        if let Some(found) = self.linked.get_mut(&from) {
            let work = cost.work.saturating_mul(busy.max(1));
            found.messages.spend(Cost { work, ..cost }, now);
        }
    }

    /// Charges a presence frame, or a gossip message with presences, to the rate limit for these.
    /// Returns whether it is accepted.
    pub(crate) fn takes_presence(&mut self, peer: Peer, bytes: usize, now: Timestamp) -> bool {
        let found = self.linked.get_mut(&peer);
        found.is_some_and(|found| found.presences.takes(bytes, now))
    }

    /// Records that data from a member was refused. Returns whether the link has to be
    /// closed.
    pub(crate) fn record_violation(&mut self, peer: Peer) -> bool {
        let found = self.linked.get_mut(&peer);
        found.is_some_and(|found| {
            found.faults += 1;
            found.faults == FAULTS_MAX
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

    pub(crate) fn iter(&self) -> impl Iterator<Item = (Peer, &PeerId, &Route)> {
        self.linked
            .iter()
            .map(|(peer, linked)| (*peer, &linked.member, &linked.route))
    }

    /// Returns when the next pause ends.
    pub(crate) fn timeout(&self) -> Option<Timestamp> {
        self.linked.values().filter_map(|linked| linked.paused).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp(1_000_000);

    fn joined(members: u64) -> Peers {
        let route = Route {
            connection: libp2p::swarm::ConnectionId::new_unchecked(0),
            relay: None,
            is_unresponsive: false,
            wants_circuit: false,
        };
        let mut peers = Peers::default();
        (0..members).for_each(|n| peers.add(Peer(n), PeerId::random(), route, NOW));
        peers
    }

    #[test]
    fn pauses_and_resumes_reading_from_a_member_that_sends_too_fast() {
        let mut peers = joined(1);
        let paused = (0..10_000)
            .filter(|_| peers.received(Peer(0), Cost::default(), NOW))
            .count();
        assert_eq!((paused, peers.resumable(NOW)), (1, vec![]));
        let until = peers.timeout().expect("reading is paused");
        assert!(until > NOW);
        assert_eq!(peers.resumable(until), [peers.member(Peer(0)).unwrap()]);
        assert_eq!((peers.resumable(until), peers.timeout()), (vec![], None));
        assert!(!peers.received(Peer(9), Cost::default(), NOW));
    }

    #[test]
    fn limits_gossip_and_more_strictly_presences() {
        let mut peers = joined(1);
        let presences = (0..10_000).filter(|_| peers.takes_presence(Peer(0), 100, NOW));
        assert_eq!(presences.count(), 2_000);
        let messages = (0..100_000).filter(|_| peers.is_heard(Peer(0), 100, NOW));
        assert_eq!(messages.count(), 40_000);
        assert!(!peers.is_heard(Peer(9), 100, NOW), "there is no such peer");
    }

    #[test]
    fn busy_members_share_one_allowance_of_processor_time() {
        let mut peers = joined(5);
        let work = Duration::from_millis(5);
        let mut worked = Duration::ZERO;
        for ms in 0..10_000 {
            let now = NOW + Duration::from_millis(ms);
            for busy in 1..5 {
                if peers.is_heard(Peer(busy), 100, now) {
                    worked += work;
                    peers.heard(Peer(busy), Cost { bytes: 0, work }, now);
                }
            }
            if ms % 100 == 0 {
                assert!(peers.is_heard(Peer(0), 100, now));
            }
        }
        // Each member may start with a burst of up to one second.
        assert!(worked <= Duration::from_secs(4 + 4), "{worked:?}");
        assert!(worked >= Duration::from_secs(4), "{worked:?}");
    }

    #[test]
    fn reports_a_misbehaving_member_once() {
        let mut peers = joined(2);
        let reported = (0..2 * FAULTS_MAX).filter(|_| peers.record_violation(Peer(0)));
        assert_eq!(reported.count(), 1);
        assert!(!peers.record_violation(Peer(1)) && !peers.record_violation(Peer(9)));
    }
}
