//! The node's clock: milliseconds since the Unix epoch. It never runs backwards and never stops.

use std::time::Duration;

use gossipstore_core::time::Timestamp;

use super::environment::Environment;

/// Combines the system's wall clock and monotonic clock. The user may set back the wall clock,
/// which would delay the replica's timers. On some systems the monotonic clock stops while the
/// machine sleeps. So each reading is the later of two times: the wall clock, and the last reading
/// plus the time that the monotonic clock measured since.
#[derive(Debug)]
pub(crate) struct Clock {
    environment: Environment,
    last: Timestamp,
    last_uptime: Duration,
}

impl Clock {
    pub(crate) fn new(environment: &Environment) -> Self {
        Self {
            environment: environment.clone(),
            last: environment.wall_time(),
            last_uptime: environment.uptime(),
        }
    }

    pub(crate) fn environment(&self) -> &Environment {
        &self.environment
    }

    pub(crate) fn now(&mut self) -> Timestamp {
        self.read(self.environment.wall_time(), self.environment.uptime())
    }

    fn read(&mut self, wall: Timestamp, uptime: Duration) -> Timestamp {
        let elapsed = uptime.saturating_sub(self.last_uptime);
        let monotonic = self.last + elapsed;
        if wall.max(monotonic) > self.last {
            // `last` advances in whole milliseconds. Only then `last_uptime` may advance, or
            // frequent readings would lose the fractions.
            self.last_uptime = uptime;
            self.last = wall.max(monotonic);
        }
        self.last
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SimulatedSystem;

    #[test]
    fn follows_the_later_of_the_wall_clock_and_the_monotonic_clock() {
        let mut clock = Clock::new(&SimulatedSystem::new([0; 32], Timestamp(10_000)).into());
        let later = Duration::from_millis;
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
        let mut clock = Clock::new(&SimulatedSystem::new([0; 32], Timestamp(10_000)).into());
        for tenths in 1..=100u64 {
            clock.read(Timestamp(0), Duration::from_micros(tenths * 100));
        }
        assert_eq!(clock.last, Timestamp(10_010));
    }
}
