//! The server side of a WebSocket (RFC 6455), as a stream of bytes. The layers above do not need
//! the boundaries of messages.
//!
//! Messages are not buffered as a whole: their payload goes to the reader as it arrives. A header
//! that announces a long message therefore costs no memory.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Instant,
};

use crate::token_bucket::{Rate, TokenBucket};
use bytes::{Buf as _, BytesMut};
use futures::{AsyncBufRead, AsyncRead, AsyncWrite};
use soketto::{
    Parsing,
    base::{Codec, Header, OpCode},
};

/// Maximum announced size of a message from a client, in bytes. Members send up to 192 KiB: 128 KiB
/// that Noise has buffered, and one message of 64 KiB. More than twice that leaves room for other
/// clients.
const MESSAGE_BYTES_MAX: usize = 512 * 1024;

/// Maximum size of a message to a client, in bytes: a whole Noise frame.
const OUTGOING_BYTES_MAX: usize = 64 * 1024;

/// Maximum size of the write buffer that an idle connection keeps, in bytes.
const IDLE_BUFFER_BYTES_MAX: usize = 4 * 1024;

/// Maximum size of a header, in bytes: 2, plus 8 for the length and 4 for the mask.
const HEADER_BYTES_MAX: usize = 14;

/// Maximum payload of a ping, pong or close message, in bytes.
const CONTROL_BYTES_MAX: usize = 125;

/// Rate limit for frames without data: pings, pongs and empty ones. No limit on bytes sees them.
const IDLE_FRAME_RATE: Rate = Rate {
    burst: 32,
    per_second: 2,
};

/// A socket after the WebSocket handshake.
#[derive(Debug)]
pub(super) struct WebSocket<S> {
    socket: S,
    codec: Codec,
    read_state: ReadState,
    /// The write buffer: encoded messages that the socket has not accepted yet.
    write_buffer: BytesMut,
    /// Whether a close message has been written. No other message may follow it.
    is_closed: bool,
    idle_frames: TokenBucket,
}

#[derive(Debug)]
enum ReadState {
    Header {
        bytes: [u8; HEADER_BYTES_MAX],
        count: usize,
    },
    /// The header of the current data message, adapted to its unread rest: length and mask apply to
    /// the next unread byte.
    Data(Header),
    Control {
        header: Header,
        payload: Vec<u8>,
    },
    Closed,
}

const NEXT_HEADER: ReadState = ReadState::Header {
    bytes: [0; HEADER_BYTES_MAX],
    count: 0,
};

impl<S: AsyncBufRead + AsyncWrite + Unpin> WebSocket<S> {
    pub(super) fn new(socket: S) -> Self {
        let mut codec = Codec::new();
        codec.set_max_data_size(MESSAGE_BYTES_MAX);
        Self {
            socket,
            codec,
            read_state: NEXT_HEADER,
            write_buffer: BytesMut::new(),
            is_closed: false,
            idle_frames: TokenBucket::new(IDLE_FRAME_RATE, Instant::now()),
        }
    }

    /// Reads until data is available or the client has closed the WebSocket. Handles control
    /// messages on the way.
    fn poll_data(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            match &mut self.read_state {
                ReadState::Data(header) if header.payload_len() > 0 => return Poll::Ready(Ok(())),
                ReadState::Data(_) => self.read_state = NEXT_HEADER,
                ReadState::Closed => return Poll::Ready(Ok(())),
                ReadState::Header { bytes, count } => {
                    let needed = match self.codec.decode_header(&bytes[..*count]).map_err(invalid)? {
                        Parsing::Done { value, .. } => {
                            let is_idle = value.opcode().is_control() || value.payload_len() == 0;
                            if is_idle && !self.idle_frames.try_take(Instant::now()) {
                                return Poll::Ready(Err(invalid("too many frames without data")));
                            }
                            self.read_state = payload_state(value)?;
                            continue;
                        }
                        Parsing::NeedMore(needed) => needed,
                    };
                    let rest = &mut bytes[*count..*count + needed];
                    *count += ready!(poll_read_some(&mut self.socket, cx, rest))?;
                }
                ReadState::Control { header, payload } if payload.len() < header.payload_len() => {
                    let mut rest = [0; CONTROL_BYTES_MAX];
                    let rest = &mut rest[..header.payload_len() - payload.len()];
                    let count = ready!(poll_read_some(&mut self.socket, cx, rest))?;
                    payload.extend_from_slice(&rest[..count]);
                }
                ReadState::Control { header, payload } => {
                    Codec::apply_mask(header, payload);
                    let (opcode, payload) = (header.opcode(), std::mem::take(payload));
                    self.read_state = if opcode == OpCode::Close {
                        ReadState::Closed
                    } else {
                        NEXT_HEADER
                    };
                    self.on_control(opcode, &payload);
                    // Data that the socket does not accept at once is sent with the next message.
                    let _ = self.poll_write_buffer(cx)?;
                }
            }
        }
    }

    fn on_control(&mut self, opcode: OpCode, payload: &[u8]) {
        match opcode {
            // Only one pong is buffered: a client that sends pings and does not read must not make
            // the buffer grow.
            OpCode::Ping if self.write_buffer.is_empty() => self.write(OpCode::Pong, payload),
            OpCode::Close => self.write_close(),
            _ => {}
        }
    }

    fn write_close(&mut self) {
        if !self.is_closed {
            self.write(OpCode::Close, &[]);
            self.is_closed = true;
        }
    }

    fn write(&mut self, opcode: OpCode, payload: &[u8]) {
        let mut header = Header::new(opcode);
        header.set_fin(true).set_payload_len(payload.len());
        self.write_buffer.extend_from_slice(self.codec.encode_header(&header));
        self.write_buffer.extend_from_slice(payload);
    }

    fn poll_write_buffer(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.write_buffer.is_empty() {
            match ready!(Pin::new(&mut self.socket).poll_write(cx, &self.write_buffer))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                count => self.write_buffer.advance(count),
            }
        }
        if self.write_buffer.capacity() > IDLE_BUFFER_BYTES_MAX {
            self.write_buffer = BytesMut::new();
        }
        Poll::Ready(Ok(()))
    }
}

/// Validates a header and returns the state for reading its payload.
fn payload_state(header: Header) -> io::Result<ReadState> {
    if !header.is_masked() {
        return Err(invalid("message from a client without a mask"));
    }
    match header.opcode() {
        OpCode::Binary | OpCode::Continue => Ok(ReadState::Data(header)),
        OpCode::Ping | OpCode::Pong | OpCode::Close => Ok(ReadState::Control {
            header,
            payload: Vec::new(),
        }),
        _ => Err(invalid("only binary messages are supported")),
    }
}

/// Reads at least one byte. The end of the stream is an error.
fn poll_read_some<S: AsyncRead + Unpin>(
    socket: &mut S,
    cx: &mut Context<'_>,
    buffer: &mut [u8],
) -> Poll<io::Result<usize>> {
    match ready!(Pin::new(socket).poll_read(cx, buffer))? {
        0 => Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into())),
        count => Poll::Ready(Ok(count)),
    }
}

fn invalid(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

impl<S: AsyncBufRead + AsyncWrite + Unpin> AsyncRead for WebSocket<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        ready!(this.poll_data(cx))?;
        let ReadState::Data(header) = &mut this.read_state else {
            return Poll::Ready(Ok(0));
        };
        let max = buffer.len().min(header.payload_len());
        if max == 0 {
            return Poll::Ready(Ok(0));
        }
        let count = ready!(poll_read_some(&mut this.socket, cx, &mut buffer[..max]))?;
        Codec::apply_mask(header, &mut buffer[..count]);
        // The mask consists of four bytes that repeat. Rotate it, so that it starts with the byte
        // for the next unread position.
        let rotation = u32::try_from(count % 4).unwrap_or_default() * 8;
        header.set_mask(header.mask().rotate_left(rotation));
        header.set_payload_len(header.payload_len() - count);
        Poll::Ready(Ok(count))
    }
}

impl<S: AsyncBufRead + AsyncWrite + Unpin> AsyncWrite for WebSocket<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        ready!(this.poll_write_buffer(cx))?;
        if this.is_closed {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let count = bytes.len().min(OUTGOING_BYTES_MAX);
        this.write(OpCode::Binary, &bytes[..count]);
        // If the socket is busy, the message stays in the write buffer and still counts as written.
        let _ = this.poll_write_buffer(cx)?;
        Poll::Ready(Ok(count))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        ready!(this.poll_write_buffer(cx))?;
        Pin::new(&mut this.socket).poll_flush(cx)
    }

    fn poll_close(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        this.write_close();
        ready!(this.poll_write_buffer(cx))?;
        Pin::new(&mut this.socket).poll_close(cx)
    }
}

#[cfg(test)]
mod tests {
    use futures::{AsyncReadExt as _, AsyncWriteExt as _, io::BufReader};
    use libp2p::tcp::tokio::TcpStream;
    use proptest::prelude::*;
    use tokio::net::TcpListener;

    use super::*;

    type Socket = WebSocket<BufReader<TcpStream>>;

    /// Returns a client's socket after the handshake, and the relay's end of it.
    async fn pair() -> (TcpStream, Socket) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = tokio::net::TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        let (server, _) = listener.accept().await.unwrap();
        (TcpStream(client), WebSocket::new(BufReader::new(TcpStream(server))))
    }

    fn message(opcode: OpCode, payload: &[u8]) -> Vec<u8> {
        let mut header = Header::new(opcode);
        header.set_fin(true).set_masked(true).set_mask(0x1234_5678);
        header.set_payload_len(payload.len());
        let mut masked = payload.to_vec();
        Codec::apply_mask(&header, &mut masked);
        [Codec::new().encode_header(&header), &masked].concat()
    }

    #[tokio::test]
    async fn joins_messages_into_one_stream_and_responds_to_control_messages() {
        let (mut client, mut server) = pair().await;
        let long = vec![7; 70_000];
        let sent = [
            message(OpCode::Binary, b"one"),
            message(OpCode::Binary, b""),
            message(OpCode::Ping, b"ping"),
            message(OpCode::Binary, &long),
            message(OpCode::Pong, b""),
            message(OpCode::Close, b""),
        ];
        let sending = async { client.write_all(&sent.concat()).await.unwrap() };
        let mut received = Vec::new();
        let (read, ()) = futures::join!(server.read_to_end(&mut received), sending);
        read.unwrap();
        assert_eq!(received, [b"one", &long[..]].concat());
        assert!(server.write_all(b"late").await.is_err());
        server.close().await.unwrap();
        let mut response = Vec::new();
        client.read_to_end(&mut response).await.unwrap();
        assert_eq!(response, [&[0x8a, 4][..], b"ping", &[0x88, 0]].concat());
    }

    #[tokio::test]
    async fn rejects_invalid_messages() {
        let unmasked = vec![0x82, 1, 7];
        let too_long = [&[0x82, 0xff][..], &(200_u64 << 20).to_be_bytes(), &[0; 4]].concat();
        for invalid in [
            unmasked,
            too_long,
            message(OpCode::Text, b"text"),
            vec![0x82, 0x85, 0, 0],
        ] {
            let (mut client, mut server) = pair().await;
            client.write_all(&invalid).await.unwrap();
            client.close().await.unwrap();
            assert!(
                server.read_to_end(&mut Vec::new()).await.is_err(),
                "{}",
                invalid.escape_ascii()
            );
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, cases: 32, ..ProptestConfig::default() })]

        #[test]
        fn messages_of_any_size_arrive_complete(chunks in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..300), 1..20), read_size in 1_usize..50) {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().unwrap();
            let received = runtime.block_on(async {
                let (mut client, mut server) = pair().await;
                for chunk in &chunks {
                    client.write_all(&message(OpCode::Binary, chunk)).await.unwrap();
                }
                client.write_all(&message(OpCode::Close, b"")).await.unwrap();
                let (mut received, mut buffer) = (Vec::new(), vec![0; read_size]);
                loop {
                    match server.read(&mut buffer).await.unwrap() {
                        0 => break received,
                        count => received.extend_from_slice(&buffer[..count]),
                    }
                }
            });
            prop_assert_eq!(received, chunks.concat());
        }
    }
}
