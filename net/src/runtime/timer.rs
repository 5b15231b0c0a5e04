//! A timer for the node's event loop, for browser tabs and native processes.

use std::{
    task::{Context, Poll},
    time::Duration,
};

use futures::FutureExt as _;
use gossipstore_core::time::Timestamp;

use super::environment::Environment;
use crate::storage::Pending;

/// The timer of the event loop. It may fire early: the loop then checks what is due and sets it
/// again.
#[derive(Default)]
pub(crate) struct Timer {
    environment: Environment,
    /// `None` after the timer has fired. On wasm, polling a timer that has fired panics.
    armed: Option<(Timestamp, Pending<()>)>,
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
        // A timer that fires too early is kept. Some deadlines move with every write, and that is
        // cheaper than a new timer for each write.
        if self.armed.as_ref().is_none_or(|(armed, _)| *armed > at) {
            // For a deadline that has passed, wait one millisecond, so that the network is polled
            // too.
            let delay = Duration::from_millis(at.0.saturating_sub(now.0).clamp(1, DELAY_MS_MAX));
            self.armed = Some((at, self.environment.sleep(delay)));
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
