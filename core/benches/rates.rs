//! Measures the rates of the engine on one thread: writes, reads, gossip and sessions. Each goes
//! through the public interface of the replica, with a driver that takes every output.
//!
//! Run it with `cargo bench -p gossipstore-core --bench rates`, with criterion's own options after
//! `--`. `npm run bench -- engine` records the rates.

mod support;

use std::{hint::black_box, time::Duration};

use cpu_time::ThreadTime;
use criterion::{
    BatchSize, Criterion, Throughput, criterion_group, criterion_main,
    measurement::{Measurement, ValueFormatter, WallTime},
};
use gossipstore_core::{
    causality::{self, Event, Op, Tip, Txn, TxnHasher},
    id::{AuthorId, Dot, TxnHash},
    replica::{Scan, Write},
    time::Hlc,
};
use support::{
    authors,
    case::{Case, Kind, Order, Ring},
    node::{Node, sync},
    workload::{key, put, scattered, value},
};

const KEYS: usize = support::scaled(100_000);

criterion_group! {
    name = rates;
    config = Criterion::default()
        .with_measurement(CpuTime)
        .without_plots()
        .sample_size(10)
        .warm_up_time(Duration::from_secs(1))
        .measurement_time(Duration::from_secs(3));
    targets = puts, hashes, gets, scans, gossip, sessions
}
criterion_main!(rates);

/// Measures the processor time of this thread.
struct CpuTime;

impl Measurement for CpuTime {
    type Intermediate = ThreadTime;
    type Value = Duration;

    fn start(&self) -> ThreadTime {
        ThreadTime::now()
    }

    fn end(&self, start: ThreadTime) -> Duration {
        start.elapsed()
    }

    fn add(&self, a: &Duration, b: &Duration) -> Duration {
        *a + *b
    }

    fn zero(&self) -> Duration {
        Duration::ZERO
    }

    fn to_f64(&self, time: &Duration) -> f64 {
        WallTime.to_f64(time)
    }

    fn formatter(&self) -> &dyn ValueFormatter {
        WallTime.formatter()
    }
}

/// Returns one write for each key. The order of the writes differs from the order of the keys.
fn writes(seed: usize) -> Vec<Write> {
    let indexes = (0..KEYS).map(|i| scattered(i, KEYS));
    indexes.map(|at| put(key(at), value(seed + at))).collect()
}

fn filled() -> Node {
    let mut node = Node::new(1);
    node.fill(KEYS);
    node
}

/// Measures puts. Each is a transaction of its own: created, gossiped, handed to storage and
/// answered.
fn puts(criterion: &mut Criterion<CpuTime>) {
    let mut group = criterion.benchmark_group("put");
    group.throughput(Throughput::Elements(KEYS as u64));
    for (name, make) in [("new", (|| Node::new(1)) as fn() -> Node), ("overwrite", filled)] {
        group.bench_function(name, |bencher| {
            let prepare = || (make(), writes(KEYS));
            bencher.iter_batched(
                prepare,
                |(mut node, writes)| {
                    writes.into_iter().for_each(|write| node.transact(vec![write]));
                    node
                },
                BatchSize::PerIteration,
            );
        });
    }
}

/// Measures the cryptographic part of a write: its hash, which is included in the puts above.
fn hashes(criterion: &mut Criterion<CpuTime>) {
    let mut dot = Dot::new(AuthorId([7; 16]), 0);
    let txns = (0..KEYS).map(|at| {
        let deps = [Tip {
            dot,
            hash: TxnHash([7; 16]),
        }];
        dot.n += 1;
        let op = Op::Put {
            key: key(at),
            value: value(at),
            kind: causality::Kind::Value,
            expires: None,
            hlc: Hlc(at as u64),
        };
        let removes = [].into();
        Txn {
            author: dot.author,
            first: dot.n,
            hlc: Hlc(at as u64),
            deps: deps.into(),
            events: vec![Event { op, removes }],
        }
    });
    let txns: Vec<Txn> = txns.collect();
    let mut group = criterion.benchmark_group("hash");
    group.throughput(Throughput::Elements(KEYS as u64));
    group.bench_function("one write each", |bencher| {
        bencher.iter(|| txns.iter().map(TxnHasher::of).max());
    });
}

fn gets(criterion: &mut Criterion<CpuTime>) {
    let node = filled();
    let keys: Vec<_> = (0..KEYS).map(|i| key(scattered(i, KEYS))).collect();
    let mut group = criterion.benchmark_group("get");
    group.throughput(Throughput::Elements(KEYS as u64));
    group.bench_function("present", |bencher| {
        bencher.iter(|| {
            let lengths = keys
                .iter()
                .map(|key| node.replica.get(key).map_or(0, |value| value.len()));
            lengths.sum::<usize>()
        });
    });
}

fn scans(criterion: &mut Criterion<CpuTime>) {
    let node = filled();
    let (first, last) = (key(KEYS / 2), key(KEYS / 2 + 1_000));
    let range = Scan {
        gte: Some(&first),
        lt: Some(&last),
        ..Scan::default()
    };
    let prefix = Scan {
        prefix: "key-00012",
        ..Scan::default()
    };
    let mut group = criterion.benchmark_group("scan");
    for (name, scan) in [("range", range), ("prefix", prefix), ("all", Scan::default())] {
        group.throughput(Throughput::Elements(node.replica.scan(&scan).count() as u64));
        group.bench_function(name, |bencher| {
            bencher.iter(|| {
                let items = node.replica.scan(black_box(&scan));
                items.map(|item| item.key.len() + item.value.len()).sum::<usize>()
            });
        });
    }
}

/// Measures received gossip: transactions with one write, and with a hundred.
fn gossip(criterion: &mut Criterion<CpuTime>) {
    let mut writer = Node::new(2);
    writer.gossip = Some(Vec::new());
    writes(0).into_iter().for_each(|write| writer.transact(vec![write]));
    let singles = writer.gossip.unwrap_or_default();
    let hundreds = authors::gossip(1, KEYS);
    let mut group = criterion.benchmark_group("gossip");
    group.throughput(Throughput::Elements(KEYS as u64));
    for (name, messages) in [("one write each", singles), ("a hundred writes each", hundreds)] {
        group.bench_function(name, |bencher| {
            bencher.iter_batched(
                || Node::new(1),
                |mut node| {
                    authors::feed_gossip(&mut node, &messages);
                    node
                },
                BatchSize::PerIteration,
            );
        });
    }
}

/// Measures a session after this many changes at one of two replicas. The time is that of both.
fn sessions(criterion: &mut Criterion<CpuTime>) {
    let mut group = criterion.benchmark_group("session");
    for changes in [10, 1_000, 10_000] {
        let case = Case {
            keys: KEYS,
            changes,
            kind: Kind::Overwrite,
            order: Order::Scattered,
            ring: Ring::Kept,
        };
        group.throughput(Throughput::Elements(changes as u64));
        group.bench_function(format!("{changes} changes"), |bencher| {
            bencher.iter_custom(|iterations| {
                let mut total = Duration::ZERO;
                for _ in 0..iterations {
                    // New replicas each time, because writes without a link add an author.
                    let (mut changed, mut other) = case.replicas();
                    let start = ThreadTime::now();
                    sync(&mut changed, &mut other);
                    total += start.elapsed();
                }
                total
            });
        });
    }
}
