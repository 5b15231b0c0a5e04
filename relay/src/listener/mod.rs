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
//! ask for a WebSocket moves to tasks of its own, so that long HTTP requests take no places from
//! handshakes.

mod client_addresses;
mod close_timeout;
mod pre_auth_limit;
mod proxies;
mod proxy_protocol;
mod requests;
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
    client_addresses::Clients,
    proxies::TrustedProxies,
    requests::{Asked, Connection},
    upgrade::{Arrival, Greeted, Upgrade},
};
use crate::{
    http::Http,
    limits::{HANDSHAKES_MAX, HANDSHAKES_PER_ADDRESS, Limits},
    shares::Full,
    source::{Source, ip_of},
    tasks::Tasks,
};

/// The libp2p transport. It listens and does not dial.
pub(crate) struct Entrance {
    sockets: tcp::tokio::Transport,
    upgrade: Arc<Upgrade>,
    /// The connections whose handshakes are in progress.
    handshakes: Tasks<(Origin, io::Result<Greeted>)>,
    /// The connections that serve HTTP requests. A task ends with a request for a WebSocket, or
    /// with its connection.
    requests: Tasks<Option<(Origin, Asked)>>,
}

/// The listener that accepted a connection, and both addresses of the connection.
#[derive(Clone)]
struct Origin {
    listener: ListenerId,
    local: Multiaddr,
    remote: Multiaddr,
}

type Event = TransportEvent<Ready<io::Result<(PeerId, StreamMuxerBox)>>, io::Error>;

impl Entrance {
    pub(crate) fn new(
        noise: noise::Config,
        tls: Option<TlsAcceptor>,
        trusted: Vec<AddressRange>,
        limits: &Limits,
        http: Arc<Http>,
    ) -> Self {
        let clients = Clients::new(TrustedProxies::new(trusted));
        Self {
            sockets: tcp::tokio::Transport::new(tcp::Config::default().nodelay(true)),
            upgrade: Arc::new(Upgrade::new(noise, tls, clients, http)),
            handshakes: Tasks::new(HANDSHAKES_MAX, HANDSHAKES_PER_ADDRESS),
            requests: Tasks::new(limits.connections(), limits.connections_per_address),
        }
    }

    /// Starts the handshakes of a connection. Returns an event only if the connection is refused.
    fn welcome(&mut self, origin: Origin, socket: io::Result<tcp::tokio::TcpStream>) -> Option<Event> {
        let (Ok(socket), Some(address)) = (socket, ip_of(&origin.remote)) else {
            return None;
        };
        let upgrade = Arc::clone(&self.upgrade);
        let source = upgrade.first_source(address);
        let of_task = origin.clone();
        let seated = self.handshakes.spawn(source, |seat| async move {
            let greeted = upgrade.greet(socket.0, address, seat).await;
            (of_task, greeted)
        });
        refused(origin, seated)
    }

    /// Continues the handshakes of a connection that served HTTP requests before. Returns an event
    /// only if the connection is refused.
    fn welcome_again(&mut self, origin: Origin, asked: Asked) -> Option<Event> {
        let upgrade = Arc::clone(&self.upgrade);
        let of_task = origin.clone();
        let seated = self.handshakes.spawn(Source::from(asked.client), |_| async move {
            let arrival = upgrade.secure(asked).await;
            (of_task, arrival.map(Greeted::Member))
        });
        refused(origin, seated)
    }

    /// Serves the HTTP requests of a connection. Returns an event only if the connection is
    /// refused.
    fn serve(&mut self, origin: Origin, connection: Connection) -> Option<Event> {
        let of_task = origin.clone();
        let seated = self.requests.spawn(connection.source, |seat| async move {
            let asked = connection.serve(seat).await.unwrap_or_else(|error| {
                tracing::debug!(%error, "an HTTP connection failed");
                None
            });
            Some((of_task, asked?))
        });
        refused(origin, seated)
    }
}

fn refused(origin: Origin, seated: Result<(), Full>) -> Option<Event> {
    let full = seated.err()?;
    Some(arrived(origin, Err(io::Error::other(full))))
}

/// Returns the event that reports a connection to the swarm, with the client's address from the
/// proxy, if there is one.
fn arrived(origin: Origin, arrival: io::Result<Arrival>) -> Event {
    let (send_back_addr, upgrade) = match arrival {
        Ok(Arrival { peer, address, muxer }) => (behind(&origin.remote, address), Ok((peer, muxer))),
        Err(error) => (origin.remote, Err(error)),
    };
    TransportEvent::Incoming {
        listener_id: origin.listener,
        upgrade: ready(upgrade),
        local_addr: with_websocket(origin.local),
        send_back_addr: with_websocket(send_back_addr),
    }
}

/// Returns the address of a client. Its port is known only if there is no proxy in between.
fn behind(remote: &Multiaddr, client: IpAddr) -> Multiaddr {
    if ip_of(remote) == Some(client) {
        remote.clone()
    } else {
        Multiaddr::from(client).with(Protocol::Tcp(0))
    }
}

fn with_websocket(address: Multiaddr) -> Multiaddr {
    address.with(Protocol::Ws("/".into()))
}

impl Transport for Entrance {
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

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Event> {
        loop {
            if let Poll::Ready((origin, greeted)) = self.handshakes.poll_ended(context) {
                let event = match greeted {
                    Ok(Greeted::Member(arrival)) => Some(arrived(origin, Ok(arrival))),
                    Ok(Greeted::Http(connection)) => self.serve(origin, connection),
                    Err(error) => Some(arrived(origin, Err(error))),
                };
                match event {
                    Some(event) => return Poll::Ready(event),
                    None => continue,
                }
            }
            if let Poll::Ready(ended) = self.requests.poll_ended(context) {
                match ended.and_then(|(origin, asked)| self.welcome_again(origin, asked)) {
                    Some(refused) => return Poll::Ready(refused),
                    None => continue,
                }
            }
            let event = match std::task::ready!(Pin::new(&mut self.sockets).poll(context)) {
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
                    match self.welcome(origin, socket) {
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
