//! The pause after a failure, for each task that uses a mailbox.

use std::time::Duration;

use gossipstore_core::time::Timestamp;
use rand::{SeedableRng as _, rngs::SmallRng};

use crate::{replica::SharedReplica, runtime::backoff::Backoff};

/// The pause after the first failure. It doubles with each further one.
pub(super) const FIRST_PAUSE: Duration = Duration::from_secs(2);

/// The longest pause after a failure that has cost little. A device without a WebSocket has no
/// other way to notice that its relay is back.
pub(super) const SHORT_PAUSE: Duration = Duration::from_secs(20);

/// The same after a failure that has cost the device much work, or needs somebody else to act.
pub(super) const LONG_PAUSE: Duration = Duration::from_mins(5);

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Retry {
    /// The number of failures in a row.
    pub(super) failures: u32,
    pub(super) not_before: Timestamp,
}

impl Retry {
    /// Begins a pause of at most `cap`.
    pub(super) fn on_failed(&mut self, cap: Duration, store: &SharedReplica) {
        // Only the jitter depends on it.
        let rng = &mut SmallRng::from_seed(store.environment().random_bytes().unwrap_or_default());
        self.failures = self.failures.saturating_add(1);
        self.not_before = store.now() + Backoff { base: FIRST_PAUSE, cap }.delay(self.failures, rng);
    }

    /// Ends the pause, because the cause of the failure may be gone.
    pub(super) fn end_pause(&mut self) {
        self.not_before = Timestamp::default();
    }

    /// Returns the rest of the pause.
    pub(super) fn left(&self, now: Timestamp) -> Duration {
        Duration::from_millis(self.not_before.0.saturating_sub(now.0))
    }
}
