//! The registry: all registrations, by namespace and by member.
//!
//! Registrations are numbered in the order in which they arrive, and a registration that replaces
//! another gets a new number. All other data refers to these numbers: the registrations of a
//! namespace and of a member, the order in which they expire, and cookies, which name the
//! registrations that a member has received.
//!
//! The registry stores each registration once, and limits their number for each member and in
//! total. Its caller limits the size of records, reports disconnected members and passes in the
//! current time.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    hash::RandomState,
    time::{Duration, Instant},
};

use bytes::Bytes;
use libp2p::PeerId;

use super::{
    cookie::{InvalidCookie, Position},
    namespace::Namespace,
};
use crate::{
    limits::{DISCOVERED_BYTES_MAX, DISCOVERED_MAX, REGISTRATIONS_PER_PEER},
    shares::{Full, Shares},
    source::Source,
};

/// In a larger namespace, the first response is a sample of members of all ages. If each newcomer
/// knew only the newest, the links would form a chain, and gossip would take linear time.
const SAMPLING_THRESHOLD: usize = 2 * DISCOVERED_MAX;

/// Encoded size of a registration without its namespace and record, in bytes: four tags, three
/// lengths and the remaining seconds.
const FIELDS_BYTES_MAX: usize = 16;

/// A registration in a discovery response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Found {
    /// The namespace of the registration.
    pub(crate) namespace: Namespace,
    /// The signed peer record of the member.
    pub(crate) record: Bytes,
    /// The remaining lifetime in seconds, at least 1.
    pub(crate) seconds: u64,
}

/// The content of a discovery response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Discovered {
    /// The registrations found, newest first.
    pub(crate) registrations: Vec<Found>,
    /// The cookie for the next request, which then returns only registrations that the member has
    /// not received.
    pub(crate) cookie: String,
}

/// A registration that has begun, or was renewed or removed.
#[derive(Debug)]
#[cfg_attr(not(feature = "cluster"), expect(dead_code, reason = "only a cluster shares them"))]
pub(crate) struct Change {
    pub(crate) member: PeerId,
    pub(crate) namespace: Namespace,
    /// The record and the whole lifetime. `None` if it was removed.
    pub(crate) entry: Option<(Bytes, Duration)>,
}

/// The state of the registry.
#[derive(Debug)]
pub(crate) struct Registry {
    shares: Shares<u64>,
    registrations: BTreeMap<u64, Registration>,
    /// The number of the next registration.
    next: u64,
    namespaces: HashMap<Namespace, BTreeSet<u64>>,
    members: HashMap<PeerId, HashMap<Namespace, u64>>,
    per_member: usize,
    expiries: BTreeSet<(Instant, u64)>,
    /// The key of the hash that seals cookies.
    secret: RandomState,
    changed: Vec<(PeerId, Namespace)>,
}

#[derive(Debug)]
struct Registration {
    member: PeerId,
    namespace: Namespace,
    record: Bytes,
    expires_at: Instant,
    lifetime: Duration,
}

impl Discovered {
    /// Returns a response with as many of these registrations as fit. Its cookie stands for no
    /// state, so the next response may have the same ones.
    pub(crate) fn without_cookie(mut registrations: Vec<Found>) -> Self {
        let mut bytes = 0;
        registrations.retain(|found| {
            bytes += found.namespace.len() + found.record.len() + FIELDS_BYTES_MAX;
            bytes <= DISCOVERED_BYTES_MAX
        });
        // libp2p's client needs eight bytes.
        let cookie = "0".repeat(8);
        Self { registrations, cookie }
    }
}

impl Registry {
    /// Returns an empty registry. It stores at most `registrations_max` registrations, and
    /// `per_address` of one address.
    pub(crate) fn new(registrations_max: usize, per_address: usize) -> Self {
        Self {
            shares: Shares::new(registrations_max, per_address),
            registrations: BTreeMap::new(),
            next: 0,
            namespaces: HashMap::new(),
            members: HashMap::new(),
            per_member: REGISTRATIONS_PER_PEER,
            expiries: BTreeSet::new(),
            secret: RandomState::new(),
            changed: Vec::new(),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.registrations.len()
    }

    /// Registers a member until `expires_at`. Replaces its previous registration under this
    /// namespace. If the registry is full, evicts one registration of the address that has most.
    pub(crate) fn register(
        &mut self,
        member: PeerId,
        source: Source,
        namespace: Namespace,
        record: Bytes,
        expires_at: Instant,
        now: Instant,
    ) -> Result<(), Full> {
        self.expire(now);
        let of_member = self.members.get(&member).map_or(0, HashMap::len);
        if let Some(replaced) = self.number(&member, &namespace) {
            self.remove(replaced);
        } else if of_member >= self.per_member {
            return Err(Full);
        }
        let number = self.next;
        if let Some(evicted) = self.shares.take(number, source)? {
            self.remove(evicted);
        }
        self.next += 1;
        self.namespaces.entry(namespace.clone()).or_default().insert(number);
        self.members
            .entry(member)
            .or_default()
            .insert(namespace.clone(), number);
        self.expiries.insert((expires_at, number));
        self.changed.push((member, namespace.clone()));
        let registration = Registration {
            member,
            namespace,
            record,
            expires_at,
            lifetime: expires_at - now,
        };
        self.registrations.insert(number, registration);
        Ok(())
    }

    /// Returns the present state of each registration that has changed since the last call.
    pub(crate) fn take_changes(&mut self, now: Instant) -> Vec<Change> {
        self.expire(now);
        let changed = std::mem::take(&mut self.changed).into_iter();
        let change = |(member, namespace)| {
            let registration = self
                .number(&member, &namespace)
                .map(|number| &self.registrations[&number]);
            Change {
                member,
                namespace,
                entry: registration.map(|registration| (registration.record.clone(), registration.lifetime)),
            }
        };
        changed.map(change).collect()
    }

    /// Removes a registration, if it exists.
    pub(crate) fn unregister(&mut self, member: &PeerId, namespace: &Namespace) {
        if let Some(number) = self.number(member, namespace) {
            self.remove(number);
        }
    }

    /// Removes all registrations of a member.
    pub(crate) fn leave(&mut self, member: &PeerId) {
        for number in self.members.remove(member).unwrap_or_default().into_values() {
            self.remove(number);
        }
    }

    /// Returns the other members under a namespace: at most `limit`, and no more than fit into a
    /// response. With a cookie, returns only those that the member has not received yet.
    pub(crate) fn discover(
        &mut self,
        requester: &PeerId,
        namespace: &Namespace,
        cookie: Option<&[u8]>,
        limit: usize,
        now: Instant,
    ) -> Result<Discovered, InvalidCookie> {
        let position = match cookie {
            Some(cookie) => Position::from_cookie(cookie, namespace, &self.secret)?,
            None => Position::START,
        };
        self.expire(now);
        if let Some(numbers) = self.namespaces.get(namespace)
            && cookie.is_none()
            && numbers.len() > SAMPLING_THRESHOLD
        {
            // Takes every `step`-th registration. The offset changes with each new registration, so
            // that newcomers get different samples. A cookie cannot describe a sample, so this one
            // says that nothing was received, and later responses may repeat these members.
            let step = numbers.len().div_ceil(DISCOVERED_MAX);
            let sample = numbers.iter().skip(self.next as usize % step).step_by(step);
            let (registrations, _) = self.fill_response(
                requester,
                sample.map(|number| (number, &self.registrations[number])),
                limit,
                now,
            );
            let cookie = Position::START.to_cookie(namespace, &self.secret);
            return Ok(Discovered { registrations, cookie });
        }
        let unsent = position.unsent().into_iter();
        let numbers = self.namespaces.get(namespace).into_iter();
        let unsent = numbers.flat_map(|numbers| unsent.clone().flat_map(|range| numbers.range(range).rev()));
        let unsent = unsent.map(|number| (number, &self.registrations[number]));
        let (registrations, left_out) = self.fill_response(requester, unsent, limit, now);
        let cookie = position.after(self.next, left_out).to_cookie(namespace, &self.secret);
        Ok(Discovered { registrations, cookie })
    }

    /// Returns as many of these registrations as fit into one response, without the member's own,
    /// and the number of the first one that did not fit.
    fn fill_response<'a>(
        &self,
        requester: &PeerId,
        registrations: impl Iterator<Item = (&'a u64, &'a Registration)>,
        limit: usize,
        now: Instant,
    ) -> (Vec<Found>, Option<u64>) {
        let (mut found, mut bytes) = (Vec::new(), 0);
        for (&number, registration) in registrations.filter(|(_, registration)| registration.member != *requester) {
            bytes += registration.namespace.len() + registration.record.len() + FIELDS_BYTES_MAX;
            if found.len() >= limit.min(DISCOVERED_MAX) || bytes > DISCOVERED_BYTES_MAX {
                return (found, Some(number));
            }
            found.push(Found {
                namespace: registration.namespace.clone(),
                record: registration.record.clone(),
                seconds: registration.expires_at.saturating_duration_since(now).as_secs().max(1),
            });
        }
        (found, None)
    }

    fn number(&self, member: &PeerId, namespace: &Namespace) -> Option<u64> {
        self.members.get(member)?.get(namespace).copied()
    }

    /// Removes the expired registrations.
    fn expire(&mut self, now: Instant) {
        while let Some(&(expires_at, number)) = self.expiries.first()
            && expires_at <= now
        {
            self.remove(number);
        }
    }

    fn remove(&mut self, number: u64) {
        let Some(registration) = self.registrations.remove(&number) else {
            return;
        };
        self.changed.push((registration.member, registration.namespace.clone()));
        self.shares.free(&number);
        self.expiries.remove(&(registration.expires_at, number));
        if let Some(numbers) = self.namespaces.get_mut(&registration.namespace) {
            numbers.remove(&number);
            if numbers.is_empty() {
                self.namespaces.remove(&registration.namespace);
            }
        }
        if let Some(numbers) = self.members.get_mut(&registration.member) {
            numbers.remove(&registration.namespace);
            if numbers.is_empty() {
                self.members.remove(&registration.member);
            }
        }
    }
}

#[cfg(test)]
mod tests;
