//! The connections to the relays. Each relay is dialled and asked for a reservation. After any
//! failure it is retried with backoff for as long as the node runs, and the status shows the
//! reason.
//!
//! ```text
//! Waiting --time--> Dialling --connected--> Reserving --accepted--> Reserved
//!    ^                  |                       |                      |
//!    +------------ failed: retry with exponential backoff -------------+
//! ```

use std::{collections::VecDeque, time::Duration};

use gossipstore_core::{membership::relay_url::printable, time::Timestamp};
use libp2p::{Multiaddr, PeerId, core::transport::ListenerId, multiaddr::Protocol, swarm::ConnectionId};
use rand::rngs::SmallRng;
use web_time::Instant;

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
const DUPLICATE_RETRY_DELAY: Duration = Duration::from_secs(5 * 60);

/// After how many failures a referred relay that has never answered is tried only as seldom.
const REFERRAL_FAILURES_MAX: u32 = 3;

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
    /// The relay is connected: members can be dialled through it, and it can be asked for members.
    Connected(PeerId),
    /// The relay has granted a reservation: members can dial this node through it.
    Ready(PeerId),
    /// The relay can no longer be used.
    Lost(PeerId),
}

/// The state of all relays.
#[derive(Debug)]
pub(crate) struct Relays {
    /// In the order of `known`, which has their identities.
    relays: Vec<Relay>,
    /// How many relays the options name. The others follow them; see [`Self::set_referred`].
    configured_count: usize,
    known: KnownRelays,
    actions: VecDeque<RelayAction>,
}

#[derive(Debug)]
struct Relay {
    address: RelayAddress,
    state: State,
    error: Option<String>,
    /// The number of consecutive failures.
    failures: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Waiting {
        until: Timestamp,
    },
    Dialling {
        dial: Option<ConnectionId>,
        until: Timestamp,
    },
    Reserving {
        listener: Option<ListenerId>,
        until: Timestamp,
    },
    Reserved {
        listener: ListenerId,
        since: Timestamp,
    },
}

impl Relay {
    fn new(address: RelayAddress, now: Timestamp) -> Self {
        Self {
            address,
            state: State::Waiting { until: now },
            error: None,
            failures: 0,
        }
    }
}

impl Relays {
    /// Makes the state for these relays. All of them are dialled at once.
    pub(crate) fn new(addresses: Vec<RelayAddress>, known: KnownRelays, now: Timestamp) -> Self {
        Self {
            configured_count: addresses.len(),
            relays: addresses.into_iter().map(|address| Relay::new(address, now)).collect(),
            known,
            actions: VecDeque::new(),
        }
    }

    /// Sets the relays that a cluster has named for this store, beside those of the options.
    pub(crate) fn set_referred(&mut self, referred: Vec<RelayAddress>, now: Timestamp, rng: &mut SmallRng) {
        for index in (self.configured_count..self.relays.len()).rev() {
            if !referred.contains(&self.relays[index].address) {
                self.fail(index, "it no longer serves this store".into(), now, rng);
                self.relays.remove(index);
                self.known.remove(index);
            }
        }
        for address in referred {
            if self.relays.iter().all(|relay| relay.address != address) {
                self.known.push(&address);
                self.relays.push(Relay::new(address, now));
            }
        }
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

    /// Returns what is known of the relays.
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
            let relay = &mut self.relays[index];
            match relay.state {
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
            let error = format!("it leads to the same relay as `{}`", self.relays[index].address.text);
            self.relays[other].error = Some(error);
            self.relays[other].state = State::Waiting {
                until: now + DUPLICATE_RETRY_DELAY,
            };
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
                RelayAction::Reserve { relay: *peer, circuit },
                RelayAction::Connected(*peer),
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

    /// Returns the addresses of a member through all connected relays.
    pub(crate) fn circuits_to(&self, member: PeerId) -> Vec<Multiaddr> {
        let relays = (0..self.relays.len()).filter_map(|index| self.known.peer(index));
        relays
            .filter(|relay| self.is_reserved(relay))
            .filter_map(|relay| self.circuit_to(relay, member))
            .collect()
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
            relay.error = None;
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

    /// Sets or clears a note about a service that a relay refuses although it has granted a
    /// reservation.
    pub(crate) fn set_error(&mut self, peer: &PeerId, error: Option<String>) {
        if let Some(index) = self.known.position(peer)
            && matches!(self.relays[index].state, State::Reserved { .. })
        {
            self.relays[index].error = error;
        }
    }

    /// Returns the status of the relays at a time of this device's clock, which is read at
    /// `instant`.
    pub(crate) fn status(&self, wall: Timestamp, instant: Instant) -> Vec<RelayStatus> {
        let status = |(index, relay): (usize, &Relay)| RelayStatus {
            address: relay.address.text.clone(),
            state: match relay.state {
                State::Waiting { .. } => RelayState::Waiting,
                State::Dialling { .. } | State::Reserving { .. } => RelayState::Connecting,
                State::Reserved { .. } => RelayState::Connected,
            },
            error: relay.error.clone(),
            unresponsive: false,
            clock_ahead_ms: (self.known.peer(index)).and_then(|peer| self.known.clock_skew_ms(&peer, wall, instant)),
            peer: self.known.peer(index),
            services: self.known.services(index),
        };
        self.relays.iter().enumerate().map(status).collect()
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
        if matches!(relay.state, State::Reserving { .. } | State::Reserved { .. })
            && let Some(peer) = self.known.peer(index)
        {
            self.actions
                .extend([RelayAction::Lost(peer), RelayAction::Disconnect(peer)]);
        }
        relay.failures = relay.failures.saturating_add(1);
        relay.error = Some(printable(&error));
        let backoff = if relay.failures < OUTAGE_FAILURES {
            BACKOFF
        } else {
            OUTAGE_BACKOFF
        };
        let is_unproven = index >= self.configured_count && self.known.services(index).is_none();
        let delay = match is_unproven && relay.failures >= REFERRAL_FAILURES_MAX {
            true => DUPLICATE_RETRY_DELAY,
            false => backoff.delay(relay.failures, rng),
        };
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
