//! The time of the relays, as an offset to the own wall clock.

use std::time::Duration;

use gossipstore_core::time::Timestamp;

use crate::transport::address::RELAYS_MAX;

/// A relay reports whole seconds, and its answer takes time. A smaller difference is no difference.
const TOLERANCE_MS: u64 = 5_000;

/// By how much a reading of a relay's clock may be late.
const READING_LAG_MAX: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(crate) struct RelayClock {
    /// One for each relay, the most recent last.
    readings: Vec<Reading>,
    /// The last [`Offset::earliest_ms`].
    ahead_ms: Option<i64>,
    /// Its value before the wall clock jumped ahead, if that was after the last reading. Either
    /// somebody has set the clock, or the machine has slept and its uptime has stopped. So the
    /// readings only show the earliest time that a relay can have, and this offset the latest.
    ahead_before_jump_ms: Option<i64>,
}

/// By how many milliseconds the relay whose clock is nearest to the wall clock is ahead of it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Offset {
    /// The replica deletes by the earliest time that the relay can have.
    pub(crate) earliest_ms: i64,
    /// Invitations need the likely time, which is the possible one nearest to the wall clock.
    pub(crate) likely_ms: i64,
}

/// The last reading of a relay's clock.
#[derive(Debug)]
struct Reading {
    /// The address or the URL at which it was read.
    source: String,
    time: Timestamp,
    /// The own uptime at that moment.
    read_at: Duration,
}

impl RelayClock {
    /// Takes the present `time` of a relay. Returns the offset if that has changed.
    pub(crate) fn on_reading(
        &mut self,
        source: &str,
        time: Timestamp,
        wall: Timestamp,
        uptime: Duration,
    ) -> Option<Offset> {
        if self.ahead_before_jump_ms.is_some() {
            *self = Self::default();
        }
        // A reading is late by its way here, and that of a mailbox also lacks the milliseconds. So
        // an earlier one that is only a little ahead is the better one.
        let is_better =
            |known: &Reading| known.source == source && (time..time + READING_LAG_MAX).contains(&known.at(uptime));
        if self.readings.iter().any(is_better) {
            return None;
        }
        self.readings.retain(|known| known.source != source);
        if self.readings.len() == RELAYS_MAX {
            self.readings.remove(0);
        }
        self.readings.push(Reading {
            source: source.into(),
            time,
            read_at: uptime,
        });
        self.update(false, wall, uptime)
    }

    /// Handles a jump of the wall clock. Returns the offset if that has changed.
    pub(crate) fn on_jump(&mut self, wall: Timestamp, uptime: Duration) -> Option<Offset> {
        self.update(true, wall, uptime)
    }

    /// Returns whether a relay has told its time since the opening, and since the last sleep.
    pub(crate) fn is_known(&self) -> bool {
        self.ahead_ms.is_some() && self.ahead_before_jump_ms.is_none()
    }

    fn update(&mut self, has_jumped: bool, wall: Timestamp, uptime: Duration) -> Option<Offset> {
        let ahead = |reading: &Reading| reading.at(uptime).0.cast_signed().saturating_sub(wall.0.cast_signed());
        let nearest_ms = self.readings.iter().map(ahead).min_by_key(|ms| ms.unsigned_abs())?;
        let earliest_ms = if nearest_ms.unsigned_abs() <= TOLERANCE_MS {
            0
        } else {
            nearest_ms
        };
        if self
            .ahead_ms
            .is_some_and(|last| last.abs_diff(earliest_ms) <= TOLERANCE_MS)
        {
            return None;
        }
        let before = self.ahead_ms.replace(earliest_ms);
        let before = before.filter(|before| has_jumped && *before > earliest_ms);
        self.ahead_before_jump_ms = self.ahead_before_jump_ms.or(before);
        let likely_ms = self
            .ahead_before_jump_ms
            .map_or(earliest_ms, |most| earliest_ms.max(most.min(0)));
        Some(Offset { earliest_ms, likely_ms })
    }
}

impl Reading {
    /// Returns the relay's time at a later uptime.
    fn at(&self, uptime: Duration) -> Timestamp {
        self.time + uptime.saturating_sub(self.read_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WALL: Timestamp = Timestamp(1_000_000_000);
    const HOUR_MS: i64 = 3_600_000;

    fn shifted(ms: i64) -> Timestamp {
        Timestamp(WALL.0.strict_add_signed(ms))
    }

    fn offset(earliest_ms: i64, likely_ms: i64) -> Option<Offset> {
        Some(Offset { earliest_ms, likely_ms })
    }

    fn read(clock: &mut RelayClock, source: &str, ahead_ms: i64) -> Option<Offset> {
        clock.on_reading(source, shifted(ahead_ms), WALL, Duration::ZERO)
    }

    #[test]
    fn ignores_differences_within_the_tolerance() {
        let mut clock = RelayClock::default();
        assert!(!clock.is_known());
        assert_eq!(read(&mut clock, "a", 5_000), offset(0, 0));
        assert!(clock.is_known());
        assert_eq!(read(&mut clock, "a", 60_000), offset(60_000, 60_000));
        assert_eq!(read(&mut clock, "a", 65_000), None);
    }

    #[test]
    fn follows_the_relay_that_is_nearest_to_the_wall_clock() {
        let mut clock = RelayClock::default();
        assert_eq!(read(&mut clock, "a", HOUR_MS), offset(HOUR_MS, HOUR_MS));
        assert_eq!(read(&mut clock, "b", -60_000), offset(-60_000, -60_000));
        assert_eq!(read(&mut clock, "c", 2 * HOUR_MS), None);
    }

    #[test]
    fn keeps_an_earlier_reading_that_is_a_little_ahead() {
        let mut clock = RelayClock::default();
        assert_eq!(read(&mut clock, "a", -4_500), offset(0, 0));
        assert_eq!(read(&mut clock, "a", -6_000), None);
        assert_eq!(read(&mut clock, "a", -7_000), offset(-7_000, -7_000));
    }

    #[test]
    fn doubts_its_readings_after_a_jump_ahead_until_the_next_one() {
        let mut clock = RelayClock::default();
        read(&mut clock, "a", 0);
        let woken = shifted(HOUR_MS);
        assert_eq!(clock.on_jump(woken, Duration::ZERO), offset(-HOUR_MS, 0));
        assert!(!clock.is_known());
        assert_eq!(clock.on_reading("b", woken, woken, Duration::ZERO), offset(0, 0));
        assert!(clock.is_known());
    }

    #[test]
    fn trusts_its_readings_after_a_jump_back() {
        let mut clock = RelayClock::default();
        read(&mut clock, "a", 0);
        assert_eq!(
            clock.on_jump(shifted(-HOUR_MS), Duration::ZERO),
            offset(HOUR_MS, HOUR_MS)
        );
        assert!(clock.is_known());
    }
}
