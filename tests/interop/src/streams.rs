//! The behaviour for the tests' streams on direct connections: opens streams on request, and
//! forwards incoming ones, without a limit of their number.

use std::{
    collections::VecDeque,
    io,
    task::{Context, Poll},
};

use futures::{
    channel::{mpsc, oneshot},
    future::Either,
};
use libp2p::{
    Multiaddr, PeerId, Stream, StreamProtocol,
    core::{
        ConnectedPoint, Endpoint,
        transport::PortUse,
        upgrade::{ReadyUpgrade, SelectUpgrade},
    },
    multiaddr::Protocol,
    swarm::{
        ConnectionDenied, ConnectionHandler, ConnectionHandlerEvent, ConnectionId, FromSwarm, NetworkBehaviour,
        NotifyHandler, SubstreamProtocol, THandler, THandlerInEvent, THandlerOutEvent, ToSwarm,
        handler::{ConnectionEvent, DialUpgradeError, FullyNegotiatedInbound, FullyNegotiatedOutbound},
    },
};
use libp2p_webrtc_browser::is_circuit;

/// The protocol of echoed streams: the receiver reads to the end, sends the same data back and
/// closes the stream.
pub(crate) const ECHO: StreamProtocol = StreamProtocol::new("/interop/echo/1");

/// The protocol of the streams that a test controls.
pub(crate) const MANUAL: StreamProtocol = StreamProtocol::new("/interop/manual/1");

/// Returns whether this is a direct WebRTC connection.
pub(crate) fn is_direct(endpoint: &ConnectedPoint) -> bool {
    let address = match endpoint {
        ConnectedPoint::Dialer { address, .. } => address,
        ConnectedPoint::Listener { local_addr, .. } => local_addr,
    };
    address.iter().any(|part| part == Protocol::WebRTC) && !is_circuit(address)
}

/// A stream that the other side has opened.
pub(crate) struct Incoming {
    pub(crate) is_manual: bool,
    pub(crate) stream: Stream,
}

#[derive(Debug)]
pub(crate) struct OpenRequest {
    protocol: StreamProtocol,
    reply: oneshot::Sender<io::Result<Stream>>,
}

/// The behaviour, which tracks the direct connections.
pub(crate) struct Streams {
    direct: Vec<(PeerId, ConnectionId)>,
    incoming: mpsc::UnboundedSender<Incoming>,
    requests: VecDeque<(PeerId, ConnectionId, OpenRequest)>,
}

impl Streams {
    /// Returns the behaviour, and the receiver for streams that other peers open.
    pub(crate) fn new() -> (Self, mpsc::UnboundedReceiver<Incoming>) {
        let (incoming, receiver) = mpsc::unbounded();
        let behaviour = Self {
            direct: Vec::new(),
            incoming,
            requests: VecDeque::new(),
        };
        (behaviour, receiver)
    }

    /// Opens a stream on the direct connection to `peer`. If there is none, the returned receiver
    /// is cancelled at once.
    pub(crate) fn open(&mut self, peer: PeerId, protocol: StreamProtocol) -> oneshot::Receiver<io::Result<Stream>> {
        let (reply, receiver) = oneshot::channel();
        if let Some((_, connection)) = self.direct.iter().find(|(remote, _)| *remote == peer) {
            self.requests
                .push_back((peer, *connection, OpenRequest { protocol, reply }));
        }
        receiver
    }

    fn handler(&self) -> Handler {
        Handler {
            incoming: self.incoming.clone(),
            requests: VecDeque::new(),
        }
    }
}

impl NetworkBehaviour for Streams {
    type ConnectionHandler = Handler;
    type ToSwarm = !;

    fn handle_established_inbound_connection(
        &mut self,
        _: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        Ok(self.handler())
    }

    fn handle_established_outbound_connection(
        &mut self,
        _: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        Ok(self.handler())
    }

    fn on_swarm_event(&mut self, event: FromSwarm) {
        match event {
            FromSwarm::ConnectionEstablished(established) if is_direct(established.endpoint) => {
                self.direct.push((established.peer_id, established.connection_id));
            }
            FromSwarm::ConnectionClosed(closed) => self.direct.retain(|(_, id)| *id != closed.connection_id),
            _ => {}
        }
    }

    fn on_connection_handler_event(&mut self, _: PeerId, _: ConnectionId, event: THandlerOutEvent<Self>) {
        match event {}
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        // No waker is needed: the node polls the swarm after each command.
        match self.requests.pop_front() {
            Some((peer_id, connection, event)) => Poll::Ready(ToSwarm::NotifyHandler {
                peer_id,
                handler: NotifyHandler::One(connection),
                event,
            }),
            None => Poll::Pending,
        }
    }
}

/// The handler of a connection.
pub(crate) struct Handler {
    incoming: mpsc::UnboundedSender<Incoming>,
    requests: VecDeque<OpenRequest>,
}

type Inbound = SelectUpgrade<ReadyUpgrade<StreamProtocol>, ReadyUpgrade<StreamProtocol>>;

impl ConnectionHandler for Handler {
    type FromBehaviour = OpenRequest;
    type ToBehaviour = !;
    type InboundProtocol = Inbound;
    type OutboundProtocol = ReadyUpgrade<StreamProtocol>;
    type InboundOpenInfo = ();
    type OutboundOpenInfo = oneshot::Sender<io::Result<Stream>>;

    fn listen_protocol(&self) -> SubstreamProtocol<Inbound> {
        SubstreamProtocol::new(
            SelectUpgrade::new(ReadyUpgrade::new(ECHO), ReadyUpgrade::new(MANUAL)),
            (),
        )
    }

    fn on_behaviour_event(&mut self, request: OpenRequest) {
        self.requests.push_back(request);
    }

    fn on_connection_event(
        &mut self,
        event: ConnectionEvent<'_, Inbound, Self::OutboundProtocol, (), Self::OutboundOpenInfo>,
    ) {
        match event {
            ConnectionEvent::FullyNegotiatedInbound(FullyNegotiatedInbound { protocol, .. }) => {
                let (is_manual, stream) = match protocol {
                    Either::Left(stream) => (false, stream),
                    Either::Right(stream) => (true, stream),
                };
                // The receiver exists as long as the page, so this cannot fail.
                let _ = self.incoming.unbounded_send(Incoming { is_manual, stream });
            }
            ConnectionEvent::FullyNegotiatedOutbound(FullyNegotiatedOutbound { protocol, info }) => {
                let _ = info.send(Ok(protocol));
            }
            ConnectionEvent::DialUpgradeError(DialUpgradeError { info, error }) => {
                let _ = info.send(Err(io::Error::other(error)));
            }
            _ => {}
        }
    }

    fn poll(
        &mut self,
        _: &mut Context<'_>,
    ) -> Poll<ConnectionHandlerEvent<Self::OutboundProtocol, Self::OutboundOpenInfo, Self::ToBehaviour>> {
        match self.requests.pop_front() {
            Some(OpenRequest { protocol, reply }) => Poll::Ready(ConnectionHandlerEvent::OutboundSubstreamRequest {
                protocol: SubstreamProtocol::new(ReadyUpgrade::new(protocol), reply),
            }),
            None => Poll::Pending,
        }
    }
}
