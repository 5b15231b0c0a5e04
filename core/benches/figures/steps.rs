//! How long the engine occupies its thread at a time, for every kind of work on a large store. A
//! tab has a single thread, so a step longer than half a display frame is noticeable.
//!
//! The same steps run in several rounds, and each step counts with its shortest time. This excludes
//! delays by other processes, but not those by the engine.

use std::time::Duration;

use cpu_time::ThreadTime;
use gossipstore_core::{
    limits::TXN_EVENTS_MAX,
    replica::{Command, Config, Input},
};
use serde_json::{Value, json};

use crate::{
    median,
    support::{
        authors,
        case::{Case, Kind, Order, Ring},
        node::{Node, PEER, Step, config, exchange, link, sync},
        workload::{delete, key, put, scattered, value},
    },
};

const ROUNDS: usize = 3;

/// One kind of work: every step that the replicas took for it, and the total time.
struct Work {
    name: &'static str,
    steps: Vec<Step>,
    total: Duration,
}

pub(crate) fn all(keys: usize) -> Vec<Value> {
    let mut rounds: Vec<_> = (0..ROUNDS).map(|_| round(keys)).collect();
    let mut works = rounds.pop().expect("at least one round ran");
    for (at, work) in works.iter_mut().enumerate() {
        for other in rounds.iter().map(|round| &round[at]) {
            assert_eq!(
                work.steps.len(),
                other.steps.len(),
                "each round takes the same steps: {}",
                work.name
            );
            for (step, other) in work.steps.iter_mut().zip(&other.steps) {
                step.time = step.time.min(other.time);
            }
        }
    }
    let row = |(at, work): (usize, &Work)| {
        let totals = rounds.iter().map(|round| round[at].total).chain([work.total]);
        let longest = work.steps.iter().max_by_key(|step| step.time);
        json!({
            "work": work.name,
            "keys": keys,
            "steps": work.steps.len(),
            "longest": longest.map(|step| step.input),
            "longestMillis": longest.map(|step| millis(step.time)),
            "totalMillis": median(totals.map(millis).collect()),
        })
    };
    works.iter().enumerate().map(row).collect()
}

fn round(keys: usize) -> Vec<Work> {
    let mut works = Vec::new();
    // This replica drops its records of removals at once.
    let mut a = Node::with(Config {
        ring_records: 0,
        ..config(1)
    });
    let mut b = Node::new(2);
    a.fill(keys);
    let mut work = |name, a: &mut Node, b: &mut Node, run: &mut dyn FnMut(&mut Node, &mut Node)| {
        (a.steps, b.steps) = (Some(Vec::new()), Some(Vec::new()));
        let start = ThreadTime::now();
        run(a, b);
        let total = start.elapsed();
        let steps = [a, b].into_iter().filter_map(|node| node.steps.take()).flatten();
        works.push(Work {
            name,
            steps: steps.collect(),
            total,
        });
    };
    work("a fresh replica takes in the store", &mut a, &mut b, &mut |a, b| {
        sync(a, b);
    });
    let changes = |changes, ring| Case {
        keys,
        changes,
        kind: Kind::Mixed,
        order: Order::Scattered,
        ring,
    };
    let make = |case: Case, node: &mut Node| case.writes().for_each(|write| node.transact(vec![write]));
    work("10,000 changes, each a transaction", &mut a, &mut b, &mut |_, b| {
        make(changes(10_000, Ring::Kept), b);
    });
    work("a session with them, ring kept", &mut a, &mut b, &mut |a, b| {
        sync(a, b);
    });
    make(changes(10_000, Ring::Lost), &mut a);
    work("a session with as many, ring lost", &mut a, &mut b, &mut |a, b| {
        sync(a, b);
    });
    work("gossip of 500 writes", &mut a, &mut b, &mut |a, b| {
        a.gossip = Some(Vec::new());
        a.transact((0..500).map(|i| put(key(scattered(i, keys)), value(i))).collect());
        authors::feed_gossip(b, &a.gossip.take().unwrap_or_default());
        assert_eq!(
            a.replica.digest(),
            b.replica.digest(),
            "gossip has delivered all writes"
        );
    });
    for i in 0..20_000 {
        a.transact(vec![put(key(scattered(i, keys)), value(keys + i))]);
    }
    work(
        "a put while 20,000 events are merged",
        &mut a,
        &mut b,
        &mut put_while_merging,
    );
    work("a transaction of 65,536 writes", &mut a, &mut b, &mut |a, _| {
        let writes = (0..TXN_EVENTS_MAX.min(keys)).map(|i| put(key(scattered(i, keys)), value(i)));
        a.transact(writes.collect());
    });
    work("a transaction of 65,536 deletes", &mut a, &mut b, &mut |_, b| {
        let deletes = (0..TXN_EVENTS_MAX.min(keys)).map(|i| delete(key(scattered(i, keys))));
        b.transact(deletes.collect());
    });
    work("a session with both transactions", &mut a, &mut b, &mut |a, b| {
        sync(a, b);
    });
    work("clear", &mut a, &mut b, &mut |a, _| a.command(Command::Clear));
    work("a session with the clear", &mut a, &mut b, &mut |a, b| {
        sync(a, b);
    });
    assert!(b.replica.is_empty());
    works
}

/// Has `b` write as soon as it begins to merge the events of `a`.
fn put_while_merging(a: &mut Node, b: &mut Node) {
    link(a, b);
    let mut has_put = false;
    while !has_put {
        let frames = b.take_sent();
        frames
            .into_iter()
            .for_each(|frame| a.feed(Input::Received { peer: PEER, frame }));
        let frames = a.take_sent();
        assert!(!frames.is_empty(), "the session reaches its merge");
        for frame in frames {
            b.turn(Input::Received { peer: PEER, frame });
            if !has_put && b.replica.has_work() {
                b.transact(vec![put(key(0), value(0))]);
                has_put = true;
            }
        }
    }
    while exchange(a, b) > 0 {}
    a.feed(Input::PeerDown { peer: PEER });
    b.feed(Input::PeerDown { peer: PEER });
    sync(a, b);
}

fn millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}
