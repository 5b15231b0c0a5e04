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
const BYTES_AT_ONCE: usize = 512;

/// The number of remaining bytes after the handshake: no limit.
const UNLIMITED: usize = usize::MAX;

/// A socket that counts the bytes that are read, up to the limit.
#[derive(Debug)]
pub(super) struct Unproven<S> {
    socket: S,
    left: Arc<AtomicUsize>,
}

/// Removes the limit after a successful handshake.
#[derive(Debug)]
pub(super) struct Proof(Arc<AtomicUsize>);

impl Proof {
    pub(super) fn accept(self) {
        self.0.store(UNLIMITED, Ordering::Relaxed);
    }
}

impl<S> Unproven<S> {
    pub(super) fn new(socket: S) -> (Self, Proof) {
        let left = Arc::new(AtomicUsize::new(BYTES_MAX));
        let proof = Proof(Arc::clone(&left));
        (Self { socket, left }, proof)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Unproven<S> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut [u8]) -> Poll<io::Result<usize>> {
        let left = self.left.load(Ordering::Relaxed);
        if left == UNLIMITED {
            return Pin::new(&mut self.socket).poll_read(context, into);
        }
        if left == 0 {
            let error = format!("more than {BYTES_MAX} bytes before the end of the handshake");
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::InvalidData, error)));
        }
        let most = into.len().min(BYTES_AT_ONCE).min(left);
        let count = ready!(Pin::new(&mut self.socket).poll_read(context, &mut into[..most]))?;
        self.left.store(left - count, Ordering::Relaxed);
        Poll::Ready(Ok(count))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Unproven<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_close(context)
    }
}

#[cfg(test)]
mod tests {
    use futures::{AsyncReadExt as _, FutureExt as _, io::Cursor};

    use super::*;

    #[test]
    fn reads_beyond_the_limit_only_after_the_handshake() {
        let sent = vec![7; 3 * BYTES_MAX];
        let (mut socket, proof) = Unproven::new(Cursor::new(sent.clone()));
        let mut received = Vec::new();
        assert!(socket.read_to_end(&mut received).now_or_never().unwrap().is_err());
        assert_eq!(received.len(), BYTES_MAX);
        proof.accept();
        socket.read_to_end(&mut received).now_or_never().unwrap().unwrap();
        assert_eq!(received, sent);
    }
}
