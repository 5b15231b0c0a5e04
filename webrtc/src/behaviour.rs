//! The behaviour: tracks open circuits and circuit addresses, and provides signalling streams.

use std::{
    collections::{HashMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
};

use either::Either;
use futures::{StreamExt as _, channel::mpsc};
use libp2p_core::{
    Endpoint, Multiaddr,
    transport::{PortUse, TransportError},
};
use libp2p_identity::PeerId;
use libp2p_swarm::{
    ConnectionDenied, ConnectionId, DialError, DialFailure, ExpiredListenAddr, FromSwarm, NetworkBehaviour,
    NewListenAddr, NotifyHandler, THandler, THandlerInEvent, THandlerOutEvent, ToSwarm,
    behaviour::{ConnectionClosed, ConnectionEstablished},
    dial_opts::{DialOpts, PeerCondition},
    dummy,
};

use crate::{
    address::{announced, is_circuit},
    config::{IceServer, SharedConfig},
    error::Error,
    handler::{Handler, Incoming, Open},
    request::{DialRequest, LISTENER_EVENTS_MAX, ListenerEvent, Request},
    turn::TurnPeers,
};

/// Provides the signalling streams for direct connections; see [the crate](crate). It emits no
/// events of its own: the swarm reports the resulting connections and addresses.
pub struct Behaviour {
    local: PeerId,
    config: SharedConfig,
    pub(crate) turn_peers: TurnPeers,
    requests: mpsc::Receiver<Request>,
    /// The open circuits of each peer. Any of them can be used for signalling.
    circuits: HashMap<PeerId, Vec<ConnectionId>>,
    /// The circuits that are being dialled, with the requests that wait for them.
    dialling: HashMap<ConnectionId, Dialling>,
    /// The addresses at which this peer can be dialled directly, whether the transport listens or
    /// not.
    addresses: Vec<Multiaddr>,
    listener: Option<Listener>,
    /// Whether there is a listener. Shared with the handlers.
    is_listening: Arc<AtomicBool>,
    actions: VecDeque<ToSwarm<!, Open>>,
}

struct Dialling {
    peer: PeerId,
    requests: Vec<DialRequest>,
}

/// The connection to the transport, while it listens.
struct Listener {
    events: mpsc::Sender<ListenerEvent>,
    /// Events that the transport has not accepted yet: one for each address on which the swarm
    /// listens, and a few streams.
    backlog: VecDeque<ListenerEvent>,
}

impl Behaviour {
    /// Replaces the ICE servers of the configuration, for connections that begin from now on.
    pub fn set_ice_servers(&mut self, servers: Vec<IceServer>) {
        self.config.lock().ice_servers = servers;
    }

    /// Returns whether a TURN server carries the connection to a peer. The answer follows a change
    /// within two seconds.
    pub fn uses_turn(&self, peer: &PeerId) -> bool {
        self.turn_peers.lock().contains(peer)
    }

    pub(crate) fn new(local: PeerId, config: SharedConfig, requests: mpsc::Receiver<Request>) -> Self {
        Self {
            local,
            config,
            turn_peers: TurnPeers::default(),
            requests,
            circuits: HashMap::new(),
            dialling: HashMap::new(),
            addresses: Vec::new(),
            listener: None,
            is_listening: Arc::default(),
            actions: VecDeque::new(),
        }
    }

    fn dial(&mut self, request: DialRequest) {
        let DialRequest { to, reply } = request;
        // Use the newest circuit, or wait for one that is being dialled, or else dial a new one.
        if let Some(connection) = self.circuits.get(&to.peer).and_then(|circuits| circuits.last()) {
            self.actions.push_back(ToSwarm::NotifyHandler {
                peer_id: to.peer,
                handler: NotifyHandler::One(*connection),
                event: Open(reply),
            });
            return;
        }
        if let Some(dialling) = self.dialling.values_mut().find(|dialling| dialling.peer == to.peer) {
            dialling.requests.push(DialRequest { to, reply });
            return;
        }
        let Some(circuit) = to.circuit.clone() else {
            let reason = "none is open, and the address names no relay to dial one".to_owned();
            let _ = reply.send(Err(Error::NoCircuit { peer: to.peer, reason }));
            return;
        };
        let dial = DialOpts::peer_id(to.peer)
            .addresses(vec![circuit])
            // The swarm is already dialling this peer: this dial is a part of that one.
            .condition(PeerCondition::Always)
            .build();
        let dialling = Dialling {
            peer: to.peer,
            requests: vec![DialRequest { to, reply }],
        };
        self.dialling.insert(dial.connection_id(), dialling);
        self.actions.push_back(ToSwarm::Dial { opts: dial });
    }

    fn listen(&mut self, events: mpsc::Sender<ListenerEvent>) {
        let backlog = self.addresses.iter().cloned().map(ListenerEvent::NewAddress).collect();
        self.listener = Some(Listener { events, backlog });
        self.is_listening.store(true, Ordering::Relaxed);
        let confirmed = self.addresses.iter().cloned().map(ToSwarm::ExternalAddrConfirmed);
        self.actions.extend(confirmed);
    }

    fn unlisten(&mut self) {
        self.listener = None;
        self.is_listening.store(false, Ordering::Relaxed);
        let expired = self.addresses.iter().cloned().map(ToSwarm::ExternalAddrExpired);
        self.actions.extend(expired);
    }

    fn add_address(&mut self, circuit: &Multiaddr) {
        let Some(address) = announced(circuit, self.local) else {
            return;
        };
        if self.addresses.contains(&address) {
            return;
        }
        self.addresses.push(address.clone());
        if let Some(listener) = &mut self.listener {
            listener.backlog.push_back(ListenerEvent::NewAddress(address.clone()));
            self.actions.push_back(ToSwarm::ExternalAddrConfirmed(address));
        }
    }

    fn remove_address(&mut self, circuit: &Multiaddr) {
        let Some(address) = announced(circuit, self.local) else {
            return;
        };
        let count = self.addresses.len();
        self.addresses.retain(|known| *known != address);
        if self.addresses.len() == count {
            return;
        }
        if let Some(listener) = &mut self.listener {
            listener
                .backlog
                .push_back(ListenerEvent::AddressExpired(address.clone()));
            self.actions.push_back(ToSwarm::ExternalAddrExpired(address));
        }
    }

    /// Returns the handler for a new circuit, with the requests that have waited for it.
    fn handler(&mut self, connection: ConnectionId) -> THandler<Self> {
        let waiting = self.dialling.remove(&connection).into_iter();
        let replies = waiting
            .flat_map(|dialling| dialling.requests)
            .map(|request| request.reply);
        Either::Left(Handler::new(self.is_listening.clone(), replies))
    }
}

impl NetworkBehaviour for Behaviour {
    type ConnectionHandler = Either<Handler, dummy::ConnectionHandler>;
    type ToSwarm = !;

    fn handle_established_inbound_connection(
        &mut self,
        connection: ConnectionId,
        _: PeerId,
        local_address: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        if !is_circuit(local_address) {
            return Ok(Either::Right(dummy::ConnectionHandler));
        }
        Ok(self.handler(connection))
    }

    fn handle_established_outbound_connection(
        &mut self,
        connection: ConnectionId,
        _: PeerId,
        address: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        if !is_circuit(address) {
            return Ok(Either::Right(dummy::ConnectionHandler));
        }
        Ok(self.handler(connection))
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        match event {
            FromSwarm::ConnectionEstablished(ConnectionEstablished {
                peer_id,
                connection_id,
                endpoint,
                ..
            }) if is_circuit(endpoint_address(endpoint)) => {
                self.circuits.entry(peer_id).or_default().push(connection_id);
            }
            FromSwarm::ConnectionClosed(ConnectionClosed {
                peer_id, connection_id, ..
            }) => {
                if let Some(circuits) = self.circuits.get_mut(&peer_id) {
                    circuits.retain(|id| *id != connection_id);
                    if circuits.is_empty() {
                        self.circuits.remove(&peer_id);
                    }
                }
            }
            FromSwarm::DialFailure(DialFailure {
                connection_id, error, ..
            }) => {
                let Some(Dialling { peer, requests }) = self.dialling.remove(&connection_id) else {
                    return;
                };
                for request in requests {
                    let reason = explain(error);
                    let _ = request.reply.send(Err(Error::NoCircuit { peer, reason }));
                }
            }
            FromSwarm::NewListenAddr(NewListenAddr { addr, .. }) => self.add_address(addr),
            FromSwarm::ExpiredListenAddr(ExpiredListenAddr { addr, .. }) => self.remove_address(addr),
            _ => {}
        }
    }

    fn on_connection_handler_event(&mut self, from: PeerId, _: ConnectionId, event: THandlerOutEvent<Self>) {
        let Either::Left(Incoming(stream)) = event;
        match &mut self.listener {
            Some(listener) if listener.backlog.len() < LISTENER_EVENTS_MAX => {
                listener.backlog.push_back(ListenerEvent::Incoming { from, stream });
            }
            _ => tracing::debug!(%from, "not listening, or too many requests; resetting the signalling stream"),
        }
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        loop {
            if let Some(action) = self.actions.pop_front() {
                return Poll::Ready(action.map_in(Either::Left));
            }
            if let Some(listener) = &mut self.listener {
                match listener.poll(cx) {
                    Ok(()) => {}
                    Err(_) => {
                        self.unlisten();
                        continue;
                    }
                }
            }
            match self.requests.poll_next_unpin(cx) {
                Poll::Ready(Some(Request::Dial(request))) => self.dial(request),
                Poll::Ready(Some(Request::Listen(events))) => self.listen(events),
                // The transport was dropped together with its swarm, or there is nothing to do.
                Poll::Ready(None) | Poll::Pending => return Poll::Pending,
            }
        }
    }
}

impl Listener {
    /// Sends as many events as the transport accepts. Returns an error if the transport does not
    /// listen any longer.
    fn poll(&mut self, cx: &mut Context<'_>) -> Result<(), mpsc::SendError> {
        while self.events.poll_ready(cx)?.is_ready() {
            let Some(event) = self.backlog.pop_front() else {
                break;
            };
            self.events.start_send(event)?;
        }
        Ok(())
    }
}

/// Returns the address that shows whether a connection is a circuit: the dialled address, or the
/// local address of an incoming connection.
fn endpoint_address(endpoint: &libp2p_core::ConnectedPoint) -> &Multiaddr {
    match endpoint {
        libp2p_core::ConnectedPoint::Dialer { address, .. } => address,
        libp2p_core::ConnectedPoint::Listener { local_addr, .. } => local_addr,
    }
}

/// Returns why a circuit was not opened. libp2p's own message has addresses. To print those, a page
/// would have to download the encodings of all protocols.
fn explain(error: &DialError) -> String {
    match error {
        DialError::Transport(attempts) => match attempts.first() {
            Some((_, TransportError::Other(error))) => error.to_string(),
            _ => "no transport supports the address of the circuit".into(),
        },
        DialError::WrongPeerId { obtained, .. } => format!("another peer answers there, {obtained}"),
        DialError::Denied { .. } => "a behaviour of this node has denied the connection".into(),
        _ => "the dial was given up".into(),
    }
}
