//! The rendezvous namespaces under which a store's members find each other, and the cookies of the
//! relays.
//!
//! A namespace is valid for one day, so that a relay cannot track a store for longer. The day is
//! determined by the relay's clock, which is the same for all members that meet there. Around
//! midnight two namespaces are in use. Shortly before midnight members also register under the next
//! day's namespace. Shortly after it they also ask for the previous day's, because some members may
//! still be registered only there. See section 6 of core/PROTOCOL.md.

use std::time::Duration;

use gossipstore_core::{membership::NamespaceKey, ordered::OrderedMap, time::Timestamp};
use libp2p::PeerId;
use rand::{RngExt as _, rngs::SmallRng};

use crate::discovery::{
    registrations::REGISTRATION_TTL_SECONDS,
    requests::{Cookie, Namespace},
};

/// How long before midnight members also register for the next day. This is the shortest duration
/// of a registration.
const REGISTER_AHEAD: Duration = Duration::from_secs(REGISTRATION_TTL_SECONDS);

/// How long after midnight members also ask for the previous day's namespace. Twice the duration of
/// a registration, because some timers fire late.
const DISCOVER_BEHIND: Duration = Duration::from_secs(2 * REGISTRATION_TTL_SECONDS);

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// The namespaces, the relays' cookies, and this node's registrations.
#[derive(Debug)]
pub(crate) struct Namespaces {
    topics: NamespaceKey,
    cookies: OrderedMap<(PeerId, Namespace), Cookie>,
    registered: OrderedMap<PeerId, Vec<Namespace>>,
}

/// The changes to make at a relay.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct Registration {
    /// Expired namespaces, to unregister from.
    pub(crate) expired: Vec<Namespace>,
    /// Current namespaces, to register under or to renew.
    pub(crate) current: Vec<Namespace>,
}

impl Namespaces {
    pub(crate) fn new(topics: NamespaceKey) -> Self {
        Self {
            topics,
            cookies: OrderedMap::new(),
            registered: OrderedMap::new(),
        }
    }

    /// Returns the registrations to make and to remove at a relay whose clock shows `time`. They
    /// are recorded as done.
    pub(crate) fn register(&mut self, relay: PeerId, time: Timestamp) -> Registration {
        let current = self.between(time, time + REGISTER_AHEAD);
        let before = self.registered.insert(relay, current.clone()).unwrap_or_default();
        let expired = before.into_iter().filter(|name| !current.contains(name)).collect();
        Registration { expired, current }
    }

    /// Returns how long after `time` a member has to register for the next day: at a random moment
    /// in the first half of the time for that, so that not all do it at once.
    pub(crate) fn time_left(time: Timestamp, rng: &mut SmallRng) -> Duration {
        let ahead = as_millis(REGISTER_AHEAD);
        Duration::from_millis(DAY_MS - time.0.saturating_add(ahead) % DAY_MS + rng.random_range(..ahead / 2))
    }

    /// Returns whether the registrations at a relay are those for `time`.
    pub(crate) fn are_current(&self, relay: &PeerId, time: Timestamp) -> bool {
        self.registered_at(relay) == self.between(time, time + REGISTER_AHEAD)
    }

    /// Returns the namespaces under which this node is registered at a relay, as far as it knows.
    pub(crate) fn registered_at(&self, relay: &PeerId) -> &[Namespace] {
        self.registered.get(relay).map_or(&[], Vec::as_slice)
    }

    /// Returns the namespaces to request from a relay whose clock shows `time`. With a cookie the
    /// relay reports only the members that have registered since its last answer.
    pub(crate) fn queries(&mut self, relay: PeerId, time: Timestamp) -> Vec<(Namespace, Option<Cookie>)> {
        let names = self.between(Timestamp(time.0.saturating_sub(as_millis(DISCOVER_BEHIND))), time);
        self.cookies
            .retain(|(other, name), _| *other != relay || names.contains(name));
        let with_cookie = |name: Namespace| {
            let cookie = self.cookies.get(&(relay, name.clone())).cloned();
            (name, cookie)
        };
        names.into_iter().map(with_cookie).collect()
    }

    pub(crate) fn set_cookie(&mut self, relay: PeerId, name: Namespace, cookie: Cookie) {
        self.cookies.insert((relay, name), cookie);
    }

    /// Forgets a relay's cookies, because the relay no longer knows them. Returns whether there
    /// were any.
    pub(crate) fn clear_cookies(&mut self, relay: &PeerId) -> bool {
        let before = self.cookies.len();
        self.cookies.retain(|(other, _), _| other != relay);
        self.cookies.len() < before
    }

    /// Returns the namespaces of the days of the two times: one, or two around midnight, the later
    /// first.
    fn between(&self, from: Timestamp, to: Timestamp) -> Vec<Namespace> {
        let mut names = [to, from].map(|time| self.topics.namespace_at(time.0 / 1_000)).to_vec();
        names.dedup();
        names
    }
}

fn as_millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use gossipstore_core::membership::Secret;

    use super::*;

    const MINUTE: u64 = 60 * 1_000;
    const DAY: u64 = 24 * 60 * MINUTE;
    const MIDNIGHT: Timestamp = Timestamp(20_000 * DAY);
    const NOON: Timestamp = Timestamp(MIDNIGHT.0 + DAY / 2);

    fn setup() -> (Namespaces, PeerId) {
        (
            Namespaces::new(Secret::from_name("names").discovery("list").namespace_key()),
            PeerId::random(),
        )
    }

    fn queried(names: &mut Namespaces, relay: PeerId, now: Timestamp) -> Vec<Namespace> {
        names.queries(relay, now).into_iter().map(|(name, _)| name).collect()
    }

    #[test]
    fn uses_one_namespace_a_day() {
        let (mut names, relay) = setup();
        let today = queried(&mut names, relay, NOON);
        assert_eq!(today.len(), 1);
        for now in [MIDNIGHT.0 + 11 * MINUTE, MIDNIGHT.0 + DAY - 6 * MINUTE] {
            assert_eq!(queried(&mut names, relay, Timestamp(now)), today);
            assert_eq!(names.register(relay, Timestamp(now)).current, today);
        }
        assert_ne!(queried(&mut names, relay, Timestamp(NOON.0 + DAY)), today);
    }

    #[test]
    fn finds_members_after_midnight_that_registered_before_it() {
        let (mut names, relay) = setup();
        let before = names.register(relay, Timestamp(MIDNIGHT.0 - 6 * MINUTE)).current;
        let ahead = names.register(relay, Timestamp(MIDNIGHT.0 - MINUTE)).current;
        assert_eq!(ahead.len(), 2);
        let after = queried(&mut names, relay, MIDNIGHT);
        assert_eq!(after, ahead, "today's namespace first, then yesterday's");
        assert!(after.contains(&before[0]));
    }

    #[test]
    fn a_long_registration_is_renewed_shortly_before_midnight() {
        let rng = &mut <SmallRng as rand::SeedableRng>::seed_from_u64(1);
        for time in [Timestamp(MIDNIGHT.0 - MINUTE), MIDNIGHT, NOON] {
            let before = MIDNIGHT.0 + DAY - (time + Namespaces::time_left(time, rng)).0;
            assert!((2 * MINUTE..=5 * MINUTE).contains(&before), "{before}");
        }
    }

    #[test]
    fn unregisters_from_expired_namespaces() {
        let (mut names, relay) = setup();
        let first = names.register(relay, NOON);
        assert!(first.expired.is_empty());
        assert!(names.register(relay, NOON).expired.is_empty());
        let next = names.register(relay, Timestamp(NOON.0 + DAY));
        assert_eq!(next.expired, first.current);
        assert_eq!(names.registered_at(&relay), next.current);
        assert!(names.registered_at(&PeerId::random()).is_empty());
    }

    #[test]
    fn keeps_a_cookie_for_each_relay_and_namespace() {
        let (mut names, relay) = setup();
        let other = PeerId::random();
        let [today, yesterday] = &queried(&mut names, relay, MIDNIGHT)[..] else {
            panic!("there are two namespaces around midnight");
        };
        let cookie = vec![7];
        names.set_cookie(relay, today.clone(), cookie.clone());
        let expected = [(today.clone(), Some(cookie)), (yesterday.clone(), None)];
        assert_eq!(names.queries(relay, MIDNIGHT), expected);
        assert!(
            names
                .queries(other, MIDNIGHT)
                .iter()
                .all(|(_, cookie)| cookie.is_none())
        );
        let later = Timestamp(MIDNIGHT.0 + 2 * DAY);
        assert!(names.queries(relay, later).iter().all(|(_, cookie)| cookie.is_none()));
        assert!(
            names.cookies.is_empty(),
            "the cookies of expired namespaces are forgotten"
        );
    }

    #[test]
    fn drops_the_cookies_that_a_relay_has_forgotten() {
        let (mut names, relay) = setup();
        let today = queried(&mut names, relay, NOON).remove(0);
        assert!(!names.clear_cookies(&relay));
        names.set_cookie(relay, today, vec![7]);
        assert!(!names.clear_cookies(&PeerId::random()));
        assert!(names.clear_cookies(&relay));
        assert!(!names.clear_cookies(&relay));
    }
}
