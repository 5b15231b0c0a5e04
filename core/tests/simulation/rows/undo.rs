//! Schedules with undo. An undo never removes an entry of another device. If nothing has happened
//! since its step, the row reads as before the step, and after a redo as before the undo.

use std::collections::BTreeSet;

use gossipstore_core::{
    id::Dot,
    replica::{FieldOperation, Operation, Replica, Value},
    rows::Row,
};

use super::{
    device::Device,
    oracle::{COUNTER, FIELDS, OBJECT},
    world::{Pruning, World, is_successor, operation},
};
use crate::support::rows::{self, Cbor, object, values_of};

const ID: &str = "r";
const STEPS: usize = 40;

pub(super) fn run(seed: u64, pruning: Pruning) -> Result<(), String> {
    random_steps(World::new(seed, pruning))?;
    undone_deletes(World::new(seed, pruning))
}

fn random_steps(mut world: World) -> Result<(), String> {
    let mut stacks = vec![Vec::new(); world.devices.len()];
    for _ in 0..STEPS {
        let at = world.random.below(world.devices.len());
        match world.random.below(100) {
            ..30 => world.exchange(at),
            30..35 => world.devices[at].restart(world.random.bytes()),
            35..55 => {
                let redo = undo(&mut world.devices[at], stacks[at].pop().unwrap_or_default())?;
                stacks[at].extend(world.random.chance(30).then_some(redo));
            }
            _ => stacks[at].push(step(&mut world, at)?),
        }
        world.end_step(at)?;
    }
    Ok(())
}

/// Makes some calls, undoes and redoes them, and returns the records for the next undo.
fn step(world: &mut World, at: usize) -> Result<Vec<Value>, String> {
    let has_pruning = world.devices[at].may_prune;
    let reading = |device: &Device| reading(device, has_pruning);
    let before = reading(&world.devices[at])?;
    let (mut records, mut kinds) = (Vec::new(), Vec::new());
    for _ in 0..=world.random.below(3) {
        let row = world.devices[at].read(ID)?;
        let kind = world.draw(row.is_some(), 10);
        let version = row.map(|row| row.version).unwrap_or_default();
        records.extend(
            world.devices[at]
                .execute(operation(ID, &kind, version), true)
                .ok()
                .and_then(|outcome| outcome.undo_record),
        );
        world.devices[at].flush();
        kinds.push(kind);
    }
    if world.random.chance(50) {
        return Ok(records);
    }
    if has_pruning {
        world.end_step(at)?;
    }
    let device = &mut world.devices[at];
    let after = reading(device)?;
    let redo = undo(device, records)?;
    let undone = reading(device)?;
    if undone != before {
        return Err(format!("the undo of {kinds:?} gives {undone:?} instead of {before:?}"));
    }
    let records = undo(device, redo)?;
    match reading(device)? {
        redone if redone == after => Ok(records),
        redone => Err(format!("the redo of {kinds:?} gives {redone:?} instead of {after:?}")),
    }
}

/// Undoes a step, and returns the records of its redo.
fn undo(device: &mut Device, records: Vec<Value>) -> Result<Vec<Value>, String> {
    let foreign = |device: &Device| -> BTreeSet<Dot> {
        let replica = &device.driver.replica;
        // Another device's undo may have copied a subtotal of this one, which may replace the copy.
        replica
            .live_dots()
            .filter(|dot| dot.author.member() != replica.member() && !is_subtotal(replica, dot))
            .filter(|dot| {
                !replica
                    .store()
                    .key_of(dot)
                    .is_some_and(|key| is_successor(key) || key.contains("\0\0a"))
            })
            .collect()
    };
    let before = foreign(device);
    let outcome = device
        .execute(Operation::Undo(records), true)
        .map_err(|error| error.to_string())?;
    device.flush();
    match before.difference(&foreign(device)).next() {
        None => Ok(Vec::from_iter(outcome.undo_record)),
        Some(dot) => Err(format!("an undo removes {dot:?} of another device")),
    }
}

fn is_subtotal(replica: &Replica, dot: &Dot) -> bool {
    replica.store().key_of(dot).is_some_and(|key| key.contains("\0+"))
}

/// Returns all values of each field.
fn reading(device: &Device, has_pruning: bool) -> Result<Option<[Vec<Cbor>; 5]>, String> {
    let values = |row: &Row, field| {
        let mut values = values_of(row, field);
        // An undo may give a losing object properties back that were pruned before its step.
        if has_pruning && field == OBJECT {
            values.truncate(1);
        }
        values
    };
    Ok(device.read(ID)?.map(|row| FIELDS.map(|field| values(&row, field))))
}

/// One device deletes the row and undoes that, while all count. No increment is lost or doubled.
fn undone_deletes(mut world: World) -> Result<(), String> {
    let execute = |device: &mut Device, operation| device.execute(operation, true).map_err(|error| error.to_string());
    let (mut expected, mut deletes) = (10, Vec::new());
    execute(
        &mut world.devices[0],
        rows::insert(ID, &object([(COUNTER, expected.into())])),
    )?;
    world.settle();
    for _ in 0..STEPS {
        let at = world.random.below(world.devices.len());
        let exists = world.devices[at].read(ID)?.is_some();
        match world.random.below(100) {
            ..35 => world.exchange(at),
            35..50 => drop(undo(&mut world.devices[0], Vec::from_iter(deletes.pop()))?),
            50..65 if at == 0 && exists => {
                deletes.extend(execute(&mut world.devices[0], rows::delete(ID))?.undo_record)
            }
            _ if exists => {
                let amount = 1 + world.random.below(9) as i64;
                expected += amount;
                execute(
                    &mut world.devices[at],
                    rows::update(ID, COUNTER, FieldOperation::Increment(amount)),
                )?;
            }
            _ => {}
        }
    }
    undo(&mut world.devices[0], deletes)?;
    world.settle();
    match world.devices[1].read(ID)?.map(|row| values_of(&row, COUNTER)) {
        Some(values) if values == [expected.into()] => Ok(()),
        values => Err(format!("the counter is {values:?} instead of {expected}")),
    }
}
