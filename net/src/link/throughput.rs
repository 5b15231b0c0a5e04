//! Measures large transfers to a member, and tells which path is faster for them.
//!
//! WebRTC slows down at each lost packet: at 1 % loss and 100 ms it carries 0.14 MB a second, and a
//! circuit more than ten times as much. Within one home it is the other way round.

use std::time::Duration;

use web_time::Instant;

use crate::{link::window, status::PeerPath};

/// The length of one measurement. Long enough for windows to open.
const SAMPLE_DURATION: Duration = Duration::from_secs(2);

/// The longest pause within a transfer.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// How long a measurement is valid. Then the path gets another try.
const SAMPLE_TTL: Duration = Duration::from_mins(1);

/// The assumed rate of a circuit that was not measured, in bytes per second.
const ASSUMED_CIRCUIT_RATE: u64 = 4_000_000;

#[derive(Debug, Default)]
pub(super) struct Throughput {
    /// The last rate of each path in bytes per second, and its time.
    direct: Option<(u64, Instant)>,
    circuit: Option<(u64, Instant)>,
    /// The path of the measurement in progress, its bytes and its length so far.
    path: Option<PeerPath>,
    bytes: u64,
    busy_for: Duration,
    /// Whether enough is unacknowledged for the path to be the limit, and when that last was so.
    is_busy: bool,
    busy_at: Option<Instant>,
}

impl Throughput {
    /// Counts bytes that were acknowledged over a path.
    pub(super) fn on_ack(&mut self, path: PeerPath, bytes: u64) {
        if self.is_busy && self.path == Some(path) {
            self.bytes += bytes;
        }
    }

    /// Records that `unacknowledged` bytes wait for `path` from now on.
    pub(super) fn update(&mut self, path: PeerPath, unacknowledged: u64, now: Instant) {
        if self.path.replace(path) != Some(path) || !self.is_transferring(now) {
            (self.bytes, self.busy_for) = (0, Duration::ZERO);
        } else if let Some(since) = self.busy_at.filter(|_| self.is_busy) {
            self.busy_for += now - since;
        }
        if self.busy_for >= SAMPLE_DURATION {
            let rate = if path == PeerPath::Relayed {
                &mut self.circuit
            } else {
                &mut self.direct
            };
            *rate = Some((per_second(self.bytes, self.busy_for), now));
            (self.bytes, self.busy_for) = (0, Duration::ZERO);
        }
        let was_busy = std::mem::replace(&mut self.is_busy, unacknowledged >= window::BYTES_MIN);
        if was_busy || self.is_busy {
            self.busy_at = Some(now);
        }
    }

    /// Returns whether a transfer is in progress for which a circuit is faster. `rtt` is the round
    /// trip of the direct connection.
    pub(super) fn prefers_circuit(&self, rtt: Option<Duration>, now: Instant) -> bool {
        let valid = |(rate, at): (u64, Instant)| (now - at < SAMPLE_TTL).then_some(rate);
        let direct = match self.direct.and_then(valid) {
            Some(rate) => rate,
            // A transfer leaves its circuit only for a path that can be faster.
            None if self.path == Some(PeerPath::Relayed) => {
                rtt.map_or(0, |rtt| per_second(window::bytes_max(PeerPath::Direct), rtt))
            }
            None => return false,
        };
        // Somebody pays for the relay's traffic, so it has to be faster by a quarter.
        self.is_transferring(now) && self.circuit.and_then(valid).unwrap_or(ASSUMED_CIRCUIT_RATE) > direct + direct / 4
    }

    fn is_transferring(&self, now: Instant) -> bool {
        self.is_busy || self.busy_at.is_some_and(|at| now - at < PAUSE_MAX)
    }
}

fn per_second(bytes: u64, time: Duration) -> u64 {
    bytes * 1_000 / (time.as_millis() as u64).max(1)
}
