//! The speed of a download, and the window that follows from it.

use core::ops::RangeInclusive;

use crate::time::Timestamp;

/// A window holds the bytes of so many milliseconds. That covers a round trip and the disk, and
/// leaves a margin to the two seconds that an interruption may repeat.
const WINDOW_MS: u64 = 1_000;

/// Beyond this time, earlier measurements lose half their weight. So the rate follows a line that
/// changes.
const MEMORY_MS: u64 = 4_000;

/// The shortest round that can replace the average. A line lets shorter bursts pass faster.
const ROUND_MS_MIN: u64 = 300;

/// Divides the bytes that have arrived by the time in which they were awaited. That time includes
/// round trips, so the result is below the speed of the line.
///
/// At the start, the window limits the rate. So a *round* that was faster than the average replaces
/// that, and the window multiplies with each round trip, as in TCP's slow start.
#[derive(Clone, Copy, Debug, Default)]
pub struct RateMeter {
    average: Rate,
    /// It ends with the answer to a request that was sent during it.
    round: Rate,
    round_began_at: Timestamp,
    /// When bytes last arrived.
    updated_at: Timestamp,
}

#[derive(Clone, Copy, Debug, Default)]
struct Rate {
    bytes: u64,
    elapsed_ms: u64,
}

impl RateMeter {
    /// Counts bytes that have arrived now. Time in which several requests overlap counts once.
    pub fn add(&mut self, bytes: u64, requested_at: Timestamp, now: Timestamp) {
        for rate in [&mut self.average, &mut self.round] {
            rate.bytes += bytes;
            rate.elapsed_ms += now.0.saturating_sub(requested_at.max(self.updated_at).0);
        }
        self.updated_at = now;
        if requested_at >= self.round_began_at && self.round.elapsed_ms >= ROUND_MS_MIN {
            let round = core::mem::take(&mut self.round);
            self.round_began_at = now;
            if round.window() > self.average.window() {
                self.average = round;
            }
        }
        while self.average.elapsed_ms > MEMORY_MS {
            self.average.bytes /= 2;
            self.average.elapsed_ms /= 2;
        }
    }

    /// Returns how many bytes may be requested and not stored yet, within `bounds`.
    pub fn window(&self, bounds: RangeInclusive<u64>) -> u64 {
        self.average.window().min(*bounds.end()).max(*bounds.start())
    }
}

impl Rate {
    fn window(self) -> u64 {
        let bytes = self.bytes.saturating_mul(WINDOW_MS).checked_div(self.elapsed_ms);
        bytes.unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_window_is_a_second_of_the_line_and_ignores_pauses() {
        let mut meter = RateMeter::default();
        assert_eq!(meter.window(10..=9_000), 10);
        meter.add(500, Timestamp(0), Timestamp(100));
        meter.add(500, Timestamp(0), Timestamp(200));
        meter.add(500, Timestamp(60_000), Timestamp(60_100));
        assert_eq!(meter.window(10..=9_000), 5_000);
        assert_eq!(meter.window(10..=4_000), 4_000);
    }

    #[test]
    fn the_window_doubles_with_each_round_trip_of_half_a_second() {
        let mut meter = RateMeter::default();
        let windows = [0, 500, 1_000, 1_500].map(|ms| {
            meter.add(meter.window(1_000..=u64::MAX), Timestamp(ms), Timestamp(ms + 500));
            meter.window(0..=u64::MAX)
        });
        assert_eq!(windows, [2_000, 4_000, 8_000, 16_000]);
    }

    #[test]
    fn the_window_shrinks_with_the_line() {
        let mut meter = RateMeter::default();
        meter.add(1_000_000, Timestamp(0), Timestamp(1_000));
        (2..40).for_each(|second| meter.add(100, Timestamp(0), Timestamp(1_000 * second)));
        assert!(meter.window(0..=u64::MAX) < 110);
    }
}
