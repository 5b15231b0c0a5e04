//! The rate limit for the rendezvous requests of one member.

use std::time::{Duration, Instant};

use crate::limits::REQUESTS_PER_MINUTE;

const MINUTE: Duration = Duration::from_mins(1);

/// The requests that one member may still send in the current minute.
///
/// The relay keeps this state while the member is connected. A member that reconnects gets a new
/// allowance, but the handshake costs it more than all requests that it gains.
#[derive(Debug)]
pub(crate) struct Allowance {
    since: Instant,
    remaining: u32,
}

impl Allowance {
    /// Returns the full allowance for a minute that begins at `now`.
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            since: now,
            remaining: REQUESTS_PER_MINUTE,
        }
    }

    /// Counts one request. Returns false if none was left.
    pub(crate) fn try_take(&mut self, now: Instant) -> bool {
        if now.saturating_duration_since(self.since) >= MINUTE {
            *self = Self::new(now);
        }
        let is_allowed = self.remaining > 0;
        self.remaining = self.remaining.saturating_sub(1);
        is_allowed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refuses_requests_over_the_limit_until_the_minute_ends() {
        let now = Instant::now();
        let mut allowance = Allowance::new(now);
        for at in [now, now + MINUTE] {
            for _ in 0..REQUESTS_PER_MINUTE {
                assert!(allowance.try_take(at));
            }
            for _ in 0..REQUESTS_PER_MINUTE {
                assert!(!allowance.try_take(at + MINUTE / 2));
            }
        }
    }
}
