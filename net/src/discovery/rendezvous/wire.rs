//! The messages of the rendezvous protocol: protobuf with a length prefix. Only the fields that a
//! member uses are declared.

use libp2p::PeerId;
use prost::Message as _;

/// The name under which members register.
pub(crate) type Namespace = String;

/// A relay's note of the members that it has reported already.
pub(crate) type Cookie = Vec<u8>;

/// A request to a relay.
#[derive(Debug)]
pub(crate) struct Request(Asked);

/// The outcome of a request. A request to unregister has none.
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Answer {
    /// The lifetime of the registration, in seconds.
    Registered(Result<u64, Refusal>),
    Discovered(Result<Discovered, Refusal>),
}

/// The members under a namespace.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct Discovered {
    pub(crate) namespace: Namespace,
    /// Each member with the remaining lifetime of its registration, in seconds.
    pub(crate) members: Vec<(PeerId, u64)>,
    pub(crate) cookie: Option<Cookie>,
}

/// The status of a failed request, as the specification numbers it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Refusal(pub(crate) i32);

impl Refusal {
    pub(crate) const INVALID_TTL: Self = Self(102);
    pub(crate) const INVALID_COOKIE: Self = Self(103);
    /// Also stands for a missing or malformed answer.
    pub(crate) const UNAVAILABLE: Self = Self(400);
}

impl Request {
    /// Registers a signed peer record.
    pub(super) fn register(namespace: Namespace, record: Vec<u8>, seconds: Option<u64>) -> Self {
        let register = Some(Register {
            namespace,
            record,
            seconds,
        });
        Self(Asked {
            register,
            ..Asked::of_kind(REGISTER)
        })
    }

    /// Ends a registration.
    pub(crate) fn unregister(namespace: Namespace) -> Self {
        let unregister = Some(Query {
            namespace,
            ..Query::default()
        });
        Self(Asked {
            unregister,
            ..Asked::of_kind(UNREGISTER)
        })
    }

    /// Asks for up to `limit` members. With a cookie, only for new ones.
    pub(crate) fn discover(namespace: Namespace, limit: u64, cookie: Option<Cookie>) -> Self {
        let discover = Some(Query {
            namespace,
            limit: Some(limit),
            cookie,
        });
        Self(Asked {
            discover,
            ..Asked::of_kind(DISCOVER)
        })
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        self.0.encode_length_delimited_to_vec()
    }

    /// Decodes the answer to this request, without its length prefix.
    pub(super) fn read_answer(self, bytes: &[u8]) -> Option<Answer> {
        let answered = Answered::decode(bytes).unwrap_or_default();
        if self.0.register.is_some() {
            let seconds = |answer: RegisterAnswer| check(answer.status).and(answer.seconds.ok_or(Refusal::UNAVAILABLE));
            return Some(Answer::Registered(
                answered.register.map_or(Err(Refusal::UNAVAILABLE), seconds),
            ));
        }
        let Query { namespace, limit, .. } = self.0.discover?;
        let limit = limit.unwrap_or_default() as usize;
        let discovered = |answer: DiscoverAnswer| {
            check(answer.status).map(|()| Discovered {
                namespace,
                members: answer
                    .registrations
                    .iter()
                    .take(limit)
                    .filter_map(Register::member)
                    .collect(),
                cookie: answer.cookie,
            })
        };
        Some(Answer::Discovered(
            answered.discover.map_or(Err(Refusal::UNAVAILABLE), discovered),
        ))
    }
}

fn check(status: i32) -> Result<(), Refusal> {
    if status == OK { Ok(()) } else { Err(Refusal(status)) }
}

const REGISTER: i32 = 0;
const UNREGISTER: i32 = 2;
const DISCOVER: i32 = 3;

/// The status of a successful request.
const OK: i32 = 0;

/// The fields of a message that a client writes.
#[derive(Clone, PartialEq, prost::Message)]
struct Asked {
    #[prost(int32, required, tag = "1")]
    kind: i32,
    #[prost(message, optional, tag = "2")]
    register: Option<Register>,
    #[prost(message, optional, tag = "4")]
    unregister: Option<Query>,
    #[prost(message, optional, tag = "5")]
    discover: Option<Query>,
}

impl Asked {
    fn of_kind(kind: i32) -> Self {
        Self {
            kind,
            ..Self::default()
        }
    }
}

/// `Discover` of the specification. With only a namespace, it is `Unregister`.
#[derive(Clone, PartialEq, prost::Message)]
struct Query {
    #[prost(string, tag = "1")]
    namespace: String,
    #[prost(uint64, optional, tag = "2")]
    limit: Option<u64>,
    #[prost(bytes = "vec", optional, tag = "3")]
    cookie: Option<Vec<u8>>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Register {
    #[prost(string, tag = "1")]
    namespace: String,
    /// An [`Envelope`].
    #[prost(bytes = "vec", tag = "2")]
    record: Vec<u8>,
    #[prost(uint64, optional, tag = "3")]
    seconds: Option<u64>,
}

impl Register {
    /// Returns the registered member. The signature is not checked: a relay can invent members
    /// anyway, and each member authenticates when it is dialled.
    fn member(&self) -> Option<(PeerId, u64)> {
        let envelope = Envelope::decode(&self.record[..]).ok()?;
        let record = Record::decode(&envelope.payload[..]).ok()?;
        Some((PeerId::from_bytes(&record.peer).ok()?, self.seconds?))
    }
}

/// A signed envelope (libp2p RFC 0002) with a [`Record`].
#[derive(Clone, PartialEq, prost::Message)]
struct Envelope {
    #[prost(bytes = "vec", tag = "3")]
    payload: Vec<u8>,
}

/// A peer record (libp2p RFC 0003).
#[derive(Clone, PartialEq, prost::Message)]
struct Record {
    #[prost(bytes = "vec", tag = "1")]
    peer: Vec<u8>,
}

/// The fields of a message that a client reads.
#[derive(Clone, PartialEq, prost::Message)]
struct Answered {
    #[prost(message, optional, tag = "3")]
    register: Option<RegisterAnswer>,
    #[prost(message, optional, tag = "6")]
    discover: Option<DiscoverAnswer>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct RegisterAnswer {
    #[prost(int32, tag = "1")]
    status: i32,
    #[prost(uint64, optional, tag = "3")]
    seconds: Option<u64>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct DiscoverAnswer {
    #[prost(message, repeated, tag = "1")]
    registrations: Vec<Register>,
    #[prost(bytes = "vec", optional, tag = "2")]
    cookie: Option<Vec<u8>>,
    #[prost(int32, tag = "3")]
    status: i32,
}

#[cfg(test)]
mod tests {
    use libp2p::identity::Keypair;

    use super::{super::Rendezvous, *};

    fn discover() -> Request {
        Request::discover("store".into(), 10, None)
    }

    fn register() -> Request {
        Request::register("store".into(), Vec::new(), None)
    }

    #[test]
    fn reads_the_members_of_an_answer_and_skips_malformed_records() {
        let keypair = Keypair::generate_ed25519();
        let listed = |record| Register {
            namespace: "store".into(),
            record,
            seconds: Some(60),
        };
        let answered = Answered {
            register: None,
            discover: Some(DiscoverAnswer {
                registrations: [vec![0xff; 9], Rendezvous::new(&keypair).unwrap().record, Vec::new()]
                    .map(listed)
                    .into(),
                cookie: Some(vec![7]),
                status: OK,
            }),
        };
        let expected = Discovered {
            namespace: "store".into(),
            members: vec![(keypair.public().to_peer_id(), 60)],
            cookie: Some(vec![7]),
        };
        let answer = discover().read_answer(&answered.encode_to_vec());
        assert_eq!(answer, Some(Answer::Discovered(Ok(expected))));
    }

    #[test]
    fn reports_the_status_of_a_refusal() {
        let answer = register().read_answer(&[0x08, 1, 0x1a, 2, 0x08, 102]);
        assert_eq!(answer, Some(Answer::Registered(Err(Refusal::INVALID_TTL))));
        let answer = discover().read_answer(&[0x08, 4, 0x32, 2, 0x18, 103]);
        assert_eq!(answer, Some(Answer::Discovered(Err(Refusal::INVALID_COOKIE))));
    }

    #[test]
    fn counts_anything_but_an_answer_as_a_failure() {
        for bytes in [
            Vec::new(),
            vec![0xff; 20],
            discover().0.encode_to_vec(),
            register().0.encode_to_vec(),
        ] {
            let failed = Refusal::UNAVAILABLE;
            assert_eq!(register().read_answer(&bytes), Some(Answer::Registered(Err(failed))));
            assert_eq!(discover().read_answer(&bytes), Some(Answer::Discovered(Err(failed))));
            assert_eq!(Request::unregister("store".into()).read_answer(&bytes), None);
        }
    }
}
