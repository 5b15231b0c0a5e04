//! Timestamps from the driver's clock, and the hybrid logical clock that is built on them.
//!
//! Core never reads a clock. The driver passes [`Timestamp`]s in.

use core::time::Duration;

/// Milliseconds since the Unix epoch, by the driver's clock.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Timestamp(pub u64);

impl core::ops::Add<Duration> for Timestamp {
    type Output = Self;

    fn add(self, after: Duration) -> Self {
        Self(
            self.0
                .saturating_add(u64::try_from(after.as_millis()).unwrap_or(u64::MAX)),
        )
    }
}

/// A timestamp of a hybrid logical clock (Kulkarni et al., 2014): 48 bits of milliseconds, then a
/// 16-bit counter. It orders siblings and never decides which value survives.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Hlc(pub u64);

impl Hlc {
    /// Returns the wall-clock part, in milliseconds.
    pub const fn timestamp(self) -> Timestamp {
        Timestamp(self.0 >> 16)
    }

    /// Returns the first timestamp of a millisecond. Times beyond 48 bits of milliseconds (the year
    /// 10889) are clamped to the maximum.
    pub const fn at(now: Timestamp) -> Self {
        let max = (1 << 48) - 1;
        Self(if now.0 > max { max << 16 } else { now.0 << 16 })
    }
}

/// How far a remote timestamp may push this replica's clock ahead of the local time. A transaction
/// whose timestamp is further ahead is still stored, because replicas that rejected it by their
/// local time would diverge. The clock just does not follow it.
pub const DRIFT_MAX: Duration = Duration::from_mins(5);

/// The hybrid logical clock of one replica. Its timestamps strictly increase, and they exceed every
/// observed timestamp that is not more than [`DRIFT_MAX`] ahead of the local time.
#[derive(Clone, Debug, Default)]
pub struct Clock {
    last: Hlc,
}

impl Clock {
    /// Returns the timestamp for a new local transaction. The clock stays as it is, because the
    /// transaction may turn out empty.
    pub fn peek(&self, now: Timestamp) -> Hlc {
        // When the 16-bit counter overflows, it carries into the milliseconds. The order stays
        // right.
        Hlc::at(now).max(Hlc(self.last.0.saturating_add(1)))
    }

    /// Notes that a transaction has taken the result of [`Self::peek`].
    pub fn advance(&mut self, hlc: Hlc) {
        self.last = self.last.max(hlc);
    }

    /// Takes a remote timestamp into account, so that the next local one is later.
    pub fn observe(&mut self, remote: Hlc, now: Timestamp) {
        if remote.timestamp() <= now + DRIFT_MAX {
            self.last = self.last.max(remote);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tick(clock: &mut Clock, now: Timestamp) -> Hlc {
        let hlc = clock.peek(now);
        clock.advance(hlc);
        hlc
    }

    #[test]
    fn timestamps_increase_when_the_clock_stops_or_runs_backwards() {
        let mut clock = Clock::default();
        let first = tick(&mut clock, Timestamp(1_000));
        let second = tick(&mut clock, Timestamp(1_000));
        let third = tick(&mut clock, Timestamp(10));
        assert!(first < second && second < third);
        assert_eq!(first, Hlc::at(Timestamp(1_000)));
    }

    #[test]
    fn follows_remote_timestamps_up_to_five_minutes_ahead() {
        let mut clock = Clock::default();
        let now = Timestamp(1_000_000);
        clock.observe(Hlc::at(now + DRIFT_MAX), now);
        assert!(tick(&mut clock, now) > Hlc::at(now + DRIFT_MAX));

        let mut clock = Clock::default();
        clock.observe(Hlc::at(now + DRIFT_MAX + Duration::from_millis(1)), now);
        assert_eq!(tick(&mut clock, now), Hlc::at(now));
    }

    #[test]
    fn clamps_times_beyond_48_bits() {
        assert_eq!(Hlc::at(Timestamp(u64::MAX)).timestamp(), Timestamp((1 << 48) - 1));
    }
}
