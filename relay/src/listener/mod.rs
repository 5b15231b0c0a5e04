//! The relay's transport: WebSockets over TCP, secured with Noise and multiplexed with yamux. The
//! same port answers ordinary HTTP requests.
//!
//! The transport consists of libp2p's parts, except for libp2p's WebSocket transport, which has two
//! problems. It reports a connection to the swarm before it reads the first byte, so that the
//! client's address behind a proxy would arrive too late for any limit. And it allocates memory for
//! a message as soon as its header announces the length.
//!
//! Here, each new connection is a task until its handshakes are complete, and only then reported to
//! the swarm. [`Tasks`] limits the number of these tasks. A connection whose first request does not
//! ask for a WebSocket moves to tasks of its own, so that long HTTP requests take no slots from
//! handshakes.

mod client_addresses;
mod close_timeout;
mod pre_auth_limit;
mod proxies;
mod proxy_protocol;
mod requests;
mod unread_limit;
mod upgrade;
mod websocket;
mod write_timeout;

use std::{
    future::{Ready, ready},
    io,
    net::IpAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use futures::FutureExt as _;
use libp2p::{
    Multiaddr, PeerId, Transport,
    core::{
        muxing::StreamMuxerBox,
        transport::{DialOpts, ListenerId, TransportError, TransportEvent},
    },
    multiaddr::Protocol,
    noise, tcp,
};
use tokio_rustls::TlsAcceptor;

pub use self::proxies::{AddressRange, InvalidRange};
use self::{
    client_addresses::ClientAddresses,
    proxies::TrustedProxies,
    requests::{Connection, UpgradedSocket},
    upgrade::{Accepted, Authenticated, Upgrade},
};
use crate::{
    admission::Denial,
    http::Http,
    limits::{HANDSHAKES_MAX, HANDSHAKES_PER_ADDRESS, Limits},
    shares::Full,
    source::{Source, ip_of},
    tasks::Tasks,
};

/// The path prefix that marks a refused origin. A transport passes only addresses to the swarm, so
/// the origin follows it in the address.
const BARRED_PATH: &str = "/barred/";

/// The libp2p transport. It listens and does not dial.
pub(crate) struct Listener {
    sockets: tcp::tokio::Transport,
    upgrade: Arc<Upgrade>,
    /// The connections whose handshakes are in progress.
    handshakes: Tasks<(Origin, io::Result<Accepted>)>,
    /// The connections that serve HTTP requests. A task ends with a request for a WebSocket, or
    /// with its connection.
    requests: Tasks<Option<(Origin, UpgradedSocket)>>,
}

/// The listener that accepted a connection, and both addresses of the connection.
#[derive(Clone)]
struct Origin {
    listener: ListenerId,
    local: Multiaddr,
    remote: Multiaddr,
}

type Event = TransportEvent<Ready<io::Result<(PeerId, StreamMuxerBox)>>, io::Error>;

impl Listener {
    pub(crate) fn new(
        noise: noise::Config,
        tls: Option<TlsAcceptor>,
        trusted: Vec<AddressRange>,
        address_header: Option<String>,
        limits: &Limits,
        http: Arc<Http>,
    ) -> Self {
        let clients = ClientAddresses::new(TrustedProxies::new(trusted), address_header);
        Self {
            sockets: tcp::tokio::Transport::new(tcp::Config::default().nodelay(true)),
            upgrade: Arc::new(Upgrade::new(noise, tls, clients, http)),
            handshakes: Tasks::new(HANDSHAKES_MAX, HANDSHAKES_PER_ADDRESS),
            requests: Tasks::new(limits.connections(), limits.connections_per_address),
        }
    }

    /// Starts the handshakes of a connection. Returns an event only if the connection is refused.
    fn accept(&mut self, origin: Origin, socket: io::Result<tcp::tokio::TcpStream>) -> Option<Event> {
        let (Ok(socket), Some(address)) = (socket, ip_of(&origin.remote)) else {
            return None;
        };
        let upgrade = Arc::clone(&self.upgrade);
        let source = upgrade.initial_source(address);
        let task_origin = origin.clone();
        let spawned = self.handshakes.spawn(source, |permit| async move {
            let outcome = upgrade.handshake(socket.0, address, permit).await;
            (task_origin, outcome)
        });
        refusal_event(origin, spawned)
    }

    /// Continues the handshakes of a connection that served HTTP requests before. Returns an event
    /// only if the connection is refused.
    fn accept_upgrade(&mut self, origin: Origin, upgraded: UpgradedSocket) -> Option<Event> {
        let upgrade = Arc::clone(&self.upgrade);
        let task_origin = origin.clone();
        let spawned = self.handshakes.spawn(Source::from(upgraded.client), |_| async move {
            let result = upgrade.secure(upgraded).await;
            (task_origin, result.map(Accepted::Member))
        });
        refusal_event(origin, spawned)
    }

    /// Serves the HTTP requests of a connection. Returns an event only if the connection is
    /// refused.
    fn serve(&mut self, origin: Origin, connection: Connection) -> Option<Event> {
        let task_origin = origin.clone();
        let spawned = self.requests.spawn(connection.source, |permit| async move {
            let upgraded = connection.serve(permit).await.unwrap_or_else(|error| {
                tracing::debug!(%error, "an HTTP connection failed");
                None
            });
            Some((task_origin, upgraded?))
        });
        refusal_event(origin, spawned)
    }
}

/// Returns why the connection from this remote address cannot be admitted, if it cannot.
pub(crate) fn barred(address: &Multiaddr) -> Option<Denial> {
    address.iter().find_map(|part| match part {
        Protocol::Ws(path) => path
            .strip_prefix(BARRED_PATH)
            .map(|origin| Denial::Origin(origin.into())),
        _ => None,
    })
}

fn refusal_event(origin: Origin, spawned: Result<(), Full>) -> Option<Event> {
    let full = spawned.err()?;
    Some(incoming_event(origin, Err(io::Error::other(full))))
}

/// Returns the event that reports a connection to the swarm, with the client's address from the
/// proxy, if there is one.
fn incoming_event(origin: Origin, result: io::Result<Authenticated>) -> Event {
    let (send_back_addr, upgrade) = match result {
        Ok(Authenticated {
            peer,
            address,
            barred_origin,
            muxer,
        }) => {
            let path = barred_origin.map_or("/".into(), |origin| format!("{BARRED_PATH}{origin}"));
            (
                client_address(&origin.remote, address).with(Protocol::Ws(path.into())),
                Ok((peer, muxer)),
            )
        }
        Err(error) => (with_websocket(origin.remote), Err(error)),
    };
    TransportEvent::Incoming {
        listener_id: origin.listener,
        upgrade: ready(upgrade),
        local_addr: with_websocket(origin.local),
        send_back_addr,
    }
}

/// Returns the address of a client. Its port is known only if there is no proxy in between.
fn client_address(remote: &Multiaddr, client: IpAddr) -> Multiaddr {
    if ip_of(remote) == Some(client) {
        remote.clone()
    } else {
        Multiaddr::from(client).with(Protocol::Tcp(0))
    }
}

fn with_websocket(address: Multiaddr) -> Multiaddr {
    address.with(Protocol::Ws("/".into()))
}

impl Transport for Listener {
    type Output = (PeerId, StreamMuxerBox);
    type Error = io::Error;
    type ListenerUpgrade = Ready<io::Result<Self::Output>>;
    type Dial = Ready<io::Result<Self::Output>>;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<io::Error>> {
        let mut inner = address.clone();
        if !matches!(inner.pop(), Some(Protocol::Ws(_))) {
            return Err(TransportError::MultiaddrNotSupported(address));
        }
        self.sockets.listen_on(id, inner)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.sockets.remove_listener(id)
    }

    fn dial(&mut self, address: Multiaddr, _: DialOpts) -> Result<Self::Dial, TransportError<io::Error>> {
        Err(TransportError::MultiaddrNotSupported(address))
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Event> {
        loop {
            if let Poll::Ready((origin, outcome)) = self.handshakes.poll_join_next(cx) {
                let event = match outcome {
                    Ok(Accepted::Member(result)) => Some(incoming_event(origin, Ok(result))),
                    Ok(Accepted::Http(connection)) => self.serve(origin, connection),
                    Err(error) => Some(incoming_event(origin, Err(error))),
                };
                match event {
                    Some(event) => return Poll::Ready(event),
                    None => continue,
                }
            }
            if let Poll::Ready(joined) = self.requests.poll_join_next(cx) {
                match joined.and_then(|(origin, upgraded)| self.accept_upgrade(origin, upgraded)) {
                    Some(refused) => return Poll::Ready(refused),
                    None => continue,
                }
            }
            let event = match std::task::ready!(Pin::new(&mut self.sockets).poll(cx)) {
                TransportEvent::Incoming {
                    listener_id,
                    upgrade,
                    local_addr,
                    send_back_addr,
                } => {
                    let origin = Origin {
                        listener: listener_id,
                        local: local_addr,
                        remote: send_back_addr,
                    };
                    // The future of an accepted connection is ready immediately.
                    let socket = upgrade
                        .now_or_never()
                        .unwrap_or(Err(io::ErrorKind::NotConnected.into()));
                    match self.accept(origin, socket) {
                        Some(refused) => refused,
                        None => continue,
                    }
                }
                TransportEvent::NewAddress {
                    listener_id,
                    listen_addr,
                } => TransportEvent::NewAddress {
                    listener_id,
                    listen_addr: with_websocket(listen_addr),
                },
                TransportEvent::AddressExpired {
                    listener_id,
                    listen_addr,
                } => TransportEvent::AddressExpired {
                    listener_id,
                    listen_addr: with_websocket(listen_addr),
                },
                TransportEvent::ListenerClosed { listener_id, reason } => {
                    TransportEvent::ListenerClosed { listener_id, reason }
                }
                TransportEvent::ListenerError { listener_id, error } => {
                    TransportEvent::ListenerError { listener_id, error }
                }
            };
            return Poll::Ready(event);
        }
    }
}
