//! The client's codec: builds requests and reads their answers.

use futures::channel::oneshot;
use gossipstore_core::wire::bytes::Writer as _;
use gossipstore_relay_protocol::{
    admission,
    mailbox::WAIT_PROTOCOL,
    rendezvous::{
        self, Discover, DiscoverResponse, MessageType, Refusal, Register, RegisterResponse, RequestMessage,
        ResponseMessage, STATUS_OK, Unregister,
    },
};
use libp2p::PeerId;
use prost::Message as _;

use crate::{link::channels::StoreKey, options::Token};

/// The name under which members register.
pub(crate) type Namespace = String;

/// An opaque cursor with which a relay skips the members that it has already returned.
pub(crate) type Cookie = Vec<u8>;

/// A request to a relay.
#[derive(Debug)]
pub(crate) enum Request {
    Rendezvous(StoreKey, Box<RequestMessage>),
    /// Shows a token, or that there is none.
    Admission(Option<Token>),
    /// An encoded request for hints, and the receiver of its answer.
    Wait(Vec<u8>, oneshot::Sender<Vec<u8>>),
}

/// The outcome of a request. A request to unregister has none, nor has an accepted token. A missing
/// or malformed answer counts as [`Refusal::Unavailable`].
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Answer {
    /// The lifetime of the registration, in seconds.
    Registered(StoreKey, Result<u64, Refusal>),
    Discovered(StoreKey, Result<Discovered, Refusal>),
    /// The reason why the relay does not admit this device.
    NotAdmitted(String),
}

/// The members under a namespace.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct Discovered {
    pub(crate) namespace: Namespace,
    /// Each member with the remaining lifetime of its registration, in seconds.
    pub(crate) members: Vec<(PeerId, u64)>,
    pub(crate) cookie: Option<Cookie>,
}

impl Request {
    /// Registers a signed peer record.
    pub(super) fn register(store: StoreKey, namespace: Namespace, record: Vec<u8>, seconds: Option<u64>) -> Self {
        Self::Rendezvous(
            store,
            Box::new(RequestMessage {
                message_type: Some(MessageType::Register.into()),
                register: Some(Register {
                    namespace: Some(namespace),
                    record: Some(record.into()),
                    seconds,
                }),
                ..RequestMessage::default()
            }),
        )
    }

    /// Ends a registration.
    pub(crate) fn unregister(store: StoreKey, namespace: Namespace) -> Self {
        Self::Rendezvous(
            store,
            Box::new(RequestMessage {
                message_type: Some(MessageType::Unregister.into()),
                unregister: Some(Unregister {
                    namespace: Some(namespace),
                }),
                ..RequestMessage::default()
            }),
        )
    }

    /// Asks for up to `limit` members. With a cookie, only for new ones.
    pub(crate) fn discover(store: StoreKey, namespace: Namespace, limit: u64, cookie: Option<Cookie>) -> Self {
        Self::Rendezvous(
            store,
            Box::new(RequestMessage {
                message_type: Some(MessageType::Discover.into()),
                discover: Some(Discover {
                    namespace: Some(namespace),
                    limit: Some(limit),
                    cookie,
                }),
                ..RequestMessage::default()
            }),
        )
    }

    pub(super) fn protocol(&self) -> &'static str {
        match self {
            Self::Rendezvous(..) => rendezvous::PROTOCOL,
            Self::Admission(_) => admission::PROTOCOL,
            Self::Wait(..) => WAIT_PROTOCOL,
        }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let content = match self {
            Self::Rendezvous(_, message) => return message.encode_length_delimited_to_vec(),
            Self::Admission(token) => token.as_ref().map_or("", Token::text).as_bytes(),
            Self::Wait(request, _) => request,
        };
        let mut bytes = Vec::new();
        bytes.varint(content.len() as u64);
        bytes.put(content);
        bytes
    }

    /// Decodes the answer to this request, without its length prefix.
    pub(super) fn read_answer(self, bytes: &[u8]) -> Option<Answer> {
        let (store, request) = match self {
            Self::Rendezvous(store, request) => (store, request),
            Self::Admission(_) => return admission::read_refusal(bytes).map(Answer::NotAdmitted),
            // An error means that a later request has replaced this one.
            Self::Wait(_, reply) => return reply.send(bytes.into()).ok().and(None),
        };
        let message = ResponseMessage::decode(bytes).unwrap_or_default();
        if request.register.is_some() {
            let seconds =
                |answer: RegisterResponse| check_status(answer.status).and(answer.seconds.ok_or(Refusal::Unavailable));
            return Some(Answer::Registered(
                store,
                message.register.map_or(Err(Refusal::Unavailable), seconds),
            ));
        }
        let Discover { namespace, limit, .. } = request.discover?;
        let limit = limit.unwrap_or_default() as usize;
        let discovered = |answer: DiscoverResponse| {
            check_status(answer.status).map(|()| Discovered {
                namespace: namespace.unwrap_or_default(),
                members: answer
                    .registrations
                    .iter()
                    .take(limit)
                    .filter_map(read_member)
                    .collect(),
                cookie: answer.cookie,
            })
        };
        Some(Answer::Discovered(
            store,
            message.discover.map_or(Err(Refusal::Unavailable), discovered),
        ))
    }
}

fn check_status(status: Option<i32>) -> Result<(), Refusal> {
    match status {
        None | Some(STATUS_OK) => Ok(()),
        Some(status) => Err(Refusal::try_from(status).unwrap_or(Refusal::Unavailable)),
    }
}

/// Returns the registered member and its remaining lifetime. The signature is not checked: a relay
/// can invent members anyway, and each member authenticates when it is dialled.
fn read_member(registration: &Register) -> Option<(PeerId, u64)> {
    let envelope = Envelope::decode(registration.record.as_deref()?).ok()?;
    let record = PeerRecord::decode(&envelope.payload[..]).ok()?;
    Some((PeerId::from_bytes(&record.peer).ok()?, registration.seconds?))
}

/// A signed envelope (libp2p RFC 0002) with a [`PeerRecord`].
#[derive(Clone, PartialEq, prost::Message)]
struct Envelope {
    #[prost(bytes = "vec", tag = "3")]
    payload: Vec<u8>,
}

/// A peer record (libp2p RFC 0003).
#[derive(Clone, PartialEq, prost::Message)]
struct PeerRecord {
    #[prost(bytes = "vec", tag = "1")]
    peer: Vec<u8>,
}

#[cfg(test)]
mod tests {
    use libp2p::identity::Keypair;

    use super::{super::Requests, *};

    const STORE: StoreKey = StoreKey(1);

    fn discover() -> Request {
        Request::discover(STORE, "store".into(), 10, None)
    }

    fn register() -> Request {
        Request::register(STORE, "store".into(), Vec::new(), None)
    }

    #[test]
    fn reads_the_members_of_an_answer_and_skips_malformed_records() {
        let keypair = Keypair::generate_ed25519();
        let registration = |record: Vec<u8>| Register {
            namespace: Some("store".into()),
            record: Some(record.into()),
            seconds: Some(60),
        };
        let message = ResponseMessage {
            message_type: None,
            register: None,
            discover: Some(DiscoverResponse {
                registrations: [vec![0xff; 9], Requests::new(&keypair).unwrap().record, Vec::new()]
                    .map(registration)
                    .into(),
                cookie: Some(vec![7]),
                status: Some(STATUS_OK),
            }),
        };
        let expected = Discovered {
            namespace: "store".into(),
            members: vec![(keypair.public().to_peer_id(), 60)],
            cookie: Some(vec![7]),
        };
        let answer = discover().read_answer(&message.encode_to_vec());
        assert_eq!(answer, Some(Answer::Discovered(STORE, Ok(expected))));
    }

    #[test]
    fn reports_the_status_of_a_refusal() {
        let answer = register().read_answer(&[0x08, 1, 0x1a, 2, 0x08, 102]);
        assert_eq!(answer, Some(Answer::Registered(STORE, Err(Refusal::InvalidTtl))));
        let answer = discover().read_answer(&[0x08, 4, 0x32, 2, 0x18, 103]);
        assert_eq!(answer, Some(Answer::Discovered(STORE, Err(Refusal::InvalidCookie))));
    }

    #[test]
    fn counts_anything_but_an_answer_as_a_failure() {
        for bytes in [
            Vec::new(),
            vec![0xff; 20],
            discover().encode()[1..].to_vec(),
            register().encode()[1..].to_vec(),
        ] {
            let failed = Refusal::Unavailable;
            assert_eq!(
                register().read_answer(&bytes),
                Some(Answer::Registered(STORE, Err(failed)))
            );
            assert_eq!(
                discover().read_answer(&bytes),
                Some(Answer::Discovered(STORE, Err(failed)))
            );
            assert_eq!(Request::unregister(STORE, "store".into()).read_answer(&bytes), None);
        }
    }
}
