//! Runs of many seeds in parallel.

use alloc::vec::Vec;
use core::{
    ops::Range,
    sync::atomic::{AtomicBool, Ordering},
};
use std::{sync::mpsc, thread};

use super::{Outcome, Stats, Violation, run};

/// Runs the schedules of these seeds on all cores, up to the first violation. Calls `progress`
/// after each run with the number of finished runs.
///
/// # Errors
/// Returns the violation with the lowest seed among those found.
pub fn sweep(seeds: Range<u64>, mut progress: impl FnMut(u64)) -> Result<Stats, Violation> {
    let workers = thread::available_parallelism().map_or(1, |count| count.get() as u64);
    let stop = AtomicBool::new(false);
    let (sender, outcomes) = mpsc::channel::<Result<Outcome, Violation>>();
    thread::scope(|scope| {
        let (stop, first) = (&stop, seeds.start);
        for worker in 0..workers {
            let (sender, seeds) = (sender.clone(), seeds.clone());
            scope.spawn(move || {
                // The seeds are interleaved, so that the first violation found has one of the
                // lowest seeds.
                for seed in seeds.skip(worker as usize).step_by(workers as usize) {
                    if stop.load(Ordering::Relaxed) || sender.send(run(seed)).is_err() {
                        return;
                    }
                }
            });
        }
        drop(sender);
        let (mut stats, mut done, mut violations) = (Stats::default(), first, Vec::new());
        for outcome in outcomes {
            match outcome {
                Ok(outcome) => stats.add(&outcome.stats),
                Err(violation) => {
                    stop.store(true, Ordering::Relaxed);
                    violations.push(violation);
                }
            }
            done += 1;
            progress(done - first);
        }
        violations
            .into_iter()
            .min_by_key(|violation| violation.seed)
            .map_or(Ok(stats), Err)
    })
}
