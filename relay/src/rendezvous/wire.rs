//! The server's codec: converts protobuf messages to requests, and responses to messages.

use std::io;

use asynchronous_codec::FramedRead;
use futures::{AsyncRead, AsyncWrite, AsyncWriteExt as _, StreamExt as _};
use gossipstore_relay_protocol::rendezvous::{
    self, Discover, DiscoverResponse, MessageType, Refusal, Register, RegisterResponse, RequestMessage,
    ResponseMessage, STATUS_OK, Unregister,
};
use libp2p::{StreamProtocol, request_response};
use prost::Message as _;

use super::registry::{Discovered, Found};
use crate::limits::RECORD_BYTES_MAX;

pub(crate) const PROTOCOL: StreamProtocol = StreamProtocol::new(rendezvous::PROTOCOL);

/// Maximum size of a request, in bytes. It is twice the longest record, so that a record that is
/// slightly too long gets a response with the reason.
const REQUEST_BYTES_MAX: usize = 2 * RECORD_BYTES_MAX;

/// A request from a member.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Request {
    /// Registers the member, so that others find it.
    Register(Register),
    /// Ends a registration. This request has no response.
    Unregister(Unregister),
    /// Asks for the members under a namespace.
    Discover(Discover),
}

/// A response to a member.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Response {
    /// The lifetime of the registration, in seconds.
    Register(Result<u64, Refusal>),
    /// The members under the namespace.
    Discover(Result<Discovered, Refusal>),
}

impl Response {
    pub(crate) fn is_refusal(&self) -> bool {
        matches!(self, Self::Register(Err(_)) | Self::Discover(Err(_)))
    }
}

impl TryFrom<RequestMessage> for Request {
    type Error = io::Error;

    fn try_from(message: RequestMessage) -> io::Result<Self> {
        let request = match message
            .message_type
            .and_then(|number| MessageType::try_from(number).ok())
        {
            Some(MessageType::Register) => message.register.map(Self::Register),
            Some(MessageType::Unregister) => message.unregister.map(Self::Unregister),
            Some(MessageType::Discover) => message.discover.map(Self::Discover),
            Some(MessageType::RegisterResponse | MessageType::DiscoverResponse) | None => None,
        };
        request.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "the message is not a request"))
    }
}

impl From<Response> for ResponseMessage {
    fn from(response: Response) -> Self {
        let mut message = Self::default();
        match response {
            Response::Register(outcome) => {
                message.message_type = Some(MessageType::RegisterResponse.into());
                message.register = Some(RegisterResponse {
                    status: Some(outcome.map_or_else(|refusal| refusal as i32, |_| STATUS_OK)),
                    seconds: outcome.ok(),
                });
            }
            Response::Discover(outcome) => {
                message.message_type = Some(MessageType::DiscoverResponse.into());
                message.discover = Some(match outcome {
                    Ok(Discovered { registrations, cookie }) => DiscoverResponse {
                        registrations: registrations.into_iter().map(Register::from).collect(),
                        cookie: Some(cookie.into_bytes()),
                        status: Some(STATUS_OK),
                    },
                    Err(refusal) => DiscoverResponse {
                        registrations: Vec::new(),
                        cookie: None,
                        status: Some(refusal as i32),
                    },
                });
            }
        }
        message
    }
}

impl From<Found> for Register {
    fn from(found: Found) -> Self {
        Self {
            namespace: Some(found.namespace.to_string()),
            record: Some(found.record),
            seconds: Some(found.seconds),
        }
    }
}

/// Reads requests and writes responses.
#[derive(Clone, Default, Debug)]
pub(crate) struct Codec;

impl request_response::Codec for Codec {
    type Protocol = StreamProtocol;
    type Request = Request;
    type Response = Response;

    async fn read_request<T>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<Request>
    where
        T: AsyncRead + Unpin + Send,
    {
        let mut messages = FramedRead::new(io, prost_codec::Codec::<RequestMessage>::new(REQUEST_BYTES_MAX));
        let message = messages.next().await.ok_or(io::ErrorKind::UnexpectedEof)??;
        message.try_into()
    }

    async fn write_response<T>(&mut self, _: &StreamProtocol, io: &mut T, response: Response) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        let bytes = ResponseMessage::from(response).encode_length_delimited_to_vec();
        io.write_all(&bytes).await
    }

    async fn read_response<T>(&mut self, _: &StreamProtocol, _: &mut T) -> io::Result<Response>
    where
        T: AsyncRead + Unpin + Send,
    {
        Err(unsupported())
    }

    async fn write_request<T>(&mut self, _: &StreamProtocol, _: &mut T, _: Request) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        Err(unsupported())
    }
}

fn unsupported() -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, "the relay sends no rendezvous requests")
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use bytes::Bytes;
    use futures::{executor::block_on, io::Cursor};
    use libp2p::PeerId;
    use proptest::{collection::vec, prelude::*};
    use request_response::Codec as _;

    use super::{
        super::{Rendezvous, namespace::Namespace, registry::Registry},
        *,
    };
    use crate::{limits::DISCOVERED_BYTES_MAX, source::Source};

    fn read(bytes: &[u8]) -> io::Result<Request> {
        block_on(Codec.read_request(&PROTOCOL, &mut Cursor::new(bytes)))
    }

    fn encode(response: Response) -> Vec<u8> {
        let mut bytes = Cursor::new(Vec::new());
        block_on(Codec.write_response(&PROTOCOL, &mut bytes, response)).unwrap();
        bytes.into_inner()
    }

    /// Returns encoded requests, as the specification defines them, and their decoded form.
    fn requests() -> [(&'static [u8], Request); 6] {
        let namespace = || Some("ab".to_owned());
        [
            (
                b"\x0e\x08\x00\x12\x0a\x0a\x02ab\x12\x01\x07\x18\xac\x02",
                Request::Register(Register {
                    namespace: namespace(),
                    record: Some(Bytes::from_static(b"\x07")),
                    seconds: Some(300),
                }),
            ),
            (b"\x04\x08\x00\x12\x00", Request::Register(Register::default())),
            (
                b"\x08\x08\x02\x22\x04\x0a\x02ab",
                Request::Unregister(Unregister { namespace: namespace() }),
            ),
            (
                b"\x0d\x08\x03\x2a\x09\x0a\x02ab\x10\x09\x1a\x01c",
                Request::Discover(Discover {
                    namespace: namespace(),
                    limit: Some(9),
                    cookie: Some(b"c".into()),
                }),
            ),
            (b"\x04\x08\x03\x2a\x00", Request::Discover(Discover::default())),
            // A field of a response, a field of a later version, and the start of another message.
            (
                b"\x08\x08\x03\x2a\x00\x32\x00\x38\x01\x04",
                Request::Discover(Discover::default()),
            ),
        ]
    }

    #[test]
    fn reads_requests_as_specified() {
        for (bytes, request) in requests() {
            assert_eq!(read(bytes).unwrap(), request, "{bytes:02x?}");
        }
    }

    #[test]
    fn rejects_messages_that_are_not_requests() {
        let cases: [(&str, &[u8], io::ErrorKind); 8] = [
            ("nothing", b"", io::ErrorKind::UnexpectedEof),
            ("an empty message", b"\x00", io::ErrorKind::InvalidData),
            ("no kind", b"\x02\x2a\x00", io::ErrorKind::InvalidData),
            ("an unknown kind", b"\x04\x08\x09\x2a\x00", io::ErrorKind::InvalidData),
            (
                "a kind without its content",
                b"\x04\x08\x03\x12\x00",
                io::ErrorKind::InvalidData,
            ),
            ("a response", b"\x04\x08\x04\x32\x00", io::ErrorKind::InvalidData),
            (
                "a namespace that is not valid text",
                b"\x07\x08\x02\x22\x03\x0a\x01\xff",
                io::ErrorKind::InvalidData,
            ),
            // Rejected by its length prefix: no further byte has arrived.
            ("too long a message", b"\x81\x40", io::ErrorKind::InvalidData),
        ];
        for (case, bytes, expected) in cases {
            assert_eq!(read(bytes).unwrap_err().kind(), expected, "{case}");
        }
    }

    #[test]
    fn writes_responses_as_specified() {
        let found = Found {
            namespace: Namespace::new("ab".into()).unwrap(),
            record: Bytes::from_static(b"\x07"),
            seconds: 300,
        };
        let discovered = |registrations| Discovered {
            registrations,
            cookie: "c".into(),
        };
        let cases: [(Response, &[u8]); 5] = [
            (Response::Register(Ok(300)), b"\x09\x08\x01\x1a\x05\x08\x00\x18\xac\x02"),
            (
                Response::Register(Err(Refusal::InvalidNamespace)),
                b"\x06\x08\x01\x1a\x02\x08\x64",
            ),
            (
                Response::Discover(Ok(discovered(vec![found]))),
                b"\x15\x08\x04\x32\x11\x0a\x0a\x0a\x02ab\x12\x01\x07\x18\xac\x02\x12\x01c\x18\x00",
            ),
            (
                Response::Discover(Ok(discovered(Vec::new()))),
                b"\x09\x08\x04\x32\x05\x12\x01c\x18\x00",
            ),
            (
                Response::Discover(Err(Refusal::Unavailable)),
                b"\x07\x08\x04\x32\x03\x18\x90\x03",
            ),
        ];
        for (response, expected) in cases {
            assert_eq!(encode(response), expected);
        }
    }

    #[test]
    fn the_largest_responses_use_nearly_the_whole_size_limit() {
        let now = Instant::now();
        let namespace = Namespace::new("n".repeat(255)).unwrap();
        for record_bytes in [300, RECORD_BYTES_MAX] {
            let mut registry = Registry::new(1_000, 1_000);
            for _ in 0..1_000 {
                let record = Bytes::from(vec![0; record_bytes]);
                let ends = now + Duration::from_mins(10);
                registry
                    .register(PeerId::random(), Source::LOCAL, namespace.clone(), record, ends, now)
                    .unwrap();
            }
            let discovered = registry
                .discover(&PeerId::random(), &namespace, None, usize::MAX, now)
                .unwrap();
            let rest = encode(Response::Discover(Ok(Discovered {
                registrations: Vec::new(),
                ..discovered.clone()
            })));
            let bytes = encode(Response::Discover(Ok(discovered))).len() - rest.len();
            // The two length prefixes around the registrations have grown, too, by two bytes each.
            assert!(bytes <= DISCOVERED_BYTES_MAX + 4);
            assert!(bytes >= DISCOVERED_BYTES_MAX - 2 * RECORD_BYTES_MAX);
        }
    }

    /// Checks that the server reads these bytes and responds without a panic.
    fn assert_no_panic(bytes: &[u8]) {
        if let Ok(request) = read(bytes) {
            let mut rendezvous = Rendezvous::new(1, 1);
            let (member, now) = (PeerId::random(), Instant::now());
            rendezvous.on_connected(member, Source::LOCAL, now);
            rendezvous.respond(member, request, now).map(encode);
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(1_000) })]

        #[test]
        fn random_bytes_cause_no_panic(mut bytes in vec(any::<u8>(), 0..200), kind in 0_u8..5) {
            assert_no_panic(&bytes);
            // A valid beginning makes the decoder read further.
            let length = bytes.len() as u8;
            bytes.splice(0..0, [length + 2, 0x08, kind]);
            assert_no_panic(&bytes);
        }

        #[test]
        fn altered_requests_cause_no_panic(nth in 0..requests().len(), at in any::<prop::sample::Index>(), byte in any::<u8>()) {
            let mut bytes = requests()[nth].0.to_vec();
            let at = at.index(bytes.len());
            bytes[at] = byte;
            assert_no_panic(&bytes);
            assert_no_panic(&bytes[..at]);
        }
    }
}
