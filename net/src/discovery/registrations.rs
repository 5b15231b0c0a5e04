//! The registrations at relays: when to register, and when to ask for the other members.

use std::time::Duration;

use gossipstore_core::{ordered::OrderedMap, time::Timestamp};
use libp2p::PeerId;
use rand::rngs::SmallRng;

use crate::{
    discovery::requests::Refusal,
    runtime::{backoff::jitter, pace::Pace},
};

/// For how long the node registers, in seconds. Short, because after a crash a relay lists the node
/// for that long, and so do members that have learnt of it. Not shorter, because timers in a hidden
/// tab fire up to a minute late.
pub(crate) const REGISTRATION_TTL_SECONDS: u64 = 5 * 60;

/// How many members to request from a relay at a time.
pub(crate) const DISCOVER_LIMIT: u64 = 256;

/// The interval at which a store asks a relay for members. New members dial by themselves, so it
/// grows with the time for which no other member has registered.
const DISCOVER_INTERVAL: Duration = Duration::from_secs(90);
const DISCOVER_INTERVAL_MAX: Duration = Duration::from_mins(10);

/// The delay before a request that a relay has refused is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(10);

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
    /// Stretches all intervals.
    pub(crate) pace: Pace,
    relays: OrderedMap<PeerId, Registration>,
    /// While this is set, requests for members wait. In a large group the answers are long.
    has_enough_members: bool,
}

/// The registration at one relay. A time of `None` means that the request is in progress.
#[derive(Debug)]
struct Registration {
    register_at: Option<Timestamp>,
    discover_at: Option<Timestamp>,
    /// When the relay has last listed another member, or else when it was connected.
    found_at: Timestamp,
    /// Whether the relay has refused the requested duration.
    lets_relay_choose: bool,
    /// The number of registrations under new namespaces that have no answer yet. A request for
    /// members follows each answer, so one of two that come at the same moment finds the other.
    pending_announcements: u8,
}

impl Registrations {
    pub(crate) fn on_relay_connected(&mut self, relay: PeerId, now: Timestamp) {
        self.relays.insert(
            relay,
            Registration {
                register_at: Some(now),
                discover_at: Some(now),
                found_at: now,
                lets_relay_choose: false,
                pending_announcements: 1,
            },
        );
    }

    /// Registers and asks for members again, because the relay's clock shows another day.
    pub(crate) fn register_again(&mut self, relay: &PeerId, now: Timestamp) {
        if let Some(registration) = self.relays.get_mut(relay) {
            registration.register_at = Some(now);
            registration.pending_announcements += 1;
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

    pub(crate) fn on_relay_lost(&mut self, relay: &PeerId) {
        self.relays.remove(relay);
    }

    /// Handles a successful registration, which is valid for `seconds`. After `namespace_left`,
    /// that of the next day is due.
    pub(crate) fn on_registered(
        &mut self,
        relay: &PeerId,
        seconds: u64,
        namespace_left: Duration,
        now: Timestamp,
        rng: &mut SmallRng,
    ) {
        if let Some(registration) = self.relays.get_mut(relay) {
            // Renew after half of the time. That leaves time for a second attempt, and for timers
            // that fire late.
            let renew_after = Duration::from_secs(seconds.clamp(10, 24 * 60 * 60)) / 2;
            registration.register_at = Some(now + jitter(renew_after, JITTER, rng).min(namespace_left));
            if registration.pending_announcements > 0 {
                registration.pending_announcements -= 1;
                registration.discover_at = Some(now);
            }
        }
    }

    /// Handles a refused registration. Returns whether the status should report it.
    pub(crate) fn on_register_failed(
        &mut self,
        relay: &PeerId,
        refusal: Refusal,
        now: Timestamp,
        rng: &mut SmallRng,
    ) -> bool {
        let Some(registration) = self.relays.get_mut(relay) else {
            return false;
        };
        // The relay demands a longer registration. Let it choose the duration.
        if refusal == Refusal::InvalidTtl && !std::mem::replace(&mut registration.lets_relay_choose, true) {
            registration.register_at = Some(now);
            return false;
        }
        registration.register_at = Some(now + jitter(RETRY_DELAY, JITTER, rng));
        true
    }

    /// Handles a relay's list of members: the next request follows after a while.
    pub(crate) fn on_discovered(&mut self, relay: &PeerId, has_others: bool, now: Timestamp, rng: &mut SmallRng) {
        if let Some(registration) = self.relays.get_mut(relay) {
            if has_others {
                registration.found_at = now;
            }
            // A member that is online renews its registration within that time.
            let alone = now.0.saturating_sub(registration.found_at.0);
            let alone = Duration::from_millis(alone).saturating_sub(Duration::from_secs(REGISTRATION_TTL_SECONDS / 2));
            let interval = self
                .pace
                .stretch(DISCOVER_INTERVAL)
                .max(alone.min(DISCOVER_INTERVAL_MAX));
            // Two requests may be in progress. The answer to one must not delay the work that is
            // planned for the other.
            let next = now + jitter(interval, JITTER, rng);
            let planned = registration.discover_at.map_or(next, |planned| planned.min(next));
            registration.discover_at = Some(planned);
        }
    }

    /// Handles a failed request for members. `is_cookie_stale` means that it contained a cookie
    /// that the relay has forgotten; the request is then repeated at once without it.
    pub(crate) fn on_discover_failed(
        &mut self,
        relay: &PeerId,
        is_cookie_stale: bool,
        now: Timestamp,
        rng: &mut SmallRng,
    ) {
        if let Some(registration) = self.relays.get_mut(relay) {
            registration.discover_at = Some(if is_cookie_stale {
                now
            } else {
                now + jitter(RETRY_DELAY, JITTER, rng)
            });
        }
    }

    /// Returns the requests that are due.
    pub(crate) fn tick(&mut self, now: Timestamp) -> Vec<RegistrationAction> {
        let mut actions = Vec::new();
        for (&relay, registration) in &mut self.relays {
            if registration.register_at.take_if(|at| *at <= now).is_some() {
                let ttl = self.pace.stretch(Duration::from_secs(REGISTRATION_TTL_SECONDS));
                let seconds = (!registration.lets_relay_choose).then_some(ttl.as_secs());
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
    pub(crate) fn poll_timeout(&self) -> Option<Timestamp> {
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

    struct Fixture {
        registrations: Registrations,
        relay: PeerId,
        now: Timestamp,
        rng: SmallRng,
    }

    impl Fixture {
        /// A node that has just connected to one relay.
        fn new() -> Self {
            let relay = PeerId::random();
            let now = Timestamp(1_000_000);
            let mut fixture = Self {
                registrations: Registrations::default(),
                relay,
                now,
                rng: SmallRng::seed_from_u64(11),
            };
            fixture.registrations.on_relay_connected(relay, now);
            fixture
        }

        fn tick(&mut self) -> Vec<RegistrationAction> {
            self.registrations.tick(self.now)
        }

        /// Advances the time to the next deadline. Returns how long that was, and the actions due
        /// then.
        fn wait(&mut self) -> (Duration, Vec<RegistrationAction>) {
            let until = self
                .registrations
                .poll_timeout()
                .expect("something is due")
                .max(self.now);
            let waited = Duration::from_millis(until.0 - self.now.0);
            self.now = until;
            (waited, self.tick())
        }

        fn on_registered(&mut self) {
            self.registrations.on_registered(
                &self.relay,
                REGISTRATION_TTL_SECONDS,
                Duration::MAX,
                self.now,
                &mut self.rng,
            );
        }

        fn on_discovered(&mut self) {
            self.registrations
                .on_discovered(&self.relay, true, self.now, &mut self.rng);
        }

        fn on_register_failed(&mut self) -> bool {
            self.registrations
                .on_register_failed(&self.relay, Refusal::InvalidTtl, self.now, &mut self.rng)
        }

        fn on_discover_failed(&mut self, is_cookie_stale: bool) {
            self.registrations
                .on_discover_failed(&self.relay, is_cookie_stale, self.now, &mut self.rng);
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
    fn asks_rarely_while_no_other_member_registers() {
        let mut fixture = Fixture::new();
        fixture.tick();
        let mut minutes_until_next = |has_others| {
            let Fixture { relay, now, .. } = fixture;
            fixture
                .registrations
                .on_discovered(&relay, has_others, now, &mut fixture.rng);
            fixture.wait().0.as_secs_f64() / 60.0
        };
        let alone = [false; 10].map(&mut minutes_until_next);
        assert!(alone[0] < 2.0 && (8.0..=12.0).contains(&alone[9]), "{alone:?}");
        assert!(minutes_until_next(true) < 2.0);
    }

    #[test]
    fn asks_for_members_on_connecting_after_registering_and_periodically() {
        let mut fixture = Fixture::new();
        assert_eq!(
            fixture.tick(),
            [fixture.register(Some(REGISTRATION_TTL_SECONDS)), fixture.discover()]
        );
        assert_eq!(fixture.tick(), [], "only once");
        fixture.on_registered();
        assert_eq!(fixture.tick(), [fixture.discover()]);
        fixture.on_discovered();
        let (waited, due) = fixture.wait();
        assert!(
            waited.abs_diff(DISCOVER_INTERVAL) <= DISCOVER_INTERVAL.mul_f64(JITTER),
            "{waited:?}"
        );
        assert_eq!(due, [fixture.discover()]);
        // The last request has no answer yet, so the next action is to renew the registration, well
        // before it expires.
        let (waited, due) = fixture.wait();
        assert!(waited < Duration::from_secs(REGISTRATION_TTL_SECONDS * 2 / 3));
        assert_eq!(due, [fixture.register(Some(REGISTRATION_TTL_SECONDS))]);
    }

    #[test]
    fn an_answer_does_not_delay_the_request_that_follows_a_registration() {
        let mut fixture = Fixture::new();
        fixture.tick();
        fixture.on_registered();
        fixture.on_discovered();
        assert_eq!(fixture.tick(), [fixture.discover()]);
    }

    #[test]
    fn asks_for_members_only_while_more_are_needed() {
        let mut fixture = Fixture::new();
        fixture.registrations.set_enough_members(true, fixture.now);
        assert_eq!((fixture.tick().len(), fixture.registrations.poll_timeout()), (1, None));
        fixture.registrations.set_enough_members(false, fixture.now);
        assert_eq!(fixture.tick(), [fixture.discover()]);
        fixture.on_discovered();
        fixture.registrations.set_enough_members(true, fixture.now);
        fixture.registrations.set_enough_members(false, fixture.now);
        assert_eq!(fixture.tick(), [fixture.discover()]);
    }

    #[test]
    fn lets_a_relay_choose_a_longer_registration() {
        let mut fixture = Fixture::new();
        fixture.tick();
        assert!(!fixture.on_register_failed());
        assert_eq!(fixture.tick(), [fixture.register(None)]);
        assert!(fixture.on_register_failed());
        assert!(fixture.wait().0 >= RETRY_DELAY.mul_f64(1.0 - JITTER));
    }

    #[test]
    fn repeats_a_request_at_once_if_the_relay_has_forgotten_the_cookie() {
        let mut fixture = Fixture::new();
        fixture.tick();
        fixture.on_registered();
        fixture.tick();
        fixture.on_discover_failed(true);
        assert_eq!(fixture.tick(), [fixture.discover()]);
        fixture.on_discover_failed(false);
        assert_eq!(fixture.tick(), [], "other failures are retried after a delay");
    }
}
