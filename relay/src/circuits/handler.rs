//! The handler of one connection: reads the member's requests and opens streams to the member.

use std::{
    collections::VecDeque,
    fmt,
    pin::Pin,
    task::{Context, Poll},
    time::{Duration, Instant},
};

use futures::{FutureExt as _, StreamExt as _, channel::oneshot, future::BoxFuture, stream::FuturesUnordered};
use libp2p::{
    core::upgrade::ReadyUpgrade,
    swarm::{
        ConnectionHandler, ConnectionHandlerEvent, Stream, StreamProtocol, SubstreamProtocol,
        handler::{ConnectionEvent, FullyNegotiatedInbound, FullyNegotiatedOutbound},
    },
};
use tokio::time::Sleep;

use super::wire::{self, HOP, HopRequest, STOP};
use crate::{
    limits::{REQUEST_RATE_PER_CONNECTION, RESERVATION_DURATION},
    token_bucket::TokenBucket,
};

/// Maximum number of requests of one connection that are read at the same time. The streams of
/// further requests are reset.
const CONCURRENT_REQUESTS_MAX: usize = 16;

/// Time for which a reservation keeps its connection open: until its renewal is due, plus a minute
/// for slow clocks. Without this limit, a member that disappeared and answers no pings would occupy
/// its reservation forever.
const KEEP_ALIVE_DURATION: Duration = Duration::from_secs(RESERVATION_DURATION.as_secs() + 60);

/// Time in which a request must arrive after its stream was opened.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

type Upgrade = ReadyUpgrade<StreamProtocol>;

/// A request, and the stream for its response.
pub(crate) struct InboundRequest {
    pub(super) request: HopRequest,
    pub(super) stream: Stream,
}

impl fmt::Debug for InboundRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.request.fmt(f)
    }
}

/// A command from the behaviour to the handler.
#[derive(Debug)]
pub(crate) enum ToHandler {
    /// Keep the connection open for the lifetime of a reservation, even if it is idle.
    KeepAlive,
    /// Open a stream for a circuit. The handler drops the sender if that fails.
    Open(oneshot::Sender<Stream>),
}

pub(crate) struct Handler {
    /// Ends the time for which an idle connection is kept open.
    keep_alive: Option<Pin<Box<Sleep>>>,
    request_limit: TokenBucket,
    requests: FuturesUnordered<BoxFuture<'static, Option<InboundRequest>>>,
    to_open: VecDeque<oneshot::Sender<Stream>>,
    /// Requests for streams that are being opened. All streams are alike, so any of them may serve
    /// any request.
    opening: VecDeque<oneshot::Sender<Stream>>,
}

impl Handler {
    pub(super) fn new() -> Self {
        Self {
            keep_alive: None,
            request_limit: TokenBucket::new(REQUEST_RATE_PER_CONNECTION, Instant::now()),
            requests: FuturesUnordered::new(),
            to_open: VecDeque::new(),
            opening: VecDeque::new(),
        }
    }
}

impl ConnectionHandler for Handler {
    type FromBehaviour = ToHandler;
    type ToBehaviour = InboundRequest;
    type InboundProtocol = Upgrade;
    type OutboundProtocol = Upgrade;
    type InboundOpenInfo = ();
    type OutboundOpenInfo = ();

    fn listen_protocol(&self) -> SubstreamProtocol<Upgrade> {
        SubstreamProtocol::new(ReadyUpgrade::new(HOP), ())
    }

    fn connection_keep_alive(&self) -> bool {
        self.keep_alive.is_some()
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<ConnectionHandlerEvent<Upgrade, (), InboundRequest>> {
        self.keep_alive.take_if(|timer| timer.poll_unpin(cx).is_ready());
        while let Poll::Ready(Some(inbound)) = self.requests.poll_next_unpin(cx) {
            if let Some(inbound) = inbound {
                return Poll::Ready(ConnectionHandlerEvent::NotifyBehaviour(inbound));
            }
        }
        if let Some(sender) = self.to_open.pop_front() {
            self.opening.push_back(sender);
            return Poll::Ready(ConnectionHandlerEvent::OutboundSubstreamRequest {
                protocol: SubstreamProtocol::new(ReadyUpgrade::new(STOP), ()),
            });
        }
        Poll::Pending
    }

    fn on_behaviour_event(&mut self, event: ToHandler) {
        match event {
            ToHandler::KeepAlive => self.keep_alive = Some(Box::pin(tokio::time::sleep(KEEP_ALIVE_DURATION))),
            ToHandler::Open(sender) => self.to_open.push_back(sender),
        }
    }

    fn on_connection_event(&mut self, event: ConnectionEvent<Upgrade, Upgrade>) {
        match event {
            ConnectionEvent::FullyNegotiatedInbound(FullyNegotiatedInbound {
                protocol: mut stream, ..
            }) if self.requests.len() < CONCURRENT_REQUESTS_MAX && self.request_limit.try_take(Instant::now()) => {
                let request = async move {
                    let read = tokio::time::timeout(REQUEST_TIMEOUT, wire::read_request(&mut stream));
                    let request = read.await.ok()?.ok()?;
                    Some(InboundRequest { request, stream })
                };
                self.requests.push(request.boxed());
            }
            ConnectionEvent::FullyNegotiatedOutbound(FullyNegotiatedOutbound { protocol: stream, .. }) => {
                if let Some(sender) = self.opening.pop_front() {
                    // This fails if the request has timed out and the stream is no longer needed.
                    let _ = sender.send(stream);
                }
            }
            ConnectionEvent::DialUpgradeError(_) => drop(self.opening.pop_front()),
            _ => {}
        }
    }
}
