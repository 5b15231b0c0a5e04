//! Requests to relays: the clients of `/rendezvous/1.0.0` (libp2p specification
//! `rendezvous/README.md`), of admission and of hints.
//!
//! It only carries requests and answers; [`registrations`](super::registrations) decides when.
//! libp2p's client is not used: it panics if a relay answers with a request, and its address book,
//! which members do not need, makes the download larger.

mod handler;
mod wire;

use std::{
    collections::VecDeque,
    io,
    task::{Context, Poll},
};

pub(crate) use gossipstore_relay_protocol::rendezvous::Refusal;
use libp2p::{
    Multiaddr, PeerId,
    core::{Endpoint, PeerRecord, transport::PortUse},
    identity::Keypair,
    multiaddr::Protocol,
    swarm::{ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, NotifyHandler, ToSwarm},
};

use self::handler::Handler;
pub(crate) use self::wire::{Answer, Cookie, Discovered, Namespace, Request};
use crate::link::channels::StoreKey;

/// The network behaviour. It reports each answer with the relay that gave it. A request gets no
/// answer if its connection ends.
pub(crate) struct Requests {
    /// This node's signed peer record.
    record: Vec<u8>,
    /// The open connections, the oldest first.
    connections: Vec<(PeerId, ConnectionId)>,
    actions: VecDeque<ToSwarm<(PeerId, Answer), Request>>,
}

impl Requests {
    pub(crate) fn new(keypair: &Keypair) -> io::Result<Self> {
        // Members dial each other through the relay that lists them, so the address is not used.
        // Thus a registration need not wait for the reservation.
        let record = PeerRecord::new(keypair, vec![Protocol::P2pCircuit.into()]).map_err(io::Error::other)?;
        Ok(Self {
            record: record.into_signed_envelope().into_protobuf_encoding(),
            connections: Vec::new(),
            actions: VecDeque::new(),
        })
    }

    /// Registers this node for a number of seconds. `None` lets the relay choose.
    pub(crate) fn register(&mut self, relay: PeerId, store: StoreKey, namespace: Namespace, seconds: Option<u64>) {
        self.send(relay, Request::register(store, namespace, self.record.clone(), seconds));
    }

    /// Sends a request, if the relay is connected.
    pub(crate) fn send(&mut self, relay: PeerId, request: Request) {
        // A second connection is closed at once, unless it replaces the first.
        if let Some((_, connection)) = self.connections.iter().find(|(peer, _)| *peer == relay) {
            self.actions.push_back(ToSwarm::NotifyHandler {
                peer_id: relay,
                handler: NotifyHandler::One(*connection),
                event: request,
            });
        }
    }
}

impl NetworkBehaviour for Requests {
    type ConnectionHandler = Handler;
    type ToSwarm = (PeerId, Answer);

    fn handle_established_inbound_connection(
        &mut self,
        _: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<Handler, ConnectionDenied> {
        Ok(Handler::default())
    }

    fn handle_established_outbound_connection(
        &mut self,
        _: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<Handler, ConnectionDenied> {
        Ok(Handler::default())
    }

    fn on_swarm_event(&mut self, event: FromSwarm) {
        match event {
            FromSwarm::ConnectionEstablished(new) => self.connections.push((new.peer_id, new.connection_id)),
            FromSwarm::ConnectionClosed(closed) => self.connections.retain(|(_, id)| *id != closed.connection_id),
            _ => {}
        }
    }

    fn on_connection_handler_event(&mut self, relay: PeerId, _: ConnectionId, answer: Answer) {
        self.actions.push_back(ToSwarm::GenerateEvent((relay, answer)));
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Self::ToSwarm, Request>> {
        // Nothing has to be woken: the swarm polls again after every call that adds an action.
        self.actions.pop_front().map_or(Poll::Pending, Poll::Ready)
    }
}
