//! Decides whether a failed request is sent again at once.
//!
//! A load balancer with a dead server fails each second request, and a visit needs several answers
//! in a row. So the line hides single failures. Answers earn these retries, so an outage costs
//! hardly any further requests.

use std::time::Duration;

use super::HttpError;

/// The pauses before the retries of one request. They differ, so that requests which run together
/// do not meet the dead server in step.
const PAUSES_MS: [u64; 8] = [0, 30, 70, 110, 170, 230, 310, 410];

/// The budget after a retry has helped.
const RETRIES_MAX: usize = PAUSES_MS.len();

/// An attempt that moves more bytes is costly. Its length may also be the cause of its failure.
const CHEAP_BYTES_MAX: usize = 2 * 1024;

/// The budgets after any answer. Two retries pass a load balancer with one server of three.
const CHEAP_RETRIES: usize = 2;
const COSTLY_RETRIES: usize = 1;

/// Two timeouts within this time, with an answer between them, are not those of an outage.
const TIMEOUT_MEMORY: Duration = Duration::from_mins(5);

/// The retries that all requests of a line have left.
pub(super) struct RetryBudget {
    cheap: usize,
    costly: usize,
    is_suspended: bool,
    /// The uptime at the last timeout, and whether an answer has arrived since.
    last_timeout: Option<(Duration, bool)>,
}

impl Default for RetryBudget {
    fn default() -> Self {
        Self {
            cheap: CHEAP_RETRIES,
            costly: COSTLY_RETRIES,
            is_suspended: false,
            last_timeout: None,
        }
    }
}

impl RetryBudget {
    /// Handles a failed attempt that has moved so many bytes, after so many `retries` of the same
    /// request. Returns the pause before the next one, or `None` if the request has failed.
    pub(super) fn on_failed(&mut self, error: &HttpError, bytes: usize, retries: usize) -> Option<Duration> {
        let pause = PAUSES_MS
            .get(retries)
            .filter(|_| is_transient(error) && !self.is_suspended)?;
        let left = match bytes {
            ..=CHEAP_BYTES_MAX => &mut self.cheap,
            _ => &mut self.costly,
        };
        *left = left.checked_sub(1)?;
        Some(Duration::from_millis(*pause))
    }

    /// Retries no failure until the next answer. After another sign of an outage, as a broken
    /// WebSocket is, a failure must show at once: the relay may return without its data.
    pub(super) fn suspend(&mut self) {
        self.is_suspended = true;
    }

    /// Handles a short request that has timed out, and returns whether to retry it. The first
    /// timeout is not retried, so that the status shows an outage early.
    pub(super) fn on_timed_out(&mut self, now: Duration) -> bool {
        let last = self.last_timeout.replace((now, false));
        last.is_some_and(|(at, has_answered)| has_answered && now < at + TIMEOUT_MEMORY)
    }

    /// Handles an attempt that has moved so many bytes, and was answered after so many `retries`.
    pub(super) fn on_answered(&mut self, bytes: usize, retries: usize) {
        self.is_suspended = false;
        if let Some((_, has_answered)) = &mut self.last_timeout {
            *has_answered = true;
        }
        if retries > 0 {
            self.cheap = RETRIES_MAX;
            self.costly = RETRIES_MAX;
        }
        self.cheap = self.cheap.max(CHEAP_RETRIES);
        if bytes > CHEAP_BYTES_MAX {
            self.costly = self.costly.max(COSTLY_RETRIES);
        }
    }
}

/// Returns whether a connection has broken, or a gateway has not reached its server. Cloudflare has
/// the statuses from 520 on for that. A page sees no status of a proxy that sends no CORS headers.
fn is_transient(error: &HttpError) -> bool {
    matches!(error.status, None | Some(502..=504 | 520..=530))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how often a request that always fails is retried.
    fn retries(budget: &mut RetryBudget, status: u16, bytes: usize) -> usize {
        let error = HttpError {
            status: Some(status),
            reason: String::new(),
        };
        (0..100)
            .take_while(|retries| budget.on_failed(&error, bytes, *retries).is_some())
            .count()
    }

    #[test]
    fn an_outage_uses_the_budget_up_until_the_next_answer() {
        let mut budget = RetryBudget::default();
        assert_eq!([(); 2].map(|()| retries(&mut budget, 502, 100)), [2, 0]);
        budget.on_answered(100, 0);
        assert_eq!(retries(&mut budget, 502, 100), 2);
    }

    #[test]
    fn short_answers_earn_long_retries_only_if_a_retry_has_helped() {
        let mut budget = RetryBudget::default();
        assert_eq!(retries(&mut budget, 502, 100_000), 1);
        budget.on_answered(100, 0);
        assert_eq!(retries(&mut budget, 502, 100_000), 0);
        budget.on_answered(100, 1);
        assert_eq!(retries(&mut budget, 502, 100_000), RETRIES_MAX);
    }

    #[test]
    fn a_timeout_is_retried_only_between_answers() {
        let mut budget = RetryBudget::default();
        let mut timeout_after_answer = |at| {
            budget.on_answered(100, 0);
            [(); 2].map(|()| budget.on_timed_out(at))
        };
        assert_eq!(timeout_after_answer(Duration::ZERO), [false, false]);
        assert_eq!(timeout_after_answer(TIMEOUT_MEMORY / 2), [true, false]);
        assert_eq!(timeout_after_answer(TIMEOUT_MEMORY * 2), [false, false]);
    }

    #[test]
    fn a_refusal_is_not_retried() {
        for status in [304, 403, 413, 429, 500, 507] {
            assert_eq!(retries(&mut RetryBudget::default(), status, 100), 0, "{status}");
        }
    }
}
