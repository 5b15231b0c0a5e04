//! The protocol `/webrtc-signaling/0.0.1`: the messages that two browsers exchange on a circuit
//! until they are connected directly.
//!
//! The dialler sends an offer, and the listener responds with an answer. Both send ICE candidates
//! as their browsers find them. Messages are protobuf with a length prefix (libp2p specification
//! `webrtc/webrtc.md`, section "Signaling Protocol").

use std::{
    future::poll_fn,
    io,
    task::{Context, Poll, ready},
};

use asynchronous_codec::Framed;
use futures::{AsyncRead, AsyncWrite, SinkExt as _, StreamExt as _};
use libp2p_swarm::StreamProtocol;

use crate::error::Error;

/// The name of the protocol, including its version.
pub(crate) const PROTOCOL: StreamProtocol = StreamProtocol::new("/webrtc-signaling/0.0.1");

/// Maximum size of a message, in bytes. A session description for data channels has less than 1
/// KiB, plus about 100 bytes for each candidate if the other side collects all candidates before it
/// sends the description.
const MESSAGE_BYTES_MAX: usize = 32 * 1024;

/// Maximum number of candidates from each side. A machine with several interfaces, IPv4, IPv6 and a
/// few servers finds about ten. Each candidate costs the browser about a hundred packets.
pub(crate) const CANDIDATES_MAX: usize = 128;

/// A signalling message.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Message {
    #[prost(enumeration = "Kind", optional, tag = "1")]
    pub(crate) kind: Option<i32>,
    #[prost(string, optional, tag = "2")]
    pub(crate) data: Option<String>,
}

/// The type of a message, which determines the content of [`Message::data`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, prost::Enumeration)]
#[repr(i32)]
pub(crate) enum Kind {
    /// The `sdp` of an `RTCSessionDescription` of type `offer`.
    SdpOffer = 0,
    /// The `sdp` of an `RTCSessionDescription` of type `answer`.
    SdpAnswer = 1,
    /// The JSON of an `RTCIceCandidateInit`, or `null` or `""` after the last.
    IceCandidate = 2,
}

impl Message {
    pub(crate) fn new(kind: Kind, data: String) -> Self {
        Self {
            kind: Some(kind as i32),
            data: Some(data),
        }
    }

    /// Returns the data if the message is of this kind, and otherwise an error with the text
    /// `error_text`.
    pub(crate) fn expect(self, kind: Kind, error_text: &'static str) -> Result<String, Error> {
        if self.kind != Some(kind as i32) {
            return Err(Error::Protocol(error_text));
        }
        Ok(self.data.unwrap_or_default())
    }
}

/// A signalling stream.
pub(crate) struct SignalingStream<S> {
    stream: Framed<S, prost_codec::Codec<Message>>,
}

impl<S: AsyncRead + AsyncWrite + Unpin> SignalingStream<S> {
    pub(crate) fn new(stream: S) -> Self {
        Self {
            stream: Framed::new(stream, prost_codec::Codec::new(MESSAGE_BYTES_MAX)),
        }
    }

    pub(crate) async fn send(&mut self, kind: Kind, data: String) -> Result<(), Error> {
        self.stream
            .send(Message::new(kind, data))
            .await
            .map_err(signaling_error)
    }

    /// Returns the next message, or `None` when the other side has closed its half of the stream.
    pub(crate) async fn receive(&mut self) -> Result<Option<Message>, Error> {
        poll_fn(|cx| self.poll_receive(cx)).await
    }

    pub(crate) fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Message>, Error>> {
        let message = ready!(self.stream.poll_next_unpin(cx));
        Poll::Ready(message.transpose().map_err(signaling_error))
    }

    /// Closes this side's half of the stream.
    pub(crate) async fn close(&mut self) -> Result<(), Error> {
        self.stream.close().await.map_err(signaling_error)
    }
}

fn signaling_error(error: prost_codec::Error) -> Error {
    Error::Signaling(io::Error::from(error))
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;

    use futures::{executor::block_on, io::Cursor};
    use proptest::prelude::*;

    use super::*;

    fn received(bytes: &[u8]) -> Result<Option<Message>, Error> {
        block_on(SignalingStream::new(Cursor::new(bytes.to_vec())).receive())
    }

    #[test]
    fn encodes_messages_as_specified() {
        for (kind, data, expected) in [
            (Kind::SdpOffer, "v=0", &b"\x07\x08\x00\x12\x03v=0"[..]),
            (Kind::SdpAnswer, "", b"\x04\x08\x01\x12\x00"),
            (Kind::IceCandidate, "null", b"\x08\x08\x02\x12\x04null"),
        ] {
            let mut stream = Cursor::new(Vec::new());
            block_on(SignalingStream::new(&mut stream).send(kind, data.into())).unwrap();
            assert_eq!(stream.into_inner(), expected);
            let message = received(expected).unwrap().expect("a message");
            assert_eq!(message.expect(kind, "").unwrap(), data);
        }
    }

    #[test]
    fn rejects_an_unexpected_kind_of_message() {
        for bytes in [&b"\x02\x08\x01"[..], b"\x00", b"\x05\x12\x03v=0", b"\x02\x08\x63"] {
            let message = received(bytes).unwrap().expect("a message");
            assert!(matches!(
                message.expect(Kind::SdpOffer, "expected an SDP offer"),
                Err(Error::Protocol(_))
            ));
        }
    }

    #[test]
    fn rejects_malformed_messages() {
        for bytes in [
            // A length of 32 KiB and 1 byte.
            &[0x81, 0x80, 0x02][..],
            // A length without an end.
            &[0xff; 12],
            // A text that is not valid UTF-8.
            &[0x03, 0x12, 0x01, 0xff],
            // A text that is longer than its message.
            &[0x02, 0x12, 0x05],
            // A stream that ends within a message.
            &[0x05, 0x08],
        ] {
            assert!(matches!(received(bytes), Err(Error::Signaling(_))), "{bytes:x?}");
        }
        assert_eq!(received(&[]).unwrap(), None);
    }

    proptest! {
        #[test]
        fn random_bytes_cause_no_panic(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
            let mut signaling = SignalingStream::new(Cursor::new(bytes));
            while let Ok(Some(_)) = block_on(signaling.receive()) {}
        }
    }

    #[test]
    fn closes_its_half_of_the_stream() {
        let mut stream = ClosableStream { is_closed: false };
        block_on(SignalingStream::new(&mut stream).close()).unwrap();
        assert!(stream.is_closed);
    }

    /// An empty stream that records whether it was closed.
    struct ClosableStream {
        is_closed: bool,
    }

    impl AsyncRead for ClosableStream {
        fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, _: &mut [u8]) -> Poll<io::Result<usize>> {
            Poll::Ready(Ok(0))
        }
    }

    impl AsyncWrite for ClosableStream {
        fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
            Poll::Ready(Ok(bytes.len()))
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_close(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            self.is_closed = true;
            Poll::Ready(Ok(()))
        }
    }
}
