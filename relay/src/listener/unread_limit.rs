//! Limits the bytes that yamux has received and that no stream has read.
//!
//! yamux fills the window of each stream, also of one that the swarm has not taken. It does not
//! tell how much it holds. So each byte from the socket is charged to the client's address, and
//! each byte that a stream reads pays for a later one. An address that exceeds its rate is read
//! later.

use std::{
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    task::{Context, Poll, ready},
    time::{Duration, Instant},
};

use futures::{AsyncRead, AsyncWrite, FutureExt as _};
use libp2p::core::muxing::{StreamMuxer, StreamMuxerEvent};
use tokio::time::Sleep;

use crate::{site_buckets::SiteBuckets, source::Source, token_bucket::Rate};

/// The unread bytes of one address. The burst covers the windows of its fast circuits, and the rate
/// the headers of 10,000 frames a second, which no stream reads.
pub(super) const UNREAD_RATE: Rate = Rate {
    burst: 16 << 20,
    per_second: 128 << 10,
};

/// The most that a connection can pay in advance, in bytes. That exceeds its largest window.
const CREDIT_MAX: u64 = 4 << 20;

/// The account of one connection.
#[derive(Debug)]
pub(super) struct UnreadBytes {
    buckets: Arc<SiteBuckets>,
    source: Source,
    credit: AtomicU64,
}

/// The socket of a connection, or one of its streams.
pub(super) struct Counted<S> {
    inner: S,
    unread: Arc<UnreadBytes>,
    /// Gets the length of a read, and returns the pause before the next.
    on_read: fn(&UnreadBytes, u64) -> Duration,
    pause: Option<Pin<Box<Sleep>>>,
}

/// A multiplexed connection whose streams are counted.
pub(super) struct CountedStreams<M>(pub(super) M, pub(super) Arc<UnreadBytes>);

impl UnreadBytes {
    pub(super) fn new(buckets: Arc<SiteBuckets>, source: Source) -> Arc<Self> {
        let credit = AtomicU64::new(0);
        Arc::new(Self {
            buckets,
            source,
            credit,
        })
    }

    pub(super) fn socket<S>(self: &Arc<Self>, socket: S) -> Counted<S> {
        self.counted(socket, Self::on_received)
    }

    fn stream<S>(self: &Arc<Self>, stream: S) -> Counted<S> {
        self.counted(stream, Self::on_consumed)
    }

    fn counted<S>(self: &Arc<Self>, inner: S, on_read: fn(&Self, u64) -> Duration) -> Counted<S> {
        let unread = Arc::clone(self);
        Counted {
            inner,
            unread,
            on_read,
            pause: None,
        }
    }

    fn on_received(&self, count: u64) -> Duration {
        // Only the socket takes credit, so that cannot shrink in between.
        let paid = self.credit.load(Relaxed).min(count);
        self.credit.fetch_sub(paid, Relaxed);
        match count - paid {
            0 => Duration::ZERO,
            unpaid => self.buckets.take(self.source, unpaid, Instant::now()),
        }
    }

    fn on_consumed(&self, count: u64) -> Duration {
        if self.credit.load(Relaxed) < CREDIT_MAX {
            self.credit.fetch_add(count, Relaxed);
        }
        Duration::ZERO
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Counted<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        if let Some(pause) = &mut self.pause {
            ready!(pause.poll_unpin(cx));
        }
        let count = ready!(Pin::new(&mut self.inner).poll_read(cx, buffer))?;
        let pause = (self.on_read)(&self.unread, count as u64);
        self.pause = (!pause.is_zero()).then(|| Box::pin(tokio::time::sleep(pause)));
        Poll::Ready(Ok(count))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Counted<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_close(cx)
    }
}

impl<M: StreamMuxer<Substream: Unpin> + Unpin> StreamMuxer for CountedStreams<M> {
    type Substream = Counted<M::Substream>;
    type Error = M::Error;

    fn poll_inbound(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<Self::Substream, M::Error>> {
        Pin::new(&mut self.0)
            .poll_inbound(cx)
            .map_ok(|stream| self.1.stream(stream))
    }

    fn poll_outbound(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<Self::Substream, M::Error>> {
        Pin::new(&mut self.0)
            .poll_outbound(cx)
            .map_ok(|stream| self.1.stream(stream))
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<StreamMuxerEvent, M::Error>> {
        Pin::new(&mut self.0).poll(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), M::Error>> {
        Pin::new(&mut self.0).poll_close(cx)
    }
}

#[cfg(test)]
mod tests {
    use futures::{AsyncReadExt as _, io::repeat};

    use super::*;

    #[tokio::test]
    async fn only_unread_bytes_pause_a_socket() {
        let unread = UnreadBytes::new(Arc::new(SiteBuckets::new(UNREAD_RATE)), Source::subject("ann"));
        let (mut socket, mut stream) = (unread.socket(repeat(0)), unread.stream(repeat(0)));
        let mut megabyte = vec![0; 1 << 20];
        let mut read = |from: &mut Counted<_>| from.read(&mut megabyte).now_or_never().is_some();
        assert!((0..100).all(|_| read(&mut socket) && read(&mut stream)));
        assert!((0..20).any(|_| !read(&mut socket)));
    }
}
