//! The rendezvous server: members register under a namespace and discover the others that did.
//!
//! It implements libp2p's `/rendezvous/1.0.0` (libp2p specification `rendezvous/README.md`). It
//! replaces the server of libp2p-rendezvous 0.18, where a registration remains after its member has
//! disconnected: others then try to reach that member for minutes. Here, a registration ends with
//! the member's last connection, because nobody can reach the member through this relay without
//! one. A member that reconnects registers again.
//!
//! [`Rendezvous`] is a pure state machine: it receives requests and the current time, and returns
//! responses. `wire` encodes the messages, `registry` stores the registrations, `cookie` lets
//! members receive only new registrations, and `allowance` limits the rate of requests.

mod allowance;
mod cookie;
mod namespace;
mod registry;
mod wire;

use std::{
    collections::HashMap,
    iter,
    ops::RangeInclusive,
    time::{Duration, Instant},
};

use bytes::Bytes;
use gossipstore_relay_protocol::rendezvous::{Discover, Refusal, Register};
use libp2p::{
    PeerId,
    core::{PeerRecord, SignedEnvelope},
    request_response::{self, Config, ProtocolSupport},
};

use self::{allowance::Allowance, registry::Registry, wire::Codec};
pub(crate) use self::{
    namespace::Namespace,
    registry::{Change, Discovered, Found},
    wire::{Request, Response},
};
use crate::{
    limits::{
        CONCURRENT_REQUESTS_MAX, DISCOVERED_MAX, RECORD_BYTES_MAX, REGISTRATION_SECONDS_MAX, REGISTRATION_SECONDS_MIN,
        REGISTRATIONS_PER_PEER,
    },
    shares::Full,
    source::Source,
};

/// Time in which a request must arrive, and in which its response must be read.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Valid lifetimes of a registration, in seconds.
const TTL_SECONDS: RangeInclusive<u64> = REGISTRATION_SECONDS_MIN..=REGISTRATION_SECONDS_MAX;

/// Maximum number of namespaces that are remembered for each member. It is enough for all its
/// stores over two days.
const NAMESPACES_PER_MEMBER_MAX: usize = 2 * REGISTRATIONS_PER_PEER;

/// The libp2p behaviour that receives requests and sends responses.
pub(crate) type Behaviour = request_response::Behaviour<Codec>;

/// Returns the behaviour, configured for the relay.
pub(crate) fn behaviour() -> Behaviour {
    let config = Config::default()
        .with_request_timeout(REQUEST_TIMEOUT)
        .with_max_concurrent_streams(CONCURRENT_REQUESTS_MAX);
    Behaviour::new(iter::once((wire::PROTOCOL, ProtocolSupport::Inbound)), config)
}

/// The state of the rendezvous server.
#[derive(Debug)]
pub(crate) struct Rendezvous {
    /// The connected members. Only they can be registered.
    members: HashMap<PeerId, Member>,
    registry: Registry,
}

/// A valid request for the other members under a namespace.
#[derive(Debug)]
#[cfg_attr(
    not(feature = "cluster"),
    expect(dead_code, reason = "only a cluster needs all fields")
)]
pub(crate) struct Search {
    pub(crate) member: PeerId,
    pub(crate) source: Source,
    pub(crate) namespace: Namespace,
    pub(crate) limit: usize,
}

#[derive(Debug)]
struct Member {
    source: Source,
    allowance: Allowance,
    /// The hashes of the namespaces under which the member has registered or searched, and the last
    /// time. They remain after a registration ends, so that it can still reach those it has found.
    namespaces: HashMap<u64, Instant>,
    /// Its last valid record.
    record: Option<Bytes>,
}

impl Member {
    fn record_namespace(&mut self, hash: u64, now: Instant) {
        self.namespaces.insert(hash, now);
        if self.namespaces.len() > NAMESPACES_PER_MEMBER_MAX
            && let Some((&oldest, _)) = self
                .namespaces
                .iter()
                .filter(|(other, _)| **other != hash)
                .min_by_key(|(_, time)| **time)
        {
            self.namespaces.remove(&oldest);
        }
    }
}

impl Rendezvous {
    /// Returns a server without members. It stores at most `registrations_max` registrations, and
    /// `per_address` of one address.
    pub(crate) fn new(registrations_max: usize, per_address: usize) -> Self {
        Self {
            members: HashMap::new(),
            registry: Registry::new(registrations_max, per_address),
        }
    }

    /// Returns the number of registrations, which may include some that have just expired.
    pub(crate) fn registrations(&self) -> usize {
        self.registry.len()
    }

    /// Handles an admitted connection of a member, which may already have others.
    pub(crate) fn on_connected(&mut self, member: PeerId, source: Source, now: Instant) {
        self.members.entry(member).or_insert_with(|| Member {
            source,
            allowance: Allowance::new(now),
            namespaces: HashMap::new(),
            record: None,
        });
    }

    /// Returns the hashes of the namespaces under which a member has registered or searched. They
    /// are the same in each process.
    pub(crate) fn namespaces_of(&self, member: &PeerId) -> impl Iterator<Item = u64> {
        let member = self.members.get(member).into_iter();
        member.flat_map(|member| member.namespaces.keys().copied())
    }

    /// Returns whether a member has one of these namespaces, too. The relay takes this as a sign
    /// that it is in one store with their holder.
    pub(crate) fn has_any(&self, member: &PeerId, mut namespaces: impl Iterator<Item = u64>) -> bool {
        let member = self.members.get(member);
        member.is_some_and(|member| namespaces.any(|hash| member.namespaces.contains_key(&hash)))
    }

    /// Returns whether two members have a common namespace.
    pub(crate) fn share_a_namespace(&self, one: &PeerId, other: &PeerId) -> bool {
        self.has_any(other, self.namespaces_of(one))
    }

    /// Returns the registrations that have changed since the last call.
    pub(crate) fn take_changes(&mut self, now: Instant) -> Vec<Change> {
        self.registry.take_changes(now)
    }

    /// Handles the end of a member's last connection.
    pub(crate) fn on_disconnected(&mut self, member: &PeerId) {
        self.members.remove(member);
        self.registry.leave(member);
    }

    /// Handles a request. Returns the response, or `None` if the request has none.
    pub(crate) fn respond(&mut self, member: PeerId, request: Request, now: Instant) -> Option<Response> {
        let response = match request {
            Request::Register(request) => Response::Register(self.register(member, request, now)),
            Request::Discover(request) => Response::Discover(self.discover(member, &request, now)),
            Request::Unregister(request) => {
                // The rate limit does not apply here: a refused request would leave an outdated
                // registration.
                if let Ok(namespace) = namespace(request.namespace) {
                    self.registry.unregister(&member, &namespace);
                }
                return None;
            }
        };
        if let Response::Register(Err(refusal)) | Response::Discover(Err(refusal)) = response {
            tracing::debug!(%member, ?refusal, "refused a request");
        }
        Some(response)
    }

    /// Registers a member. Returns the lifetime of the registration, in seconds.
    fn register(&mut self, member: PeerId, request: Register, now: Instant) -> Result<u64, Refusal> {
        let source = self.try_charge(&member, now)?;
        let namespace = namespace(request.namespace)?;
        let seconds = request.seconds.unwrap_or(*TTL_SECONDS.end());
        if !TTL_SECONDS.contains(&seconds) {
            return Err(Refusal::InvalidTtl);
        }
        let record = self.verified(member, &request.record.ok_or(Refusal::InvalidRecord)?)?;
        let expires_at = now + Duration::from_secs(seconds);
        self.registry
            .register(member, source, namespace.clone(), record, expires_at, now)
            .map_err(|Full| Refusal::Unavailable)?;
        tracing::debug!(%member, ?namespace, seconds, "registered");
        self.record_namespace(&member, &namespace, now);
        Ok(seconds)
    }

    /// Checks and counts a request for members, whose answer may come from elsewhere.
    pub(crate) fn begin_search(&mut self, member: PeerId, request: &Discover, now: Instant) -> Result<Search, Refusal> {
        let source = self.try_charge(&member, now)?;
        // A namespace is required: a client that does not know a store's namespace must not learn
        // that the store exists.
        let namespace = namespace(request.namespace.clone())?;
        self.record_namespace(&member, &namespace, now);
        Ok(Search {
            member,
            source,
            namespace,
            limit: request.limit.unwrap_or(u64::MAX).min(DISCOVERED_MAX as u64) as usize,
        })
    }

    fn discover(&mut self, member: PeerId, request: &Discover, now: Instant) -> Result<Discovered, Refusal> {
        let Search { namespace, limit, .. } = self.begin_search(member, request, now)?;
        let discovered = self
            .registry
            .discover(&member, &namespace, request.cookie.as_deref(), limit, now)
            .map_err(|cookie::InvalidCookie| Refusal::InvalidCookie)?;
        tracing::debug!(%member, ?namespace, count = discovered.registrations.len(), "discovered");
        Ok(discovered)
    }

    fn record_namespace(&mut self, member: &PeerId, name: &Namespace, now: Instant) {
        if let Some(member) = self.members.get_mut(member) {
            let hash = blake3::hash(name.as_bytes());
            member.record_namespace(u64::from_le_bytes(std::array::from_fn(|at| hash.as_bytes()[at])), now);
        }
    }

    /// Checks that a member has signed a record. All its registrations then share one copy.
    fn verified(&mut self, peer: PeerId, record: &[u8]) -> Result<Bytes, Refusal> {
        let last = &mut self.members.get_mut(&peer).ok_or(Refusal::Unavailable)?.record;
        match last {
            Some(last) if *last == record => Ok(last.clone()),
            _ if signer(record)? != peer => Err(Refusal::NotAuthorized),
            _ => Ok(last.insert(Bytes::copy_from_slice(record)).clone()),
        }
    }

    /// Counts a request against the member's rate limit and returns the member's source. Refuses
    /// requests of members that have disconnected: a request may arrive after the last connection
    /// has closed, and its registration would then never be removed.
    fn try_charge(&mut self, member: &PeerId, now: Instant) -> Result<Source, Refusal> {
        let member = self.members.get_mut(member).ok_or(Refusal::Unavailable)?;
        let is_allowed = member.allowance.try_take(now);
        is_allowed.then_some(member.source).ok_or(Refusal::Unavailable)
    }
}

fn namespace(text: Option<String>) -> Result<Namespace, Refusal> {
    text.and_then(Namespace::new).ok_or(Refusal::InvalidNamespace)
}

/// Returns the peer that a record describes, if that peer has signed it.
fn signer(record: &[u8]) -> Result<PeerId, Refusal> {
    if record.len() > RECORD_BYTES_MAX {
        return Err(Refusal::InvalidRecord);
    }
    // Members decode records with the same code. One record that they cannot decode would make them
    // discard the whole response.
    SignedEnvelope::from_protobuf_encoding(record)
        .ok()
        .and_then(|envelope| PeerRecord::from_signed_envelope(envelope).ok())
        .map(|record| record.peer_id())
        .ok_or(Refusal::InvalidRecord)
}

#[cfg(test)]
mod tests;
