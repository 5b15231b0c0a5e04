//! Events of the links to members: routes, frames and gossip.

use std::time::Duration;

use gossipstore_core::{
    id::Peer,
    replica::{Input, Replica},
    time::Timestamp,
    wire::{Frame, Gossip},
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
                self.gossip.on_unlinked(peer, &member);
                self.replica.peer_down(peer, has_left);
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

    /// Makes a member a peer of the replica. Earlier writes are then part of the session that
    /// `PeerUp` opens, later ones are gossiped to it, and none falls in between.
    fn add_peer(&mut self, member: PeerId, route: Route, now: Timestamp) -> Peer {
        let peer = self.peer_numbers.get_or_assign(&member);
        self.peers.add(peer, member, route, now);
        self.gossip.on_linked(&member);
        self.replica
            .peer_up(peer, LinkedPeer::new(member, self.path_report(&member, &route)));
        self.send_to(peer, identity::encode(self.replica.read(Replica::replica)));
        peer
    }

    /// Handles a frame, and returns its cost.
    fn on_frame(&mut self, peer: Peer, frame: Vec<u8>, now: Timestamp) -> Cost {
        self.replica
            .update_peer(peer, |linked| linked.bytes_in += frame.len() as u64);
        if is_introduction(&frame) {
            self.on_introduction(peer, &frame, now);
        } else if let Some(replica) = identity::decode(&frame) {
            self.replica.set_peer_replica(peer, replica);
        } else if Frame::is_presence(&frame) && !self.peers.try_charge_presence(peer, frame.len(), now) {
            self.replica.count_refusals(|refused| refused.rate_limited += 1);
        } else {
            return self.feed_from(peer, Input::Received { peer, frame });
        }
        Cost::default()
    }

    /// Handles a gossip message, and forwards it if it is new and valid.
    fn on_gossip(&mut self, peer: Peer, bytes: &[u8], now: Timestamp) {
        let length = bytes.len();
        let message = payload_of(bytes);
        self.replica
            .on_gossip(peer, MessageDirection::Received, message, length);
        // A message that is refused here is not remembered, so another member can deliver it.
        if !self.peers.try_charge_gossip(peer, length, now)
            || Gossip::is_presence(message) && !self.peers.try_charge_presence(peer, length, now)
        {
            self.replica.count_refusals(|refused| refused.rate_limited += 1);
            return;
        }
        if !self.gossip.mark_seen(peer, message) {
            return;
        }
        let start = Instant::now();
        let message = match Gossip::decode(message) {
            Ok(message) => message,
            Err(error) => {
                self.replica.count_invalid_gossip(peer, error);
                self.record_violation(peer);
                return;
            }
        };
        let others = self
            .peers
            .iter()
            .map(|(other, ..)| other)
            .filter(|other| *other != peer);
        for other in self.gossip.forward_targets(bytes, others, &mut self.rng) {
            self.gossip_to(other, bytes.to_vec(), now);
        }
        self.replica.forward_to_locals(payload_of(bytes));
        let bytes = message.memory_bytes().saturating_sub(length);
        self.feed_from(
            peer,
            Input::Gossiped {
                peer: Some(peer),
                message,
            },
        );
        let work = start.elapsed();
        self.peers.charge_gossip_cost(peer, Cost { bytes, work }, now);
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
