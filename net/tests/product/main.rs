//! The simulation of the whole product: real nodes and the relay's real mailboxes, on virtual
//! clocks. Each schedule mixes all features with all faults, and `oracle` checks the promises.
//!
//! `GOSSIPSTORE_SEED=42 cargo test --test product every_schedule -- --nocapture` prints the steps
//! of one schedule.
#![allow(unreachable_pub, reason = "a test program exports nothing")]

mod cell;
mod device;
mod disk;
mod history;
mod members;
mod network;
mod oracle;
mod world;
mod writes;

use std::{
    env,
    io::{Write as _, stdout},
    ops::Range,
    panic::{AssertUnwindSafe, catch_unwind},
};

use gossipstore_core::mutation::Mutation;

use self::{
    oracle::Promise,
    world::{Setup, World},
};

/// Each deliberate bug, the promise that it breaks, and the seed at which the search begins. That
/// seed has found it last, which keeps the test short.
const BUGS: [(Mutation, Promise, u64); 16] = [
    (Mutation::SiblingFilesIgnored, Promise::MailboxHasFiles, 41),
    (Mutation::GarbageNamedWhileBehind, Promise::MailboxHasFiles, 136),
    (Mutation::SavedWithoutFiles, Promise::MailboxHasFiles, 13),
    (Mutation::FilesNotCopied, Promise::Progress, 50),
    (Mutation::DamagedFileUnreported, Promise::MailboxHasFiles, 15),
    (Mutation::GarbageAgedByUse, Promise::UndoKeepsFiles, 115),
    (Mutation::GarbageKept, Promise::GarbageCollected, 0),
    (Mutation::UnsentFilesIgnored, Promise::NothingPending, 63),
    (Mutation::StrandedPackReplaced, Promise::MissedRemovalKeepsWrites, 8),
    (Mutation::RemovalWithoutNotice, Promise::RemovalKeepsWrites, 275),
    (Mutation::RestoreCopiesSubtotals, Promise::Counts, 19),
    (Mutation::RestoreBeforeMerge, Promise::Counts, 82),
    (Mutation::UndoIgnoresAssignment, Promise::Undo, 650),
    (Mutation::RowExpiresInPart, Promise::RowExpiry, 92),
    (Mutation::FormerWriterKeepsSaving, Promise::Progress, 187),
    (Mutation::ClockKeepsJump, Promise::Values, 54),
];

/// The number of schedules that are tried for each bug.
const BUG_SCHEDULES_MAX: u64 = 2_000;

#[test]
fn every_schedule_keeps_the_promises() {
    let seeds = seeds(150, 10_000);
    let mut failed = Vec::new();
    let mut stranded = 0;
    for seed in seeds.clone() {
        let world = run(seed, Setup::default());
        let violations = world.violations.take();
        if seeds.end - seeds.start == 1 {
            println!("{}\n{violations:#?}", world.log.join("\n"));
        }
        stranded += usize::from(world.has_stranded.get());
        if !violations.is_empty() {
            println!("GOSSIPSTORE_SEED={seed}: {violations:?}");
            failed.push(seed);
        }
    }
    report(&format!("product: seeds {seeds:?}: {stranded} with stranded writes"));
    assert!(failed.is_empty(), "the schedules {failed:?} break a promise");
}

#[test]
fn the_same_seed_gives_the_same_bytes() {
    let traffic = |seed| run(seed, Setup::default()).network.traffic.finalize();
    for seed in 0..10 {
        assert_eq!(traffic(seed), traffic(seed), "seed {seed}");
    }
    assert_ne!(traffic(0), traffic(1));
}

#[test]
fn the_simulation_finds_every_deliberate_bug() {
    for (bug, promise, first) in BUGS {
        let setup = Setup {
            bug: Some(bug),
            ..Setup::default()
        };
        println!("{bug:?}: seed {}", find(promise, setup, first));
    }
}

#[test]
fn the_simulation_finds_that_repeating_foreign_packs_strands_writes() {
    let setup = Setup {
        bug: Some(Mutation::ForeignPacksRepeated),
        ..Setup::default()
    };
    let strands = |seed, setup| run(seed, setup).has_stranded.get();
    assert!((272..BUG_SCHEDULES_MAX).any(|seed| strands(seed, setup) && !strands(seed, Setup::default())));
}

/// A known defect of the membership log. The other schedules avoid it.
#[test]
fn the_simulation_finds_that_an_expired_invitation_can_shut_members_out() {
    find(
        Promise::Membership,
        Setup {
            invitations_expire: true,
            bug: None,
        },
        0,
    );
}

/// Returns the first seed that breaks a promise with a setup, and keeps it without.
fn find(promise: Promise, setup: Setup, first: u64) -> u64 {
    let breaks = |seed, setup| run(seed, setup).violations.take().contains_key(&promise);
    let found =
        (first..first + BUG_SCHEDULES_MAX).find(|seed| breaks(*seed, setup) && !breaks(*seed, Setup::default()));
    found.unwrap_or_else(|| panic!("no schedule breaks {promise:?} with {setup:?}"))
}

fn run(seed: u64, setup: Setup) -> World {
    let mut world = World::new(seed);
    let result = catch_unwind(AssertUnwindSafe(|| world.run(setup)));
    assert!(
        result.is_ok(),
        "GOSSIPSTORE_SEED={seed} panics after:\n{}",
        world.log.join("\n")
    );
    world
}

/// Returns the seeds of this run, given their number in the short and in the long form.
fn seeds(short: u64, long: u64) -> Range<u64> {
    let number = |text: &str| {
        text.parse::<u64>()
            .expect("GOSSIPSTORE_SEED is a number, or a range like 10..20")
    };
    match env::var("GOSSIPSTORE_SEED") {
        Ok(text) => match text.split_once("..") {
            Some((start, end)) => number(start)..number(end),
            None => number(&text)..number(&text) + 1,
        },
        Err(_) if env::var("GOSSIPSTORE_TESTS").is_ok_and(|form| form == "long") => 0..long,
        Err(_) => 0..short,
    }
}

/// Prints a line. Unlike `println!`, this is shown if the test passes.
fn report(line: &str) {
    writeln!(stdout(), "{line}").expect("standard output is open");
}
