//! The connection handler of a circuit: opens signalling streams when the transport dials, and
//! accepts them when it listens.

use std::{
    collections::VecDeque,
    fmt, io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
};

use either::Either;
use futures::future;
use libp2p_core::upgrade::{DeniedUpgrade, ReadyUpgrade};
use libp2p_swarm::{
    ConnectionHandler, ConnectionHandlerEvent, Stream, StreamProtocol, StreamUpgradeError, SubstreamProtocol,
    handler::{ConnectionEvent, DialUpgradeError, FullyNegotiatedInbound, FullyNegotiatedOutbound},
};

use crate::{error::Error, request::StreamSender, signaling};

/// Maximum number of incoming signalling streams that wait for the behaviour. The other side has no
/// reason to open a second one before the first has failed.
const INCOMING_MAX: usize = 4;

/// The handler of a circuit.
pub struct Handler {
    /// Whether the transport listens. If not, the signalling protocol is not offered.
    is_listening: Arc<AtomicBool>,
    dials: VecDeque<StreamSender>,
    incoming: VecDeque<Stream>,
}

impl Handler {
    pub(crate) fn new(is_listening: Arc<AtomicBool>, dials: impl IntoIterator<Item = StreamSender>) -> Self {
        Self {
            is_listening,
            dials: dials.into_iter().collect(),
            incoming: VecDeque::new(),
        }
    }
}

/// A request to open a signalling stream.
#[derive(Debug)]
pub struct Open(pub(crate) StreamSender);

/// A signalling stream that the other side has opened.
pub struct Incoming(pub(crate) Stream);

impl fmt::Debug for Incoming {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Incoming")
    }
}

impl ConnectionHandler for Handler {
    type FromBehaviour = Open;
    type ToBehaviour = Incoming;
    type InboundProtocol = Either<ReadyUpgrade<StreamProtocol>, DeniedUpgrade>;
    type OutboundProtocol = ReadyUpgrade<StreamProtocol>;
    type InboundOpenInfo = ();
    type OutboundOpenInfo = StreamSender;

    fn listen_protocol(&self) -> SubstreamProtocol<Self::InboundProtocol> {
        let protocol = if self.is_listening.load(Ordering::Relaxed) {
            Either::Left(ReadyUpgrade::new(signaling::PROTOCOL))
        } else {
            Either::Right(DeniedUpgrade)
        };
        SubstreamProtocol::new(protocol, ())
    }

    fn connection_keep_alive(&self) -> bool {
        // An open stream keeps the circuit alive by itself.
        !self.dials.is_empty()
    }

    fn on_behaviour_event(&mut self, Open(reply): Open) {
        self.dials.push_back(reply);
    }

    fn on_connection_event(
        &mut self,
        event: ConnectionEvent<'_, Self::InboundProtocol, Self::OutboundProtocol, (), StreamSender>,
    ) {
        match event {
            ConnectionEvent::FullyNegotiatedInbound(FullyNegotiatedInbound { protocol, .. }) => match protocol {
                future::Either::Left(_) if self.incoming.len() >= INCOMING_MAX => {
                    tracing::debug!("too many waiting signalling streams on one circuit; resetting the newest");
                }
                future::Either::Left(stream) => self.incoming.push_back(stream),
            },
            // If the requester has given up, sending fails, and the stream is reset because it is
            // dropped.
            ConnectionEvent::FullyNegotiatedOutbound(FullyNegotiatedOutbound { protocol, info }) => {
                let _ = info.send(Ok(protocol));
            }
            ConnectionEvent::DialUpgradeError(DialUpgradeError { info, error }) => {
                let _ = info.send(Err(match error {
                    StreamUpgradeError::NegotiationFailed => Error::Refused,
                    StreamUpgradeError::Timeout => Error::Signaling(io::ErrorKind::TimedOut.into()),
                    StreamUpgradeError::Io(error) => Error::Signaling(error),
                }));
            }
            _ => {}
        }
    }

    fn poll(
        &mut self,
        _: &mut Context<'_>,
    ) -> Poll<ConnectionHandlerEvent<Self::OutboundProtocol, StreamSender, Self::ToBehaviour>> {
        if let Some(reply) = self.dials.pop_front() {
            return Poll::Ready(ConnectionHandlerEvent::OutboundSubstreamRequest {
                protocol: SubstreamProtocol::new(ReadyUpgrade::new(signaling::PROTOCOL), reply),
            });
        }
        if let Some(stream) = self.incoming.pop_front() {
            return Poll::Ready(ConnectionHandlerEvent::NotifyBehaviour(Incoming(stream)));
        }
        Poll::Pending
    }
}
