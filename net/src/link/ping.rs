//! libp2p's ping protocol, `/ipfs/ping/1.0.0`: the other end sends back 32 random bytes.
//! [`crate::link::liveness`] decides when to ping, and when a connection without an answer is dead.

use std::{
    io, mem,
    task::{Context, Poll, ready},
    time::Duration,
};

use futures::{AsyncReadExt as _, AsyncWriteExt as _, FutureExt as _, future::BoxFuture};
use libp2p::Stream;
use web_time::Instant;

use crate::transport::dial_error::is_unsupported;

const PING_BYTES: usize = 32;

/// How many streams one ping may use. The stream of an earlier ping may turn out to be broken.
const ATTEMPTS_MAX: usize = 2;

/// The result of a ping of either end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum PingResult {
    Pong {
        rtt: Duration,
    },
    Unsupported,
    /// A ping of the other end was answered.
    Received,
}

/// The next action for the handler of the connection.
#[derive(Debug)]
pub(crate) enum PingAction {
    /// Open a stream, and report it by [`Pings::on_opened`] or [`Pings::on_open_failed`].
    OpenStream,
    Report(PingResult),
}

/// The pings of both ends on one connection.
#[derive(Default)]
pub(crate) struct Pings {
    outgoing: Outgoing,
    /// The number of streams that the current ping has used.
    attempts: usize,
    /// Answers the pings of the other end.
    responder: Option<BoxFuture<'static, io::Result<Stream>>>,
}

#[derive(Default)]
enum Outgoing {
    #[default]
    None,
    Needed,
    Requested,
    Idle(Stream),
    Pinging(BoxFuture<'static, io::Result<(Stream, Duration)>>),
    /// The other end does not support pings, which has to be reported.
    Unsupported,
    UnsupportedReported,
}

impl Pings {
    /// Pings the other end. Does nothing if a ping is in progress.
    pub(crate) fn send(&mut self) {
        self.outgoing = match mem::take(&mut self.outgoing) {
            Outgoing::None => {
                self.attempts = 0;
                Outgoing::Needed
            }
            Outgoing::Idle(stream) => {
                // The existing stream counts as an attempt.
                self.attempts = 1;
                Outgoing::Pinging(ping(stream).boxed())
            }
            in_progress => in_progress,
        };
    }

    pub(crate) fn on_opened(&mut self, stream: Stream) {
        self.outgoing = Outgoing::Pinging(ping(stream).boxed());
    }

    pub(crate) fn on_open_failed(&mut self, is_supported: bool) {
        if is_supported {
            self.retry_or_give_up();
        } else {
            self.outgoing = Outgoing::Unsupported;
        }
    }

    /// Answers the pings on a stream that the other end has opened. It replaces the previous one,
    /// which the other end has abandoned.
    pub(crate) fn accept(&mut self, stream: Stream) {
        self.responder = Some(pong(stream).boxed());
    }

    /// Continues both directions.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<PingAction> {
        if let Some(Poll::Ready(result)) = self.responder.as_mut().map(|responder| responder.poll_unpin(cx)) {
            self.responder = result.ok().map(|stream| pong(stream).boxed());
            if self.responder.is_some() {
                return Poll::Ready(PingAction::Report(PingResult::Received));
            }
        }
        loop {
            match &mut self.outgoing {
                Outgoing::Needed => {
                    self.outgoing = Outgoing::Requested;
                    self.attempts += 1;
                    return Poll::Ready(PingAction::OpenStream);
                }
                Outgoing::Pinging(ping) => match ready!(ping.poll_unpin(cx)) {
                    Ok((stream, rtt)) => {
                        self.outgoing = Outgoing::Idle(stream);
                        return Poll::Ready(PingAction::Report(PingResult::Pong { rtt }));
                    }
                    Err(error) => {
                        tracing::debug!(%error, "a ping stream broke");
                        self.on_open_failed(!is_unsupported(&error));
                    }
                },
                Outgoing::Unsupported => {
                    self.outgoing = Outgoing::UnsupportedReported;
                    return Poll::Ready(PingAction::Report(PingResult::Unsupported));
                }
                Outgoing::None | Outgoing::Requested | Outgoing::Idle(_) | Outgoing::UnsupportedReported => {
                    return Poll::Pending;
                }
            }
        }
    }

    /// Handles a broken stream: the ping is repeated on a new stream, or given up.
    fn retry_or_give_up(&mut self) {
        self.outgoing = if self.attempts < ATTEMPTS_MAX {
            Outgoing::Needed
        } else {
            Outgoing::None
        };
    }
}

async fn ping(mut stream: Stream) -> io::Result<(Stream, Duration)> {
    let mut sent = [0; PING_BYTES];
    getrandom::fill(&mut sent).map_err(io::Error::other)?;
    stream.write_all(&sent).await?;
    stream.flush().await?;
    let start = Instant::now();
    let mut received = [0; PING_BYTES];
    stream.read_exact(&mut received).await?;
    if received == sent {
        Ok((stream, start.elapsed()))
    } else {
        Err(io::ErrorKind::InvalidData.into())
    }
}

async fn pong(mut stream: Stream) -> io::Result<Stream> {
    let mut bytes = [0; PING_BYTES];
    stream.read_exact(&mut bytes).await?;
    stream.write_all(&bytes).await?;
    stream.flush().await?;
    Ok(stream)
}
