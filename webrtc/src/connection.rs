//! A direct connection as libp2p's stream multiplexer.

use std::{
    fmt,
    pin::Pin,
    task::{Context, Poll},
};

use futures::FutureExt as _;
use futures_timer::Delay;
use libp2p_core::muxing::{StreamMuxer, StreamMuxerEvent};
use send_wrapper::SendWrapper;
use web_time::Instant;

use crate::{error::ConnectionError, peer::Peer, stream::Stream};

/// A direct connection between two browsers. Its streams end with it. Dropping it releases the
/// browser's objects.
pub struct Connection {
    peer: SendWrapper<Peer>,
    /// Fires when the next abandoned channel can be released.
    linger: Option<Delay>,
}

impl Connection {
    pub(crate) fn new(peer: Peer) -> Self {
        Self {
            peer: SendWrapper::new(peer),
            linger: None,
        }
    }
}

impl StreamMuxer for Connection {
    type Substream = Stream;
    type Error = ConnectionError;

    fn poll_inbound(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<Stream, ConnectionError>> {
        self.peer.poll_accept(cx).map_ok(Stream::new)
    }

    fn poll_outbound(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<Stream, ConnectionError>> {
        self.peer.poll_open(cx).map_ok(Stream::new)
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<(), ConnectionError>> {
        self.peer.close();
        Poll::Ready(Ok(()))
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<StreamMuxerEvent, ConnectionError>> {
        loop {
            let elapsed = self
                .linger
                .as_mut()
                .is_some_and(|delay| delay.poll_unpin(cx).is_ready());
            if !self.peer.poll_needs_sweep(cx)? && !elapsed {
                return Poll::Pending;
            }
            // A channel has ended, or a deadline has passed: close and release channels.
            let now = Instant::now();
            self.linger = self.peer.sweep(now).map(|next| Delay::new(next - now));
        }
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection").finish_non_exhaustive()
    }
}
