//! The relay's node in the cluster: a libp2p swarm with Kademlia, and its event loop.

use std::{collections::HashMap, time::Duration};

use futures::StreamExt as _;
use gossipstore_relay_protocol::{mailbox::Locator, relay_url};
use libp2p::{
    Multiaddr, PeerId, StreamProtocol, Swarm,
    connection_limits::{self, ConnectionLimits},
    core::{ConnectedPoint, muxing::StreamMuxerBox, transport::Boxed},
    identify,
    identity::PublicKey,
    kad::{self, GetClosestPeersError, GetProvidersOk, QueryId, QueryResult, RecordKey},
    multiaddr::Protocol,
    ping,
    swarm::{Config, NetworkBehaviour, SwarmEvent, dial_opts::DialOpts},
};
use prometheus_client::metrics::gauge::Gauge;
use tokio::{
    sync::{mpsc, oneshot},
    time::MissedTickBehavior,
};

use super::providers::{self, Providers, REPLICATION_FACTOR};
use crate::metrics::gauge_value;

const PROTOCOL: StreamProtocol = StreamProtocol::new("/gossipstore/kad/1");

/// Time after which a query ends with the results that it has, and how often that is checked.
const QUERY_TIMEOUT: Duration = Duration::from_secs(4);
const QUERY_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Interval at which the routing table is refreshed (Maymounkov and Mazières 2002, section 2.3).
/// Each refresh connects to a large part of the cluster, and lookups keep the table fresh, too.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60 * 60);

/// Interval and timeout of pings. A relay that answers none is no longer named to members.
const PING_INTERVAL: Duration = Duration::from_secs(5);

/// Announcements wait while so many queries are in progress. Kademlia allows 32 for a connection.
const QUERIES_MAX: usize = 12;

/// Maximum number of announcements that wait. Further ones are repeated an hour later.
const UNANNOUNCED_MAX: usize = 1_000_000;

/// Maximum number of connections that have not proven the secret yet.
const HANDSHAKES_MAX: u32 = 128;

pub(crate) type Commands = mpsc::UnboundedReceiver<Command>;

#[derive(Debug)]
pub(crate) enum Command {
    Dial(Multiaddr),
    Announce(Locator),
    Providers(Locator, oneshot::Sender<Vec<PeerId>>),
    /// Finds the running relays that are nearest to a key.
    Nearest(Vec<u8>, oneshot::Sender<Vec<PeerId>>),
    /// Asks at which address members reach a relay. Has no answer unless the relay is connected.
    Address(PeerId, oneshot::Sender<Multiaddr>),
}

#[derive(NetworkBehaviour)]
pub(super) struct Behaviour {
    limits: connection_limits::Behaviour,
    pub(super) kad: kad::Behaviour<Providers>,
    identify: identify::Behaviour,
    ping: ping::Behaviour,
}

pub(super) struct Node {
    pub(super) swarm: Swarm<Behaviour>,
    connected: HashMap<PeerId, ConnectedRelay>,
    /// The peers that each query has found so far, and the receiver of its result.
    queries: HashMap<QueryId, (Vec<PeerId>, oneshot::Sender<Vec<PeerId>>)>,
    /// The newest are announced first, so that a new store does not wait for the hourly round.
    unannounced: Vec<Locator>,
}

/// A connected relay.
struct ConnectedRelay {
    endpoint: ConnectedPoint,
    /// Its address for members, once it has identified itself.
    address: Option<Multiaddr>,
    waiting: Vec<oneshot::Sender<Multiaddr>>,
}

impl Node {
    /// Returns a node that does not listen yet. `address` is where members reach this relay.
    pub(super) fn new(transport: Boxed<(PeerId, StreamMuxerBox)>, key: PublicKey, address: Multiaddr) -> Self {
        let local = key.to_peer_id();
        let mut config = kad::Config::new(PROTOCOL);
        config
            .set_replication_factor(REPLICATION_FACTOR)
            .set_periodic_bootstrap_interval(Some(REFRESH_INTERVAL))
            .set_provider_record_ttl(Some(providers::RECORD_TTL))
            .set_provider_publication_interval(None);
        let mut kad = kad::Behaviour::with_config(local, Providers::default(), config);
        kad.set_mode(Some(kad::Mode::Server));
        let behaviour = Behaviour {
            limits: connection_limits::Behaviour::new(
                ConnectionLimits::default().with_max_pending_incoming(Some(HANDSHAKES_MAX)),
            ),
            kad,
            identify: identify::Behaviour::new(identify::Config::new(PROTOCOL.to_string(), key).with_cache_size(0)),
            ping: ping::Behaviour::new(
                ping::Config::new()
                    .with_interval(PING_INTERVAL)
                    .with_timeout(PING_INTERVAL),
            ),
        };
        let mut swarm = Swarm::new(transport, behaviour, local, Config::with_tokio_executor());
        swarm.add_external_address(address);
        Self {
            swarm,
            connected: HashMap::new(),
            queries: HashMap::new(),
            unannounced: Vec::new(),
        }
    }

    /// Runs until the task is dropped. Keeps the size of the routing table in `peers`.
    pub(super) async fn run(mut self, mut commands: Commands, peers: Gauge) {
        let mut query_checks = tokio::time::interval(QUERY_CHECK_INTERVAL);
        query_checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let has_queries = self.swarm.behaviour().kad.iter_queries().next().is_some();
            tokio::select! {
                _ = query_checks.tick(), if has_queries => self.finish_overdue_queries(),
                Some(command) = commands.recv() => self.on_command(command),
                event = self.swarm.select_next_some() => self.on_event(event, &peers),
            }
            let kad = &mut self.swarm.behaviour_mut().kad;
            while peers.get() > 0
                && kad.iter_queries().count() < QUERIES_MAX
                && let Some(locator) = self.unannounced.pop()
            {
                if let Err(error) = kad.start_providing(RecordKey::new(&locator.0)) {
                    tracing::debug!(%error, "cannot announce a store");
                }
            }
        }
    }

    /// Lets overdue queries go on with the relays that have answered. Kademlia's own timeout would
    /// drop a whole announcement because one relay is silent.
    fn finish_overdue_queries(&mut self) {
        for mut query in self.swarm.behaviour_mut().kad.iter_queries_mut() {
            if query.stats().duration() >= Some(QUERY_TIMEOUT) {
                query.finish();
            }
        }
    }

    fn on_command(&mut self, command: Command) {
        let kad = &mut self.swarm.behaviour_mut().kad;
        match command {
            // The caller dials again later.
            Command::Dial(address) => drop(
                self.swarm
                    .dial(DialOpts::unknown_peer_id().address(address).allocate_new_port().build()),
            ),
            Command::Announce(locator) if self.unannounced.len() < UNANNOUNCED_MAX => self.unannounced.push(locator),
            Command::Announce(_) => {}
            Command::Providers(locator, reply) => {
                self.queries
                    .insert(kad.get_providers(RecordKey::new(&locator.0)), (Vec::new(), reply));
            }
            Command::Nearest(key, reply) => {
                self.queries
                    .insert(kad.get_n_closest_peers(key, REPLICATION_FACTOR), (Vec::new(), reply));
            }
            Command::Address(peer, reply) => {
                if let Some(relay) = self.connected.get_mut(&peer) {
                    relay.waiting.push(reply);
                    relay.reply_to_waiters();
                }
            }
        }
    }

    fn on_event(&mut self, event: SwarmEvent<BehaviourEvent>, peers: &Gauge) {
        match event {
            SwarmEvent::ConnectionEstablished { peer_id, endpoint, .. } => {
                self.connected.entry(peer_id).or_insert(ConnectedRelay {
                    endpoint,
                    address: None,
                    waiting: Vec::new(),
                });
            }
            SwarmEvent::ConnectionClosed {
                peer_id,
                num_established: 0,
                ..
            } => drop(self.connected.remove(&peer_id)),
            SwarmEvent::OutgoingConnectionError { peer_id, error, .. } => {
                tracing::debug!(%error, "cannot reach a relay of the cluster");
                // Each query would wait for it. It is added again when it is back.
                if let Some(peer) = peer_id.filter(|peer| !self.connected.contains_key(peer)) {
                    self.swarm.behaviour_mut().kad.remove_peer(&peer);
                    self.update_peer_gauge(peers);
                }
            }
            SwarmEvent::Behaviour(BehaviourEvent::Identify(identify::Event::Received { peer_id, info, .. })) => {
                self.on_identified(peer_id, info.listen_addrs);
            }
            SwarmEvent::Behaviour(BehaviourEvent::Ping(ping::Event {
                connection,
                result: Err(_),
                ..
            })) => {
                self.swarm.close_connection(connection);
            }
            SwarmEvent::Behaviour(BehaviourEvent::Kad(kad::Event::RoutingUpdated { .. })) => {
                self.update_peer_gauge(peers)
            }
            SwarmEvent::Behaviour(BehaviourEvent::Kad(kad::Event::OutboundQueryProgressed {
                id,
                result,
                step,
                ..
            })) => {
                if let Some((found, _)) = self.queries.get_mut(&id) {
                    found.extend(peers_in(result));
                }
                if step.last
                    && let Some((found, reply)) = self.queries.remove(&id)
                {
                    // This fails if the lookup has timed out.
                    let _ = reply.send(found);
                }
            }
            _ => {}
        }
    }

    /// Notes the addresses of a relay: a WebSocket for members, and the others for the cluster.
    fn on_identified(&mut self, peer: PeerId, addresses: Vec<Multiaddr>) {
        let Some(relay) = self.connected.get_mut(&peer) else {
            return;
        };
        for address in addresses {
            if relay_url::from_multiaddress(&address.to_string()).is_some() {
                relay.address = address.with_p2p(peer).ok();
            } else if let ConnectedPoint::Listener { send_back_addr, .. } = &relay.endpoint {
                // A rented server often does not know its public address, but this side sees it.
                let observed = send_back_addr
                    .iter()
                    .find(|part| matches!(part, Protocol::Ip4(_) | Protocol::Ip6(_)));
                let address = address.replace(0, |_| observed).unwrap_or(address);
                self.swarm.behaviour_mut().kad.add_address(&peer, address);
            }
        }
        relay.reply_to_waiters();
    }

    fn update_peer_gauge(&mut self, peers: &Gauge) {
        let buckets = self.swarm.behaviour_mut().kad.kbuckets();
        let count = gauge_value(buckets.map(|bucket| bucket.num_entries()).sum());
        if peers.set(count) == 0 && count > 0 {
            tracing::info!("joined the cluster");
        }
    }
}

impl ConnectedRelay {
    fn reply_to_waiters(&mut self) {
        self.waiting.retain(|reply| !reply.is_closed());
        if let Some(address) = &self.address {
            self.waiting
                .drain(..)
                .for_each(|reply| drop(reply.send(address.clone())));
        }
    }
}

fn peers_in(result: QueryResult) -> Vec<PeerId> {
    match result {
        QueryResult::GetProviders(Ok(GetProvidersOk::FoundProviders { providers, .. })) => Vec::from_iter(providers),
        QueryResult::GetClosestPeers(
            Ok(kad::GetClosestPeersOk { peers, .. }) | Err(GetClosestPeersError::Timeout { peers, .. }),
        ) => peers.into_iter().map(|peer| peer.peer_id).collect(),
        _ => Vec::new(),
    }
}
