//! Links to other devices: which connections are accepted, and the exchange of frames over them.
//!
//! A link carries a channel for each store that both ends have open; see [`channels`]. It ends with
//! the last of them. A link has a circuit, a direct connection, or both for a while; see
//! [`multipath`]. Two members that discover each other at the same moment dial each other, which
//! makes two connections on one path. Both ends keep the one that the lower peer id has dialled.
//!
//! A circuit through another member is not a link. It is accepted only if there is no other
//! connection to that member, is used to set up a direct connection, and is closed when that
//! exists.
//!
//! Architecture invariant: this behaviour comes before all others that keep state about
//! connections, so that a refused connection leaves no trace in them.

pub(crate) mod channels;
mod connection;
mod control;
pub(crate) mod device;
pub(crate) mod error;
pub(crate) mod flow_control;
pub(crate) mod framing;
mod gossip_queue;
pub(crate) mod handler;
pub(crate) mod identity;
pub(crate) mod liveness;
pub(crate) mod multipath;
mod outbox;
pub(crate) mod peers;
pub(crate) mod ping;
pub(crate) mod rate_limit;
pub(crate) mod throttle;
mod throughput;
mod window;

use std::{
    collections::{HashMap, VecDeque},
    task::{Context, Poll},
};

use gossipstore_core::{membership::Prover, ordered::OrderedSet};
use libp2p::{
    Multiaddr, PeerId,
    core::{Endpoint, transport::PortUse},
    swarm::{
        ConnectionClosed, ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, THandler, THandlerInEvent,
        THandlerOutEvent, ToSwarm, behaviour::ConnectionEstablished,
    },
};
use rand::{RngExt as _, rngs::StdRng};
use web_time::Instant;

use crate::{
    limits::LINKS_MAX,
    link::{
        channels::{Channels, StoreKey},
        connection::Connection,
        device::{Action, Device, LinkEvent, close, command},
        handler::{FromHandler, Handler, LinkId, ToHandler},
        multipath::{Link, Route},
    },
    runtime::environment::Environment,
    status::PeerPath,
    transport,
    transport::known_relays::KnownRelays,
};

/// The greatest number of incoming connections that have opened no channel yet. They are
/// counted separately from links, so that silent peers cannot take the slots of members.
const UNAUTHENTICATED_MAX: usize = 16;

/// The network behaviour for links.
#[derive(Debug)]
pub(crate) struct Links {
    local: PeerId,
    stores: HashMap<StoreKey, Prover>,
    rng: StdRng,
    environment: Environment,
    /// Relays are not members. No data is exchanged with them.
    relays: KnownRelays,
    links: HashMap<PeerId, Device>,
    /// The links that may have frames to send.
    unflushed: OrderedSet<PeerId>,
    /// The id of the next new link.
    next_id: LinkId,
    /// Circuits through other members, used only for signalling.
    signalling_circuits: HashMap<ConnectionId, PeerId>,
    actions: VecDeque<Action>,
}

/// Why a connection was refused.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Denied {
    /// There is a better connection to the same member.
    #[error("there is a better connection to this member")]
    Redundant,
    /// There are [`LINKS_MAX`] other links, or too many connections that have not authenticated.
    #[error("{LINKS_MAX} devices are linked already, or too many connections are authenticating")]
    Full,
}

impl Links {
    /// Makes the behaviour without any links. Peers in `relays` never become links.
    pub(crate) fn new(local: PeerId, relays: KnownRelays, mut rng: StdRng, environment: Environment) -> Self {
        Self {
            environment,
            local,
            stores: HashMap::new(),
            next_id: rng.random(),
            rng,
            relays,
            links: HashMap::new(),
            signalling_circuits: HashMap::new(),
            actions: VecDeque::new(),
            unflushed: OrderedSet::new(),
        }
    }

    /// Lets other devices open channels for a store.
    pub(crate) fn add_store(&mut self, store: StoreKey, prover: Prover) {
        self.links
            .values_mut()
            .for_each(|device| device.channels.add_store(store, &prover));
        self.stores.insert(store, prover);
    }

    /// Closes all channels of a store.
    pub(crate) fn remove_store(&mut self, store: StoreKey) {
        self.stores.remove(&store);
        for peer in self.links.keys().copied().collect::<Vec<_>>() {
            self.update(peer, |device, _| device.channels.remove_store(store));
        }
    }

    /// Asks a device for a channel. Returns `false` if there is no link to it.
    pub(crate) fn open(&mut self, store: StoreKey, member: PeerId) -> bool {
        self.update(member, |device, _| device.channels.open(store));
        self.links.contains_key(&member)
    }

    /// Closes a channel. No event reports that.
    pub(crate) fn close(&mut self, store: StoreKey, member: PeerId) {
        self.update(member, |device, _| device.channels.close(store));
    }

    /// Returns how a linked device is reached.
    pub(crate) fn route(&self, member: &PeerId) -> Option<Route> {
        self.links.get(member)?.link.route()
    }

    /// Sends a frame. Does nothing if the channel is gone; an event reports that.
    pub(crate) fn send(&mut self, store: StoreKey, member: PeerId, frame: &[u8]) {
        if let Some(device) = self.links.get_mut(&member) {
            device.channels.send(store, frame);
            self.unflushed.insert(member);
        }
    }

    /// Sends a gossip message. It is dropped if too many are waiting. Returns the connection that
    /// carries it.
    pub(crate) fn gossip(&mut self, store: StoreKey, member: PeerId, message: Vec<u8>) -> Option<ConnectionId> {
        let Device { link, channels } = self.links.get(&member)?;
        let (connection, channel) = link.best().zip(channels.id_of(store))?;
        self.actions
            .push_back(command(member, connection, ToHandler::Gossip(channel, message)));
        Some(connection)
    }

    /// Pauses or resumes reading frames. Incoming data stays in the streams meanwhile.
    pub(crate) fn set_paused(&mut self, member: PeerId, is_paused: bool) {
        self.update(member, |device, now| device.link.set_paused(is_paused, now));
    }

    /// Tells whether a connection answers pings. A link avoids those that do not.
    pub(crate) fn set_unresponsive(&mut self, member: PeerId, connection: ConnectionId, is_unresponsive: bool) {
        self.update(member, |device, _| {
            device.link.set_unresponsive(connection, is_unresponsive)
        });
    }

    /// Pings the other end of a connection, which may also be a relay. Does nothing if a ping is
    /// already in progress.
    pub(crate) fn ping(&mut self, peer: PeerId, connection: ConnectionId) {
        self.actions.push_back(command(peer, connection, ToHandler::Ping));
    }

    fn update(&mut self, peer: PeerId, update: impl FnOnce(&mut Device, Instant)) {
        let Some(device) = self.links.get_mut(&peer) else {
            return;
        };
        let now = Instant::now();
        update(device, now);
        device.link.advance(now);
        device.drain(peer, &mut self.actions);
        if device.link.connections().is_empty() {
            self.links.remove(&peer);
        } else {
            self.unflushed.insert(peer);
        }
    }

    /// Fills the window of a link with the frames of its channels, or ends it if it has none left.
    fn flush(&mut self, peer: PeerId) {
        self.update(peer, |Device { link, channels }, _| {
            if channels.is_finished() {
                link.end();
            }
            while link.has_room()
                && let Some(frame) = channels.next_frame()
            {
                link.send(frame);
            }
        });
        self.unflushed.remove(&peer);
    }

    fn accept(
        &mut self,
        peer: &PeerId,
        path: Option<PeerPath>,
        is_outbound: bool,
    ) -> Result<Handler, ConnectionDenied> {
        if self.relays.contains(peer) {
            // A hostile relay could list another relay as a member, and then carry its traffic.
            return match path {
                Some(PeerPath::Direct) => Ok(Handler::idle()),
                _ => Err(ConnectionDenied::new(Denied::Redundant)),
            };
        }
        let link = self.links.get(peer).map(|device| &device.link);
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
            _ => Ok(Handler::new(
                link.map_or(self.next_id, |link| link.id),
                window::bytes_max(path) as usize,
                &self.environment,
            )),
        }
    }

    /// Adds the connection that [`Self::accept`] has just accepted.
    fn add(&mut self, member: PeerId, id: ConnectionId, relay: Option<PeerId>, is_outbound: bool) {
        let link_id = std::mem::replace(&mut self.next_id, self.rng.random());
        self.links.entry(member).or_insert_with(|| {
            let mut channels = Channels::new(&self.local, &member);
            self.stores
                .iter()
                .for_each(|(store, prover)| channels.add_store(*store, prover));
            let link = Link::new(link_id);
            Device { link, channels }
        });
        self.update(member, |device, now| {
            device.link.add(Connection::new(id, relay, is_outbound, now))
        });
    }

    /// Returns whether there is no room for another link, dialled from here or by the other end.
    fn is_full(&self, is_outbound: bool) -> bool {
        let unauthenticated = self
            .links
            .values()
            .filter(|device| device.is_unauthenticated_inbound())
            .count();
        self.links.len() - unauthenticated >= LINKS_MAX || !is_outbound && unauthenticated >= UNAUTHENTICATED_MAX
    }
}

impl NetworkBehaviour for Links {
    type ConnectionHandler = Handler;
    type ToSwarm = (PeerId, LinkEvent);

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
                self.update(peer_id, |device, _| device.link.remove(connection_id, cause.is_some()));
            }
            _ => {}
        }
    }

    fn on_connection_handler_event(&mut self, peer: PeerId, connection: ConnectionId, event: THandlerOutEvent<Self>) {
        if let FromHandler::Pinged(result) = event {
            self.actions
                .push_back(ToSwarm::GenerateEvent((peer, LinkEvent::Pinged { connection, result })));
        }
        self.update(peer, |device, now| device.link.handle(connection, event, now));
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        // Frames are taken as late as possible, so that all stores have their turn, and a store
        // gets one `Drained` for a whole burst.
        while self.actions.is_empty()
            && let Some(&peer) = self.unflushed.iter().next()
        {
            self.flush(peer);
        }
        // Nothing has to be woken: the swarm polls again after every call that adds an action.
        self.actions.pop_front().map_or(Poll::Pending, Poll::Ready)
    }
}

#[cfg(test)]
mod tests;
