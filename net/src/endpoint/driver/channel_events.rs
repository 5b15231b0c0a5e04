//! Events of the channels to members: their beginning and end, frames and gossip.

use gossipstore_core::{
    id::Peer,
    replica::Input,
    roster::{Envelope, EnvelopeError},
    time::Timestamp,
    wire::{FileFrame, Message, WireError},
};
use libp2p::PeerId;
use web_time::Instant;

use super::Driver;
use crate::{
    discovery::peer_exchange::peer_ids,
    endpoint::connections::Connections,
    gossip::payload_of,
    link::{channels::ChannelEvent, error::LinkError, framing::ReadError, identity, rate_limit::Cost},
    replica::{LinkedPeer, trace::MessageDirection},
};

/// The time that verifying an IDENTITY counts as. A peer may repeat it after each rekey.
const IDENTITY_COST: std::time::Duration = std::time::Duration::from_millis(1);

impl Driver {
    pub(super) fn on_channel(
        &mut self,
        member: PeerId,
        event: ChannelEvent,
        connections: &mut Connections,
        now: Timestamp,
    ) {
        match (event, self.peers.peer(&member)) {
            (ChannelEvent::Opened, None) => self.add_member(member, connections, now),
            (ChannelEvent::Drained, Some(peer)) => self.replica.feed(Input::Drained { peer }),
            (ChannelEvent::Opened | ChannelEvent::Drained, _) => {}
            (ChannelEvent::Refused, _) => {
                self.members.on_refused(&member);
                self.discover_at = Some(now);
            }
            (ChannelEvent::Closed, _) => self.remove_member(member, true, connections, now),
            (ChannelEvent::Overflowed, _) => {
                self.count_link_error(&LinkError::NotAcknowledging);
                self.remove_member(member, false, connections, now);
            }
        }
    }

    /// Handles a new channel. The roster makes it a peer of the replica once both ends know each
    /// other as members.
    fn add_member(&mut self, member: PeerId, connections: &mut Connections, now: Timestamp) {
        // Without a route, the end of the link is about to be reported.
        let Some((route, report)) = connections.links().route(&member).zip(connections.path_report(&member)) else {
            return;
        };
        let peer = self.replica.with_links(|links| links.peer_number(&member));
        self.members.on_connected(member, route.relay, now);
        self.peers.add(peer, member, now);
        let since = self.replica.now();
        self.replica
            .with_links(|links| links.add(peer, LinkedPeer::new(member, report), since));
        connections.add_paths(&member, &self.relays);
        let local = *connections.swarm.local_peer_id();
        for frame in self
            .replica
            .read_roster(|roster, _| [identity::encode(roster, &local), roster.greeting()])
        {
            self.send_to(peer, &frame, connections);
        }
        if self.replica.with_disk(|disk, _| disk.is_in_memory()) {
            self.send_to(peer, &FileFrame::IN_MEMORY.encode(), connections);
        }
        if connections.introductions.contains(&member) {
            self.introduce_members(connections);
        } else {
            self.introduce_to(member, connections);
        }
        self.discover_at = Some(now);
    }

    /// Proves the present keys to all peers.
    pub(super) fn identify_again(&mut self, connections: &mut Connections) {
        let local = *connections.swarm.local_peer_id();
        let frame = self.replica.read_roster(|roster, _| identity::encode(roster, &local));
        for (peer, _) in Vec::from_iter(self.peers.iter()) {
            self.send_to(peer, &frame, connections);
        }
    }

    /// Handles the end of a channel, or of the attempt to open one.
    pub(super) fn remove_member(
        &mut self,
        member: PeerId,
        has_left: bool,
        connections: &mut Connections,
        now: Timestamp,
    ) {
        if let Some(peer) = self.peers.peer(&member) {
            self.peers.remove(peer);
            self.replica.remove_link(peer, has_left);
            self.replica.node.wake();
            self.introduce_members(connections);
        }
        self.members.on_disconnected(&member, now, &mut connections.rng);
        self.discover_at = Some(now);
    }

    pub(super) fn close_channel(&mut self, member: PeerId, connections: &mut Connections, now: Timestamp) {
        connections.links().close(self.key, member);
        self.remove_member(member, false, connections, now);
    }

    /// Handles a frame that had `bytes` on the link, and charges its cost.
    pub(super) fn on_frame(
        &mut self,
        member: PeerId,
        frame: Vec<u8>,
        bytes: usize,
        connections: &mut Connections,
        now: Timestamp,
    ) {
        let Some(peer) = self.peers.peer(&member) else { return };
        self.replica.with_links(|links| links.count_bytes(peer, frame.len(), 0));
        let mut cost = Cost::default();
        match Message::parse(&frame) {
            Ok(Message::Members(ids)) => self.on_introduction(peer, &ids, connections, now),
            Ok(Message::Identity(credential, signature)) => {
                cost.work = IDENTITY_COST;
                let store = self.replica.read_roster(|roster, _| roster.log().store());
                if !identity::is_valid(&credential, &signature, store, &member)
                    || !self.replica.identify(peer, credential)
                {
                    self.count_refusals(|refused| refused.unauthenticated += 1);
                    self.record_violation(peer, connections, now);
                }
            }
            Ok(Message::Present(_)) if !self.peers.try_charge_presence(peer, frame.len(), now) => {
                self.count_refusals(|refused| refused.rate_limited += 1);
            }
            message => cost = self.replica.receive_from(peer, message, &frame),
        }
        cost.bytes = cost.bytes.max(bytes);
        connections.charge_frame(member, cost, now);
    }

    /// Handles an envelope, and forwards it if it is new and valid.
    pub(super) fn on_gossip(&mut self, member: PeerId, bytes: &[u8], connections: &mut Connections, now: Timestamp) {
        let Some(peer) = self.peers.peer(&member) else { return };
        let (length, payload) = (bytes.len(), payload_of(bytes));
        self.replica
            .count_gossip(peer, MessageDirection::Received, payload, length);
        // An envelope that is dropped here is not remembered, so another member can deliver it.
        if !self.peers.try_charge_gossip(peer, length, now) {
            return self.count_refusals(|refused| refused.rate_limited += 1);
        }
        let start = Instant::now();
        let envelope = match Envelope::parse(payload) {
            Ok(envelope) => envelope,
            Err(error) => return self.on_invalid_gossip(peer, error, connections, now),
        };
        let has_presences = envelope.has_presences();
        if has_presences
            && !envelope
                .messages
                .iter()
                .all(|message| self.peers.try_charge_presence(peer, message.len(), now))
        {
            return self.count_refusals(|refused| refused.rate_limited += 1);
        }
        let is_in_turn = self.replica.read_roster(|roster, _| roster.is_in_turn(peer, &envelope));
        if !is_in_turn || !self.gossip.mark_seen(peer, payload) {
            return;
        }
        let links = self.replica.with_links(|links| Vec::from_iter(links.network_peers()));
        self.gossip.set_links(&links);
        let others = links.iter().map(|(other, _)| *other).filter(|other| *other != peer);
        let targets = self.gossip.forward_targets(bytes, others, &mut connections.rng);
        let mut memory = 0;
        match self
            .replica
            .open_envelope(peer, &envelope, payload, !targets.is_empty())
        {
            Ok((messages, forwarded)) => {
                for other in targets {
                    self.gossip_to(
                        other,
                        [&bytes[..length - payload.len()], &forwarded].concat(),
                        has_presences,
                        connections,
                        now,
                    );
                }
                for message in messages {
                    memory += message.memory_bytes();
                    self.replica.feed_from(
                        peer,
                        Input::Gossiped {
                            peer: Some(peer),
                            message,
                        },
                    );
                }
            }
            // The peer may know another log.
            Err(EnvelopeError::Unauthorized) => self.count_refusals(|refused| refused.messages += 1),
            Err(EnvelopeError::Invalid(error)) => self.on_invalid_gossip(peer, error, connections, now),
        }
        let cost = Cost {
            bytes: memory.saturating_sub(length),
            work: start.elapsed(),
        };
        self.peers.charge_gossip_cost(peer, cost, now);
    }

    fn on_invalid_gossip(&mut self, peer: Peer, error: WireError, connections: &mut Connections, now: Timestamp) {
        self.replica.count_invalid_gossip(peer, error);
        self.record_violation(peer, connections, now);
    }

    pub(super) fn introduce_members(&self, connections: &mut Connections) {
        self.peers
            .iter()
            .for_each(|(_, member)| self.introduce_to(member, connections));
    }

    /// Tells a directly linked member which others can be reached through this endpoint. Also an
    /// empty list, because another one may have been sent before.
    pub(super) fn introduce_to(&self, member: PeerId, connections: &mut Connections) {
        let is_direct = connections
            .links()
            .route(&member)
            .is_some_and(|route| route.relay.is_none());
        if let Some(peer) = self.peers.peer(&member).filter(|_| is_direct) {
            let frame = connections.introductions.frame(&|other| self.has_member(other));
            self.send_to(peer, &frame, connections);
        }
    }

    /// Handles a list of members that can be reached through the sender.
    fn on_introduction(&mut self, from: Peer, ids: &[&[u8]], connections: &mut Connections, now: Timestamp) {
        if let (Some(by), Some(members)) = (self.peers.member(from), peer_ids(ids)) {
            self.discover_at = Some(now);
            self.members.on_introduced(&by, members, now);
        } else {
            self.count_refusals(|refused| refused.frames += 1);
            self.record_violation(from, connections, now);
        }
    }

    /// Records that a member sent data that no correct member sends or forwards. After repeated
    /// violations its channel is closed.
    pub(super) fn record_violation(&mut self, peer: Peer, connections: &mut Connections, now: Timestamp) {
        if let Some(member) = self.peers.member(peer)
            && self.peers.record_violation(peer)
        {
            tracing::debug!(%member, "disconnecting a peer that keeps sending invalid data");
            self.close_channel(member, connections, now);
        }
    }

    pub(super) fn count_link_error(&self, error: &LinkError) {
        self.count_refusals(|refused| match error {
            LinkError::NotAMember | LinkError::UnsupportedProtocol => refused.unauthenticated += 1,
            LinkError::SecondStream => refused.streams += 1,
            LinkError::Reading(ReadError::TooLong { .. })
            | LinkError::AckOverflow(_)
            | LinkError::OutOfSequence
            | LinkError::Malformed
            | LinkError::NotAcknowledging => refused.frames += 1,
            LinkError::Reading(_) | LinkError::Io(_) | LinkError::TimedOut => {}
        });
    }
}
