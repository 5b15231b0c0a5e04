//! The source of all time and randomness of a store.

use std::{fmt, sync::Arc, time::Duration};

use futures::future::BoxFuture;
use futures_timer::Delay;
use gossipstore_core::time::Timestamp;
use web_time::{Instant, SystemTime, UNIX_EPOCH};

use super::simulated_system::SimulatedSystem;

/// Clocks, timers and random bytes. The default are those of the operating system or the browser.
#[derive(Clone)]
pub struct Environment {
    source: Source,
    stall_factor: u32,
}

#[derive(Clone)]
enum Source {
    System { started_at: Instant },
    Simulated(Arc<SimulatedSystem>),
}

impl Environment {
    /// Multiplies the time in which a relay or a member has to answer a ping. Only for tests: on a
    /// busy machine an answer comes late, and the node would dial a second connection.
    #[doc(hidden)]
    #[must_use]
    pub fn with_stall_factor(self, stall_factor: u32) -> Self {
        Self { stall_factor, ..self }
    }

    pub(crate) fn stall_factor(&self) -> u32 {
        self.stall_factor
    }

    /// Returns the time of the device's wall clock, whether it is right or wrong.
    pub(crate) fn wall_time(&self) -> Timestamp {
        match &self.source {
            Source::System { .. } => {
                let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
                Timestamp(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX))
            }
            Source::Simulated(system) => system.wall_time(),
        }
    }

    /// Reads the monotonic clock. On some systems it stops while the machine sleeps.
    pub(crate) fn uptime(&self) -> Duration {
        match &self.source {
            Source::System { started_at } => started_at.elapsed(),
            Source::Simulated(system) => system.uptime(),
        }
    }

    /// Resolves when the monotonic clock has advanced by a duration, counted from this call.
    pub(crate) fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        match &self.source {
            Source::System { .. } => Box::pin(Delay::new(duration)),
            Source::Simulated(system) => Box::pin(system.sleep(duration)),
        }
    }

    /// Returns random bytes for a secret or for the seed of a generator.
    ///
    /// # Errors
    /// Fails if the system provides none.
    pub(crate) fn random_bytes<const N: usize>(&self) -> Result<[u8; N], getrandom::Error> {
        let mut bytes = [0; N];
        match &self.source {
            Source::System { .. } => getrandom::fill(&mut bytes)?,
            Source::Simulated(system) => system.fill(&mut bytes),
        }
        Ok(bytes)
    }
}

impl Default for Environment {
    fn default() -> Self {
        Self {
            source: Source::System {
                started_at: Instant::now(),
            },
            stall_factor: 1,
        }
    }
}

impl From<Arc<SimulatedSystem>> for Environment {
    fn from(system: Arc<SimulatedSystem>) -> Self {
        Self {
            source: Source::Simulated(system),
            stall_factor: 1,
        }
    }
}

impl fmt::Debug for Environment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Environment").finish_non_exhaustive()
    }
}
