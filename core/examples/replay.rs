//! Prints the steps of the simulated run of one seed, line by line.
//!
//! ```text
//! cargo run -p gossipstore-core --features sim --example replay -- \
//!     --seed 123 [--hostile claimant] [--replica 2]
//! ```
//!
//! Each line has the number of the step, the simulated time, the replica, and the action.
//! `--replica` shows only that replica and the lines that concern all. A violation is followed by
//! the history of the events concerned: where each was made, became visible and was removed.

use std::{
    env,
    io::{self, Write as _},
    process::ExitCode,
};

use gossipstore_core::sim::{self, Hostility};

const USAGE: &str = "replay --seed NUMBER [--hostile KIND] [--replica NUMBER]";

struct Options {
    seed: u64,
    hostility: Option<Hostility>,
    replica: Option<usize>,
}

fn main() -> ExitCode {
    match options(env::args().skip(1)) {
        Ok(options) => replay(&options),
        Err(error) => {
            eprintln!("{error}\nusage: {USAGE}");
            ExitCode::from(2)
        }
    }
}

fn replay(options: &Options) -> ExitCode {
    let mut out = io::BufWriter::new(io::stdout().lock());
    let mut tracer = |line: &sim::Line<'_>| {
        let is_selected = line.replica.is_none() || options.replica.is_none() || line.replica == options.replica;
        if is_selected {
            let name = line.replica.map_or("-".into(), |replica| replica.to_string());
            // The reader may close the pipe early, as `head` does. That is no error.
            let _ = writeln!(out, "{:>5} {:>9} ms {name:>2}  {}", line.step, line.millis, line.text);
        }
    };
    let outcome = match options.hostility {
        Some(hostility) => sim::replay_hostile(options.seed, hostility, &mut tracer),
        None => sim::replay(options.seed, &mut tracer),
    };
    let (last, code) = match outcome {
        Ok(outcome) => (format!("no violation: {}", outcome.stats), ExitCode::SUCCESS),
        Err(violation) => (violation.to_string(), ExitCode::FAILURE),
    };
    let _ = writeln!(out, "{last}");
    code
}

fn options(args: impl Iterator<Item = String>) -> Result<Options, String> {
    let (mut seed, mut hostility, mut replica) = (None, None, None);
    let mut args = args;
    while let Some(name) = args.next() {
        let value = args.next().ok_or_else(|| format!("{name} needs a value"))?;
        match name.as_str() {
            "--seed" => seed = Some(number(&value)?),
            "--replica" => replica = Some(number(&value)? as usize),
            "--hostile" => hostility = Some(hostility_by_name(&value)?),
            _ => return Err(format!("unknown option {name}")),
        }
    }
    Ok(Options {
        seed: seed.ok_or("--seed is missing")?,
        hostility,
        replica,
    })
}

fn hostility_by_name(name: &str) -> Result<Hostility, String> {
    match name {
        "liar" => Ok(Hostility::Liar),
        "forger" => Ok(Hostility::Forger),
        "equivocator" => Ok(Hostility::Equivocator),
        "claimant" => Ok(Hostility::Claimant),
        _ => Err(format!(
            "unknown kind of hostile member {name}; use liar, forger, equivocator or claimant"
        )),
    }
}

fn number(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| format!("{text} is not a number"))
}
