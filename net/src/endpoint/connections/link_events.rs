//! Events of the links: routes, rate limits and liveness. The contents go on to the drivers.

use std::time::Duration;

use gossipstore_core::time::Timestamp;
use libp2p::PeerId;

use super::{Connections, Notice, Path, SharedEvent, StoreEvent};
use crate::{
    link::{
        device::LinkEvent,
        error::LinkError,
        multipath::{End, Route},
        ping::PingResult,
        rate_limit::Cost,
    },
    transport::address::RelayAddress,
};

/// How long a direct connection has to recover before another one is dialled.
const UPGRADE_RETRY_DELAY: Duration = Duration::from_secs(2);

impl Connections {
    pub(super) fn on_link(&mut self, member: PeerId, event: LinkEvent, now: Timestamp) {
        match event {
            LinkEvent::RouteChanged(route) => self.on_route(member, route, now),
            LinkEvent::Pinged { connection, result } => {
                self.is_dirty = true;
                match result {
                    PingResult::Pong { rtt } => self.liveness.on_pong(connection, rtt, now),
                    PingResult::Received => self.liveness.on_ping_received(connection, now),
                    PingResult::Unsupported => self.liveness.remove(connection, now),
                }
            }
            LinkEvent::WrongProof => self.notify(SharedEvent::Failed(member, LinkError::NotAMember)),
            LinkEvent::Failed(error) => {
                tracing::info!(%member, %error, "a connection failed");
                self.notify(SharedEvent::Failed(member, error));
            }
            LinkEvent::Gossip {
                connection,
                store,
                message,
            } => {
                self.liveness.on_received(connection, now);
                self.liveness.on_used(connection, now);
                self.notices
                    .push_back(Notice::Store(store, StoreEvent::Gossip(member, message)));
            }
            LinkEvent::Received {
                connection,
                frame,
                bytes,
            } => {
                self.liveness.on_received(connection, now);
                match frame {
                    Some((store, frame)) => self
                        .notices
                        .push_back(Notice::Store(store, StoreEvent::Frame(member, frame, bytes))),
                    None => self.charge_frame(
                        member,
                        Cost {
                            bytes,
                            ..Cost::default()
                        },
                        now,
                    ),
                }
            }
            LinkEvent::Channel(store, event) => self
                .notices
                .push_back(Notice::Store(store, StoreEvent::Channel(member, event))),
            LinkEvent::Lost(stores, End { relay, is_remote_close }) => {
                self.paths.remove(&member);
                self.set_alternative_wanted(member, false, now);
                // A circuit also ends when this endpoint loses its own connection to the relay.
                // That does not mean that the member has left.
                let has_left = is_remote_close
                    && relay.is_none_or(|relay| self.relays.is_reserved(&relay) && self.swarm.is_connected(&relay));
                tracing::info!(%member, has_left, "lost the link to a device");
                self.notices.extend(
                    stores
                        .into_iter()
                        .map(|store| Notice::Store(store, StoreEvent::Lost(member, has_left))),
                );
            }
        }
    }

    /// Lets a link be repaired through the relays of a store that has a channel on it.
    pub(in crate::endpoint) fn add_paths(&mut self, member: &PeerId, relays: &[RelayAddress]) {
        let Some(path) = self.paths.get_mut(member) else { return };
        for relay in relays {
            if !path.relays.contains(relay) {
                path.relays.push(relay.clone());
            }
        }
    }

    pub(in crate::endpoint) fn charge_frame(&mut self, member: PeerId, cost: Cost, now: Timestamp) {
        if self.throttle.charge_frame(member, cost, now) {
            self.pause(member);
        }
    }

    pub(in crate::endpoint) fn charge_work(&mut self, member: PeerId, work: Duration, now: Timestamp) {
        if self.throttle.charge_work(&member, work, now) {
            self.pause(member);
        }
    }

    /// Pauses reading from a device that has exceeded its rate limit. Its data stays in the stream,
    /// and flow control slows the sender down.
    fn pause(&mut self, member: PeerId) {
        self.links().set_paused(member, true);
        self.notify(SharedEvent::Throttled(member));
    }

    fn on_route(&mut self, member: PeerId, route: Route, now: Timestamp) {
        self.set_alternative_wanted(member, route.wants_circuit, now);
        let before = self.paths.get(&member).map(|path| path.connection);
        if before == Some(route.connection) {
            return;
        }
        let relays = self.paths.remove(&member).map(|path| path.relays).unwrap_or_default();
        self.paths.insert(
            member,
            Path {
                connection: route.connection,
                relays,
            },
        );
        // A new circuit may come from another network, so earlier failures do not count.
        self.upgrades.remove(&member);
        match route.relay {
            Some(_) => self
                .upgrades
                .on_circuit_opened(member, before.map_or(now, |_| now + UPGRADE_RETRY_DELAY)),
            None => self.reservations.add(member, now),
        }
        tracing::info!(%member, is_direct = route.relay.is_none(), "linked with a device");
        self.notify(SharedEvent::Rerouted(member, route));
    }
}
