//! Dials and other actions that the drivers, the relays and liveness request.

use gossipstore_core::{ordered::OrderedSet, time::Timestamp};
use libp2p::{
    PeerId,
    swarm::{
        ConnectionId,
        dial_opts::{DialOpts, PeerCondition},
    },
};

use super::{Connections, SharedEvent};
use crate::{
    discovery::{relays::RelayAction, requests::Request},
    link::liveness::LivenessAction,
    options::IceServer,
    transport::{
        address,
        dial_error::{explain_attempt, explain_dial, explain_transport},
        direct,
    },
};

impl Connections {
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
                Err(error) => self
                    .relays
                    .on_failed(&relay, explain_transport(&error), now, &mut self.rng),
            },
            RelayAction::Disconnect(peer) => {
                // An error means that the peer is already disconnected.
                let _ = self.swarm.disconnect_peer_id(peer);
            }
            RelayAction::Connected(peer) => {
                self.update_ice_servers();
                // A relay answers the other requests after this one, so they need not wait for it.
                let admission = Request::Admission(self.token.clone());
                self.requests().send(peer, admission);
            }
            RelayAction::Ready(peer) => {
                self.update_ice_servers();
                self.alternatives.retry_now(now);
                self.notify(SharedEvent::RelayReady(peer));
            }
            RelayAction::Lost(peer) => {
                // yamux does not wake the readers of a connection that this end closes.
                for circuit in self.liveness.circuits(peer) {
                    self.swarm.close_connection(circuit);
                }
                self.notify(SharedEvent::RelayLost(peer));
            }
        }
    }

    pub(in crate::endpoint) fn set_ice_servers(&mut self, servers: &[IceServer], now: Timestamp) {
        if self.ice.as_deref() != Some(servers) {
            self.ice = Some(servers.into());
            self.update_ice_servers();
            self.upgrades.retry_now(now);
            self.is_dirty = true;
        }
    }

    fn update_ice_servers(&mut self) {
        // A server without a URL stands for those that the application has yet to name.
        let named = self
            .ice
            .clone()
            .filter(|servers| servers.iter().all(|server| !server.urls.is_empty()));
        let servers = named.unwrap_or_else(|| self.relays.stun_servers());
        direct::set_ice_servers(&mut self.swarm.behaviour_mut().direct, servers);
    }

    /// Dials a device through those of these relays and members that no other store is trying.
    /// [`SharedEvent::Linked`] or [`SharedEvent::Unreachable`] follows.
    pub(in crate::endpoint) fn dial(&mut self, member: PeerId, mut through: Vec<PeerId>) {
        for (_, tried) in self.dials.values().filter(|(other, _)| *other == member) {
            through.retain(|peer| !tried.contains(peer));
        }
        if self.relays.known().contains(&member) {
            return self.notify(SharedEvent::Unreachable(member));
        }
        // A connection without a link is a circuit for signalling, or is closing.
        if through.is_empty() || self.swarm.is_connected(&member) {
            return;
        }
        let circuits = through.iter().map(|&peer| {
            let circuit = self.relays.circuit_to(peer, member);
            circuit.unwrap_or_else(|| address::circuit_through(peer, member))
        });
        // Another dial may be in progress, such as an upgrade whose circuit is gone.
        let dial = DialOpts::peer_id(member)
            .condition(PeerCondition::Disconnected)
            .addresses(circuits.collect())
            .build();
        let connection = dial.connection_id();
        match self.swarm.dial(dial) {
            Ok(()) => drop(self.dials.insert(connection, (member, through))),
            Err(error) => {
                tracing::debug!(%member, %error, "could not dial a member");
                self.report_if_unreachable(member);
            }
        }
    }

    pub(super) fn report_if_unreachable(&mut self, member: PeerId) {
        if !self.swarm.is_connected(&member) && self.dials.values().all(|(other, _)| *other != member) {
            self.notify(SharedEvent::Unreachable(member));
        }
    }

    /// Dials a second connection to a relay, or a circuit to a linked member.
    pub(super) fn dial_alternative(&mut self, peer: PeerId, now: Timestamp) {
        let addresses = match self.relays.address_of(&peer) {
            Some(address) => vec![address],
            None => {
                let relays = self.paths.get(&peer).into_iter().flat_map(|path| &path.relays);
                let connected = relays.filter_map(|address| self.relays.connected_at(address));
                let reserved = OrderedSet::from_iter(connected.filter(|relay| self.relays.is_reserved(relay)));
                reserved
                    .iter()
                    .filter_map(|relay| self.relays.circuit_to(*relay, peer))
                    .collect()
            }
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
        self.is_dirty = true;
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
        if self.links().route(&member).is_none_or(|route| route.relay.is_some()) {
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
}
