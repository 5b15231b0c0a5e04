use rand::SeedableRng as _;

use super::*;

struct Fixture {
    members: Members,
    local: PeerId,
    relay: PeerId,
    now: Timestamp,
    rng: SmallRng,
}

impl Fixture {
    /// A node with a reservation at one relay, which has reported these members.
    fn with_reported(members: &[PeerId]) -> Self {
        let [local, relay] = [(); 2].map(|()| PeerId::random());
        let now = Timestamp(1_000_000);
        let mut fixture = Self {
            members: Members::new(local),
            local,
            relay,
            now,
            rng: SmallRng::seed_from_u64(11),
        };
        fixture.members.on_relay_connected(relay, now);
        fixture.report(members);
        fixture
    }

    fn report(&mut self, members: &[PeerId]) {
        let members = members.iter().map(|member| (*member, REGISTRATION_TTL_SECONDS));
        self.members.on_discovered(&self.relay, members, self.now);
    }

    fn tick(&mut self) -> Vec<MemberAction> {
        self.members.tick(self.now, &mut self.rng)
    }

    /// Advances the time to the next deadline. Returns how long that was, and the actions due
    /// then.
    fn wait(&mut self) -> (Duration, Vec<MemberAction>) {
        let until = self
            .members
            .poll_timeout(self.now)
            .expect("something is due")
            .max(self.now);
        let waited = Duration::from_millis(until.0 - self.now.0);
        self.now = until;
        (waited, self.tick())
    }

    fn on_disconnected(&mut self, member: &PeerId) {
        self.members.on_disconnected(member, self.now, &mut self.rng);
    }
}

fn dialled(actions: &[MemberAction]) -> Vec<PeerId> {
    let member = |action: &MemberAction| match action {
        MemberAction::Dial { member, .. } => Some(*member),
        MemberAction::Disconnect { .. } => None,
    };
    actions.iter().filter_map(member).collect()
}

#[test]
fn dials_a_bounded_random_set_of_members_and_refills_it() {
    let members = [(); 40].map(|()| PeerId::random());
    let mut fixture = Fixture::with_reported(&members);
    let chosen = dialled(&fixture.tick());
    assert_eq!(chosen.len(), MEMBERS_TARGET);
    assert_eq!(fixture.tick(), []);
    for member in &chosen[1..] {
        fixture.members.on_connected(*member, None, fixture.now);
    }
    fixture.on_disconnected(&chosen[0]);
    let refill = dialled(&fixture.tick());
    assert_eq!(refill.len(), 1);
    assert!(!chosen.contains(&refill[0]), "a failed member is retried after a delay");
    fixture.members.on_connected(refill[0], None, fixture.now);
    // A member that connected to this node counts as well.
    fixture
        .members
        .on_connected(PeerId::random(), Some(fixture.relay), fixture.now);
    fixture.on_disconnected(&chosen[1]);
    // The first minute with a relay is an exploration, which exchanges a link.
    let explored = dialled(&fixture.tick());
    fixture.members.on_connected(explored[0], None, fixture.now);
    assert!(matches!(fixture.tick()[..], [MemberAction::Disconnect { member }] if member != explored[0]));
    assert_eq!(fixture.tick(), []);

    let again = Fixture::with_reported(&members)
        .members
        .tick(fixture.now, &mut SmallRng::seed_from_u64(12));
    assert_ne!(dialled(&again), chosen, "another seed chooses another set");
}

#[test]
fn closes_surplus_links_but_never_the_newest() {
    let mut fixture = Fixture::with_reported(&[]);
    let members = [(); MEMBERS_MAX + 8].map(|()| PeerId::random());
    let mut linked = Vec::new();
    for member in members {
        fixture.members.on_connected(member, Some(fixture.relay), fixture.now);
        linked.push(member);
        for action in fixture.tick() {
            let MemberAction::Disconnect { member: pruned } = action else {
                panic!("unexpected action: {action:?}");
            };
            assert_ne!(pruned, member);
            linked.retain(|other| *other != pruned);
            fixture.on_disconnected(&pruned);
        }
        assert!(linked.len() <= MEMBERS_MAX);
    }
    assert_eq!(linked.len(), MEMBERS_MAX);
    // Members whose surplus link was just closed are not dialled at once when others leave.
    for member in linked {
        fixture.on_disconnected(&member);
    }
    assert_eq!(dialled(&fixture.tick()), []);
    fixture.now = fixture.now + BACKOFF.base;
    let redialled = dialled(&fixture.tick());
    assert_eq!(redialled.len(), MEMBERS_TARGET);
}

#[test]
fn dials_neither_itself_nor_through_a_lost_relay() {
    let member = PeerId::random();
    let mut fixture = Fixture::with_reported(&[member]);
    fixture.report(&[fixture.local]);
    fixture.members.on_relay_lost(&fixture.relay);
    assert_eq!(fixture.tick(), []);
    assert_eq!(fixture.members.poll_timeout(fixture.now), None);
    fixture.members.on_relay_ready(&fixture.relay, fixture.now);
    assert_eq!(fixture.tick(), []);
    fixture.members.on_relay_connected(fixture.relay, fixture.now);
    let expected = MemberAction::Dial {
        member,
        through: vec![fixture.relay],
    };
    assert_eq!(fixture.tick(), [expected]);
}

#[test]
fn dials_introduced_members_through_their_introducer_when_no_relay_works() {
    let [introducer, member, other] = [(); 3].map(|()| PeerId::random());
    let mut fixture = Fixture::with_reported(&[member]);
    let dial = |member, through: PeerId| MemberAction::Dial {
        member,
        through: vec![through],
    };
    fixture.members.on_introduced(&introducer, vec![other], fixture.now);
    assert_eq!(
        fixture.tick(),
        [dial(member, fixture.relay)],
        "introductions by a peer that is not linked are ignored"
    );
    fixture.members.on_connected(introducer, None, fixture.now);
    fixture
        .members
        .on_introduced(&introducer, vec![member, other, fixture.local, introducer], fixture.now);
    assert_eq!(fixture.tick(), [dial(other, introducer)]);

    // The dial through the relay failed, so both ways are tried. Then the relay is lost.
    fixture.on_disconnected(&member);
    let expected = MemberAction::Dial {
        member,
        through: vec![fixture.relay, introducer],
    };
    assert_eq!(fixture.wait().1, [expected]);
    fixture.members.on_relay_lost(&fixture.relay);
    for _ in 0..2 * FAILURES_MAX {
        fixture.on_disconnected(&member);
        let (waited, due) = fixture.wait();
        assert_eq!(due, [dial(member, introducer)], "an introduced member is not forgotten");
        assert!(waited <= BACKOFF.cap);
    }

    fixture.on_disconnected(&member);

    // A new list of introductions replaces the previous one, and ends with the link to the
    // introducer.
    fixture.members.on_introduced(&introducer, vec![other], fixture.now);
    assert_eq!(fixture.members.poll_timeout(fixture.now), None);
    fixture.members.on_introduced(&introducer, vec![member], fixture.now);
    assert!(fixture.members.poll_timeout(fixture.now).is_some());
    fixture.on_disconnected(&introducer);
    assert_eq!(fixture.members.poll_timeout(fixture.now), None);
}

#[test]
fn a_network_change_retries_unreachable_members_but_not_those_whose_link_was_surplus() {
    let [failed, pruned] = [(); 2].map(|()| PeerId::random());
    let mut fixture = Fixture::with_reported(&[failed, pruned]);
    fixture.tick();
    for _ in 0..3 {
        fixture.on_disconnected(&failed);
        fixture.members.members.get_mut(&failed).unwrap().state = State::Connecting;
    }
    fixture.on_disconnected(&failed);
    let member = fixture.members.members.get_mut(&pruned).unwrap();
    (member.state, member.not_before) = (State::Idle, fixture.now + PRUNE_BACKOFF);
    assert_eq!(fixture.tick(), []);
    fixture.members.retry_now(fixture.now);
    assert_eq!(dialled(&fixture.tick()), [failed]);
}

#[test]
fn forgets_a_device_that_does_not_have_the_store_open() {
    let device = PeerId::random();
    let mut fixture = Fixture::with_reported(&[device]);
    assert_eq!(
        (dialled(&fixture.tick()), fixture.members.is_connecting(&device)),
        (vec![device], true)
    );
    fixture.members.on_refused(&device);
    assert_eq!(
        (fixture.tick(), fixture.members.poll_timeout(fixture.now)),
        (vec![], None)
    );
}

#[test]
fn a_relay_fills_only_its_share_of_the_members() {
    let mut fixture = Fixture::with_reported(&[]);
    fixture.members.on_relay_connected(PeerId::random(), fixture.now);
    for _ in 0..4 {
        let invented: Vec<_> = (0..256).map(|_| PeerId::random()).collect();
        fixture.report(&invented);
    }
    assert!(fixture.members.members.len() <= MEMBERS_KNOWN_MAX / 2);
}

#[test]
fn a_relay_that_invents_members_does_not_block_those_of_another() {
    let mut fixture = Fixture::with_reported(&[]);
    let honest = PeerId::random();
    for _ in 0..4 {
        let invented: Vec<_> = (0..256).map(|_| PeerId::random()).collect();
        fixture.report(&invented);
    }
    fixture.members.on_relay_connected(honest, fixture.now);
    let members = [(); 3].map(|()| PeerId::random());
    let reported = members.iter().map(|member| (*member, REGISTRATION_TTL_SECONDS));
    fixture.members.on_discovered(&honest, reported, fixture.now);
    assert_eq!(fixture.members.members.len(), MEMBERS_KNOWN_MAX / 2 + members.len());
    let dialled = dialled(&fixture.tick());
    assert_eq!(dialled.len(), MEMBERS_TARGET);
    assert!(members.iter().all(|member| dialled.contains(member)));
}

#[test]
fn backs_off_from_an_unreachable_member_then_forgets_it_until_it_registers_again() {
    let member = PeerId::random();
    let mut fixture = Fixture::with_reported(&[member]);
    assert_eq!(dialled(&fixture.tick()), [member]);
    let mut waits = Vec::new();
    for _ in 1..FAILURES_MAX {
        fixture.on_disconnected(&member);
        let (waited, due) = fixture.wait();
        assert_eq!(dialled(&due), [member]);
        waits.push(waited.as_millis());
    }
    assert!(waits[0] <= 500 && waits[waits.len() - 1] >= 4_000, "{waits:?}");
    fixture.on_disconnected(&member);
    assert_eq!(
        (fixture.tick(), fixture.members.poll_timeout(fixture.now)),
        (vec![], None)
    );
    fixture.report(&[member]);
    assert_eq!(dialled(&fixture.tick()), [member]);
}

#[test]
fn redials_a_lost_member_and_forgets_it_when_its_registration_expires() {
    let member = PeerId::random();
    let mut fixture = Fixture::with_reported(&[]);
    fixture.members.on_connected(member, Some(fixture.relay), fixture.now);
    fixture.on_disconnected(&member);
    let (waited, due) = fixture.wait();
    assert_eq!(dialled(&due), [member]);
    assert!(waited <= BACKOFF.base);
    fixture.on_disconnected(&member);
    fixture.now = fixture.now + Duration::from_secs(REGISTRATION_TTL_SECONDS + 1);
    assert_eq!(dialled(&fixture.tick()), []);
    assert!(fixture.members.members.is_empty());
}

#[test]
fn bounds_the_number_of_remembered_members() {
    let mut fixture = Fixture::with_reported(&[]);
    let members = (0..MEMBERS_KNOWN_MAX + 100)
        .map(|_| PeerId::random())
        .collect::<Vec<_>>();
    fixture.report(&members);
    assert_eq!(fixture.members.members.len(), MEMBERS_KNOWN_MAX);
}
