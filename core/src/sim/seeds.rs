//! The seeds that a test of schedules runs.
//!
//! | variable | effect |
//! |---|---|
//! | none | seeds `0..count`, so that a test has the same result in every run |
//! | `GOSSIPSTORE_SEED=42` or `=10..20` | only these |
//! | `GOSSIPSTORE_FIRST_SEED=5000` | `count` seeds from there on. The gate and the soak set it anew for each round |
//! | `GOSSIPSTORE_TIER=quick` | a twentieth of them, for `npm test` |

use core::ops::Range;
use std::env;

const QUICK_DIVISOR: u64 = 20;

/// Returns the seeds of this run, given their number in `.ci/run`.
///
/// # Panics
/// If a variable is not a number.
pub fn seeds(count: u64) -> Range<u64> {
    chosen_seeds().unwrap_or_else(|| {
        let first = env::var("GOSSIPSTORE_FIRST_SEED").map_or(0, |text| parse(&text));
        let is_quick = env::var("GOSSIPSTORE_TIER").is_ok_and(|tier| tier == "quick");
        first..first + if is_quick { count.div_ceil(QUICK_DIVISOR) } else { count }
    })
}

/// Returns the seeds in `GOSSIPSTORE_SEED`, if it is set.
///
/// # Panics
/// If it is neither a number nor a range.
pub fn chosen_seeds() -> Option<Range<u64>> {
    let text = env::var("GOSSIPSTORE_SEED").ok()?;
    Some(match text.split_once("..") {
        Some((start, end)) => parse(start)..parse(end),
        None => parse(&text)..parse(&text) + 1,
    })
}

fn parse(text: &str) -> u64 {
    text.parse()
        .unwrap_or_else(|_| panic!("the seed {text:?} is not a number"))
}
