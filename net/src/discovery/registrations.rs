//! The registrations at relays: when to register, and when to ask for the other members.

use std::time::Duration;

use gossipstore_core::{ordered::OrderedMap, time::Timestamp};
use libp2p::PeerId;
use rand::rngs::SmallRng;

use crate::{discovery::rendezvous::Refusal, runtime::backoff::jitter};

/// For how long the node registers, in seconds. Short, because after a crash a relay lists the node
/// for that long, and so do members that have learnt of it. Not shorter, because timers in a hidden
/// tab fire up to a minute late.
pub(crate) const REGISTERED_FOR_SECONDS: u64 = 5 * 60;

/// How many members to request from a relay at a time.
pub(crate) const MEMBERS_ASKED: u64 = 256;

/// The interval at which the node asks a relay for members. New members dial by themselves.
const DISCOVER_EVERY: Duration = Duration::from_secs(90);

/// The delay before a request that a relay has refused is repeated.
const RETRY_AFTER: Duration = Duration::from_secs(10);

/// The random variation of all these intervals, as a fraction.
const JITTER: f64 = 0.2;

/// A request to a relay.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum RegistrationAction {
    /// Register for this number of seconds. `None` lets the relay choose.
    Register { relay: PeerId, seconds: Option<u64> },
    /// Ask for the registered members.
    Discover { relay: PeerId },
}

/// The registrations at the connected relays.
#[derive(Debug, Default)]
pub(crate) struct Registrations {
    relays: OrderedMap<PeerId, Registration>,
    /// While this is set, requests for members wait. In a large group the answers are long.
    has_enough_members: bool,
}

/// The registration at one relay. A time of `None` means that the request is in progress.
#[derive(Debug)]
struct Registration {
    register_at: Option<Timestamp>,
    discover_at: Option<Timestamp>,
    seconds: Option<u64>,
    is_registered: bool,
    /// The number of registrations under new namespaces that have no answer yet. A request for
    /// members follows each answer, so one of two that come at the same moment finds the other.
    announcing: u8,
}

impl Registrations {
    /// Handles a new connection to a relay.
    pub(crate) fn relay_reached(&mut self, relay: PeerId, now: Timestamp) {
        self.relays.insert(
            relay,
            Registration {
                register_at: Some(now),
                discover_at: Some(now),
                seconds: Some(REGISTERED_FOR_SECONDS),
                is_registered: false,
                announcing: 1,
            },
        );
    }

    /// Registers and asks for members again, because the relay's clock shows another day.
    pub(crate) fn repeat(&mut self, relay: &PeerId, now: Timestamp) {
        if let Some(registration) = self.relays.get_mut(relay) {
            registration.register_at = Some(now);
            registration.announcing += 1;
        }
    }

    /// Sets whether the node has enough links. If it has just lost some, it asks for members at
    /// once, because all that it knows may have left.
    pub(crate) fn set_enough_members(&mut self, has_enough: bool, now: Timestamp) {
        if std::mem::replace(&mut self.has_enough_members, has_enough) && !has_enough {
            for registration in self.relays.values_mut() {
                registration.discover_at = registration.discover_at.map(|_| now);
            }
        }
    }

    /// Handles the loss of a relay.
    pub(crate) fn relay_gone(&mut self, relay: &PeerId) {
        self.relays.remove(relay);
    }

    /// Returns the relays where this node is registered.
    pub(crate) fn registered_at(&self) -> Vec<PeerId> {
        self.relays
            .iter()
            .filter(|(_, registration)| registration.is_registered)
            .map(|(relay, _)| *relay)
            .collect()
    }

    /// Handles a successful registration, which is valid for `seconds`.
    pub(crate) fn registered(&mut self, relay: &PeerId, seconds: u64, now: Timestamp, random: &mut SmallRng) {
        if let Some(registration) = self.relays.get_mut(relay) {
            // Renew after half of the time. That leaves time for a second attempt, and for timers
            // that fire late.
            let again = Duration::from_secs(seconds.clamp(10, 24 * 60 * 60)) / 2;
            registration.register_at = Some(now + jitter(again, JITTER, random));
            registration.is_registered = true;
            if registration.announcing > 0 {
                registration.announcing -= 1;
                registration.discover_at = Some(now);
            }
        }
    }

    /// Handles a refused registration. Returns whether the status should report it.
    pub(crate) fn register_failed(
        &mut self,
        relay: &PeerId,
        refusal: Refusal,
        now: Timestamp,
        random: &mut SmallRng,
    ) -> bool {
        let Some(registration) = self.relays.get_mut(relay) else {
            return false;
        };
        // The relay demands a longer registration. Let it choose the duration.
        if refusal == Refusal::InvalidTtl && registration.seconds.take().is_some() {
            registration.register_at = Some(now);
            return false;
        }
        registration.register_at = Some(now + jitter(RETRY_AFTER, JITTER, random));
        true
    }

    /// Handles a relay's list of members: the next request follows after a while.
    pub(crate) fn discovered(&mut self, relay: &PeerId, now: Timestamp, random: &mut SmallRng) {
        if let Some(registration) = self.relays.get_mut(relay) {
            // Two requests may be in progress. The answer to one must not delay what is planned for
            // the other.
            let again = now + jitter(DISCOVER_EVERY, JITTER, random);
            let planned = registration.discover_at.map_or(again, |planned| planned.min(again));
            registration.discover_at = Some(planned);
        }
    }

    /// Handles a failed request for members. `stale` means that it contained a cookie that the
    /// relay has forgotten; the request is then repeated at once without it.
    pub(crate) fn discover_failed(&mut self, relay: &PeerId, stale: bool, now: Timestamp, random: &mut SmallRng) {
        if let Some(registration) = self.relays.get_mut(relay) {
            registration.discover_at = Some(if stale {
                now
            } else {
                now + jitter(RETRY_AFTER, JITTER, random)
            });
        }
    }

    /// Returns the requests that are due.
    pub(crate) fn tick(&mut self, now: Timestamp) -> Vec<RegistrationAction> {
        let mut actions = Vec::new();
        for (&relay, registration) in &mut self.relays {
            if registration.register_at.take_if(|at| *at <= now).is_some() {
                let seconds = registration.seconds;
                actions.push(RegistrationAction::Register { relay, seconds });
            }
            if registration
                .discover_at
                .take_if(|at| *at <= now && !self.has_enough_members)
                .is_some()
            {
                actions.push(RegistrationAction::Discover { relay });
            }
        }
        actions
    }

    /// Returns when [`Self::tick`] has to be called next, if no event comes before.
    pub(crate) fn timeout(&self) -> Option<Timestamp> {
        let registrations = self.relays.values();
        registrations
            .flat_map(|registration| {
                [
                    registration.register_at,
                    registration.discover_at.filter(|_| !self.has_enough_members),
                ]
            })
            .flatten()
            .min()
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;

    use super::*;

    struct Bench {
        registrations: Registrations,
        relay: PeerId,
        now: Timestamp,
        random: SmallRng,
    }

    impl Bench {
        /// A node that has just connected to one relay.
        fn new() -> Self {
            let relay = PeerId::random();
            let now = Timestamp(1_000_000);
            let mut bench = Self {
                registrations: Registrations::default(),
                relay,
                now,
                random: SmallRng::seed_from_u64(11),
            };
            bench.registrations.relay_reached(relay, now);
            bench
        }

        fn tick(&mut self) -> Vec<RegistrationAction> {
            self.registrations.tick(self.now)
        }

        /// Advances the time to the next deadline. Returns how long that was, and the actions due
        /// then.
        fn wait(&mut self) -> (Duration, Vec<RegistrationAction>) {
            let until = self.registrations.timeout().expect("something is due").max(self.now);
            let waited = Duration::from_millis(until.0 - self.now.0);
            self.now = until;
            (waited, self.tick())
        }

        fn registered(&mut self) {
            self.registrations
                .registered(&self.relay, REGISTERED_FOR_SECONDS, self.now, &mut self.random);
        }

        fn discovered(&mut self) {
            self.registrations.discovered(&self.relay, self.now, &mut self.random);
        }

        fn register_failed(&mut self) -> bool {
            self.registrations
                .register_failed(&self.relay, Refusal::InvalidTtl, self.now, &mut self.random)
        }

        fn discover_failed(&mut self, stale: bool) {
            self.registrations
                .discover_failed(&self.relay, stale, self.now, &mut self.random);
        }

        fn discover(&self) -> RegistrationAction {
            RegistrationAction::Discover { relay: self.relay }
        }

        fn register(&self, seconds: Option<u64>) -> RegistrationAction {
            RegistrationAction::Register {
                relay: self.relay,
                seconds,
            }
        }
    }

    #[test]
    fn asks_for_members_on_connecting_after_registering_and_periodically() {
        let mut bench = Bench::new();
        assert_eq!(
            bench.tick(),
            [bench.register(Some(REGISTERED_FOR_SECONDS)), bench.discover()]
        );
        assert_eq!(bench.tick(), [], "only once");
        bench.registered();
        assert_eq!(bench.tick(), [bench.discover()]);
        bench.discovered();
        let (waited, due) = bench.wait();
        assert!(
            waited.abs_diff(DISCOVER_EVERY) <= DISCOVER_EVERY.mul_f64(JITTER),
            "{waited:?}"
        );
        assert_eq!(due, [bench.discover()]);
        // The last request has no answer yet, so the next action is to renew the registration, well
        // before it expires.
        let (waited, due) = bench.wait();
        assert!(waited < Duration::from_secs(REGISTERED_FOR_SECONDS * 2 / 3));
        assert_eq!(due, [bench.register(Some(REGISTERED_FOR_SECONDS))]);
    }

    #[test]
    fn an_answer_does_not_delay_the_request_that_follows_a_registration() {
        let mut bench = Bench::new();
        bench.tick();
        bench.registered();
        bench.discovered();
        assert_eq!(bench.tick(), [bench.discover()]);
    }

    #[test]
    fn asks_for_members_only_while_more_are_needed() {
        let mut bench = Bench::new();
        bench.registrations.set_enough_members(true, bench.now);
        assert_eq!((bench.tick().len(), bench.registrations.timeout()), (1, None));
        bench.registrations.set_enough_members(false, bench.now);
        assert_eq!(bench.tick(), [bench.discover()]);
        bench.discovered();
        bench.registrations.set_enough_members(true, bench.now);
        bench.registrations.set_enough_members(false, bench.now);
        assert_eq!(bench.tick(), [bench.discover()]);
    }

    #[test]
    fn lets_a_relay_choose_a_longer_registration() {
        let mut bench = Bench::new();
        bench.tick();
        assert!(!bench.register_failed());
        assert_eq!(bench.tick(), [bench.register(None)]);
        assert!(bench.register_failed());
        assert!(bench.wait().0 >= RETRY_AFTER.mul_f64(1.0 - JITTER));
    }

    #[test]
    fn repeats_a_request_at_once_if_the_relay_has_forgotten_the_cookie() {
        let mut bench = Bench::new();
        bench.tick();
        bench.registered();
        bench.tick();
        bench.discover_failed(true);
        assert_eq!(bench.tick(), [bench.discover()]);
        bench.discover_failed(false);
        assert_eq!(bench.tick(), [], "other failures are retried after a delay");
    }
}
