//! A connection that closes within a bounded time.

use std::{
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use futures::FutureExt as _;
use libp2p::core::muxing::{StreamMuxer, StreamMuxerEvent};
use tokio::time::Sleep;

/// Time in which a peer must read the remaining data when its connection is closed.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// A multiplexed connection that is dropped if it does not close in time. Closing a connection
/// sends the data that is still queued. A peer that does not read would keep its connection, and
/// its share of the limits, until TCP gives up.
#[derive(Debug)]
pub(super) struct CloseTimeout<M> {
    muxer: M,
    timer: Option<Pin<Box<Sleep>>>,
}

impl<M> CloseTimeout<M> {
    pub(super) fn new(muxer: M) -> Self {
        Self { muxer, timer: None }
    }
}

impl<M: StreamMuxer + Unpin> StreamMuxer for CloseTimeout<M> {
    type Substream = M::Substream;
    type Error = M::Error;

    fn poll_inbound(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<M::Substream, M::Error>> {
        Pin::new(&mut self.muxer).poll_inbound(cx)
    }

    fn poll_outbound(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<M::Substream, M::Error>> {
        Pin::new(&mut self.muxer).poll_outbound(cx)
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<StreamMuxerEvent, M::Error>> {
        Pin::new(&mut self.muxer).poll(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), M::Error>> {
        let timer = self
            .timer
            .get_or_insert_with(|| Box::pin(tokio::time::sleep(CLOSE_TIMEOUT)));
        if timer.poll_unpin(cx).is_ready() {
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.muxer).poll_close(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use super::*;

    /// A connection whose peer reads nothing.
    struct Stuck;

    impl StreamMuxer for Stuck {
        type Substream = futures::io::Cursor<Vec<u8>>;
        type Error = !;

        fn poll_inbound(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<Self::Substream, !>> {
            Poll::Pending
        }

        fn poll_outbound(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<Self::Substream, !>> {
            Poll::Pending
        }

        fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<StreamMuxerEvent, !>> {
            Poll::Pending
        }

        fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<(), !>> {
            Poll::Pending
        }
    }

    #[tokio::test(start_paused = true)]
    async fn closes_the_connection_of_a_peer_that_does_not_read() {
        let mut muxer = CloseTimeout::new(Stuck);
        poll_fn(|cx| Pin::new(&mut muxer).poll_close(cx)).await.unwrap();
    }
}
