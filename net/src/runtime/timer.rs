//! A timer for the node's event loop, for browser tabs and native processes.

use std::{
    task::{Context, Poll},
    time::Duration,
};

use futures::{FutureExt as _, future::BoxFuture};
use gossipstore_core::time::Timestamp;

use super::environment::Environment;

/// The timer of the event loop. It may fire early: the loop then checks its deadlines and sets it
/// again.
pub(crate) struct Timer {
    environment: Environment,
    /// `None` after the timer has fired. On wasm, polling a timer that has fired panics.
    armed: Option<(Duration, BoxFuture<'static, ()>)>,
}

impl Timer {
    pub(crate) fn new(environment: &Environment) -> Self {
        Self {
            environment: environment.clone(),
            armed: None,
        }
    }

    pub(crate) fn set(&mut self, at: Option<Timestamp>, now: Timestamp) {
        let Some(at) = at else { return };
        // For a deadline that has passed, wait one millisecond, so that the network is polled too.
        let delay = Duration::from_millis(at.0.saturating_sub(now.0).clamp(1, DELAY_MS_MAX));
        // `now` jumps after the machine has slept, and timers do not. So they go by the uptime.
        let deadline = self.environment.uptime() + delay;
        // A timer that fires too early is kept. Some deadlines move with every write, and that is
        // cheaper than a new timer for each write.
        if self
            .armed
            .as_ref()
            .is_none_or(|(armed, _)| armed.saturating_sub(deadline).as_millis() > 1)
        {
            self.armed = Some((deadline, self.environment.sleep(delay)));
        }
    }

    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        match &mut self.armed {
            Some((_, delay)) => delay.poll_unpin(cx).map(|()| self.armed = None),
            None => Poll::Pending,
        }
    }
}

/// The longest delay in milliseconds. Browsers store the delay of a timer in 31 bits; the event
/// loop sets the timer again after an hour.
const DELAY_MS_MAX: u64 = 60 * 60 * 1_000;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::simulated_system::SimulatedSystem;

    #[test]
    fn fires_in_time_after_the_machine_has_slept() {
        let system = SimulatedSystem::new([0; 32], Timestamp(0));
        let mut timer = Timer::new(&system.clone().into());
        timer.set(Some(Timestamp(60_000)), Timestamp(0));
        timer.set(Some(Timestamp(301_000)), Timestamp(300_000));
        assert_eq!(system.next_timer(), Some(Duration::from_secs(1)));
    }
}
