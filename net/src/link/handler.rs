//! The protocols `/gossipstore/sync/1` and `/gossipstore/gossip/1` on one connection. Each end
//! opens one stream of each to send its frames and its gossip messages, so that a message does not
//! wait behind a long session. The streams for frames begin with the id of the link.
//!
//! All connections, also those to relays, speak libp2p's [`ping`](crate::link::ping) protocol.
//!
//! When any of the streams ends, the connection has failed for good.

use std::{
    future::{Ready, ready as now},
    io,
    task::{Context, Poll, ready},
    time::Duration,
};

use futures::{FutureExt as _, future::BoxFuture};
use gossipstore_core::wire::FRAME_BYTES_MAX;
use libp2p::{
    Stream,
    core::{
        UpgradeInfo,
        upgrade::{InboundUpgrade, ReadyUpgrade},
    },
    swarm::{
        ConnectionHandler, ConnectionHandlerEvent, StreamUpgradeError, SubstreamProtocol,
        handler::{ConnectionEvent, DialUpgradeError, FullyNegotiatedInbound, FullyNegotiatedOutbound},
    },
};
use web_time::Instant;

use crate::{
    link::{
        control::{CHANNEL_BYTES_MAX, ChannelId, with_channel},
        error::LinkError,
        flow_control::{RecvHalf, SendHalf},
        framing::{Reader, Writer},
        gossip_queue::GossipQueue,
        ping::{PingAction, PingResult, Pings},
    },
    runtime::environment::Environment,
};

/// How long a peer has for its first channel. One that takes longer is not a member, or has a
/// connection that is too bad to be useful.
const TRUST_TIMEOUT: Duration = Duration::from_secs(15);

/// Random for each link at each end. It tells whether a new connection continues a link.
pub(crate) type LinkId = [u8; 8];

/// The protocols of a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Protocol {
    Frames,
    Gossip,
    Ping,
}

/// A command to the handler.
#[derive(Debug)]
pub(crate) enum ToHandler {
    /// Send a frame.
    Send(Vec<u8>),
    /// Send a gossip message, unless too many are waiting.
    Gossip(ChannelId, Vec<u8>),
    /// Read frames, or not. Unread data stays in the stream, and flow control makes the other end
    /// wait.
    Read(bool),
    /// The other end has opened a channel: read its gossip, and keep the connection.
    Trust,
    /// Ping the other end.
    Ping,
}

/// An event from the handler.
#[derive(Debug)]
pub(crate) enum FromHandler {
    /// The other end's link has this id. Its frames are read after [`ToHandler::Read`].
    Opened(LinkId),
    /// A complete frame has arrived.
    Received(Vec<u8>),
    /// A gossip message has arrived.
    Gossip(Vec<u8>),
    /// This number of frames has been sent, and none is waiting.
    Written(usize),
    /// The result of a ping.
    Pinged(PingResult),
    /// The connection has failed.
    Failed(LinkError),
}

/// The handler of one connection.
pub(crate) struct Handler {
    /// Until [`ToHandler::Trust`].
    deadline: Option<BoxFuture<'static, ()>>,
    /// Whether the id of the other end's link has yet to arrive.
    awaits_id: bool,
    /// The limit of unacknowledged bytes on each stream.
    window: usize,
    /// The id of the link and further frames, until their stream is open.
    early_frames: Vec<Vec<u8>>,
    /// Whether the id has been sent. It does not count as a frame.
    is_id_written: bool,
    frames: Streams,
    gossip: Streams,
    /// The reason why a stream has ended. Reported after the data on the other stream is read,
    /// because that may contain the last writes of a closed tab.
    end_reason: Option<LinkError>,
    /// Whether gossip is read before frames the next time.
    is_gossip_next: bool,
    messages: GossipQueue,
    pings: Pings,
    /// An error to report. It is reported once, after which the handler only answers pings.
    failure: Option<LinkError>,
    has_failed: bool,
}

/// The streams of one protocol, one for each direction.
#[derive(Debug)]
struct Streams {
    outgoing: Outgoing,
    incoming: Option<Reader<RecvHalf<Stream>>>,
    is_reading: bool,
}

#[derive(Debug)]
enum Outgoing {
    /// No stream is opened, because the other end is a relay or the link has failed.
    Disabled,
    Needed,
    Requested,
    /// The stream is open. The replica bounds the number of waiting frames: it produces a limited
    /// burst and then waits until all of them are sent.
    Open(Writer<SendHalf<Stream>>),
}

impl Streams {
    fn new(outgoing: Outgoing) -> Self {
        Self {
            outgoing,
            incoming: None,
            is_reading: false,
        }
    }

    /// Sends the waiting data. Resolves as [`Writer::poll`].
    fn poll_written(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        match &mut self.outgoing {
            Outgoing::Open(writer) => writer.poll(cx),
            _ => Poll::Pending,
        }
    }

    fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<Result<Vec<u8>, LinkError>> {
        match &mut self.incoming {
            Some(reader) if self.is_reading => reader.poll(cx).map_err(LinkError::Reading),
            _ => Poll::Pending,
        }
    }
}

impl Handler {
    /// Makes a handler that opens its streams at once.
    pub(crate) fn new(link: LinkId, window: usize, environment: &Environment) -> Self {
        Self {
            deadline: Some(environment.sleep(TRUST_TIMEOUT)),
            awaits_id: true,
            window,
            early_frames: vec![link.into()],
            frames: Streams {
                is_reading: true,
                ..Streams::new(Outgoing::Needed)
            },
            gossip: Streams::new(Outgoing::Needed),
            ..Self::idle()
        }
    }

    /// Makes a handler that opens no stream.
    pub(crate) fn idle() -> Self {
        Self {
            deadline: None,
            awaits_id: false,
            window: 0,
            early_frames: Vec::new(),
            is_id_written: false,
            frames: Streams::new(Outgoing::Disabled),
            gossip: Streams::new(Outgoing::Disabled),
            end_reason: None,
            is_gossip_next: false,
            messages: GossipQueue::default(),
            pings: Pings::default(),
            failure: None,
            has_failed: false,
        }
    }

    fn fail(&mut self, error: LinkError) {
        if !self.has_failed {
            self.has_failed = true;
            self.deadline = None;
            self.failure = Some(error);
            self.frames = Streams::new(Outgoing::Disabled);
            self.gossip = Streams::new(Outgoing::Disabled);
        }
    }

    fn poll_link(&mut self, cx: &mut Context<'_>) -> Poll<Result<FromHandler, LinkError>> {
        if self
            .deadline
            .as_mut()
            .is_some_and(|deadline| deadline.poll_unpin(cx).is_ready())
        {
            return Poll::Ready(Err(LinkError::TimedOut));
        }
        if self.end_reason.is_none() {
            match self.poll_written(cx) {
                Poll::Ready(Ok(frames)) => return Poll::Ready(Ok(FromHandler::Written(frames))),
                Poll::Ready(Err(error)) => self.end_reason = Some(error),
                Poll::Pending => {}
            }
        }
        match self.poll_read(cx) {
            Poll::Pending => self
                .end_reason
                .take()
                .map_or(Poll::Pending, |error| Poll::Ready(Err(error))),
            Poll::Ready(Ok(FromHandler::Received(id))) if self.awaits_id => {
                (self.awaits_id, self.frames.is_reading) = (false, false);
                Poll::Ready(id.try_into().map(FromHandler::Opened).map_err(|_| LinkError::Malformed))
            }
            read => read,
        }
    }

    /// Reads a frame or a gossip message, by turns if there are both.
    fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<Result<FromHandler, LinkError>> {
        self.is_gossip_next = !self.is_gossip_next;
        for is_gossip in [self.is_gossip_next, !self.is_gossip_next] {
            let (streams, event): (_, fn(Vec<u8>) -> FromHandler) = if is_gossip {
                (&mut self.gossip, FromHandler::Gossip)
            } else {
                (&mut self.frames, FromHandler::Received)
            };
            match streams.poll_read(cx) {
                Poll::Ready(Ok(data)) => return Poll::Ready(Ok(event(data))),
                Poll::Ready(Err(error)) if error.is_remote_close() => {
                    streams.incoming = None;
                    self.end_reason.get_or_insert(error);
                }
                Poll::Ready(Err(error)) => return Poll::Ready(Err(error)),
                Poll::Pending => {}
            }
        }
        Poll::Pending
    }

    /// Sends the waiting data. Returns how many frames have been sent.
    fn poll_written(&mut self, cx: &mut Context<'_>) -> Poll<Result<usize, LinkError>> {
        self.write_gossip(cx)?;
        while let Poll::Ready(written) = self.frames.poll_written(cx) {
            let frames = written? - usize::from(!std::mem::replace(&mut self.is_id_written, true));
            if frames > 0 {
                return Poll::Ready(Ok(frames));
            }
        }
        // Streams are used before the other end has accepted their protocol. Reading sends the
        // proposal, and finds a refusal.
        for streams in [&mut self.frames, &mut self.gossip] {
            if let (Outgoing::Open(writer), Some(_)) = (&mut streams.outgoing, &self.deadline)
                && let Poll::Ready(error) = writer.stream().poll_acks(cx)
            {
                return Poll::Ready(Err(error.into()));
            }
        }
        Poll::Pending
    }

    /// Gives the stream one message at a time, so that the others can still be reordered or
    /// dropped.
    fn write_gossip(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        let Outgoing::Open(writer) = &mut self.gossip.outgoing else {
            return Ok(());
        };
        while writer.poll_write(cx)?.is_ready()
            && let Some(message) = self.messages.pop(Instant::now())
        {
            writer.push(&message);
        }
        let _ = writer.poll(cx)?;
        Ok(())
    }
}

impl AsRef<str> for Protocol {
    fn as_ref(&self) -> &str {
        match self {
            Self::Frames => "/gossipstore/sync/1",
            Self::Gossip => "/gossipstore/gossip/1",
            Self::Ping => "/ipfs/ping/1.0.0",
        }
    }
}

/// Accepts streams of all protocols.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AnyProtocol;

impl UpgradeInfo for AnyProtocol {
    type Info = Protocol;
    type InfoIter = [Protocol; 3];

    fn protocol_info(&self) -> [Protocol; 3] {
        [Protocol::Frames, Protocol::Gossip, Protocol::Ping]
    }
}

impl<S> InboundUpgrade<S> for AnyProtocol {
    type Output = (Protocol, S);
    type Error = !;
    type Future = Ready<Result<Self::Output, !>>;

    fn upgrade_inbound(self, stream: S, protocol: Protocol) -> Self::Future {
        now(Ok((protocol, stream)))
    }
}

fn open(protocol: Protocol) -> ConnectionHandlerEvent<ReadyUpgrade<Protocol>, Protocol, FromHandler> {
    let protocol = SubstreamProtocol::new(ReadyUpgrade::new(protocol), protocol);
    ConnectionHandlerEvent::OutboundSubstreamRequest { protocol }
}

impl ConnectionHandler for Handler {
    type FromBehaviour = ToHandler;
    type ToBehaviour = FromHandler;
    type InboundProtocol = AnyProtocol;
    type OutboundProtocol = ReadyUpgrade<Protocol>;
    type InboundOpenInfo = ();
    type OutboundOpenInfo = Protocol;

    fn listen_protocol(&self) -> SubstreamProtocol<Self::InboundProtocol> {
        SubstreamProtocol::new(AnyProtocol, ())
    }

    fn connection_keep_alive(&self) -> bool {
        !matches!(self.frames.outgoing, Outgoing::Disabled)
    }

    fn poll(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<ConnectionHandlerEvent<Self::OutboundProtocol, Protocol, Self::ToBehaviour>> {
        if let Some(error) = self.failure.take() {
            return Poll::Ready(ConnectionHandlerEvent::NotifyBehaviour(FromHandler::Failed(error)));
        }
        for (protocol, streams) in [
            (Protocol::Frames, &mut self.frames),
            (Protocol::Gossip, &mut self.gossip),
        ] {
            if matches!(streams.outgoing, Outgoing::Needed) {
                streams.outgoing = Outgoing::Requested;
                return Poll::Ready(open(protocol));
            }
        }
        match self.pings.poll(cx) {
            Poll::Ready(PingAction::OpenStream) => return Poll::Ready(open(Protocol::Ping)),
            Poll::Ready(PingAction::Report(result)) => {
                return Poll::Ready(ConnectionHandlerEvent::NotifyBehaviour(FromHandler::Pinged(result)));
            }
            Poll::Pending => {}
        }
        match ready!(self.poll_link(cx)) {
            Ok(event) => Poll::Ready(ConnectionHandlerEvent::NotifyBehaviour(event)),
            Err(error) => {
                // The next poll reports it, unless an earlier error was reported already.
                self.fail(error);
                self.poll(cx)
            }
        }
    }

    // The connection polls the handler after each of these methods, so nothing has to be woken.

    fn on_behaviour_event(&mut self, event: ToHandler) {
        match event {
            ToHandler::Send(frame) => match &mut self.frames.outgoing {
                Outgoing::Open(writer) => writer.push(&frame),
                Outgoing::Needed | Outgoing::Requested => self.early_frames.push(frame),
                // The behaviour is about to learn of the failure.
                Outgoing::Disabled => {}
            },
            ToHandler::Gossip(channel, message) => {
                self.messages
                    .push(channel, with_channel(channel, &message), Instant::now());
            }
            ToHandler::Read(is_reading) => self.frames.is_reading = is_reading,
            ToHandler::Trust => (self.deadline, self.gossip.is_reading) = (None, true),
            ToHandler::Ping => self.pings.send(),
        }
    }

    fn on_connection_event(
        &mut self,
        event: ConnectionEvent<Self::InboundProtocol, Self::OutboundProtocol, (), Protocol>,
    ) {
        match event {
            ConnectionEvent::FullyNegotiatedOutbound(FullyNegotiatedOutbound { protocol: stream, info }) => {
                let streams = match info {
                    Protocol::Frames => &mut self.frames,
                    Protocol::Gossip => &mut self.gossip,
                    Protocol::Ping => return self.pings.on_opened(stream),
                };
                // After a failure the stream is no longer requested.
                if let Outgoing::Requested = streams.outgoing {
                    let mut writer = Writer::new(SendHalf::new(stream, self.window));
                    if info == Protocol::Frames {
                        std::mem::take(&mut self.early_frames)
                            .iter()
                            .for_each(|frame| writer.push(frame));
                    }
                    streams.outgoing = Outgoing::Open(writer);
                }
            }
            ConnectionEvent::FullyNegotiatedInbound(FullyNegotiatedInbound { protocol, .. }) => {
                let (protocol, stream) = protocol;
                let streams = match protocol {
                    Protocol::Frames => &mut self.frames,
                    Protocol::Gossip => &mut self.gossip,
                    Protocol::Ping => return self.pings.accept(stream),
                };
                if streams.incoming.is_some() {
                    self.fail(LinkError::SecondStream);
                } else if !self.has_failed {
                    streams.incoming = Some(Reader::new(RecvHalf::new(stream), CHANNEL_BYTES_MAX + FRAME_BYTES_MAX));
                }
            }
            ConnectionEvent::DialUpgradeError(DialUpgradeError {
                info: Protocol::Ping,
                error,
            }) => self
                .pings
                .on_open_failed(!matches!(error, StreamUpgradeError::NegotiationFailed)),
            ConnectionEvent::DialUpgradeError(DialUpgradeError { error, .. }) => self.fail(match error {
                StreamUpgradeError::NegotiationFailed => LinkError::UnsupportedProtocol,
                StreamUpgradeError::Timeout => LinkError::Io(io::ErrorKind::TimedOut.into()),
                StreamUpgradeError::Io(error) => LinkError::Io(error),
                StreamUpgradeError::Apply(never) => match never {},
            }),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_one_failure_if_a_stream_ends_beside_a_violation() {
        let (mut handler, cx) = (Handler::idle(), &mut Context::from_waker(std::task::Waker::noop()));
        handler.end_reason = Some(LinkError::Io(io::ErrorKind::BrokenPipe.into()));
        handler.fail(LinkError::Malformed);
        assert!(handler.poll(cx).is_ready());
        assert!(handler.poll(cx).is_pending());
    }
}
