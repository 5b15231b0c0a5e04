//! The relay's limits: counts, sizes, durations and rates beyond which it refuses, closes or
//! throttles.

use std::time::Duration;

use libp2p::connection_limits::ConnectionLimits;

use crate::token_bucket::Rate;

const KIB: u64 = 1024;
const MIB: u64 = 1024 * KIB;

/// The limits that the operator of a relay can set.
///
/// A circuit carries data for as long as its members have no direct path; behind some firewalls
/// they never get one. Most circuits carry only a handshake and a first exchange, and the members
/// continue over a direct connection.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Maximum number of reservations, that is, members that can be reached through the relay at
    /// the same time. Each needs a connection of about 100 KiB.
    pub reservations: usize,
    /// Maximum number of circuits at the same time. A member stays connected to up to twelve
    /// others, and each circuit has two ends: that makes six circuits per reservation, plus some
    /// reserve. Each circuit needs 16 KiB of memory, and up to 512 KiB more while its members do
    /// not read. The circuits of one member share another 2 MiB for large transfers.
    pub circuits: usize,
    /// Maximum number of circuits of one member, including those that others open to it. A device
    /// has at most 128 links for all its stores.
    pub circuits_per_peer: usize,
    /// Maximum number of connections from one IPv4 address or one IPv6 /64 network at the same
    /// time. The relay's own machine is not limited. The number is high because a school or an
    /// office may share one address. All other limits per address are derived from it.
    pub connections_per_address: usize,
    /// Maximum duration of a circuit. When it ends, its members open a new one.
    pub circuit_duration: Duration,
    /// Maximum number of bytes in one circuit, both directions together.
    pub circuit_bytes: u64,
    /// Rate limit for each end of a circuit, in bytes per second, after a burst of
    /// [`BURST_SECONDS`].
    pub circuit_bytes_per_second: u64,
    /// Rate limit for everything that one address sends through its circuits, in bytes per second,
    /// after the same burst. Its downloads from mailboxes have the same limit.
    pub address_bytes_per_second: u64,
    /// Interval of pings. A member that disappears without closing its connection keeps its
    /// reservation until two pings in a row are unanswered, or until it reserves on a new
    /// connection. The command has no option for it.
    pub ping_interval: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            reservations: 1_024,
            circuits: 8_192,
            circuits_per_peer: 128,
            connections_per_address: 256,
            circuit_duration: Duration::from_hours(2),
            circuit_bytes: 1024 * MIB,
            circuit_bytes_per_second: MIB,
            address_bytes_per_second: 8 * MIB,
            // A member pings after 15 seconds without a ping, and need not as long as these come.
            ping_interval: Duration::from_secs(14),
        }
    }
}

/// Size of the burst that is not throttled, in seconds' worth of the rate. Most stores synchronise
/// at full speed within it.
const BURST_SECONDS: u64 = 32;

/// Lifetime of a reservation. Members renew it automatically.
pub(crate) const RESERVATION_DURATION: Duration = Duration::from_hours(1);

/// Rate limit for the reservation and circuit requests of one address. Many members may share an
/// address (a school, an office), and they all reconnect at once after a restart of the relay.
pub(crate) const REQUEST_RATE_PER_ADDRESS: Rate = Rate {
    burst: 4_096,
    per_second: 20,
};

/// Rate limit for the reservation and circuit requests of one member. A circuit for each of its
/// links at once is normal; an endless series of new ones is not.
pub(crate) const REQUEST_RATE_PER_PEER: Rate = Rate {
    burst: 256,
    per_second: 1,
};

/// Rate limit for the reservation and circuit requests of one connection. The connection's own task
/// resets the streams of further requests, so that they do not load the event loop that serves all
/// members.
pub(crate) const REQUEST_RATE_PER_CONNECTION: Rate = Rate {
    burst: 2 * REQUEST_RATE_PER_PEER.burst,
    per_second: 4 * REQUEST_RATE_PER_PEER.per_second,
};

/// Shortest and longest lifetime of a registration, in seconds. A request without a lifetime gets
/// the longest. Short lifetimes are welcome: they make the relay forget members that are still
/// connected but no longer useful to others. Members ask for five minutes, or up to 50 if they have
/// many stores.
pub(crate) const REGISTRATION_SECONDS_MIN: u64 = 60;
pub(crate) const REGISTRATION_SECONDS_MAX: u64 = 60 * 60;

/// Maximum number of namespaces under which one member is registered: those of two days, for up to
/// 256 open stores.
pub(crate) const REGISTRATIONS_PER_PEER: usize = 512;

/// How many registrations there is room for, per member: 32 stores at the turn of a day.
const REGISTRATIONS_PER_RESERVATION: usize = 64;

/// Maximum size of a member's signed peer record, in bytes. It has about 200 bytes for keys and
/// signature. Other libp2p clients add about 100 for each address.
pub(crate) const RECORD_BYTES_MAX: usize = 1024;

/// Maximum number of registration and discovery requests of one member per minute. When it
/// connects, it registers and searches under each of its namespaces. That may happen twice.
pub(crate) const REQUESTS_PER_MINUTE: u32 = 4 * REGISTRATIONS_PER_PEER as u32;

/// Maximum number of concurrent rendezvous requests on one connection. Members send half as many.
/// Each request needs up to 8 KiB until it is read, and [`DISCOVERED_BYTES_MAX`] until its response
/// is read.
pub(crate) const CONCURRENT_REQUESTS_MAX: usize = 32;

/// Maximum number of members in one discovery response. Members ask for as many, and connect to far
/// fewer. To get the rest, a member asks again with the cookie.
pub(crate) const DISCOVERED_MAX: usize = 256;

/// Maximum size of one discovery response, in bytes. An entry takes about 400 bytes, so that more
/// than 150 fit. A member that does not read its response occupies at most this much memory;
/// libp2p's client would accept 1 MiB.
pub(crate) const DISCOVERED_BYTES_MAX: usize = 64 * 1024;

/// Maximum number of connections whose handshakes are in progress, in total and per address. More
/// at the same time indicate a flood.
pub(crate) const HANDSHAKES_MAX: usize = 512;
pub(crate) const HANDSHAKES_PER_ADDRESS: usize = 128;

/// Open files other than connections: standard streams, listening sockets and those of the runtime.
const OTHER_FILES: usize = 64;

/// Maximum number of connections of one member: one in use, and some that are closing.
const CONNECTIONS_PER_PEER: u32 = 4;

impl Limits {
    /// Returns the rate limit for the bytes that one end of a circuit sends.
    pub(crate) fn circuit_rate(&self) -> Rate {
        rate(self.circuit_bytes_per_second)
    }

    /// Returns the rate limit for the bytes that all circuit ends of one address send.
    pub(crate) fn address_rate(&self) -> Rate {
        rate(self.address_bytes_per_second)
    }

    /// Returns the maximum number of circuits that one address opens: four for each of its members,
    /// many of whom reach each other directly.
    pub(crate) fn circuits_per_address(&self) -> usize {
        self.connections_per_address.saturating_mul(4)
    }

    /// Returns the maximum number of registrations at the same time.
    pub(crate) fn registrations(&self) -> usize {
        self.reservations.saturating_mul(REGISTRATIONS_PER_RESERVATION)
    }

    /// Returns the maximum number of registrations of one address.
    pub(crate) fn registrations_per_address(&self) -> usize {
        self.connections_per_address
            .saturating_mul(REGISTRATIONS_PER_RESERVATION)
    }

    /// Returns the maximum number of connections at the same time: twice the reservations, because
    /// clients that only dial others need no reservation.
    pub(crate) fn connections(&self) -> usize {
        self.reservations.saturating_mul(2).max(CONNECTIONS_PER_PEER as usize)
    }

    /// Returns the number of files that the process needs to open at most. Each connection is one
    /// file. There are as many connections for HTTP requests as for members, and each may read a
    /// pack from a file.
    pub fn files(&self) -> usize {
        self.connections()
            .saturating_mul(3)
            .saturating_add(HANDSHAKES_MAX + OTHER_FILES)
    }

    /// Returns the limit of connections per member, for libp2p to enforce. `Connections` enforces
    /// [`Self::connections`] and the limit per address.
    pub(crate) fn connections_per_peer() -> ConnectionLimits {
        ConnectionLimits::default().with_max_established_per_peer(Some(CONNECTIONS_PER_PEER))
    }
}

fn rate(per_second: u64) -> Rate {
    Rate {
        burst: per_second.saturating_mul(BURST_SECONDS),
        per_second,
    }
}
