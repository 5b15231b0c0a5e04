//! Tests of divergence. A member that gives replicas different answers under the same hash cannot
//! make them differ permanently, and no replica counts as in sync with one that holds other
//! entries.

use std::time::Duration;

use gossipstore_core::{
    causality::Tip,
    id::{AuthorId, Dot, TxnHash},
    replica::Event,
    wire::End,
};

use crate::support::{Driver, PEER, connect, hostile::answer_falsely, settle};

/// Returns an END that covers one removed event of a new author. With `rest_is_dead`, it also
/// declares all other entries removed.
fn end(rest_is_dead: bool) -> End {
    let dot = Dot::new(AuthorId([0xee; 16]), 1);
    let hash = TxnHash([7; 16]);
    End {
        judged: true,
        named: rest_is_dead,
        vector: vec![(dot.author, 1)],
        frontier: vec![Tip { dot, hash }],
        ..End::default()
    }
}

fn connected(entries: usize) -> (Driver, Driver) {
    let (mut a, mut b) = (Driver::new(1), Driver::new(2));
    for n in 0..entries {
        a.set(&format!("key {n}"), "1");
    }
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    (a, b)
}

fn assert_agreed(a: &Driver, b: &Driver) {
    assert_eq!(a.replica.vector(), b.replica.vector());
    assert!(a.replica.live_dots().eq(b.replica.live_dots()));
    assert_eq!(
        (a.replica.in_sync(PEER), b.replica.in_sync(PEER)),
        (Some(true), Some(true))
    );
}

#[test]
fn replicas_converge_after_being_told_different_removals() {
    let (mut a, mut b) = connected(100);
    assert_agreed(&a, &b);
    answer_falsely(&mut a, end(false));
    answer_falsely(&mut b, end(true));
    assert_eq!((a.replica.len(), b.replica.len()), (100, 0));
    for second in 0..20 {
        settle(&mut a, &mut b);
        let is_same = a.replica.live_dots().eq(b.replica.live_dots());
        for driver in [&a, &b] {
            assert!(is_same || driver.replica.in_sync(PEER) != Some(true), "second {second}");
        }
        a.advance_time(Duration::from_secs(1));
        b.advance_time(Duration::from_secs(1));
    }
    settle(&mut a, &mut b);
    assert_agreed(&a, &b);
    let is_reported = a.events.iter().any(|event| matches!(event, Event::Forked(_)));
    assert!(is_reported, "the replica that lost entries reports the fork");
}

#[test]
fn writes_after_a_divergence_reach_all_replicas() {
    let (mut a, mut b) = connected(10);
    answer_falsely(&mut a, end(false));
    answer_falsely(&mut b, end(true));
    a.set("later a", "1");
    b.set("later b", "1");
    for _ in 0..40 {
        settle(&mut a, &mut b);
        a.advance_time(Duration::from_secs(1));
        b.advance_time(Duration::from_secs(1));
    }
    settle(&mut a, &mut b);
    assert_agreed(&a, &b);
    assert_eq!(
        (b.get("later a"), a.get("later b")),
        (Some("1".into()), Some("1".into()))
    );
}
