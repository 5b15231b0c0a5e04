//! Finds the members of a store at its relays, and opens channels to some of them.

use gossipstore_core::{ordered::OrderedSet, time::Timestamp};
use libp2p::PeerId;
use web_time::Instant;

use super::Driver;
use crate::{
    discovery::{
        members::MemberAction,
        namespaces::{Namespaces, Registration},
        registrations::{DISCOVER_LIMIT, RegistrationAction},
        requests::{Discovered, Refusal, Request},
    },
    endpoint::connections::Connections,
    transport::address::mailbox_url,
};

impl Driver {
    /// Sends the requests and dials that are due, and updates the status.
    pub(super) fn discover(&mut self, connections: &mut Connections, now: Timestamp) {
        self.follow_relays(connections, now);
        self.registrations
            .set_enough_members(self.peers.iter().len() >= self.members.target(now), now);
        for action in self.registrations.tick(now) {
            self.execute_registration_action(action, connections, now);
        }
        for action in self.members.tick(now, &mut connections.rng) {
            match action {
                MemberAction::Dial { member, .. } if connections.links().open(self.key, member) => {}
                MemberAction::Dial { member, through } => connections.dial(member, through),
                MemberAction::Disconnect { member } => self.close_channel(member, connections, now),
            }
        }
        self.update_status(connections);
        self.discover_at = [self.registrations.poll_timeout(), self.members.poll_timeout(now)]
            .into_iter()
            .flatten()
            .min();
    }

    pub(super) fn on_relay_ready(&mut self, relay: PeerId, connections: &Connections, now: Timestamp) {
        if self.connected.contains(&relay) {
            if !self.namespaces.are_current(&relay, time_at(&relay, connections, now)) {
                self.registrations.register_again(&relay, now);
            }
            self.members.on_relay_ready(&relay, now);
        }
    }

    pub(super) fn on_relay_lost(&mut self, relay: &PeerId) {
        self.connected.remove(relay);
        self.namespaces.clear_cookies(relay);
        self.registrations.on_relay_lost(relay);
        self.members.on_relay_lost(relay);
    }

    pub(super) fn on_registered(
        &mut self,
        relay: PeerId,
        result: Result<u64, Refusal>,
        connections: &mut Connections,
        now: Timestamp,
    ) {
        self.discover_at = Some(now);
        match result {
            Ok(seconds) => {
                let left = Namespaces::time_left(time_at(&relay, connections, now), &mut connections.rng);
                self.registrations
                    .on_registered(&relay, seconds, left, now, &mut connections.rng);
                connections.relays.set_error(&relay, None);
            }
            Err(refusal) => {
                if self
                    .registrations
                    .on_register_failed(&relay, refusal, now, &mut connections.rng)
                {
                    let status = i32::from(refusal);
                    let message =
                        format!("it relays connections but does not support finding members (status {status})");
                    connections.relays.set_error(&relay, Some(message));
                }
            }
        }
    }

    pub(super) fn on_discovered(
        &mut self,
        relay: PeerId,
        result: Result<Discovered, Refusal>,
        connections: &mut Connections,
        now: Timestamp,
    ) {
        self.discover_at = Some(now);
        match result {
            Ok(found) => {
                tracing::debug!(%relay, new_registrations = found.members.len(), "searched for members");
                let has_others = found.members.iter().any(|(id, _)| *id != self.members.local());
                self.registrations
                    .on_discovered(&relay, has_others, now, &mut connections.rng);
                self.members.on_discovered(&relay, found.members.into_iter(), now);
                if let Some(cookie) = found.cookie {
                    self.namespaces.set_cookie(relay, found.namespace, cookie);
                }
            }
            Err(refusal) => {
                let is_cookie_stale = self.namespaces.clear_cookies(&relay) && refusal == Refusal::InvalidCookie;
                self.registrations
                    .on_discover_failed(&relay, is_cookie_stale, now, &mut connections.rng);
            }
        }
    }

    /// Ends the store's registrations at a relay whose connection other stores may go on using.
    pub(super) fn unregister(&mut self, relay: PeerId, connections: &mut Connections) {
        for name in self.namespaces.registered_at(&relay) {
            connections
                .requests()
                .send(relay, Request::unregister(self.key, name.clone()));
        }
        self.on_relay_lost(&relay);
    }

    /// Begins to use the store's relays that are connected, and leaves those that are its no more.
    fn follow_relays(&mut self, connections: &mut Connections, now: Timestamp) {
        let connected = OrderedSet::from_iter(
            self.relays
                .iter()
                .filter_map(|address| connections.relays.connected_at(address)),
        );
        for relay in self.connected.difference(&connected).copied().collect::<Vec<_>>() {
            self.unregister(relay, connections);
        }
        for &relay in connected.iter().filter(|relay| self.connected.insert(**relay)) {
            self.registrations.on_relay_connected(relay, now);
            self.members.on_relay_connected(relay, now);
        }
    }

    fn execute_registration_action(
        &mut self,
        action: RegistrationAction,
        connections: &mut Connections,
        now: Timestamp,
    ) {
        match action {
            RegistrationAction::Register { relay, seconds } => {
                let Registration { expired, current } =
                    self.namespaces.register(relay, time_at(&relay, connections, now));
                for name in expired {
                    connections.requests().send(relay, Request::unregister(self.key, name));
                }
                for name in current {
                    connections.requests().register(relay, self.key, name, seconds);
                }
            }
            RegistrationAction::Discover { relay } => {
                for (name, cookie) in self.namespaces.queries(relay, time_at(&relay, connections, now)) {
                    connections
                        .requests()
                        .send(relay, Request::discover(self.key, name, DISCOVER_LIMIT, cookie));
                }
            }
        }
    }

    /// Updates the status of the relays and of the paths to members, and the time of the relays.
    fn update_status(&self, connections: &Connections) {
        let (relays, instant) = (connections.relay_status(&self.relays), Instant::now());
        for relay in &relays {
            if let Some(time) = relay
                .peer
                .and_then(|peer| connections.relays.known().sure_time(&peer, instant))
            {
                self.replica.set_relay_time(&mailbox_url(&relay.address), time);
            }
        }
        self.replica.with_relays(|view| view.set_sockets(relays));
        self.count_refusals(|refused| refused.members = self.members.unreachable_count());
        for (peer, member) in self.peers.iter() {
            if let Some(report) = connections.path_report(&member) {
                self.replica.with_links(|links| links.set_path(peer, report));
            }
        }
        self.replica.node.wake();
    }
}

/// All members that meet at a relay derive the namespace of the day from the relay's clock.
fn time_at(relay: &PeerId, connections: &Connections, now: Timestamp) -> Timestamp {
    connections.relays.known().time(relay, Instant::now()).unwrap_or(now)
}
