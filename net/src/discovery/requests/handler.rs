//! The requests on one connection: a stream for each request and its answer.

use std::{
    collections::VecDeque,
    future::poll_fn,
    iter,
    task::{Context, Poll},
};

use futures::{AsyncWriteExt as _, FutureExt as _, future::BoxFuture};
use gossipstore_relay_protocol::mailbox::SOCKET_WAIT_TIME;
use libp2p::{
    Stream,
    core::{
        UpgradeInfo,
        upgrade::{DeniedUpgrade, OutboundUpgrade},
    },
    swarm::{ConnectionHandler, ConnectionHandlerEvent, SubstreamProtocol, handler::ConnectionEvent},
};

use super::{Answer, Request};
use crate::link::framing::Reader;

/// The longest answer in bytes, as in libp2p's client. Our relay's answers have a tenth of it.
const ANSWER_BYTES_MAX: usize = 1024 * 1024;

/// How many requests may be in progress: half of our relay's limit.
const IN_PROGRESS_MAX: usize = 16;

/// The handler of one connection.
#[derive(Default)]
pub(crate) struct Handler {
    /// A store has a few requests at a time, so the number of stores bounds these.
    waiting: VecDeque<Request>,
    in_progress: usize,
    answers: VecDeque<Answer>,
}

impl ConnectionHandler for Handler {
    type FromBehaviour = Request;
    type ToBehaviour = Answer;
    type InboundProtocol = DeniedUpgrade;
    type OutboundProtocol = Exchange;
    type InboundOpenInfo = ();
    type OutboundOpenInfo = Request;

    fn listen_protocol(&self) -> SubstreamProtocol<DeniedUpgrade> {
        SubstreamProtocol::new(DeniedUpgrade, ())
    }

    fn on_behaviour_event(&mut self, request: Request) {
        if matches!(request, Request::Admission(_)) {
            self.waiting.retain(|older| !matches!(older, Request::Admission(_)));
            self.waiting.push_front(request);
        } else {
            self.waiting.push_back(request);
        }
    }

    fn on_connection_event(&mut self, event: ConnectionEvent<DeniedUpgrade, Exchange, (), Request>) {
        let answer = match event {
            ConnectionEvent::FullyNegotiatedOutbound(done) => done.info.read_answer(&done.protocol),
            ConnectionEvent::DialUpgradeError(failed) => failed.info.read_answer(&[]),
            _ => return,
        };
        self.in_progress -= 1;
        self.answers.extend(answer);
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ConnectionHandlerEvent<Exchange, Request, Answer>> {
        if let Some(answer) = self.answers.pop_front() {
            return Poll::Ready(ConnectionHandlerEvent::NotifyBehaviour(answer));
        }
        let Some(request) = (self.in_progress < IN_PROGRESS_MAX)
            .then(|| self.waiting.pop_front())
            .flatten()
        else {
            return Poll::Pending;
        };
        self.in_progress += 1;
        let exchange = Exchange {
            protocol: request.protocol(),
            request: request.encode(),
        };
        let mut protocol = SubstreamProtocol::new(exchange, request);
        if let Request::Wait(..) = protocol.info() {
            protocol = protocol.with_timeout(2 * SOCKET_WAIT_TIME);
        }
        Poll::Ready(ConnectionHandlerEvent::OutboundSubstreamRequest { protocol })
    }
}

/// Sends an encoded request and yields the answer, which is empty if none came. It is an upgrade,
/// so the swarm ends it at its timeout, which is ten seconds by default.
pub(crate) struct Exchange {
    protocol: &'static str,
    request: Vec<u8>,
}

impl UpgradeInfo for Exchange {
    type Info = &'static str;
    type InfoIter = iter::Once<&'static str>;

    fn protocol_info(&self) -> Self::InfoIter {
        iter::once(self.protocol)
    }
}

impl OutboundUpgrade<Stream> for Exchange {
    type Output = Vec<u8>;
    type Error = !;
    type Future = BoxFuture<'static, Result<Vec<u8>, !>>;

    fn upgrade_outbound(self, stream: Stream, _: &'static str) -> Self::Future {
        async move { Ok(exchange(stream, &self.request).await.unwrap_or_default()) }.boxed()
    }
}

async fn exchange(mut stream: Stream, request: &[u8]) -> Option<Vec<u8>> {
    stream.write_all(request).await.ok()?;
    stream.close().await.ok()?;
    let mut reader = Reader::new(stream, ANSWER_BYTES_MAX);
    poll_fn(|cx| reader.poll(cx)).await.ok()
}
