//! The start of a relay: builds its parts from the options, and opens its ports.

use std::{error::Error, io, net::SocketAddr, path::Path, sync::Arc, time::Duration};

use futures::{FutureExt as _, StreamExt as _};
use libp2p::{
    Multiaddr, Swarm, Transport as _, TransportError, connection_limits, identify,
    multiaddr::Protocol,
    noise, ping,
    swarm::{Config, SwarmEvent},
};
use tokio::{net::UdpSocket, sync::mpsc, task::JoinSet};
use tokio_rustls::TlsAcceptor;

use super::{
    Behaviour, Relay,
    waits::{self, Waits},
};
use crate::{
    admission::{self, Admission, AdmissionOptions, Gate},
    circuits::{Circuits, Services},
    cluster::{self, Cluster, Joined, Process},
    connections::Connections,
    http::{Http, HttpOptions},
    identity::Identity,
    limits::Limits,
    listener::Listener,
    mailboxes::{Changes, ClaimError, MailboxOptions, Mailboxes, Verification},
    metrics::Metrics,
    options::{Options, StartError},
    rendezvous::{self, Rendezvous},
    source::ip_of,
    storage::{ClusterOptions, Folder, Objects, Storage},
    stun, tls,
};

/// The time in which a member has to answer a ping; see [`Limits::ping_interval`].
const PING_TIMEOUT: Duration = Duration::from_secs(5);

/// Time after which a connection without reservation, circuit or request is closed.
const IDLE_TIMEOUT: Duration = Duration::from_mins(1);

/// How many messages of other processes wait for the event loop. Further ones wait in their
/// sockets.
const CLUSTER_EVENTS_MAX: usize = 256;

impl Relay {
    /// Starts to listen. Members can connect from then on; [`Self::run`] answers them.
    ///
    /// # Errors
    /// Returns an error if an address, the storage, a key or the certificate cannot be used.
    pub async fn start(options: Options) -> Result<Self, StartError> {
        let identity = options.identity.clone();
        Self::try_start(options).await.inspect_err(|_| {
            if let Err(error) = identity.discard_if_new() {
                tracing::warn!(%error, "cannot remove the key that this start has generated");
            }
        })
    }

    /// Copies the mailboxes from the `data` folder of a single relay into an empty cluster, and
    /// returns their number. The folder is not changed. After a failure, another call continues.
    ///
    /// # Errors
    /// Returns an error if a relay uses the folder or the cluster, if either belongs to another
    /// key, or if one fails. No process of the cluster starts while a part is missing.
    pub async fn import(data: &Path, cluster: &ClusterOptions, identity: &Identity) -> Result<usize, StartError> {
        let imported = cluster::import(cluster, identity, data).await;
        imported.map_err(|error| start_error(Storage::Cluster(cluster.clone()), error))
    }

    /// Compares each stored object with its checksum. It marks the damaged ones, so that writers
    /// repair them, and clears the marks of those that are back. A cluster may run meanwhile.
    ///
    /// # Errors
    /// Returns an error if the storage cannot be used, belongs to another key, or is a folder that
    /// has no mailboxes or that a relay uses.
    pub async fn verify(storage: &Storage, identity: &Identity) -> Result<Verification, StartError> {
        let verify = async {
            let objects = match storage {
                Storage::Folder(data) => Arc::new(Folder::open_existing(data)?),
                Storage::Cluster(options) => cluster::storage(options, identity).await?,
            };
            let options = MailboxOptions {
                storage: storage.clone(),
                ..MailboxOptions::new("".into())
            };
            Mailboxes::verify_storage(options, objects, identity).await
        };
        verify.await.map_err(|error| start_error(storage.clone(), error))
    }

    async fn try_start(options: Options) -> Result<Self, StartError> {
        let metrics = Arc::<Metrics>::default();
        metrics.set_limit("connections", options.limits.connections());
        metrics.set_limit("reservations", options.limits.reservations);
        metrics.set_limit("circuits", options.limits.circuits);
        metrics.set_limit("registrations", options.limits.registrations());
        let mut tasks = JoinSet::new();
        let admission = Admission::start(&options.admission, &mut tasks).await;
        let admission = Arc::new(admission.map_err(|error| StartError::Tokens { error })?);
        let (events, cluster_events) = mpsc::channel(CLUSTER_EVENTS_MAX);
        let (mailboxes, cluster) = match &options.mailboxes {
            Some(mailboxes) => {
                let process = Process {
                    identity: &options.identity,
                    admission: &admission,
                    changes: &Arc::new(Changes::new(&options.identity.signing_key())),
                    events,
                    tasks: &mut tasks,
                };
                let opened = open_mailboxes(mailboxes, process, &metrics).await;
                let (opened, cluster) = opened.map_err(|error| start_error(mailboxes.storage.clone(), error))?;
                (Some(opened), cluster)
            }
            None => (None, None),
        };
        let tls = options
            .tls
            .as_ref()
            .map(|tls| tls::start(tls, &metrics, &mut tasks))
            .transpose();
        let tls = tls.map_err(|error| StartError::Tls { error })?;
        let services = Services {
            stun_port: start_stun(options.stun, &metrics, &mut tasks).await?.into(),
            has_mailboxes: mailboxes.is_some(),
        };
        let waits = Waits::new(mailboxes.as_ref().map(|mailboxes| Arc::clone(&mailboxes.changes)));
        let http = Arc::new(Http::new(
            mailboxes,
            cluster.clone(),
            Arc::clone(&admission),
            Arc::clone(&metrics),
            HttpOptions {
                key: options.identity.signing_key().public(),
                admin_secret: options.admission.admin_secret,
                has_public_metrics: options.public_metrics,
                download_rate: options.limits.address_rate(),
                connections: options.limits.connections(),
                connections_per_address: options.limits.connections_per_address,
            },
        ));
        let mut relay = Self {
            swarm: build(&options, tls, services, Arc::clone(&http))
                .map_err(|error| StartError::Transport { error })?,
            addresses: Vec::new(),
            announces_listen_addresses: options.external.is_empty(),
            carries_any: options.carries_any,
            _identity: options.identity.clone(),
            gate: Gate::new(admission),
            rendezvous: Rendezvous::new(
                options.limits.registrations(),
                options.limits.registrations_per_address(),
            ),
            waits,
            cluster,
            cluster_events,
            responses: JoinSet::new(),
            metrics,
            http,
            public: Multiaddr::empty(),
            drain: options.drain,
            tasks,
        };
        relay.listen(&options).await?;
        relay.public = best_public_address(options.external.iter().chain(&relay.addresses));
        if options.stun.is_some() {
            tracing::info!("answering STUN requests on UDP port {}", services.stun_port);
        }
        log_settings(&options);
        Ok(relay)
    }

    async fn listen(&mut self, options: &Options) -> Result<(), StartError> {
        // libp2p sets `SO_REUSEPORT`, so it would share a port with another relay without an error.
        for &address in &options.listen_ws {
            std::net::TcpListener::bind(address).map_err(|error| StartError::Listen { address, error })?;
        }
        for &address in &options.listen_ws {
            self.swarm
                .listen_on(websocket_address(address))
                .map_err(|error| StartError::Listen {
                    address,
                    error: match error {
                        TransportError::Other(error) => os_error(error),
                        other => io::Error::other(other),
                    },
                })?;
        }
        let first = *options.listen_ws.first().ok_or(StartError::NoAddress)?;
        // A reservation tells the member these addresses; without any, the member could not use it.
        for address in &options.external {
            self.swarm.add_external_address(address.clone());
        }
        // Wait for the first address. A wildcard address such as 0.0.0.0 is reported as one address
        // for each network interface; all of them are available by then.
        while self.addresses.is_empty() {
            match self.swarm.next().await {
                Some(SwarmEvent::ListenerClosed { reason: Err(error), .. }) => {
                    return Err(StartError::Listen { address: first, error });
                }
                Some(event) => self.on_event(event),
                None => unreachable!("a swarm never ends"),
            }
        }
        while let Some(Some(event)) = self.swarm.next().now_or_never() {
            self.on_event(event);
        }
        Ok(())
    }
}

/// Opens the storage. With that of a cluster, the process joins the others.
async fn open_mailboxes(
    options: &MailboxOptions,
    mut process: Process<'_>,
    metrics: &Arc<Metrics>,
) -> Result<(Arc<Mailboxes>, Option<Arc<dyn Cluster>>), ClaimError> {
    let (storage, cluster): (Arc<dyn Objects>, _) = match &options.storage {
        Storage::Folder(data) => (Arc::new(Folder::open(data)?), None),
        Storage::Cluster(options) => {
            let Joined { cluster, storage } = cluster::join(options, &mut process).await?;
            (storage, Some(cluster))
        }
    };
    let changes = Arc::clone(process.changes);
    let mailboxes = Mailboxes::open(
        options.clone(),
        storage,
        changes,
        process.identity,
        metrics,
        process.tasks,
    );
    Ok((mailboxes.await?, cluster))
}

fn start_error(storage: Storage, error: ClaimError) -> StartError {
    match error {
        ClaimError::Storage(error) => StartError::Mailboxes { storage, error },
        ClaimError::OtherKey(owner) => StartError::OtherKey { storage, owner },
    }
}

/// Lets an operator see that a relay has started without its settings.
fn log_settings(options: &Options) {
    let AdmissionOptions { origins, tokens, .. } = &options.admission;
    tracing::info!(
        "version {}, admitting {}, and pages of {}",
        env!("CARGO_PKG_VERSION"),
        if tokens.is_some() {
            "only clients with a token"
        } else {
            "everybody"
        },
        if origins.is_empty() {
            "any origin"
        } else {
            "the allowed origins"
        },
    );
    if let Some(mailboxes) = &options.mailboxes {
        tracing::info!("the mailboxes are in {}", mailboxes.storage);
    }
}

/// Returns the port of the STUN server, or 0 if there is none.
async fn start_stun(
    address: Option<SocketAddr>,
    metrics: &Metrics,
    tasks: &mut JoinSet<()>,
) -> Result<u16, StartError> {
    let Some(address) = address else { return Ok(0) };
    let refused = |error| StartError::Listen { address, error };
    let socket = UdpSocket::bind(address).await.map_err(refused)?;
    let port = socket.local_addr().map_err(refused)?.port();
    let socket = stun::Socket::new(socket).map_err(refused)?;
    tasks.spawn(stun::serve(socket, metrics.stun_requests.clone()));
    Ok(port)
}

/// Returns the first address that other machines can reach, or else the first, without a peer id.
fn best_public_address<'a>(addresses: impl Iterator<Item = &'a Multiaddr>) -> Multiaddr {
    let best = addresses.min_by_key(|address| ip_of(address).is_some_and(|ip| ip.is_loopback()));
    best.into_iter()
        .flatten()
        .filter(|part| !matches!(part, Protocol::P2p(_)))
        .collect()
}

fn build(
    options: &Options,
    tls: Option<TlsAcceptor>,
    services: Services,
    http: Arc<Http>,
) -> io::Result<Swarm<Behaviour>> {
    let Options { identity, limits, .. } = options;
    let keypair = identity.keypair();
    let peer = identity.peer_id();
    let noise = noise::Config::new(keypair).map_err(io::Error::other)?;
    let (trusted, header) = (options.trusted_proxies.clone(), options.client_address_header.clone());
    let transport = Listener::new(noise, tls, trusted, header, &options.limits, http).boxed();
    let identify = identify::Config::new("/gossipstore/1".into(), keypair.public())
        .with_agent_version(concat!("gossipstore-relay/", env!("CARGO_PKG_VERSION")).into())
        .with_hide_listen_addrs(!options.external.is_empty());
    let behaviour = Behaviour {
        limits: connection_limits::Behaviour::new(Limits::connections_per_peer()),
        connections: Connections::new(limits.connections(), limits.connections_per_address),
        admission: admission::behaviour(),
        circuits: Circuits::new(limits.clone(), services),
        rendezvous: rendezvous::behaviour(),
        waits: waits::behaviour(),
        identify: identify::Behaviour::new(identify),
        ping: ping::Behaviour::new(
            ping::Config::new()
                .with_interval(limits.ping_interval)
                .with_timeout(PING_TIMEOUT),
        ),
    };
    let config = Config::with_tokio_executor().with_idle_connection_timeout(IDLE_TIMEOUT);
    Ok(Swarm::new(transport, behaviour, peer, config))
}

fn websocket_address(address: SocketAddr) -> Multiaddr {
    Multiaddr::from(address.ip())
        .with(Protocol::Tcp(address.port()))
        .with(Protocol::Ws("/".into()))
}

/// Returns the error of the operating system inside a transport error. Each transport layer wraps
/// the errors below it, but the user needs the original one to fix the problem.
fn os_error(error: io::Error) -> io::Error {
    let mut cause: Option<&(dyn Error + 'static)> = error.get_ref().map(|inner| inner as _);
    while let Some(inner) = cause {
        if let Some(system) = inner.downcast_ref::<io::Error>() {
            match system.raw_os_error() {
                Some(code) => return io::Error::from_raw_os_error(code),
                None => cause = system.get_ref().map(|inner| inner as _),
            }
        } else {
            cause = inner.source();
        }
    }
    error
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefers_the_address_that_most_devices_reach() {
        let [loopback, private, public] = [
            "/ip4/127.0.0.1/tcp/9091/ws",
            "/ip4/192.168.1.20/tcp/9091/ws",
            "/dns/relay.example.org/tcp/443/wss",
        ]
        .map(|text| text.parse::<Multiaddr>().unwrap());
        assert_eq!(best_public_address([&loopback].into_iter()), loopback);
        assert_eq!(best_public_address([&loopback, &private].into_iter()), private);
        assert_eq!(best_public_address([&public, &loopback, &private].into_iter()), public);
    }
}
