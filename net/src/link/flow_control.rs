//! Flow control: the reader of a stream acknowledges the bytes that it has read, and the writer
//! waits when too many bytes are unacknowledged (backpressure). See section 6 of core/PROTOCOL.md.
//!
//! Browsers do not limit this themselves. On a data channel that has just opened they send more and
//! more data at once, until the sender's sockets are full and hundreds of packets are dropped. Then
//! the rest is sent only by retransmission timers for several seconds. Without a limit, data that
//! the other end does not read would also accumulate in its memory.
//!
//! ```text
//! in the other direction of the stream: bytes, each how many more times 32 KiB were read
//! (1 to 255)
//! ```

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};

use futures::{AsyncRead, AsyncWrite};

/// The number of bytes per unit of acknowledgement. It is small compared with the window, so that
/// the writer learns of free space long before it has to wait.
const ACK_UNIT_BYTES: usize = 32 * 1024;

/// The other end acknowledged zero bytes, or more than were sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("it acknowledged data that was never sent")]
pub(crate) struct AckOverflow;

/// The writing end of a stream. It accepts data only while the unacknowledged bytes fit into the
/// window.
#[derive(Debug)]
pub(crate) struct SendHalf<S> {
    stream: S,
    /// The number of unacknowledged bytes.
    in_flight: usize,
    /// The limit of unacknowledged bytes.
    window: usize,
}

impl<S: AsyncRead + AsyncWrite + Unpin> SendHalf<S> {
    pub(crate) fn new(stream: S, window: usize) -> Self {
        Self {
            stream,
            in_flight: 0,
            window,
        }
    }

    /// Reads the acknowledgements that have arrived. Returns pending when there are no more, and
    /// the task is woken by the next one.
    pub(crate) fn poll_acks(&mut self, cx: &mut Context<'_>) -> Poll<io::Error> {
        let mut acknowledgements = [0; 16];
        loop {
            match ready!(Pin::new(&mut self.stream).poll_read(cx, &mut acknowledgements)) {
                Ok(0) => return Poll::Ready(io::ErrorKind::UnexpectedEof.into()),
                Ok(count) => {
                    for &units in &acknowledgements[..count] {
                        let bytes = usize::from(units) * ACK_UNIT_BYTES;
                        if bytes == 0 || bytes > self.in_flight {
                            return Poll::Ready(io::Error::new(io::ErrorKind::InvalidData, AckOverflow));
                        }
                        self.in_flight -= bytes;
                    }
                }
                Err(error) => return Poll::Ready(error),
            }
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for SendHalf<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if let Poll::Ready(error) = self.poll_acks(cx) {
            return Poll::Ready(Err(error));
        }
        let available = self.window - self.in_flight;
        if available == 0 {
            // Flush first: the other end can acknowledge only data that it has received.
            ready!(Pin::new(&mut self.stream).poll_flush(cx))?;
            return Poll::Pending;
        }
        let chunk = &bytes[..bytes.len().min(available)];
        let count = ready!(Pin::new(&mut self.stream).poll_write(cx, chunk))?;
        self.in_flight += count;
        Poll::Ready(Ok(count))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_close(cx)
    }
}

/// The reading end of a stream. It acknowledges the data that it reads.
#[derive(Debug)]
pub(crate) struct RecvHalf<S> {
    stream: S,
    /// The number of bytes read and not acknowledged yet.
    unacknowledged: usize,
    is_flushed: bool,
    /// The other end no longer accepts acknowledgements. Data that it has already sent can still be
    /// read.
    is_ack_closed: bool,
}

impl<S: AsyncRead + AsyncWrite + Unpin> RecvHalf<S> {
    pub(crate) fn new(stream: S) -> Self {
        Self {
            stream,
            unacknowledged: 0,
            is_flushed: true,
            is_ack_closed: false,
        }
    }

    /// Sends the due acknowledgements. Those that cannot be sent yet follow at the next call, for
    /// which the task is woken.
    fn acknowledge(&mut self, cx: &mut Context<'_>) {
        if !self.is_ack_closed {
            self.is_ack_closed = matches!(self.poll_send_acks(cx), Poll::Ready(Err(_)));
        }
    }

    fn poll_send_acks(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while let Some(units) = self.next_ack() {
            if ready!(Pin::new(&mut self.stream).poll_write(cx, &[units]))? == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.unacknowledged -= usize::from(units) * ACK_UNIT_BYTES;
            self.is_flushed = false;
        }
        if !self.is_flushed {
            ready!(Pin::new(&mut self.stream).poll_flush(cx))?;
            self.is_flushed = true;
        }
        Poll::Ready(Ok(()))
    }

    fn next_ack(&self) -> Option<u8> {
        let units = self.unacknowledged / ACK_UNIT_BYTES;
        (units > 0).then(|| u8::try_from(units).unwrap_or(u8::MAX))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for RecvHalf<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let read = Pin::new(&mut self.stream).poll_read(cx, buffer);
        if let Poll::Ready(Ok(count)) = read {
            self.unacknowledged += count;
        }
        self.acknowledge(cx);
        read
    }
}

#[cfg(test)]
mod tests {
    use std::{cell::RefCell, rc::Rc, task::Waker};

    use super::*;

    const WINDOW_BYTES: usize = 256 * 1024;

    /// One end of two pipes. If it is stuck, it accepts no data.
    #[derive(Clone, Default)]
    struct End {
        incoming: Rc<RefCell<Vec<u8>>>,
        outgoing: Rc<RefCell<Vec<u8>>>,
        is_blocked: bool,
        is_closed: bool,
    }

    impl End {
        fn pair() -> (Self, Self) {
            let one = Self::default();
            let other = Self {
                incoming: Rc::clone(&one.outgoing),
                outgoing: Rc::clone(&one.incoming),
                ..Self::default()
            };
            (one, other)
        }
    }

    impl AsyncRead for End {
        fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
            let mut incoming = self.incoming.borrow_mut();
            let count = incoming.len().min(buffer.len());
            if count == 0 && !self.is_closed {
                return Poll::Pending;
            }
            buffer[..count].copy_from_slice(&incoming[..count]);
            incoming.drain(..count);
            Poll::Ready(Ok(count))
        }
    }

    impl AsyncWrite for End {
        fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
            if self.is_blocked {
                return Poll::Pending;
            }
            if self.is_closed {
                return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
            }
            self.outgoing.borrow_mut().extend_from_slice(bytes);
            Poll::Ready(Ok(bytes.len()))
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
    }

    fn write(sender: &mut SendHalf<End>, bytes: usize) -> Poll<io::Result<usize>> {
        Pin::new(sender).poll_write(&mut Context::from_waker(Waker::noop()), &vec![7; bytes])
    }

    fn read(receiver: &mut RecvHalf<End>, bytes: usize) -> Poll<io::Result<usize>> {
        Pin::new(receiver).poll_read(&mut Context::from_waker(Waker::noop()), &mut vec![0; bytes])
    }

    fn count(done: Poll<io::Result<usize>>) -> Option<usize> {
        match done {
            Poll::Ready(done) => Some(done.unwrap()),
            Poll::Pending => None,
        }
    }

    #[test]
    fn limits_unacknowledged_bytes_to_the_window() {
        let (one, other) = End::pair();
        let (mut sender, mut receiver) = (SendHalf::new(one, WINDOW_BYTES), RecvHalf::new(other));
        assert_eq!(count(write(&mut sender, WINDOW_BYTES - 1)), Some(WINDOW_BYTES - 1));
        assert_eq!(count(write(&mut sender, 2)), Some(1));
        assert_eq!(count(write(&mut sender, 1)), None);

        assert_eq!(count(read(&mut receiver, ACK_UNIT_BYTES - 1)), Some(ACK_UNIT_BYTES - 1));
        assert_eq!(count(write(&mut sender, 1)), None);
        assert_eq!(count(read(&mut receiver, 1)), Some(1));
        assert_eq!(count(write(&mut sender, WINDOW_BYTES)), Some(ACK_UNIT_BYTES));
        assert_eq!(count(write(&mut sender, 1)), None);

        // A large read is acknowledged with a single byte.
        assert_eq!(count(read(&mut receiver, 2 * WINDOW_BYTES)), Some(WINDOW_BYTES));
        assert_eq!(*sender.stream.incoming.borrow(), [8]);
        assert_eq!(count(write(&mut sender, 2 * WINDOW_BYTES)), Some(WINDOW_BYTES));
    }

    #[test]
    fn delays_acknowledgements_without_blocking_reads() {
        let (one, other) = End::pair();
        let mut receiver = RecvHalf::new(other);
        receiver.stream.is_blocked = true;
        let chunk = vec![7; 200 * ACK_UNIT_BYTES];
        for _ in 0..2 {
            one.outgoing.borrow_mut().extend_from_slice(&chunk);
            assert_eq!(count(read(&mut receiver, chunk.len())), Some(chunk.len()));
        }
        receiver.stream.is_blocked = false;
        assert_eq!(count(read(&mut receiver, 1)), None);
        assert_eq!(*one.incoming.borrow(), [255, 145]);
    }

    #[test]
    fn reads_the_remaining_data_after_acknowledgements_fail() {
        let (one, other) = End::pair();
        let mut receiver = RecvHalf::new(other);
        receiver.stream.is_closed = true;
        one.outgoing.borrow_mut().resize(3 * ACK_UNIT_BYTES, 7);
        assert_eq!(count(read(&mut receiver, 2 * ACK_UNIT_BYTES)), Some(2 * ACK_UNIT_BYTES));
        assert_eq!(count(read(&mut receiver, 2 * ACK_UNIT_BYTES)), Some(ACK_UNIT_BYTES));
        assert_eq!(count(read(&mut receiver, 1)), Some(0));
    }

    #[test]
    fn fails_on_an_acknowledgement_of_data_that_was_never_sent() {
        for (sent, acknowledged) in [(10, 0), (10, 1), (ACK_UNIT_BYTES, 2), (WINDOW_BYTES, 255)] {
            let (one, other) = End::pair();
            let mut sender = SendHalf::new(one, WINDOW_BYTES);
            assert_eq!(count(write(&mut sender, sent)), Some(sent));
            other.outgoing.borrow_mut().push(acknowledged);
            let Poll::Ready(Err(error)) = write(&mut sender, 1) else {
                panic!("an acknowledgement of {acknowledged} blocks was accepted after {sent} bytes");
            };
            assert!(error.get_ref().is_some_and(|error| error.is::<AckOverflow>()));
        }
    }

    #[test]
    fn writes_nothing_after_the_acknowledgements_have_ended() {
        let mut sender = SendHalf::new(End::default(), WINDOW_BYTES);
        sender.stream.is_closed = true;
        let Poll::Ready(Err(error)) = write(&mut sender, 1) else {
            panic!("data was written");
        };
        assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
    }
}
