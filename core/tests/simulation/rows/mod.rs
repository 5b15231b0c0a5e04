//! The simulation of rows. Real replicas with small caches make random calls, lose gossip, meet in
//! sessions and restart. After each step, `oracle` computes from the calls alone the rows that the
//! replica must show, and each query must equal filtering and sorting all rows.
//!
//! The simulation of `schedules` proves that replicas agree on entries under every fault. This one
//! proves that the entries reflect the writes of the callers.
//!
//! `GOSSIPSTORE_SEED=42 cargo test --test simulation rows` runs one schedule.

mod counts;
mod device;
mod oracle;
mod queries;
mod restore;
mod undo;
mod world;

use self::world::{Pruning, World};
use crate::schedules::{report, seeds};

#[test]
fn every_schedule_shows_what_its_calls_wrote() {
    let mut checked = 0;
    for (seed, pruning) in schedules() {
        checked +=
            World::run(seed, pruning).unwrap_or_else(|violation| panic!("seed {seed}, {pruning:?}: {violation}"));
    }
    report(&format!(
        "rows: seeds {:?}: no violation; {checked} rows checked",
        seeds()
    ));
}

#[test]
fn a_merge_event_drops_an_object_that_has_left_a_pin() {
    World::run(1_045_592_985, Pruning::Never).unwrap();
}

#[test]
fn the_pin_of_a_concurrent_object_brings_no_removed_property_back() {
    World::run(1_045_593_559, Pruning::Never).unwrap();
    // Both objects have the same timestamp.
    World::run(77_028_468, Pruning::Never).unwrap();
}

#[test]
fn a_removed_item_does_not_return_with_a_hidden_seed() {
    World::run(5_013_665, Pruning::Never).unwrap();
}

#[test]
fn a_seed_shows_where_an_outdated_delete_has_left_only_a_pruned_insert() {
    World::run(365_838_267, Pruning::AtOnce).unwrap();
    // An equal value of another insert was replaced.
    World::run(1_331_018_724, Pruning::AtOnce).unwrap();
}

#[test]
fn concurrent_counts_that_read_alike_are_listed_once() {
    World::run(1_045_597_686, Pruning::Never).unwrap();
}

#[test]
fn a_removal_ends_increments_whose_sum_is_zero() {
    World::run(1_045_606_253, Pruning::Never).unwrap();
}

#[test]
fn a_delete_ends_counts_beside_a_head_that_it_has_not_seen() {
    World::run(787, Pruning::AtOnce).unwrap();
}

#[test]
fn a_count_equals_the_increments_that_no_reset_had_seen_in_every_schedule() {
    for seed in seeds() {
        counts::run(seed, Pruning::AtOnce).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
    }
}

#[test]
fn undo_reverses_own_writes_and_no_others_in_every_schedule() {
    for (seed, pruning) in schedules() {
        undo::run(seed, pruning).unwrap_or_else(|violation| panic!("seed {seed}, {pruning:?}: {violation}"));
    }
}

#[test]
fn a_redone_insert_keeps_a_value_with_the_timestamp_of_a_marker() {
    undo::run(40_406_194, Pruning::Never).unwrap();
}

#[test]
fn a_redo_recognises_a_marker_of_version_2_that_the_undo_has_put_back() {
    undo::run(807, Pruning::Later).unwrap();
}

#[test]
fn an_undo_lends_no_element_of_a_replaced_set() {
    undo::run(1_372, Pruning::AtOnce).unwrap();
}

#[test]
fn a_restore_makes_the_store_read_like_its_backup_in_every_schedule() {
    for (seed, pruning) in schedules() {
        restore::run(seed, pruning).unwrap_or_else(|violation| panic!("seed {seed}, {pruning:?}: {violation}"));
    }
}

fn schedules() -> impl Iterator<Item = (u64, Pruning)> {
    seeds().flat_map(|seed| [Pruning::Never, Pruning::AtOnce, Pruning::Later].map(|pruning| (seed, pruning)))
}
