//! Schedules that count and reset. A count equals the increments that no delete or set had seen,
//! on each device after each step.

use gossipstore_core::{
    causality::{VersionVector, counter},
    id::Dot,
    replica::{FieldOperation, Operation, RowAction, Write},
};

use super::{
    oracle::COUNTER,
    world::{Pruning, World},
};
use crate::support::{
    rows::{self, Cbor, object, values_of},
    stored,
};

const ID: &str = "r";
const KEY: &str = "count";
const STEPS: usize = 60;

/// The calls for one counter, each with its last event.
#[derive(Default)]
struct Calls {
    increments: Vec<(Dot, i64)>,
    /// Each with the events that its device had.
    resets: Vec<(Dot, VersionVector)>,
}

impl Calls {
    fn count(&self, vector: &VersionVector) -> i64 {
        let resets = Vec::from_iter(self.resets.iter().filter(|(dot, _)| vector.covers(dot)));
        let counts = |dot: &Dot| vector.covers(dot) && !resets.iter().any(|(_, seen)| seen.covers(dot));
        let counted = self.increments.iter().filter(|(dot, _)| counts(dot));
        counted.map(|(_, amount)| amount).sum()
    }
}

pub(super) fn run(seed: u64, pruning: Pruning) -> Result<(), String> {
    let mut world = World::new(seed, pruning);
    let [mut of_key, mut of_row] = [(); 2].map(|()| Calls::default());
    for step in 0..STEPS {
        // Two inserts with one timestamp would pass for an undone delete.
        let now = world.devices.iter().map(|device| device.driver.now.0).max();
        for device in &mut world.devices {
            device.driver.now.0 = now.expect("there are devices") + 1;
        }
        let at = world.random.below(world.devices.len());
        let amount = world.random.pick(&[1, 1, 20, -20, 500]);
        let exists = world.devices[at].read(ID)?.is_some();
        let change = rows::change(COUNTER, FieldOperation::Increment(amount));
        let key = KEY.into();
        let (calls, amount, operation) = match world.random.below(100) {
            ..35 => (None, None, None),
            35..38 => {
                world.devices[at].restart(world.random.bytes());
                continue;
            }
            38..58 => (
                Some(&mut of_key),
                Some(amount),
                Some(Operation::Key(Write::Add { key, amount })),
            ),
            58..66 => (Some(&mut of_key), None, Some(Operation::Key(stored::delete(KEY)))),
            // Concurrent values would be in conflict, so only one device writes any.
            66..80 if at == 0 && exists => (Some(&mut of_row), None, Some(rows::set(ID, COUNTER, 0))),
            66..90 if at == 0 && !exists => {
                let insert = rows::insert(ID, &object([(COUNTER, 0.into())]));
                (Some(&mut of_row), None, Some(insert))
            }
            90.. => (Some(&mut of_row), None, Some(rows::delete(ID))),
            _ => {
                let upsert = Operation::Row(rows::key(ID), RowAction::Upsert([change].into()));
                (Some(&mut of_row), Some(amount), Some(upsert))
            }
        };
        if let Some((calls, operation)) = calls.zip(operation) {
            let device = &mut world.devices[at];
            let seen = device.driver.replica.vector().clone();
            device.execute(operation, true).map_err(|error| error.to_string())?;
            let replica = &device.driver.replica;
            if let Some(dot) = replica.last_event().filter(|dot| !seen.covers(dot)) {
                match amount {
                    Some(amount) => calls.increments.push((dot, amount)),
                    None => calls.resets.push((dot, seen)),
                }
            }
        } else {
            world.exchange(at);
        }
        world.end_step(at)?;
        check(&world, at, &of_key, &of_row).map_err(|violation| format!("step {step}: {violation}"))?;
    }
    world.settle();
    check(&world, 0, &of_key, &of_row)
}

fn check(world: &World, at: usize, of_key: &Calls, of_row: &Calls) -> Result<(), String> {
    let replica = &world.devices[at].driver.replica;
    let shown = replica.get(KEY).and_then(|value| counter::decode(value.loaded()?));
    let expected = of_key.count(replica.vector());
    if shown.unwrap_or(0) != expected {
        return Err(format!("the key shows {shown:?} instead of {expected}"));
    }
    let expected = Cbor::from(of_row.count(replica.vector()));
    match world.devices[at].read(ID)?.map(|row| values_of(&row, COUNTER)) {
        Some(shown) if *shown.first().unwrap_or(&0.into()) != expected => {
            Err(format!("the field shows {shown:?} instead of {expected:?}"))
        }
        _ => Ok(()),
    }
}
