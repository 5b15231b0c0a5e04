//! The simulation test. No schedule of losses, duplicates, cuts, partitions, crashes, restored
//! backups, copied profiles and hostile members makes a replica show a forbidden state, and after
//! every repair of the network the replicas agree. The oracle checks each step of seeded runs.
//!
//! `GOSSIPSTORE_SEED=42 cargo test --test simulation` runs one schedule, and `npm run replay --
//! --seed 42` prints its steps.

use std::{io::Write as _, ops::Range};

use gossipstore_core::sim::{self, Hostility, Lie};

const SCHEDULES: u64 = 2_000;

/// The number of schedules with an equivocating member, in addition to those that have one by
/// chance.
const EQUIVOCATIONS: u64 = 200;

/// The number of schedules with a member that claims to hold events that were never made, in
/// addition to those that have one by chance.
const CLAIMS: u64 = 200;

/// The number of schedules within which each lie that the engine cannot detect must do harm.
const LIE_SCHEDULES_MAX: u64 = 5_000;

/// Returns the seeds of this run.
pub(crate) fn seeds() -> Range<u64> {
    sim::seeds(SCHEDULES)
}

/// Prints a line even if the test passes. The test harness hides the output of `println!` in that
/// case.
pub(crate) fn report(line: &str) {
    writeln!(std::io::stdout(), "{line}").expect("standard output is open");
}

#[test]
fn every_schedule_satisfies_the_oracle() {
    let seeds = seeds();
    let stats = sim::sweep(seeds.clone(), |_| {})
        .unwrap_or_else(|violation| panic!("{violation}\n  replay it: {}", violation.replay()));
    report(&format!("simulation: seeds {seeds:?}: no violation; {stats}"));
    // A simulation in which a fault never occurs proves nothing about it.
    let schedules = seeds.end - seeds.start;
    // The rarest events come in bursts from one schedule in fifty, so a short run may have none.
    if schedules >= SCHEDULES / 2 {
        for (name, count) in stats.counts() {
            assert!(
                count >= schedules / 100,
                "an event is too rare in the schedules: {count} {name}"
            );
        }
    }
}

#[test]
fn a_write_keeps_the_sibling_below_a_value_that_its_row_has_kept_from_expiring() {
    sim::run(2318).unwrap();
}

#[test]
fn an_undone_delete_removes_the_expired_head_of_another_replica() {
    sim::run(267_432_875).unwrap();
}

#[test]
fn the_same_seed_gives_the_same_bytes() {
    for seed in 0..50 {
        assert_eq!(sim::run(seed), sim::run(seed), "seed {seed}");
    }
    assert_ne!(
        sim::run(1).map(|outcome| outcome.trace),
        sim::run(2).map(|outcome| outcome.trace)
    );
}

#[test]
fn a_replay_gives_the_same_run() {
    for seed in 0..20 {
        let mut lines = 0;
        let watched = sim::replay(seed, &mut |_| lines += 1);
        assert_eq!(watched, sim::run(seed), "seed {seed}");
        assert!(lines > 60, "seed {seed}: {lines} lines");
    }
}

/// Even if each replica is sent a different event under one dot, all replicas agree in the end.
#[test]
fn replicas_agree_despite_an_equivocating_member() {
    for seed in sim::seeds(EQUIVOCATIONS) {
        sim::run_hostile(seed, Hostility::Equivocator).unwrap_or_else(|violation| panic!("{violation}"));
    }
}

/// The false claims of a member never remove writes that others made while they were isolated.
#[test]
fn false_claims_of_a_member_remove_no_offline_writes() {
    for seed in sim::seeds(CLAIMS) {
        sim::run_hostile(seed, Hostility::Claimant).unwrap_or_else(|violation| panic!("{violation}"));
    }
}

/// Documents the harm that a single member can do as long as events are not signed. A lie that has
/// become harmless belongs to the repertoire of [`Hostility::Liar`].
#[test]
fn each_undetectable_lie_does_harm() {
    for lie in Lie::ALL {
        let does_harm = |seed: &u64| sim::run_hostile(*seed, Hostility::One(lie)).is_err();
        let seed = (0..LIE_SCHEDULES_MAX).find(does_harm);
        let seed = seed.unwrap_or_else(|| panic!("the engine withstands {lie:?}"));
        report(&format!("{lie:?} does harm in schedule {seed}"));
    }
}
