//! One connection of a link.

use std::time::Duration;

use libp2p::{PeerId, swarm::ConnectionId};
use web_time::Instant;

use crate::{link::window::Window, status::PeerPath};

#[derive(Debug)]
pub(super) struct Connection {
    pub(super) id: ConnectionId,
    /// The relay, if the connection is a circuit.
    pub(super) relay: Option<PeerId>,
    pub(super) is_outbound: bool,
    /// Whether the id of the other end's link has arrived.
    pub(super) is_open: bool,
    /// Whether the answer to a ping is overdue.
    pub(super) is_unresponsive: bool,
    /// The shortest round trip of a ping.
    pub(super) rtt: Option<Duration>,
    pub(super) window: Window,
    /// The number of frames that its handler has not sent yet.
    pub(super) queued_frames: usize,
    /// The number of the next frame in each direction.
    pub(super) next_out: u64,
    pub(super) next_in: u64,
    /// The weight of the frames that arrived since the last acknowledgement.
    pub(super) unacknowledged: u64,
    /// When it last carried data.
    pub(super) used_at: Instant,
}

impl Connection {
    pub(super) fn new(id: ConnectionId, relay: Option<PeerId>, is_outbound: bool, now: Instant) -> Self {
        Self {
            id,
            relay,
            is_outbound,
            is_open: false,
            is_unresponsive: false,
            rtt: None,
            window: Window::new(path_through(relay)),
            queued_frames: 0,
            next_out: 0,
            next_in: 0,
            unacknowledged: 0,
            used_at: now,
        }
    }

    pub(super) fn path(&self) -> PeerPath {
        path_through(self.relay)
    }
}

/// Returns the path through a relay, or without one.
fn path_through(relay: Option<PeerId>) -> PeerPath {
    relay.map_or(PeerPath::Direct, |_| PeerPath::Relayed)
}
