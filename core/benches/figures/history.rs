//! The cost of a history of removed entries.

use serde_json::{Value, json};

use crate::support::{
    node::{Node, sync},
    workload::{delete, key, put, value},
};

/// Measures how many bytes a new replica receives. Compares keys that were overwritten a hundred
/// times, deleted and written again with the same keys written once.
pub(crate) fn churned() -> Value {
    const KEYS: usize = 1_000;
    const OVERWRITES: usize = 100;
    let write = |node: &mut Node, round: usize| {
        (0..KEYS).for_each(|at| node.transact(vec![put(key(at), value(round * KEYS + at))]));
    };
    let mut once = Node::new(1);
    write(&mut once, 0);
    let mut churned = Node::new(1);
    (0..=OVERWRITES).for_each(|round| write(&mut churned, round));
    (0..KEYS).for_each(|at| churned.transact(vec![delete(key(at))]));
    write(&mut churned, 0);
    let bytes = |node: &mut Node| sync(node, &mut Node::new(2)).bytes;
    json!({ "keys": KEYS, "overwrites": OVERWRITES, "onceBytes": bytes(&mut once), "wornBytes": bytes(&mut churned) })
}
