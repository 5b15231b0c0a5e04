//! The node's clock: milliseconds since the Unix epoch. It never runs backwards and never stops.

use std::time::Duration;

use gossipstore_core::time::Timestamp;

use super::environment::Environment;

/// A smaller change between the two clocks is noise: browsers round both.
const JUMP_MIN: Duration = Duration::from_secs(1);

/// Combines the system's wall clock and monotonic clock. The user may set back the wall clock,
/// which would delay the replica's timers. On some systems the monotonic clock stops while the
/// machine sleeps. So each reading is the later of two times: the wall clock, and the last reading
/// plus the time that the monotonic clock measured since.
#[derive(Debug)]
pub(crate) struct Clock {
    environment: Environment,
    last: Timestamp,
    last_uptime: Duration,
    /// The wall clock at the last reading.
    wall: Timestamp,
    /// The difference between the two clocks when a jump was last reported, in milliseconds.
    offset_ms: i128,
    /// The result of [`Self::set_back_ms`] at that time.
    reported_set_back_ms: u64,
}

impl Clock {
    pub(crate) fn new(environment: &Environment) -> Self {
        Self {
            environment: environment.clone(),
            last: environment.wall_time(),
            last_uptime: environment.uptime(),
            wall: environment.wall_time(),
            offset_ms: offset_ms(environment.wall_time(), environment.uptime()),
            reported_set_back_ms: 0,
        }
    }

    pub(crate) fn environment(&self) -> &Environment {
        &self.environment
    }

    pub(crate) fn now(&mut self) -> Timestamp {
        self.read(self.environment.wall_time(), self.environment.uptime())
    }

    /// Returns by how many milliseconds the wall clock was behind the last reading.
    pub(crate) fn set_back_ms(&self) -> u64 {
        self.last.0 - self.wall.0.min(self.last.0)
    }

    /// Returns whether the readings since the last such result show that the wall clock has jumped.
    pub(crate) fn take_jump(&mut self) -> bool {
        let offset_ms = offset_ms(self.wall, self.last_uptime);
        // A jump ahead and back leaves the offset as it was, but not the node's time.
        let set_back_ms = self.set_back_ms().abs_diff(self.reported_set_back_ms);
        let has_jumped = offset_ms.abs_diff(self.offset_ms).max(set_back_ms.into()) > JUMP_MIN.as_millis();
        if has_jumped {
            self.reported_set_back_ms = self.set_back_ms();
            self.offset_ms = offset_ms;
        }
        has_jumped
    }

    fn read(&mut self, wall: Timestamp, uptime: Duration) -> Timestamp {
        self.wall = wall;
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

fn offset_ms(wall: Timestamp, uptime: Duration) -> i128 {
    i128::from(wall.0) - uptime.as_millis() as i128
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::simulated_system::SimulatedSystem;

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
    fn reports_a_jump_that_was_taken_back() {
        let mut clock = Clock::new(&SimulatedSystem::new([0; 32], Timestamp(10_000)).into());
        clock.read(Timestamp(90_000), Duration::from_millis(1));
        clock.read(Timestamp(10_002), Duration::from_millis(2));
        assert!(clock.take_jump());
        assert!(!clock.take_jump());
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
