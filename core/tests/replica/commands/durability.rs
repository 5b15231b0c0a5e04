//! Tests of answers and gossip that wait for the disk, of full storage, and of repeated requests.

use std::sync::Arc;

use gossipstore_core::{
    replica::{
        BatchId, Command, CommandError, CommandId, Event, Input, Key, Operation, RefusalKind, RequestId, Rights,
        StorageFailure, Write, WriteBatch,
    },
    store::ClientId,
};

use super::delete;
use crate::support::{Driver, PEER, config, gossip, put};

#[test]
fn a_command_is_answered_when_its_batch_is_durable() {
    let mut one = Driver::new(1);
    one.auto_persist = false;
    one.feed(Input::Command {
        id: CommandId(1),
        command: Command::write([put("a", "1")]),
    });
    assert_eq!(
        (one.get("a"), one.replies.len(), one.replica.pending()),
        (Some("1".into()), 0, 1)
    );
    assert_eq!(one.gossip.len(), 1, "gossip does not wait for the disk");
    one.feed(Input::Persisted {
        id: gossipstore_core::replica::BatchId(0),
    });
    assert_eq!((one.replies.pop(), one.replica.pending()), (Some(Ok(())), 0));

    one.feed(Input::Command {
        id: CommandId(2),
        command: Command::write([put("b", "1")]),
    });
    one.feed(Input::PersistFailed { failure: full() });
    assert_eq!(one.replies.pop(), Some(Err(CommandError::NotDurable(full()))));
}

fn full() -> StorageFailure {
    StorageFailure {
        reason: Arc::from("disk full"),
        is_full: true,
    }
}

#[test]
fn full_storage_accepts_only_deletes_and_writes_of_peers() {
    let [mut one, mut peer] = [Driver::new(1), Driver::new(2)];
    one.auto_persist = false;
    one.set_unawaited("a");
    one.set_unawaited("b");
    one.feed(Input::PersistFailed { failure: full() });
    let not_durable = Err(CommandError::NotDurable(full()));
    assert_eq!(one.replies, [not_durable.clone(), not_durable]);
    one.replies.clear();
    assert_eq!(one.transact([put("c", "1")]), Err(CommandError::StorageFails(full())));
    assert_eq!((one.get("a"), one.get("c")), (Some("soon".into()), None));
    peer.set("d", "1");
    gossip(&mut peer, &mut one);
    assert_eq!((one.get("d"), one.batches.len()), (Some("1".into()), 3));
    // With a full disk, deletes are accepted because they may free space.
    let not_durable = Err(CommandError::NotDurable(full()));
    // The second call finds nothing to delete, but the key would be back after a crash.
    for _ in 0..2 {
        assert_eq!(one.transact([delete("a")]), not_durable);
    }
    assert_eq!(one.get("a"), None);
    assert_eq!(
        one.transact([delete("d"), put("c", "1")]),
        Err(CommandError::StorageFails(full()))
    );
    let failure = StorageFailure {
        is_full: false,
        ..full()
    };
    one.feed(Input::PersistFailed {
        failure: failure.clone(),
    });
    assert_eq!(one.transact([delete("b")]), Err(CommandError::StorageFails(failure)));

    one.auto_persist = true;
    one.feed(Input::Persisted { id: BatchId(3) });
    assert_eq!(one.transact([put("c", "1")]), Ok(()));
}

fn request(n: u64, write: Write) -> Input {
    Input::Request {
        id: CommandId(n),
        request: RequestId { client: ClientId(1), n },
        command: Command::write([write]),
    }
}

#[test]
fn a_repeated_request_is_answered_but_not_executed_again() {
    let mut one = Driver::new(1);
    let add = || Write::Add {
        key: Key::from("likes"),
        amount: 3,
    };
    for n in [1, 2, 1, 2, 3] {
        one.feed(request(n, add()));
    }
    assert_eq!(one.replies, vec![Ok(()); 5]);
    assert_eq!(one.batches.len(), 3);
    let named: Vec<_> = one
        .batches
        .iter()
        .map(|batch| batch.request.map(|request| request.n))
        .collect();
    assert_eq!(named, [Some(1), Some(2), Some(3)]);

    let mut next = Driver::open(config(2), one.now, one.batches).expect("an undamaged disk");
    next.feed(request(3, add()));
    next.feed(request(4, add()));
    assert_eq!(next.replies, vec![Ok(()); 2]);
    assert_eq!(next.batches.len(), 3 + 1);
}

#[test]
fn a_repeated_request_that_had_no_effect_has_none_after_later_requests() {
    let requests = || {
        let (key, context) = (Key::from("k"), None);
        [request(1, Write::Delete { key, context }), request(2, put("k", "1"))]
    };
    let mut one = Driver::new(1);
    requests().into_iter().for_each(|request| one.feed(request));
    let mut next = Driver::open(config(2), one.now, one.batches).expect("an undamaged disk");
    requests().into_iter().for_each(|request| next.feed(request));
    assert_eq!((next.get("k"), next.replies), (Some("1".into()), vec![Ok(()); 2]));
}

#[test]
fn a_repeated_request_gets_its_refusals_again_although_it_would_succeed_now() {
    let add = |key: &str| {
        Operation::Key(Write::Add {
            key: key.into(),
            amount: 1,
        })
    };
    let batch = |n, is_atomic| Input::Request {
        id: CommandId(n),
        request: RequestId { client: ClientId(1), n },
        command: Command::Write(Box::new(WriteBatch {
            is_atomic,
            ..WriteBatch::atomic([add("n"), add("k"), add("k")])
        })),
    };
    let mut one = Driver::new(1);
    one.set("k", "text");
    for request in [batch(1, true), batch(2, false), request(3, delete("k"))] {
        one.feed(request);
    }
    let mut next = Driver::open(config(2), one.now, one.batches).expect("an undamaged disk");
    for request in [batch(1, true), batch(2, false)] {
        next.feed(request);
    }
    let (kind, row) = (RefusalKind::NotACounter, None);
    let refused = CommandError::RefusedBefore { kind, row };
    assert_eq!(next.replies, [Err(refused.clone()), Ok(())]);
    let [.., Event::Executed { outcome, .. }] = &next.events[..] else {
        panic!("{:?}", next.events)
    };
    assert_eq!(outcome.failures, [(1, refused.clone()), (2, refused)]);
    assert_eq!((next.get("n"), next.get("k")), (Some("\x01".into()), None));
}

#[test]
fn a_request_that_was_refused_without_a_trace_does_not_overwrite_a_later_one() {
    let mut one = Driver::new(1);
    one.feed(Input::SetRights(Rights::Read));
    one.feed(request(1, put("k", "first")));
    one.feed(Input::SetRights(Rights::Write));
    one.feed(request(2, put("k", "second")));
    let mut next = Driver::open(config(2), one.now, one.batches).expect("an undamaged disk");
    next.feed(request(1, put("k", "first")));
    assert!(matches!(next.replies[..], [Err(CommandError::RefusedBefore { .. })]));
    assert_eq!(next.get("k"), Some("second".into()));
}

#[test]
fn a_request_repeated_before_it_is_durable_waits_for_the_disk() {
    let mut one = Driver::new(1);
    one.auto_persist = false;
    one.feed(request(1, put("a", "1")));
    one.feed(request(1, put("a", "1")));
    assert_eq!((one.replies.len(), one.batches.len()), (0, 1));
    one.feed(Input::Persisted { id: BatchId(0) });
    assert_eq!(one.replies, vec![Ok(()); 2]);
}

#[test]
fn holds_back_gossip_and_sessions_until_a_request_is_durable() {
    let mut one = Driver::new(1);
    one.auto_persist = false;
    one.set_unawaited("before");
    assert_eq!(one.gossip.len(), 1, "a command is gossiped at once");
    one.feed(request(1, put("a", "1")));
    one.set_unawaited("after");
    one.feed(Input::writer_up(PEER));
    assert_eq!((one.gossip.len(), one.sent.len()), (1, 0));
    one.feed(Input::Persisted { id: BatchId(0) });
    assert_eq!((one.gossip.len(), one.sent.len()), (1, 0));
    one.feed(request(2, put("a", "2")));
    one.feed(Input::Persisted { id: BatchId(1) });
    assert_eq!(
        (one.gossip.len(), one.sent.len()),
        (3, 1),
        "in order, up to the last durable batch"
    );
    // Batch 3 records that the peer knows the author.
    one.feed(Input::Persisted { id: BatchId(4) });
    assert_eq!(one.gossip.len(), 4);
    one.set_unawaited("last");
    assert_eq!(one.gossip.len(), 5);
}

#[test]
fn sends_held_back_gossip_after_storage_has_failed() {
    let mut one = Driver::new(1);
    one.auto_persist = false;
    one.feed(request(1, put("a", "1")));
    one.feed(Input::PersistFailed { failure: full() });
    assert_eq!(one.replies, [Err(CommandError::NotDurable(full()))]);
    assert_eq!(one.gossip.len(), 1);
    one.feed(Input::Persisted { id: BatchId(0) });
    one.feed(request(2, put("a", "2")));
    assert_eq!(one.gossip.len(), 1, "held back like the first");
}
