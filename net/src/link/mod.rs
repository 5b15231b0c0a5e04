//! Links to members: which connections are accepted, and the exchange of frames over them.
//!
//! A link has a circuit, a direct connection, or both for a while; see [`multipath`]. Two members
//! that discover each other at the same moment dial each other, which makes two connections on one
//! path. Both ends keep the one that the lower peer id has dialled.
//!
//! A circuit through another member is not a link. It is accepted only if there is no other
//! connection to that member, is used to set up a direct connection, and is closed when that
//! exists.
//!
//! Architecture invariant: this behaviour comes before all others that keep state about
//! connections, so that a refused connection leaves no trace in them.

mod connection;
mod control;
pub(crate) mod flow_control;
pub(crate) mod framing;
pub(crate) mod handler;
pub(crate) mod handshake;
pub(crate) mod identity;
pub(crate) mod liveness;
pub(crate) mod multipath;
mod outbox;
pub(crate) mod peer_numbers;
pub(crate) mod peers;
pub(crate) mod ping;
pub(crate) mod rate_limit;
mod throughput;
mod window;

use std::{
    collections::{HashMap, VecDeque},
    fmt,
    task::{Context, Poll},
};

use gossipstore_core::membership::Prover;
use libp2p::{
    Multiaddr, PeerId,
    core::{Endpoint, transport::PortUse},
    swarm::{
        CloseConnection, ConnectionClosed, ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, NotifyHandler,
        THandler, THandlerInEvent, THandlerOutEvent, ToSwarm, behaviour::ConnectionEstablished,
    },
};
use rand::{RngExt as _, rngs::StdRng};
use web_time::Instant;

use crate::{
    limits::LINKS_MAX,
    link::{
        connection::Connection,
        handler::{FromHandler, Handler, LinkError, ToHandler},
        handshake::{Handshake, LinkId},
        multipath::{Link, Output, Route},
        ping::PingResult,
    },
    status::PeerPath,
    transport,
    transport::known_relays::KnownRelays,
};

/// The greatest number of incoming connections that have not completed the handshake. They are
/// counted separately from links, so that silent peers cannot take the slots of members.
const UNAUTHENTICATED_MAX: usize = 16;

/// An event of a link. The behaviour reports it with the peer at the other end.
#[derive(Debug)]
pub(crate) enum LinkEvent {
    /// The link is ready, or its route has changed. The other end has authenticated as a member.
    RouteChanged(Route),
    /// A frame of this length has arrived. It is `None` if it was a copy or for the link itself.
    Received {
        connection: ConnectionId,
        frame: Option<Vec<u8>>,
        bytes: usize,
    },
    /// A gossip message has arrived.
    Gossip { connection: ConnectionId, message: Vec<u8> },
    /// The result of a ping, on any connection.
    Pinged {
        connection: ConnectionId,
        result: PingResult,
    },
    /// All frames given to [`Links::send`] for this link have been sent.
    Drained,
    /// A connection is being closed because it is no longer usable.
    Failed(LinkError),
    /// The link has ended.
    Lost {
        /// The relay, if the last connection was a circuit.
        relay: Option<PeerId>,
        /// Whether the other end closed the connection, or the network in between did.
        is_remote_close: bool,
    },
}

type Action = ToSwarm<(PeerId, LinkEvent), ToHandler>;

/// The network behaviour for links.
#[derive(Debug)]
pub(crate) struct Links {
    local: PeerId,
    prover: Prover,
    rng: StdRng,
    /// Relays are not members. No data is exchanged with them.
    relays: KnownRelays,
    links: HashMap<PeerId, Link>,
    /// The id of the next new link.
    next_id: LinkId,
    /// Circuits through other members, used only for signalling.
    signalling_circuits: HashMap<ConnectionId, PeerId>,
    actions: VecDeque<Action>,
    /// Whether every connection is refused, also to a relay.
    pub(crate) is_disconnected: bool,
}

/// Why a connection was refused.
#[derive(Debug)]
pub(crate) enum Denied {
    /// There is a better connection to the same member.
    Redundant,
    /// There are [`LINKS_MAX`] other links, or too many connections that have not authenticated.
    Full,
    /// The application has switched the network off.
    Disconnected,
}

impl fmt::Display for Denied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Redundant => write!(f, "there is a better connection to this member"),
            Self::Disconnected => write!(f, "the application has disconnected the store; call `reconnect`"),
            Self::Full => write!(
                f,
                "{LINKS_MAX} members are linked already, or too many connections are authenticating"
            ),
        }
    }
}

impl std::error::Error for Denied {}

impl Links {
    /// Makes the behaviour without any links. Peers in `relays` never become links.
    pub(crate) fn new(local: PeerId, relays: KnownRelays, prover: Prover, mut rng: StdRng) -> Self {
        Self {
            local,
            prover,
            next_id: rng.random(),
            rng,
            relays,
            links: HashMap::new(),
            signalling_circuits: HashMap::new(),
            actions: VecDeque::new(),
            is_disconnected: false,
        }
    }

    /// Sends a frame over a link. Does nothing if the link is gone; [`LinkEvent::Lost`] reports
    /// that.
    pub(crate) fn send(&mut self, member: PeerId, frame: Vec<u8>) {
        self.update(member, |link, _| link.send(frame));
    }

    /// Sends a gossip message over a link. It is dropped if too many are waiting. Returns the
    /// connection that carries it.
    pub(crate) fn gossip(&mut self, member: PeerId, message: Vec<u8>) -> Option<ConnectionId> {
        let connection = self.links.get(&member)?.best()?;
        self.actions
            .push_back(command(member, connection, ToHandler::Gossip(message)));
        Some(connection)
    }

    /// Pauses or resumes reading frames. Incoming data stays in the streams meanwhile.
    pub(crate) fn set_paused(&mut self, member: PeerId, is_paused: bool) {
        self.update(member, |link, now| link.set_paused(is_paused, now));
    }

    /// Tells whether a connection answers pings. A link avoids those that do not.
    pub(crate) fn set_unresponsive(&mut self, member: PeerId, connection: ConnectionId, is_unresponsive: bool) {
        self.update(member, |link, _| link.set_unresponsive(connection, is_unresponsive));
    }

    /// Pings the other end of a connection, which may also be a relay. Does nothing if a ping is
    /// already in progress.
    pub(crate) fn ping(&mut self, peer: PeerId, connection: ConnectionId) {
        self.actions.push_back(command(peer, connection, ToHandler::Ping));
    }

    fn update(&mut self, member: PeerId, update: impl FnOnce(&mut Link, Instant)) {
        if let Some(link) = self.links.get_mut(&member) {
            let now = Instant::now();
            update(link, now);
            link.advance(now);
            drain_outputs(member, link, &mut self.actions);
            if link.connections().is_empty() {
                self.links.remove(&member);
            }
        }
    }

    fn accept(
        &mut self,
        peer: &PeerId,
        path: Option<PeerPath>,
        is_outbound: bool,
    ) -> Result<Handler, ConnectionDenied> {
        self.check_connected()?;
        if self.relays.contains(peer) {
            // A hostile relay could list another relay as a member, and then carry its traffic.
            return match path {
                Some(PeerPath::Direct) => Ok(Handler::idle()),
                _ => Err(ConnectionDenied::new(Denied::Redundant)),
            };
        }
        let link = self.links.get(peer);
        let Some(path) = path else {
            return match link {
                Some(_) => Err(ConnectionDenied::new(Denied::Redundant)),
                None if self.links.len() + self.signalling_circuits.len() >= LINKS_MAX => {
                    Err(ConnectionDenied::new(Denied::Full))
                }
                None => Ok(Handler::idle()),
            };
        };
        // If the same end has dialled again, it knows that the older connection is gone.
        let is_from_lower = |is_outbound| is_outbound == (self.local < *peer);
        let is_better = |old: &Connection| {
            old.path() == path && !old.is_unresponsive && is_from_lower(old.is_outbound) && !is_from_lower(is_outbound)
        };
        match link {
            Some(link) if link.connections().iter().any(is_better) => Err(ConnectionDenied::new(Denied::Redundant)),
            None if self.is_full(is_outbound) => Err(ConnectionDenied::new(Denied::Full)),
            _ => {
                let challenge = handshake::challenge(link.map_or(self.next_id, |link| link.id), &mut self.rng);
                let handshake = Handshake::new(self.prover.clone(), &self.local, peer, challenge);
                Ok(Handler::new(handshake, window::bytes_max(path) as usize))
            }
        }
    }

    fn check_connected(&self) -> Result<(), ConnectionDenied> {
        match self.is_disconnected {
            true => Err(ConnectionDenied::new(Denied::Disconnected)),
            false => Ok(()),
        }
    }

    /// Adds the connection that [`Self::accept`] has just accepted.
    fn add(&mut self, member: PeerId, id: ConnectionId, relay: Option<PeerId>, is_outbound: bool) {
        let link_id = std::mem::replace(&mut self.next_id, self.rng.random());
        self.links.entry(member).or_insert_with(|| Link::new(link_id));
        self.update(member, |link, now| {
            link.add(Connection::new(id, relay, is_outbound, now))
        });
    }

    /// Returns whether there is no room for another link, dialled from here or by the other end.
    fn is_full(&self, is_outbound: bool) -> bool {
        let unauthenticated = self
            .links
            .values()
            .filter(|link| link.is_unauthenticated_inbound())
            .count();
        self.links.len() - unauthenticated >= LINKS_MAX || !is_outbound && unauthenticated >= UNAUTHENTICATED_MAX
    }
}

impl NetworkBehaviour for Links {
    type ConnectionHandler = Handler;
    type ToSwarm = (PeerId, LinkEvent);

    fn handle_pending_outbound_connection(
        &mut self,
        _: ConnectionId,
        _: Option<PeerId>,
        _: &[Multiaddr],
        _: Endpoint,
    ) -> Result<Vec<Multiaddr>, ConnectionDenied> {
        self.check_connected().map(|()| Vec::new())
    }

    fn handle_established_inbound_connection(
        &mut self,
        _: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.accept(&peer, transport::path(local), false)
    }

    fn handle_established_outbound_connection(
        &mut self,
        _: ConnectionId,
        peer: PeerId,
        address: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.accept(&peer, transport::path(address), true)
    }

    fn on_swarm_event(&mut self, event: FromSwarm) {
        match event {
            FromSwarm::ConnectionEstablished(ConnectionEstablished {
                peer_id,
                connection_id,
                endpoint,
                ..
            }) => {
                if self.relays.contains(&peer_id) {
                    return;
                }
                if transport::path_of(endpoint).is_none() {
                    self.signalling_circuits.insert(connection_id, peer_id);
                    return;
                }
                // The member is connected now, so the circuits for signalling are no longer needed.
                let signalling = self.signalling_circuits.extract_if(|_, member| *member == peer_id);
                self.actions
                    .extend(signalling.map(|(connection, peer_id)| close(connection, peer_id)));
                let relay = self.relays.circuit_relay(endpoint);
                self.add(peer_id, connection_id, relay, endpoint.is_dialer());
            }
            FromSwarm::ConnectionClosed(ConnectionClosed {
                peer_id,
                connection_id,
                cause,
                ..
            }) => {
                self.signalling_circuits.remove(&connection_id);
                self.update(peer_id, |link, _| link.remove(connection_id, cause.is_some()));
            }
            _ => {}
        }
    }

    fn on_connection_handler_event(&mut self, peer: PeerId, connection: ConnectionId, event: THandlerOutEvent<Self>) {
        if let FromHandler::Pinged(result) = event {
            self.actions
                .push_back(ToSwarm::GenerateEvent((peer, LinkEvent::Pinged { connection, result })));
        }
        self.update(peer, |link, now| link.handle(connection, event, now));
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        // Nothing has to be woken: the swarm polls again after every call that adds an action.
        self.actions.pop_front().map_or(Poll::Pending, Poll::Ready)
    }
}

fn drain_outputs(member: PeerId, link: &mut Link, actions: &mut VecDeque<Action>) {
    while let Some(output) = link.outputs.pop_front() {
        actions.push_back(match output {
            Output::Report(event) => ToSwarm::GenerateEvent((member, event)),
            Output::Command(connection, event) => command(member, connection, event),
            Output::Close(connection) => close(connection, member),
        });
    }
}

fn command(peer_id: PeerId, connection: ConnectionId, event: ToHandler) -> Action {
    ToSwarm::NotifyHandler {
        peer_id,
        handler: NotifyHandler::One(connection),
        event,
    }
}

fn close(connection: ConnectionId, peer_id: PeerId) -> Action {
    ToSwarm::CloseConnection {
        peer_id,
        connection: CloseConnection::One(connection),
    }
}

#[cfg(test)]
mod tests;
