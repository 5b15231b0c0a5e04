//! The engine's figures except rates (see `rates.rs`) and memory (see `memory.rs`): the bytes of
//! sessions, which are the same on every machine, and the longest steps in a large store.
//!
//! Prints JSON for `npm run bench -- engine`. With `--out FOLDER`, also writes the workload for
//! other stores to that folder.

mod authors;
mod history;
mod steps;
#[path = "../support/mod.rs"]
mod support;
mod together;

use serde_json::json;

fn main() {
    let figures = json!({
        "sessions": together::sessions(),
        "history": history::churned(),
        "authors": support::authors::COUNTS.map(authors::many),
        "together": together::concurrent_writes(),
        "steps": steps::all(support::scaled(1_000_000)),
    });
    println!("{figures}");
    if let Some(folder) = std::env::args().skip_while(|arg| arg != "--out").nth(1) {
        together::write_workload(folder.as_ref());
    }
}

fn median(mut times: Vec<f64>) -> f64 {
    times.sort_by(f64::total_cmp);
    times[times.len() / 2]
}
