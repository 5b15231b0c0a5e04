//! Events of the links to members: routes, frames and gossip.

use std::time::Duration;

use gossipstore_core::{
    id::Peer,
    replica::Input,
    roster::{Envelope, EnvelopeError},
    time::Timestamp,
    wire::{Frame, WireError},
};
use libp2p::PeerId;
use web_time::Instant;

use super::Node;
use crate::{
    discovery::peer_exchange::{decode_introduction, is_introduction},
    gossip::payload_of,
    link::{
        LinkEvent, framing::ReadError, handler::LinkError, identity, multipath::Route, ping::PingResult,
        rate_limit::Cost,
    },
    replica::{LinkedPeer, trace::MessageDirection},
};

/// How long a direct connection has to recover before another one is dialled.
const UPGRADE_RETRY_DELAY: Duration = Duration::from_secs(2);

impl Node {
    pub(super) fn on_link(&mut self, member: PeerId, event: LinkEvent, now: Timestamp) {
        match (event, self.peers.peer(&member)) {
            (LinkEvent::RouteChanged(route), peer) => self.on_route(member, peer, route, now),
            (LinkEvent::Pinged { connection, result }, _) => {
                self.discovery_dirty = true;
                match result {
                    PingResult::Pong { rtt } => self.liveness.on_pong(connection, rtt, now),
                    PingResult::Unsupported => self.liveness.remove(connection, now),
                }
            }
            (LinkEvent::Failed(error), _) => {
                tracing::info!(%member, %error, "a connection failed");
                self.count_link_error(&error);
            }
            (_, None) => {}
            (LinkEvent::Gossip { connection, message }, Some(peer)) => {
                self.liveness.on_received(connection, now);
                self.on_gossip(peer, &message, now);
            }
            (
                LinkEvent::Received {
                    connection,
                    frame,
                    bytes,
                },
                Some(peer),
            ) => {
                self.liveness.on_received(connection, now);
                let mut cost = frame.map_or_else(Cost::default, |frame| self.on_frame(peer, frame, now));
                cost.bytes = cost.bytes.max(bytes);
                if self.peers.charge_frame(peer, cost, now) {
                    self.pause(peer);
                }
            }
            (LinkEvent::Drained, Some(peer)) => self.replica.feed(Input::Drained { peer }),
            (LinkEvent::Lost { relay, is_remote_close }, Some(peer)) => {
                self.set_alternative_wanted(member, false, now);
                // A circuit also ends when this node loses its own connection to the relay. That
                // does not mean that the member has left.
                let has_left = is_remote_close
                    && relay.is_none_or(|relay| self.relays.is_reserved(&relay) && self.swarm.is_connected(&relay));
                tracing::info!(%member, has_left, "lost the link to a member");
                self.peers.remove(peer);
                self.replica.remove_link(peer, has_left);
            }
        }
    }

    fn on_route(&mut self, member: PeerId, peer: Option<Peer>, route: Route, now: Timestamp) {
        self.set_alternative_wanted(member, route.wants_circuit, now);
        let before = peer.and_then(|peer| self.peers.reroute(peer, route));
        if before.is_some_and(|before| before.connection == route.connection) {
            return;
        }
        self.members.on_connected(member, route.relay, now);
        // A new circuit may come from another network, so earlier failures do not count.
        self.upgrades.remove(&member);
        if route.relay.is_some() {
            self.upgrades
                .on_circuit_opened(member, before.map_or(now, |_| now + UPGRADE_RETRY_DELAY));
        }
        let peer = peer.unwrap_or_else(|| self.add_peer(member, route, now));
        tracing::info!(%member, is_direct = route.relay.is_none(), "linked with a member");
        if route.relay.is_none() {
            self.reservations.add(member, now);
            // Also an empty list, because another one may have been sent before.
            self.send_to(peer, self.introductions.frame());
        }
    }

    /// Opens a link. The roster makes it a peer of the replica once both ends know each other as
    /// members.
    fn add_peer(&mut self, member: PeerId, route: Route, now: Timestamp) -> Peer {
        let peer = self.peer_numbers.get_or_assign(&member);
        self.peers.add(peer, member, route, now);
        self.replica
            .add_link(peer, LinkedPeer::new(member, self.path_report(&member, &route)));
        let local = self.swarm.local_peer_id();
        for frame in self
            .replica
            .read_roster(|roster, _| [identity::encode(roster, local), roster.greeting()])
        {
            self.send_to(peer, frame);
        }
        peer
    }

    /// Handles a frame, and returns its cost.
    fn on_frame(&mut self, peer: Peer, frame: Vec<u8>, now: Timestamp) -> Cost {
        self.replica
            .update_peer(peer, |linked| linked.bytes_in += frame.len() as u64);
        if is_introduction(&frame) {
            self.on_introduction(peer, &frame, now);
        } else if identity::is_identity(&frame) {
            self.on_identity(peer, &frame);
        } else if Frame::is_presence(&frame) && !self.peers.try_charge_presence(peer, frame.len(), now) {
            self.replica.count_refusals(|refused| refused.rate_limited += 1);
        } else {
            return self.feed_from(peer, Input::Received { peer, frame });
        }
        Cost::default()
    }

    fn on_identity(&mut self, peer: Peer, frame: &[u8]) {
        let store = self.replica.read_roster(|roster, _| roster.log().owner());
        let credential = self
            .peers
            .member(peer)
            .and_then(|member| identity::verify(frame, store, &member));
        if !credential.is_some_and(|credential| self.replica.identify(peer, credential)) {
            self.replica.count_refusals(|refused| refused.unauthenticated += 1);
            self.record_violation(peer);
        }
    }

    /// Handles an envelope, and forwards it if it is new and valid.
    fn on_gossip(&mut self, peer: Peer, bytes: &[u8], now: Timestamp) {
        let (length, payload) = (bytes.len(), payload_of(bytes));
        self.replica
            .count_gossip(peer, MessageDirection::Received, payload, length);
        // An envelope that is dropped here is not remembered, so another member can deliver it.
        if !self.peers.try_charge_gossip(peer, length, now) {
            return self.replica.count_refusals(|refused| refused.rate_limited += 1);
        }
        let start = Instant::now();
        let envelope = match Envelope::parse(payload) {
            Ok(envelope) => envelope,
            Err(error) => return self.on_invalid_gossip(peer, error),
        };
        let has_presences = envelope.has_presences();
        if has_presences
            && !envelope
                .messages
                .iter()
                .all(|message| self.peers.try_charge_presence(peer, message.len(), now))
        {
            return self.replica.count_refusals(|refused| refused.rate_limited += 1);
        }
        if !self.replica.is_in_turn(peer, &envelope) || !self.gossip.mark_seen(peer, payload) {
            return;
        }
        let links = self.replica.network_peers();
        self.gossip.set_links(&links);
        let others = links.iter().map(|(other, _)| *other).filter(|other| *other != peer);
        let targets = self.gossip.forward_targets(bytes, others, &mut self.rng);
        let mut memory = 0;
        match self
            .replica
            .open_envelope(peer, &envelope, payload, !targets.is_empty())
        {
            Ok((messages, stamped)) => {
                for other in targets {
                    self.gossip_to(
                        other,
                        [&bytes[..length - payload.len()], &stamped].concat(),
                        has_presences,
                        now,
                    );
                }
                for message in messages {
                    memory += message.memory_bytes();
                    self.feed_from(
                        peer,
                        Input::Gossiped {
                            peer: Some(peer),
                            message,
                        },
                    );
                }
            }
            // The peer may know another log.
            Err(EnvelopeError::Unauthorized) => self.replica.count_refusals(|refused| refused.messages += 1),
            Err(EnvelopeError::Invalid(error)) => self.on_invalid_gossip(peer, error),
        }
        let cost = Cost {
            bytes: memory.saturating_sub(length),
            work: start.elapsed(),
        };
        self.peers.charge_gossip_cost(peer, cost, now);
    }

    fn on_invalid_gossip(&mut self, peer: Peer, error: WireError) {
        self.replica.count_invalid_gossip(peer, error);
        self.record_violation(peer);
    }

    /// Tells the directly linked members which others can be reached through this node.
    pub(super) fn introduce_members(&mut self) {
        let direct = self.peers.iter().filter(|(.., route)| route.relay.is_none());
        for peer in direct.map(|(peer, ..)| peer).collect::<Vec<_>>() {
            self.send_to(peer, self.introductions.frame());
        }
    }

    /// Handles a list of members that can be reached through the sender.
    fn on_introduction(&mut self, from: Peer, frame: &[u8], now: Timestamp) {
        if let (Some(by), Some(members)) = (self.peers.member(from), decode_introduction(frame)) {
            self.discovery_dirty = true;
            self.members.on_introduced(&by, members, now);
        } else {
            self.replica.count_refusals(|refused| refused.frames += 1);
            self.record_violation(from);
        }
    }

    /// Counts the frames that the replica has refused, as violations of their senders.
    pub(super) fn process_violations(&mut self) {
        for peer in self.replica.take_violations() {
            self.replica.count_refusals(|refused| refused.frames += 1);
            self.record_violation(peer);
        }
    }

    /// Records that a member sent data that no correct member sends or forwards. After repeated
    /// violations its link is closed.
    fn record_violation(&mut self, peer: Peer) {
        if let Some(member) = self.peers.member(peer)
            && self.peers.record_violation(peer)
        {
            tracing::debug!(%member, "disconnecting a peer that keeps sending invalid data");
            // An error means that the peer is already disconnected.
            let _ = self.swarm.disconnect_peer_id(member);
        }
    }

    fn count_link_error(&self, error: &LinkError) {
        self.replica.count_refusals(|refused| match error {
            LinkError::NotAMember | LinkError::UnsupportedProtocol => refused.unauthenticated += 1,
            LinkError::SecondStream => refused.streams += 1,
            LinkError::Reading(ReadError::TooLong { .. })
            | LinkError::AckOverflow(_)
            | LinkError::OutOfSequence
            | LinkError::NotAcknowledging => refused.frames += 1,
            LinkError::Reading(_) | LinkError::Io(_) | LinkError::TimedOut => {}
        });
    }
}
