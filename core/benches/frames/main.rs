//! The worst cost of a single input from a peer. Each case sends a frame or message of maximum
//! length that is designed to be expensive, to a replica that was prepared for it. A tab has a
//! single thread, and nothing can interrupt a step.
//!
//! Prints JSON for `npm run bench -- frames`. `--only TEXT` measures only the cases whose
//! description contains the text.

mod cases;
#[path = "../support/mod.rs"]
mod support;
mod victim;

use std::time::Duration;

use cases::{CASES, Case};
use serde_json::json;
use support::node::Step;
use victim::Victim;

/// How often each case is measured. The shortest time counts, which excludes delays by other
/// processes.
const ROUNDS: usize = 3;

fn main() {
    let filter = std::env::args().skip_while(|arg| arg != "--only").nth(1);
    let cases = CASES
        .iter()
        .filter(|case| filter.as_ref().is_none_or(|filter| case.description.contains(filter)));
    let rows = cases.map(|case| {
        let longest = (0..ROUNDS).map(|_| longest(case)).min_by_key(|step| step.time);
        let longest = longest.expect("at least one round ran");
        json!({
            "frame": case.frame,
            "what": case.description,
            "longest": longest.input,
            "longestMillis": longest.time.as_secs_f64() * 1e3,
        })
    });
    rows.for_each(|row| println!("{row}"));
}

/// Runs a case and returns its longest step. The preparation of the replica is not measured.
fn longest(case: &Case) -> Step {
    let mut victim = Victim::new();
    (case.run)(&mut victim);
    let steps = victim.node.steps.take().unwrap_or_default();
    steps.into_iter().max_by_key(|step| step.time).unwrap_or(Step {
        input: "nothing",
        time: Duration::ZERO,
    })
}
