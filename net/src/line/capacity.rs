//! The measured speed of a line, and the length of the requests that pass it.

use std::time::Duration;

use gossipstore_core::{mailbox::PART_BYTES_MAX, rate_meter::RateMeter, time::Timestamp};

/// The window before the first measurement: a chunk of a file, or five bundles of a pack.
const WINDOW_BYTES_FIRST: usize = 640 * 1024;

/// A measurement with tiny files must not close the window.
const WINDOW_BYTES_MIN: usize = 64 * 1024;

/// The slowest line on which a first attempt succeeds: 70 kbit/s.
const BYTES_PER_SECOND_MIN: usize = 9_000;

/// The longest round trip that the window covers. Beyond it, an interruption would repeat more than
/// two seconds of the line.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);

/// The length below which parts do not shrink. A proxy that refuses them has another reason.
const PART_BYTES_MIN: usize = 16 * 1024;

/// Parts that have shrunk double after this time, because their failure may have had another cause.
const PART_GROWTH_INTERVAL: Duration = Duration::from_mins(10);

/// How long a relay has to begin its answer, at first and after several timeouts in a row.
const ANSWER_TIMEOUT_MIN: Duration = Duration::from_secs(8);
pub(super) const ANSWER_TIMEOUT_MAX: Duration = Duration::from_mins(2);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Direction {
    Up,
    Down,
}

/// The arrays have an entry for each [`Direction`]. Times are uptimes.
#[derive(Default)]
pub(super) struct Capacity {
    meters: [RateMeter; 2],
    /// The time of the last request that had the line for itself, or of a faster one since.
    round_trip: Option<Duration>,
    /// The length to which parts have last shrunk, and when.
    shrunk: [Option<(usize, Duration)>; 2],
    /// How often the timeout is doubled. Each timeout adds one, and each quick answer subtracts
    /// one.
    timeouts: u32,
}

impl Capacity {
    /// Returns how many bytes may be under way. That fills the line, and delays a short request by
    /// at most a second.
    pub(super) fn window(&self, direction: Direction) -> usize {
        match self.measured_window(direction) {
            0 => WINDOW_BYTES_FIRST,
            window => window.max(WINDOW_BYTES_MIN),
        }
    }

    pub(super) fn measured_window(&self, direction: Direction) -> usize {
        // An interruption repeats the window, so it is no larger than the round trip asks for.
        let round_trip = self.round_trip().as_millis() as usize;
        let milliseconds = (750 + round_trip).min(1_000) + round_trip;
        (self.bytes_per_second(direction) / 1_000).saturating_mul(milliseconds)
    }

    pub(super) fn round_trip(&self) -> Duration {
        self.round_trip.unwrap_or_default().min(ROUND_TRIP_MAX)
    }

    /// Returns the time in which so many bytes pass, even if the line has become four times slower.
    pub(super) fn time_for(&self, direction: Direction, bytes: usize) -> Duration {
        time_at(bytes, (self.bytes_per_second(direction) / 4).max(BYTES_PER_SECOND_MIN))
    }

    pub(super) fn answer_timeout(&self) -> Duration {
        (ANSWER_TIMEOUT_MIN * (1 << self.timeouts)).min(ANSWER_TIMEOUT_MAX)
    }

    pub(super) fn part_bytes(&self, direction: Direction, now: Duration) -> usize {
        let grown = self.shrunk[direction as usize].map_or(PART_BYTES_MAX, |(bytes, at)| {
            bytes << (now.saturating_sub(at).as_secs() / PART_GROWTH_INTERVAL.as_secs()).min(8)
        });
        match direction {
            // With its header, an upload stays within 1 MiB, the default limit of nginx.
            Direction::Up => grown.min(PART_BYTES_MAX - 16 * 1024),
            Direction::Down => grown.min(PART_BYTES_MAX),
        }
    }

    pub(super) fn shrink_below(&mut self, direction: Direction, bytes: usize, now: Duration) -> bool {
        let half = bytes.div_ceil(2).min(self.part_bytes(direction, now));
        if bytes > PART_BYTES_MIN {
            self.shrunk[direction as usize] = Some((half.max(PART_BYTES_MIN), now));
        }
        bytes > PART_BYTES_MIN
    }

    /// Handles an answer. `moved` is the direction and the bytes of a long request. `was_idle`
    /// means that none was under way when this one was sent.
    pub(super) fn on_answered(
        &mut self,
        moved: Option<(Direction, usize)>,
        was_idle: bool,
        sent_at: Duration,
        now: Duration,
    ) {
        let elapsed = now.saturating_sub(sent_at);
        let earlier = self.round_trip.filter(|_| !was_idle);
        self.round_trip = Some(earlier.map_or(elapsed, |earlier| earlier.min(elapsed)));
        if elapsed < ANSWER_TIMEOUT_MIN {
            self.timeouts = self.timeouts.saturating_sub(1);
        }
        if let Some((direction, bytes)) = moved {
            // No request takes less than a millisecond, whatever a coarse clock says.
            let [sent_at, now] = [sent_at, now].map(|time| time.as_millis() as u64);
            self.meters[direction as usize].add(bytes as u64, Timestamp(sent_at), Timestamp(now + 1));
        }
    }

    /// Handles a request that has had `answer_timeout`, and no answer. The line may be much slower
    /// now.
    pub(super) fn on_timed_out(&mut self, answer_timeout: Duration) {
        // Requests that fail together count once.
        if answer_timeout == self.answer_timeout() && answer_timeout < ANSWER_TIMEOUT_MAX {
            self.timeouts += 1;
        }
        self.meters = Default::default();
        self.round_trip = None;
    }

    fn bytes_per_second(&self, direction: Direction) -> usize {
        self.meters[direction as usize].window(0..=1 << 28) as usize
    }
}

/// Returns the time for so many bytes on the slowest line, which four requests share.
pub(super) fn longest_time_for(bytes: usize) -> Duration {
    time_at(bytes, BYTES_PER_SECOND_MIN / 4)
}

fn time_at(bytes: usize, bytes_per_second: usize) -> Duration {
    Duration::from_millis(1_000 * bytes as u64 / bytes_per_second as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_timeout_doubles_with_each_one_and_shrinks_with_quick_answers() {
        let mut capacity = Capacity::default();
        let timeouts = [(); 6].map(|()| {
            let timeout = capacity.answer_timeout();
            (0..3).for_each(|_| capacity.on_timed_out(timeout));
            timeout.as_secs()
        });
        assert_eq!(timeouts, [8, 16, 32, 64, 120, 120]);
        (0..4).for_each(|_| capacity.on_answered(None, true, Duration::ZERO, Duration::ZERO));
        assert_eq!(capacity.answer_timeout(), ANSWER_TIMEOUT_MIN);
    }

    #[test]
    fn parts_halve_at_a_failure_and_grow_back_slowly() {
        let mut capacity = Capacity::default();
        assert!(capacity.shrink_below(Direction::Up, 200_000, Duration::ZERO));
        let after = |intervals| capacity.part_bytes(Direction::Up, PART_GROWTH_INTERVAL * intervals);
        assert_eq!([0, 1, 1_000].map(after), [100_000, 200_000, 1_032_192]);
        assert!(!capacity.shrink_below(Direction::Up, PART_BYTES_MIN, Duration::ZERO));
    }
}
