//! A run of one seed, from its profile to its outcome.

use alloc::{format, string::String, vec::Vec};
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::{
    Hostility, Profile, Stats,
    oracle::Failure,
    random::Random,
    tracer::Tracer,
    world::{World, trace},
};

/// The result of a run without a violation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Outcome {
    /// The parameters of the run.
    pub profile: Profile,
    /// How often each thing happened.
    pub stats: Stats,
    /// The BLAKE3 hash of every output of every replica, in order. Equal seeds give equal hashes.
    pub trace: [u8; 32],
}

/// A violation of the guarantees by a replica.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("seed {seed} step {step}: {message}")]
pub struct Violation {
    /// The seed of the run.
    pub seed: u64,
    /// The number of the step.
    pub step: usize,
    /// The description.
    pub message: String,
}

impl Violation {
    /// Returns the command that replays the run. It reproduces runs of [`run`] only, because it
    /// takes nothing but the seed.
    pub fn replay(&self) -> String {
        format!("npm run replay -- --seed {}", self.seed)
    }
}

/// Runs the schedule of a seed.
///
/// # Errors
/// Returns the first violation.
pub fn run(seed: u64) -> Result<Outcome, Violation> {
    execute(seed, |profile| profile, None)
}

/// Runs the schedule of a seed with a hostile member of this kind.
///
/// # Errors
/// Returns the first violation.
pub fn run_hostile(seed: u64, hostility: Hostility) -> Result<Outcome, Violation> {
    execute(seed, |profile| profile.with_hostility(Some(hostility)), None)
}

/// Runs the schedule of a seed and reports it line by line. After a violation, also reports the
/// history of the events concerned.
///
/// # Errors
/// Returns the first violation.
pub fn replay(seed: u64, tracer: Tracer<'_>) -> Result<Outcome, Violation> {
    execute(seed, |profile| profile, Some(tracer))
}

/// Does the same as [`replay`], with a hostile member of this kind.
///
/// # Errors
/// Returns the first violation.
pub fn replay_hostile(seed: u64, hostility: Hostility, tracer: Tracer<'_>) -> Result<Outcome, Violation> {
    execute(seed, |profile| profile.with_hostility(Some(hostility)), Some(tracer))
}

fn execute(
    seed: u64,
    adapt: impl FnOnce(Profile) -> Profile,
    tracer: Option<Tracer<'_>>,
) -> Result<Outcome, Violation> {
    let mut random = Random::new(seed);
    let drawn = Profile::draw(&mut random);
    let mut world = World::new(adapt(drawn.with_hostility(drawn.hostility)), random, tracer);
    // A failed assertion of the engine is a violation too.
    let result = catch_unwind(AssertUnwindSafe(|| run_schedule(&mut world)));
    let failure = match result {
        Ok(Ok(())) => None,
        Ok(Err(failure)) => Some(failure),
        Err(panic) => {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
            Some(Failure::from(format!(
                "panicked: {}",
                text.unwrap_or("without a message")
            )))
        }
    };
    if let Some(Failure { message, dots }) = failure {
        let history: Vec<String> = dots.iter().flat_map(|dot| world.oracle.history(dot)).collect();
        for line in &history {
            world.trace(None, line);
        }
        let step = world.step;
        return Err(Violation { seed, step, message });
    }
    Ok(Outcome {
        profile: world.profile,
        stats: world.stats,
        trace: *world.trace_hash.finalize().as_bytes(),
    })
}

fn run_schedule(world: &mut World<'_>) -> Result<(), Failure> {
    trace!(world, None, "{:#?}", world.profile);
    for _ in 0..world.profile.steps {
        world.step += 1;
        world.random_step()?;
    }
    if world.profile.hostility == Some(Hostility::Claimant) {
        let written = world.write_isolated()?;
        world.heal()?;
        world.check_isolated_writes(&written)?;
    } else {
        world.heal()?;
    }
    world.stats.events += world.oracle.len() as u64;
    if let Some(hostile) = &world.hostile {
        world.stats.hostile_accepted += hostile.accepted(world.nodes[0].replica.vector());
    }
    Ok(())
}
