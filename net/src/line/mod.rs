//! The *line*: all HTTP requests of a page or process to one relay. It knows no store.
//!
//! | module | decides |
//! |---|---|
//! | `queue` | which request is sent next |
//! | `capacity` | how many bytes may be under way, and how long a part may be |
//! | `turn` | when a silent request is given up, or sent again |
//! | `retry_budget` | whether a failed request is sent again |
//! | `watcher` | which mailboxes the one request for hints names, and which store sends it |

mod capacity;
mod http_client;
mod queue;
mod retry_budget;
mod turn;
mod watcher;

use std::{
    fmt,
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    time::Duration,
};

use gossipstore_core::mailbox::Hints;

pub use self::http_client::{Download, HttpClient, HttpError, Reservation};
use self::{capacity::Capacity, queue::Queue, retry_budget::RetryBudget, watcher::Watchers};
pub(crate) use self::{
    capacity::Direction,
    queue::{LONG_REQUESTS_MAX, Lane},
    watcher::{Hint, Watcher},
};
use crate::runtime::{environment::Environment, signal::Signal};

/// The interval between the attempts of all stores together, while a relay stays unreachable.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);

/// The lines of a page or process, by the URLs of their mailboxes. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Lines(Arc<Mutex<Vec<Weak<Line>>>>);

pub(crate) struct Line {
    pub(crate) url: String,
    /// That of its first store.
    environment: Environment,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    queue: Queue,
    capacity: Capacity,
    retry_budget: RetryBudget,
    watchers: Watchers,
    /// Notified when the open connections may be dead.
    doubted: Signal,
    /// Set while requests fail. Before this uptime, no further store tries the relay.
    next_probe: Option<Duration>,
    /// The uptime at the last answer.
    answered_at: Duration,
}

impl Lines {
    /// Returns the line to a URL. It ends with its last user.
    pub(crate) fn to(&self, url: String, environment: &Environment) -> Arc<Line> {
        let mut lines = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        lines.retain(|line| line.strong_count() > 0);
        let known = lines.iter().filter_map(Weak::upgrade).find(|line| line.url == url);
        known.unwrap_or_else(|| {
            let line = Arc::new(Line {
                url,
                environment: environment.clone(),
                state: Mutex::default(),
            });
            lines.push(Arc::downgrade(&line));
            line
        })
    }
}

impl Line {
    /// Returns how many bytes the line moves within a second and a round trip. 0 if that is not
    /// known.
    pub(crate) fn window(&self, direction: Direction) -> usize {
        self.lock().capacity.measured_window(direction)
    }

    /// Returns the most bytes of a pack or a file that one request may move.
    pub(crate) fn part_bytes(&self, direction: Direction) -> usize {
        self.lock().capacity.part_bytes(direction, self.environment.uptime())
    }

    /// Handles a part that has failed although shorter requests pass. Returns whether a shorter
    /// part is worth a try.
    pub(crate) fn shrink_below(&self, direction: Direction, bytes: usize) -> bool {
        self.lock()
            .capacity
            .shrink_below(direction, bytes, self.environment.uptime())
    }

    /// Handles a sign that the device may have another network now. Requests that make no progress
    /// are soon sent again. The others go on.
    pub(crate) fn doubt(&self) {
        let state = &mut *self.lock();
        state.doubted.notify();
        state.retry_budget.suspend();
        state.watchers.outdated.notify();
    }

    /// Handles a timeout during which no other request was answered. The waiting requests fail,
    /// too, because each would wait for a timeout of its own. The stores check their mailboxes.
    fn on_silence(&self) {
        self.lock().queue.give_up_waiting();
        self.on_hints(&Hints::UNKNOWN);
    }

    /// Lets one store try a relay that has long been unreachable. Returns the time that others have
    /// to wait, which is 0 for that one.
    pub(crate) fn take_probe(&self) -> Duration {
        let (state, now) = (&mut *self.lock(), self.environment.uptime());
        let left = state.next_probe.unwrap_or_default().saturating_sub(now);
        if left.is_zero() {
            state.next_probe = state.next_probe.and(Some(now + PROBE_INTERVAL));
        }
        left
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Lines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Lines").finish_non_exhaustive()
    }
}
