//! Events of the swarm: connections, reservations and answers of relays.

use gossipstore_core::time::Timestamp;
use libp2p::{
    PeerId,
    multiaddr::Protocol,
    relay,
    swarm::{ConnectionId, ListenError, SwarmEvent},
};

use super::{Connections, Notice, SharedEvent, StoreEvent};
use crate::{
    discovery::requests::Answer,
    endpoint::behaviour::BehaviourEvent,
    link::{Denied, liveness::Kind},
    transport,
    transport::{
        address,
        dial_error::{explain_attempt, explain_dial, explain_incoming, root_cause},
        direct,
        direct::ReservationEvent,
    },
};

impl Connections {
    pub(in crate::endpoint) fn on_event(&mut self, event: SwarmEvent<BehaviourEvent>, now: Timestamp) {
        match event {
            SwarmEvent::Behaviour(event) => self.on_behaviour(event, now),
            SwarmEvent::ConnectionEstablished {
                peer_id,
                connection_id,
                endpoint,
                num_established,
                ..
            } => {
                self.is_dirty = true;
                self.dials.remove(&connection_id);
                if self.relays.known().contains(&peer_id) {
                    return self.on_relay_connected(peer_id, connection_id, num_established.get() > 1, now);
                }
                let kind = self
                    .relays
                    .known()
                    .circuit_relay(&endpoint)
                    .map_or(Kind::Direct, Kind::Circuit);
                self.liveness.on_connected(peer_id, connection_id, kind, now);
                if transport::path_of(&endpoint).is_none() {
                    self.upgrades.on_circuit_opened(peer_id, now);
                } else {
                    self.notify(SharedEvent::Linked(peer_id));
                }
            }
            SwarmEvent::ConnectionClosed {
                peer_id,
                connection_id,
                num_established,
                cause,
                ..
            } => {
                self.is_dirty = true;
                self.liveness.remove(connection_id, now);
                self.alternatives.on_ended(&connection_id, now, &mut self.rng);
                let error = || "the direct connection ended during its handshake".into();
                self.upgrades.on_dial_failed(connection_id, error, now, &mut self.rng);
                if num_established > 0 {
                    // If this was a relay's old connection, the new one can be used now.
                    return self.relays.on_connected(&peer_id, connection_id, now);
                }
                if self.relays.known().contains(&peer_id) {
                    let error = cause.map_or_else(
                        || "the connection was closed".into(),
                        |cause| format!("the connection was lost: {}", root_cause(&cause)),
                    );
                    self.relays.on_failed(&peer_id, error, now, &mut self.rng);
                } else {
                    self.upgrades.remove(&peer_id);
                    // Not earlier: libp2p panics if a removed listener still gets its reservation.
                    if let Some(listener) = self.reservations.remove(&peer_id) {
                        self.swarm.remove_listener(listener);
                    }
                    self.throttle.remove(&peer_id);
                    self.report_if_unreachable(peer_id);
                }
            }
            SwarmEvent::OutgoingConnectionError {
                connection_id,
                peer_id,
                error,
            } => {
                self.is_dirty = true;
                self.relays
                    .on_dial_failed(connection_id, explain_dial(&error), now, &mut self.rng);
                self.upgrades
                    .on_dial_failed(connection_id, || explain_attempt(&error), now, &mut self.rng);
                self.alternatives.on_ended(&connection_id, now, &mut self.rng);
                self.dials.remove(&connection_id);
                if let Some(peer) = peer_id {
                    tracing::debug!(%peer, error = explain_dial(&error), "could not dial a peer");
                    self.report_if_unreachable(peer);
                }
            }
            SwarmEvent::IncomingConnectionError {
                peer_id,
                send_back_addr,
                error,
                ..
            } => {
                self.is_dirty = true;
                self.count_denied(&error);
                if let Some(refused) = peer_id {
                    self.liveness.probe(&refused, now);
                }
                // libp2p names no peer for a failed handshake, but the address of WebRTC has it.
                let mut parts = send_back_addr.iter();
                if let (Some(Protocol::WebRTC), Some(Protocol::P2p(peer))) = (parts.next(), parts.next()) {
                    self.upgrades.on_incoming_failed(&peer, explain_incoming(&error));
                }
            }
            SwarmEvent::ListenerClosed {
                listener_id, reason, ..
            } => {
                self.is_dirty = true;
                let error = match reason {
                    Ok(()) => "the reservation ended".into(),
                    Err(error) => format!("it granted no reservation: {}", root_cause(&error)),
                };
                self.relays.on_listener_closed(listener_id, error, now, &mut self.rng);
                self.reservations.on_ended(&listener_id, now, &mut self.rng);
            }
            // An address through a member is not published. Members who can use it learn of it from
            // that member by peer exchange.
            SwarmEvent::ExternalAddrConfirmed { address }
                if address::relay_of(&address).is_some_and(|relay| !self.relays.known().contains(&relay)) =>
            {
                self.swarm.remove_external_address(&address);
            }
            _ => {}
        }
    }

    /// Handles a new connection to a relay. If its whole handshake was faster than the answer to a
    /// ping on an older one, that one is dead.
    fn on_relay_connected(&mut self, relay: PeerId, connection: ConnectionId, has_older: bool, now: Timestamp) {
        self.relays.on_connected(&relay, connection, now);
        if let Some(dead) = self.liveness.unresponsive(&relay) {
            self.relays.on_replacing(&relay, now);
            self.liveness.on_relay_replaced(now);
            self.swarm.close_connection(dead);
        } else if has_older {
            self.swarm.close_connection(connection);
            return;
        }
        self.liveness.on_connected(relay, connection, Kind::Relay, now);
    }

    fn on_behaviour(&mut self, event: BehaviourEvent, now: Timestamp) {
        match event {
            BehaviourEvent::Links((peer, event)) => self.on_link(peer, event, now),
            BehaviourEvent::Relay(relay::client::Event::ReservationReqAccepted { relay_peer_id, .. }) => {
                self.is_dirty = true;
                self.relays.on_reserved(&relay_peer_id, now);
                self.reservations.on_succeeded(&relay_peer_id);
            }
            BehaviourEvent::Requests((relay, answer)) => self.on_answer(relay, answer, now),
            #[cfg_attr(
                not(target_arch = "wasm32"),
                expect(unreachable_code, reason = "only browsers have this event")
            )]
            BehaviourEvent::Direct(event) => {
                let changed = match direct::reservation_event(event) {
                    Some(ReservationEvent::Added(member)) => self.introductions.add(member).then_some(member),
                    // libp2p reports this for any connection, also for a circuit.
                    Some(ReservationEvent::Removed(member)) => {
                        (!self.swarm.is_connected(&member) && self.introductions.remove(member)).then_some(member)
                    }
                    None => None,
                };
                if let Some(member) = changed {
                    self.notify(SharedEvent::ReservationChanged(member));
                }
            }
            BehaviourEvent::Relay(_) => {}
        }
    }

    fn on_answer(&mut self, relay: PeerId, answer: Answer, now: Timestamp) {
        let (store, event) = match answer {
            Answer::Registered(store, result) => (store, StoreEvent::Registered(relay, result)),
            Answer::Discovered(store, result) => (store, StoreEvent::Discovered(relay, result)),
            Answer::NotAdmitted(reason) => {
                self.is_dirty = true;
                return self.relays.on_refused(&relay, reason, now, &mut self.rng);
            }
        };
        self.notices.push_back(Notice::Store(store, event));
    }

    fn count_denied(&mut self, error: &ListenError) {
        if let ListenError::Denied { cause } = error
            && let Some(Denied::Full) = cause.downcast_ref()
        {
            self.notify(SharedEvent::Full);
        }
    }
}
