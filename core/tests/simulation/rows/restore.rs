//! Schedules with a restore. Afterwards all devices read like the backup, apart from a write that
//! arrives meanwhile, and a second restore writes nothing.

use gossipstore_core::{
    id::Dot,
    replica::{Operation, Replica, Restore, Scan, Value, Write},
    rows::{Loaded, Row},
    testing::reopen,
};

use super::{
    oracle::{FIELDS, OBJECT, SET},
    world::{IDS, Pruning, World, is_successor, operation},
};
use crate::support::{config, put, rows, stored};

const KEYS: [&str; 3] = ["a", "b", "counter"];

pub(super) fn run(seed: u64, pruning: Pruning) -> Result<(), String> {
    let mut world = World::new(seed, pruning);
    random_steps(&mut world)?;
    let source = world.random.below(world.devices.len());
    let driver = &world.devices[source].driver;
    let (batches, now) = (driver.batches.clone(), driver.now);
    let backup = || reopen(config(99), now, batches.clone()).expect("a valid disk");
    random_steps(&mut world)?;
    world.settle();

    let mut expected = reading(&backup(), pruning, |_| unreachable!("a backup is in memory"));
    let mut restore = Restore::new(&world.devices[0].driver.replica, backup(), false);
    let is_disturbed = world.random.chance(30);
    if is_disturbed {
        world.devices[1]
            .driver
            .transact([stored::delete("a")])
            .expect("a valid write");
        world.devices[1].driver.set("a", "concurrent");
        world.settle();
        expected[0] = format!("{:?}", [b"concurrent"]);
    }
    while let Some(mut batch) = restore.next_batch(&world.devices[0].driver.replica) {
        batch.may_prune = world.devices[0].may_prune;
        rows::execute(&mut world.devices[0].driver, batch).map_err(|error| error.to_string())?;
    }
    world.settle();
    for device in &mut world.devices {
        device.flush();
        let actual = reading(&device.driver.replica, pruning, |dot| device.load(dot));
        if let Some((actual, expected)) = actual
            .iter()
            .zip(&expected)
            .find(|(actual, expected)| actual != expected)
        {
            return Err(format!("it reads {actual}, and the backup {expected}"));
        }
    }
    if pruning == Pruning::AtOnce {
        world.devices[0].sweep()?;
    }
    let replica = &world.devices[0].driver.replica;
    let again = Restore::new(replica, backup(), false).next_batch(replica);
    // A restore reads no evicted values, and so cannot tell what such a successor has.
    let mut entries = replica.store().entries(&Scan::default());
    let is_unknown = entries.any(|entry| is_successor(entry.key) && entry.value.loaded().is_none());
    // A backup may have markers of version 2, which a sweep replaces.
    let is_exempt = is_disturbed || is_unknown || pruning == Pruning::Later;
    let is_done = is_exempt || again.is_none_or(|batch| batch.operations.is_empty());
    is_done.then_some(()).ok_or("a second restore writes again".into())
}

fn random_steps(world: &mut World) -> Result<(), String> {
    for step in 0..world.random.below(40) {
        let (at, id) = (world.random.below(world.devices.len()), world.random.pick(&IDS));
        let row = world.devices[at].read(id)?;
        let (kind, key) = (world.draw(row.is_some(), 8), world.random.pick(&KEYS));
        let operation = match world.random.below(100) {
            ..25 => {
                world.exchange(at);
                continue;
            }
            25..30 => Operation::Key(stored::delete(key)),
            30..50 if key == "counter" && world.random.chance(90) => Operation::Key(Write::Add {
                key: key.into(),
                amount: step as i64 - 5,
            }),
            30..50 => Operation::Key(put(key, &format!("{at} {step}"))),
            _ => operation(id, &kind, row.map(|row| row.version).unwrap_or_default()),
        };
        // The row may be missing, or the key no counter.
        let _ = world.devices[at].execute(operation, true);
        world.end_step(at)?;
    }
    Ok(())
}

/// Returns all values of each key, and of each field of each row, the winner first.
fn reading(replica: &Replica, pruning: Pruning, load: impl Fn(&Dot) -> Value) -> Vec<String> {
    let key = |key| {
        let siblings = replica.siblings(key).values;
        format!(
            "{:?}",
            Vec::from_iter(siblings.iter().filter_map(|sibling| sibling.value.loaded()))
        )
    };
    let values = |row: &Row, field| {
        let mut values = rows::values_of(row, field);
        // A losing object or set may lack items in the backup that the store has not pruned.
        if pruning != Pruning::Never && [OBJECT, SET].contains(&field) {
            values.truncate(1);
        }
        values
    };
    let row = |id| {
        let row = Row::read(replica.store(), &rows::key(id), &mut |evicted| {
            Loaded::Found(load(&evicted.dot))
        });
        let row = row.expect("nothing is pending").expect("a readable row");
        format!("{:?}", row.map(|row| FIELDS.map(|field| values(&row, field))))
    };
    KEYS.map(key).into_iter().chain(IDS.map(row)).collect()
}
