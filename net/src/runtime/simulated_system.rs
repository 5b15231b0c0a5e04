//! Virtual clocks, their timers, and seeded random bytes.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use futures::{FutureExt as _, channel::oneshot};
use gossipstore_core::time::Timestamp;

/// The system of a simulated device. Its clocks move only when its owner moves them. Its secrets
/// follow from the seed, so it must never hold real data.
#[derive(Debug)]
pub struct SimulatedSystem(Mutex<State>);

#[derive(Debug)]
struct State {
    wall_time: Timestamp,
    uptime: Duration,
    /// The deadlines by `uptime`. Dropping a sender ends its sleep.
    timers: Vec<(Duration, oneshot::Sender<()>)>,
    random: blake3::OutputReader,
}

impl SimulatedSystem {
    /// Starts a system. Each needs another seed.
    pub fn new(seed: [u8; 32], wall_time: Timestamp) -> Arc<Self> {
        Arc::new(Self(Mutex::new(State {
            wall_time,
            uptime: Duration::ZERO,
            timers: Vec::new(),
            random: blake3::Hasher::new_keyed(&seed).finalize_xof(),
        })))
    }

    /// Returns the time of the wall clock.
    pub fn wall_time(&self) -> Timestamp {
        self.lock().wall_time
    }

    /// Sets the wall clock, as a person does, or the end of a suspension. No timer moves.
    pub fn set_wall_time(&self, time: Timestamp) {
        self.lock().wall_time = time;
    }

    /// Lets whole milliseconds pass on both clocks, and fires the timers that are due.
    pub fn advance(&self, duration: Duration) {
        let state = &mut *self.lock();
        state.wall_time = state.wall_time + duration;
        state.uptime += duration;
        state.timers.retain(|(deadline, _)| *deadline > state.uptime);
    }

    /// Returns the time until the next timer fires.
    pub fn next_timer(&self) -> Option<Duration> {
        let state = &mut *self.lock();
        state.timers.retain(|(_, sender)| !sender.is_canceled());
        state.timers.iter().map(|(deadline, _)| *deadline - state.uptime).min()
    }

    pub(super) fn uptime(&self) -> Duration {
        self.lock().uptime
    }

    pub(super) fn sleep(&self, duration: Duration) -> impl Future<Output = ()> + use<> {
        let (sender, fired) = oneshot::channel();
        let state = &mut *self.lock();
        let milliseconds = Duration::from_millis(duration.as_millis() as u64);
        state.timers.push((state.uptime + milliseconds, sender));
        fired.map(drop)
    }

    pub(super) fn fill(&self, bytes: &mut [u8]) {
        self.lock().random.fill(bytes);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
