//! Liveness: finds dead connections with pings.
//!
//! ```text
//! ping --0.3 s + 2 round trips--> late --0.7 s--> unresponsive --9 s--> dead
//! ```
//!
//! A late member may mean that this device has moved, so the relays are pinged. An unresponsive
//! connection stays open while a replacement is dialled, because a bad line looks the same at
//! first. A dead one is closed. Idle connections are pinged rarely, and those in use as soon as
//! expected data does not arrive.
//!
//! Machines sleep, and pages are busy. After that a timeout has expired although the answer may be
//! waiting in the queue. So a node whose timer fires late waits once more.

use std::{mem, time::Duration};

use gossipstore_core::time::Timestamp;
use libp2p::{PeerId, swarm::ConnectionId};

/// How long expected data may be missing before a ping. A member answers a write with its digest
/// after 150 ms.
const QUIET_TIMEOUT: Duration = Duration::from_millis(500);

/// After data has arrived steadily for this long, more is expected.
const STEADY_AFTER: Duration = Duration::from_secs(1);

/// The time for an answer beyond two round trips.
const LATE_AFTER: Duration = Duration::from_millis(300);

/// The further time for a member, whose page may be in a long task. Relays get none.
const UNRESPONSIVE_AFTER: Duration = Duration::from_millis(700);

/// The further time until a connection is closed. A member's tab may be busy for seconds.
const DEAD_AFTER: Duration = Duration::from_secs(9);

/// The assumed round trip before the first answer.
const INITIAL_RTT: Duration = Duration::from_millis(500);

/// How late the timer has to fire for this node to allow more time for an answer.
const TIMER_LAG_MAX: Duration = Duration::from_millis(200);

/// Each replacement of a relay's connection doubles the time for answers, up to this factor, until
/// there was none for this long. On a very slow line, the node's own upload delays its pings.
const TIMEOUT_FACTOR_MAX: u32 = 32;
const TIMEOUT_FACTOR_TTL: Duration = Duration::from_mins(1);

/// The interval between pings on a direct connection, in use and at the longest. It is half of the
/// time for which the connection has been idle.
const DIRECT_INTERVAL_MIN: Duration = Duration::from_secs(3);
const DIRECT_INTERVAL_MAX: Duration = Duration::from_secs(30);

/// For how long the pings of a relay replace the own ones, which also measure the round trip.
const RTT_TTL: Duration = Duration::from_mins(5);

/// The kind of a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    Relay,
    Direct,
    /// A circuit through this peer.
    Circuit(PeerId),
}

impl Kind {
    /// Returns the interval between pings. Each costs a relay some 400 bytes, and the relay itself
    /// closes the circuits of a member that has vanished.
    fn interval(self, idle: Duration) -> Duration {
        match self {
            Self::Direct => (idle / 2).clamp(DIRECT_INTERVAL_MIN, DIRECT_INTERVAL_MAX),
            Self::Relay => Duration::from_secs(15),
            Self::Circuit(_) => Duration::from_mins(2),
        }
    }
}

/// A request to the node about one connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum LivenessAction {
    /// Ping it. Report an answer with [`Liveness::on_pong`].
    Ping,
    /// It has become unresponsive, or answers again.
    Unresponsive(bool),
    /// Close it, because it is dead.
    Close,
}

/// The state of all connections.
#[derive(Debug)]
pub(crate) struct Liveness {
    /// [`LATE_AFTER`], or a multiple of it in tests.
    late_after: Duration,
    /// Oldest first.
    connections: Vec<Tracked>,
    /// The factor for the time in which relays answer, and until when it applies.
    timeout_factor: Option<(u32, Timestamp)>,
    actions: Vec<(PeerId, ConnectionId, LivenessAction)>,
}

#[derive(Debug)]
struct Tracked {
    id: ConnectionId,
    peer: PeerId,
    kind: Kind,
    state: State,
    /// When the next state begins.
    until: Timestamp,
    ping_timeout: Duration,
    /// Whether the current ping got more time because the timer fired late. Only once, or dead
    /// connections would last for ever in a tab whose timers are always late.
    is_extended: bool,
    /// When to ping ahead of time, unless data arrives.
    expected_by: Option<Timestamp>,
    /// The first and the last arrival of data without a pause in between.
    arrivals: (Timestamp, Timestamp),
    /// When it last carried gossip or a transfer, and when it last answered a ping.
    used_at: Timestamp,
    answered_at: Timestamp,
    rtt: Option<Duration>,
    /// When the round trip has to be measured again.
    rtt_expires_at: Timestamp,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Idle,
    Pinged,
    Late,
    Unresponsive,
}

impl Tracked {
    fn due(&self) -> Timestamp {
        let expected_by = self.expected_by.filter(|_| self.state == State::Idle);
        expected_by.map_or(self.until, |at| at.min(self.until))
    }

    /// Handles a sign of life. The answer to a ping may wait behind other data.
    fn mark_alive(&mut self, now: Timestamp) -> Option<(PeerId, ConnectionId, LivenessAction)> {
        self.expected_by = None;
        if self.state == State::Idle {
            return None;
        }
        (self.until, self.is_extended) = (now + self.ping_timeout, false);
        let was_unresponsive = mem::replace(&mut self.state, State::Pinged) == State::Unresponsive;
        was_unresponsive.then_some((self.peer, self.id, LivenessAction::Unresponsive(false)))
    }

    /// Enters the next state, which is due.
    fn expire(&mut self, late_after: Duration, timeout_factor: u32, now: Timestamp) -> Option<LivenessAction> {
        let is_relay = self.kind == Kind::Relay;
        let (state, time, action) = match self.state {
            State::Idle => {
                self.ping_timeout = late_after * if is_relay { timeout_factor } else { 1 }
                    + 2 * self.rtt.unwrap_or(INITIAL_RTT).min(DEAD_AFTER / 4);
                self.is_extended = false;
                (State::Pinged, self.ping_timeout, Some(LivenessAction::Ping))
            }
            state if self.until + TIMER_LAG_MAX <= now && !mem::replace(&mut self.is_extended, true) => {
                (state, self.ping_timeout + UNRESPONSIVE_AFTER, None)
            }
            // The ping is repeated only if its stream has broken.
            State::Pinged if !is_relay => (State::Late, UNRESPONSIVE_AFTER, Some(LivenessAction::Ping)),
            State::Pinged | State::Late => (
                State::Unresponsive,
                DEAD_AFTER,
                Some(LivenessAction::Unresponsive(true)),
            ),
            State::Unresponsive => (State::Unresponsive, DEAD_AFTER, Some(LivenessAction::Close)),
        };
        (self.state, self.until) = (state, now + time);
        action
    }
}

impl Liveness {
    pub(crate) fn new(stall_factor: u32) -> Self {
        Self {
            late_after: LATE_AFTER * stall_factor,
            connections: Vec::new(),
            timeout_factor: None,
            actions: Vec::new(),
        }
    }

    /// Pings the connections to a peer that has dialled again, because it may have lost them.
    pub(crate) fn probe(&mut self, peer: &PeerId, now: Timestamp) {
        self.ping(&|tracked| tracked.peer == *peer, now);
    }

    /// Adds a new connection, and pings it to learn its round trip.
    pub(crate) fn on_connected(&mut self, peer: PeerId, id: ConnectionId, kind: Kind, now: Timestamp) {
        self.probe(&peer, now);
        self.connections.push(Tracked {
            id,
            peer,
            kind,
            state: State::Idle,
            until: now,
            ping_timeout: Duration::ZERO,
            is_extended: false,
            expected_by: None,
            arrivals: (now, now),
            used_at: now,
            answered_at: now,
            rtt: None,
            rtt_expires_at: now,
        });
    }

    /// Removes a connection that is closed, or whose other end does not support pings.
    pub(crate) fn remove(&mut self, id: ConnectionId, now: Timestamp) {
        if let Some(index) = self.connections.iter().position(|tracked| tracked.id == id) {
            self.actions.extend(self.connections.remove(index).mark_alive(now));
        }
    }

    pub(crate) fn on_pong(&mut self, id: ConnectionId, rtt: Duration, now: Timestamp) {
        if let Some(tracked) = self.mark_alive(id, now) {
            let idle = Duration::from_millis(now.0.saturating_sub(tracked.used_at.0));
            (tracked.state, tracked.until) = (State::Idle, now + tracked.kind.interval(idle));
            tracked.answered_at = now;
            // The first answer waits behind the start of a page, or behind its first sync.
            if tracked.rtt.replace(rtt).is_some() {
                tracked.rtt_expires_at = now + RTT_TTL;
            }
        }
    }

    /// Counts the ping of a relay like its answer to an own one, so that only one end pings. One
    /// that finds an own ping due counts for nothing: it may have waited while the device slept.
    pub(crate) fn on_ping_received(&mut self, id: ConnectionId, now: Timestamp) {
        let is_waiting =
            |tracked: &&mut Tracked| tracked.state == State::Idle && now < tracked.until.min(tracked.rtt_expires_at);
        let tracked = self.connections.iter_mut().find(|tracked| tracked.id == id);
        if let Some(relay) = tracked.filter(|tracked| tracked.kind == Kind::Relay).filter(is_waiting) {
            relay.until = now + relay.kind.interval(Duration::ZERO);
            relay.answered_at = now;
        }
    }

    /// Handles the arrival of a frame or a gossip message.
    pub(crate) fn on_received(&mut self, id: ConnectionId, now: Timestamp) {
        if let Some(tracked) = self.mark_alive(id, now) {
            let (first, last) = tracked.arrivals;
            let first = if last + QUIET_TIMEOUT < now { now } else { first };
            tracked.arrivals = (first, now);
            tracked.expected_by = (first + STEADY_AFTER <= now).then(|| now + QUIET_TIMEOUT);
            if tracked.expected_by.is_some() {
                tracked.used_at = now;
            }
        }
    }

    /// Handles a gossip message in either direction. A connection that was idle is pinged at once,
    /// because it may have died meanwhile.
    pub(crate) fn on_used(&mut self, id: ConnectionId, now: Timestamp) {
        if let Some(tracked) = self.connections.iter_mut().find(|tracked| tracked.id == id) {
            tracked.used_at = now;
            if tracked.state == State::Idle {
                tracked.until = tracked
                    .until
                    .min((tracked.answered_at + tracked.kind.interval(Duration::ZERO)).max(now));
            }
        }
    }

    /// Handles a sent gossip message, after which data is expected.
    pub(crate) fn on_sent(&mut self, id: ConnectionId, now: Timestamp) {
        if let Some(tracked) = self.connections.iter_mut().find(|tracked| tracked.id == id) {
            tracked.expected_by.get_or_insert(now + QUIET_TIMEOUT);
        }
    }

    /// Pings all connections at once, because the network has changed.
    pub(crate) fn on_network_changed(&mut self, now: Timestamp) {
        self.ping(&|_| true, now);
    }

    pub(crate) fn on_relay_replaced(&mut self, now: Timestamp) {
        self.timeout_factor = Some((
            (2 * self.timeout_factor(now)).min(TIMEOUT_FACTOR_MAX),
            now + TIMEOUT_FACTOR_TTL,
        ));
    }

    /// Returns an unresponsive connection to a peer, if there is one.
    pub(crate) fn unresponsive(&self, peer: &PeerId) -> Option<ConnectionId> {
        let is_match = |tracked: &&Tracked| tracked.state == State::Unresponsive && tracked.peer == *peer;
        self.connections.iter().find(is_match).map(|tracked| tracked.id)
    }

    /// Returns the circuits through a relay.
    pub(crate) fn circuits(&self, relay: PeerId) -> impl Iterator<Item = ConnectionId> {
        self.connections
            .iter()
            .filter(move |tracked| tracked.kind == Kind::Circuit(relay))
            .map(|tracked| tracked.id)
    }

    /// Returns the last round trip of a connection.
    pub(crate) fn rtt(&self, id: ConnectionId) -> Option<Duration> {
        self.connections.iter().find(|tracked| tracked.id == id)?.rtt
    }

    /// Returns the actions that are due.
    pub(crate) fn tick(&mut self, now: Timestamp) -> Vec<(PeerId, ConnectionId, LivenessAction)> {
        let timeout_factor = self.timeout_factor(now);
        while let Some(tracked) = self.connections.iter_mut().find(|tracked| tracked.due() <= now) {
            let has_slept = tracked.due() + DEAD_AFTER <= now;
            let action = tracked.expire(self.late_after, timeout_factor, now);
            self.actions
                .extend(action.map(|action| (tracked.peer, tracked.id, action)));
            let peer = tracked.peer;
            match (tracked.state, tracked.kind) {
                _ if has_slept => self.on_network_changed(now),
                (State::Unresponsive, Kind::Relay) => self.on_network_changed(now),
                (State::Late, _) => self.ping(&|other| other.kind == Kind::Relay || other.peer == peer, now),
                _ => {}
            }
        }
        mem::take(&mut self.actions)
    }

    /// Returns when [`Self::tick`] has to be called next, if no event comes before.
    pub(crate) fn poll_timeout(&self) -> Option<Timestamp> {
        self.connections.iter().map(Tracked::due).min()
    }

    /// Handles a sign of life on a connection. That of a circuit also counts for its relay.
    fn mark_alive(&mut self, id: ConnectionId, now: Timestamp) -> Option<&mut Tracked> {
        let index = self.connections.iter().position(|tracked| tracked.id == id)?;
        if let Kind::Circuit(relay) = self.connections[index].kind
            && let Some(relay) = self
                .connections
                .iter_mut()
                .find(|other| other.kind == Kind::Relay && other.peer == relay)
        {
            self.actions.extend(relay.mark_alive(now));
        }
        self.actions.extend(self.connections[index].mark_alive(now));
        Some(&mut self.connections[index])
    }

    fn ping(&mut self, filter: &dyn Fn(&Tracked) -> bool, now: Timestamp) {
        for tracked in &mut self.connections {
            if tracked.state == State::Idle && filter(tracked) {
                tracked.until = now;
            }
        }
    }

    fn timeout_factor(&self, now: Timestamp) -> u32 {
        self.timeout_factor
            .filter(|(_, until)| now < *until)
            .map_or(1, |(factor, _)| factor)
    }
}

#[cfg(test)]
mod tests;
