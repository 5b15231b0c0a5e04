//! The output and the command line options of the benchmarks.

use std::{env, fs, path::PathBuf};

use serde_json::Value;

/// Returns whether `--long` was given, which adds cases that take minutes.
pub fn is_long() -> bool {
    env::args().any(|arg| arg == "--long")
}

/// Returns the folder given by `--out`.
pub fn folder() -> Option<PathBuf> {
    let mut args = env::args().skip_while(|arg| arg != "--out");
    args.nth(1).map(PathBuf::from)
}

/// Writes the figures to a file in the folder given by `--out`, or prints them if there is none.
pub fn write_figures(file: &str, figures: &Value) {
    let text = serde_json::to_string_pretty(figures).expect("the figures can be written as JSON");
    match folder() {
        Some(folder) => fs::write(folder.join(file), text).expect("the folder given by --out is writable"),
        None => println!("{text}"),
    }
}
