//! Circuits: connections between two members through the relay, until they have a direct path.
//!
//! This is a server for libp2p's circuit relay v2 (libp2p specification `relay/circuit-v2.md`). It
//! replaces the server of libp2p-relay 0.22, which has no limit for bytes per second, does not let
//! its user decide which peers may connect, and counts a renewal as a second reservation.
//!
//! The behaviour reports each request of a member as a [`Request`]. The relay knows who is
//! registered under which namespace. It responds with [`Circuits::reserve`], [`Circuits::connect`]
//! or [`Circuits::refuse`].
//!
//! In a cluster, the two members may be at different processes. Each of these then runs one half of
//! the circuit, and a *tunnel* joins them: [`Circuits::connect_through`] and [`Circuits::accept`].

mod circuit;
mod forward;
mod handler;
mod wire;

use std::{
    collections::{HashMap, VecDeque},
    io,
    sync::{Arc, Mutex},
    task::{Context, Poll},
    time::{Instant, SystemTime},
};

use futures::{FutureExt as _, channel::oneshot, future::BoxFuture};
use libp2p::{
    Multiaddr, PeerId,
    core::{Endpoint, transport::PortUse},
    swarm::{
        CloseConnection, ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, NotifyHandler, THandler,
        THandlerInEvent, THandlerOutEvent, ToSwarm,
    },
};
use tokio::sync::watch;

pub(crate) use self::{
    circuit::Pipe,
    wire::{Services, Status},
};
use self::{
    circuit::{Circuit, Party, respond},
    handler::{Handler, ToHandler},
    wire::{HopMessage, HopRequest, Limit, Reservation},
};
use crate::{
    limits::{self, Limits},
    shares::Shares,
    source::{Site, Source},
    tasks::Tasks,
    token_bucket::TokenBucket,
};

/// Number of sites with token buckets from which on the full buckets are removed.
const SITES_PRUNE_THRESHOLD: usize = 1_024;

/// A request of a member that has no response yet.
#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) member: PeerId,
    pub(crate) connection: ConnectionId,
    inbound: handler::InboundRequest,
}

impl Request {
    /// Returns the peer to connect to, or `None` if the member asks for a reservation.
    pub(crate) fn destination(&self) -> Option<PeerId> {
        match self.inbound.request {
            HopRequest::Reserve => None,
            HopRequest::Connect(to) => Some(to),
        }
    }
}

/// A request for a circuit, as one process passes it to another.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Call {
    pub(crate) from: PeerId,
    pub(crate) source: Source,
    pub(crate) to: PeerId,
}

/// The libp2p behaviour: all reservations and circuits.
pub(crate) struct Circuits {
    limits: Limits,
    services: Services,
    /// The admitted connections.
    connections: HashMap<ConnectionId, Sender>,
    /// Tells the circuits of a connection when the relay has closed it. yamux does not wake their
    /// readers then.
    close_signals: HashMap<ConnectionId, watch::Sender<()>>,
    members: HashMap<PeerId, Member>,
    reservations: Shares<PeerId>,
    /// The reservations that have begun, moved to another connection, or ended.
    changes: Vec<(PeerId, Option<ConnectionId>)>,
    sites: HashMap<Site, SiteBuckets>,
    running: Tasks<()>,
    events: VecDeque<ToSwarm<Request, ToHandler>>,
}

/// The limits to which the requests and the bytes of a connection count.
#[derive(Clone)]
struct Sender {
    source: Source,
    /// The daily traffic of its subject.
    traffic: Option<Arc<Mutex<TokenBucket>>>,
}

/// A connected member.
struct Member {
    connections: Vec<ConnectionId>,
    /// The connection on which the member last requested its reservation.
    reserved: Option<ConnectionId>,
    request_limit: TokenBucket,
    /// Counts the member's circuits: each of them holds a clone.
    circuits: Arc<()>,
}

/// The token buckets of one site.
struct SiteBuckets {
    request_limit: TokenBucket,
    bytes: Arc<Mutex<TokenBucket>>,
}

impl SiteBuckets {
    fn is_prunable(&self, now: Instant) -> bool {
        // With a count of 1, no circuit holds the bucket, so the lock is free.
        let is_idle = Arc::strong_count(&self.bytes) == 1 && self.bytes.lock().is_ok_and(|bytes| bytes.is_full(now));
        is_idle && self.request_limit.is_full(now)
    }
}

impl Circuits {
    pub(crate) fn new(limits: Limits, services: Services) -> Self {
        Self {
            connections: HashMap::new(),
            close_signals: HashMap::new(),
            members: HashMap::new(),
            reservations: Shares::new(limits.reservations, limits.connections_per_address),
            changes: Vec::new(),
            sites: HashMap::new(),
            running: Tasks::new(limits.circuits, limits.circuits_per_address()),
            events: VecDeque::new(),
            limits,
            services,
        }
    }

    /// Handles a connection whose requests may be answered from now on.
    pub(crate) fn on_admitted(
        &mut self,
        connection: ConnectionId,
        source: Source,
        traffic: Option<Arc<Mutex<TokenBucket>>>,
    ) {
        self.connections.insert(connection, Sender { source, traffic });
    }

    /// Returns the number of reservations.
    pub(crate) fn reservations(&self) -> usize {
        self.reservations.len()
    }

    pub(crate) fn has_reservation(&self, member: &PeerId) -> bool {
        self.reserved_by(member).is_some()
    }

    /// Returns the connection of each reservation that has changed since the last call, in order.
    pub(crate) fn take_changes(&mut self) -> Vec<(PeerId, Option<ConnectionId>)> {
        std::mem::take(&mut self.changes)
    }

    /// Returns the number of circuits.
    pub(crate) fn circuits(&self) -> usize {
        self.running.len()
    }

    /// Gives a member a reservation, or renews the one that it has, and tells it the `addresses` at
    /// which others reach it. Returns false if the request was refused.
    pub(crate) fn reserve(&mut self, request: Request, addresses: Vec<Multiaddr>, now: Instant) -> bool {
        let slot = self
            .try_charge(&request, now)
            .and_then(|source| self.reservations.take(request.member, source).ok());
        let (Some(evicted), Some(member)) = (slot, self.members.get_mut(&request.member)) else {
            self.refuse(request, Status::ResourceLimitExceeded);
            return false;
        };
        if member.reserved != Some(request.connection) {
            self.changes.push((request.member, Some(request.connection)));
        }
        // The member has moved to another network. Closing the old connection ends its circuits,
        // so the other members need not wait for a timeout.
        let old = member
            .reserved
            .replace(request.connection)
            .filter(|old| *old != request.connection);
        self.events.extend(old.map(|old| ToSwarm::CloseConnection {
            peer_id: request.member,
            connection: CloseConnection::One(old),
        }));
        self.events.push_back(ToSwarm::NotifyHandler {
            peer_id: request.member,
            handler: NotifyHandler::One(request.connection),
            event: ToHandler::KeepAlive,
        });
        self.events.extend(evicted.map(|peer_id| ToSwarm::CloseConnection {
            peer_id,
            connection: CloseConnection::All,
        }));
        let expires = SystemTime::now() + limits::RESERVATION_DURATION;
        let reservation = Reservation {
            expire: expires
                .duration_since(SystemTime::UNIX_EPOCH)
                .unwrap_or_default()
                .as_secs(),
            addresses: addresses.iter().map(|address| address.to_vec()).collect(),
        };
        respond(
            request.inbound.stream,
            HopMessage {
                reservation: Some(reservation),
                services: Some(self.services),
                limit: Some(Limit::of(&self.limits)),
                ..HopMessage::response(Status::Ok)
            },
        );
        true
    }

    /// Connects a member to the peer that it asked for, if `may_connect` allows the pair. Returns
    /// false if `may_connect` or a limit forbids the circuit.
    pub(crate) fn connect(
        &mut self,
        request: Request,
        now: Instant,
        may_connect: impl FnOnce(&PeerId, &PeerId) -> bool,
    ) -> bool {
        let Some((call, caller)) = self.admit_call(&request, now) else {
            self.refuse(request, Status::ResourceLimitExceeded);
            return false;
        };
        let is_allowed = may_connect(&call.from, &call.to);
        self.offer(call, Box::new(request.inbound.stream), caller, is_allowed, now)
    }

    /// Connects a member to a peer at another process, through the tunnel that `open` returns.
    /// Returns false if a limit forbids the circuit.
    pub(crate) fn connect_through(
        &mut self,
        request: Request,
        now: Instant,
        open: impl FnOnce(Call) -> BoxFuture<'static, io::Result<Pipe>>,
    ) -> bool {
        let Some((call, caller)) = self.admit_call(&request, now) else {
            self.refuse(request, Status::ResourceLimitExceeded);
            return false;
        };
        let circuit = Circuit {
            caller: Box::new(request.inbound.stream),
            callee: circuit::through(open(call)).boxed(),
            parties: [caller, Party::default()],
        };
        self.spawn(call.source, circuit)
    }

    /// Connects the tunnel of another process to a member, if the pair `is_allowed`. Returns false
    /// if it is not, or if a limit forbids the circuit.
    pub(crate) fn accept(&mut self, call: Call, tunnel: Pipe, is_allowed: bool, now: Instant) -> bool {
        self.offer(call, tunnel, Party::default(), is_allowed, now)
    }

    /// Responds with a refusal.
    pub(crate) fn refuse(&self, request: Request, status: Status) {
        tracing::debug!(member = %request.member, request = ?request.inbound, ?status, "refused");
        respond(request.inbound.stream, HopMessage::response(status));
    }

    /// Applies the limits of a member that asks for a circuit.
    fn admit_call(&mut self, request: &Request, now: Instant) -> Option<(Call, Party)> {
        let call = Call {
            from: request.member,
            source: self.try_charge(request, now)?,
            to: request.destination()?,
        };
        Some((call, self.party(&call.from, request.connection, now)?))
    }

    /// Begins a circuit to a member of this process.
    fn offer(&mut self, call: Call, stream: Pipe, caller: Party, is_allowed: bool, now: Instant) -> bool {
        // The status is the same in both cases: a stranger must not learn who is connected.
        let Some(connection) = self.reserved_by(&call.to).filter(|_| is_allowed) else {
            tracing::debug!(?call, is_allowed, "no reservation for a circuit");
            respond(stream, HopMessage::response(Status::NoReservation));
            return is_allowed;
        };
        let Some(callee) = self.party(&call.to, connection, now) else {
            respond(stream, HopMessage::response(Status::ResourceLimitExceeded));
            return false;
        };
        let (opened, opening) = oneshot::channel();
        let circuit = Circuit {
            caller: stream,
            callee: circuit::offer(opening, call.from, Limit::of(&self.limits)).boxed(),
            parties: [caller, callee],
        };
        let is_spawned = self.spawn(call.source, circuit);
        self.events.extend(is_spawned.then_some(ToSwarm::NotifyHandler {
            peer_id: call.to,
            handler: NotifyHandler::One(connection),
            event: ToHandler::Open(opened),
        }));
        is_spawned
    }

    fn spawn(&mut self, source: Source, circuit: Circuit) -> bool {
        if !self.running.has_room_for(source) {
            respond(circuit.caller, HopMessage::response(Status::ResourceLimitExceeded));
            return false;
        }
        self.running.spawn(source, |_| circuit.run(self.limits.clone())).is_ok()
    }

    /// Counts a circuit of a member. Returns `None` if it has as many as it may.
    fn party(&mut self, member: &PeerId, connection: ConnectionId, now: Instant) -> Option<Party> {
        let circuits = &self.members.get(member)?.circuits;
        let has_room = Arc::strong_count(circuits) <= self.limits.circuits_per_peer;
        Some(Party {
            _counter: has_room.then(|| Arc::clone(circuits))?,
            buckets: self.buckets(connection, now),
            closed: Some(self.close_signals.entry(connection).or_default().subscribe()),
        })
    }

    fn reserved_by(&self, member: &PeerId) -> Option<ConnectionId> {
        self.members.get(member)?.reserved
    }

    /// Applies the rate limits of the member and its address. Returns the source of the connection,
    /// or `None` if the request exceeds a limit. The member's own bucket comes first, so that a
    /// request refused there takes no token from its address.
    fn try_charge(&mut self, request: &Request, now: Instant) -> Option<Source> {
        let source = self.connections.get(&request.connection)?.source;
        let is_allowed = self.members.get_mut(&request.member)?.request_limit.try_take(now);
        (is_allowed && (source.is_local() || self.site_buckets(source, now).request_limit.try_take(now)))
            .then_some(source)
    }

    fn site_buckets(&mut self, source: Source, now: Instant) -> &mut SiteBuckets {
        if self.sites.len() >= SITES_PRUNE_THRESHOLD.max(2 * self.connections.len()) {
            self.sites.retain(|_, site_buckets| !site_buckets.is_prunable(now));
        }
        let site = source.site();
        self.sites.entry(site).or_insert_with(|| SiteBuckets {
            request_limit: TokenBucket::new(limits::REQUEST_RATE_PER_ADDRESS.times(site.shares()), now),
            bytes: Arc::new(Mutex::new(TokenBucket::new(
                self.limits.address_rate().times(site.shares()),
                now,
            ))),
        })
    }

    /// Returns the token buckets for the bytes that one end of a circuit sends: its own, and those
    /// that it shares with its site and its subject.
    fn buckets(&mut self, end: ConnectionId, now: Instant) -> forward::Buckets {
        let mut buckets = vec![Arc::new(Mutex::new(TokenBucket::new(self.limits.circuit_rate(), now)))];
        if let Some(Sender { source, traffic }) = self.connections.get(&end).cloned() {
            buckets.extend((!source.is_local()).then(|| Arc::clone(&self.site_buckets(source, now).bytes)));
            buckets.extend(traffic);
        }
        buckets
    }

    fn remove_connection(&mut self, peer: &PeerId, connection: ConnectionId) {
        self.connections.remove(&connection);
        let Some(member) = self.members.get_mut(peer) else {
            return;
        };
        member.connections.retain(|other| *other != connection);
        let ended = member.reserved.take_if(|reserved| *reserved == connection);
        self.changes.extend(ended.map(|_| (*peer, None)));
        if member.connections.is_empty() {
            self.members.remove(peer);
        }
        if self.members.get(peer).is_none_or(|member| member.reserved.is_none()) {
            self.reservations.free(peer);
        }
    }
}

impl NetworkBehaviour for Circuits {
    type ConnectionHandler = Handler;
    type ToSwarm = Request;

    fn handle_established_inbound_connection(
        &mut self,
        _: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        Ok(Handler::new())
    }

    fn handle_established_outbound_connection(
        &mut self,
        _: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        Ok(Handler::new())
    }

    fn on_swarm_event(&mut self, event: FromSwarm) {
        match event {
            FromSwarm::ConnectionEstablished(established) => {
                let member = self.members.entry(established.peer_id).or_insert_with(|| Member {
                    connections: Vec::new(),
                    reserved: None,
                    request_limit: TokenBucket::new(limits::REQUEST_RATE_PER_PEER, Instant::now()),
                    circuits: Arc::default(),
                });
                member.connections.push(established.connection_id);
            }
            FromSwarm::ConnectionClosed(closed) => {
                // If the member has closed it, its last data is still forwarded.
                if let Some(signal) = self.close_signals.remove(&closed.connection_id)
                    && closed.cause.is_none()
                {
                    signal.send_replace(());
                }
                self.remove_connection(&closed.peer_id, closed.connection_id);
            }
            _ => {}
        }
    }

    fn on_connection_handler_event(
        &mut self,
        member: PeerId,
        connection: ConnectionId,
        inbound: THandlerOutEvent<Self>,
    ) {
        self.events.push_back(ToSwarm::GenerateEvent(Request {
            member,
            connection,
            inbound,
        }));
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        while self.running.poll_join_next(cx).is_ready() {}
        self.events.pop_front().map_or(Poll::Pending, Poll::Ready)
    }
}
