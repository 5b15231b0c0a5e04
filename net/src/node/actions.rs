//! Actions that the state machines of relays, discovery and liveness request.

use gossipstore_core::{id::Peer, roster::Envelope, time::Timestamp};
use libp2p::{
    PeerId,
    swarm::{
        ConnectionId,
        dial_opts::{DialOpts, PeerCondition},
    },
};
use web_time::Instant;

use super::{BROADCASTS_PER_TURN, Node};
use crate::{
    discovery::{
        members::MemberAction,
        namespaces::Registration,
        registrations::{DISCOVER_LIMIT, RegistrationAction},
        relays::RelayAction,
        rendezvous::Request,
    },
    gossip::payload_of,
    link::liveness::LivenessAction,
    replica::{Outgoing, trace::MessageDirection},
    transport::{
        address,
        dial_error::{explain_attempt, explain_dial, root_cause},
        direct,
    },
};

impl Node {
    pub(super) fn execute_relay_action(&mut self, action: RelayAction, now: Timestamp) {
        match action {
            RelayAction::Dial(address) => {
                let dial = match address.peer {
                    Some(peer) => DialOpts::peer_id(peer)
                        .condition(PeerCondition::Disconnected)
                        .addresses(vec![address.address.clone()])
                        .build(),
                    None => DialOpts::unknown_peer_id().address(address.address.clone()).build(),
                };
                let connection = dial.connection_id();
                self.relays.on_dial_started(&address, connection);
                if let Err(error) = self.swarm.dial(dial) {
                    self.relays
                        .on_dial_failed(connection, explain_dial(&error), now, &mut self.rng);
                }
            }
            RelayAction::Reserve { relay, circuit } => match self.swarm.listen_on(circuit) {
                Ok(listener) => self.relays.on_reserving(&relay, listener),
                Err(error) => self.relays.on_failed(&relay, root_cause(&error), now, &mut self.rng),
            },
            RelayAction::Disconnect(peer) => {
                // An error means that the peer is already disconnected.
                let _ = self.swarm.disconnect_peer_id(peer);
            }
            RelayAction::Connected(peer) => {
                self.update_ice_servers();
                self.registrations.on_relay_connected(peer, now);
                self.members.on_relay_connected(peer, now);
            }
            RelayAction::Ready(peer) => {
                self.update_ice_servers();
                let time = self.relays.known().time(&peer, Instant::now()).unwrap_or(now);
                if !self.namespaces.are_current(&peer, time) {
                    self.registrations.register_again(&peer, now);
                }
                self.alternatives.retry_now(now);
                self.members.on_relay_ready(&peer, now);
            }
            RelayAction::Lost(peer) => {
                // yamux does not wake the readers of a connection that this end closes.
                for circuit in self.liveness.circuits(peer) {
                    self.swarm.close_connection(circuit);
                }
                self.namespaces.clear_cookies(&peer);
                self.registrations.on_relay_lost(&peer);
                self.members.on_relay_lost(&peer);
            }
        }
    }

    fn update_ice_servers(&mut self) {
        let servers = self.ice.clone().unwrap_or_else(|| self.relays.stun_servers());
        direct::set_ice_servers(&mut self.swarm.behaviour_mut().direct, servers);
    }

    pub(super) fn execute_registration_action(&mut self, action: RegistrationAction, now: Timestamp) {
        let rendezvous = &mut self.swarm.behaviour_mut().rendezvous;
        // All members that meet at a relay derive the namespace of the day from the relay's clock.
        let time_at = |relay| self.relays.known().time(relay, Instant::now()).unwrap_or(now);
        match action {
            RegistrationAction::Register { relay, seconds } => {
                let Registration { expired, current } = self.namespaces.register(relay, time_at(&relay));
                for name in expired {
                    rendezvous.send(relay, Request::unregister(name));
                }
                for name in current {
                    rendezvous.register(relay, name, seconds);
                }
            }
            RegistrationAction::Discover { relay } => {
                for (name, cookie) in self.namespaces.queries(relay, time_at(&relay)) {
                    rendezvous.send(relay, Request::discover(name, DISCOVER_LIMIT, cookie));
                }
            }
        }
    }

    pub(super) fn execute_member_action(&mut self, action: MemberAction, now: Timestamp) {
        match action {
            MemberAction::Dial { member, through } => {
                let circuits = through.iter().map(|&peer| {
                    let circuit = self.relays.circuit_to(peer, member);
                    circuit.unwrap_or_else(|| address::circuit_through(peer, member))
                });
                // Another dial may be in progress, such as an upgrade whose circuit is gone.
                let dial = DialOpts::peer_id(member)
                    .condition(PeerCondition::Disconnected)
                    .addresses(circuits.collect())
                    .build();
                if let Err(error) = self.swarm.dial(dial) {
                    tracing::debug!(%member, %error, "could not dial a member");
                    self.members.on_disconnected(&member, now, &mut self.rng);
                }
            }
            MemberAction::Disconnect { member } => {
                // An error means that the peer is already disconnected.
                let _ = self.swarm.disconnect_peer_id(member);
            }
        }
    }

    /// Dials a second connection to a relay, or a circuit to a linked member.
    pub(super) fn dial_alternative(&mut self, peer: PeerId, now: Timestamp) {
        let addresses = match self.relays.address_of(&peer) {
            Some(address) => vec![address],
            None => self.relays.circuits_to(peer),
        };
        let dial = DialOpts::peer_id(peer)
            .condition(PeerCondition::Always)
            .addresses(addresses)
            .build();
        self.alternatives.on_started(&peer, dial.connection_id());
        if self.swarm.dial(dial).is_err() {
            self.alternatives.on_failed(&peer, now, &mut self.rng);
        }
    }

    /// Begins or ends the attempts of [`Self::dial_alternative`].
    pub(super) fn set_alternative_wanted(&mut self, peer: PeerId, is_wanted: bool, now: Timestamp) {
        self.discovery_dirty = true;
        if is_wanted {
            self.alternatives.add(peer, now);
        } else {
            self.alternatives.remove(&peer);
        }
    }

    pub(super) fn execute_liveness_action(
        &mut self,
        peer: PeerId,
        connection: ConnectionId,
        action: LivenessAction,
        now: Timestamp,
    ) {
        let links = &mut self.swarm.behaviour_mut().links;
        match action {
            LivenessAction::Ping => links.ping(peer, connection),
            LivenessAction::Unresponsive(is_unresponsive) if self.relays.known().contains(&peer) => {
                self.set_alternative_wanted(peer, is_unresponsive, now)
            }
            LivenessAction::Unresponsive(is_unresponsive) => links.set_unresponsive(peer, connection, is_unresponsive),
            LivenessAction::Close => {
                tracing::debug!(%connection, "closing a dead connection");
                self.swarm.close_connection(connection);
            }
        }
    }

    /// Requests a reservation from a member, so that other members can connect through it.
    pub(super) fn request_reservation(&mut self, member: PeerId, now: Timestamp) {
        if !self
            .peers
            .iter()
            .any(|(_, linked, route)| *linked == member && route.relay.is_none())
        {
            self.reservations.remove(&member);
            return;
        }
        match self.swarm.listen_on(address::circuit_of(member)) {
            Ok(listener) => self.reservations.on_started(&member, listener),
            Err(error) => {
                tracing::debug!(%member, %error, "could not request a reservation from a member");
                self.reservations.on_failed(&member, now, &mut self.rng);
            }
        }
    }

    /// Dials a member directly. The circuit to it carries the data until the direct connection is
    /// ready.
    pub(super) fn upgrade(&mut self, member: PeerId, now: Timestamp) {
        let dial = DialOpts::peer_id(member)
            .condition(PeerCondition::Always)
            .addresses(vec![address::direct_to(member)])
            .build();
        let connection = dial.connection_id();
        self.upgrades.on_dial_started(&member, connection);
        if let Err(error) = self.swarm.dial(dial) {
            self.upgrades
                .on_dial_failed(connection, || explain_attempt(&error), now, &mut self.rng);
        }
    }

    /// Sends a frame to a peer, if it is still linked.
    pub(super) fn send_to(&mut self, peer: Peer, frame: Vec<u8>) {
        if let Some(member) = self.peers.member(peer) {
            self.replica
                .update_peer(peer, |linked| linked.bytes_out += frame.len() as u64);
            self.swarm.behaviour_mut().links.send(member, frame);
        }
    }

    /// Sends an envelope to a peer, if it is still admitted.
    pub(super) fn gossip_to(&mut self, peer: Peer, bytes: Vec<u8>, has_presences: bool, now: Timestamp) {
        if let Some(member) = self.peers.member(peer)
            && self.replica.count_gossip(peer, MessageDirection::Sent, payload_of(&bytes), bytes.len())
            && let Some(connection) = self.swarm.behaviour_mut().links.gossip(member, bytes)
            // Presences get no answer.
            && !has_presences
        {
            self.liveness.on_sent(connection, now);
        }
    }

    /// Starts the loads that the replica has requested. Sends its frames and gossip messages, up to
    /// [`BROADCASTS_PER_TURN`] messages.
    pub(super) fn flush_outgoing(&mut self, now: Timestamp) {
        self.loads.start(self.replica.take_loads());
        self.replica.seal_due(now);
        let mut broadcasts = 0;
        while let Some(outgoing) = self.replica.next_outgoing() {
            match outgoing {
                Outgoing::Send { peer, frame } => self.send_to(peer, frame),
                Outgoing::Broadcast { envelope } => {
                    let links = self.replica.network_peers();
                    self.gossip.set_links(&links);
                    let has_presences = Envelope::parse(&envelope).is_ok_and(|envelope| envelope.has_presences());
                    let bytes = self.gossip.publish(&envelope);
                    for (peer, _) in links {
                        self.gossip_to(peer, bytes.clone(), has_presences, now);
                    }
                    broadcasts += 1;
                    if broadcasts == BROADCASTS_PER_TURN.get() {
                        self.yield_now.request();
                        return;
                    }
                }
            }
        }
    }
}
