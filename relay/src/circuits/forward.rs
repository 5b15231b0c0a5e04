//! Forwards bytes between the two members of a circuit, within their rate limits.

use std::{
    io,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use futures::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use crate::token_bucket::TokenBucket;

/// Size of the read buffer for each direction, in bytes.
const BUFFER_BYTES: usize = 8 * 1024;

/// The token buckets from which a sender's bytes are taken. Several circuits may share a bucket.
pub(super) type Buckets = Vec<Arc<Mutex<TokenBucket>>>;

/// One end of a circuit, with the rate limits of the bytes that come from it.
pub(super) struct End<S> {
    pub(super) stream: S,
    pub(super) buckets: Buckets,
}

/// Forwards bytes until both ends have closed, one has failed, or `bytes_max` is reached, counting
/// both directions.
pub(super) async fn forward<S: AsyncRead + AsyncWrite>(one: End<S>, other: End<S>, bytes_max: u64) -> io::Result<()> {
    let (from_one, to_one) = one.stream.split();
    let (from_other, to_other) = other.stream.split();
    let remaining = Mutex::new(bytes_max);
    futures::try_join!(
        copy(from_one, to_other, &one.buckets, &remaining),
        copy(from_other, to_one, &other.buckets, &remaining),
    )?;
    Ok(())
}

async fn copy(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    buckets: &Buckets,
    remaining: &Mutex<u64>,
) -> io::Result<()> {
    let mut buffer = vec![0; BUFFER_BYTES];
    loop {
        let count = from.read(&mut buffer).await?;
        if count == 0 {
            return to.close().await;
        }
        let bytes = count as u64;
        {
            let mut remaining = remaining.lock().unwrap_or_else(PoisonError::into_inner);
            *remaining = remaining
                .checked_sub(bytes)
                .ok_or_else(|| io::Error::other("the circuit has reached its limit of bytes"))?;
        }
        to.write_all(&buffer[..count]).await?;
        to.flush().await?;
        // Backpressure: nothing is read during the pause, so the sender has to wait as well.
        let wait = take(buckets, bytes);
        if !wait.is_zero() {
            tokio::time::sleep(wait).await;
        }
    }
}

fn take(buckets: &Buckets, bytes: u64) -> Duration {
    let now = Instant::now();
    let waits = buckets.iter().map(|bucket| {
        let mut bucket = bucket.lock().unwrap_or_else(PoisonError::into_inner);
        bucket.take(bytes, now)
    });
    waits.max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use libp2p::tcp::tokio::TcpStream;
    use tokio::net::TcpListener;

    use super::*;
    use crate::token_bucket::Rate;

    /// Returns a member's end of a stream, and the relay's.
    async fn member(buckets: Buckets) -> (TcpStream, End<TcpStream>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let member = tokio::net::TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        let stream = TcpStream(listener.accept().await.unwrap().0);
        (TcpStream(member), End { stream, buckets })
    }

    /// Sends `bytes` bytes through a circuit and returns how many arrived.
    async fn send(bytes: usize, bytes_max: u64, buckets: Buckets) -> usize {
        let (mut sender, one) = member(buckets).await;
        let (mut receiver, other) = member(Buckets::new()).await;
        let sending = async {
            // Writing fails if the circuit ends first.
            let _ = sender.write_all(&vec![7; bytes]).await;
            let _ = sender.close().await;
        };
        let receiving = async {
            let mut received = Vec::new();
            let _ = receiver.read_to_end(&mut received).await;
            let _ = receiver.close().await;
            received.len()
        };
        let (_, (), received) = futures::join!(forward(one, other, bytes_max), sending, receiving);
        received
    }

    #[tokio::test]
    async fn a_circuit_ends_at_its_byte_limit() {
        assert_eq!(send(100_000, 100_000, Buckets::new()).await, 100_000);
        assert!(send(100_000, 50_000, Buckets::new()).await <= 50_000);
    }

    #[tokio::test(start_paused = true)]
    async fn throttling_a_sender_loses_no_bytes() {
        let rate = Rate {
            burst: 50_000,
            per_second: 100_000,
        };
        let bucket = Arc::new(Mutex::new(TokenBucket::new(rate, Instant::now())));
        let start = tokio::time::Instant::now();
        assert_eq!(send(250_000, u64::MAX, vec![bucket]).await, 250_000);
        let elapsed = start.elapsed().as_secs_f64();
        assert!(elapsed > 1.0, "{elapsed} s");
    }
}
