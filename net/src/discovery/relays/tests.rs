use rand::SeedableRng as _;

use super::*;
use crate::transport::address;

const ADDRESS: &str = "/ip4/127.0.0.1/tcp/9091/ws/p2p/12D3KooWPjceQrSwdWXPyLLeABRXmuqt69Rg3sBYbU1Nft9HyQ6X";

struct Bench {
    relays: Relays,
    address: RelayAddress,
    peer: PeerId,
    now: Timestamp,
    random: SmallRng,
}

impl Bench {
    fn new() -> Self {
        let addresses = address::parse(&[ADDRESS.to_owned()]).unwrap();
        let address = addresses[0].clone();
        let now = Timestamp(1_000_000);
        Self {
            relays: Relays::new(addresses.clone(), KnownRelays::new(&addresses), now),
            peer: address.peer.unwrap(),
            address,
            now,
            random: SmallRng::seed_from_u64(7),
        }
    }

    /// Advances the time to the next deadline and returns how long that was.
    fn wait(&mut self) -> Duration {
        let until = self.relays.timeout().expect("something is due").max(self.now);
        let waited = Duration::from_millis(until.0 - self.now.0);
        self.now = until;
        self.relays.tick(self.now, &mut self.random);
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
            .connected(&self.peer, ConnectionId::new_unchecked(0), self.now);
        let expected = [self.reserve_action(), RelayAction::Reached(self.peer)];
        assert_eq!(self.actions(), expected);
        self.relays.reserving(&self.peer, listener);
        self.relays.reserved(&self.peer, self.now);
        assert_eq!(self.actions(), [RelayAction::Ready(self.peer)]);
        listener
    }

    fn state(&self) -> (RelayState, Option<String>) {
        let status = self.relays.status(self.now, Instant::now()).remove(0);
        (status.state, status.error)
    }
}

#[test]
fn dials_a_relay_and_makes_a_reservation() {
    let mut bench = Bench::new();
    assert_eq!(bench.wait(), Duration::ZERO);
    assert_eq!(bench.actions(), [RelayAction::Dial(bench.address.clone())]);
    assert_eq!(bench.state(), (RelayState::Connecting, None));
    bench.reserve();
    assert_eq!(bench.state(), (RelayState::Connected, None));
    assert_eq!(bench.relays.timeout(), None);
    bench.relays.reserved(&bench.peer.clone(), bench.now);
    assert_eq!(bench.actions(), [], "a renewal causes no action");
}

#[test]
fn a_network_change_retries_a_failed_relay_at_once() {
    let mut bench = Bench::new();
    bench.wait();
    bench.actions();
    bench
        .relays
        .failed(&bench.peer.clone(), "refused".into(), bench.now, &mut bench.random);
    assert!(bench.relays.timeout() > Some(bench.now));
    bench.relays.retry_now(bench.now);
    assert_eq!(bench.wait(), Duration::ZERO);
    assert_eq!(bench.actions(), [RelayAction::Dial(bench.address.clone())]);
    let listener = bench.reserve();
    bench.relays.retry_now(bench.now);
    bench.relays.tick(bench.now, &mut bench.random);
    assert_eq!(bench.actions(), [], "a relay with a reservation is left alone");
    assert!(matches!(bench.relays.relays[0].state, State::Reserved { listener: held, .. } if held == listener));
}

#[test]
fn retries_for_ever_with_a_bounded_backoff() {
    let mut bench = Bench::new();
    let mut longest = Duration::ZERO;
    for attempt in 0..200 {
        let waited = bench.wait();
        assert_eq!(
            bench.actions(),
            [RelayAction::Dial(bench.address.clone())],
            "attempt {attempt}"
        );
        let cap = if attempt < AWAY_AFTER as usize {
            BACKOFF.cap
        } else {
            BACKOFF_AWAY.cap
        };
        assert!(waited <= cap, "attempt {attempt}: {waited:?}");
        longest = longest.max(waited);
        let dial = ConnectionId::new_unchecked(attempt);
        bench.relays.dialling(&bench.address, dial);
        bench.relays.dial_failed(
            ConnectionId::new_unchecked(9_999),
            "not ours".into(),
            bench.now,
            &mut bench.random,
        );
        bench
            .relays
            .dial_failed(dial, "refused".into(), bench.now, &mut bench.random);
        assert_eq!(bench.state(), (RelayState::Waiting, Some("refused".into())));
    }
    assert!(longest > BACKOFF.cap);
    bench.wait();
    bench.actions();
    assert_eq!(
        bench.state(),
        (RelayState::Connecting, Some("refused".into())),
        "the status still shows the last failure"
    );
    bench.reserve();
    assert_eq!(bench.state(), (RelayState::Connected, None));
}

#[test]
fn disconnects_from_a_lost_relay_and_dials_it_again_soon() {
    let mut bench = Bench::new();
    bench.wait();
    bench.actions();
    let listener = bench.reserve();
    bench.now = bench.now + SOUND_AFTER;
    let peer = bench.peer;
    bench
        .relays
        .failed(&peer, "it closed the connection".into(), bench.now, &mut bench.random);
    let expected = [RelayAction::Gone(peer), RelayAction::Disconnect(peer)];
    assert_eq!(bench.actions(), expected);
    assert_eq!(
        bench.state(),
        (RelayState::Waiting, Some("it closed the connection".into()))
    );
    // The listener reports the same loss too.
    bench
        .relays
        .listener_closed(listener, "again".into(), bench.now, &mut bench.random);
    assert_eq!(bench.actions(), []);
    assert!(bench.wait() <= BACKOFF.base);
    assert_eq!(bench.actions(), [RelayAction::Dial(bench.address.clone())]);
}

#[test]
fn disconnects_after_a_refused_or_unanswered_reservation() {
    let mut bench = Bench::new();
    let peer = bench.peer;
    for refused in [true, false] {
        bench.wait();
        bench.actions();
        bench.relays.connected(&peer, ConnectionId::new_unchecked(0), bench.now);
        bench.actions();
        let listener = ListenerId::next();
        bench.relays.reserving(&peer, listener);
        if refused {
            bench
                .relays
                .listener_closed(listener, "full".into(), bench.now, &mut bench.random);
        } else {
            assert_eq!(bench.wait(), TIMEOUT);
        }
        let expected = [RelayAction::Gone(peer), RelayAction::Disconnect(peer)];
        assert_eq!(bench.actions(), expected);
        assert_eq!(bench.state().0, RelayState::Waiting);
    }
}

#[test]
fn backs_off_from_a_relay_that_drops_every_connection() {
    let mut bench = Bench::new();
    let peer = bench.peer;
    let mut waited = Duration::ZERO;
    for _ in 0..10 {
        waited = bench.wait();
        bench.actions();
        bench.reserve();
        bench.relays.failed(&peer, "bye".into(), bench.now, &mut bench.random);
        bench.actions();
    }
    assert!(waited >= BACKOFF.cap / 2, "{waited:?}");
}

#[test]
fn shows_a_refused_service_only_while_the_relay_is_connected() {
    let mut bench = Bench::new();
    let peer = bench.peer;
    bench.relays.note(&peer, Some("early".into()));
    assert_eq!(bench.state().1, None);
    bench.wait();
    bench.actions();
    bench.reserve();
    bench.relays.note(&peer, Some("no rendezvous".into()));
    assert_eq!(bench.state(), (RelayState::Connected, Some("no rendezvous".into())));
    bench.relays.note(&peer, None);
    assert_eq!(bench.state(), (RelayState::Connected, None));
}

#[test]
fn one_relay_at_two_urls_is_used_once() {
    let addresses = address::parse(&["ws://localhost:1".to_owned(), "ws://127.0.0.1:1".to_owned()]).unwrap();
    let (known, now, peer) = (KnownRelays::new(&addresses), Timestamp(1_000_000), PeerId::random());
    let mut relays = Relays::new(addresses.clone(), known.clone(), now);
    relays.tick(now, &mut SmallRng::seed_from_u64(7));
    for (address, connection) in addresses.iter().zip([1, 2]) {
        assert_eq!(relays.next_action(), Some(RelayAction::Dial(address.clone())));
        relays.dialling(address, ConnectionId::new_unchecked(connection));
    }
    for (address, connection) in addresses.iter().zip([1, 2]) {
        known.answered(&address.address, peer);
        relays.connected(&peer, ConnectionId::new_unchecked(connection), now);
    }
    let circuit = addresses[0].circuit(peer);
    assert_eq!(
        relays.next_action(),
        Some(RelayAction::Reserve { relay: peer, circuit })
    );
    assert_eq!(relays.next_action(), Some(RelayAction::Reached(peer)));
    assert_eq!(relays.next_action(), None);
    let status = relays.status(now, Instant::now());
    assert_eq!(
        [status[0].state, status[1].state],
        [RelayState::Connecting, RelayState::Waiting]
    );
    assert_eq!(
        status[1].error.as_deref(),
        Some("it leads to the same relay as `ws://localhost:1`")
    );
}
