//! The engine's figures except rates (see `rates.rs`) and memory (see `memory.rs`): the bytes and
//! round trips of sessions, which are exact and the same on every machine, and the longest steps in
//! a large store.
//!
//! Prints JSON. With `--out FOLDER`, writes it to that folder, together with the workload for
//! benchmarks of other stores. `npm run bench` compares the figures with their limits. `--long`
//! adds every case of the store with a million keys.

mod authors;
mod history;
mod sessions;
mod steps;
#[path = "../support/mod.rs"]
mod support;
mod together;

use serde_json::json;
use support::out;

fn main() {
    let figures = json!({
        "sessions": sessions::all(out::is_long()),
        "history": history::churned(),
        "authors": support::authors::COUNTS.map(authors::many),
        "together": together::concurrent_writes(),
        "steps": steps::all(1_000_000),
    });
    out::write_figures("figures.json", &figures);
    if let Some(folder) = out::folder() {
        together::write_workload(&folder);
    }
}

fn median(mut times: Vec<f64>) -> f64 {
    times.sort_by(f64::total_cmp);
    times[times.len() / 2]
}
