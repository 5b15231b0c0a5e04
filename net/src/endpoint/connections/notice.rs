//! The events that the connections report to drivers.

use libp2p::PeerId;

use crate::{
    discovery::requests::{Discovered, Refusal},
    link::{
        channels::{ChannelEvent, StoreKey},
        error::LinkError,
        multipath::Route,
    },
};

#[derive(Debug)]
pub(in crate::endpoint) enum Notice {
    Store(StoreKey, StoreEvent),
    All(SharedEvent),
}

/// An event for one store. Each has the member or relay that has caused it.
#[derive(Debug)]
pub(in crate::endpoint) enum StoreEvent {
    /// A frame, and its length on the link.
    Frame(PeerId, Vec<u8>, usize),
    Gossip(PeerId, Vec<u8>),
    Channel(PeerId, ChannelEvent),
    /// The link has ended. The flag says whether the member has closed it.
    Lost(PeerId, bool),
    Registered(PeerId, Result<u64, Refusal>),
    Discovered(PeerId, Result<Discovered, Refusal>),
}

/// An event for all stores. Each driver checks whether it knows the relay or member.
#[derive(Debug)]
pub(in crate::endpoint) enum SharedEvent {
    /// The state of a relay or a path may have changed.
    StatusChanged,
    RelayReady(PeerId),
    RelayLost(PeerId),
    /// A link has got a connection, so channels can be opened on it.
    Linked(PeerId),
    /// The last connection or dial to a device has ended.
    Unreachable(PeerId),
    /// A link uses another connection.
    Rerouted(PeerId, Route),
    /// A device has made a reservation at this endpoint, or has lost it.
    ReservationChanged(PeerId),
    /// Reading from a device was paused.
    Throttled(PeerId),
    Failed(PeerId, LinkError),
    /// A connection was refused, because there are too many.
    Full,
}

impl SharedEvent {
    /// Returns the device that has misbehaved.
    pub(in crate::endpoint) fn peer(&self) -> Option<&PeerId> {
        match self {
            Self::Failed(peer, _) | Self::Throttled(peer) => Some(peer),
            _ => None,
        }
    }
}
