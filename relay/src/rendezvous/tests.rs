use bytes::Bytes;
use libp2p::identity::Keypair;

use gossipstore_relay_protocol::rendezvous::Unregister;

use super::*;
use crate::limits::REQUESTS_PER_MINUTE;

/// A server with one connected member.
struct Fixture {
    rendezvous: Rendezvous,
    keypair: Keypair,
    member: PeerId,
    now: Instant,
}

impl Fixture {
    fn new() -> Self {
        let keypair = Keypair::generate_ed25519();
        let (member, now) = (keypair.public().to_peer_id(), Instant::now());
        let mut rendezvous = Rendezvous::new(1_000, 1_000);
        rendezvous.on_connected(member, Source::LOCAL, now);
        Self {
            rendezvous,
            keypair,
            member,
            now,
        }
    }

    /// Returns a typical, valid registration.
    fn registration(&self) -> Register {
        Register {
            namespace: Some("store".into()),
            record: Some(record(&self.keypair, 1)),
            seconds: Some(300),
        }
    }

    fn register(&mut self, request: Register) -> Result<u64, Refusal> {
        match self
            .rendezvous
            .respond(self.member, Request::Register(request), self.now)
        {
            Some(Response::Register(outcome)) => outcome,
            other => panic!("no response to a registration: {other:?}"),
        }
    }

    /// Sends a discovery request from another member. Returns the number of registrations
    /// found.
    fn discover(&mut self, request: Discover) -> Result<usize, Refusal> {
        let other = PeerId::random();
        self.rendezvous.on_connected(other, Source::LOCAL, self.now);
        match self.rendezvous.respond(other, Request::Discover(request), self.now) {
            Some(Response::Discover(outcome)) => outcome.map(|discovered| discovered.registrations.len()),
            other => panic!("no response to a discovery request: {other:?}"),
        }
    }
}

/// Returns a discovery request for the namespace of [`Fixture::registration`].
fn query() -> Discover {
    Discover {
        namespace: Some("store".into()),
        ..Discover::default()
    }
}

fn record(keypair: &Keypair, addresses: usize) -> Bytes {
    let address = "/dns4/relay.example.org/tcp/443/wss".parse().unwrap();
    let record = PeerRecord::new(keypair, vec![address; addresses]).unwrap();
    record.into_signed_envelope().into_protobuf_encoding().into()
}

#[test]
fn accepts_only_valid_registrations() {
    type Change = fn(&Fixture, &mut Register);
    let cases: [(&str, Change, Result<u64, Refusal>); 14] = [
        ("a typical request", |_, _| {}, Ok(300)),
        ("no lifetime", |_, r| r.seconds = None, Ok(REGISTRATION_SECONDS_MAX)),
        (
            "the longest namespace",
            |_, r| r.namespace = Some("n".repeat(255)),
            Ok(300),
        ),
        (
            "a longer namespace",
            |_, r| r.namespace = Some("n".repeat(256)),
            Err(Refusal::InvalidNamespace),
        ),
        (
            "an empty namespace",
            |_, r| r.namespace = Some(String::new()),
            Err(Refusal::InvalidNamespace),
        ),
        (
            "no namespace",
            |_, r| r.namespace = None,
            Err(Refusal::InvalidNamespace),
        ),
        (
            "too short a lifetime",
            |_, r| r.seconds = Some(59),
            Err(Refusal::InvalidTtl),
        ),
        (
            "too long a lifetime",
            |_, r| r.seconds = Some(REGISTRATION_SECONDS_MAX + 1),
            Err(Refusal::InvalidTtl),
        ),
        (
            "a far too long lifetime",
            |_, r| r.seconds = Some(u64::MAX),
            Err(Refusal::InvalidTtl),
        ),
        ("no record", |_, r| r.record = None, Err(Refusal::InvalidRecord)),
        (
            "an invalid record",
            |_, r| r.record = Some(Bytes::from_static(b"record")),
            Err(Refusal::InvalidRecord),
        ),
        (
            "too long a record",
            |fixture, r| r.record = Some(record(&fixture.keypair, 1_000)),
            Err(Refusal::InvalidRecord),
        ),
        (
            "a record that libp2p's client cannot read",
            |fixture, r| {
                let record = PeerRecord::new_interop(&fixture.keypair, Vec::new()).unwrap();
                r.record = Some(record.into_signed_envelope().into_protobuf_encoding().into());
            },
            Err(Refusal::InvalidRecord),
        ),
        (
            "the record of another member",
            |_, r| r.record = Some(record(&Keypair::generate_ed25519(), 1)),
            Err(Refusal::NotAuthorized),
        ),
    ];
    for (case, change, expected) in cases {
        let mut fixture = Fixture::new();
        let mut request = fixture.registration();
        change(&fixture, &mut request);
        let namespace = request.namespace.clone().filter(|_| expected.is_ok());
        assert_eq!(fixture.register(request), expected, "{case}");
        let found = fixture.discover(Discover {
            namespace: namespace.or(query().namespace),
            ..query()
        });
        assert_eq!(found, Ok(usize::from(expected.is_ok())), "{case}");
    }
}

#[test]
fn rejects_invalid_discovery_requests() {
    let mut fixture = Fixture::new();
    fixture.register(fixture.registration()).unwrap();
    // A request without a namespace would ask about all stores.
    for namespace in [None, Some(String::new()), Some("n".repeat(256))] {
        let nameless = Discover {
            namespace,
            ..Discover::default()
        };
        assert_eq!(fixture.discover(nameless), Err(Refusal::InvalidNamespace));
    }
    let invented = Discover {
        cookie: Some(b"cookie".into()),
        ..query()
    };
    assert_eq!(fixture.discover(invented), Err(Refusal::InvalidCookie));
    for (limit, count) in [(0, 0), (1, 1), (u64::MAX, 1)] {
        let limited = Discover {
            limit: Some(limit),
            ..query()
        };
        assert_eq!(fixture.discover(limited), Ok(count));
    }
}

#[test]
fn a_disconnected_member_is_neither_found_nor_registered_by_a_late_request() {
    let mut fixture = Fixture::new();
    fixture.register(fixture.registration()).unwrap();
    fixture
        .rendezvous
        .on_connected(fixture.member, Source::LOCAL, fixture.now);
    assert_eq!(fixture.discover(query()), Ok(1));
    fixture.rendezvous.on_disconnected(&fixture.member);
    assert_eq!(fixture.discover(query()), Ok(0));
    assert_eq!(fixture.register(fixture.registration()), Err(Refusal::Unavailable));
    assert_eq!(fixture.discover(query()), Ok(0));

    fixture
        .rendezvous
        .on_connected(fixture.member, Source::LOCAL, fixture.now);
    assert_eq!(fixture.register(fixture.registration()), Ok(300));
    assert_eq!(fixture.discover(query()), Ok(1));
}

#[test]
fn unregistering_removes_a_member_regardless_of_the_rate_limit() {
    let mut fixture = Fixture::new();
    while fixture.register(fixture.registration()).is_ok() {}
    let unregister = |namespace: Option<&str>| {
        Request::Unregister(Unregister {
            namespace: namespace.map(Into::into),
        })
    };
    for (namespace, remaining) in [(None, 1), (Some(""), 1), (Some("another"), 1), (Some("store"), 0)] {
        let response = fixture
            .rendezvous
            .respond(fixture.member, unregister(namespace), fixture.now);
        assert_eq!(response, None);
        assert_eq!(fixture.discover(query()), Ok(remaining));
    }
}

#[test]
fn the_rate_limit_refuses_requests_but_keeps_registrations() {
    let mut fixture = Fixture::new();
    for _ in 0..2 {
        for _ in 0..REQUESTS_PER_MINUTE {
            assert_eq!(fixture.register(fixture.registration()), Ok(300));
        }
        assert_eq!(fixture.register(fixture.registration()), Err(Refusal::Unavailable));
        // Another connection does not reset the limit.
        fixture
            .rendezvous
            .on_connected(fixture.member, Source::LOCAL, fixture.now);
        assert_eq!(fixture.register(fixture.registration()), Err(Refusal::Unavailable));
        let request = Request::Discover(query());
        assert_eq!(
            fixture.rendezvous.respond(fixture.member, request, fixture.now),
            Some(Response::Discover(Err(Refusal::Unavailable)))
        );
        assert_eq!(fixture.discover(query()), Ok(1));
        fixture.now += Duration::from_mins(1);
    }
}

#[test]
fn limits_the_namespaces_of_a_member() {
    let mut fixture = Fixture::new();
    for n in 0..REGISTRATIONS_PER_PEER + 1 {
        let request = Register {
            namespace: Some(n.to_string()),
            ..fixture.registration()
        };
        let expected = if n < REGISTRATIONS_PER_PEER {
            Ok(300)
        } else {
            Err(Refusal::Unavailable)
        };
        assert_eq!(fixture.register(request), expected);
    }
}
