//! The cost of sessions in a store with many authors.

use serde_json::{Value, json};

use crate::support::{
    authors,
    node::{Node, sync},
    workload::{key, put, scattered, value},
};

const KEYS: usize = crate::support::scaled(100_000);
const CHANGES: usize = 10;

/// Measures sessions after ten overwrites: one between two replicas that have never had a session,
/// and a later one between the same two. Both replicas know the authors' writes from gossip.
pub(crate) fn many(authors: usize) -> Value {
    let messages = authors::gossip(authors, KEYS);
    let (mut changed, mut other) = (Node::new(1), Node::new(2));
    authors::feed_gossip(&mut changed, &messages);
    authors::feed_gossip(&mut other, &messages);
    let mut session = |round: usize| {
        for i in (0..CHANGES).map(|i| round * CHANGES + i) {
            changed.transact(vec![put(key(scattered(i, KEYS)), value(KEYS + i))]);
        }
        (changed.steps, other.steps) = (Some(Vec::new()), Some(Vec::new()));
        let cost = sync(&mut changed, &mut other);
        let steps = [changed.steps.take(), other.steps.take()]
            .into_iter()
            .flatten()
            .flatten();
        let millis: Vec<_> = steps.map(|step| step.time.as_secs_f64() * 1e3).collect();
        json!({
            "bytes": cost.bytes,
            "millis": millis.iter().sum::<f64>(),
            "longestMillis": millis.iter().copied().fold(0.0, f64::max),
        })
    };
    json!({ "authors": authors, "changes": CHANGES, "first": session(0), "later": session(1) })
}
