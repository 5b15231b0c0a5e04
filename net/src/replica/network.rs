//! The inputs that come from the driver at an endpoint, and from the clocks of relays.

use gossipstore_core::{
    id::Peer,
    replica::Input,
    time::Timestamp,
    wire::{Message, WireError},
};
use web_time::Instant;

use super::{Outgoing, Phase, SharedReplica, State, events::NodeEvent};
use crate::{link::rate_limit::Cost, relay_clock::Offset};

impl SharedReplica {
    /// Gives the replica an input that comes from a peer. Returns the cost, which counts towards
    /// the peer's rate limit.
    pub(crate) fn feed_from(&self, peer: Peer, input: Input) -> Cost {
        self.lock().measure(peer, |state| state.feed(input))
    }

    /// Like [`Self::feed_from`], for a frame and the result of parsing it.
    pub(crate) fn receive_from(&self, peer: Peer, message: Result<Message<'_>, WireError>, frame: &[u8]) -> Cost {
        self.lock().measure(peer, |state| state.receive(peer, message, frame))
    }

    /// Returns the next frame or message to send.
    pub(crate) fn next_outgoing(&self) -> Option<Outgoing> {
        self.lock().outgoing.pop()
    }

    /// Takes the present time of the relay whose mailboxes have the URL `source`.
    pub(crate) fn set_relay_time(&self, source: &str, time: Timestamp) {
        let mut state = self.lock();
        state.follow_wall_clock();
        let (wall, uptime) = (self.environment.wall_time(), self.environment.uptime());
        if state.phase == Phase::Open
            && let Some(offset) = state.relay_clock.on_reading(source, time, wall, uptime)
        {
            state.set_relay_offset(offset);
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
        let mut state = self.lock();
        state.follow_wall_clock();
        state.relay_clock.is_known()
    }
}

impl State {
    /// Tells the replica if the wall clock has jumped. Returns whether it has.
    pub(super) fn follow_wall_clock(&mut self) -> bool {
        self.clock.now();
        let has_jumped = self.clock.take_jump() && self.phase == Phase::Open;
        if has_jumped {
            self.feed(Input::ClockSetBack {
                by_ms: self.clock.set_back_ms(),
            });
            let environment = self.clock.environment();
            if let Some(offset) = self.relay_clock.on_jump(environment.wall_time(), environment.uptime()) {
                self.set_relay_offset(offset);
            }
        }
        has_jumped
    }

    fn set_relay_offset(&mut self, offset: Offset) {
        let likely_ms = offset.likely_ms.saturating_sub_unsigned(self.clock.set_back_ms());
        self.roster.set_relay_clock(likely_ms, self.clock.now());
        self.feed(Input::RelayClock {
            ahead_ms: offset.earliest_ms,
        });
    }

    fn measure(&mut self, peer: Peer, work: impl FnOnce(&mut Self)) -> Cost {
        let start = Instant::now();
        let staged = self.replica.staged_bytes(peer);
        let was_busy = self.replica.has_work();
        work(self);
        if !was_busy {
            self.links.set_work_source(self.replica.has_work().then_some(peer));
        }
        Cost {
            bytes: self.replica.staged_bytes(peer).saturating_sub(staged),
            work: start.elapsed(),
        }
    }
}
