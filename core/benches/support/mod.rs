//! Shared parts of the benchmarks and `tests/cost.rs`: one workload, the replicas that run it, and
//! a link between two of them that counts bytes. Nothing here reads a clock unless steps are timed.
//!
//! Times are processor times of this thread. On a busy machine, elapsed time would include the work
//! of other processes.
#![allow(dead_code, unreachable_pub, reason = "each bench uses its own part of it")]

pub mod authors;
pub mod case;
pub mod node;
pub mod workload;

/// Returns `count`, but at most 10,000 in a debug build, which only checks that a benchmark runs.
pub const fn scaled(count: usize) -> usize {
    if cfg!(debug_assertions) && count > 10_000 {
        10_000
    } else {
        count
    }
}
