//! The connections of an endpoint: to its relays, and to other devices by the best path.

mod actions;
mod link_events;
mod notice;
mod swarm_events;

use std::{
    collections::{HashMap, VecDeque},
    io,
};

use futures::StreamExt as _;
use gossipstore_core::time::Timestamp;
use libp2p::{PeerId, Swarm, core::transport::ListenerId, swarm::ConnectionId};
use rand::{
    SeedableRng as _,
    rngs::{SmallRng, StdRng},
};
use web_time::Instant;

pub(super) use self::notice::{Notice, SharedEvent, StoreEvent};
use super::{behaviour::Behaviour, swarm};
use crate::{
    discovery::{
        peer_exchange::Introductions,
        relays::Relays,
        requests::{Request, Requests},
        upgrades::Upgrades,
    },
    link::{Links, liveness::Liveness, throttle::Throttle},
    options::{IceServer, Token},
    replica::PathReport,
    runtime::{
        attempts::{Attempts, RetryPolicy},
        environment::Environment,
        wake_gate::WakeGate,
    },
    status::{PeerPath, RelayStatus},
    transport::{address::RelayAddress, direct, known_relays::KnownRelays},
};

pub(super) struct Connections {
    pub(super) swarm: WakeGate<Swarm<Behaviour>>,
    pub(super) relays: Relays,
    pub(super) introductions: Introductions,
    pub(super) liveness: Liveness,
    pub(super) rng: SmallRng,
    pub(super) notices: VecDeque<Notice>,
    ice: Option<Vec<IceServer>>,
    /// The latest token of any store. All are for the same user.
    pub(super) token: Option<Token>,
    /// The dials to devices, each with the relays and members through which it leads.
    dials: HashMap<ConnectionId, (PeerId, Vec<PeerId>)>,
    /// For each link with a channel: its best connection, and the relays of its stores.
    paths: HashMap<PeerId, Path>,
    upgrades: Upgrades,
    /// Reservations with directly linked members, so that other members can reach this endpoint
    /// through them. `discovery::peer_exchange` tells the others about it.
    reservations: Attempts<ListenerId>,
    /// Second connections to relays and members whose first one is unresponsive or slow.
    alternatives: Attempts<ConnectionId>,
    throttle: Throttle,
    /// Whether an event occurred that the relays, the attempts or the status may have to react to.
    is_dirty: bool,
}

#[derive(Debug)]
struct Path {
    connection: ConnectionId,
    relays: Vec<RelayAddress>,
}

impl Connections {
    pub(super) fn new(ice: Option<Vec<IceServer>>, environment: &Environment) -> io::Result<Self> {
        let mut rng = StdRng::from_seed(Environment::default().random_bytes().map_err(io::Error::other)?);
        let known = KnownRelays::default();
        let mut swarm = swarm::build(&mut rng, known.clone(), environment)?;
        let unsupported_reason = direct::listen(&mut swarm).err();
        Ok(Self {
            upgrades: Upgrades::new(*swarm.local_peer_id(), unsupported_reason),
            swarm: WakeGate::new(swarm),
            relays: Relays::new(known),
            introductions: Introductions::default(),
            liveness: Liveness::new(environment.stall_factor()),
            rng: SmallRng::from_rng(&mut rng),
            notices: VecDeque::new(),
            ice,
            token: None,
            dials: HashMap::new(),
            paths: HashMap::new(),
            reservations: Attempts::new(RetryPolicy::SLOW),
            alternatives: Attempts::new(RetryPolicy::FAST),
            throttle: Throttle::default(),
            is_dirty: true,
        })
    }

    pub(super) fn links(&mut self) -> &mut Links {
        &mut self.swarm.behaviour_mut().links
    }

    pub(super) fn requests(&mut self) -> &mut Requests {
        &mut self.swarm.behaviour_mut().requests
    }

    /// See [`Relays::set_wanted`].
    pub(super) fn set_relays(&mut self, wanted: &[RelayAddress], now: Timestamp) {
        self.relays.set_wanted(wanted, now, &mut self.rng);
        self.is_dirty = true;
    }

    /// Shows a new token to the connected relays, and tries the others at once.
    pub(super) fn set_token(&mut self, token: &Token, now: Timestamp) {
        if self.token.replace(token.clone()).as_ref() != Some(token) {
            for relay in self.relays.connected() {
                self.requests().send(relay, Request::Admission(Some(token.clone())));
            }
            self.relays.retry_now(now);
            self.is_dirty = true;
        }
    }

    /// Checks all connections and ends all pauses, because the network has changed.
    pub(super) fn on_network_changed(&mut self, now: Timestamp) {
        self.liveness.on_network_changed(now);
        self.relays.retry_now(now);
        self.upgrades.retry_now(now);
        self.alternatives.retry_now(now);
        self.is_dirty = true;
    }

    /// Does everything that is due.
    pub(super) fn tick(&mut self, now: Timestamp) {
        for (peer, connection, action) in self.liveness.tick(now) {
            self.execute_liveness_action(peer, connection, action, now);
        }
        if !std::mem::take(&mut self.is_dirty) && self.attempts_timeout().is_none_or(|at| now < at) {
            return;
        }
        self.relays.tick(now, &mut self.rng);
        while let Some(action) = self.relays.next_action() {
            self.execute_relay_action(action, now);
        }
        for member in self.upgrades.due(now) {
            self.upgrade(member, now);
        }
        for member in self.reservations.due(now) {
            self.request_reservation(member, now);
        }
        for peer in self.alternatives.due(now) {
            self.dial_alternative(peer, now);
        }
        for member in self.throttle.take_resumable(now) {
            self.links().set_paused(member, false);
        }
        self.notify(SharedEvent::StatusChanged);
    }

    /// Returns when [`Self::tick`] has to be called next, if no event comes before.
    pub(super) fn poll_timeout(&self) -> Option<Timestamp> {
        let deadlines = [
            self.attempts_timeout(),
            self.liveness.poll_timeout(),
            self.is_dirty.then_some(Timestamp(0)),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Returns the status of the relays of one store.
    pub(super) fn relay_status(&self, addresses: &[RelayAddress]) -> Vec<RelayStatus> {
        let mut relays = self
            .relays
            .status(addresses, Environment::default().wall_time(), Instant::now());
        for relay in &mut relays {
            relay.unresponsive = relay
                .peer
                .is_some_and(|peer| self.liveness.unresponsive(&peer).is_some());
        }
        relays
    }

    /// Returns the status of the path to a linked device.
    pub(super) fn path_report(&self, member: &PeerId) -> Option<PathReport> {
        let route = self.swarm.behaviour().links.route(member)?;
        Some(PathReport {
            path: match route.relay {
                Some(_) => PeerPath::Relayed,
                None if direct::uses_turn(&self.swarm.behaviour().direct, member) => PeerPath::Turn,
                None => PeerPath::Direct,
            },
            relayed_because: self.upgrades.relayed_reason(member).map(Into::into),
            rtt: self.liveness.rtt(route.connection),
            is_unresponsive: route.is_unresponsive,
        })
    }

    /// Closes all connections, and waits for that.
    pub(super) async fn close(&mut self) {
        for peer in self.swarm.connected_peers().copied().collect::<Vec<_>>() {
            // This cannot fail, because the peer is in the list of connected peers.
            let _ = self.swarm.disconnect_peer_id(peer);
        }
        while self.swarm.network_info().num_peers() > 0 {
            self.swarm.next().await;
        }
    }

    fn attempts_timeout(&self) -> Option<Timestamp> {
        let deadlines = [
            self.relays.poll_timeout(),
            self.upgrades.poll_timeout(),
            self.reservations.poll_timeout(),
            self.alternatives.poll_timeout(),
            self.throttle.poll_timeout(),
        ];
        deadlines.into_iter().flatten().min()
    }

    fn notify(&mut self, event: SharedEvent) {
        self.notices.push_back(Notice::All(event));
    }
}
