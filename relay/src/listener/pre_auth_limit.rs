//! A limit on the bytes that are read from a peer before it has authenticated.

use std::{
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    task::{Context, Poll, ready},
};

use futures::{AsyncRead, AsyncWrite};

/// Maximum number of bytes that a peer may send until the end of the Noise handshake, which takes
/// about 400.
const BYTES_MAX: usize = 4 * 1024;

/// Maximum number of bytes per read before the end of the handshake. A peer may send further data
/// right behind the handshake; a small read leaves most of that data for later, so that it does not
/// count.
const READ_BYTES_MAX: usize = 512;

/// The number of remaining bytes after the handshake: no limit.
const UNLIMITED: usize = usize::MAX;

/// A socket that counts the bytes that are read, up to the limit.
#[derive(Debug)]
pub(super) struct PreAuthLimit<S> {
    socket: S,
    remaining: Arc<AtomicUsize>,
}

/// Removes the limit after a successful handshake.
#[derive(Debug)]
pub(super) struct AuthToken(Arc<AtomicUsize>);

impl AuthToken {
    pub(super) fn accept(self) {
        self.0.store(UNLIMITED, Ordering::Relaxed);
    }
}

impl<S> PreAuthLimit<S> {
    pub(super) fn new(socket: S) -> (Self, AuthToken) {
        let remaining = Arc::new(AtomicUsize::new(BYTES_MAX));
        let token = AuthToken(Arc::clone(&remaining));
        (Self { socket, remaining }, token)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for PreAuthLimit<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let remaining = self.remaining.load(Ordering::Relaxed);
        if remaining == UNLIMITED {
            return Pin::new(&mut self.socket).poll_read(cx, buffer);
        }
        if remaining == 0 {
            let error = format!("more than {BYTES_MAX} bytes before the end of the handshake");
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::InvalidData, error)));
        }
        let max = buffer.len().min(READ_BYTES_MAX).min(remaining);
        let count = ready!(Pin::new(&mut self.socket).poll_read(cx, &mut buffer[..max]))?;
        self.remaining.store(remaining - count, Ordering::Relaxed);
        Poll::Ready(Ok(count))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for PreAuthLimit<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_close(cx)
    }
}

#[cfg(test)]
mod tests {
    use futures::{AsyncReadExt as _, FutureExt as _, io::Cursor};

    use super::*;

    #[test]
    fn reads_beyond_the_limit_only_after_the_handshake() {
        let sent = vec![7; 3 * BYTES_MAX];
        let (mut socket, token) = PreAuthLimit::new(Cursor::new(sent.clone()));
        let mut received = Vec::new();
        assert!(socket.read_to_end(&mut received).now_or_never().unwrap().is_err());
        assert_eq!(received.len(), BYTES_MAX);
        token.accept();
        socket.read_to_end(&mut received).now_or_never().unwrap().unwrap();
        assert_eq!(received, sent);
    }
}
