//! Rendezvous on one connection: a stream for each request and its answer.

use std::{
    collections::VecDeque,
    convert::Infallible,
    future::poll_fn,
    iter,
    task::{Context, Poll},
};

use futures::{AsyncWriteExt as _, FutureExt as _, future::BoxFuture};
use gossipstore_relay_protocol::rendezvous::PROTOCOL;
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

/// The handler of one connection.
#[derive(Default)]
pub(crate) struct Handler {
    events: VecDeque<ConnectionHandlerEvent<Exchange, Request, Answer>>,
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
        let protocol = SubstreamProtocol::new(Exchange(request.encode()), request);
        self.events
            .push_back(ConnectionHandlerEvent::OutboundSubstreamRequest { protocol });
    }

    fn on_connection_event(&mut self, event: ConnectionEvent<DeniedUpgrade, Exchange, (), Request>) {
        let answer = match event {
            ConnectionEvent::FullyNegotiatedOutbound(done) => done.info.read_answer(&done.protocol),
            ConnectionEvent::DialUpgradeError(failed) => failed.info.read_answer(&[]),
            _ => None,
        };
        if let Some(answer) = answer {
            self.events.push_back(ConnectionHandlerEvent::NotifyBehaviour(answer));
        }
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ConnectionHandlerEvent<Exchange, Request, Answer>> {
        self.events.pop_front().map_or(Poll::Pending, Poll::Ready)
    }
}

/// Sends an encoded request and yields the answer, which is empty if none came. It is an upgrade,
/// so the swarm ends it after ten seconds.
pub(crate) struct Exchange(Vec<u8>);

impl UpgradeInfo for Exchange {
    type Info = &'static str;
    type InfoIter = iter::Once<&'static str>;

    fn protocol_info(&self) -> Self::InfoIter {
        iter::once(PROTOCOL)
    }
}

impl OutboundUpgrade<Stream> for Exchange {
    type Output = Vec<u8>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Vec<u8>, Infallible>>;

    fn upgrade_outbound(self, stream: Stream, _: &'static str) -> Self::Future {
        async move { Ok(exchange(stream, &self.0).await.unwrap_or_default()) }.boxed()
    }
}

async fn exchange(mut stream: Stream, request: &[u8]) -> Option<Vec<u8>> {
    stream.write_all(request).await.ok()?;
    stream.close().await.ok()?;
    let mut reader = Reader::new(stream, ANSWER_BYTES_MAX);
    poll_fn(|cx| reader.poll(cx)).await.ok()
}
