//! Events of the swarm: connections, reservations and answers of relays.

use gossipstore_core::time::Timestamp;
use libp2p::{
    PeerId,
    multiaddr::Protocol,
    relay,
    swarm::{ConnectionId, ListenError, SwarmEvent},
};

use super::Node;
use crate::{
    discovery::rendezvous::{Answer, Refusal},
    link::{Denied, liveness::Kind},
    node::behaviour::BehaviourEvent,
    transport,
    transport::{
        address,
        dial_error::{explain_attempt, explain_dial, root_cause},
        direct,
        direct::ReservationEvent,
    },
};

impl Node {
    pub(super) fn on_network(&mut self, event: SwarmEvent<BehaviourEvent>) {
        let now = self.replica.now();
        match event {
            SwarmEvent::Behaviour(event) => self.on_behaviour(event, now),
            SwarmEvent::ConnectionEstablished {
                peer_id,
                connection_id,
                endpoint,
                num_established,
                ..
            } => {
                self.attend = true;
                if self.relays.known().contains(&peer_id) {
                    return self.on_relay_connected(peer_id, connection_id, num_established.get() > 1, now);
                }
                let kind = self
                    .relays
                    .known()
                    .carrier(&endpoint)
                    .map_or(Kind::Direct, Kind::Circuit);
                self.liveness.connected(peer_id, connection_id, kind, now);
                if transport::path_of(&endpoint).is_none() {
                    self.upgrades.circuit_stands(peer_id, now);
                    self.members.met(peer_id, now);
                }
            }
            SwarmEvent::ConnectionClosed {
                peer_id,
                connection_id,
                num_established,
                cause,
                ..
            } => {
                self.attend = true;
                self.liveness.remove(connection_id, now);
                self.alternatives.ended(&connection_id, now, &mut self.random);
                let error = || "the direct connection ended during its handshake".into();
                self.upgrades.dial_failed(connection_id, error, now, &mut self.random);
                if num_established > 0 {
                    // If this was a relay's old connection, the new one can be used now.
                    return self.relays.connected(&peer_id, connection_id, now);
                }
                if self.relays.known().contains(&peer_id) {
                    let error = cause.map_or_else(
                        || "the connection was closed".into(),
                        |cause| format!("the connection was lost: {}", root_cause(&cause)),
                    );
                    self.relays.failed(&peer_id, error, now, &mut self.random);
                } else {
                    self.upgrades.over(&peer_id);
                    // Not earlier: libp2p panics if a removed listener still gets its reservation.
                    if let Some(listener) = self.reservations.remove(&peer_id) {
                        self.swarm.remove_listener(listener);
                    }
                    self.members.disconnected(&peer_id, now, &mut self.random);
                }
            }
            SwarmEvent::OutgoingConnectionError {
                connection_id,
                peer_id,
                error,
            } => {
                self.attend = true;
                self.relays
                    .dial_failed(connection_id, explain_dial(&error), now, &mut self.random);
                self.upgrades
                    .dial_failed(connection_id, || explain_attempt(&error), now, &mut self.random);
                self.alternatives.ended(&connection_id, now, &mut self.random);
                if let Some(peer) = peer_id.filter(|peer| !self.swarm.is_connected(peer)) {
                    tracing::debug!(%peer, error = explain_dial(&error), "could not dial a peer");
                    self.members.disconnected(&peer, now, &mut self.random);
                }
            }
            SwarmEvent::IncomingConnectionError {
                peer_id,
                send_back_addr,
                error,
                ..
            } => {
                self.attend = true;
                self.count_denied(&error);
                if let Some(refused) = peer_id {
                    self.liveness.doubt(&refused, now);
                }
                // libp2p names no peer for a failed handshake, but the address of WebRTC has it.
                let mut parts = send_back_addr.iter();
                if let (Some(Protocol::WebRTC), Some(Protocol::P2p(peer))) = (parts.next(), parts.next()) {
                    self.upgrades.incoming_failed(&peer, root_cause(&error));
                }
            }
            SwarmEvent::ListenerClosed {
                listener_id, reason, ..
            } => {
                self.attend = true;
                let error = match reason {
                    Ok(()) => "the reservation ended".into(),
                    Err(error) => format!("it granted no reservation: {}", root_cause(&error)),
                };
                self.relays.listener_closed(listener_id, error, now, &mut self.random);
                self.reservations.ended(&listener_id, now, &mut self.random);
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
        self.relays.connected(&relay, connection, now);
        if let Some(dead) = self.liveness.unresponsive(&relay) {
            self.relays.replacing(&relay, now);
            self.liveness.replaced(now);
            self.swarm.close_connection(dead);
        } else if has_older {
            self.swarm.close_connection(connection);
            return;
        }
        self.liveness.connected(relay, connection, Kind::Relay, now);
    }

    pub(super) fn on_behaviour(&mut self, event: BehaviourEvent, now: Timestamp) {
        match event {
            BehaviourEvent::Links((peer, event)) => self.on_link(peer, event, now),
            BehaviourEvent::Relay(relay::client::Event::ReservationReqAccepted { relay_peer_id, .. }) => {
                self.attend = true;
                self.relays.reserved(&relay_peer_id, now);
                self.reservations.succeeded(&relay_peer_id);
            }
            BehaviourEvent::Rendezvous((relay, answer)) => {
                self.attend = true;
                self.on_rendezvous(relay, answer, now);
            }
            BehaviourEvent::Direct(event) => {
                let has_changed = match direct::reservation_event(event) {
                    Some(ReservationEvent::Came(member)) => self.introductions.add(member),
                    // libp2p reports this for any connection, also for a circuit.
                    Some(ReservationEvent::Left(member)) => {
                        !self.swarm.is_connected(&member) && self.introductions.remove(member)
                    }
                    None => false,
                };
                if has_changed {
                    self.introduce_members();
                }
            }
            BehaviourEvent::Relay(_) => {}
        }
    }

    fn on_rendezvous(&mut self, relay: PeerId, answer: Answer, now: Timestamp) {
        match answer {
            Answer::Registered(Ok(seconds)) => {
                self.registrations.registered(&relay, seconds, now, &mut self.random);
                self.relays.note(&relay, None);
            }
            Answer::Registered(Err(refusal)) => {
                if self
                    .registrations
                    .register_failed(&relay, refusal, now, &mut self.random)
                {
                    let status = i32::from(refusal);
                    let note = format!("it relays connections but does not support finding members (status {status})");
                    self.relays.note(&relay, Some(note));
                }
            }
            Answer::Discovered(Ok(found)) => {
                self.registrations.discovered(&relay, now, &mut self.random);
                self.members.discovered(&relay, found.members.into_iter(), now);
                if let Some(cookie) = found.cookie {
                    self.namespaces.remember(relay, found.namespace, cookie);
                }
            }
            Answer::Discovered(Err(refusal)) => {
                let stale = self.namespaces.forget(&relay) && refusal == Refusal::InvalidCookie;
                self.registrations.discover_failed(&relay, stale, now, &mut self.random);
            }
        }
    }

    pub(super) fn count_denied(&self, error: &ListenError) {
        if let ListenError::Denied { cause } = error
            && let Some(Denied::Full) = cause.downcast_ref()
        {
            self.replica.refuse(|refused| refused.connections += 1);
        }
    }
}
