//! Proof that the simulation can fail. Each deliberate bug is enabled, and the test searches for
//! the first schedule that exposes it. A bug that no schedule exposes reveals a gap in the
//! simulation or the oracle.

use gossipstore_core::{mutation::Mutation, sim};

/// The number of schedules that are tried for each bug.
const SCHEDULES_MAX: u64 = 5_000;

#[test]
#[ignore = "runs in the gate"]
fn the_simulation_finds_every_deliberate_bug() {
    let mut hidden = Vec::new();
    for mutation in Mutation::OF_REPLICATION {
        let fails = |seed: &u64| sim::run_mutated(*seed, Some(mutation)).is_err();
        match (0..SCHEDULES_MAX).find(fails) {
            Some(seed) => println!("{mutation:?}: schedule {seed} fails"),
            None => hidden.push(mutation),
        }
    }
    assert!(
        hidden.is_empty(),
        "{hidden:?} were not found within {SCHEDULES_MAX} schedules"
    );
}
