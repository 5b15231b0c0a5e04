//! The driver of one store at an endpoint: it finds the store's members, opens channels to them,
//! and carries frames and gossip between these and the replica.

mod channel_events;
mod discovery;

use std::{sync::Arc, task::Context, time::Duration};

use futures::channel::oneshot;
use gossipstore_core::{id::Peer, ordered::OrderedSet, roster::Envelope, time::Timestamp};
use libp2p::PeerId;

use super::{
    connections::{Connections, SharedEvent, StoreEvent},
    pool::{Arrival, Permit},
    swarm::BROADCASTS_PER_TURN,
};
use crate::{
    discovery::{members::Members, namespaces::Namespaces, registrations::Registrations, requests::Request},
    gossip::{Gossip, payload_of},
    link::{channels::StoreKey, peers::Peers},
    options::Token,
    relay_view::{RelayView, Settings, SocketWait},
    replica::{Outgoing, Phase, SharedReplica, links::Links, trace::MessageDirection},
    runtime::pace::Pace,
    status::Refusals,
    transport::address::RelayAddress,
};

/// How long a closing store still sends its last writes.
const SHUTDOWN_FLUSH_TIMEOUT: Duration = Duration::from_millis(150);

pub(super) struct Driver {
    key: StoreKey,
    replica: Arc<SharedReplica>,
    _permit: Permit,
    left: oneshot::Sender<()>,
    /// The settings as they were last applied.
    settings: Settings,
    relays: Vec<RelayAddress>,
    /// The relays that discovery knows to be connected.
    connected: OrderedSet<PeerId>,
    namespaces: Namespaces,
    registrations: Registrations,
    members: Members,
    peers: Peers,
    gossip: Gossip,
    /// When discovery and the status have to be checked next.
    discover_at: Option<Timestamp>,
    /// Whether the replica may have work for this driver.
    is_woken: bool,
    /// Whether the endpoint has to let other tasks run.
    wants_yield: bool,
    /// When the driver ends, once the store is going offline.
    ends_at: Option<Timestamp>,
}

impl Driver {
    pub(super) fn new(key: StoreKey, arrival: Arrival, connections: &mut Connections) -> Self {
        let Arrival {
            replica,
            relays,
            permit,
            left,
        } = arrival;
        let secret = replica.read_roster(|roster, _| roster.membership().discovery.clone());
        connections.links().add_store(key, secret.prover());
        let local = *connections.swarm.local_peer_id();
        Self {
            key,
            _permit: permit,
            left,
            settings: Settings {
                network_changes: replica.settings().network_changes,
                ..Settings::default()
            },
            replica,
            relays,
            connected: OrderedSet::new(),
            namespaces: Namespaces::new(secret.namespace_key()),
            registrations: Registrations::default(),
            members: Members::new(local),
            peers: Peers::default(),
            gossip: Gossip::new(&local),
            discover_at: None,
            is_woken: true,
            wants_yield: false,
            ends_at: None,
        }
    }

    pub(super) fn key(&self) -> StoreKey {
        self.key
    }

    pub(super) fn has_member(&self, member: &PeerId) -> bool {
        self.peers.peer(member).is_some()
    }

    /// Returns whether [`Self::tick`] has work. If not, the task is woken when it has.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> bool {
        self.is_woken |= self.replica.driver.poll(cx);
        self.is_woken
    }

    pub(super) fn poll_timeout(&self) -> Option<Timestamp> {
        self.ends_at.or(self.discover_at)
    }

    pub(super) fn take_yield_request(&mut self) -> bool {
        std::mem::take(&mut self.wants_yield)
    }

    pub(super) fn on_clock_jump(&self) {
        self.replica.on_clock_jump();
    }

    pub(super) fn token(&self) -> Option<&Token> {
        self.settings.token.as_ref()
    }

    pub(super) fn set_pace(&mut self, pace: Pace) {
        self.registrations.pace = pace;
    }

    /// Adds the store's relays to those of other stores.
    pub(super) fn add_relays_to(&self, all: &mut Vec<RelayAddress>) {
        for relay in &self.relays {
            if !all.contains(relay) {
                all.push(relay.clone());
            }
        }
    }

    /// Applies the changes of the store's phase and settings. `subject` is the endpoint's.
    pub(super) fn follow_settings(&mut self, subject: Option<&str>, connections: &mut Connections, now: Timestamp) {
        if !self.is_woken {
            return;
        }
        let (settings, phase) = (self.replica.settings(), self.replica.phase());
        let is_same_user = settings.token.as_ref().map(|token| &*token.subject) == subject;
        if !settings.is_online() || !is_same_user || !phase.is_running() {
            self.ends_at = Some(now);
        } else if phase == Phase::Closing && self.ends_at.is_none() {
            let has_members = self.peers.iter().len() > 0;
            self.ends_at = Some(if has_members { now + SHUTDOWN_FLUSH_TIMEOUT } else { now });
        }
        if self.ends_at.is_some() || settings == self.settings {
            return;
        }
        let before = std::mem::replace(&mut self.settings, settings);
        if let Some(token) = self
            .settings
            .token
            .as_ref()
            .filter(|token| before.token.as_ref() != Some(token))
        {
            connections.set_token(token, now);
        }
        if let Some(servers) = &self.settings.ice {
            connections.set_ice_servers(servers, now);
        }
        if self.settings.network_changes != before.network_changes {
            connections.on_network_changed(now);
            self.members.retry_now(now);
        }
        self.discover_at = Some(now);
    }

    pub(super) fn has_ended(&self, now: Timestamp) -> bool {
        self.ends_at.is_some_and(|at| at <= now)
    }

    /// Leaves the endpoint. Returns the sender that a closing store waits for.
    pub(super) fn end(mut self, connections: &mut Connections) -> Option<oneshot::Sender<()>> {
        for relay in self.connected.iter().copied().collect::<Vec<_>>() {
            self.unregister(relay, connections);
        }
        connections.links().remove_store(self.key);
        self.peers
            .iter()
            .for_each(|(peer, _)| self.replica.remove_link(peer, false));
        while self.replica.next_outgoing().is_some() {}
        self.replica.node.wake();
        (self.replica.phase() == Phase::Closing).then_some(self.left)
    }

    /// Does everything that is due.
    pub(super) fn tick(&mut self, connections: &mut Connections, now: Timestamp) {
        if self.ends_at.is_none() && self.discover_at.is_some_and(|at| at <= now) {
            self.discover(connections, now);
        }
        if !std::mem::take(&mut self.is_woken) {
            return;
        }
        let work = self.replica.with_links(Links::take_driver_work);
        if work.has_new_keys {
            self.identify_again(connections);
            self.is_woken = true;
        }
        for SocketWait { relay, request, reply } in self.replica.with_relays(RelayView::take_socket_waits) {
            let address = self.relays.iter().find(|address| address.text == relay);
            if let Some(relay) = address.and_then(|address| connections.relays.connected_at(address)) {
                connections.requests().send(relay, Request::Wait(request, reply));
            }
        }
        for peer in work.violations {
            self.count_refusals(|refused| refused.frames += 1);
            self.record_violation(peer, connections, now);
        }
        for member in work.overdue {
            tracing::debug!(%member, "closing a channel whose ends do not know each other as members");
            self.close_channel(member, connections, now);
        }
        if let Some((peer, time)) = work.uncharged
            && let Some(member) = self.peers.member(peer)
        {
            connections.charge_work(member, time, now);
        }
        self.flush_outgoing(connections, now);
    }

    pub(super) fn on_store_event(&mut self, event: StoreEvent, connections: &mut Connections, now: Timestamp) {
        match event {
            StoreEvent::Registered(relay, result) => return self.on_registered(relay, result, connections, now),
            StoreEvent::Discovered(relay, result) => return self.on_discovered(relay, result, connections, now),
            // The application may have switched the network off since the last tick.
            StoreEvent::Frame(..) | StoreEvent::Gossip(..) if self.is_disconnected() => {}
            StoreEvent::Frame(member, frame, bytes) => self.on_frame(member, frame, bytes, connections, now),
            StoreEvent::Gossip(member, message) => self.on_gossip(member, &message, connections, now),
            StoreEvent::Channel(member, event) => self.on_channel(member, event, connections, now),
            StoreEvent::Lost(member, has_left) => self.remove_member(member, has_left, connections, now),
        }
        self.is_woken = true;
        self.wants_yield |= self.replica.has_work_left();
        self.replica.node.wake();
    }

    /// `is_member` says whether the peer that has misbehaved has a channel with any store.
    pub(super) fn on_shared_event(
        &mut self,
        event: &SharedEvent,
        is_member: bool,
        connections: &mut Connections,
        now: Timestamp,
    ) {
        match event {
            SharedEvent::StatusChanged => {}
            SharedEvent::RelayReady(relay) => self.on_relay_ready(*relay, connections, now),
            SharedEvent::RelayLost(relay) => self.on_relay_lost(relay),
            SharedEvent::Linked(member) if self.members.is_connecting(member) => {
                connections.links().open(self.key, *member);
            }
            SharedEvent::Unreachable(member) => self.members.on_disconnected(member, now, &mut connections.rng),
            SharedEvent::Rerouted(member, route) if self.has_member(member) => {
                self.members.on_connected(*member, route.relay, now);
                self.introduce_to(*member, connections);
            }
            SharedEvent::ReservationChanged(member) if self.has_member(member) => self.introduce_members(connections),
            SharedEvent::Throttled(member) if self.has_member(member) => {
                return self.count_refusals(|refused| refused.throttled += 1);
            }
            SharedEvent::Failed(member, error) if self.has_member(member) || !is_member => {
                return self.count_link_error(error);
            }
            SharedEvent::Full => return self.count_refusals(|refused| refused.connections += 1),
            _ => return,
        }
        self.discover_at = Some(now);
    }

    fn is_disconnected(&self) -> bool {
        self.replica.with_relays(|relays| relays.settings().is_disconnected)
    }

    fn count_refusals(&self, update: impl FnOnce(&mut Refusals)) {
        self.replica.with_links(|links| links.count_refusals(update));
    }

    /// Sends the replica's frames and gossip messages, up to [`BROADCASTS_PER_TURN`] messages.
    fn flush_outgoing(&mut self, connections: &mut Connections, now: Timestamp) {
        let mut broadcasts = 0;
        while !self.is_disconnected()
            && let Some(outgoing) = self.replica.next_outgoing()
        {
            match outgoing {
                Outgoing::Send { peer, frame } => self.send_to(peer, &frame, connections),
                Outgoing::Broadcast { envelope } => {
                    let links = self.replica.with_links(|links| Vec::from_iter(links.network_peers()));
                    self.gossip.set_links(&links);
                    let has_presences = Envelope::parse(&envelope).is_ok_and(|envelope| envelope.has_presences());
                    let bytes = self.gossip.publish(&envelope);
                    for (peer, _) in links {
                        self.gossip_to(peer, bytes.clone(), has_presences, connections, now);
                    }
                    broadcasts += 1;
                    if broadcasts == BROADCASTS_PER_TURN.get() {
                        (self.is_woken, self.wants_yield) = (true, true);
                        return;
                    }
                }
            }
        }
    }

    /// Sends a frame to a peer, if it is still linked.
    fn send_to(&self, peer: Peer, frame: &[u8], connections: &mut Connections) {
        if let Some(member) = self.peers.member(peer) {
            self.replica.with_links(|links| links.count_bytes(peer, 0, frame.len()));
            connections.links().send(self.key, member, frame);
        }
    }

    /// Sends an envelope to a peer, if it is still authorized.
    fn gossip_to(
        &self,
        peer: Peer,
        bytes: Vec<u8>,
        has_presences: bool,
        connections: &mut Connections,
        now: Timestamp,
    ) {
        if let Some(member) = self.peers.member(peer)
            && self
                .replica
                .count_gossip(peer, MessageDirection::Sent, payload_of(&bytes), bytes.len())
            && let Some(connection) = connections.links().gossip(self.key, member, bytes)
        {
            connections.liveness.on_used(connection, now);
            // Presences get no answer.
            if !has_presences {
                connections.liveness.on_sent(connection, now);
            }
        }
    }
}
