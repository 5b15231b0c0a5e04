//! Test nodes: a relay and its clients.

#![allow(unreachable_code, reason = "`derive(NetworkBehaviour)` forwards events of type `!`")]

use std::{
    cell::RefCell,
    future::Future,
    pin::pin,
    rc::Rc,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use futures::{
    StreamExt as _,
    channel::mpsc,
    future::{Either, select},
};
use futures_timer::Delay;
use libp2p::{
    Multiaddr, PeerId, Stream, StreamProtocol, Swarm, Transport as _,
    core::{
        ConnectedPoint,
        muxing::StreamMuxerBox,
        transport::{MemoryTransport, OrTransport},
        upgrade::Version,
    },
    identity::Keypair,
    multiaddr::Protocol,
    noise, relay,
    swarm::{
        self, ConnectionId, DialError, NetworkBehaviour, SwarmEvent,
        dial_opts::{DialOpts, PeerCondition},
    },
    yamux,
};
use libp2p_webrtc_browser::{Config, is_circuit};
use wasm_bindgen_futures::spawn_local;

/// The protocol of the tests' own streams.
pub(crate) const ECHO: StreamProtocol = StreamProtocol::new("/echo/1");

/// The signalling protocol on circuits, for tests that write its messages by hand.
pub(crate) const SIGNALING: StreamProtocol = StreamProtocol::new("/webrtc-signaling/0.0.1");

/// Timeout of a step, with a reserve for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The handshake timeout of tests that wait for it. Long enough to make an offer on a busy machine.
const SHORT_HANDSHAKE: Duration = Duration::from_secs(3);

/// Runs a step, and panics with its name after [`TIMEOUT`].
pub(crate) async fn within<T>(description: &str, step: impl Future<Output = T>) -> T {
    match select(pin!(step), Delay::new(TIMEOUT)).await {
        Either::Left((value, _)) => value,
        Either::Right(_) => panic!("timeout after {TIMEOUT:?} while waiting for: {description}"),
    }
}

#[derive(NetworkBehaviour)]
pub(crate) struct ServerBehaviour {
    relay: relay::Behaviour,
}

#[derive(NetworkBehaviour)]
pub(crate) struct Behaviour {
    /// Lets the client also act as a relay for others.
    server: relay::Behaviour,
    relay: relay::client::Behaviour,
    pub(crate) webrtc: libp2p_webrtc_browser::Behaviour,
    pub(crate) streams: libp2p_stream::Behaviour,
}

/// A relay that runs until it is dropped.
pub(crate) struct Relay {
    pub(crate) address: Multiaddr,
    _node: Node<ServerBehaviour>,
}

impl Relay {
    pub(crate) fn start() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        let keypair = Keypair::generate_ed25519();
        let peer = keypair.public().to_peer_id();
        let transport = MemoryTransport::default()
            .upgrade(Version::V1Lazy)
            .authenticate(noise::Config::new(&keypair).unwrap())
            .multiplex(yamux::Config::default())
            .boxed();
        let behaviour = ServerBehaviour {
            relay: relay::Behaviour::new(peer, relay::Config::default()),
        };
        let mut swarm = Swarm::new(transport, behaviour, peer, swarm_config());
        let address = Multiaddr::from(Protocol::Memory(NEXT.fetch_add(1, Ordering::Relaxed)));
        swarm.listen_on(address.clone()).unwrap();
        swarm.add_external_address(address.clone());
        Self {
            address: address.with(Protocol::P2p(peer)),
            _node: Node::run(swarm),
        }
    }

    pub(crate) fn circuit(&self) -> Multiaddr {
        self.address.clone().with(Protocol::P2pCircuit)
    }

    /// Returns the address for a direct connection to `peer`.
    pub(crate) fn direct_to(&self, peer: PeerId) -> Multiaddr {
        self.circuit().with(Protocol::WebRTC).with(Protocol::P2p(peer))
    }
}

type Command<B> = Box<dyn FnOnce(&mut Swarm<B>)>;

/// A swarm in a task of its own. When this value is dropped, the swarm disappears without closing
/// its connections.
pub(crate) struct Node<B: NetworkBehaviour> {
    pub(crate) peer: PeerId,
    commands: mpsc::UnboundedSender<Command<B>>,
    events: mpsc::UnboundedReceiver<SwarmEvent<B::ToSwarm>>,
    connections: Connections,
}

/// The open connections.
type Connections = Rc<RefCell<Vec<(PeerId, ConnectionId, ConnectedPoint)>>>;

impl<B: NetworkBehaviour> Node<B> {
    fn run(mut swarm: Swarm<B>) -> Self {
        let (commands, mut received) = mpsc::unbounded::<Command<B>>();
        let (sender, events) = mpsc::unbounded();
        let peer = *swarm.local_peer_id();
        let connections = Connections::default();
        let known = connections.clone();
        spawn_local(async move {
            loop {
                futures::select! {
                    command = received.next() => match command {
                        Some(command) => command(&mut swarm),
                        None => return,
                    },
                    event = swarm.select_next_some() => {
                        track_connections(&mut known.borrow_mut(), &event);
                        drop(sender.unbounded_send(event));
                    }
                }
            }
        });
        Self {
            peer,
            commands,
            events,
            connections,
        }
    }

    pub(crate) fn execute(&self, command: impl FnOnce(&mut Swarm<B>) + 'static) {
        self.commands
            .unbounded_send(Box::new(command))
            .expect("the node has stopped");
    }

    pub(crate) async fn query<T: 'static>(&self, command: impl FnOnce(&mut Swarm<B>) -> T + 'static) -> T {
        let (sender, receiver) = futures::channel::oneshot::channel();
        self.execute(|swarm| drop(sender.send(command(swarm))));
        receiver.await.expect("the node has stopped")
    }

    /// Returns the first event for which `filter` returns a value.
    pub(crate) async fn event<T>(
        &mut self,
        description: &str,
        filter: impl Fn(SwarmEvent<B::ToSwarm>) -> Option<T>,
    ) -> T {
        let found = async {
            loop {
                let event = self.events.next().await.expect("the node has stopped");
                if let Some(found) = filter(event) {
                    return found;
                }
            }
        };
        within(description, found).await
    }
}

fn track_connections<E>(known: &mut Vec<(PeerId, ConnectionId, ConnectedPoint)>, event: &SwarmEvent<E>) {
    match event {
        SwarmEvent::ConnectionEstablished {
            peer_id,
            connection_id,
            endpoint,
            ..
        } => known.push((*peer_id, *connection_id, endpoint.clone())),
        SwarmEvent::ConnectionClosed { connection_id, .. } => known.retain(|(_, id, _)| id != connection_id),
        _ => {}
    }
}

/// A client of a relay.
pub(crate) struct Client {
    pub(crate) node: Node<Behaviour>,
    pub(crate) streams: libp2p_stream::Control,
}

impl Client {
    pub(crate) fn start() -> Self {
        Self::with_config(Config::default())
    }

    /// Starts a client whose handshakes time out early, for tests that wait for it.
    pub(crate) fn with_short_handshake() -> Self {
        Self::with_config(Config::default().with_handshake_timeout(SHORT_HANDSHAKE))
    }

    fn with_config(config: Config) -> Self {
        let keypair = Keypair::generate_ed25519();
        let peer = keypair.public().to_peer_id();
        let (circuits, relay) = relay::client::new(peer);
        let (direct, webrtc) = libp2p_webrtc_browser::new(peer, config);
        let relayed = OrTransport::new(circuits, MemoryTransport::default())
            .upgrade(Version::V1Lazy)
            .authenticate(noise::Config::new(&keypair).unwrap())
            .multiplex(yamux::Config::default());
        let direct = direct.map(|(peer, connection), _| (peer, StreamMuxerBox::new(connection)));
        let transport = OrTransport::new(direct, relayed)
            .map(|either, _| match either {
                futures::future::Either::Left((peer, muxer)) => (peer, muxer),
                futures::future::Either::Right((peer, muxer)) => (peer, StreamMuxerBox::new(muxer)),
            })
            .boxed();
        let streams = libp2p_stream::Behaviour::new();
        let control = streams.new_control();
        let behaviour = Behaviour {
            server: relay::Behaviour::new(peer, relay::Config::default()),
            relay,
            webrtc,
            streams,
        };
        Self {
            node: Node::run(Swarm::new(transport, behaviour, peer, swarm_config())),
            streams: control,
        }
    }

    /// Returns a client that can be dialled through `relay`, and its address.
    pub(crate) async fn listening(relay: &Relay) -> (Self, Multiaddr) {
        let mut client = Self::start();
        client.listen(relay.circuit());
        client.listen(Protocol::WebRTC.into());
        let address = client.announced().await;
        (client, address)
    }

    pub(crate) fn listen(&self, address: Multiaddr) {
        self.node.execute(|swarm| {
            swarm.listen_on(address).unwrap();
        });
    }

    /// Returns the next announced address that contains `/webrtc`.
    pub(crate) async fn announced(&mut self) -> Multiaddr {
        self.node
            .event("a listen address", |event| match event {
                SwarmEvent::NewListenAddr { address, .. } => {
                    address.iter().any(|part| part == Protocol::WebRTC).then_some(address)
                }
                _ => None,
            })
            .await
    }

    /// Dials an address, regardless of existing connections and dials.
    pub(crate) fn dial(&self, address: Multiaddr) {
        let Some(Protocol::P2p(peer)) = address.iter().last() else {
            panic!("{address}");
        };
        let dial = DialOpts::peer_id(peer)
            .addresses(vec![address])
            .condition(PeerCondition::Always);
        // Immediate errors are also reported as events.
        self.node.execute(move |swarm| drop(swarm.dial(dial.build())));
    }

    /// Waits until the node has executed all previous commands.
    pub(crate) async fn settle(&self) {
        self.node.query(|_| ()).await;
    }

    /// Returns the direct connections to `peer`, or the others.
    pub(crate) fn connections(&self, peer: PeerId, direct: bool) -> Vec<ConnectionId> {
        let known = self.node.connections.borrow();
        let known = known
            .iter()
            .filter(|(of, _, endpoint)| *of == peer && is_direct(endpoint) == direct);
        known.map(|(_, id, _)| *id).collect()
    }

    /// Waits for the end of a connection to `peer`, and returns the reason.
    pub(crate) async fn closed(&mut self, peer: PeerId, direct: bool) -> Option<String> {
        self.node
            .event("the end of a connection", |event| match event {
                SwarmEvent::ConnectionClosed {
                    peer_id,
                    endpoint,
                    cause,
                    ..
                } if peer_id == peer && is_direct(&endpoint) == direct => Some(cause.map(|cause| format!("{cause:?}"))),
                _ => None,
            })
            .await
    }

    /// Waits for a circuit to `peer`.
    pub(crate) async fn connected(&mut self, peer: PeerId) {
        self.node
            .event("a circuit", |event| match event {
                SwarmEvent::ConnectionEstablished { peer_id, .. } if peer_id == peer => Some(()),
                _ => None,
            })
            .await;
    }

    /// Makes the client reachable through `relay`.
    pub(crate) async fn listen_on_circuit(&mut self, relay: &Relay) {
        self.listen(relay.circuit());
        self.node
            .event("a circuit", |event| match event {
                SwarmEvent::NewListenAddr { .. } => Some(()),
                _ => None,
            })
            .await;
    }

    /// Returns the error of the next failed dial, except dials of circuits by the behaviour.
    pub(crate) async fn dial_error(&mut self) -> String {
        self.node
            .event("a dial's end", |event| match event {
                SwarmEvent::OutgoingConnectionError {
                    error: DialError::Transport(errors),
                    ..
                } if errors.iter().any(|(address, _)| !is_circuit(address)) => Some(format!("{errors:?}")),
                SwarmEvent::ConnectionEstablished { endpoint, .. } if is_direct(&endpoint) => panic!("{endpoint:?}"),
                _ => None,
            })
            .await
    }

    /// Returns the error of the next failed incoming connection.
    pub(crate) async fn incoming_error(&mut self) -> String {
        self.node
            .event("the end of an incoming connection", |event| match event {
                SwarmEvent::IncomingConnectionError { error, .. } => Some(format!("{error:?}")),
                SwarmEvent::ConnectionEstablished { endpoint, .. } if is_direct(&endpoint) => panic!("{endpoint:?}"),
                _ => None,
            })
            .await
    }

    pub(crate) async fn external_addresses(&self) -> Vec<Multiaddr> {
        self.node
            .query(|swarm| swarm.external_addresses().cloned().collect())
            .await
    }

    /// Waits for the next direct connection.
    pub(crate) async fn direct(&mut self) -> (PeerId, ConnectionId, ConnectedPoint) {
        self.node
            .event("a direct connection", |event| match event {
                SwarmEvent::ConnectionEstablished {
                    peer_id,
                    connection_id,
                    endpoint,
                    ..
                } if is_direct(&endpoint) => Some((peer_id, connection_id, endpoint)),
                SwarmEvent::OutgoingConnectionError { error, .. } => panic!("{error:?}"),
                _ => None,
            })
            .await
    }
}

/// Two clients that are connected directly, without a circuit. The dialler has opened the
/// connection.
pub(crate) struct Pair {
    pub(crate) dialler: Client,
    pub(crate) listener: Client,
    pub(crate) relay: Relay,
}

impl Pair {
    pub(crate) async fn connect() -> Self {
        let relay = Relay::start();
        let (mut listener, address) = Client::listening(&relay).await;
        let mut dialler = Client::start();
        dialler.dial(address);
        dialler.direct().await;
        listener.direct().await;
        // Streams are opened on any connection. Close the circuit, so that only the direct
        // connection remains.
        for circuit in dialler.connections(listener.node.peer, false) {
            dialler
                .node
                .execute(move |swarm| assert!(swarm.close_connection(circuit)));
            dialler.closed(listener.node.peer, false).await;
            listener.closed(dialler.node.peer, false).await;
        }
        Self {
            dialler,
            listener,
            relay,
        }
    }

    /// Opens a stream from the dialler to the listener, and returns both ends.
    pub(crate) async fn stream(&mut self) -> (Stream, Stream) {
        let mut incoming = self.listener.streams.accept(ECHO).expect("one acceptor at a time");
        let (peer, mut control) = (self.listener.node.peer, self.dialler.streams.clone());
        let (ours, theirs) = within(
            "a stream",
            futures::future::join(control.open_stream(peer, ECHO), incoming.next()),
        )
        .await;
        (ours.expect("a stream"), theirs.expect("a stream").1)
    }
}

pub(crate) fn is_direct(endpoint: &ConnectedPoint) -> bool {
    let address = match endpoint {
        ConnectedPoint::Dialer { address, .. } => address,
        ConnectedPoint::Listener { local_addr, .. } => local_addr,
    };
    address.iter().any(|part| part == Protocol::WebRTC) && !is_circuit(address)
}

fn swarm_config() -> swarm::Config {
    swarm::Config::with_wasm_executor().with_idle_connection_timeout(Duration::from_mins(1))
}
