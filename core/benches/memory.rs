//! Measures the memory that a store takes in addition to its keys and values. The allocator counts
//! the requested bytes, without its own overhead. This is a separate benchmark because counting
//! takes time.
//!
//! Prints JSON for `npm run bench -- engine`.

mod support;

use std::alloc::System;

use cap::Cap;
use gossipstore_core::replica::{Command, Config};
use serde_json::{Value, json};
use support::{
    authors,
    node::{Node, config, sync},
    scaled,
    workload::{KEY_BYTES, VALUE_BYTES},
};

#[global_allocator]
static ALLOCATOR: Cap<System> = Cap::new(System, usize::MAX);

fn main() {
    let figures = json!({
        "keys": keys(scaled(1_000_000)),
        "ring": ring(),
        "authors": authors::COUNTS.map(per_author),
    });
    println!("{figures}");
}

/// Measures the bytes per key in a store of `count` keys: for keys written locally, for keys
/// received in a session, for keys that were all deleted, and the increase after as many keys were
/// written and deleted again. Excludes the records of removals, which [`ring`] measures.
fn keys(count: usize) -> Value {
    let per_key = |start: usize| (ALLOCATOR.allocated() as f64 - start as f64) / count as f64;
    let payload = (KEY_BYTES + VALUE_BYTES) as f64;
    let start = ALLOCATOR.allocated();
    let mut written = without_ring(1);
    written.fill(count);
    let index = per_key(start) - payload;

    let before = ALLOCATOR.allocated();
    let mut received = without_ring(2);
    sync(&mut written, &mut received);
    let received_index = per_key(before) - payload;
    drop(received);

    written.command(Command::Clear);
    let deleted = per_key(start);
    let cleared = ALLOCATOR.allocated();
    written.fill(count);
    written.command(Command::Clear);
    json!({
        "count": count,
        "index": index,
        "takenInIndex": received_index,
        "deleted": deleted,
        "deletedAgain": per_key(cleared),
    })
}

/// Measures the bytes of a full record ring.
fn ring() -> Value {
    let records = config(1).ring_records;
    let allocated = |mut node: Node| {
        let start = ALLOCATOR.allocated();
        node.fill(records);
        node.command(Command::Clear);
        ALLOCATOR.allocated() - start
    };
    // Each key leaves two removed events, the put and the delete, so the ring is full.
    let bytes = allocated(Node::new(1)) - allocated(without_ring(1));
    json!({ "records": records, "bytes": bytes })
}

fn without_ring(seed: u8) -> Node {
    Node::with(Config {
        ring_records: 0,
        ..config(seed)
    })
}

/// Measures the bytes per author, in addition to those that the same keys take when written by a
/// single author.
fn per_author(authors: usize) -> Value {
    const KEYS: usize = scaled(100_000);
    let allocated = |authors: usize| {
        let messages = authors::gossip(authors, KEYS);
        let start = ALLOCATOR.allocated();
        let mut node = Node::new(1);
        authors::feed_gossip(&mut node, &messages);
        assert_eq!((node.replica.len(), node.replica.vector().len()), (KEYS, authors));
        ALLOCATOR.allocated() - start
    };
    let (one, many) = (allocated(1), allocated(authors));
    json!({ "authors": authors, "bytes": many.saturating_sub(one) as f64 / (authors - 1) as f64 })
}
