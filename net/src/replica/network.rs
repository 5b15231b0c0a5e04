//! The state that a store shares with its driver at an endpoint, and with the task for mailboxes.

use std::{sync::atomic::Ordering, task::Context, time::Duration};

use futures::channel::oneshot;
use gossipstore_core::{
    id::Peer,
    replica::Input,
    time::Timestamp,
    wire::{Message, WireError},
};
use libp2p::PeerId;
use web_time::Instant;

use super::{Outgoing, Phase, SharedReplica, State, events::NodeEvent, peer_numbers::PeerNumbers};
use crate::{line::Lines, link::rate_limit::Cost, options::Token, status::Refusals, transport::address::RELAYS_MAX};

/// A relay reports whole seconds, and its answer takes time. A smaller difference is no difference.
const CLOCK_TOLERANCE_MS: u64 = 5_000;

/// How many readings are kept: one for each relay.
const RELAY_CLOCKS_MAX: usize = RELAYS_MAX;

/// By how much a reading of a relay's clock may be late.
const READING_LAG_MAX: Duration = Duration::from_secs(2);

/// How a store wants to use the network.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Settings {
    /// Whether the application has switched the network off.
    pub(crate) is_disconnected: bool,
    pub(crate) needs_token: bool,
    /// See [`Options::is_log_only`](crate::Options::is_log_only).
    pub(crate) is_log_only: bool,
    pub(crate) token: Option<Token>,
    /// How often a caller has reported a change of the network.
    pub(crate) network_changes: u64,
}

impl Settings {
    /// Returns whether the relays may be used.
    pub(crate) fn is_online(&self) -> bool {
        !self.is_disconnected && (self.token.is_some() || !self.needs_token)
    }
}

#[derive(Debug, Default)]
pub(super) struct NetworkState {
    pub(super) settings: Settings,
    pub(super) peer_numbers: PeerNumbers,
    /// Whether the log has changed the own keys since the driver last ran.
    pub(super) has_news_for_driver: bool,
    lines: Lines,
    /// The requests for hints that the driver has yet to send.
    waits: Vec<SocketWait>,
    /// The peer whose frame or message left the replica with unfinished work.
    work_source: Option<Peer>,
    /// The time of that work, until the driver has charged it to the peer's rate limit.
    uncharged: Option<(Peer, Duration)>,
    pub(super) refused: Refusals,
    /// The clocks of the relays, the most recently read last.
    relay_clocks: Vec<RelayClock>,
    /// The last value of [`Input::RelayClock`].
    relay_ahead_ms: Option<i64>,
    /// Its value before the wall clock jumped ahead, if that was after the last reading. Either
    /// somebody has set the clock, or the machine has slept and its uptime has stopped. So the
    /// readings only show the earliest time that a relay can have, and this offset the latest.
    ahead_before_jump_ms: Option<i64>,
}

/// A request for hints on the WebSocket to a relay.
#[derive(Debug)]
pub struct SocketWait {
    /// The relay's address as it was given.
    pub relay: String,
    /// The encoded request.
    pub request: Vec<u8>,
    /// Takes the encoded answer. Dropping it is a failure.
    pub reply: oneshot::Sender<Vec<u8>>,
}

/// The last reading of a relay's clock.
#[derive(Debug)]
struct RelayClock {
    /// The address or the URL at which it was read.
    source: String,
    time: Timestamp,
    /// The own uptime at that moment.
    read_at: Duration,
}

// Called by the handle and the task for mailboxes.
impl SharedReplica {
    pub(crate) fn settings(&self) -> Settings {
        self.lock().network.settings.clone()
    }

    /// Changes the settings, and notifies their subscribers.
    pub(crate) fn update_settings(&self, update: impl FnOnce(&mut Settings)) {
        {
            let mut state = self.lock();
            update(&mut state.network.settings);
            state.subscribers.notify(&NodeEvent::StatusChanged);
        }
        self.wake_all();
    }

    pub(crate) fn is_disconnected(&self) -> bool {
        self.lock().network.settings.is_disconnected
    }

    pub(crate) fn set_disconnected(&self, is_disconnected: bool) {
        {
            let state = &mut *self.lock();
            let was_disconnected = std::mem::replace(&mut state.network.settings.is_disconnected, is_disconnected);
            // At once, so that no upload begins while the connections close, and so that a call
            // right after the end waits for the relays.
            if was_disconnected != is_disconnected {
                state.relays.set_disconnected(is_disconnected);
            }
        }
        self.update_settings(|settings| settings.network_changes += 1);
    }

    pub(crate) fn set_token(&self, token: Result<Token, String>) {
        match token {
            Ok(token) => self.update_settings(|settings| settings.token = Some(token)),
            Err(reason) if self.settings().token.is_none() => {
                let mut relays = self.relays();
                relays.iter_mut().for_each(|relay| relay.fail(&reason));
                self.set_relay_status(relays);
            }
            Err(reason) => tracing::info!(reason, "the token was not renewed"),
        }
    }

    pub(crate) fn lines(&self) -> Lines {
        self.lock().network.lines.clone()
    }

    pub(crate) fn set_lines(&self, lines: Lines) {
        self.lock().network.lines = lines;
    }

    /// Sends a request for hints on the WebSocket to a relay. It replaces the previous one.
    pub(crate) fn wait_at_socket(&self, relay: &str, request: Vec<u8>) -> oneshot::Receiver<Vec<u8>> {
        let (reply, answer) = oneshot::channel();
        {
            let waits = &mut self.lock().network.waits;
            waits.retain(|wait| wait.relay != relay);
            let relay = relay.into();
            waits.push(SocketWait { relay, request, reply });
        }
        self.wake_driver();
        answer
    }
}

// Called by the node.
impl SharedReplica {
    /// Gives the replica an [`Input::Tick`]. Work that a peer has left counts towards its rate
    /// limit.
    pub(crate) fn tick(&self) {
        let mut state = self.lock();
        state.follow_wall_clock();
        let start = Instant::now();
        state.feed(Input::Tick);
        if let Some(peer) = state.network.work_source {
            let before = state.network.uncharged.filter(|(other, _)| *other == peer);
            state.network.uncharged = Some((peer, start.elapsed() + before.map(|(_, work)| work).unwrap_or_default()));
            state.network.work_source = state.replica.has_work().then_some(peer);
        }
    }

    pub(super) fn wake_all(&self) {
        self.node.wake();
        self.wake_driver();
    }

    pub(super) fn wake_driver(&self) {
        self.is_driver_woken.store(true, Ordering::Release);
        self.driver.wake();
    }
}

// Called by the driver.
impl SharedReplica {
    /// Registers the driver's waker. Returns whether it was woken since the last call.
    pub(crate) fn poll_driver(&self, cx: &mut Context<'_>) -> bool {
        self.driver.register(cx.waker());
        self.is_driver_woken.swap(false, Ordering::AcqRel)
    }

    /// Lets the node handle the consequences of the driver's inputs.
    pub(crate) fn wake_node(&self) {
        self.node.wake();
    }

    /// Gives the replica an input that comes from a peer. Returns the cost, which counts towards
    /// the peer's rate limit.
    pub(crate) fn feed_from(&self, peer: Peer, input: Input) -> Cost {
        self.measure(peer, |state| state.feed(input))
    }

    /// Like [`Self::feed_from`], for a frame and the result of parsing it.
    pub(crate) fn receive_from(&self, peer: Peer, message: Result<Message<'_>, WireError>, frame: &[u8]) -> Cost {
        self.measure(peer, |state| state.receive(peer, message, frame))
    }

    fn measure(&self, peer: Peer, work: impl FnOnce(&mut State)) -> Cost {
        let mut state = self.lock();
        let (start, staged, was_busy) = (
            Instant::now(),
            state.replica.staged_bytes(peer),
            state.replica.has_work(),
        );
        work(&mut state);
        if !was_busy {
            state.network.work_source = state.replica.has_work().then_some(peer);
        }
        Cost {
            bytes: state.replica.staged_bytes(peer).saturating_sub(staged),
            work: start.elapsed(),
        }
    }

    /// Returns whether the log has changed the own keys since the last call.
    pub(crate) fn take_news(&self) -> bool {
        std::mem::take(&mut self.lock().network.has_news_for_driver)
    }

    pub(crate) fn take_uncharged_work(&self) -> Option<(Peer, Duration)> {
        self.lock().network.uncharged.take()
    }

    /// Returns the members whose links have waited too long for their authorization.
    pub(crate) fn take_overdue_links(&self) -> Vec<PeerId> {
        self.lock().links.take_overdue()
    }

    /// Returns the sender of each frame that the replica has refused since the last call. The
    /// replica may refuse an input long after it was given.
    pub(crate) fn take_violations(&self) -> Vec<Peer> {
        self.lock().links.take_violations()
    }

    /// Returns the next frame or message to send.
    pub(crate) fn next_outgoing(&self) -> Option<Outgoing> {
        self.lock().outgoing.pop()
    }

    /// Returns the number of a member. It gets the same one again, also from another endpoint.
    pub(crate) fn peer_number(&self, member: &PeerId) -> Peer {
        self.lock().network.peer_numbers.get_or_assign(member)
    }

    pub(crate) fn take_socket_waits(&self) -> Vec<SocketWait> {
        std::mem::take(&mut self.lock().network.waits)
    }

    /// Takes the present time of the relay whose mailboxes have the URL `source`.
    pub(crate) fn set_relay_time(&self, source: &str, time: Timestamp) {
        let mut state = self.lock();
        state.follow_wall_clock();
        if state.network.ahead_before_jump_ms.take().is_some() {
            state.network.relay_clocks.clear();
            state.network.relay_ahead_ms = None;
        }
        let clocks = &mut state.network.relay_clocks;
        let uptime = self.environment.uptime();
        // A reading is late by its way here, and that of a mailbox also lacks the milliseconds. So
        // an earlier one that is only a little ahead is the better one.
        let is_better = |clock: &RelayClock| {
            let known = clock.time + uptime.saturating_sub(clock.read_at);
            clock.source == source && (time..time + READING_LAG_MAX).contains(&known)
        };
        if clocks.iter().any(is_better) {
            return;
        }
        clocks.retain(|clock| clock.source != source);
        if clocks.len() == RELAY_CLOCKS_MAX {
            clocks.remove(0);
        }
        clocks.push(RelayClock {
            source: source.into(),
            time,
            read_at: uptime,
        });
        if state.report_relay_clock(false) {
            state.subscribers.notify(&NodeEvent::StatusChanged);
            self.node.wake();
        }
    }

    pub(crate) fn on_clock_jump(&self) {
        if self.lock().follow_wall_clock() {
            self.node.wake();
        }
    }

    /// Returns whether a relay has told its time since the opening, and since the last sleep.
    pub(crate) fn has_relay_clock(&self) -> bool {
        let state = &mut *self.lock();
        state.follow_wall_clock();
        state.network.relay_ahead_ms.is_some() && state.network.ahead_before_jump_ms.is_none()
    }
}

impl State {
    pub(super) fn has_work_for_driver(&self) -> bool {
        !self.outgoing.is_empty()
            || self.links.has_work_for_driver()
            || self.network.uncharged.is_some()
            || self.network.has_news_for_driver
    }

    /// Tells the replica if the wall clock has jumped. Returns whether it has.
    pub(super) fn follow_wall_clock(&mut self) -> bool {
        self.clock.now();
        let has_jumped = self.clock.take_jump() && self.phase == Phase::Open;
        if has_jumped {
            self.feed(Input::ClockSetBack {
                by_ms: self.clock.set_back_ms(),
            });
            self.report_relay_clock(true);
        }
        has_jumped
    }

    /// Tells the replica the time of the relay whose clock is nearest to its own. Returns whether
    /// that is news.
    fn report_relay_clock(&mut self, has_jumped: bool) -> bool {
        let now = self.clock.environment().wall_time();
        let uptime = self.clock.environment().uptime();
        let ahead = |clock: &RelayClock| {
            let time = clock.time + uptime.saturating_sub(clock.read_at);
            time.0.cast_signed().saturating_sub(now.0.cast_signed())
        };
        let Some(ahead_ms) = self
            .network
            .relay_clocks
            .iter()
            .map(ahead)
            .min_by_key(|ms| ms.unsigned_abs())
        else {
            return false;
        };
        let ahead_ms = if ahead_ms.unsigned_abs() <= CLOCK_TOLERANCE_MS {
            0
        } else {
            ahead_ms
        };
        let has_changed = |last: i64| last.abs_diff(ahead_ms) > CLOCK_TOLERANCE_MS;
        let is_news = self.phase == Phase::Open && self.network.relay_ahead_ms.is_none_or(has_changed);
        if is_news {
            let before = self.network.relay_ahead_ms.replace(ahead_ms);
            let before = before.filter(|before| has_jumped && *before > ahead_ms);
            self.network.ahead_before_jump_ms = self.network.ahead_before_jump_ms.or(before);
            // The replica deletes by the earliest time. Invitations need the likely one, which is
            // the nearest to the own clock.
            let likely_ms = self
                .network
                .ahead_before_jump_ms
                .map_or(ahead_ms, |most| ahead_ms.max(most.min(0)));
            let likely_ms = likely_ms.saturating_sub_unsigned(self.clock.set_back_ms());
            self.roster.set_relay_clock(likely_ms, self.clock.now());
            self.feed(Input::RelayClock { ahead_ms });
        }
        is_news
    }
}
