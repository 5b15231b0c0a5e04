//! One address of a relay, and the state of the connection to it.

use gossipstore_core::time::Timestamp;
use libp2p::{core::transport::ListenerId, swarm::ConnectionId};

use crate::transport::address::RelayAddress;

#[derive(Debug)]
pub(super) struct Relay {
    pub(super) address: RelayAddress,
    pub(super) state: State,
    pub(super) error: Option<String>,
    /// Whether `error` is the reason why the relay does not admit this device.
    pub(super) is_refused: bool,
    /// The number of consecutive failures.
    pub(super) failures: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum State {
    Waiting {
        until: Timestamp,
    },
    Dialling {
        dial: Option<ConnectionId>,
        until: Timestamp,
    },
    Reserving {
        listener: Option<ListenerId>,
        until: Timestamp,
    },
    Reserved {
        listener: ListenerId,
        since: Timestamp,
    },
}

impl Relay {
    pub(super) fn new(address: RelayAddress, now: Timestamp) -> Self {
        Self {
            address,
            state: State::Waiting { until: now },
            error: None,
            is_refused: false,
            failures: 0,
        }
    }

    pub(super) fn is_connected(&self) -> bool {
        matches!(self.state, State::Reserving { .. } | State::Reserved { .. })
    }
}
