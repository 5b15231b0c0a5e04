use rand::SeedableRng as _;

use super::*;
use crate::transport::address;

const ADDRESS: &str = "/ip4/127.0.0.1/tcp/9091/ws/p2p/12D3KooWPjceQrSwdWXPyLLeABRXmuqt69Rg3sBYbU1Nft9HyQ6X";

fn relays_at(addresses: &[RelayAddress], now: Timestamp) -> Relays {
    let mut relays = Relays::new(KnownRelays::default());
    relays.set_wanted(addresses, now, &mut SmallRng::seed_from_u64(7));
    relays
}

struct Fixture {
    relays: Relays,
    address: RelayAddress,
    peer: PeerId,
    now: Timestamp,
    rng: SmallRng,
}

impl Fixture {
    fn new() -> Self {
        let addresses = address::parse(&[ADDRESS.to_owned()]).unwrap();
        let address = addresses[0].clone();
        let now = Timestamp(1_000_000);
        Self {
            relays: relays_at(&addresses, now),
            peer: address.peer.unwrap(),
            address,
            now,
            rng: SmallRng::seed_from_u64(7),
        }
    }

    /// Advances the time to the next deadline and returns how long that was.
    fn wait(&mut self) -> Duration {
        let until = self.relays.poll_timeout().expect("something is due").max(self.now);
        let waited = Duration::from_millis(until.0 - self.now.0);
        self.now = until;
        self.relays.tick(self.now, &mut self.rng);
        waited
    }

    fn actions(&mut self) -> Vec<RelayAction> {
        std::iter::from_fn(|| self.relays.next_action()).collect()
    }

    fn reserve_action(&self) -> RelayAction {
        RelayAction::Reserve {
            relay: self.peer,
            circuit: self.address.circuit(self.peer),
        }
    }

    fn reserve(&mut self) -> ListenerId {
        let listener = ListenerId::next();
        self.relays
            .on_connected(&self.peer, ConnectionId::new_unchecked(0), self.now);
        let expected = [RelayAction::Connected(self.peer), self.reserve_action()];
        assert_eq!(self.actions(), expected);
        self.relays.on_reserving(&self.peer, listener);
        self.relays.on_reserved(&self.peer, self.now);
        assert_eq!(self.actions(), [RelayAction::Ready(self.peer)]);
        listener
    }

    fn state(&self) -> (RelayState, Option<String>) {
        let status = self
            .relays
            .status(std::slice::from_ref(&self.address), self.now, Instant::now())
            .remove(0);
        (status.state, status.error)
    }
}

#[test]
fn dials_a_relay_and_makes_a_reservation() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.wait(), Duration::ZERO);
    assert_eq!(fixture.actions(), [RelayAction::Dial(fixture.address.clone())]);
    assert_eq!(fixture.state(), (RelayState::Connecting, None));
    fixture.reserve();
    assert_eq!(fixture.state(), (RelayState::Connected, None));
    assert_eq!(fixture.relays.poll_timeout(), None);
    fixture.relays.on_reserved(&fixture.peer.clone(), fixture.now);
    assert_eq!(fixture.actions(), [], "a renewal causes no action");
}

#[test]
fn a_network_change_retries_a_failed_relay_at_once() {
    let mut fixture = Fixture::new();
    fixture.wait();
    fixture.actions();
    fixture
        .relays
        .on_failed(&fixture.peer.clone(), "refused".into(), fixture.now, &mut fixture.rng);
    assert!(fixture.relays.poll_timeout() > Some(fixture.now));
    fixture.relays.retry_now(fixture.now);
    assert_eq!(fixture.wait(), Duration::ZERO);
    assert_eq!(fixture.actions(), [RelayAction::Dial(fixture.address.clone())]);
    let listener = fixture.reserve();
    fixture.relays.retry_now(fixture.now);
    fixture.relays.tick(fixture.now, &mut fixture.rng);
    assert_eq!(fixture.actions(), [], "a relay with a reservation is left alone");
    assert!(matches!(fixture.relays.relays[0].state, State::Reserved { listener: current, .. } if current == listener));
}

#[test]
fn retries_for_ever_with_a_bounded_backoff() {
    let mut fixture = Fixture::new();
    let mut longest = Duration::ZERO;
    for attempt in 0..200 {
        let waited = fixture.wait();
        assert_eq!(
            fixture.actions(),
            [RelayAction::Dial(fixture.address.clone())],
            "attempt {attempt}"
        );
        let cap = if attempt < OUTAGE_FAILURES as usize {
            BACKOFF.cap
        } else {
            OUTAGE_BACKOFF.cap
        };
        assert!(waited <= cap, "attempt {attempt}: {waited:?}");
        longest = longest.max(waited);
        let dial = ConnectionId::new_unchecked(attempt);
        fixture.relays.on_dial_started(&fixture.address, dial);
        fixture.relays.on_dial_failed(
            ConnectionId::new_unchecked(9_999),
            "not ours".into(),
            fixture.now,
            &mut fixture.rng,
        );
        fixture
            .relays
            .on_dial_failed(dial, "refused".into(), fixture.now, &mut fixture.rng);
        assert_eq!(fixture.state(), (RelayState::Waiting, Some("refused".into())));
    }
    assert!(longest > BACKOFF.cap);
    fixture.wait();
    fixture.actions();
    assert_eq!(
        fixture.state(),
        (RelayState::Connecting, Some("refused".into())),
        "the status still shows the last failure"
    );
    fixture.reserve();
    assert_eq!(fixture.state(), (RelayState::Connected, None));
}

#[test]
fn disconnects_from_a_lost_relay_and_dials_it_again_soon() {
    let mut fixture = Fixture::new();
    fixture.wait();
    fixture.actions();
    let listener = fixture.reserve();
    fixture.now = fixture.now + STABLE_AFTER;
    let peer = fixture.peer;
    fixture
        .relays
        .on_failed(&peer, "it closed the connection".into(), fixture.now, &mut fixture.rng);
    let expected = [RelayAction::Lost(peer), RelayAction::Disconnect(peer)];
    assert_eq!(fixture.actions(), expected);
    assert_eq!(
        fixture.state(),
        (RelayState::Waiting, Some("it closed the connection".into()))
    );
    // The listener reports the same loss too.
    fixture
        .relays
        .on_listener_closed(listener, "again".into(), fixture.now, &mut fixture.rng);
    assert_eq!(fixture.actions(), []);
    assert!(fixture.wait() <= BACKOFF.base);
    assert_eq!(fixture.actions(), [RelayAction::Dial(fixture.address.clone())]);
}

#[test]
fn disconnects_after_a_refused_or_unanswered_reservation() {
    let mut fixture = Fixture::new();
    let peer = fixture.peer;
    for refused in [true, false] {
        fixture.wait();
        fixture.actions();
        fixture
            .relays
            .on_connected(&peer, ConnectionId::new_unchecked(0), fixture.now);
        fixture.actions();
        let listener = ListenerId::next();
        fixture.relays.on_reserving(&peer, listener);
        if refused {
            fixture
                .relays
                .on_listener_closed(listener, "full".into(), fixture.now, &mut fixture.rng);
        } else {
            assert_eq!(fixture.wait(), CONNECT_TIMEOUT);
        }
        let expected = [RelayAction::Lost(peer), RelayAction::Disconnect(peer)];
        assert_eq!(fixture.actions(), expected);
        assert_eq!(fixture.state().0, RelayState::Waiting);
    }
}

#[test]
fn backs_off_from_a_relay_that_drops_every_connection() {
    let mut fixture = Fixture::new();
    let peer = fixture.peer;
    let mut waited = Duration::ZERO;
    for _ in 0..10 {
        waited = fixture.wait();
        fixture.actions();
        fixture.reserve();
        fixture
            .relays
            .on_failed(&peer, "bye".into(), fixture.now, &mut fixture.rng);
        fixture.actions();
    }
    assert!(waited >= BACKOFF.cap / 2, "{waited:?}");
}

#[test]
fn shows_a_refused_service_only_while_the_relay_is_connected() {
    let mut fixture = Fixture::new();
    let peer = fixture.peer;
    fixture.relays.set_error(&peer, Some("early".into()));
    assert_eq!(fixture.state().1, None);
    fixture.wait();
    fixture.actions();
    fixture.reserve();
    fixture.relays.set_error(&peer, Some("no rendezvous".into()));
    assert_eq!(fixture.state(), (RelayState::Connected, Some("no rendezvous".into())));
    fixture.relays.set_error(&peer, None);
    assert_eq!(fixture.state(), (RelayState::Connected, None));
}

#[test]
fn one_relay_at_two_urls_is_used_once() {
    let addresses = address::parse(&["ws://localhost:1".to_owned(), "ws://127.0.0.1:1".to_owned()]).unwrap();
    let (now, peer) = (Timestamp(1_000_000), PeerId::random());
    let mut relays = relays_at(&addresses, now);
    let known = relays.known().clone();
    relays.tick(now, &mut SmallRng::seed_from_u64(7));
    for (address, connection) in addresses.iter().zip([1, 2]) {
        assert_eq!(relays.next_action(), Some(RelayAction::Dial(address.clone())));
        relays.on_dial_started(address, ConnectionId::new_unchecked(connection));
    }
    for (address, connection) in addresses.iter().zip([1, 2]) {
        known.set_identity(&address.address, peer);
        relays.on_connected(&peer, ConnectionId::new_unchecked(connection), now);
    }
    let circuit = addresses[0].circuit(peer);
    assert_eq!(relays.next_action(), Some(RelayAction::Connected(peer)));
    assert_eq!(
        relays.next_action(),
        Some(RelayAction::Reserve { relay: peer, circuit })
    );
    assert_eq!(relays.next_action(), None);
    let status = relays.status(&addresses, now, Instant::now());
    assert_eq!(
        [status[0].state, status[1].state],
        [RelayState::Connecting, RelayState::Waiting]
    );
    assert_eq!(
        status[1].error.as_deref(),
        Some("it leads to the same relay as `ws://localhost:1`")
    );
    // A store that knows only the second address keeps the connection of the first.
    relays.set_wanted(&addresses[1..], now, &mut SmallRng::seed_from_u64(7));
    assert_eq!(
        (relays.next_action(), relays.connected_at(&addresses[1])),
        (None, Some(peer))
    );
    assert_eq!(relays.status(&addresses[1..], now, Instant::now())[0].error, None);
}
