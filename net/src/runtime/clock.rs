//! The node's clock: milliseconds since the Unix epoch. It never runs backwards and never stops.

use gossipstore_core::time::Timestamp;
use web_time::{Instant, SystemTime, UNIX_EPOCH};

/// The source of a replica's time.
#[derive(Debug)]
pub(crate) enum Clock {
    System(SystemClock),
    /// Stands still until it is replaced.
    Simulated(Timestamp),
}

impl Clock {
    pub(crate) fn new() -> Self {
        Self::System(SystemClock {
            last: wall(),
            last_instant: Instant::now(),
        })
    }

    pub(crate) fn now(&mut self) -> Timestamp {
        match self {
            Self::System(clock) => clock.read(wall(), Instant::now()),
            Self::Simulated(now) => *now,
        }
    }
}

/// Combines the system's wall clock and monotonic clock. The user may set back the wall clock,
/// which would delay the replica's timers. On some systems the monotonic clock stops while the
/// machine sleeps. So each reading is the later of two times: the wall clock, and the last reading
/// plus the time that the monotonic clock measured since.
#[derive(Debug)]
pub(crate) struct SystemClock {
    last: Timestamp,
    last_instant: Instant,
}

impl SystemClock {
    fn read(&mut self, wall: Timestamp, instant: Instant) -> Timestamp {
        let elapsed = instant.saturating_duration_since(self.last_instant);
        let monotonic = self.last + elapsed;
        if wall.max(monotonic) > self.last {
            // `last` advances in whole milliseconds. Only then `last_instant` may advance, or
            // frequent readings would lose the fractions.
            self.last_instant = instant;
            self.last = wall.max(monotonic);
        }
        self.last
    }
}

/// Returns the time of the device's wall clock, whether it is right or wrong.
pub(crate) fn wall() -> Timestamp {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn follows_the_later_of_the_wall_clock_and_the_monotonic_clock() {
        let start = Instant::now();
        let mut clock = SystemClock {
            last: Timestamp(10_000),
            last_instant: start,
        };
        let later = |ms| start + Duration::from_millis(ms);
        assert_eq!(clock.read(Timestamp(10_005), later(5)), Timestamp(10_005));
        assert_eq!(
            clock.read(Timestamp(3), later(9)),
            Timestamp(10_009),
            "the wall clock was set back: time continues"
        );
        assert_eq!(
            clock.read(Timestamp(90_000), later(9)),
            Timestamp(90_000),
            "the machine slept: the wall clock is right"
        );
        assert_eq!(clock.read(Timestamp(90_000), later(9)), Timestamp(90_000));
    }

    #[test]
    fn adds_up_fractions_of_milliseconds() {
        let start = Instant::now();
        let mut clock = SystemClock {
            last: Timestamp(10_000),
            last_instant: start,
        };
        for tenths in 1..=100u64 {
            clock.read(Timestamp(0), start + Duration::from_micros(tenths * 100));
        }
        assert_eq!(clock.last, Timestamp(10_010));
    }
}
