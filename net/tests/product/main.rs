//! The simulation of the whole product: real nodes and the relay's real mailboxes, on virtual
//! clocks. Each schedule mixes all features with all faults, and `oracle` checks the promises.
//!
//! `GOSSIPSTORE_SEED=42 cargo test --test product every_schedule -- --nocapture` prints the steps
//! of one schedule.
#![allow(unreachable_pub, reason = "a test program exports nothing")]

mod accounts;
mod ages;
mod cell;
mod dead_data;
mod device;
mod disk;
mod file_uploads;
mod history;
mod line;
mod lost_objects;
mod lost_values;
mod members;
mod network;
mod oracle;
mod relays;
mod storage_faults;
mod transfers;
mod world;
mod writes;
mod year;

use std::{
    io::{Write as _, stdout},
    ops::Range,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Mutex,
    thread,
};

use gossipstore_core::sim::seeds;

use self::world::World;

#[test]
fn every_schedule_keeps_the_promises() {
    let seeds = seeds(150);
    let stranded = sweep(&seeds, |seed| {
        let world = run(seed);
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
    let traffic = |seed| run(seed).network.traffic.finalize();
    for seed in 0..10 {
        assert_eq!(traffic(seed), traffic(seed), "seed {seed}");
    }
    assert_ne!(traffic(0), traffic(1));
}

fn run(seed: u64) -> World {
    let mut world = World::new(seed);
    let result = catch_unwind(AssertUnwindSafe(|| world.run()));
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

/// Prints a line. Unlike `println!`, this is shown if the test passes.
fn report(line: &str) {
    writeln!(stdout(), "{line}").expect("standard output is open");
}
