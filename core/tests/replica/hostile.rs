//! Tests of malformed input. No bytes from a peer make a replica panic, change its visible state,
//! or stop it from working with other peers. Every frame of honest sessions is truncated, altered,
//! repeated and left out, and random bytes are fed everywhere.

use gossipstore_core::{
    id::{Dot, Peer},
    replica::{Event, Input},
    sync::SessionError,
    wire::{AuthorTable, End, EventWriter, Frame, Gossip, TIMESTAMP_ORIGIN, Tag},
};
use proptest::prelude::*;

use crate::support::{Driver, PEER, connect, gossip, settle};

/// Returns a replica with many entries, and one with a single entry that has sent its HELLO to the
/// first. The result is the same each time, including the tags.
fn linked() -> (Driver, Driver) {
    let (mut a, mut b) = (Driver::new(1), Driver::new(2));
    for at in 0..40 {
        a.set(&format!("key {}", at % 7), &format!("value {at}"));
    }
    a.delete("key 1");
    a.set("large", &"x".repeat(100_000));
    b.set("key 2", "mine");
    connect(&mut a, &mut b);
    (a, b)
}

/// Returns a replica that waits for an answer, and the frames that an honest peer sends to it.
fn recorded() -> (Driver, Vec<Vec<u8>>) {
    let (mut a, mut twin) = linked();
    let mut frames = Vec::new();
    loop {
        while let Some((peer, frame)) = twin.sent.pop_front() {
            a.feed(Input::Received { peer, frame });
        }
        if a.sent.is_empty() {
            a.feed(Input::Drained { peer: PEER });
        }
        if a.sent.is_empty() {
            break;
        }
        while let Some((_, frame)) = a.sent.pop_front() {
            receive(&mut twin, &frame);
            frames.push(frame);
        }
    }
    let (_, b) = linked();
    (b, frames)
}

fn receive(driver: &mut Driver, frame: &[u8]) {
    driver.feed(Input::Received {
        peer: PEER,
        frame: frame.to_vec(),
    });
}

/// Passes a gossip message to the replica, as a driver does if it can decode the message.
fn feed_gossip(driver: &mut Driver, message: &[u8]) {
    if let Ok(message) = Gossip::decode(message) {
        driver.feed(Input::Gossiped {
            peer: Some(PEER),
            message,
        });
    }
}

/// Checks that the replica holds its own entry, and all or none of the session's entries.
fn assert_healthy(driver: &Driver) {
    assert!(driver.values("key 2").contains(&"mine".to_owned()));
    assert!([1, 7].contains(&driver.replica.len()), "{} keys", driver.replica.len());
}

/// Checks that the replica still synchronises with an honest peer.
fn assert_works(mut driver: Driver) {
    driver.feed(Input::PeerDown { peer: PEER });
    driver.sent.clear();
    let mut honest = Driver::new(3);
    honest.set("from honest", "1");
    connect(&mut honest, &mut driver);
    settle(&mut honest, &mut driver);
    assert_eq!(driver.get("from honest"), Some("1".into()));
    assert_eq!(honest.replica.digest(), driver.replica.digest());
}

#[test]
fn the_recorded_session_completes() {
    let (mut b, frames) = recorded();
    assert!(frames.len() >= 4, "{} frames", frames.len());
    for frame in &frames {
        receive(&mut b, frame);
    }
    assert_eq!(b.replica.len(), 7);
    assert!(
        !b.events
            .iter()
            .any(|event| matches!(event, Event::SessionFailed { .. }))
    );
}

#[test]
fn truncated_frames_are_harmless() {
    let (_, frames) = recorded();
    for at in 0..frames.len() {
        let length = frames[at].len();
        for cut in (0..length.min(200)).chain([length / 2, length - 1]) {
            let (mut b, _) = recorded();
            for frame in &frames[..at] {
                receive(&mut b, frame);
            }
            receive(&mut b, &frames[at][..cut]);
            for frame in &frames[at + 1..] {
                receive(&mut b, frame);
            }
            assert_healthy(&b);
        }
    }
}

#[test]
fn a_missing_or_repeated_frame_ends_the_session() {
    let (_, frames) = recorded();
    // The first frame is the peer's own HELLO.
    for at in 1..frames.len() - 1 {
        if matches!(Frame::parse(&frames[at]), Ok(Frame::Digest(..))) {
            continue;
        }
        for copies in [0, 2] {
            let (mut b, _) = recorded();
            for (index, frame) in frames.iter().enumerate() {
                for _ in 0..if index == at { copies } else { 1 } {
                    receive(&mut b, frame);
                }
            }
            let failed = b.events.iter().any(|event| {
                matches!(
                    event,
                    Event::SessionFailed {
                        error: SessionError::OutOfOrder { .. },
                        ..
                    }
                )
            });
            assert!(failed, "frame {at}, {copies} copies");
            assert_eq!(b.replica.len(), 1);
            assert_works(b);
        }
    }
}

#[test]
fn ignores_frames_of_other_sessions_and_peers() {
    let (_, frames) = recorded();
    let mut b = Driver::new(5);
    b.set("key 2", "mine");
    for frame in &frames[1..] {
        b.feed(Input::Received {
            peer: Peer(99),
            frame: frame.clone(),
        });
    }
    b.feed(Input::writer_up(PEER));
    for frame in &frames[1..] {
        receive(&mut b, frame);
    }
    assert_eq!(b.replica.len(), 1);
    assert_works(b);
}

#[test]
fn refuses_a_frame_above_the_size_limit() {
    let (mut b, _) = recorded();
    receive(&mut b, &vec![2; gossipstore_core::wire::FRAME_BYTES_MAX + 1]);
    assert!(b.events.iter().any(|event| matches!(
        event,
        Event::SessionFailed {
            error: SessionError::Wire(_),
            ..
        }
    )));
    assert_works(b);
}

/// Returns a replica that has sent a HELLO, the tag of that HELLO, and the dot of a write made
/// after it.
fn awaiting_answer() -> (Driver, Tag, Dot) {
    let mut b = Driver::new(2);
    b.feed(Input::writer_up(PEER));
    let (_, frame) = b.sent.pop_front().expect("a HELLO");
    let Ok(Frame::Hello(hello)) = Frame::parse(&frame) else {
        panic!("not HELLO")
    };
    b.set("key", "mine");
    let mine = b.replica.live_dots().next().expect("just written");
    (b, hello.tag, mine)
}

/// Checks that the replica accepts the answer and changes nothing.
fn assert_changes_nothing(mut b: Driver, frames: Vec<Vec<u8>>, end: End, authors: &mut AuthorTable, tag: Tag) {
    let ends = end.frames(tag, frames.len() as u64, authors);
    let stored = b.batches.len();
    for frame in frames.into_iter().chain(ends) {
        receive(&mut b, &frame);
    }
    assert!(b.events.contains(&Event::Received { peer: PEER }));
    assert_eq!((b.get("key"), b.batches.len()), (Some("mine".into()), stored));
}

#[test]
fn an_answer_without_new_events_removes_nothing() {
    let (b, tag, mine) = awaiting_answer();
    let end = End {
        named: true,
        vector: vec![(mine.author, mine.n)],
        ..End::default()
    };
    let (sequence, leaves) = (0, &[][..]);
    let leaves = Frame::Leaves { tag, sequence, leaves }.encode();
    assert_changes_nothing(b, vec![leaves], end, &mut AuthorTable::default(), tag);
}

#[test]
fn an_event_that_was_already_applied_removes_nothing_more() {
    let (mut b, tag, mine) = awaiting_answer();
    let mut other = Driver::new(3);
    other.set("elsewhere", "1");
    gossip(&mut other, &mut b);
    let seen = other.replica.live_dots().next().expect("just written");
    let (mut writer, mut events) = (EventWriter::new(AuthorTable::default(), TIMESTAMP_ORIGIN), Vec::new());
    writer.dead(seen, &[mine], &mut events);
    let end = End {
        judged: true,
        vector: vec![(mine.author, mine.n), (seen.author, seen.n)],
        ..End::default()
    };
    let frame = Frame::Events {
        tag,
        sequence: 0,
        remaining: 0,
        events: &events,
    };
    let frames = vec![frame.encode()];
    assert_changes_nothing(b, frames, end, writer.authors(), tag);
}

#[test]
fn an_extreme_event_count_does_not_overflow() {
    let (mut b, frames) = recorded();
    let Ok(Frame::Events {
        tag, sequence, events, ..
    }) = Frame::parse(&frames[1])
    else {
        panic!("not EVENTS")
    };
    let remaining = u64::MAX;
    let frame = Frame::Events {
        tag,
        sequence,
        remaining,
        events,
    };
    receive(&mut b, &frame.encode());
    assert_works(b);
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(400) })]

    #[test]
    fn altered_frames_are_harmless(at in 0_usize..100, byte in any::<prop::sample::Index>(), flip in 1_u8..) {
        let (mut b, mut frames) = recorded();
        let at = at % frames.len();
        let byte = byte.index(frames[at].len().min(400));
        frames[at][byte] ^= flip;
        for frame in &frames {
            receive(&mut b, frame);
        }
        // Without signatures, an altered frame cannot be told apart from one that the peer might
        // have sent. The test therefore checks only that the replica still works with others.
        assert_works(b);
    }

    #[test]
    fn random_bytes_are_harmless(messages in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..200), 1..20), kind in 0_u8..20) {
        let (mut b, _) = recorded();
        for mut bytes in messages {
            feed_gossip(&mut b, &bytes);
            receive(&mut b, &bytes);
            if let Some(first) = bytes.first_mut() {
                *first = kind;
            }
            feed_gossip(&mut b, &bytes);
            receive(&mut b, &bytes);
        }
        assert_works(b);
    }
}
