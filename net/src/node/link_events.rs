//! Events of the links to members: routes, frames and gossip.

use std::time::Duration;

use gossipstore_core::{
    id::Peer,
    replica::Input,
    time::Timestamp,
    wire::{Frame, Gossip},
};
use libp2p::PeerId;
use web_time::Instant;

use super::Node;
use crate::{
    discovery::peer_exchange::{introduced, is_introduction},
    gossip::message_in,
    link::{LinkEvent, framing::ReadError, handler::LinkError, multipath::Route, ping::Answer, rate_limit::Cost},
    replica::Linked,
};

/// How long a direct connection has to recover before another one is dialled.
const UPGRADE_AGAIN_AFTER: Duration = Duration::from_secs(2);

impl Node {
    pub(super) fn on_link(&mut self, member: PeerId, event: LinkEvent, now: Timestamp) {
        match (event, self.peers.peer(&member)) {
            (LinkEvent::Routed(route), peer) => self.on_route(member, peer, route, now),
            (LinkEvent::Pinged { connection, answer }, _) => {
                self.attend = true;
                match answer {
                    Answer::Pong { rtt } => self.liveness.answered(connection, rtt, now),
                    Answer::Unsupported => self.liveness.remove(connection, now),
                }
            }
            (LinkEvent::Failed(error), _) => {
                tracing::debug!(%member, %error, "a connection failed");
                self.count_failed(&error);
            }
            (_, None) => {}
            (LinkEvent::Heard { connection, message }, Some(peer)) => {
                self.liveness.received(connection, now);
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
                self.liveness.received(connection, now);
                let mut cost = frame.map_or_else(Cost::default, |frame| self.on_frame(peer, frame, now));
                cost.bytes = cost.bytes.max(bytes);
                if self.peers.received(peer, cost, now) {
                    self.pause(peer);
                }
            }
            (LinkEvent::Drained, Some(peer)) => self.replica.feed(Input::Drained { peer }),
            (LinkEvent::Lost { relay, is_ended }, Some(peer)) => {
                self.want_alternative(member, false, now);
                // A circuit also ends when this node loses its own connection to the relay. That
                // does not mean that the member has left.
                let has_left = is_ended
                    && relay.is_none_or(|relay| self.relays.is_reserved(&relay) && self.swarm.is_connected(&relay));
                self.peers.remove(peer);
                self.gossip.unlinked(peer, &member);
                self.replica.peer_down(peer, has_left);
            }
        }
    }

    fn on_route(&mut self, member: PeerId, peer: Option<Peer>, route: Route, now: Timestamp) {
        self.want_alternative(member, route.wants_circuit, now);
        let before = peer.and_then(|peer| self.peers.reroute(peer, route));
        if before.is_some_and(|before| before.connection == route.connection) {
            return;
        }
        self.members.connected(member, route.relay, now);
        // A new circuit may come from another network, so earlier failures do not count.
        self.upgrades.over(&member);
        if route.relay.is_some() {
            self.upgrades
                .circuit_stands(member, before.map_or(now, |_| now + UPGRADE_AGAIN_AFTER));
        }
        let peer = peer.unwrap_or_else(|| self.add_peer(member, route, now));
        if route.relay.is_none() {
            self.reservations.add(member, now);
            // Also an empty list, because another one may have been sent before.
            self.send_to(peer, self.introductions.frame());
        }
    }

    /// Makes a member a peer of the replica. Earlier writes are then part of the session that
    /// `PeerUp` opens, later ones are gossiped to it, and none falls in between.
    fn add_peer(&mut self, member: PeerId, route: Route, now: Timestamp) -> Peer {
        let peer = self.peer_numbers.of(&member);
        self.peers.add(peer, member, route, now);
        self.gossip.linked(&member);
        self.replica
            .peer_up(peer, Linked::new(member, self.path_report(&member, &route)));
        peer
    }

    /// Handles a frame, and returns its cost.
    fn on_frame(&mut self, peer: Peer, frame: Vec<u8>, now: Timestamp) -> Cost {
        self.replica
            .note_peer(peer, |linked| linked.bytes_in += frame.len() as u64);
        if is_introduction(&frame) {
            self.on_introduction(peer, &frame, now);
        } else if Frame::is_presence(&frame) && !self.peers.takes_presence(peer, frame.len(), now) {
            self.replica.refuse(|refused| refused.rate_limited += 1);
        } else {
            return self.feed_of(peer, Input::Received { peer, frame });
        }
        Cost::default()
    }

    /// Handles a gossip message, and forwards it if it is new and valid.
    fn on_gossip(&mut self, peer: Peer, bytes: &[u8], now: Timestamp) {
        let length = bytes.len();
        self.replica.note_peer(peer, |linked| linked.bytes_in += length as u64);
        let message = message_in(bytes);
        // A message that is refused here is not remembered, so another member can deliver it.
        if !self.peers.is_heard(peer, length, now)
            || Gossip::is_presence(message) && !self.peers.takes_presence(peer, length, now)
        {
            self.replica.refuse(|refused| refused.rate_limited += 1);
            return;
        }
        if !self.gossip.is_new(peer, message) {
            return;
        }
        let begun = Instant::now();
        let message = match Gossip::decode(message) {
            Ok(message) => message,
            Err(error) => {
                self.replica.refuse_gossip(peer, error);
                self.find_fault(peer);
                return;
            }
        };
        let others = self
            .peers
            .iter()
            .map(|(other, ..)| other)
            .filter(|other| *other != peer);
        for other in self.gossip.forward_to(bytes, others, &mut self.random) {
            self.gossip_to(other, bytes.to_vec(), now);
        }
        let bytes = message.memory_bytes().saturating_sub(length);
        self.feed_of(
            peer,
            Input::Gossiped {
                peer: Some(peer),
                message,
            },
        );
        let work = begun.elapsed();
        self.peers.heard(peer, Cost { bytes, work }, now);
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
        if let (Some(by), Some(members)) = (self.peers.member(from), introduced(frame)) {
            self.attend = true;
            self.members.introduced(&by, members, now);
        } else {
            self.replica.refuse(|refused| refused.frames += 1);
            self.find_fault(from);
        }
    }

    /// Counts the frames that the replica has refused, as faults of their senders.
    pub(super) fn find_faults(&mut self) {
        for peer in self.replica.take_faults() {
            self.replica.refuse(|refused| refused.frames += 1);
            self.find_fault(peer);
        }
    }

    /// Records that a member sent data that no correct member sends or forwards. After repeated
    /// violations its link is closed.
    fn find_fault(&mut self, peer: Peer) {
        if let Some(member) = self.peers.member(peer)
            && self.peers.record_violation(peer)
        {
            tracing::debug!(%member, "disconnecting a peer that keeps sending invalid data");
            // An error means that the peer is already disconnected.
            let _ = self.swarm.disconnect_peer_id(member);
        }
    }

    fn count_failed(&self, error: &LinkError) {
        self.replica.refuse(|refused| match error {
            LinkError::NoMember | LinkError::NotSpoken => refused.unauthenticated += 1,
            LinkError::SecondStream => refused.streams += 1,
            LinkError::Reading(ReadError::TooLong { .. }) | LinkError::Overdrawn(_) | LinkError::OutOfSequence => {
                refused.frames += 1
            }
            LinkError::Reading(_) | LinkError::Io(_) | LinkError::TimedOut => {}
        });
    }
}
