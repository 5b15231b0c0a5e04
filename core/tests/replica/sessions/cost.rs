//! Tests of the cost of a session, in bytes.

use super::filled;
use crate::support::{Driver, connect, disconnect, put, settle};

#[test]
fn a_session_between_equal_stores_takes_less_than_400_bytes() {
    let (mut a, mut b) = (filled(1, 1_000), Driver::new(2));
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    disconnect(&mut a, &mut b);
    connect(&mut a, &mut b);
    let bytes = settle(&mut a, &mut b);
    assert!(bytes < 400, "{bytes} bytes");
}

#[test]
fn a_session_sends_only_the_changes() {
    let (mut a, mut b) = (filled(1, 1_000), Driver::new(2));
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    disconnect(&mut a, &mut b);
    for at in 0..10 {
        a.set(&format!("key {at:08}"), &format!("{:050}", at + 1));
        a.delete(&format!("key {:08}", at + 500));
    }
    connect(&mut a, &mut b);
    let bytes = settle(&mut a, &mut b);
    let bound = 10 * (12 + 50 + 16) + 10 * 8 + 400;
    assert!(bytes < bound, "{bytes} bytes, expected at most {bound}");
    assert_eq!(
        (b.get("key 00000003"), b.get("key 00000503")),
        (Some(format!("{:050}", 4)), None)
    );
}

#[test]
fn an_overwrite_omits_a_key_that_the_receiver_knows() {
    let long = "a key of some length ".repeat(20);
    let (mut a, mut b) = (Driver::new(1), Driver::new(2));
    a.set(&long, "1");
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    disconnect(&mut a, &mut b);
    a.set(&long, "2");
    connect(&mut a, &mut b);
    let bytes = settle(&mut a, &mut b);
    assert_eq!(b.get(&long), Some("2".into()));
    assert!(bytes < 300, "{bytes} bytes");
}

#[test]
fn past_overwrites_and_deletes_cost_a_new_replica_nothing() {
    let written_once = filled(1, 200);
    let mut churned = Driver::new(1);
    for round in 0..50 {
        for at in 0..200 {
            churned.set(&format!("key {at:08}"), &format!("{:050}", at + round));
        }
    }
    for at in 0..200 {
        churned.delete(&format!("key {at:08}"));
        churned
            .transact([put(&format!("key {at:08}"), &format!("{at:050}"))])
            .expect("valid");
    }
    let cost = |mut from: Driver| {
        let mut to = Driver::new(9);
        connect(&mut from, &mut to);
        let bytes = settle(&mut from, &mut to);
        assert_eq!(to.replica.len(), 200);
        bytes
    };
    let (once, churned) = (cost(written_once), cost(churned));
    assert!(churned < once + once / 20, "{churned} bytes against {once}");
}
