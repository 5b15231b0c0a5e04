//! Tests of sessions. A session brings all missing events in one visible step and at a small cost.
//! An interrupted one has no visible effect. Frames between two replicas are delivered by hand, and
//! their bytes are counted.

mod cost;
mod schedule;
mod turns;

use gossipstore_core::{
    id::StoreId,
    limits::VALUE_BYTES_MAX,
    replica::{Config, Event, Key, Value, Write},
    sync::SessionError,
    wire,
};

use crate::support::{Driver, PEER, config, connect, deliver, disconnect, gossip, settle};

fn filled(seed: u8, keys: usize) -> Driver {
    let mut driver = Driver::with(Config {
        // So large that the store has no sync points.
        bundle_bytes: 1 << 28,
        ..config(seed)
    });
    for at in 0..keys {
        driver.set(&format!("key {at:08}"), &format!("{at:050}"));
    }
    driver.gossip.clear();
    driver
}

#[test]
fn a_new_replica_receives_everything_in_one_visible_step() {
    let (mut a, mut b) = (filled(1, 1_000), Driver::new(2));
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    let changes = b.changes();
    assert_eq!((changes.len(), changes[0].len(), b.replica.len()), (1, 1_000, 1_000));
    assert_eq!(
        (a.replica.in_sync(PEER), b.replica.in_sync(PEER)),
        (Some(true), Some(true))
    );
}

#[test]
fn a_session_runs_in_both_directions_and_keeps_concurrent_writes_as_siblings() {
    let (mut a, mut b) = (Driver::new(1), Driver::new(2));
    a.set("k", "a's");
    b.set("k", "b's");
    a.set("only a", "1");
    b.set("only b", "1");
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    for driver in [&a, &b] {
        assert_eq!(driver.values("k"), ["a's", "b's"]);
        assert_eq!(driver.replica.len(), 3);
    }
    assert_eq!(a.get("k"), b.get("k"), "the same winner on both");
}

#[test]
fn a_deleted_key_does_not_return_from_a_replica_that_was_offline() {
    for ring_records in [0, 65_536] {
        let mut a = Driver::with(Config {
            ring_records,
            ..config(1)
        });
        let mut b = Driver::new(2);
        a.set("gone", "1");
        a.set("other", "1");
        connect(&mut a, &mut b);
        settle(&mut a, &mut b);
        disconnect(&mut a, &mut b);
        // A chain of overwrites ends in a delete. The replica `b` knows only the first of them.
        a.set("gone", "2");
        a.set("gone", "3");
        a.delete("gone");
        b.set("other", "2");
        connect(&mut a, &mut b);
        settle(&mut a, &mut b);
        for driver in [&a, &b] {
            assert_eq!(
                (driver.get("gone"), driver.get("other")),
                (None, Some("2".into())),
                "ring of {ring_records}"
            );
        }
    }
}

#[test]
fn a_session_cut_at_any_point_has_no_visible_effect_and_the_next_completes() {
    let mut deliveries = 0;
    loop {
        let (mut a, mut b) = (filled(1, 5_000), Driver::new(2));
        connect(&mut a, &mut b);
        let mut left = deliveries;
        while left > 0 && (!a.sent.is_empty() || !b.sent.is_empty()) {
            deliver(&mut a, &mut b);
            deliver(&mut b, &mut a);
            left -= 1;
        }
        let complete = left > 0;
        disconnect(&mut a, &mut b);
        assert!(
            b.replica.is_empty() || b.replica.len() == 5_000,
            "{} keys after {deliveries}",
            b.replica.len()
        );
        connect(&mut a, &mut b);
        settle(&mut a, &mut b);
        assert_eq!(b.replica.len(), 5_000);
        if complete {
            break;
        }
        deliveries += 1;
    }
    assert!(deliveries > 1, "the session takes several turns");
}

#[test]
fn a_session_includes_writes_made_while_it_runs() {
    let (mut a, mut b) = (filled(1, 20_000), Driver::new(2));
    connect(&mut a, &mut b);
    deliver(&mut b, &mut a);
    deliver(&mut a, &mut b);
    assert!(b.replica.is_empty(), "the session is under way");
    a.set("late", "1");
    a.delete("key 00000000");
    settle(&mut a, &mut b);
    assert_eq!(
        (b.get("late"), b.get("key 00000000"), b.changes().len()),
        (Some("1".into()), None, 1)
    );
}

#[test]
fn requests_an_omitted_key_that_the_receiver_has_forgotten() {
    let (mut a, mut b, mut c) = (Driver::new(1), Driver::new(2), Driver::new(3));
    a.set("k", "old");
    for other in [&mut b, &mut c] {
        connect(&mut a, other);
        settle(&mut a, other);
        disconnect(&mut a, other);
    }
    // Both `a` and `c` supersede the old value. `b` applies the event of `c` first, and with it
    // forgets the key of the old value.
    a.set("k", "a's");
    c.set("k", "c's");
    connect(&mut c, &mut b);
    settle(&mut c, &mut b);
    disconnect(&mut c, &mut b);
    gossip(&mut c, &mut a);
    assert_eq!(
        (a.values("k"), b.values("k")),
        (vec!["a's".into(), "c's".into()], vec!["c's".to_owned()])
    );
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    assert_eq!(b.values("k"), ["a's", "c's"]);
    assert!(
        !b.events
            .iter()
            .any(|event| matches!(event, Event::SessionFailed { .. }))
    );
}

#[test]
fn large_values_are_sent_in_pieces() {
    let (mut a, mut b) = (Driver::new(1), Driver::new(2));
    let sizes = [
        wire::INLINE_VALUE_BYTES_MAX,
        wire::INLINE_VALUE_BYTES_MAX + 1,
        1_000_000,
        VALUE_BYTES_MAX,
    ];
    for size in sizes {
        let value = Value::from((0..size).map(|at| at as u8).collect::<Vec<_>>());
        a.transact([Write::Put {
            key: Key::from(size.to_string()),
            value,
            context: None,
        }])
        .expect("valid");
    }
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    for size in sizes {
        assert_eq!(
            b.replica.get(&size.to_string()),
            a.replica.get(&size.to_string()),
            "{size}"
        );
    }
}

#[test]
fn progress_rises_to_the_expected_number_of_events() {
    let (mut a, mut b) = (filled(1, 5_000), Driver::new(2));
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    let steps = b.events.iter().filter_map(|event| match event {
        Event::Progress { done, expected, .. } => Some((*done, *expected)),
        _ => None,
    });
    let steps: Vec<_> = steps.collect();
    assert!(steps.len() > 3 && steps.is_sorted());
    assert!(steps.iter().all(|(_, expected)| *expected == 5_000));
    assert_eq!(steps.last(), Some(&(5_000, 5_000)));
}

#[test]
fn refuses_a_session_with_a_replica_of_another_store() {
    let mut a = Driver::with(Config {
        store: StoreId::from_name("another"),
        ..config(1)
    });
    let mut b = filled(2, 3);
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    assert!(a.replica.is_empty());
    let error = SessionError::WrongStore;
    assert!(a.events.contains(&Event::SessionFailed {
        peer: PEER,
        error: error.clone()
    }));
    assert!(b.events.contains(&Event::SessionFailed { peer: PEER, error }));
}
