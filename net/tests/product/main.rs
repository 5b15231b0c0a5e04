//! The simulation of the whole product: real nodes and the relay's real mailboxes, on virtual
//! clocks. Each schedule mixes all features with all faults, and `oracle` checks the promises.
//!
//! `GOSSIPSTORE_SEED=42 cargo test --test product every_schedule -- --nocapture` prints the steps
//! of one schedule.
#![allow(unreachable_pub, reason = "a test program exports nothing")]

mod accounts;
mod cell;
mod device;
mod disk;
mod file_uploads;
mod history;
mod line;
mod lost_values;
mod members;
mod network;
mod oracle;
mod relays;
mod transfers;
mod world;
mod writes;
mod year;

use std::{
    env,
    io::{Write as _, stdout},
    ops::Range,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Mutex,
    thread,
};

use gossipstore_core::{mutation::Mutation, sim::seeds};

use self::{
    oracle::Promise,
    world::{Setup, World},
};

/// Each deliberate bug, the promise that it breaks, and the seed at which the search begins. That
/// seed has found it last, which keeps the test short.
const BUGS: [(Mutation, Promise, u64); 17] = [
    (Mutation::SiblingFilesIgnored, Promise::MailboxHasFiles, 41),
    (
        Mutation::GarbageNamedWhileBehind,
        Promise::MailboxHasFiles,
        136 + (1 << 32),
    ),
    (Mutation::SavedWithoutFiles, Promise::MailboxHasFiles, 13),
    (Mutation::FilesNotCopied, Promise::Progress, 50 + (4 << 32)),
    (Mutation::DamagedFileUnreported, Promise::MailboxHasFiles, 15),
    (Mutation::GarbageAgedByUse, Promise::UndoKeepsFiles, 115),
    (Mutation::UnconfirmedFileEvicted, Promise::FilesKept, 2),
    (Mutation::GarbageKept, Promise::GarbageCollected, 0),
    (Mutation::UnsentFilesIgnored, Promise::NothingPending, 63 + (2 << 32)),
    (Mutation::StrandedPackReplaced, Promise::MissedRemovalKeepsWrites, 8),
    (
        Mutation::RemovalWithoutNotice,
        Promise::RemovalKeepsWrites,
        1606 + (2 << 32),
    ),
    (Mutation::RestoreCopiesSubtotals, Promise::Counts, 19 + (2 << 32)),
    (Mutation::RestoreBeforeMerge, Promise::Counts, 82),
    (Mutation::UndoIgnoresAssignment, Promise::Undo, 650 + (1 << 32)),
    (Mutation::RowExpiresInPart, Promise::RowExpiry, 92),
    (Mutation::FormerWriterKeepsSaving, Promise::Progress, 210),
    (Mutation::ClockKeepsJump, Promise::Values, 54),
];

/// The number of schedules that are tried for each bug.
const BUG_SCHEDULES_MAX: u64 = 2_000;

#[test]
fn every_schedule_keeps_the_promises() {
    let seeds = seeds(150);
    let stranded = sweep(&seeds, |seed| {
        let world = run(seed, Setup::default());
        if seeds.end - seeds.start == 1 {
            println!("{}", world.log.join("\n"));
        }
        match world.violations.take() {
            violations if violations.is_empty() => Ok(usize::from(world.has_stranded.get())),
            violations => Err(format!("{violations:?}")),
        }
    });
    let stranded: usize = stranded.iter().sum();
    report(&format!(
        "product: seeds {seeds:?}: no violation; {stranded} with stranded writes"
    ));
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
#[ignore = "runs in the gate"]
fn the_simulation_finds_every_deliberate_bug() {
    for (bug, promise, first) in BUGS.into_iter().filter(|(bug, ..)| is_chosen(*bug)) {
        find(breaks(promise), bug, first);
    }
}

#[test]
#[ignore = "runs in the gate"]
fn the_simulation_finds_the_bug_that_repeats_foreign_packs() {
    find(
        |world| world.has_stranded.get(),
        Mutation::ForeignPacksRepeated,
        400 + (13 << 32),
    );
}

/// Searches for a seed that shows a fault with the bug, and none without.
fn find(is_faulty: impl Fn(World) -> bool, bug: Mutation, first: u64) {
    let setup = Setup { bug: Some(bug) };
    // A change of the protocol shifts all delays, so the same steps with others are the best guess.
    let found = (0..100)
        .map(|delays| first + (delays << 32))
        .chain(first + 1..first + BUG_SCHEDULES_MAX)
        .find(|seed| is_faulty(run(*seed, setup)) && !is_faulty(run(*seed, Setup::default())));
    report_shift(bug, first, found.unwrap_or_else(|| panic!("no schedule shows {bug:?}")));
}

/// Returns whether `GOSSIPSTORE_BUG` is unset, or has a part of the bug's name between its commas.
fn is_chosen(bug: Mutation) -> bool {
    let names = env::var("GOSSIPSTORE_BUG").unwrap_or_default();
    names.split(',').any(|name| format!("{bug:?}").contains(name))
}

fn breaks(promise: Promise) -> impl Fn(World) -> bool {
    move |world| world.violations.take().contains_key(&promise)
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

/// Checks all seeds, on all cores. Prints each violation at once, and fails at the end.
fn sweep<T: Send>(seeds: &Range<u64>, check: impl Fn(u64) -> Result<T, String> + Sync) -> Vec<T> {
    let workers = thread::available_parallelism().map_or(1, Into::into);
    let passed = Mutex::new(Vec::new());
    let failed = Mutex::new(Vec::new());
    let work = |worker| {
        for seed in seeds.clone().skip(worker).step_by(workers) {
            match check(seed) {
                Ok(result) => passed.lock().unwrap().push(result),
                Err(violation) => {
                    report(&format!("GOSSIPSTORE_SEED={seed}: {violation}"));
                    failed.lock().unwrap().push(seed);
                }
            }
        }
    };
    thread::scope(|scope| (0..workers).for_each(|worker| drop(scope.spawn(move || work(worker)))));
    let failed = failed.into_inner().unwrap();
    assert!(failed.is_empty(), "the schedules {failed:?} break a promise");
    passed.into_inner().unwrap()
}

/// Asks to store the seed that has found a bug, if the search did not begin there.
fn report_shift(bug: Mutation, first: u64, found: u64) {
    if found != first {
        report(&format!("{bug:?}: seed {first} no longer finds it; store seed {found}"));
    }
}

/// Prints a line. Unlike `println!`, this is shown if the test passes.
fn report(line: &str) {
    writeln!(stdout(), "{line}").expect("standard output is open");
}
