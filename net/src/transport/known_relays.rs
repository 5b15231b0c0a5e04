//! The identities, clocks and services of a node's relays, shared by all parts of the node.
//!
//! A relay that is given by a URL has no identity until it is connected for the first time.
//! Members that meet at a relay derive the namespace of the day from the relay's clock, so none of
//! their own clocks has to be right.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use gossipstore_core::time::Timestamp;
use libp2p::{Multiaddr, PeerId, core::ConnectedPoint, multiaddr::Protocol};
use web_time::Instant;

use crate::{
    status::Services,
    transport::{
        address::{RelayAddress, relay_of},
        address_of,
    },
};

/// The difference from which a relay's clock is reported as wrong. Relays of other vendors may
/// grant reservations for two hours instead of one, which looks like a clock that is one hour
/// ahead.
const SKEW_MIN: Duration = Duration::from_mins(90);

/// How much a reported difference has to change before it is updated, so that rounding does not
/// make the status flicker.
const SKEW_STEP: Duration = Duration::from_mins(1);

/// The relays of an endpoint. Clones share them.
#[derive(Clone, Default, Debug)]
pub(crate) struct KnownRelays(Arc<Mutex<Vec<Relay>>>);

#[derive(Debug)]
struct Relay {
    /// The address without the identity.
    address: Multiaddr,
    /// The identity from the options, or that of the last connection.
    peer: Option<PeerId>,
    is_pinned: bool,
    clock: Clock,
    /// `None` before the first reservation.
    services: Option<Services>,
}

#[derive(Default, Debug)]
struct Clock {
    /// The relay's time, and when it was read by the monotonic clock, which cannot be set.
    reading: Option<(Timestamp, Instant)>,
    /// Whether the device's wall clock has jumped since. If it has slept, the reading is behind.
    is_stale: bool,
    /// By how many milliseconds the clock was last reported to be ahead of this device's clock.
    reported_skew_ms: i64,
}

impl KnownRelays {
    #[cfg(test)]
    pub(crate) fn new(addresses: &[RelayAddress]) -> Self {
        let relays = Self::default();
        addresses.iter().for_each(|address| relays.push(address));
        relays
    }

    /// Appends a relay.
    pub(crate) fn push(&self, relay: &RelayAddress) {
        self.lock().push(Relay {
            address: relay.address.clone(),
            peer: relay.peer,
            is_pinned: relay.peer.is_some(),
            clock: Clock::default(),
            services: None,
        });
    }

    /// Removes the relay at this position.
    pub(crate) fn remove(&self, index: usize) {
        self.lock().remove(index);
    }

    /// Stores the services that a relay has announced.
    pub(crate) fn set_services(&self, peer: &PeerId, services: Services) {
        let mut relays = self.lock();
        if let Some(relay) = relays.iter_mut().find(|relay| relay.peer == Some(*peer)) {
            relay.services = Some(services);
        }
    }

    /// Returns the services of the relay at this position, if they are known.
    pub(crate) fn services(&self, index: usize) -> Option<Services> {
        self.lock().get(index)?.services
    }

    /// Returns whether a peer is one of the relays.
    pub(crate) fn contains(&self, peer: &PeerId) -> bool {
        self.position(peer).is_some()
    }

    /// Returns the position of the first relay with this identity.
    pub(crate) fn position(&self, peer: &PeerId) -> Option<usize> {
        self.lock().iter().position(|relay| relay.peer == Some(*peer))
    }

    /// Returns the identity of the relay at this position, if it is known.
    pub(crate) fn peer(&self, index: usize) -> Option<PeerId> {
        self.lock().get(index)?.peer
    }

    /// Stores the peer id that has answered at an address. Only relays are dialled without an
    /// identity, so the answer belongs to a relay.
    pub(crate) fn set_identity(&self, address: &Multiaddr, peer: PeerId) {
        let mut relays = self.lock();
        if let Some(relay) = relays
            .iter_mut()
            .find(|relay| relay.address == *address && !relay.is_pinned)
            && relay.peer != Some(peer)
        {
            (relay.peer, relay.clock) = (Some(peer), Clock::default());
        }
    }

    /// Returns the relay or member that carries a connection. `None` if it is no circuit.
    pub(crate) fn circuit_relay(&self, endpoint: &ConnectedPoint) -> Option<PeerId> {
        let circuit = address_of(endpoint);
        // An incoming circuit has the address at which the relay was dialled, and a URL names no
        // identity.
        relay_of(circuit).or_else(|| {
            let relays = self.lock();
            relays
                .iter()
                .find(|relay| relay.address.clone().with(Protocol::P2pCircuit) == *circuit)?
                .peer
        })
    }

    /// Stores the time that a relay has reported.
    pub(crate) fn set_time(&self, relay: &PeerId, time: Timestamp, at: Instant) {
        self.with_clock(relay, |clock| {
            clock.reading = Some((time, at));
            clock.is_stale = false;
        });
    }

    /// Handles a jump of the device's wall clock.
    pub(crate) fn on_clock_jump(&self) {
        self.lock().iter_mut().for_each(|relay| relay.clock.is_stale = true);
    }

    /// Like [`Self::time`], but `None` if the device may have slept since the reading.
    pub(crate) fn sure_time(&self, relay: &PeerId, at: Instant) -> Option<Timestamp> {
        self.with_clock(relay, |clock| clock.time(at).filter(|_| !clock.is_stale))?
    }

    /// Returns the current time at a relay, or `None` if it has not reported any.
    pub(crate) fn time(&self, relay: &PeerId, at: Instant) -> Option<Timestamp> {
        self.with_clock(relay, |clock| clock.time(at))?
    }

    /// Returns by how many milliseconds a relay's clock is ahead of this device's clock (negative:
    /// behind). `None` if the difference is below 90 minutes.
    pub(crate) fn clock_skew_ms(&self, relay: &PeerId, wall: Timestamp, at: Instant) -> Option<i64> {
        self.with_clock(relay, |clock| {
            let time = clock.time(at).filter(|_| !clock.is_stale)?;
            let ahead = time.0.cast_signed().saturating_sub(wall.0.cast_signed());
            if exceeds(ahead.saturating_sub(clock.reported_skew_ms), SKEW_STEP) {
                clock.reported_skew_ms = ahead;
            }
            Some(clock.reported_skew_ms).filter(|ahead| exceeds(*ahead, SKEW_MIN))
        })?
    }

    fn with_clock<T>(&self, peer: &PeerId, update: impl FnOnce(&mut Clock) -> T) -> Option<T> {
        let mut relays = self.lock();
        let relay = relays.iter_mut().find(|relay| relay.peer == Some(*peer))?;
        Some(update(&mut relay.clock))
    }

    /// Returns a single relay with this identity.
    #[cfg(test)]
    pub(crate) fn of(peer: PeerId) -> Self {
        let address = Multiaddr::empty();
        Self::new(&[RelayAddress {
            text: String::new(),
            address,
            peer: Some(peer),
        }])
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Relay>> {
        // Every change is a single assignment, so a lock poisoned by a panic can still be used.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Clock {
    fn time(&self, at: Instant) -> Option<Timestamp> {
        let (time, since) = self.reading?;
        Some(time + at.saturating_duration_since(since))
    }
}

fn exceeds(difference_ms: i64, limit: Duration) -> bool {
    u128::from(difference_ms.unsigned_abs()) > limit.as_millis()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::address;

    const HOUR: u64 = 60 * 60 * 1_000;
    const NOW: Timestamp = Timestamp(20_000 * 24 * HOUR);

    fn relays() -> (KnownRelays, PeerId, Instant) {
        let relay = PeerId::random();
        (KnownRelays::of(relay), relay, Instant::now())
    }

    #[test]
    fn a_relays_clock_continues_from_its_last_reading() {
        let (relays, relay, at) = relays();
        assert_eq!(relays.time(&relay, at), None);
        relays.set_time(&relay, Timestamp(5), at);
        assert_eq!(relays.time(&relay, at + Duration::from_secs(2)), Some(Timestamp(2_005)));
    }

    #[test]
    fn ignores_the_clocks_of_other_peers() {
        let (relays, _, at) = relays();
        let member = PeerId::random();
        relays.set_time(&member, NOW, at);
        assert_eq!(relays.time(&member, at), None);
    }

    #[test]
    fn reports_only_a_clock_that_is_far_off() {
        let (relays, relay, at) = relays();
        for (ahead, expected) in [(0, false), (1, false), (-1, false), (2, true), (-2, true), (72, true)] {
            let ahead = ahead * HOUR.cast_signed();
            relays.set_time(&relay, Timestamp(NOW.0.saturating_add_signed(ahead)), at);
            assert_eq!(relays.clock_skew_ms(&relay, NOW, at), expected.then_some(ahead));
        }
    }

    #[test]
    fn does_not_update_a_reported_difference_for_small_changes() {
        let (relays, relay, at) = relays();
        relays.set_time(&relay, NOW + Duration::from_hours(3), at);
        let reported = relays.clock_skew_ms(&relay, NOW, at);
        assert_eq!(relays.clock_skew_ms(&relay, Timestamp(NOW.0 + 1), at), reported);
        assert_ne!(relays.clock_skew_ms(&relay, Timestamp(NOW.0 + HOUR), at), reported);
    }

    #[test]
    fn learns_the_identity_of_a_relay_that_was_given_by_a_url() {
        let addresses = address::parse(&["ws://127.0.0.1:1".to_owned(), "ws://127.0.0.1:2".to_owned()]).unwrap();
        let (relays, [first, second]) = (KnownRelays::new(&addresses), [PeerId::random(), PeerId::random()]);
        relays.set_identity(&addresses[1].address, first);
        assert_eq!((relays.peer(0), relays.position(&first)), (None, Some(1)));
        relays.set_time(&first, NOW, Instant::now());
        relays.set_identity(&addresses[1].address, second);
        assert!(!relays.contains(&first), "another relay has taken its place");
        assert_eq!(relays.time(&second, Instant::now()), None);
        relays.set_identity(&Multiaddr::empty(), first);
        assert!(!relays.contains(&first), "no relay has this address");
    }
}
