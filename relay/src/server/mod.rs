//! The relay itself: the libp2p swarm and its event loop.

#![allow(unreachable_code, reason = "`derive(NetworkBehaviour)` forwards events of type `!`")]

mod requests;
mod sharing;
mod start;
mod waits;

use std::{
    fmt, io,
    sync::Arc,
    time::{Duration, SystemTime},
};

use futures::StreamExt as _;
use libp2p::{
    Multiaddr, PeerId, Swarm, TransportError, connection_limits, identify, ping,
    request_response::{self, ResponseChannel},
    swarm::{ListenError, NetworkBehaviour, SwarmEvent},
};
use tokio::{sync::mpsc, task::JoinSet};

use self::{requests::Request, waits::Waits};
use crate::{
    admission::{self, Gate},
    circuits::Circuits,
    cluster::{self, Cluster},
    connections::Connections,
    http::Http,
    identity::Identity,
    listener,
    metrics::{self, Metrics},
    refusals::LOG_INTERVAL,
    rendezvous::{self, Rendezvous},
    shares::Full,
    source::Source,
};

/// Time that a stopping relay waits for its connections to close.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Interval at which connections without a valid token are closed, and registrations expire.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(1);

#[derive(NetworkBehaviour)]
struct Behaviour {
    /// The first field, because libp2p asks the behaviours in this order: a connection over the
    /// limit then leaves no state in the others.
    limits: connection_limits::Behaviour,
    connections: Connections,
    admission: admission::Behaviour,
    circuits: Circuits,
    rendezvous: rendezvous::Behaviour,
    waits: waits::Behaviour,
    identify: identify::Behaviour,
    ping: ping::Behaviour,
}

/// A relay that is listening. [`Relay::run`] serves its members.
pub struct Relay {
    swarm: Swarm<Behaviour>,
    addresses: Vec<Multiaddr>,
    /// Whether members learn the addresses on which the relay listens. False if there are external
    /// ones.
    announces_listen_addresses: bool,
    /// Same as [`crate::Options::carries_any`].
    carries_any: bool,
    /// Holds the lock on the identity file, so that no second relay uses the same identity.
    _identity: Identity,
    /// Holds back the requests of each connection until the connection is admitted.
    gate: Gate<Request>,
    rendezvous: Rendezvous,
    waits: Waits,
    /// `None` for a single process.
    cluster: Option<Arc<dyn Cluster>>,
    cluster_events: mpsc::Receiver<cluster::Event>,
    /// The responses to rendezvous requests that wait for the database.
    responses: JoinSet<(ResponseChannel<rendezvous::Response>, rendezvous::Response)>,
    metrics: Arc<Metrics>,
    http: Arc<Http>,
    /// The address that most members can reach, without the peer id.
    public: Multiaddr,
    /// How long a stopping relay still serves, so that a load balancer can notice and avoid it.
    drain: Duration,
    /// The tasks for STUN, the certificate, the keys of tokens, the sweep and the cluster.
    tasks: JoinSet<()>,
}

impl fmt::Debug for Relay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Relay")
            .field("addresses", &self.addresses)
            .finish_non_exhaustive()
    }
}

impl Relay {
    /// Returns the peer id of the relay.
    pub fn peer_id(&self) -> PeerId {
        *self.swarm.local_peer_id()
    }

    /// Returns the complete addresses on which the relay listens, including its peer id.
    pub fn addresses(&self) -> &[Multiaddr] {
        &self.addresses
    }

    /// Returns the address that most members can reach, without the peer id: an external one, or
    /// else one of this machine in its network.
    pub fn public_address(&self) -> &Multiaddr {
        &self.public
    }

    /// Serves members until `stop` completes and the time to drain is over. Then closes all
    /// connections, so that members move to their other relays at once.
    pub async fn run(mut self, stop: impl Future<Output = ()>) {
        let http = Arc::clone(&self.http);
        let drain = self.drain;
        let mut stop = std::pin::pin!(async move {
            stop.await;
            // This only makes `/readyz` fail. The loop below goes on serving during the sleep.
            http.stop();
            tokio::time::sleep(drain).await;
        });
        let mut log_timer = tokio::time::interval(LOG_INTERVAL);
        let mut expiry_timer = tokio::time::interval(EXPIRY_INTERVAL);
        loop {
            tokio::select! {
                event = self.swarm.select_next_some() => {
                    self.on_event(event);
                    self.publish();
                    self.update_metrics();
                }
                Some(event) = self.cluster_events.recv() => self.on_cluster_event(event),
                Some(Ok((channel, response))) = self.responses.join_next() => self.respond(channel, response),
                (channel, hints) = self.waits.next() => {
                    // This fails if the member has disconnected in the meantime.
                    let _ = self.swarm.behaviour_mut().waits.send_response(channel, hints);
                }
                _ = log_timer.tick() => self.metrics.refusals.log_summary(),
                _ = expiry_timer.tick() => {
                    while let Some(connection) = self.gate.pop_expired(SystemTime::now()) {
                        self.swarm.close_connection(connection);
                    }
                    self.publish();
                }
                () = &mut stop => break,
            }
        }
        for peer in self.swarm.connected_peers().copied().collect::<Vec<_>>() {
            // This cannot fail: the peer is in the list of connected peers.
            let _ = self.swarm.disconnect_peer_id(peer);
        }
        let closed = async {
            while self.swarm.network_info().num_peers() > 0 {
                self.swarm.select_next_some().await;
            }
        };
        if tokio::time::timeout(CLOSE_TIMEOUT, closed).await.is_err() {
            tracing::debug!("some connections did not close in time");
        }
        // The tasks end late, because the last writes still need the heartbeat and send hints.
        self.http.close().await;
        if let Some(cluster) = &self.cluster {
            cluster.leave().await;
        }
        self.tasks.shutdown().await;
        self.metrics.refusals.log_summary();
    }

    fn update_metrics(&self) {
        let circuits = &self.swarm.behaviour().circuits;
        let connections = self.swarm.network_info().connection_counters().num_established();
        metrics::set(&self.metrics.connections, connections);
        metrics::set(&self.metrics.reservations, circuits.reservations());
        metrics::set(&self.metrics.circuits, circuits.circuits());
        metrics::set(&self.metrics.registrations, self.rendezvous.registrations());
    }

    fn respond(&mut self, channel: ResponseChannel<rendezvous::Response>, response: rendezvous::Response) {
        self.count("rendezvous", response.is_refusal());
        // This fails if the member has disconnected in the meantime.
        let _ = self.swarm.behaviour_mut().rendezvous.send_response(channel, response);
    }

    fn count(&self, kind: &'static str, is_refused: bool) {
        if is_refused {
            self.metrics.refusals.count(kind);
        }
    }

    fn on_event(&mut self, event: SwarmEvent<BehaviourEvent>) {
        match event {
            SwarmEvent::NewListenAddr { address, .. } => {
                let full = with_identity(address.clone(), self.peer_id());
                tracing::debug!(address = %full, "listening");
                if self.announces_listen_addresses {
                    self.swarm.add_external_address(address);
                }
                self.addresses.push(full);
            }
            SwarmEvent::ExpiredListenAddr { address, .. } => {
                let full = with_identity(address.clone(), self.peer_id());
                self.swarm.remove_external_address(&address);
                self.addresses.retain(|listening| *listening != full);
            }
            SwarmEvent::ListenerClosed { reason: Err(error), .. } | SwarmEvent::ListenerError { error, .. } => {
                tracing::warn!(%error, "a listener failed");
            }
            SwarmEvent::IncomingConnectionError {
                send_back_addr, error, ..
            } => {
                self.count("connection", is_refusal(&error));
                tracing::debug!(from = %send_back_addr, %error, "a connection failed");
            }
            SwarmEvent::Behaviour(BehaviourEvent::Ping(ping::Event {
                peer,
                connection,
                result: Err(error),
            })) if !matches!(error, ping::Failure::Unsupported) => {
                tracing::debug!(%peer, %error, "closing a connection that does not answer pings");
                self.swarm.close_connection(connection);
            }
            SwarmEvent::ConnectionEstablished {
                peer_id,
                connection_id,
                endpoint,
                ..
            } => {
                let address = endpoint.get_remote_address();
                // The listener marks the address if the connection comes from a page whose origin
                // is not allowed. The gate admits a connection at once only if it has no such mark
                // and the relay requires no tokens.
                let barred = listener::barred(address);
                if let Some(admitted) =
                    self.gate
                        .on_connected(connection_id, Source::of(address), barred, SystemTime::now())
                {
                    self.on_admitted(peer_id, connection_id, admitted);
                }
            }
            SwarmEvent::ConnectionClosed {
                peer_id,
                connection_id,
                num_established,
                ..
            } => {
                self.gate.on_closed(connection_id);
                self.waits.end(connection_id);
                if num_established == 0 {
                    self.rendezvous.on_disconnected(&peer_id);
                }
            }
            SwarmEvent::Behaviour(BehaviourEvent::Admission(request_response::Event::Message {
                peer,
                connection_id,
                message: request_response::Message::Request { request, channel, .. },
            })) => self.on_token(peer, connection_id, request, channel),
            SwarmEvent::Behaviour(BehaviourEvent::Rendezvous(request_response::Event::Message {
                peer,
                connection_id,
                message: request_response::Message::Request { request, channel, .. },
            })) => self.on_request(connection_id, Request::Rendezvous(peer, request, channel)),
            SwarmEvent::Behaviour(BehaviourEvent::Waits(request_response::Event::Message {
                connection_id,
                message: request_response::Message::Request { request, channel, .. },
                ..
            })) => self.on_request(connection_id, Request::Wait(request, channel)),
            SwarmEvent::Behaviour(BehaviourEvent::Circuits(request)) => {
                self.on_request(request.connection, Request::Circuit(request))
            }
            event => tracing::trace!(?event, "network"),
        }
    }
}

/// Returns whether a connection was refused because of a limit.
fn is_refusal(error: &ListenError) -> bool {
    match error {
        ListenError::Denied { .. } => true,
        ListenError::Transport(TransportError::Other(error)) => is_full(error),
        _ => false,
    }
}

/// Returns whether the innermost error is [`Full`]. Each transport layer wraps the errors below it.
fn is_full(error: &io::Error) -> bool {
    error
        .get_ref()
        .is_some_and(|inner| inner.is::<Full>() || inner.downcast_ref().is_some_and(is_full))
}

/// Appends the peer id to an address, unless the address already ends with one.
fn with_identity(address: Multiaddr, peer: PeerId) -> Multiaddr {
    address.with_p2p(peer).unwrap_or_else(|address| address)
}
