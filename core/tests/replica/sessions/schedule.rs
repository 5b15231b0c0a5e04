//! Tests of the schedule of sessions: their start, their number at a time, and their timeout.

use std::time::Duration;

use gossipstore_core::{
    id::Peer,
    replica::{Event, Input},
    sync::SessionError,
};

use super::filled;
use crate::support::{Driver, PEER, config, connect, deliver, disconnect, settle};

#[test]
fn a_differing_peer_causes_no_busy_loop_while_all_session_slots_are_taken() {
    use gossipstore_core::id::Peer;
    let mut b = Driver::new(2);
    let mut other = filled(1, 3);
    for number in [0, 1, 7] {
        b.feed(Input::writer_up(Peer(number)));
    }
    other.feed(Input::writer_up(PEER));
    // The third peer sends its HELLO while two others are slow to answer.
    deliver(&mut other, &mut b);
    b.advance_time(Duration::from_secs(5));
    assert!(b.replica.poll_timeout().is_none_or(|due| due > b.now));
    assert_eq!(
        b.sent.iter().filter(|(peer, _)| *peer == PEER).count(),
        1,
        "the peer gets an answer, and is asked later"
    );
}

#[test]
fn sessions_without_new_events_are_not_repeated() {
    let (mut a, mut b) = (filled(1, 3), Driver::new(2));
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    b.set("lagging", "1");
    b.gossip.clear();
    b.advance_time(Duration::from_millis(500));
    // The digest shows `a` that `b` differs. One session brings the missing write, and no other
    // session follows.
    deliver(&mut b, &mut a);
    let batches = a.batches.len();
    a.advance_time(Duration::from_secs(5));
    assert_eq!(a.sent.len(), 1, "one session is opened");
    settle(&mut a, &mut b);
    assert_eq!(a.batches.len(), batches + 1);
    a.advance_time(Duration::from_mins(1));
    assert!(a.sent.is_empty());
}

#[test]
fn a_session_with_a_silent_peer_times_out_and_is_retried() {
    let (mut a, mut b) = (filled(1, 3), Driver::new(2));
    // A HELLO names only authors that have left their device.
    let vector = a.replica.vector().clone().into();
    a.feed(Input::Uploaded { vector });
    connect(&mut a, &mut b);
    b.sent.clear();
    b.advance_time(config(2).session_timeout);
    assert!(b.events.contains(&Event::SessionFailed {
        peer: PEER,
        error: SessionError::Timeout
    }));
    // The HELLO of the peer arrives late, and a new session answers it.
    settle(&mut a, &mut b);
    assert_eq!(b.replica.len(), 3);
}

#[test]
fn a_silent_peer_times_out_while_other_peers_send_events() {
    let (mut a, mut b) = (Driver::new(1), Driver::new(2));
    let silent = Peer(PEER.0 + 1);
    b.feed(Input::writer_up(silent));
    for at in 0..6 {
        a.set(&format!("key {at}"), "value");
        connect(&mut a, &mut b);
        settle(&mut a, &mut b);
        disconnect(&mut a, &mut b);
        b.advance_time(config(2).session_timeout / 4);
    }
    assert_eq!(b.replica.len(), 6);
    assert!(b.events.contains(&Event::SessionFailed {
        peer: silent,
        error: SessionError::Timeout
    }));
}

#[test]
fn a_periodic_session_finds_a_write_that_no_message_revealed() {
    let (mut a, mut b) = (filled(1, 3), Driver::new(2));
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    // The replica `b` learns of this write neither by gossip nor by a digest.
    a.set("new", "1");
    let start = b.now;
    while b.sent.is_empty() {
        b.advance_time(Duration::from_secs(1));
    }
    assert!(b.now <= start + config(2).anti_entropy_interval * 3 / 2 + Duration::from_secs(1));
    settle(&mut a, &mut b);
    assert_eq!(b.get("new"), Some("1".into()));
}

#[test]
fn at_most_two_sessions_receive_at_a_time() {
    use gossipstore_core::id::Peer;
    let mut b = Driver::new(2);
    for number in 0..5 {
        b.feed(Input::writer_up(Peer(number)));
    }
    assert_eq!(b.sent.len(), 2);
    b.feed(Input::PeerDown { peer: Peer(0) });
    assert_eq!(b.sent.len(), 3, "the next session starts");
}
