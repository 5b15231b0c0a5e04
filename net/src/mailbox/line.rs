//! Adapts requests to the line to a relay: proxies limit their length, and lines differ in speed.

use std::{
    sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering::Relaxed},
    time::Duration,
};

use gossipstore_core::mailbox::PART_BYTES_MAX;

/// The first length of an uploaded part. With its header it stays within 1 MiB, the default limit
/// of nginx.
const PART_BYTES_FIRST: usize = PART_BYTES_MAX - 16 * 1024;

/// The length below which parts do not shrink. A proxy that refuses them has another reason.
const PART_BYTES_MIN: usize = 16 * 1024;

/// How long a relay has to begin its answer, at first and after several timeouts in a row.
const ANSWER_TIMEOUT_MIN: Duration = Duration::from_secs(8);
const ANSWER_TIMEOUT_MAX: Duration = Duration::from_secs(120);

/// The slowest line on which the first attempt succeeds: 70 kbit/s.
const BYTES_PER_MILLISECOND_MIN: usize = 9;

/// Measurements of the requests to one address.
#[derive(Debug)]
pub(super) struct Line {
    part_bytes: AtomicUsize,
    /// How often the timeout is doubled. Each timeout adds one, and each request that ends within
    /// `ANSWER_TIMEOUT_MIN` subtracts one.
    timeouts: AtomicU32,
    /// Whether an answer has arrived since the last [`Self::take_has_answered`].
    has_answered: AtomicBool,
}

impl Default for Line {
    fn default() -> Self {
        Self {
            part_bytes: PART_BYTES_FIRST.into(),
            timeouts: 0.into(),
            has_answered: false.into(),
        }
    }
}

impl Line {
    /// Forgets the limits of the line, because the device may have another one now.
    pub(super) fn reset(&self) {
        self.part_bytes.store(PART_BYTES_FIRST, Relaxed);
        self.timeouts.store(0, Relaxed);
    }

    pub(super) fn on_answered(&self) {
        self.has_answered.store(true, Relaxed);
    }

    pub(super) fn has_answered(&self) -> bool {
        self.has_answered.load(Relaxed)
    }

    /// Returns [`Self::has_answered`], which is false from now on until the next answer.
    pub(super) fn take_has_answered(&self) -> bool {
        self.has_answered.swap(false, Relaxed)
    }

    /// Returns how many bytes of a pack and its summary one request may carry.
    pub(super) fn part_bytes(&self) -> usize {
        self.part_bytes.load(Relaxed)
    }

    /// Handles a part that was refused as too long. Returns whether a shorter one is worth a try.
    pub(super) fn shrink_below(&self, refused_bytes: usize) -> bool {
        self.part_bytes.store((refused_bytes / 2).max(PART_BYTES_MIN), Relaxed);
        refused_bytes > PART_BYTES_MIN
    }

    /// Returns the timeout of a request that moves so many bytes.
    pub(super) fn timeout(&self, bytes: usize) -> Duration {
        let answer = ANSWER_TIMEOUT_MIN * (1 << self.timeouts.load(Relaxed).min(8));
        answer.min(ANSWER_TIMEOUT_MAX) + Duration::from_millis((bytes / BYTES_PER_MILLISECOND_MIN) as u64)
    }

    /// Handles the end of a request, which may have failed.
    pub(super) fn on_ended(&self, elapsed: Duration, timeout: Duration) {
        // The platform's client may notice the timeout a moment earlier.
        if elapsed >= timeout - timeout / 10 {
            self.timeouts.fetch_add(1, Relaxed);
        } else if elapsed < ANSWER_TIMEOUT_MIN {
            self.timeouts
                .store(self.timeouts.load(Relaxed).saturating_sub(1), Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_request_times_out_in_seconds_and_a_slow_line_gets_more_time() {
        let line = Line::default();
        let timeouts = [(); 6].map(|()| {
            let timeout = line.timeout(100);
            line.on_ended(timeout, timeout);
            timeout.as_secs()
        });
        assert_eq!(timeouts, [8, 16, 32, 64, 120, 120]);
        (0..6).for_each(|_| line.on_ended(Duration::ZERO, ANSWER_TIMEOUT_MAX));
        assert_eq!(line.timeout(PART_BYTES_MAX).as_secs(), 124);
    }
}
