//! Tests of restarts: the record ring and the known forks are kept.

use gossipstore_core::{
    causality::{Event, Op, Txn},
    id::AuthorId,
    replica::{Command, CommandId, Input, Key, Kind, Opened, Replica},
    store::{Batch, Refusal, RefusalKind},
    time::Hlc,
    wire::Gossip,
};

use super::open;
use crate::support::stored::{SMALL, StoredReplica, delete, put, request};

#[test]
fn the_record_ring_survives_a_restart() {
    let mut stored = StoredReplica::new(SMALL);
    for n in 0..60 {
        stored.transact([put(format!("{n}"), vec![1])]);
        stored.transact([put(format!("{n}"), vec![2]), delete(format!("{}", n / 2))]);
        stored.settle();
    }
    let records = |replica: &Replica| {
        let mut records: Vec<_> = replica.store().records_since(0).collect();
        records.sort_by_key(|(dot, _)| *dot);
        records
    };
    let before = records(&stored.driver.replica);
    assert!(before.len() > 90);
    stored.check(SMALL, true);
    assert_eq!(records(&stored.driver.replica), before);
    let segments = stored.records.keys().filter(|key| key[0] == 2).count();
    assert!((1..=16).contains(&segments), "{segments}");
}

#[test]
fn a_visit_writes_only_its_own_records_of_the_ring() {
    let mut stored = StoredReplica::new(SMALL);
    for n in 0..200 {
        stored.transact([put("key", vec![n])]);
    }
    stored.settle();
    let ring_bytes = |stored: &StoredReplica| {
        let segments = stored.records.iter().filter(|(key, _)| key[0] == 2);
        segments.map(|(_, record)| record.len()).sum::<usize>()
    };
    let before = ring_bytes(&stored);
    let opened = open(&stored.records, SMALL).expect("an undamaged disk");
    stored.replace(opened);
    stored.transact([put("key", vec![0])]);
    stored.settle();
    assert!(
        (1..80).contains(&(ring_bytes(&stored) - before)),
        "{before}, {}",
        ring_bytes(&stored)
    );
    let opened = open(&stored.records, SMALL).expect("an undamaged disk");
    assert_eq!(opened.replica.store().records_since(0).count(), 200);
}

#[test]
fn the_refusal_of_a_request_survives_in_the_journal_and_in_the_state() {
    let mut stored = StoredReplica::new(SMALL);
    stored.driver.feed(Input::Request {
        id: CommandId(0),
        request: request(1),
        command: Command::write([put("", vec![1])]),
    });
    stored.request(2, [put("key", vec![1])]);
    let kind = RefusalKind::InvalidKey;
    for is_idle in [false, true] {
        while stored.flush(is_idle) {}
        let opened = open(&stored.records, SMALL).expect("an undamaged disk");
        let log = opened.replica.store().idempotency_log();
        let refusals = [1, 2, 3].map(|n| log.refusals(&request(n)));
        assert_eq!(
            refusals,
            [Some(vec![Refusal { operations: 0..0, kind }]), Some(vec![]), None]
        );
    }
}

/// Feeds a replica two different transactions under the same dot, which is an equivocation.
fn feed_fork(stored: &mut StoredReplica, author: u8) {
    for value in [1, 2] {
        let op = Op::Put {
            key: Key::from("forked"),
            value: vec![value].into(),
            kind: Kind::Value,
            expires: None,
            hlc: Hlc(1),
        };
        let removes = [].into();
        let txn = Txn {
            author: AuthorId([author; 16]),
            first: 1,
            hlc: Hlc(1),
            deps: [].into(),
            events: vec![Event { op, removes }],
        };
        let message = Gossip::Txn(txn);
        stored.driver.feed(Input::Gossiped { peer: None, message });
    }
}

#[test]
fn known_forks_survive_a_restart() {
    let mut stored = StoredReplica::new(SMALL);
    stored.transact([put("key", vec![1])]);
    // One fork is in the state record, and one in a later commit.
    feed_fork(&mut stored, 8);
    stored.settle();
    feed_fork(&mut stored, 9);
    stored.flush(false);
    let forks = |replica: &Replica| replica.store().equivocations().copied().collect::<Vec<_>>();
    let known = forks(&stored.driver.replica);
    assert_eq!(known.len(), 2);
    let Opened { replica, .. } = open(&stored.records, SMALL).expect("an undamaged disk");
    assert_eq!(forks(&replica), known);
}

#[test]
fn a_store_opens_between_a_reset_and_the_next_checkpoint() {
    let mut stored = StoredReplica::new(SMALL);
    stored.transact([put("key", vec![1])]);
    stored.settle();
    stored.driver.batches.push(Batch {
        is_reset: true,
        ..Batch::default()
    });
    stored.flush(false);
    assert!(open(&stored.records, SMALL).unwrap().replica.is_empty());
}
