use LivenessAction::{Close, Ping, Unresponsive};

use super::*;

const RTT: Duration = Duration::from_millis(100);
const RELAY: usize = 0;
const MEMBER: usize = 1;

fn id(n: usize) -> ConnectionId {
    ConnectionId::new_unchecked(n)
}

/// Returns a node whose relay and whose member have answered a ping at time 0.
fn connected(kind: fn(PeerId) -> Kind) -> Liveness {
    let (mut liveness, relay) = (Liveness::new(1), PeerId::random());
    liveness.on_connected(relay, id(RELAY), Kind::Relay, Timestamp(0));
    liveness.on_connected(PeerId::random(), id(MEMBER), kind(relay), Timestamp(0));
    assert_eq!(
        run(&mut liveness, 0, &[RELAY, MEMBER]),
        [(0, RELAY, Ping), (0, MEMBER, Ping)]
    );
    liveness
}

fn tick(liveness: &mut Liveness, ms: u64) -> Vec<(u64, usize, LivenessAction)> {
    let actions = liveness.tick(Timestamp(ms)).into_iter();
    actions
        .map(|(_, connection, action)| (ms, usize::from(connection == id(MEMBER)), action))
        .collect()
}

/// Returns all actions until a time. The connections in `alive` answer at once.
fn run(liveness: &mut Liveness, until: u64, alive: &[usize]) -> Vec<(u64, usize, LivenessAction)> {
    let mut actions = Vec::new();
    while let Some(now) = liveness.poll_timeout().filter(|due| due.0 <= until) {
        for action in tick(liveness, now.0) {
            if alive.contains(&action.1) {
                liveness.on_pong(id(action.1), RTT, now);
            }
            actions.push(action);
        }
    }
    actions
}

#[test]
fn an_idle_member_with_a_circuit_sends_four_pings_a_minute() {
    assert_eq!(run(&mut connected(Kind::Circuit), 60_000, &[RELAY, MEMBER]).len(), 4);
}

/// Returns when an idle node pings a relay that pings it every 14 seconds, up to `last` times.
fn pings_beside_those_of_the_relay(last: u64) -> Vec<u64> {
    let mut liveness = connected(Kind::Circuit);
    liveness.remove(id(MEMBER), Timestamp(0));
    let mut pings = Vec::new();
    for ms in (1..=last).map(|n| 14_000 * n) {
        pings.extend(run(&mut liveness, ms, &[RELAY]));
        liveness.on_ping_received(id(RELAY), Timestamp(ms));
    }
    pings.extend(run(&mut liveness, 14_000 * last + 15_000, &[RELAY]));
    pings.into_iter().map(|(ms, ..)| ms).collect()
}

#[test]
fn pings_a_relay_only_when_its_ping_or_the_round_trip_is_overdue() {
    assert_eq!(pings_beside_those_of_the_relay(3), [15_000, 57_000]);
    assert_eq!(pings_beside_those_of_the_relay(30), [15_000, 323_000, 435_000]);
}

#[test]
fn pings_a_relay_after_a_sleep_although_its_ping_has_waited() {
    let mut liveness = connected(Kind::Circuit);
    run(&mut liveness, 15_000, &[RELAY]);
    liveness.on_ping_received(id(RELAY), Timestamp(60_000));
    assert!(tick(&mut liveness, 60_000).contains(&(60_000, RELAY, Ping)));
}

#[test]
fn an_idle_direct_connection_is_pinged_twice_a_minute_and_at_once_when_it_is_used() {
    let mut liveness = connected(|_| Kind::Direct);
    liveness.remove(id(RELAY), Timestamp(0));
    run(&mut liveness, 120_000, &[MEMBER]);
    let pings = run(&mut liveness, 180_000, &[MEMBER]);
    assert_eq!(pings.len(), 2);
    let now = pings[1].0 + 20_000;
    liveness.on_used(id(MEMBER), Timestamp(now));
    assert_eq!(
        run(&mut liveness, now + 1_200, &[]).pop(),
        Some((now + 1_200, MEMBER, Unresponsive(true)))
    );
}

#[test]
fn reports_a_vanished_member_long_before_it_is_closed() {
    assert_eq!(
        run(&mut connected(|_| Kind::Direct), 15_000, &[RELAY]),
        [
            (3_000, MEMBER, Ping),
            (3_500, MEMBER, Ping),
            (3_500, RELAY, Ping),
            (4_200, MEMBER, Unresponsive(true)),
            (13_200, MEMBER, Close)
        ]
    );
}

#[test]
fn a_write_without_an_answer_reveals_a_new_address() {
    let mut liveness = connected(Kind::Circuit);
    liveness.on_sent(id(MEMBER), Timestamp(0));
    assert_eq!(
        run(&mut liveness, 1_500, &[]),
        [
            (500, MEMBER, Ping),
            (1_000, MEMBER, Ping),
            (1_000, RELAY, Ping),
            (1_500, RELAY, Unresponsive(true))
        ]
    );
    liveness.on_received(id(MEMBER), Timestamp(1_600));
    assert_eq!(tick(&mut liveness, 1_600), [(1_600, RELAY, Unresponsive(false))]);
}

#[test]
fn pings_when_steady_data_stops_but_not_after_single_messages() {
    for (interval, pings) in [(100, 1), (1_000, 0)] {
        let mut liveness = connected(Kind::Circuit);
        (0..=2_000)
            .step_by(interval)
            .for_each(|ms| liveness.on_received(id(MEMBER), Timestamp(ms)));
        assert_eq!(run(&mut liveness, 2_500, &[]).len(), pings);
    }
}

#[test]
fn a_late_timer_extends_each_ping_once() {
    let mut liveness = connected(|_| Kind::Direct);
    liveness.remove(id(MEMBER), Timestamp(0));
    let actions = [1, 2, 3, 4].map(|minute| tick(&mut liveness, minute * 60_000).pop().map(|(.., action)| action));
    assert_eq!(actions, [Some(Ping), None, Some(Unresponsive(true)), Some(Close)]);
}

#[test]
fn pings_all_connections_after_sleep() {
    assert_eq!(tick(&mut connected(Kind::Circuit), 30_000).len(), 2);
}

#[test]
fn each_replacement_gives_the_relay_more_time() {
    for (replacements, ms) in [(0, 500), (1, 800), (3, 2_600)] {
        let mut liveness = connected(|_| Kind::Direct);
        (0..replacements).for_each(|_| liveness.on_relay_replaced(Timestamp(0)));
        liveness.on_network_changed(Timestamp(0));
        assert!(run(&mut liveness, ms, &[MEMBER]).contains(&(ms, RELAY, Unresponsive(true))));
    }
}
