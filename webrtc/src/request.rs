//! The messages between the transport and its behaviour.

use futures::channel::{mpsc, oneshot};
use libp2p_core::Multiaddr;
use libp2p_identity::PeerId;
use libp2p_swarm::Stream;

use crate::{address::Destination, error::Error};

/// Maximum number of requests that wait for the behaviour. Further dials wait until there is room.
pub(crate) const REQUESTS_MAX: usize = 16;

/// Maximum number of events that wait for the transport. The swarm polls both in the same step, so
/// few are needed.
pub(crate) const LISTENER_EVENTS_MAX: usize = 16;

/// A message from the transport to the behaviour.
#[derive(Debug)]
pub(crate) enum Request {
    Dial(DialRequest),
    /// Report circuit addresses and incoming signalling streams, until the receiver is dropped.
    Listen(mpsc::Sender<ListenerEvent>),
}

/// A request to open a signalling stream to a peer.
#[derive(Debug)]
pub(crate) struct DialRequest {
    pub(crate) to: Destination,
    pub(crate) reply: StreamSender,
}

/// The sender for the signalling stream or an error. It is dropped unused if the circuit closes.
pub(crate) type StreamSender = oneshot::Sender<Result<Stream, Error>>;

/// A message from the behaviour to the transport.
#[derive(Debug)]
pub(crate) enum ListenerEvent {
    /// The local peer can be dialled at this address.
    NewAddress(Multiaddr),
    /// The local peer cannot be dialled at this address any longer.
    AddressExpired(Multiaddr),
    /// Another peer has opened a signalling stream.
    Incoming { from: PeerId, stream: Stream },
}
