//! Tests of presence. Members soon know the presence of each open tab, and soon notice when a tab
//! is gone. The replicas run in one thread with a clock that is set by hand. The simulator checks
//! the same under loss, crashes and wrong clocks.

use std::{collections::BTreeMap, time::Duration};

use gossipstore_core::{
    id::{MemberId, Peer, PresenceHost, PresenceId},
    presence::{
        CLOCK_SKEW_MAX, GRACE_PERIOD, PRESENCES_MAX, PresenceDiff, RENEWAL_INTERVAL, THROTTLE_INTERVAL, TIME_TO_LIVE,
    },
    replica::{Config, Event, Input, Value},
    wire::{Frame, Gossip, PRESENCE_BYTES_MAX, Presence},
};

use crate::support::{Driver, PEER, config, connect, disconnect, gossip, settle};

const ADA: PresenceId = PresenceId(1);
const BOB: PresenceId = PresenceId(2);
const MOMENT: Duration = Duration::from_millis(1);

/// Returns a device of the member that gossip and links have unless a roster names another.
fn device(seed: u8) -> Driver {
    Driver::with(Config {
        member: MemberId::default(),
        ..config(seed)
    })
}

fn publish(driver: &mut Driver, id: PresenceId, value: &str) {
    let value = Some(Value::from(value.as_bytes()));
    driver.feed(Input::SetPresence { id, value });
}

fn withdraw(driver: &mut Driver, id: PresenceId) {
    driver.feed(Input::SetPresence { id, value: None });
}

/// Returns the presence values that a replica knows, by tab.
fn present(driver: &Driver) -> BTreeMap<u64, String> {
    let PresenceDiff { present, changed, .. } = driver.replica.presences().diff_since(0);
    assert_eq!(present.len(), changed.len());
    let read = |(id, _, value): (PresenceId, MemberId, Value)| (id.0, String::from_utf8(value.to_vec()).expect("text"));
    changed.into_iter().map(read).collect()
}

fn ada_and<'a>(others: impl IntoIterator<Item = (u64, &'a str)>) -> BTreeMap<u64, String> {
    let others = others.into_iter().chain([(1, "Ada")]);
    others.map(|(id, value)| (id, value.to_owned())).collect()
}

/// Returns how often callers were notified since the last call of this function.
fn notifications(driver: &mut Driver) -> usize {
    let events = std::mem::take(&mut driver.events);
    events.iter().filter(|event| **event == Event::PresenceChanged).count()
}

/// Returns two linked replicas. The first has a tab named Ada.
fn pair() -> (Driver, Driver) {
    let (mut a, mut b) = (device(1), device(2));
    publish(&mut a, ADA, "Ada");
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    a.gossip.clear();
    (a, b)
}

#[test]
fn a_new_peer_receives_the_own_presences_and_later_changes_at_once() {
    let (mut a, mut b) = pair();
    assert_eq!(present(&b), ada_and([]));
    publish(&mut b, BOB, "Bob");
    gossip(&mut b, &mut a);
    assert_eq!(present(&a), ada_and([(2, "Bob")]));
    assert!(a.batches.is_empty() && b.batches.is_empty(), "presences are not stored");

    // A peer that connects later takes no member's word for the presences of others.
    let mut c = device(3);
    connect(&mut a, &mut c);
    settle(&mut a, &mut c);
    assert_eq!(present(&c), ada_and([]));

    withdraw(&mut b, BOB);
    gossip(&mut b, &mut a);
    assert_eq!(present(&a), ada_and([]));
}

#[test]
fn callers_receive_only_changed_presences() {
    let (mut a, mut b) = pair();
    assert_eq!((notifications(&mut a), notifications(&mut b)), (1, 1));
    let PresenceDiff { version, .. } = b.replica.presences().diff_since(0);
    assert_eq!(b.replica.presences().diff_since(version).changed, []);
    publish(&mut b, BOB, "Bob");
    let diff = b.replica.presences().diff_since(version);
    assert_eq!(diff.present, [ADA, BOB]);
    assert_eq!(diff.changed, [(BOB, b.config.member, Value::from(&b"Bob"[..]))]);
    publish(&mut b, BOB, "Bob");
    assert_eq!(notifications(&mut b), 1, "an equal value is no change");
    // A renewal without a change does not notify callers either.
    a.advance_time(RENEWAL_INTERVAL);
    gossip(&mut a, &mut b);
    assert_eq!(notifications(&mut b), 0);
    withdraw(&mut b, BOB);
    let diff = b.replica.presences().diff_since(diff.version);
    assert_eq!((diff.present, diff.changed), (vec![ADA], vec![]));
    assert_eq!(notifications(&mut b), 1);
}

#[test]
fn rapid_changes_are_throttled_and_the_last_one_is_sent() {
    let (mut a, mut b) = pair();
    a.advance_time(THROTTLE_INTERVAL);
    for at in 0..1_000 {
        publish(&mut a, ADA, &at.to_string());
        a.advance_time(MOMENT);
    }
    a.advance_time(THROTTLE_INTERVAL);
    let max = 1_000 / THROTTLE_INTERVAL.as_millis() as usize + 2;
    assert!((max - 2..=max).contains(&a.gossip.len()), "{} messages", a.gossip.len());
    gossip(&mut a, &mut b);
    assert_eq!(present(&b)[&1], "999");
}

#[test]
fn a_presence_expires_without_renewal() {
    let (mut a, mut b) = pair();
    // Two lost renewals in a row are tolerated.
    b.advance_time(TIME_TO_LIVE - MOMENT);
    assert_eq!(present(&b), ada_and([]));
    a.advance_time(TIME_TO_LIVE - MOMENT);
    gossip(&mut a, &mut b);
    b.advance_time(TIME_TO_LIVE - MOMENT);
    assert_eq!(present(&b), ada_and([]));
    b.advance_time(MOMENT);
    assert_eq!(present(&b), BTreeMap::new());
    assert_eq!(notifications(&mut b), 2);
}

#[test]
fn no_member_changes_the_presence_of_another() {
    let (a, mut b) = pair();
    let forged = Presence {
        by: MemberId([7; 8]),
        ..presence(1, a.now.0 + 1_000, Some("Eve"))
    };
    feed_presences(&mut b, [forged]);
    assert_eq!(present(&b), ada_and([]));
}

#[test]
fn presences_expire_soon_after_the_link_to_their_host_is_lost() {
    let (mut a, mut b) = pair();
    disconnect(&mut a, &mut b);
    assert_eq!(present(&b), ada_and([]));
    b.advance_time(GRACE_PERIOD);
    assert_eq!(present(&b), BTreeMap::new());
}

/// Notifies a replica that its peer has closed the link on purpose.
fn peer_leaves(from: &mut Driver) {
    from.feed(Input::PeerLeft { peer: PEER });
}

#[test]
fn the_only_tab_of_a_host_disappears_at_once_when_the_host_closes() {
    let (mut a, mut b) = pair();
    let mut c = device(3);
    connect(&mut a, &mut c);
    settle(&mut a, &mut c);
    peer_leaves(&mut b);
    assert_eq!((present(&b), notifications(&mut b)), (BTreeMap::new(), 2));
    // Another peer has not noticed yet, and still sends the presence.
    connect(&mut c, &mut b);
    settle(&mut c, &mut b);
    assert_eq!(present(&b), BTreeMap::new());
    // If only the link was closed, the host announces its tab again.
    disconnect(&mut a, &mut c);
    a.feed(Input::writer_up(Peer(8)));
    gossip(&mut a, &mut b);
    assert_eq!(present(&b), ada_and([]));
}

#[test]
fn other_tabs_of_a_closed_host_get_time_to_fail_over() {
    let (mut a, mut b) = pair();
    publish(&mut a, BOB, "Bob");
    a.advance_time(THROTTLE_INTERVAL);
    gossip(&mut a, &mut b);
    peer_leaves(&mut b);
    b.advance_time(GRACE_PERIOD - MOMENT);
    assert_eq!(present(&b), ada_and([(2, "Bob")]));
    b.advance_time(MOMENT);
    assert_eq!(present(&b), BTreeMap::new());
}

#[test]
fn a_host_that_loses_a_link_renews_its_presences_through_other_peers() {
    let (mut a, mut b) = pair();
    a.feed(Input::writer_up(Peer(8)));
    a.gossip.clear();
    disconnect(&mut a, &mut b);
    gossip(&mut a, &mut b);
    b.advance_time(GRACE_PERIOD);
    assert_eq!(present(&b), ada_and([]));
}

#[test]
fn a_tab_that_moves_to_another_host_stays_present() {
    let (mut a, mut b) = pair();
    publish(&mut a, BOB, "Bob");
    a.advance_time(THROTTLE_INTERVAL);
    gossip(&mut a, &mut b);
    // The leading tab crashes, and the replica of another tab takes over.
    disconnect(&mut a, &mut b);
    let mut next = device(3);
    next.now = a.now + Duration::from_secs(1);
    let diff = a.replica.presences().diff_since(0);
    next.feed(Input::RestorePresences {
        presences: diff.changed,
        former: Some(a.replica.presences().host()),
    });
    assert_eq!(
        present(&next),
        ada_and([(2, "Bob")]),
        "the new host knows the other tab at once"
    );
    publish(&mut next, BOB, "Bob");
    b.advance_time(Duration::from_secs(1));
    // Another member has not noticed yet that the first host is gone.
    let mut c = device(4);
    c.now = next.now;
    let ada = a.replica.presences().diff_since(0).changed.swap_remove(0);
    let unnoticed = Presence {
        host: a.replica.presences().host(),
        value: Some(ada.2),
        ..presence(1, a.now.0, None)
    };
    feed_presences(&mut c, [unnoticed]);
    connect(&mut c, &mut next);
    settle(&mut c, &mut next);
    disconnect(&mut c, &mut next);
    connect(&mut next, &mut b);
    settle(&mut next, &mut b);
    gossip(&mut next, &mut b);
    next.advance_time(GRACE_PERIOD);
    b.advance_time(GRACE_PERIOD);
    for driver in [&next, &b] {
        assert_eq!(present(driver), BTreeMap::from([(2, "Bob".to_owned())]));
    }
}

#[test]
fn a_current_presence_replaces_a_recalled_one() {
    let mut a = device(1);
    let presences = vec![(ADA, MemberId::default(), Value::from(&b"before"[..]))];
    a.feed(Input::RestorePresences {
        presences,
        former: None,
    });
    feed_presences(&mut a, [presence(1, 0, Some("now"))]);
    assert_eq!(present(&a)[&1], "now");
    a.advance_time(GRACE_PERIOD);
    assert_eq!(present(&a)[&1], "now");
}

fn presence(id: u64, clock: u64, value: Option<&str>) -> Presence {
    Presence {
        id: PresenceId(id),
        by: MemberId::default(),
        host: PresenceHost(77),
        clock,
        age: 0,
        value: value.map(|value| Value::from(value.as_bytes())),
    }
}

fn feed_presences(driver: &mut Driver, presences: impl IntoIterator<Item = Presence>) {
    let message = Gossip::Present(presences.into_iter().collect());
    driver.feed(Input::Gossiped { peer: None, message });
}

/// Feeds the first presence of a host that has one tab.
fn feed_new_host(driver: &mut Driver, id: u64) {
    let host = PresenceHost(id);
    let first = presence(id, 1, Some("new"));
    feed_presences(driver, [Presence { host, ..first }]);
}

#[test]
fn a_new_host_is_answered_at_once_after_a_quiet_time() {
    let (mut a, _b) = pair();
    a.advance_time(Duration::from_secs(1));
    feed_new_host(&mut a, 100);
    assert_eq!(a.gossip.len(), 0);
    a.advance_time(THROTTLE_INTERVAL);
    assert_eq!(a.gossip.len(), 1);
}

#[test]
fn a_crowd_of_new_hosts_is_answered_once() {
    let (mut a, _b) = pair();
    for id in 100..200 {
        feed_new_host(&mut a, id);
        a.advance_time(THROTTLE_INTERVAL);
    }
    assert_eq!(a.gossip.len(), 0);
    a.advance_time(THROTTLE_INTERVAL);
    assert_eq!(a.gossip.len(), 1);
    a.advance_time(RENEWAL_INTERVAL - MOMENT);
    assert_eq!(a.gossip.len(), 1);
}

#[test]
fn new_hosts_do_not_delay_the_regular_renewal() {
    let (mut a, _b) = pair();
    (100..350).for_each(|id| feed_new_host(&mut a, id));
    a.advance_time(RENEWAL_INTERVAL);
    assert_eq!(a.gossip.len(), 1);
}

#[test]
fn ignores_outdated_presences() {
    let mut a = device(1);
    feed_presences(&mut a, [presence(5, 3, Some("now")), presence(5, 2, Some("before"))]);
    assert_eq!(present(&a)[&5], "now");
    feed_presences(&mut a, [presence(5, 4, None), presence(5, 3, Some("now"))]);
    assert_eq!(present(&a), BTreeMap::new());
    let old = Presence {
        age: TIME_TO_LIVE.as_millis() as u64,
        ..presence(6, 1, Some("long ago"))
    };
    feed_presences(&mut a, [old]);
    assert_eq!(present(&a), BTreeMap::new());
}

#[test]
fn a_forged_presence_of_a_local_tab_is_corrected() {
    let (mut a, mut b) = pair();
    let ahead = (a.now + CLOCK_SKEW_MAX).0;
    for (clock, host) in [(ahead - 5, 77), (ahead - 2, a.replica.presences().host().0)] {
        let forged = Presence {
            host: PresenceHost(host),
            ..presence(1, clock, Some("Eve"))
        };
        for driver in [&mut a, &mut b] {
            feed_presences(driver, [forged.clone()]);
        }
        assert_eq!(present(&a), ada_and([]));
        assert_eq!(present(&b)[&1], "Eve");
        a.advance_time(THROTTLE_INTERVAL);
        gossip(&mut a, &mut b);
        assert_eq!(present(&b), ada_and([]));
    }
    // A clock too far ahead of the real time is ignored.
    feed_presences(&mut b, [presence(1, u64::MAX, Some("Eve"))]);
    assert_eq!(present(&b), ada_and([]));
    // A replica ignores presences of its own host that it did not make.
    let host = a.replica.presences().host();
    let forged = presence(9, 1, Some("Eve"));
    feed_presences(&mut a, [Presence { host, ..forged }]);
    assert_eq!(present(&a), ada_and([]));
}

#[test]
fn a_flood_of_presences_is_bounded_and_expires() {
    let (mut a, mut b) = pair();
    let long = "x".repeat(PRESENCE_BYTES_MAX);
    for round in 0..100 {
        feed_presences(
            &mut b,
            (0..100).map(|n| presence(1_000 + 100 * round + n, 1, Some(&long))),
        );
        assert!(b.replica.presences().len() <= PRESENCES_MAX);
    }
    assert_eq!(b.replica.presences().rejected(), 10_000 - (PRESENCES_MAX as u64 - 1));
    assert_eq!(present(&b)[&1], "Ada", "known tabs are not evicted");
    for _ in 0..2 {
        a.advance_time(RENEWAL_INTERVAL);
        b.advance_time(RENEWAL_INTERVAL);
        gossip(&mut a, &mut b);
    }
    b.advance_time(RENEWAL_INTERVAL);
    assert_eq!(present(&b), ada_and([]));
    publish(&mut b, BOB, "Bob");
    assert_eq!(present(&b), ada_and([(2, "Bob")]));
}

#[test]
fn local_tabs_always_find_room() {
    let (_, mut b) = pair();
    feed_presences(&mut b, (0..300).map(|n| presence(1_000 + n, 1, Some("x"))));
    publish(&mut b, BOB, "Bob");
    assert_eq!((present(&b).len(), &*present(&b)[&2]), (PRESENCES_MAX, "Bob"));
}

#[test]
fn a_departure_is_announced_at_once() {
    let (mut a, mut b) = pair();
    publish(&mut a, ADA, "a moment ago");
    withdraw(&mut a, ADA);
    gossip(&mut a, &mut b);
    assert_eq!(present(&b), BTreeMap::new());
}

#[test]
fn tabs_stay_present_while_another_link_to_their_host_is_up() {
    let (a, mut b) = pair();
    let (ours, theirs) = (b.replica.presences().host(), a.replica.presences().host());
    publish(&mut b, BOB, "Bob");
    // Peer 8 names the host of the first replica, which still has another link. Peer 9 falsely
    // names the local host.
    for (peer, host) in [(Peer(8), theirs), (Peer(9), ours)] {
        b.feed(Input::writer_up(peer));
        let frame = Frame::present(host, []).remove(0);
        b.feed(Input::Received { peer, frame });
        b.feed(Input::PeerDown { peer });
    }
    b.advance_time(GRACE_PERIOD);
    assert_eq!(present(&b), ada_and([(2, "Bob")]));
    // A new peer is told of the local tab as well.
    let mut c = device(3);
    c.now = b.now;
    b.feed(Input::writer_up(Peer(10)));
    let sent = b.sent.drain(..).filter(|(peer, _)| *peer == Peer(10));
    for (_, frame) in sent.collect::<Vec<_>>() {
        c.feed(Input::writer_up(PEER));
        c.feed(Input::Received { peer: PEER, frame });
    }
    assert_eq!(present(&c), BTreeMap::from([(2, "Bob".to_owned())]));
}

#[test]
fn a_departed_tab_makes_room_for_another() {
    let mut a = device(1);
    let many = |clock, value| (0..PRESENCES_MAX as u64).map(move |n| presence(1_000 + n, clock, value));
    feed_presences(&mut a, many(1, Some("here")));
    feed_presences(&mut a, many(2, None).take(1));
    publish(&mut a, ADA, "Ada");
    assert_eq!(
        (present(&a).len(), a.replica.presences().rejected()),
        (PRESENCES_MAX, 0)
    );
    feed_presences(&mut a, [presence(2, 1, Some("Bob"))]);
    assert_eq!(a.replica.presences().rejected(), 1);
}

#[test]
fn refuses_malformed_and_oversized_presences() {
    let (mut a, mut b) = pair();
    let mut frame = Frame::present(PresenceHost(7), [presence(5, 1, Some("E"))]).remove(0);
    frame.pop();
    b.feed(Input::Received { peer: PEER, frame });
    let failed = |event: &Event| matches!(event, Event::SessionFailed { .. });
    assert!(b.events.iter().any(failed));
    assert_eq!(present(&b), ada_and([]));
    settle(&mut a, &mut b);
    let value = Some(Value::from(vec![0; PRESENCE_BYTES_MAX + 1]));
    a.feed(Input::SetPresence { id: BOB, value });
    assert_eq!(present(&a), ada_and([]), "an oversized presence is ignored");
}
