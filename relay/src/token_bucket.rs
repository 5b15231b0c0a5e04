//! A token bucket: limits a rate, and lets bursts through.

use std::time::{Duration, Instant};

/// A rate limit: a burst of so many tokens, and so many per second after that.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Rate {
    pub(crate) burst: u64,
    pub(crate) per_second: u64,
}

/// A token bucket for a [`Rate`]. Its state is the time at which it will be full again.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TokenBucket {
    rate: Rate,
    full_at: Instant,
    /// The time for the tokens that other processes with the same limit have not been told of.
    unshared: Duration,
}

impl TokenBucket {
    /// Returns a full bucket.
    pub(crate) fn new(rate: Rate, now: Instant) -> Self {
        Self {
            rate,
            full_at: now,
            unshared: Duration::ZERO,
        }
    }

    pub(crate) fn is_full(&self, now: Instant) -> bool {
        self.full_at <= now
    }

    /// Returns how many tokens the bucket lacks.
    pub(crate) fn used(&self, now: Instant) -> u64 {
        self.rate.tokens_in(self.full_at.saturating_duration_since(now))
    }

    /// Takes `count` tokens, even if the bucket contains fewer. Returns how long the caller must
    /// wait before it takes more. Callers that share a bucket each wait for their own tokens and
    /// for all that were taken before.
    pub(crate) fn take(&mut self, count: u64, now: Instant) -> Duration {
        self.full_at = self.full_at.max(now) + self.rate.time_for(count);
        self.unshared = self.unshared.saturating_add(self.rate.time_for(count));
        let until_full = self.full_at.saturating_duration_since(now);
        until_full.saturating_sub(self.rate.time_for(self.rate.burst))
    }

    /// Takes one token if the bucket contains one, and returns whether it did.
    pub(crate) fn try_take(&mut self, now: Instant) -> bool {
        self.try_take_all(1, now)
    }

    /// Takes `count` tokens if the bucket contains as many, and returns whether it did.
    pub(crate) fn try_take_all(&mut self, count: u64, now: Instant) -> bool {
        let before = *self;
        let is_allowed = self.take(count, now).is_zero();
        if !is_allowed {
            *self = before;
        }
        is_allowed
    }
}

#[cfg(feature = "cluster")]
impl TokenBucket {
    /// Returns the time for the tokens that were taken since the last call.
    pub(crate) fn take_unshared(&mut self) -> Duration {
        std::mem::take(&mut self.unshared)
    }

    /// Adopts the time until a shared bucket is full, which counts the tokens of all processes.
    pub(crate) fn adopt(&mut self, until_full: Duration, now: Instant) {
        self.full_at = self.full_at.max(now + until_full + self.unshared);
    }
}

impl Rate {
    pub(crate) fn tokens_in(self, time: Duration) -> u64 {
        (time.as_secs_f64() * self.per_second as f64) as u64
    }

    /// Returns the rate limit for `count` users together.
    pub(crate) fn times(self, count: usize) -> Self {
        let count = count as u64;
        Self {
            burst: self.burst.saturating_mul(count),
            per_second: self.per_second.saturating_mul(count),
        }
    }

    fn time_for(self, count: u64) -> Duration {
        Duration::from_secs_f64(count as f64 / self.per_second as f64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RATE: Rate = Rate {
        burst: 100,
        per_second: 10,
    };

    #[test]
    fn a_burst_passes_and_later_tokens_are_delayed() {
        let now = Instant::now();
        let mut bucket = TokenBucket::new(RATE, now);
        assert_eq!(bucket.take(100, now), Duration::ZERO);
        assert_eq!(bucket.take(20, now), Duration::from_secs(2));
        assert_eq!(bucket.take(10, now), Duration::from_secs(3));
        assert_eq!(bucket.take(10, now + Duration::from_secs(4)), Duration::ZERO);
        assert!(!bucket.is_full(now + Duration::from_secs(13)));
        assert!(bucket.is_full(now + Duration::from_secs(14)));
    }

    #[test]
    fn a_refused_request_takes_no_token() {
        let now = Instant::now();
        let mut bucket = TokenBucket::new(RATE, now);
        assert_eq!((0..1_000).filter(|_| bucket.try_take(now)).count(), 100);
        let later = now + Duration::from_millis(550);
        assert_eq!((0..1_000).filter(|_| bucket.try_take(later)).count(), 5);
    }
}
