//! Tests of interrupted sessions. The next session resumes and does not start again. Links are cut
//! after various numbers of bytes, and the bytes sent afterwards are counted.

use gossipstore_core::{
    causality::{Dots, Entry, Kind},
    id::{AuthorId, Dot},
    replica::{Config, Event, Input, Value},
    wire::{AuthorTable, EventWriter, Frame, TIMESTAMP_ORIGIN},
};

use crate::support::{Driver, PEER, config, connect, deliver, disconnect, gossip, settle};

fn filled(seed: u8, keys: usize) -> Driver {
    let mut driver = Driver::with(Config {
        event_bytes_max: 2_000,
        frames_per_turn: 1,
        ..config(seed)
    });
    for at in 0..keys {
        driver.set(&format!("key {at:08}"), &format!("{at:050}"));
    }
    driver.gossip.clear();
    driver
}

/// Delivers about this many bytes between `a` and `b`, then cuts the link.
fn cut_after(a: &mut Driver, b: &mut Driver, bytes: usize) {
    connect(a, b);
    let mut sent = 0;
    while sent < bytes {
        let moved = deliver(b, a) + deliver(a, b);
        assert!(moved > 0, "only {sent} bytes crossed");
        sent += moved;
    }
    disconnect(a, b);
}

fn assert_converged(a: &Driver, b: &Driver) {
    assert_eq!(a.replica.digest(), b.replica.digest());
    assert!(a.replica.live_dots().eq(b.replica.live_dots()));
    let failed = |event: &Event| matches!(event, Event::SessionFailed { .. });
    assert!(!a.events.iter().chain(&b.events).any(failed));
}

#[test]
fn staged_events_are_not_sent_again() {
    let (mut a, mut b) = (filled(1, 2_000), Driver::new(2));
    cut_after(&mut a, &mut b, 100_000);
    assert!(b.replica.is_empty(), "an interrupted session has no visible effect");
    connect(&mut a, &mut b);
    let rest = settle(&mut a, &mut b);
    assert!(rest < 45_000, "{rest} bytes after most of 140,000 had crossed");
    assert_converged(&a, &b);
}

#[test]
fn another_peer_can_resume_a_session() {
    let (mut a, mut b, mut c) = (filled(1, 2_000), Driver::new(2), Driver::new(3));
    connect(&mut a, &mut c);
    settle(&mut a, &mut c);
    disconnect(&mut a, &mut c);
    cut_after(&mut a, &mut b, 100_000);
    connect(&mut c, &mut b);
    let rest = settle(&mut c, &mut b);
    assert!(rest < 45_000, "{rest} bytes");
    assert_converged(&b, &c);
}

#[test]
fn staged_entries_that_were_removed_meanwhile_stay_removed() {
    for ring_records in [0, 65_536] {
        let mut a = Driver::with(Config {
            ring_records,
            event_bytes_max: 500,
            frames_per_turn: 1,
            ..config(1)
        });
        let mut b = Driver::new(2);
        b.set("b", "1");
        for at in 0..200 {
            a.set(&format!("key {at:03}"), "1");
        }
        cut_after(&mut a, &mut b, 1_000);
        for at in 0..200 {
            a.set(&format!("key {at:03}"), "2");
            if at % 2 == 0 {
                a.delete(&format!("key {at:03}"));
            }
        }
        connect(&mut a, &mut b);
        settle(&mut a, &mut b);
        assert_converged(&a, &b);
        assert_eq!(b.replica.len(), 101, "ring of {ring_records}");
        assert_eq!((b.get("key 000"), b.get("key 001")), (None, Some("2".into())));
    }
}

#[test]
fn events_staged_from_a_more_advanced_peer_are_kept_for_later() {
    // The replica `c` has only the older part of `a`'s events.
    let (mut a, mut b, mut c) = (filled(1, 500), Driver::new(2), Driver::new(3));
    connect(&mut a, &mut c);
    settle(&mut a, &mut c);
    disconnect(&mut a, &mut c);
    for at in 0..500 {
        a.set(&format!("key {at:08}"), &format!("{:050}", at + 1));
        a.set(&format!("more {at:08}"), &format!("{at:050}"));
    }
    cut_after(&mut a, &mut b, 50_000);
    connect(&mut c, &mut b);
    settle(&mut c, &mut b);
    assert_converged(&b, &c);
    assert_eq!(b.get("key 00000007"), Some(format!("{:050}", 7)));
    disconnect(&mut c, &mut b);
    connect(&mut a, &mut b);
    let rest = settle(&mut a, &mut b);
    assert_converged(&a, &b);
    assert!(rest < 60_000, "{rest} bytes of about 100,000");
}

#[test]
fn a_large_value_resumes_at_the_byte_where_it_was_cut() {
    let (mut a, mut b) = (filled(1, 0), Driver::new(2));
    a.set("large", &"x".repeat(1_000_000));
    a.set("another", &"y".repeat(200_000));
    cut_after(&mut a, &mut b, 600_000);
    connect(&mut a, &mut b);
    let mut rest = 0;
    let mut wanted = Vec::new();
    while !a.sent.is_empty() || !b.sent.is_empty() {
        rest += deliver(&mut a, &mut b);
        for (_, frame) in &b.sent {
            if let Ok(Frame::Want { offset, .. }) = Frame::parse(frame) {
                wanted.push(offset);
            }
        }
        rest += deliver(&mut b, &mut a);
    }
    assert!(
        rest < 700_000 && wanted.iter().any(|offset| *offset > 300_000),
        "{rest} bytes, {wanted:?}"
    );
    assert_converged(&a, &b);
    assert_eq!(b.get("large").map(|value| value.len()), Some(1_000_000));
}

#[test]
fn a_corrupted_value_fails_only_its_own_session() {
    let (mut a, mut b) = (Driver::new(1), Driver::new(2));
    a.set("large", &"x".repeat(100_000));
    a.set("small", "1");
    connect(&mut a, &mut b);
    deliver(&mut b, &mut a);
    // Flip a bit in the last byte of the value.
    while !a.sent.is_empty() || !b.sent.is_empty() {
        for (_, frame) in &mut a.sent {
            if let Ok(Frame::Body { .. }) = Frame::parse(frame)
                && frame.len() < 60_000
                && let Some(last) = frame.last_mut()
            {
                *last ^= 1;
            }
        }
        deliver(&mut a, &mut b);
        deliver(&mut b, &mut a);
    }
    assert!(
        b.events
            .iter()
            .any(|event| matches!(event, Event::SessionFailed { .. }))
    );
    assert!(b.replica.is_empty());
    disconnect(&mut a, &mut b);
    b.events.clear();
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    assert_converged(&a, &b);
}

#[test]
fn the_stage_is_dropped_after_ten_minutes() {
    let (mut a, mut b) = (filled(1, 2_000), Driver::new(2));
    cut_after(&mut a, &mut b, 100_000);
    b.advance_time(std::time::Duration::from_secs(601));
    assert_eq!(b.replica.poll_timeout(), None);
    connect(&mut a, &mut b);
    assert!(
        b.sent
            .iter()
            .all(|(_, frame)| !matches!(Frame::parse(frame), Ok(Frame::Have { .. })))
    );
    let rest = settle(&mut a, &mut b);
    assert!(rest > 100_000, "{rest} bytes");
    assert_converged(&a, &b);
    b.feed(Input::PeerDown { peer: PEER });
}

#[test]
fn discards_a_stage_with_more_blocks_than_a_peer_accepts() {
    let (mut a, mut b) = (filled(1, 10), Driver::new(2));
    b.feed(Input::writer_up(PEER));
    let (_, frame) = b.sent.pop_front().expect("a HELLO");
    let Ok(Frame::Hello(hello)) = Frame::parse(&frame) else {
        panic!("not HELLO")
    };
    let tag = hello.tag;
    // One event in each block of an author that no other replica knows.
    let mut writer = EventWriter::new(AuthorTable::default(), TIMESTAMP_ORIGIN);
    let mut entry = Entry {
        dot: Dot::new(AuthorId([9; 16]), 1),
        key: "key".into(),
        value: Value::from([7]).into(),
        kind: Kind::Value,
        expires: None,
        hlc: TIMESTAMP_ORIGIN,
        removes: Dots::default(),
        deferred: false,
    };
    for sequence in 0..14 {
        let mut events = Vec::new();
        for _ in 0..5_000 {
            writer.live(&entry.as_ref(), false, &mut events);
            entry.dot.n += 256;
        }
        let frame = Frame::Events {
            tag,
            sequence,
            remaining: 1,
            events: &events,
        };
        let frame = frame.encode();
        b.feed(Input::Received { peer: PEER, frame });
    }
    disconnect(&mut a, &mut b);
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    assert_converged(&a, &b);
    assert_eq!(b.replica.len(), 10);
}

#[test]
fn skips_a_sync_point_that_would_overfill_the_frontier_of_its_receiver() {
    let with_five_tips = |seed| {
        let mut driver = Driver::with(Config {
            tips_max: 8,
            bundle_bytes: 2_000,
            ..config(seed)
        });
        for author in 1..=5 {
            let mut other = Driver::new(seed + author);
            other.set(&format!("tip {}", seed + author), &"x".repeat(1_700));
            gossip(&mut other, &mut driver);
        }
        driver
    };
    let mut a = with_five_tips(10);
    let mut b = with_five_tips(20);
    for at in 0..20 {
        a.set(&format!("key {at}"), &"y".repeat(1_700));
    }
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    assert_converged(&a, &b);
    assert_eq!(b.replica.len(), 30);
}
