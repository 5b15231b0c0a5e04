//! The simulation of rows. Real replicas with small caches make random calls, lose gossip, meet in
//! sessions and restart. After each step, `oracle` computes from the calls alone the rows that the
//! replica must show, and each query must equal filtering and sorting all rows.
//!
//! The simulation of `schedules` proves that replicas agree on entries under every fault. This one
//! proves that the entries reflect the writes of the callers.
//!
//! `GOSSIPSTORE_SEED=42 cargo test --test simulation rows` runs one schedule.

mod device;
mod oracle;
mod queries;
mod restore;
mod undo;
mod world;

use gossipstore_core::mutation::Mutation;

use self::world::World;
use crate::schedules::{report, seeds};

/// The number of schedules that are tried for each bug.
const BUG_SCHEDULES_MAX: u64 = 2_000;

#[test]
fn every_schedule_shows_what_its_calls_wrote() {
    let mut checked = 0;
    for seed in seeds() {
        checked += World::run(seed, None).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
    }
    report(&format!(
        "rows: seeds {:?}: no violation; {checked} rows checked",
        seeds()
    ));
}

#[test]
fn a_merge_event_drops_an_object_that_has_left_a_pin() {
    World::run(1_045_592_985, None).unwrap();
}

#[test]
fn the_pin_of_a_concurrent_object_brings_no_removed_property_back() {
    World::run(1_045_593_559, None).unwrap();
    // Both objects have the same timestamp.
    World::run(77_028_468, None).unwrap();
}

#[test]
fn a_removed_item_does_not_return_with_a_hidden_seed() {
    World::run(5_013_665, None).unwrap();
}

#[test]
fn concurrent_counts_that_read_alike_are_listed_once() {
    World::run(1_045_597_686, None).unwrap();
}

#[test]
fn a_removal_ends_increments_whose_sum_is_zero() {
    World::run(1_045_606_253, None).unwrap();
}

#[test]
fn undo_reverses_own_writes_and_no_others_in_every_schedule() {
    for seed in seeds() {
        undo::run(seed, None).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
    }
}

#[test]
fn a_restore_makes_the_store_read_like_its_backup_in_every_schedule() {
    for seed in seeds() {
        restore::run(seed, None).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
    }
    let bug = Some(Mutation::RestoreRemovesConcurrent);
    assert!(
        (0..BUG_SCHEDULES_MAX).any(|seed| restore::run(seed, bug).is_err()),
        "{bug:?} is not found"
    );
}

#[test]
#[ignore = "runs in the gate"]
fn the_simulation_finds_every_deliberate_bug() {
    for bug in Mutation::OF_ROWS {
        let violation = |seed| Some((seed, World::run(seed, Some(bug)).and(undo::run(seed, Some(bug))).err()?));
        let (seed, violation) = (0..BUG_SCHEDULES_MAX)
            .find_map(violation)
            .unwrap_or_else(|| panic!("{bug:?} is not found"));
        println!("{bug:?}: schedule {seed}: {violation}");
    }
}
