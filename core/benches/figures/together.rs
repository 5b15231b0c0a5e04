//! Workloads that other stores run too: two replicas that wrote the same keys concurrently, and
//! sessions after changes at one replica. `tests/bench/suites/engine/rivals.mjs` reads them from
//! files.

use std::{fs, path::Path};

use cpu_time::ThreadTime;
use gossipstore_core::replica::Write;
use serde_json::{Value, json};

use crate::{
    median,
    support::{
        case::{Case, Kind, Order, Ring},
        node::{Node, sync},
        scaled,
        workload::{key, put, value},
    },
};

/// The cases that other stores run.
const KEYS: [usize; 2] = [10_000, scaled(100_000)];
const CHANGES: [usize; 4] = [10, 100, 1_000, 10_000];

/// How many keys both replicas write.
const CONCURRENT_KEYS: usize = scaled(100_000);

fn cases() -> impl Iterator<Item = Case> {
    KEYS.into_iter().flat_map(|keys| {
        CHANGES.map(|changes| Case {
            keys,
            changes,
            kind: Kind::Mixed,
            order: Order::Scattered,
            ring: Ring::Kept,
        })
    })
}

/// Measures the bytes of the session in each case.
pub(crate) fn sessions() -> Vec<Value> {
    let measure = |case: Case| json!({ "keys": case.keys, "changes": case.changes, "bytes": case.cost().bytes });
    cases().map(measure).collect()
}

/// Measures how long two replicas take to synchronise after each wrote the same keys with different
/// values.
pub(crate) fn concurrent_writes() -> Value {
    let rounds = (0..3).map(|_| {
        let (mut a, mut b) = (Node::new(1), Node::new(2));
        a.fill(CONCURRENT_KEYS);
        b.fill_with(CONCURRENT_KEYS, CONCURRENT_KEYS);
        let start = ThreadTime::now();
        let cost = sync(&mut a, &mut b);
        (cost.bytes, start.elapsed().as_secs_f64() * 1e3)
    });
    let (bytes, times): (Vec<_>, Vec<_>) = rounds.unzip();
    json!({ "keys": CONCURRENT_KEYS, "bytes": bytes[0], "millis": median(times) })
}

/// Writes the workload for other stores: the initial entries for each number of keys, and the
/// writes for each number of changes.
pub(crate) fn write_workload(folder: &Path) {
    let save = |name: String, rows: Vec<Value>| {
        fs::write(folder.join(name), Value::from(rows).to_string()).expect("the folder given by --out is writable");
    };
    let filled = |count: usize, seed: usize| (0..count).map(|at| row(&put(key(at), value(seed + at)))).collect();
    for keys in KEYS {
        save(format!("fill-{keys}.json"), filled(keys, 0));
    }
    for case in cases() {
        let rows = case.writes().map(|write| row(&write)).collect();
        save(format!("changes-{}-{}.json", case.keys, case.changes), rows);
    }
    save(
        format!("again-{CONCURRENT_KEYS}.json"),
        filled(CONCURRENT_KEYS, CONCURRENT_KEYS),
    );
}

/// Returns a write as JSON: the key with its value in hexadecimal digits, with `null` for a delete,
/// or with the amount of an addition.
fn row(write: &Write) -> Value {
    match write {
        Write::Put { key, value, .. } => {
            json!([
                **key,
                value.iter().map(|byte| format!("{byte:02x}")).collect::<String>()
            ])
        }
        Write::Delete { key, .. } => json!([**key, null]),
        Write::Add { key, amount } => json!([**key, amount]),
    }
}
