//! The replica behind its lock. Callers and the node give it inputs. All its outputs are processed
//! after each input.
//!
//! Architecture invariant: all outputs of an input are processed before the next input.
//! `State::feed_replica` is the only place that gives inputs to the replica.
//!
//! `State` composes parts that own their fields: the disk, the files, the links and the relays. A
//! caller that concerns one part gets it from a `with_` method. The part notes whom its change has
//! to wake, and the release of the lock does that.

pub(crate) mod cleanup;
mod commands;
pub(crate) mod disk;
pub(crate) mod events;
mod files;
pub(crate) mod hint_cache;
mod history;
pub(crate) mod import;
pub(crate) mod links;
pub(crate) mod loads;
pub(crate) mod local_peers;
mod mailboxes;
mod network;
mod outgoing;
mod outputs;
mod peer_numbers;
mod persistence;
mod preview;
pub(crate) mod replays;
mod roster;
pub(crate) mod simulated_node;
pub(crate) mod status;
pub(crate) mod stored_stage;
pub(crate) mod trace;
mod waiters;

use std::{
    ops::{Deref, DerefMut},
    sync::{Mutex, MutexGuard},
    task::Context,
    time::Duration,
};

use futures::{FutureExt as _, future::OptionFuture, task::AtomicWaker};
use gossipstore_core::{
    replica::{Input, Replica, VersionVector},
    roster::Roster,
    store::Store,
    time::Timestamp,
};
use web_time::Instant;

pub use self::commands::Executed;
use self::{
    disk::DiskState, hint_cache::HintCache, links::Links, outgoing::OutgoingQueue, trace::Trace, waiters::Waiters,
};
pub(crate) use self::{
    links::{LinkedPeer, PathReport},
    outgoing::Outgoing,
};
use crate::{
    error::{Ended, StoreError},
    file_state::FileState,
    relay_clock::RelayClock,
    relay_view::{RelayView, Settings},
    replica::events::{Events, NodeEvent, Subscribers, WatchedPrefixes},
    runtime::{clock::Clock, environment::Environment, wake_flag::WakeFlag},
    status::RelayStatus,
    storage::Pending,
    sync_history::{Imported, SyncHistory, SyncRecord},
};

/// The life cycle of an open store.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Phase {
    Open,
    /// A caller has closed the store, and the node is leaving the network.
    Closing,
    /// The storage belongs to another process, or is gone: nothing may be sent or stored.
    Aborting(Ended),
    /// The node has ended.
    Closed(Ended),
}

impl Phase {
    /// Fails unless the store takes calls.
    pub(crate) fn check_open(self) -> Result<(), Ended> {
        match self {
            Self::Open => Ok(()),
            Self::Closing => Err(Ended::Closed),
            Self::Aborting(reason) | Self::Closed(reason) => Err(reason),
        }
    }

    /// Returns whether the store is closing or closed.
    pub(crate) fn is_closing(self) -> bool {
        self != Self::Open
    }

    /// Returns whether the node may still send and store.
    pub(crate) fn is_running(self) -> bool {
        matches!(self, Self::Open | Self::Closing)
    }
}

/// The replica behind its lock, shared by the handle, the node and the driver.
#[derive(Debug)]
pub(crate) struct SharedReplica {
    state: Mutex<State>,
    environment: Environment,
    /// Wakes the node when it has work to do.
    pub(crate) node: AtomicWaker,
    /// The same for the driver.
    pub(crate) driver: WakeFlag,
    /// Held by the query that is doing a step.
    pub(crate) query_turn: futures::lock::Mutex<()>,
}

#[derive(Debug)]
struct State {
    replica: Replica,
    roster: Roster,
    clock: Clock,
    phase: Phase,
    disk: DiskState,
    files: FileState,
    links: Links,
    outgoing: OutgoingQueue,
    relays: RelayView,
    relay_clock: RelayClock,
    history: SyncHistory,
    imported: Imported,
    /// The events whose rows have no dead values, as far as this opening has found.
    swept: VersionVector,
    hint_cache: HintCache,
    waiters: Waiters,
    subscribers: Subscribers,
    /// How often visible data has changed.
    revision: u64,
    /// Whether the writers lack own writes that this device may no longer send.
    has_rejected_writes: bool,
    /// The tick of the replica for which the node's timer is set.
    armed_timeout: Option<Timestamp>,
    trace: Trace,
}

/// The lock on the state. Its release carries out the effects that the parts have noted.
struct Locked<'a> {
    state: MutexGuard<'a, State>,
    shared: &'a SharedReplica,
}

impl SharedReplica {
    /// Puts a replica, new or loaded, behind a lock.
    pub(crate) fn new(
        replica: Replica,
        roster: Roster,
        clock: Clock,
        disk: DiskState,
        files: FileState,
        relays: Vec<RelayStatus>,
    ) -> Self {
        let has_relays = !relays.is_empty();
        let shared = Self {
            environment: clock.environment().clone(),
            state: Mutex::new(State {
                replica,
                roster,
                clock,
                phase: Phase::Open,
                disk,
                files,
                links: Links::default(),
                outgoing: OutgoingQueue::default(),
                relays: RelayView::new(relays),
                relay_clock: RelayClock::default(),
                history: SyncHistory::default(),
                imported: Imported::default(),
                swept: VersionVector::new(),
                hint_cache: HintCache::default(),
                waiters: Waiters::default(),
                subscribers: Subscribers::default(),
                revision: 0,
                has_rejected_writes: false,
                armed_timeout: None,
                trace: Trace::default(),
            }),
            node: AtomicWaker::new(),
            driver: WakeFlag::default(),
            query_turn: futures::lock::Mutex::new(()),
        };
        shared.lock().drain_roster();
        if !has_relays {
            shared.feed(Input::RelayClock { ahead_ms: 0 });
        }
        let writer_removals = shared.lock().roster.writer_removals();
        shared.with_files(|files, _, now| files.find_bundles(writer_removals, now));
        shared
    }

    /// Takes the records of earlier openings, before the node starts.
    pub(crate) fn restore_history(&self, record: SyncRecord, imported: Imported) {
        let state = &mut *self.lock();
        let has_left_relay = record.has_left_relay;
        state.history = SyncHistory::new(record);
        state.imported = imported;
        if has_left_relay {
            // That relay may have been the only one to confirm a write or a file. So all count as
            // unsent until a present mailbox or a member shows them.
            state.feed(Input::CopiesLost);
        }
    }

    pub(crate) fn environment(&self) -> &Environment {
        &self.environment
    }

    /// See [`Environment::sleep`].
    pub(crate) fn sleep(&self, duration: Duration) -> Pending<()> {
        self.environment.sleep(duration)
    }

    // The parts.

    /// Calls `change` with the state of files, the store and the time.
    pub(crate) fn with_files<T>(&self, change: impl FnOnce(&mut FileState, &Store, Timestamp) -> T) -> T {
        self.with_files_and_replica(|files, replica, now| change(files, replica.store(), now))
    }

    /// As [`Self::with_files`], with the whole replica.
    pub(crate) fn with_files_and_replica<T>(&self, change: impl FnOnce(&mut FileState, &Replica, Timestamp) -> T) -> T {
        let state = &mut *self.lock();
        change(&mut state.files, &state.replica, state.clock.now())
    }

    pub(crate) fn with_disk<T>(&self, change: impl FnOnce(&mut DiskState, &Replica) -> T) -> T {
        let state = &mut *self.lock();
        change(&mut state.disk, &state.replica)
    }

    pub(crate) fn with_links<T>(&self, change: impl FnOnce(&mut Links) -> T) -> T {
        change(&mut self.lock().links)
    }

    pub(crate) fn with_relays<T>(&self, change: impl FnOnce(&mut RelayView) -> T) -> T {
        change(&mut self.lock().relays)
    }

    pub(crate) fn with_hint_cache<T>(&self, work: impl FnOnce(&mut HintCache) -> T) -> T {
        work(&mut self.lock().hint_cache)
    }

    pub(crate) fn settings(&self) -> Settings {
        self.lock().relays.settings().clone()
    }

    // Called by the handle.

    pub(crate) fn read<T>(&self, read: impl FnOnce(&Replica) -> T) -> T {
        read(&self.lock_for_reading().replica)
    }

    /// Gives the replica an input that has no reply. Fails if the store is not open.
    pub(crate) fn try_feed(&self, input: Input) -> Result<(), StoreError> {
        {
            let mut state = self.lock();
            state.phase.check_open()?;
            state.feed(input);
        }
        self.node.wake();
        Ok(())
    }

    pub(crate) fn revision(&self) -> u64 {
        self.lock().revision
    }

    pub(crate) fn subscribe(&self, watched: Option<WatchedPrefixes>) -> Events {
        let mut state = self.lock();
        let events = state.subscribers.subscribe(watched);
        if let Phase::Closed(reason) = state.phase {
            state.subscribers.end(reason);
        }
        events
    }

    pub(crate) fn close(&self) -> impl Future<Output = ()> + 'static {
        let mut state = self.lock();
        if state.phase == Phase::Open {
            state.store_history(true);
            state.phase = Phase::Closing;
            state.files.close();
            state.links.wake_locals();
        }
        let closed = (!matches!(state.phase, Phase::Closed(_))).then(|| state.waiters.closed.wait());
        drop(state);
        self.node.wake();
        self.driver.wake();
        OptionFuture::from(closed).map(drop)
    }

    /// Ends the node at once, without sending or storing anything. Pending writes fail.
    pub(crate) fn abort(&self, reason: Ended) {
        {
            let mut state = self.lock();
            if !state.phase.is_running() {
                return;
            }
            state.phase = Phase::Aborting(reason);
            state.links.wake_locals();
            state.end_calls(reason);
        }
        self.node.wake();
        self.driver.wake();
    }

    // Called by the node.

    /// Returns the time of the node's clock.
    pub(crate) fn now(&self) -> Timestamp {
        self.lock().clock.now()
    }

    /// Gives the replica an input and processes its outputs.
    pub(crate) fn feed(&self, input: Input) {
        self.lock().feed(input);
    }

    /// Gives the replica an [`Input::Tick`] if it needs one by `now`, or in any case.
    pub(crate) fn tick(&self, now: Option<Timestamp>) {
        let state = &mut *self.lock();
        if now.is_none_or(|now| state.replica.poll_timeout().is_some_and(|at| at <= now)) {
            state.follow_wall_clock();
            let start = Instant::now();
            state.feed(Input::Tick);
            state.links.charge_tick(start.elapsed(), state.replica.has_work());
        }
    }

    /// Returns the deadline for the timer of the node, which does unfinished work without a timer.
    /// The node is woken if the replica needs an earlier tick later on.
    pub(crate) fn arm_timeout(&self, has_work_left: bool) -> Option<Timestamp> {
        let state = &mut *self.lock();
        state.armed_timeout = state.replica.poll_timeout();
        let tick = state.armed_timeout.filter(|_| !has_work_left);
        [tick, state.links.poll_timeout(), state.outgoing.sign_at()]
            .into_iter()
            .flatten()
            .min()
    }

    /// Returns whether the replica has unfinished work, which it continues at the next
    /// [`Input::Tick`]. It reports that with the earliest possible time. A timeout that has merely
    /// passed is less urgent, because the replica may still have to wait for something else.
    pub(crate) fn has_work_left(&self) -> bool {
        self.lock().replica.has_work()
    }

    pub(crate) fn phase(&self) -> Phase {
        self.lock().phase
    }

    /// Registers the node's waker, then returns whether there is already work to do. Callers wake
    /// only the node, so this also wakes the driver if that has work.
    pub(crate) fn poll_work(&self, cx: &mut Context<'_>, is_leaving: bool) -> bool {
        self.node.register(cx.waker());
        let state = self.lock();
        if state.has_work_for_driver() {
            self.driver.wake();
        }
        // While the node is leaving the network, the replica gets no ticks.
        let needs_tick = || state.needs_earlier_tick() || state.phase != Phase::Open;
        state.has_work() || !is_leaving && needs_tick()
    }

    /// Handles the end of the node: all pending futures resolve and all event streams end.
    pub(crate) fn on_node_ended(&self) {
        let mut state = self.lock();
        let reason = state.phase.check_open().err().unwrap_or(Ended::Closed);
        state.phase = Phase::Closed(reason);
        state.links.clear();
        state.relays.end();
        state.end_calls(reason);
        state.waiters = Waiters::default();
        state.subscribers.notify(&NodeEvent::StatusChanged);
        state.subscribers.end(reason);
        drop(state);
        self.driver.wake();
    }

    fn lock_for_reading(&self) -> Locked<'_> {
        let mut state = self.lock();
        if state.replica.store().first_expiry().is_some() && state.follow_wall_clock() {
            self.node.wake();
        }
        state.hide_expired();
        state
    }

    fn lock(&self) -> Locked<'_> {
        let state = self
            .state
            .lock()
            .expect("a panic inside the replica has left it in an unknown state; it cannot be used");
        Locked { state, shared: self }
    }
}

impl Deref for Locked<'_> {
    type Target = State;

    fn deref(&self) -> &State {
        &self.state
    }
}

impl DerefMut for Locked<'_> {
    fn deref_mut(&mut self) -> &mut State {
        &mut self.state
    }
}

impl Drop for Locked<'_> {
    fn drop(&mut self) {
        let state = &mut *self.state;
        let effects = state.disk.take_effects()
            | state.files.take_effects()
            | state.links.take_effects()
            | state.relays.take_effects();
        if effects.changes_status {
            state.subscribers.notify(&NodeEvent::StatusChanged);
        }
        if effects.wakes_node {
            self.shared.node.wake();
        }
        if effects.wakes_driver {
            self.shared.driver.wake();
        }
    }
}

impl State {
    /// Fails all calls that wait, and drops the messages that are not sent yet.
    fn end_calls(&mut self, reason: Ended) {
        self.outgoing.clear();
        self.files.end(reason);
        self.waiters.end(reason);
    }

    /// Returns whether there is something to do for the node.
    fn has_work(&self) -> bool {
        // A long command may leave work even if no peer is linked.
        self.outgoing.has_new() || self.disk.has_work() || self.replica.has_work()
    }

    fn has_work_for_driver(&self) -> bool {
        !self.outgoing.is_empty() || self.links.has_work_for_driver()
    }

    fn needs_earlier_tick(&self) -> bool {
        let next = self.replica.poll_timeout();
        next.is_some_and(|next| self.armed_timeout.is_none_or(|armed_timeout| next < armed_timeout))
    }

    /// Hides expired entries before a read. The timer of a tab in the background fires late.
    fn hide_expired(&mut self) {
        while self.replica.store().next_expiry().is_some()
            && self.phase == Phase::Open
            && !self.replica.has_work()
            && self.replica.has_expired(self.clock.now())
        {
            self.feed(Input::Expire);
        }
    }
}
