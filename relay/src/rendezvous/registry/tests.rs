use std::time::Duration;

use proptest::{collection::vec, prelude::*, sample::Index};

use super::*;

const REGISTRATIONS_MAX: usize = 100;

/// More namespaces than one member may register under.
/// Fewer than a relay allows, so that the model reaches the limit.
const PER_MEMBER: usize = 16;
const NAMESPACES: usize = PER_MEMBER + 4;

const MEMBERS: usize = 4;

#[derive(Clone, Debug)]
enum Step {
    Register {
        member: usize,
        namespace: usize,
        seconds: u64,
    },
    Unregister {
        member: usize,
        namespace: usize,
    },
    Leave {
        member: usize,
    },
    Wait {
        seconds: u64,
    },
    Discover {
        requester: usize,
        namespace: usize,
        limit: usize,
    },
    /// Repeats an earlier request, with the cookie from its response.
    Continue {
        requester: usize,
        query: Index,
        limit: usize,
    },
}

/// Half of the steps use the same namespace.
fn namespace() -> impl Strategy<Value = usize> {
    prop_oneof![Just(0), 0..NAMESPACES]
}

fn step() -> impl Strategy<Value = Step> {
    let limit = || prop_oneof![0_usize..4, Just(usize::MAX)];
    prop_oneof![
        16 => (0..MEMBERS, namespace(), 1_u64..60)
            .prop_map(|(member, namespace, seconds)| Step::Register { member, namespace, seconds }),
        2 => (0..MEMBERS, namespace()).prop_map(|(member, namespace)| Step::Unregister { member, namespace }),
        1 => (0..MEMBERS).prop_map(|member| Step::Leave { member }),
        2 => (0_u64..20).prop_map(|seconds| Step::Wait { seconds }),
        4 => (0..MEMBERS, namespace(), limit())
            .prop_map(|(requester, namespace, limit)| Step::Discover { requester, namespace, limit }),
        8 => (0..MEMBERS, any::<Index>(), limit())
            .prop_map(|(requester, query, limit)| Step::Continue { requester, query, limit }),
    ]
}

/// The model of the registry: a plain list of registrations, in the order in which they
/// arrived.
struct Model {
    registrations_max: usize,
    list: Vec<Listed>,
    count: usize,
}

struct Listed {
    number: usize,
    member: usize,
    namespace: usize,
    expires_at: Instant,
}

impl Model {
    fn register(&mut self, member: usize, namespace: usize, expires_at: Instant, now: Instant) -> Result<(), Full> {
        self.list.retain(|listed| listed.expires_at > now);
        let is_same = |listed: &Listed| listed.member == member && listed.namespace == namespace;
        let of_member = self.list.iter().filter(|listed| listed.member == member).count();
        if !self.list.iter().any(is_same) && (of_member >= PER_MEMBER || self.list.len() >= self.registrations_max) {
            return Err(Full);
        }
        self.list.retain(|listed| !is_same(listed));
        self.list.push(Listed {
            number: self.count,
            member,
            namespace,
            expires_at,
        });
        self.count += 1;
        Ok(())
    }

    /// Returns the expected registrations, and for each number so far whether the member has
    /// then received it.
    fn discover(&self, requester: usize, query: &Query, limit: usize, now: Instant) -> (Vec<&Listed>, Vec<bool>) {
        let known = &query.known;
        let mut sent = self
            .list
            .iter()
            .filter(|listed| listed.expires_at > now && listed.member != requester)
            .filter(|listed| query.namespace == listed.namespace)
            .filter(|listed| !known.get(listed.number).is_some_and(|known| *known))
            .collect::<Vec<_>>();
        sent.reverse();
        let mut now_known = vec![true; self.count];
        if let Some(left_out) = sent.get(limit) {
            let oldest = known.iter().position(|known| !known).unwrap_or(known.len());
            now_known[oldest..=left_out.number].fill(false);
        }
        sent.truncate(limit);
        (sent, now_known)
    }
}

#[derive(Clone)]
struct Query {
    namespace: usize,
    cookie: Option<String>,
    known: Vec<bool>,
}

impl Registry {
    /// Checks that all indexes contain the same registrations and no empty entries.
    fn assert_consistent(&self) {
        let all = self.registrations.keys().copied().collect::<BTreeSet<_>>();
        let of_namespaces = self.namespaces.values().flatten().copied().collect::<Vec<_>>();
        let of_members = self
            .members
            .values()
            .flat_map(HashMap::values)
            .copied()
            .collect::<Vec<_>>();
        let expiring = self.expiries.iter().map(|(_, number)| *number).collect::<Vec<_>>();
        for numbers in [of_namespaces, of_members, expiring] {
            assert_eq!(numbers.len(), all.len());
            assert_eq!(numbers.into_iter().collect::<BTreeSet<_>>(), all);
        }
        for (number, registration) in &self.registrations {
            assert!(self.namespaces[&registration.namespace].contains(number));
            assert_eq!(self.members[&registration.member][&registration.namespace], *number);
            assert!(self.expiries.contains(&(registration.expires_at, *number)));
        }
        assert!(self.namespaces.values().all(|numbers| !numbers.is_empty()));
        assert!(
            self.members
                .values()
                .all(|numbers| (1..=PER_MEMBER).contains(&numbers.len()))
        );
        assert_eq!(all.len(), self.shares.len());
    }
}

fn named(namespace: usize) -> Namespace {
    Namespace::new(namespace.to_string()).unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn random_steps_match_the_model(
        registrations_max in prop_oneof![Just(REGISTRATIONS_MAX), 1_usize..20],
        steps in vec(step(), 1..200),
    ) {
        let mut now = Instant::now();
        let mut registry = Registry::new(registrations_max, REGISTRATIONS_MAX);
        let mut model = Model { registrations_max, list: Vec::new(), count: 0 };
        registry.per_member = PER_MEMBER;
        let members = [(); MEMBERS].map(|()| PeerId::random());
        let mut queries = Vec::<Query>::new();
        for step in steps {
            let (requester, mut query, limit) = match step {
                Step::Register { member, namespace, seconds } => {
                    let expires_at = now + Duration::from_secs(seconds);
                    let record = Bytes::from(model.count.to_string());
                    prop_assert_eq!(
                        registry.register(members[member], Source::LOCAL, named(namespace), record, expires_at, now),
                        model.register(member, namespace, expires_at, now)
                    );
                    registry.assert_consistent();
                    continue;
                }
                Step::Unregister { member, namespace } => {
                    registry.unregister(&members[member], &named(namespace));
                    model.list.retain(|listed| listed.member != member || listed.namespace != namespace);
                    registry.assert_consistent();
                    continue;
                }
                Step::Leave { member } => {
                    registry.leave(&members[member]);
                    model.list.retain(|listed| listed.member != member);
                    registry.assert_consistent();
                    continue;
                }
                Step::Wait { seconds } => {
                    now += Duration::from_secs(seconds);
                    continue;
                }
                Step::Discover { requester, namespace, limit } => {
                    (requester, Query { namespace, cookie: None, known: Vec::new() }, limit)
                }
                Step::Continue { requester, query, limit } if !queries.is_empty() => {
                    (requester, query.get(&queries).clone(), limit)
                }
                Step::Continue { .. } => continue,
            };
            let namespace = named(query.namespace);
            let cookie = query.cookie.as_deref().map(str::as_bytes);
            let discovered = registry.discover(&members[requester], &namespace, cookie, limit, now).unwrap();
            registry.assert_consistent();
            let (sent, known) = model.discover(requester, &query, limit, now);
            let expected = sent
                .iter()
                .map(|listed| Found {
                    namespace: named(listed.namespace),
                    record: Bytes::from(listed.number.to_string()),
                    seconds: listed.expires_at.duration_since(now).as_secs(),
                })
                .collect::<Vec<_>>();
            prop_assert_eq!(discovered.registrations, expected);
            (query.cookie, query.known) = (Some(discovered.cookie), known);
            queries.push(query);
        }
        now += Duration::from_mins(1);
        registry.expire(now);
        registry.assert_consistent();
        prop_assert!(registry.registrations.is_empty());
    }
}

#[test]
fn rejects_cookies_of_another_namespace_or_registry() {
    let (requester, now) = (PeerId::random(), Instant::now());
    let mut registry = Registry::new(REGISTRATIONS_MAX, REGISTRATIONS_MAX);
    let cookie = registry.discover(&requester, &named(0), None, 1, now).unwrap().cookie;
    let cookie = Some(cookie.as_bytes());
    assert!(registry.discover(&requester, &named(0), cookie, 1, now).is_ok());
    let others = [
        registry.discover(&requester, &named(1), cookie, 1, now),
        Registry::new(REGISTRATIONS_MAX, REGISTRATIONS_MAX).discover(&requester, &named(0), cookie, 1, now),
    ];
    for other in others {
        assert_eq!(other, Err(InvalidCookie));
    }
}

#[test]
fn a_large_namespace_is_sampled_first_and_cookies_continue_to_the_end() {
    let now = Instant::now();
    let expires_at = now + Duration::from_mins(1);
    let members = 3 * DISCOVERED_MAX;
    let mut registry = Registry::new(members, members);
    for _ in 0..members {
        registry
            .register(PeerId::random(), Source::LOCAL, named(0), Bytes::new(), expires_at, now)
            .unwrap();
    }
    let (requester, mut cookie, mut counts) = (PeerId::random(), None::<String>, Vec::new());
    for _ in 0..5 {
        let bytes = cookie.as_deref().map(str::as_bytes);
        let discovered = registry
            .discover(&requester, &named(0), bytes, usize::MAX, now)
            .unwrap();
        counts.push(discovered.registrations.len());
        cookie = Some(discovered.cookie);
    }
    assert_eq!(
        counts,
        [DISCOVERED_MAX, DISCOVERED_MAX, DISCOVERED_MAX, DISCOVERED_MAX, 0]
    );
}
