//! A test client for the relay: a plain libp2p swarm.

use std::time::Duration;

use futures::StreamExt as _;
use gossipstore_relay::{Identity, Limits, Options, Relay};
use libp2p::{
    Multiaddr, PeerId, Swarm, Transport as _,
    core::{ConnectedPoint, transport::OrTransport, upgrade::Version},
    identity::Keypair,
    multiaddr::Protocol,
    noise, relay,
    rendezvous::{self, Cookie, ErrorCode, Namespace},
    swarm::{Config, ConnectionId, NetworkBehaviour, SwarmEvent},
    tcp, websocket, yamux,
};
use tokio::{
    io::AsyncWriteExt as _,
    net::{TcpListener, TcpStream},
};

/// Timeout of every step. It is far longer than any step takes, so only a failure reaches it.
pub(crate) const TIMEOUT: Duration = Duration::from_mins(1);

/// The lifetime with which members register, in seconds.
pub(crate) const DEFAULT_TTL_SECONDS: u64 = 300;

#[derive(NetworkBehaviour)]
pub(crate) struct Behaviour {
    relay: relay::client::Behaviour,
    rendezvous: rendezvous::client::Behaviour,
}

pub(crate) async fn start(limits: Limits) -> (Multiaddr, PeerId) {
    let options = Options { limits, ..options() };
    start_with(options).await
}

/// Returns options for a relay on a free port that trusts proxies on this machine.
pub(crate) fn options() -> Options {
    Options {
        trusted_proxies: vec!["127.0.0.1".parse().unwrap()],
        ..Options::new("127.0.0.1:0".parse().unwrap(), Identity::fresh())
    }
}

pub(crate) async fn start_with(options: Options) -> (Multiaddr, PeerId) {
    let relay = Relay::start(options).await.unwrap();
    let (address, peer) = (relay.addresses()[0].clone(), relay.peer_id());
    tokio::spawn(relay.run(std::future::pending()));
    (address, peer)
}

/// Returns the address of a proxy for the relay. The proxy uses the PROXY protocol to report the IP
/// address `client` for each connection.
pub(crate) async fn proxied_as(client: &str, (relay, peer): &(Multiaddr, PeerId)) -> (Multiaddr, PeerId) {
    let port = |address: &Multiaddr| {
        let port = address.iter().find_map(|part| match part {
            Protocol::Tcp(port) => Some(port),
            _ => None,
        });
        port.unwrap()
    };
    let relay_port = port(relay);
    let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxy_port = Protocol::Tcp(proxy.local_addr().unwrap().port());
    let version = if client.contains(':') { "TCP6" } else { "TCP4" };
    let header = format!("PROXY {version} {client} {client} 50000 443\r\n");
    tokio::spawn(async move {
        while let Ok((mut downstream, _)) = proxy.accept().await {
            let header = header.clone();
            tokio::spawn(async move {
                let mut upstream = TcpStream::connect(("127.0.0.1", relay_port)).await?;
                upstream.write_all(header.as_bytes()).await?;
                tokio::io::copy_bidirectional(&mut downstream, &mut upstream).await
            });
        }
    });
    (relay.replace(1, |_| Some(proxy_port)).unwrap(), *peer)
}

pub(crate) struct Client {
    swarm: Swarm<Behaviour>,
    relay: Multiaddr,
    relay_peer: PeerId,
}

impl Client {
    pub(crate) fn new(relay: &(Multiaddr, PeerId)) -> Self {
        Self::with_key(relay, Keypair::generate_ed25519())
    }

    pub(crate) fn with_key((relay, relay_peer): &(Multiaddr, PeerId), keypair: Keypair) -> Self {
        let peer = keypair.public().to_peer_id();
        let (circuits, behaviour) = relay::client::new(peer);
        let sockets = websocket::Config::new(tcp::tokio::Transport::default());
        let transport = OrTransport::new(circuits, sockets)
            .upgrade(Version::V1Lazy)
            .authenticate(noise::Config::new(&keypair).unwrap())
            .multiplex(yamux::Config::default())
            .boxed();
        let behaviour = Behaviour {
            relay: behaviour,
            rendezvous: rendezvous::client::Behaviour::new(keypair),
        };
        let config = Config::with_tokio_executor().with_idle_connection_timeout(TIMEOUT);
        let mut swarm = Swarm::new(transport, behaviour, peer, config);
        swarm.add_external_address("/ip4/127.0.0.1/tcp/1/ws".parse().unwrap());
        Self {
            swarm,
            relay: relay.clone(),
            relay_peer: *relay_peer,
        }
    }

    /// Waits until `filter` returns a value for an event of the swarm.
    pub(crate) async fn until<T>(
        &mut self,
        description: &str,
        mut filter: impl FnMut(SwarmEvent<BehaviourEvent>) -> Option<T>,
    ) -> T {
        let waited = tokio::time::timeout(TIMEOUT, async {
            loop {
                if let Some(found) = filter(self.swarm.select_next_some().await) {
                    return found;
                }
            }
        });
        waited
            .await
            .unwrap_or_else(|_| panic!("timeout while waiting for {description}"))
    }

    /// Opens a connection to the relay, which may be an additional one.
    pub(crate) async fn connect(&mut self) -> ConnectionId {
        self.swarm.dial(self.relay.clone()).unwrap();
        self.until("a connection", |event| match event {
            SwarmEvent::ConnectionEstablished {
                endpoint: ConnectedPoint::Dialer { .. },
                connection_id,
                ..
            } => Some(connection_id),
            _ => None,
        })
        .await
    }

    /// Opens one more connection to the relay. Returns whether the relay serves it.
    pub(crate) async fn is_served(&mut self) -> bool {
        use rendezvous::client::Event;
        self.swarm.dial(self.relay.clone()).unwrap();
        let is_connected = self.until("the end of a dial", |event| match event {
            SwarmEvent::ConnectionEstablished { .. } => Some(true),
            SwarmEvent::OutgoingConnectionError { .. } => Some(false),
            _ => None,
        });
        if !is_connected.await {
            return false;
        }
        let rendezvous = &mut self.swarm.behaviour_mut().rendezvous;
        rendezvous.discover(Some(named("store")), None, None, self.relay_peer);
        self.until("an answer or the end", |event| match event {
            SwarmEvent::Behaviour(BehaviourEvent::Rendezvous(Event::Discovered { .. })) => Some(true),
            SwarmEvent::ConnectionClosed { .. } => Some(false),
            _ => None,
        })
        .await
    }

    /// Returns the peer of the next connection that ends.
    pub(crate) async fn until_closed(&mut self) -> PeerId {
        self.until("the end of a connection", |event| match event {
            SwarmEvent::ConnectionClosed { peer_id, .. } => Some(peer_id),
            _ => None,
        })
        .await
    }

    /// Closes one connection and waits for its end.
    pub(crate) async fn close(&mut self, connection: ConnectionId) {
        assert!(self.swarm.close_connection(connection));
        self.until("the end of a connection", |event| match event {
            SwarmEvent::ConnectionClosed { connection_id, .. } if connection_id == connection => Some(()),
            _ => None,
        })
        .await;
    }

    pub(crate) fn peer(&self) -> PeerId {
        *self.swarm.local_peer_id()
    }

    /// Registers under a namespace. Returns the lifetime of the registration, in seconds.
    pub(crate) async fn register(&mut self, namespace: &str, seconds: Option<u64>) -> Result<u64, ErrorCode> {
        use rendezvous::client::Event;
        let rendezvous = &mut self.swarm.behaviour_mut().rendezvous;
        rendezvous.register(named(namespace), self.relay_peer, seconds).unwrap();
        self.until("an answer", |event| match event {
            SwarmEvent::Behaviour(BehaviourEvent::Rendezvous(Event::Registered { ttl, .. })) => Some(Ok(ttl)),
            SwarmEvent::Behaviour(BehaviourEvent::Rendezvous(Event::RegisterFailed { error, .. })) => Some(Err(error)),
            _ => None,
        })
        .await
    }

    /// Registers with the usual lifetime, which must succeed.
    pub(crate) async fn register_default(&mut self, namespace: &str) {
        assert_eq!(
            self.register(namespace, Some(DEFAULT_TTL_SECONDS)).await,
            Ok(DEFAULT_TTL_SECONDS)
        );
    }

    /// Ends a registration. The relay sends no response.
    pub(crate) fn unregister(&mut self, namespace: &str) {
        let rendezvous = &mut self.swarm.behaviour_mut().rendezvous;
        rendezvous.unregister(named(namespace), self.relay_peer);
    }

    /// Sends a discovery request for one namespace, or for all. Returns the registered peers and
    /// the cookie.
    pub(crate) async fn discover(
        &mut self,
        namespace: Option<&str>,
        cookie: Option<&Cookie>,
        limit: Option<u64>,
    ) -> Result<(Vec<PeerId>, Cookie), ErrorCode> {
        use rendezvous::client::Event;
        let rendezvous = &mut self.swarm.behaviour_mut().rendezvous;
        rendezvous.discover(namespace.map(named), cookie.cloned(), limit, self.relay_peer);
        self.until("an answer", |event| match event {
            SwarmEvent::Behaviour(BehaviourEvent::Rendezvous(Event::Discovered {
                registrations, cookie, ..
            })) => {
                let peers = registrations.iter().map(|registration| registration.record.peer_id());
                Some(Ok((peers.collect(), cookie)))
            }
            SwarmEvent::Behaviour(BehaviourEvent::Rendezvous(Event::DiscoverFailed { error, .. })) => Some(Err(error)),
            _ => None,
        })
        .await
    }

    /// Returns the peers that are registered under a namespace.
    pub(crate) async fn find(&mut self, namespace: &str) -> Vec<PeerId> {
        self.discover(Some(namespace), None, None).await.unwrap().0
    }

    /// Dials another client through the relay. Returns whether they are connected.
    pub(crate) async fn reach(&mut self, other: &mut Self) -> bool {
        let circuit = self.relay.clone().with(Protocol::P2pCircuit);
        let target = other.peer();
        self.swarm.dial(circuit.with(Protocol::P2p(target))).unwrap();
        let reached = self.until("a circuit", |event| match event {
            SwarmEvent::ConnectionEstablished { peer_id, .. } if peer_id == target => Some(true),
            SwarmEvent::OutgoingConnectionError { peer_id, .. } if peer_id == Some(target) => Some(false),
            _ => None,
        });
        tokio::select! {
            reached = reached => reached,
            () = async { loop { other.swarm.select_next_some().await; } } => unreachable!(),
        }
    }

    pub(crate) async fn until_disconnected(&mut self) {
        let relay = self.relay_peer;
        self.until("the end of the connection", |event| match event {
            SwarmEvent::ConnectionClosed {
                peer_id,
                num_established: 0,
                ..
            } if peer_id == relay => Some(()),
            _ => None,
        })
        .await;
    }

    /// Requests a reservation. Returns the address at which the client can be reached.
    pub(crate) async fn reserved_address(&mut self) -> Multiaddr {
        self.swarm
            .listen_on(self.relay.clone().with(Protocol::P2pCircuit))
            .unwrap();
        self.until("an address", |event| match event {
            SwarmEvent::NewListenAddr { address, .. } => Some(address),
            _ => None,
        })
        .await
    }

    /// Requests a reservation. Returns `None` if it was refused, and otherwise whether it renewed
    /// an earlier one.
    pub(crate) async fn reserve(&mut self) -> Option<bool> {
        use relay::client::Event;
        self.swarm
            .listen_on(self.relay.clone().with(Protocol::P2pCircuit))
            .unwrap();
        self.until("an answer", |event| match event {
            SwarmEvent::Behaviour(BehaviourEvent::Relay(Event::ReservationReqAccepted { renewal, .. })) => {
                Some(Some(renewal))
            }
            SwarmEvent::ListenerClosed { reason: Err(_), .. } => Some(None),
            _ => None,
        })
        .await
    }
}

/// Repeats a discovery request until exactly the expected peers are found. The relay needs some
/// time to notice that a member has disconnected. Registrations live longer than [`TIMEOUT`], so
/// they cannot expire during the test.
pub(crate) async fn until_found(relay: &(Multiaddr, PeerId), namespace: &str, expected: &[PeerId]) {
    let polling = async {
        loop {
            // A new client for each request avoids the rate limit.
            let mut newcomer = Client::new(relay);
            newcomer.connect().await;
            let found = newcomer.discover(Some(namespace), None, None).await;
            if found.is_ok_and(|(found, _)| found == expected) {
                break;
            }
        }
    };
    tokio::time::timeout(TIMEOUT, polling)
        .await
        .expect("the expected members were not found, or others were");
}

fn named(namespace: &str) -> Namespace {
    Namespace::new(namespace.to_owned()).unwrap()
}
