//! The connections to the relays of all stores of an endpoint. Each relay is dialled and asked for
//! a reservation. After any failure it is retried with backoff for as long as the node runs, and
//! the status shows the reason.
//!
//! ```text
//! Waiting --time--> Dialling --connected--> Reserving --accepted--> Reserved
//!    ^                  |                       |                      |
//!    +------------ failed: retry with exponential backoff -------------+
//! ```

mod relay;

use std::{collections::VecDeque, time::Duration};

use gossipstore_core::{membership::relay_url::printable, time::Timestamp};
use libp2p::{Multiaddr, PeerId, core::transport::ListenerId, multiaddr::Protocol, swarm::ConnectionId};
use rand::rngs::SmallRng;
use web_time::Instant;

use self::relay::{Relay, State};
use crate::{
    options::IceServer,
    runtime::backoff::Backoff,
    status::{RelayState, RelayStatus},
    transport::{address::RelayAddress, known_relays::KnownRelays},
};

/// The backoff for a relay that failed. It is short because a relay that restarts is back within
/// seconds, and its members should be too.
const BACKOFF: Backoff = Backoff {
    base: Duration::from_millis(300),
    cap: Duration::from_secs(3),
};

/// The number of consecutive failures, reached after about two minutes, after which a relay counts
/// as down for longer and is retried less often.
const OUTAGE_FAILURES: u32 = 45;
const OUTAGE_BACKOFF: Backoff = Backoff {
    base: Duration::from_secs(10),
    cap: Duration::from_secs(10),
};

/// The timeout for dialling and for a reservation.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);

/// How long a reservation must last before the count of failures is reset. A relay that keeps
/// accepting and dropping the node is retried more and more slowly, like one that cannot be
/// reached.
const STABLE_AFTER: Duration = Duration::from_secs(5);

/// How long to wait before dialling an address again at which another relay of the list has
/// answered. That relay serves the store already.
const DUPLICATE_RETRY_DELAY: Duration = Duration::from_mins(5);

/// The pause after a relay has not admitted this device. A new token ends it.
const REFUSAL_BACKOFF: Backoff = Backoff {
    base: Duration::from_secs(2),
    cap: Duration::from_mins(1),
};

/// How many relays serve as STUN servers. Each further one slows down the search for a path.
const STUN_SERVERS_MAX: usize = 2;

/// A request to the node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum RelayAction {
    /// Dial the relay. Report the dial with [`Relays::on_dial_started`], and any failure with
    /// [`Relays::on_dial_failed`].
    Dial(RelayAddress),
    /// Listen on the relay's circuit, which requests a reservation. Report the listener with
    /// [`Relays::on_reserving`], or a failure with [`Relays::on_failed`].
    Reserve { relay: PeerId, circuit: Multiaddr },
    /// Close the connection to the relay, which ends the listener. Do not remove the listener:
    /// libp2p panics if its reservation still arrives.
    Disconnect(PeerId),
    /// The relay is connected. Show it the token.
    Connected(PeerId),
    /// The relay has granted a reservation, and has named its services.
    Ready(PeerId),
    /// The relay can no longer be used.
    Lost(PeerId),
}

/// The state of all relays.
#[derive(Debug)]
pub(crate) struct Relays {
    /// In the order of `known`, which has their identities.
    relays: Vec<Relay>,
    known: KnownRelays,
    actions: VecDeque<RelayAction>,
}

impl Relays {
    pub(crate) fn new(known: KnownRelays) -> Self {
        Self {
            relays: Vec::new(),
            known,
            actions: VecDeque::new(),
        }
    }

    /// Sets the relays of all stores. Dials new ones at once, and disconnects all others.
    pub(crate) fn set_wanted(&mut self, wanted: &[RelayAddress], now: Timestamp, rng: &mut SmallRng) {
        let mut is_wanted = vec![false; self.relays.len()];
        for index in wanted.iter().filter_map(|address| self.position(address)) {
            is_wanted[index] = true;
            is_wanted[self.owner(index)] |= self.relays[self.owner(index)].is_connected();
        }
        for index in (0..self.relays.len()).rev().filter(|index| !is_wanted[*index]) {
            self.fail(index, "no store uses it".into(), now, rng);
            self.relays.remove(index);
            self.known.remove(index);
        }
        for address in wanted {
            if self.position(address).is_none() {
                self.known.push(address);
                self.relays.push(Relay::new(address.clone(), now));
            }
        }
    }

    /// Returns the identity of the relay at an address, while members can be dialled through it and
    /// it can be asked for members.
    pub(crate) fn connected_at(&self, address: &RelayAddress) -> Option<PeerId> {
        let owner = self.owner(self.position(address)?);
        self.known.peer(owner).filter(|_| self.relays[owner].is_connected())
    }

    /// Returns the identities of all relays that [`Self::connected_at`] returns.
    pub(crate) fn connected(&self) -> Vec<PeerId> {
        self.relays
            .iter()
            .filter_map(|relay| self.connected_at(&relay.address).filter(|_| relay.is_connected()))
            .collect()
    }

    /// Returns the STUN servers of the connected relays.
    pub(crate) fn stun_servers(&self) -> Vec<IceServer> {
        let server = |(index, relay): (usize, &Relay)| {
            let port = u16::try_from(self.known.services(index)?.stun_port).ok()?;
            let urls = vec![relay.address.stun_url(port.try_into().ok()?)?];
            matches!(relay.state, State::Reserved { .. }).then(|| IceServer {
                urls,
                ..IceServer::default()
            })
        };
        self.relays
            .iter()
            .enumerate()
            .filter_map(server)
            .take(STUN_SERVERS_MAX)
            .collect()
    }

    /// Returns the known state of the relays.
    pub(crate) fn known(&self) -> &KnownRelays {
        &self.known
    }

    /// Returns the address for dialling a member that has a reservation at this relay. `None` if
    /// the peer is no relay.
    pub(crate) fn circuit_to(&self, relay: PeerId, member: PeerId) -> Option<Multiaddr> {
        let index = self.known.position(&relay)?;
        Some(self.relays[index].address.circuit(relay).with(Protocol::P2p(member)))
    }

    /// Returns the next request to the node.
    pub(crate) fn next_action(&mut self) -> Option<RelayAction> {
        self.actions.pop_front()
    }

    /// Returns when [`Relays::tick`] has to be called next, if no event comes before.
    pub(crate) fn poll_timeout(&self) -> Option<Timestamp> {
        self.relays
            .iter()
            .filter_map(|relay| match relay.state {
                State::Waiting { until } | State::Dialling { until, .. } | State::Reserving { until, .. } => {
                    Some(until)
                }
                State::Reserved { .. } => None,
            })
            .min()
    }

    /// Starts the attempts that are due, and aborts those that have timed out.
    pub(crate) fn tick(&mut self, now: Timestamp, rng: &mut SmallRng) {
        for index in 0..self.relays.len() {
            let is_duplicate = self.owner(index) != index && self.relays[self.owner(index)].is_connected();
            let relay = &mut self.relays[index];
            match relay.state {
                State::Waiting { until } if until <= now && is_duplicate => {
                    self.mark_duplicate(index, self.owner(index), now)
                }
                State::Waiting { until } if until <= now => {
                    relay.state = State::Dialling {
                        dial: None,
                        until: now + CONNECT_TIMEOUT,
                    };
                    self.actions.push_back(RelayAction::Dial(relay.address.clone()));
                }
                State::Dialling { until, .. } if until <= now => {
                    self.fail(
                        index,
                        format!("it did not answer within {} s", CONNECT_TIMEOUT.as_secs()),
                        now,
                        rng,
                    );
                }
                State::Reserving { until, .. } if until <= now => {
                    self.fail(
                        index,
                        "it did not answer the request for a reservation".into(),
                        now,
                        rng,
                    );
                }
                _ => {}
            }
        }
    }

    /// Retries all failed relays at once, because the network may be back.
    pub(crate) fn retry_now(&mut self, now: Timestamp) {
        for relay in &mut self.relays {
            if let State::Waiting { until } = &mut relay.state {
                *until = now;
            }
        }
    }

    pub(crate) fn on_dial_started(&mut self, address: &RelayAddress, connection: ConnectionId) {
        let relay = self.relays.iter_mut().find(|relay| relay.address == *address);
        if let Some(State::Dialling { dial, .. }) = relay.map(|relay| &mut relay.state) {
            *dial = Some(connection);
        }
    }

    pub(crate) fn on_reserving(&mut self, peer: &PeerId, id: ListenerId) {
        if let Some(State::Reserving { listener, .. }) =
            self.known.position(peer).map(|index| &mut self.relays[index].state)
        {
            *listener = Some(id);
        }
    }

    /// Handles a new connection to a peer, if it is a relay.
    pub(crate) fn on_connected(&mut self, peer: &PeerId, connection: ConnectionId, now: Timestamp) {
        let Some(index) = self.known.position(peer) else { return };
        if let Some(other) = self.dialled_by(connection).filter(|other| *other != index) {
            self.mark_duplicate(other, index, now);
        }
        let relay = &mut self.relays[index];
        // The relay may also have been dialled for a circuit during the backoff. That connection
        // works as well.
        if matches!(relay.state, State::Dialling { .. } | State::Waiting { .. }) {
            relay.state = State::Reserving {
                listener: None,
                until: now + CONNECT_TIMEOUT,
            };
            let circuit = relay.address.circuit(*peer);
            self.actions.extend([
                RelayAction::Connected(*peer),
                RelayAction::Reserve { relay: *peer, circuit },
            ]);
        }
    }

    /// Gives up the reservation at a relay whose connection is being replaced. Report the new one
    /// with [`Self::on_connected`] when the old one is closed, because libp2p uses the oldest.
    pub(crate) fn on_replacing(&mut self, peer: &PeerId, now: Timestamp) {
        let Some(index) = self.known.position(peer) else { return };
        // The listener ends with its connection.
        self.relays[index].state = State::Dialling {
            dial: None,
            until: now + CONNECT_TIMEOUT,
        };
        self.actions.push_back(RelayAction::Lost(*peer));
    }

    /// Returns whether a relay has granted a reservation that still holds.
    pub(crate) fn is_reserved(&self, peer: &PeerId) -> bool {
        self.known
            .position(peer)
            .is_some_and(|index| matches!(self.relays[index].state, State::Reserved { .. }))
    }

    /// Returns the address of a relay. `None` if the peer is no relay.
    pub(crate) fn address_of(&self, peer: &PeerId) -> Option<Multiaddr> {
        Some(self.relays[self.known.position(peer)?].address.address.clone())
    }

    /// Handles a granted reservation. Renewals are reported in the same way and change nothing.
    pub(crate) fn on_reserved(&mut self, peer: &PeerId, now: Timestamp) {
        let Some(index) = self.known.position(peer) else { return };
        let relay = &mut self.relays[index];
        if let State::Reserving {
            listener: Some(listener),
            ..
        } = relay.state
        {
            tracing::info!(relay = %relay.address.text, "connected to a relay");
            relay.state = State::Reserved { listener, since: now };
            (relay.error, relay.is_refused) = (None, false);
            self.actions.push_back(RelayAction::Ready(*peer));
        }
    }

    pub(crate) fn on_dial_failed(
        &mut self,
        connection: ConnectionId,
        error: String,
        now: Timestamp,
        rng: &mut SmallRng,
    ) {
        if let Some(index) = self.dialled_by(connection) {
            self.fail(index, error, now, rng);
        }
    }

    /// Handles the end of a listener: the reservation was refused, has expired or could not be
    /// renewed.
    pub(crate) fn on_listener_closed(&mut self, id: ListenerId, error: String, now: Timestamp, rng: &mut SmallRng) {
        let is_match = |relay: &Relay| match relay.state {
            State::Reserving { listener, .. } => listener == Some(id),
            State::Reserved { listener, .. } => listener == id,
            _ => false,
        };
        if let Some(index) = self.relays.iter().position(is_match) {
            self.fail(index, error, now, rng);
        }
    }

    /// Handles the loss of the last connection to a peer, or an attempt that could not even be
    /// started.
    pub(crate) fn on_failed(&mut self, peer: &PeerId, error: String, now: Timestamp, rng: &mut SmallRng) {
        if let Some(index) = self.known.position(peer)
            && !matches!(self.relays[index].state, State::Waiting { .. })
        {
            self.fail(index, error, now, rng);
        }
    }

    /// Handles a relay that does not admit this device.
    pub(crate) fn on_refused(&mut self, peer: &PeerId, reason: String, now: Timestamp, rng: &mut SmallRng) {
        let Some(index) = self.known.position(peer) else { return };
        self.fail(index, reason, now, rng);
        let relay = &mut self.relays[index];
        relay.is_refused = true;
        relay.state = State::Waiting {
            until: now + REFUSAL_BACKOFF.delay(relay.failures, rng),
        };
    }

    /// Sets or clears a note about a service that a relay refuses although it has granted a
    /// reservation.
    pub(crate) fn set_error(&mut self, peer: &PeerId, error: Option<String>) {
        if let Some(index) = self.known.position(peer)
            && matches!(self.relays[index].state, State::Reserved { .. })
        {
            self.relays[index].error = error;
        }
    }

    /// Returns the status of the relays of one store, at a time of this device's clock, which is
    /// read at `instant`.
    pub(crate) fn status(&self, addresses: &[RelayAddress], wall: Timestamp, instant: Instant) -> Vec<RelayStatus> {
        let positions = Vec::from_iter(addresses.iter().map(|address| self.position(address)));
        let status = |(address, position): (&RelayAddress, &Option<usize>)| {
            // Another store may have connected to the relay by another address.
            let own = (*position)?;
            let index = Some(self.owner(own))
                .filter(|owner| !positions.contains(&Some(*owner)))
                .unwrap_or(own);
            let (relay, peer) = (&self.relays[index], self.known.peer(index));
            Some(RelayStatus {
                address: address.text.clone(),
                state: match relay.state {
                    State::Waiting { .. } if relay.error.is_some() => RelayState::Waiting,
                    State::Waiting { .. } | State::Dialling { .. } | State::Reserving { .. } => RelayState::Connecting,
                    State::Reserved { .. } => RelayState::Connected,
                },
                error: relay.error.clone(),
                refused: relay.is_refused,
                unresponsive: false,
                clock_ahead_ms: peer.and_then(|peer| self.known.clock_skew_ms(&peer, wall, instant)),
                peer,
                services: self.known.services(index),
            })
        };
        addresses.iter().zip(&positions).filter_map(status).collect()
    }

    fn position(&self, address: &RelayAddress) -> Option<usize> {
        self.relays
            .iter()
            .position(|relay| relay.address.is_equivalent(address))
    }

    /// Returns the entry that has the connection of another. Several addresses may lead to one
    /// relay.
    fn owner(&self, index: usize) -> usize {
        self.known
            .peer(index)
            .and_then(|peer| self.known.position(&peer))
            .unwrap_or(index)
    }

    fn mark_duplicate(&mut self, index: usize, owner: usize, now: Timestamp) {
        self.relays[index].error = Some(format!(
            "it leads to the same relay as `{}`",
            self.relays[owner].address.text
        ));
        self.relays[index].state = State::Waiting {
            until: now + DUPLICATE_RETRY_DELAY,
        };
    }

    /// Returns which relay was dialled by this connection.
    fn dialled_by(&self, connection: ConnectionId) -> Option<usize> {
        let is_match = |relay: &Relay| matches!(relay.state, State::Dialling { dial, .. } if dial == Some(connection));
        self.relays.iter().position(is_match)
    }

    fn fail(&mut self, index: usize, error: String, now: Timestamp, rng: &mut SmallRng) {
        let relay = &mut self.relays[index];
        tracing::info!(relay = %relay.address.text, %error, "not connected to a relay");
        if matches!(relay.state, State::Reserved { since, .. } if since + STABLE_AFTER <= now) {
            relay.failures = 0;
        }
        // A relay that was connected has an identity.
        if relay.is_connected()
            && let Some(peer) = self.known.peer(index)
        {
            self.actions
                .extend([RelayAction::Lost(peer), RelayAction::Disconnect(peer)]);
        }
        relay.failures = relay.failures.saturating_add(1);
        (relay.error, relay.is_refused) = (Some(printable(&error)), false);
        let backoff = if relay.failures < OUTAGE_FAILURES {
            BACKOFF
        } else {
            OUTAGE_BACKOFF
        };
        let delay = backoff.delay(relay.failures, rng);
        let was_connected = !matches!(relay.state, State::Dialling { .. });
        relay.state = State::Waiting { until: now + delay };
        // The address may only have passed the connection on. It must not keep the node from the
        // relay's own address.
        let peer = self.known.peer(index).filter(|_| was_connected);
        for (other, relay) in self.relays.iter_mut().enumerate() {
            if let State::Waiting { until } = &mut relay.state
                && other != index
                && peer.is_some()
                && self.known.peer(other) == peer
            {
                *until = now;
            }
        }
    }
}

#[cfg(test)]
mod tests;
