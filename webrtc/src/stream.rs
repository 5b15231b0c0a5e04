//! A stream of a direct connection.

use std::{
    io,
    pin::Pin,
    rc::Rc,
    task::{Context, Poll, ready},
    time::Duration,
};

use futures::{AsyncRead, AsyncWrite, FutureExt as _};
use futures_timer::Delay;
use send_wrapper::SendWrapper;

use crate::channel::Channel;

/// Time in which the other side must acknowledge the end of a stream. js-libp2p waits as long.
const FIN_ACK_TIMEOUT: Duration = Duration::from_secs(10);

/// A stream of a direct connection, on a data channel of its own.
///
/// Written data is sent immediately, in messages of at most 16 KiB, so flushing does nothing.
/// Closing waits until the other side has received everything. Dropping a stream that was not
/// closed for writing resets it.
pub struct Stream {
    channel: SendWrapper<Rc<Channel>>,
    fin_ack_timer: Option<Delay>,
}

impl Stream {
    pub(crate) fn new(channel: Rc<Channel>) -> Self {
        Self {
            channel: SendWrapper::new(channel),
            fin_ack_timer: None,
        }
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.channel.abandon();
    }
}

impl AsyncRead for Stream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        self.channel.poll_read(cx, buffer)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.channel.poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Poll::Ready(finished) = self.channel.poll_finish(cx) {
            self.fin_ack_timer = None;
            return Poll::Ready(finished);
        }
        let fin_ack_timer = self.fin_ack_timer.get_or_insert_with(|| Delay::new(FIN_ACK_TIMEOUT));
        ready!(fin_ack_timer.poll_unpin(cx));
        self.fin_ack_timer = None;
        Poll::Ready(Err(io::Error::new(
            io::ErrorKind::TimedOut,
            "the other side did not acknowledge the end of the stream",
        )))
    }
}
