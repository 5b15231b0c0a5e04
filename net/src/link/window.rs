//! How many bytes of frames may be unacknowledged on a connection.
//!
//! A small window wastes a fast, long line. A large one fills the queues of a slow line, and gossip
//! and pings wait behind it. So the window grows while acknowledgements come promptly, and shrinks
//! when they are late. Source of the idea: LEDBAT, RFC 6817.

use std::time::Duration;

use crate::status::PeerPath;

/// The limit for WebRTC. A new channel between two instances of Chromium took 512 KiB without
/// losing a packet, and lost hundreds at 1 MiB.
const DIRECT_BYTES_MAX: u64 = 256 * 1024;

/// The limit for circuits, which run over TCP: 20 MB a second at a round trip of 200 ms.
const CIRCUIT_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// The longest frame, and twice the distance between acknowledgements.
pub(super) const BYTES_MIN: u64 = 64 * 1024;

/// How long frames may wait in queues. Longer than TCP takes to replace a lost packet.
const QUEUE_DELAY_MAX: Duration = Duration::from_millis(250);

/// Returns the largest window of a path, in bytes.
pub(super) fn bytes_max(path: PeerPath) -> u64 {
    if path == PeerPath::Relayed {
        CIRCUIT_BYTES_MAX
    } else {
        DIRECT_BYTES_MAX
    }
}

#[derive(Debug)]
pub(super) struct Window {
    pub(super) bytes: u64,
    bytes_max: u64,
}

impl Window {
    pub(super) fn new(path: PeerPath) -> Self {
        Self {
            bytes: DIRECT_BYTES_MAX,
            bytes_max: bytes_max(path),
        }
    }

    /// Handles the acknowledgement of `bytes` out of `in_flight`. It took `queue_delay` longer than
    /// the shortest round trip. The window doubles or halves at most once in a round trip.
    pub(super) fn on_ack(&mut self, bytes: u64, in_flight: u64, queue_delay: Duration) {
        if queue_delay > QUEUE_DELAY_MAX {
            self.bytes = self.bytes.saturating_sub(bytes / 2).max(BYTES_MIN);
        } else if 2 * in_flight >= self.bytes {
            self.bytes = (self.bytes + bytes).min(self.bytes_max);
        }
    }
}
