//! Tests of the cost of sessions in bytes and round trips. The cost matches the expected value to
//! the byte, and removed history costs nothing.
//!
//! The cases are all kinds of changes in a store of 10,000 keys. Each cost is compared with an
//! upper bound and with the recorded value in `vectors/cost.json`.
//!
//! After a deliberate change of the format, record the costs again with
//! `GOSSIPSTORE_WRITE_VECTORS=1 cargo test --workspace --test formats`.

#[path = "../../benches/support/mod.rs"]
mod support;

use std::{collections::BTreeMap, env, fs, path::Path};

use support::{
    case::{CHANGES, Case, Kind, Ring},
    node::{Cost, Node, sync},
    workload::{KEY_BYTES, VALUE_BYTES, delete, key, put, value},
};

const KEYS: usize = 10_000;

/// How many bytes an event may take in addition to its key and value.
const EVENT_BYTES: usize = 16;

fn costs() -> Vec<(Case, Cost)> {
    let cases = Case::all(KEYS, &CHANGES);
    cases.into_iter().map(|case| (case, case.cost())).collect()
}

#[test]
fn sessions_stay_within_the_bounds_and_match_the_recorded_costs() {
    let costs = costs();
    for (case, cost) in costs.iter().filter(|(case, _)| case.ring == Ring::Kept) {
        let bound = match case.kind {
            Kind::Delete => 8 * case.changes + 400,
            // A tenth is added for parts of variable length, mainly numbers.
            _ => (KEY_BYTES + VALUE_BYTES + EVENT_BYTES) * case.changes * 11 / 10 + 400,
        };
        assert!(cost.bytes <= bound, "{case:?}: {} bytes, at most {bound}", cost.bytes);
        // A round trip, and one more for each sync point.
        assert!(
            cost.trips <= 2 + 2 * (bound / 400_000),
            "{case:?}: {} one-way trips",
            cost.trips
        );
    }
    let named: BTreeMap<_, _> = costs
        .iter()
        .map(|(case, cost)| (name(case), [cost.bytes, cost.trips]))
        .collect();
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/vectors/cost.json");
    if env::var_os("GOSSIPSTORE_WRITE_VECTORS").is_some() {
        let lines: Vec<_> = named
            .iter()
            .map(|(name, [bytes, trips])| format!("  \"{name}\": [{bytes}, {trips}]"))
            .collect();
        fs::write(&path, format!("{{\n{}\n}}\n", lines.join(",\n"))).expect("the vectors directory is writable");
    }
    let golden = fs::read_to_string(&path).expect("the recorded costs are in the repository");
    let golden: BTreeMap<String, [usize; 2]> =
        serde_json::from_str(&golden).expect("the recorded costs are valid JSON");
    for (name, cost) in &named {
        assert_eq!(
            Some(cost),
            golden.get(name),
            "{name}: measured bytes and trips differ from the recorded ones"
        );
    }
    assert_eq!(named.len(), golden.len(), "each case is recorded once");
}

fn name(case: &Case) -> String {
    if case.changes == 0 {
        return "equal".into();
    }
    let Case {
        changes,
        kind,
        order,
        ring,
        ..
    } = case;
    format!("{changes:05} {kind:?} {order:?} {ring:?}").to_lowercase()
}

/// The number of keys is small enough for the record ring to hold a record of every removed event.
/// These records must not be sent.
#[test]
fn a_new_replica_receives_nothing_about_removed_entries() {
    const KEYS: usize = 500;
    let fresh = |from: &mut Node| sync(from, &mut Node::new(2)).bytes;
    let write = |node: &mut Node, round: usize| {
        (0..KEYS).for_each(|at| node.transact(vec![put(key(at), value(round * KEYS + at))]));
    };
    let (mut once, mut churned) = (Node::new(1), Node::new(1));
    write(&mut once, 0);
    (0..=100).for_each(|round| write(&mut churned, round));
    (0..KEYS).for_each(|at| churned.transact(vec![delete(key(at))]));
    write(&mut churned, 0);
    let (once, churned) = (fresh(&mut once), fresh(&mut churned));
    assert!(
        churned <= once + once / 20,
        "{churned} bytes, of {once} for keys written once"
    );
}
