//! One schedule: the devices, their random steps, and the record of their calls.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use gossipstore_core::{
    cache::Limits,
    causality::Entry,
    id::Dot,
    replica::{CommandError, Config, FieldChange, FieldOperation, Input, Operation, RowAction, Seen, Value},
    rows::RowVersion,
    sim::Random,
    store::Batch,
    time::Hlc,
};

use super::{
    device::Device,
    oracle::{COUNTER, Call, Calls, FIELDS, ITEMS, Kind, OBJECT, Oracle, SET},
    queries,
};
use crate::support::{
    config, decoded,
    rows::{self, Cbor, UNDEFINED, encode, item_of, object, set_of, values_of},
};

pub(super) const IDS: [&str; 3] = ["r", "r2", "s"];
const STEPS: usize = 70;

pub(super) struct World {
    pub(super) random: Random,
    pub(super) devices: Vec<Device>,
    /// Each call with its device.
    calls: Vec<(usize, Call)>,
    /// The call that wrote each entry.
    writers: BTreeMap<Dot, usize>,
    /// The state of a row that the caller on a device has last read.
    reads: BTreeMap<(usize, &'static str), (RowVersion, Calls)>,
    values: usize,
    /// Decides on sweeps, apart from `random`, so that a seed has the same calls with each pruning.
    sweeps: Option<Random>,
}

/// When the devices begin to prune rows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Pruning {
    Never,
    AtOnce,
    /// With the first sweep, which finds rows of version 2.
    Later,
}

impl World {
    pub(super) fn new(seed: u64, pruning: Pruning) -> Self {
        let mut random = Random::new(seed);
        let (size, siblings_max) = (random.pick(&[2, 3, 3, 5]), random.pick(&[2, 16]));
        let devices = (0..size).map(|at| {
            let mut device = Device::new(Config {
                siblings_max,
                values_max: siblings_max,
                values: Limits::new(None, Some(random.pick(&[1, 1 << 20]))).expect("not 0"),
                ..config(at)
            });
            device.driver.now.0 += random.pick(&[0, 0, 0, 3_600_000, 86_400_000]);
            if pruning == Pruning::AtOnce {
                device.allow_pruning();
            }
            device
        });
        Self {
            devices: devices.collect(),
            random,
            calls: Vec::new(),
            writers: BTreeMap::new(),
            reads: BTreeMap::new(),
            values: 0,
            sweeps: (pruning != Pruning::Never).then(|| Random::new(!seed)),
        }
    }

    /// Runs a schedule, and returns how many rows it has checked.
    pub(super) fn run(seed: u64, pruning: Pruning) -> Result<usize, String> {
        let mut world = Self::new(seed, pruning);
        let (exchanges, deletes) = (world.random.pick(&[15, 40, 60]), world.random.pick(&[0, 4, 10]));
        let mut checked = 0;
        for step in 0..STEPS {
            let at = world.random.below(world.devices.len());
            let id = world.random.pick(&["r", "r", "r", "r", "r2", "s"]);
            match world.random.below(100) {
                _ if world.random.chance(exchanges) => world.exchange(at),
                0..5 => world.devices[at].restart(world.random.bytes()),
                5..15 => world.read(at, id)?,
                15..22 => world.wait_for_merge_events(at),
                _ => world.call(at, id, deletes)?,
            }
            world.end_step(at)?;
            checked += world
                .check(at)
                .map_err(|violation| format!("step {step}, device {at}: {violation}"))?;
        }
        world.settle();
        world.check(0)?;
        for id in IDS {
            if world
                .devices
                .iter()
                .any(|device| device.read(id) != world.devices[0].read(id))
            {
                let rows = Vec::from_iter(world.devices.iter().map(|device| device.read(id)));
                return Err(format!("the replicas differ: {rows:?}"));
            }
            world.devices[0]
                .execute(rows::delete(id), true)
                .map_err(|error| error.to_string())?;
            world.devices[0].flush();
        }
        if pruning != Pruning::Never {
            // A successor may have been concurrent with the delete of its row.
            world.devices[0].sweep()?;
        }
        // The subtotals of other devices stay, with the marker that ends them.
        let mut left = world.devices[0].driver.replica.store().entries(&Default::default());
        match left.all(|entry| entry.key.contains(&format!("\0{COUNTER}\0"))) {
            true => Ok(checked),
            false => Err("a delete leaves entries".into()),
        }
    }

    /// Stores the values of a device, and now and then sweeps it.
    pub(super) fn end_step(&mut self, at: usize) -> Result<(), String> {
        self.devices[at].flush();
        if self.sweeps.as_mut().is_some_and(|random| random.chance(15)) {
            self.devices.iter_mut().for_each(Device::allow_pruning);
            self.devices[at].sweep()?;
        }
        Ok(())
    }

    /// Lets a device meet another one, or receive some of its gossip.
    pub(super) fn exchange(&mut self, at: usize) {
        let from = self.random.below(self.devices.len());
        let Ok([device, other]) = self.devices.get_disjoint_mut([at, from]) else {
            return;
        };
        if self.random.chance(60) {
            return device.meet(other);
        }
        for message in other.driver.gossip.iter().filter(|_| self.random.chance(80)) {
            let (peer, message) = (None, decoded(message));
            device.driver.feed(Input::Gossiped { peer, message });
        }
    }

    /// Lets the devices meet until all have the same events. A meeting can cause a pruning event.
    pub(super) fn settle(&mut self) {
        let (first, others) = self.devices.split_first_mut().expect("there are devices");
        for round in 0..6 {
            others.iter_mut().for_each(|other| first.meet(other));
            let vector = first.driver.replica.vector();
            if round > 0 && others.iter().all(|other| other.driver.replica.vector() == vector) {
                return;
            }
        }
        panic!("the devices keep writing events");
    }

    fn visible(&self, at: usize) -> impl Iterator<Item = &(usize, Call)> {
        let vector = self.devices[at].driver.replica.vector();
        self.calls.iter().filter(|(_, call)| vector.covers(&call.rank.1))
    }

    fn oracle(&self, at: usize, id: &str) -> Oracle<'_> {
        Oracle::new(
            self.visible(at)
                .map(|(_, call)| call)
                .filter(|call| call.id == id)
                .collect(),
            self.sweeps.is_some(),
        )
    }

    fn check(&mut self, at: usize) -> Result<usize, String> {
        let mut rows = Vec::new();
        for id in IDS {
            let row = self.devices[at].read(id)?;
            self.oracle(at, id)
                .check(row.as_ref())
                .map_err(|violation| format!("row {id}: {violation}"))?;
            rows.extend(row.map(|row| (id, row)));
        }
        if self.random.chance(30) {
            queries::check(&self.devices[at], &rows, &mut self.random)?;
        }
        Ok(rows.len())
    }

    fn read(&mut self, at: usize, id: &'static str) -> Result<(), String> {
        let read = self.present(at, id)?;
        self.reads.extend(read.map(|read| ((at, id), read)));
        Ok(())
    }

    fn present(&self, at: usize, id: &str) -> Result<Option<(RowVersion, Calls)>, String> {
        let calls = self.visible(at).map(|(_, call)| call.number).collect();
        Ok(self.devices[at].read(id)?.map(|row| (row.version, calls)))
    }

    fn wait_for_merge_events(&mut self, at: usize) {
        let driver = &mut self.devices[at].driver;
        let before = driver.batches.len();
        driver.advance_time(Duration::from_secs(11));
        let batches = driver.batches[before..].to_vec();
        for batch in batches {
            let Some((dot, _)) = batch.records.last() else { continue };
            let mut dropped: Calls = batch
                .removed
                .iter()
                .filter_map(|entry| self.writers.get(&entry.dot))
                .copied()
                .collect();
            let Some(id) = dropped.first().map(|number| self.calls[*number].1.id) else {
                continue;
            };
            // Of inserts, only a copy of one that stays may be dropped.
            let live: Vec<_> = self.devices[at]
                .driver
                .replica
                .live_dots()
                .filter_map(|dot| self.writers.get(&dot))
                .collect();
            let initial = |number: usize| match &self.calls[number].1 {
                Call {
                    kind: Kind::Insert(fields),
                    id,
                    ..
                } => Some((*id, fields)),
                _ => None,
            };
            dropped.retain(|number| {
                initial(*number).is_none() || live.iter().any(|other| initial(**other) == initial(*number))
            });
            self.record(at, id, Kind::Drop(dropped), (Default::default(), *dot), Calls::new());
        }
    }

    /// Returns a random call.
    pub(super) fn draw(&mut self, exists: bool, deletes: usize) -> Kind {
        let field = self.random.pick(&FIELDS);
        match self.random.below(100) {
            roll if roll < 4 || !exists && roll < 90 => {
                let fields: Vec<_> = FIELDS.into_iter().filter(|_| self.random.chance(60)).collect();
                Kind::Insert(object(fields.into_iter().map(|field| (field, self.value(field)))))
            }
            _ if self.random.chance(deletes) => Kind::Delete,
            ..45 => Kind::Set(field, self.random.chance(80).then(|| self.value(field))),
            45..65 => Kind::SetItem(
                SET,
                self.random.pick(&ITEMS),
                self.random.chance(50).then_some(true.into()),
            ),
            65..85 => Kind::SetItem(
                OBJECT,
                self.random.pick(&ITEMS),
                self.random.chance(50).then(|| self.value(COUNTER)),
            ),
            _ => Kind::Increment(self.random.pick(&[-3, 1, 2, 9])),
        }
    }

    fn value(&mut self, field: &str) -> Cbor {
        self.values += 1;
        let names: Vec<_> = ITEMS.into_iter().filter(|_| self.random.chance(50)).collect();
        match (field, self.random.below(4)) {
            (COUNTER, small) => (small as u64 * 30).into(),
            (SET, _) => set_of(names.into_iter().map(Cbor::from)),
            (OBJECT, _) => object(names.into_iter().map(|name| (name, self.value(COUNTER)))),
            (_, 0) => "same".into(),
            // Longer than an initial value in a head, and long enough to be evicted.
            (_, 1) => format!("{:300}", self.values).into(),
            _ => format!("v{}", self.values).into(),
        }
    }

    fn call(&mut self, at: usize, id: &'static str, deletes: usize) -> Result<(), String> {
        let exists = self.oracle(at, id).exists();
        let kind = self.draw(exists, deletes);
        let stale = self.reads.get(&(at, id)).filter(|_| self.random.chance(30)).cloned();
        let (version, mut seen) = stale.or(self.present(at, id)?).unwrap_or_default();
        let before = self.devices[at].driver.batches.len();
        let loads_values = self.random.chance(90) || !matches!(kind, Kind::Set(_, Some(_)));
        let mut operation = operation(id, &kind, version);
        if let Operation::Row(_, RowAction::Insert(new)) = &mut operation {
            new.if_missing = exists || self.is_next_seed();
        }
        let result = self.devices[at].execute(operation, loads_values);
        match (result, &kind) {
            (Ok(_), Kind::Insert(_) | Kind::Delete) => {}
            (Ok(_), _) if exists => {}
            (Err(CommandError::NoSuchRow { .. }), _) if !exists => return Ok(()),
            (result, _) => return Err(format!("{kind:?} gives {result:?}")),
        }
        let Some(batch) = self.devices[at].driver.batches.get(before).cloned() else {
            return self.check_unchanged(at, id, &kind);
        };
        match kind {
            Kind::Insert(_) if exists => {}
            Kind::Insert(fields) => self.record_insert(at, id, &fields, &batch),
            kind => {
                seen.extend(
                    self.visible(at)
                        .filter(|(by, _)| *by == at)
                        .map(|(_, call)| call.number),
                );
                // A merge event drops the call with its value, not with a start, basis, pin or
                // marker.
                let is_beside = |key: &str| matches!(kind, Kind::Set(..)) && is_part_of_a_field(key);
                let entries = batch.entries.iter();
                let entries = entries
                    .filter(|entry| !entry.key.ends_with("\0d") && !is_beside(&entry.key) && !is_successor(&entry.key));
                let entry = entries.min_by_key(|entry| entry.value.loaded().is_some_and(|value| **value == UNDEFINED));
                let rank = entry.map(|entry| (entry.hlc, entry.dot));
                let dot = Dot::new(batch.vector[0].0, batch.vector[0].1);
                self.record(at, id, kind, rank.unwrap_or((Default::default(), dot)), seen);
                self.calls.last_mut().expect("it is recorded").1.has_values = loads_values;
            }
        }
        Ok(())
    }

    /// Checks a call that has made no event: the row must show its value already, unless the call
    /// has not seen the entries that it would remove.
    fn check_unchanged(&self, at: usize, id: &str, kind: &Kind) -> Result<(), String> {
        let shown = |field| {
            self.devices[at]
                .read(id)
                .map(|row| row.map(|row| values_of(&row, field)).unwrap_or_default())
        };
        let is_right = match kind {
            Kind::Insert(_) => self.oracle(at, id).exists(),
            Kind::Set(field, value) => shown(field)? == Vec::from_iter(value.clone()),
            Kind::SetItem(field, name, Some(value)) => {
                shown(field)?.first().and_then(|whole| item_of(whole, name)) == Some(value.clone())
            }
            Kind::SetItem(.., None) | Kind::Delete => true,
            Kind::Increment(_) | Kind::Drop(_) => false,
        };
        is_right.then_some(()).ok_or_else(|| format!("{kind:?} has no effect"))
    }

    /// Returns whether the next call is a seed, if it inserts a row.
    fn is_next_seed(&self) -> bool {
        self.calls.len().is_multiple_of(2)
    }

    /// Records an insert. Unless it is a seed, its long values count as updates.
    fn record_insert(&mut self, at: usize, id: &'static str, fields: &Cbor, batch: &Batch) {
        let row = rows::key(id);
        let head = batch.entries.iter().find(|entry| entry.key == *row.head());
        let head = head.expect("the insert has written a head");
        // The values under the key of a field, the latest first. The others are converted
        // leftovers.
        let wholes_of = |field| {
            let is_whole = |entry: &&Entry| row.field_of(&entry.key) == Some(field) && !is_part_of_a_field(&entry.key);
            let mut wholes = Vec::from_iter(batch.entries.iter().filter(is_whole));
            wholes.retain(|entry| entry.value.loaded().is_some_and(|value| **value != UNDEFINED));
            wholes.sort_by_key(|entry| Reverse(entry.hlc));
            wholes
        };
        let values = FIELDS
            .into_iter()
            .filter_map(|field| Some((field, item_of(fields, field)?)));
        let (own_keys, short): (Vec<_>, Vec<_>) = values.partition(|(field, _)| !wholes_of(*field).is_empty());
        // An insert replaces the removals that a delete has left, and its own device's values.
        let is_replaced = |(by, call): &&(usize, Call)| match &call.kind {
            Kind::Set(_, None) | Kind::SetItem(.., None) => true,
            Kind::Set(field, _) | Kind::SetItem(field, ..) => {
                *by == at && !self.is_next_seed() && item_of(fields, field).is_some()
            }
            _ => false,
        };
        let earlier = self.visible(at).filter(|(_, call)| call.id == id);
        let replaced = earlier.filter(is_replaced).map(|(_, call)| call.number).collect();
        self.record(at, id, Kind::Insert(object(short)), (head.hlc, head.dot), replaced);
        for (field, given) in own_keys {
            let removed = batch
                .removed
                .iter()
                .filter(|entry| row.field_of(&entry.key) == Some(field));
            let mut seen = Calls::from_iter(removed.filter_map(|entry| self.writers.get(&entry.dot).copied()));
            let own = self
                .visible(at)
                .filter(|(by, call)| *by == at && call.id == id && call.rank.1 != head.dot);
            let own = own.filter(|(_, call)| !batch.entries.iter().any(|entry| entry.dot == call.rank.1));
            seen.extend(own.map(|(_, call)| call.number));
            let increments = self
                .visible(at)
                .filter(|(_, call)| matches!(call.kind, Kind::Increment(_)));
            seen.extend(increments.map(|(_, call)| call.number));
            for (rank, entry) in wholes_of(field).into_iter().enumerate() {
                let value = match entry.value.loaded().filter(|_| rank > 0) {
                    Some(leftover) => rows::decode(leftover),
                    None => given.clone(),
                };
                self.record(
                    at,
                    id,
                    Kind::Set(field, Some(value)),
                    (entry.hlc, entry.dot),
                    seen.clone(),
                );
            }
        }
    }

    fn record(&mut self, at: usize, id: &'static str, kind: Kind, rank: (Hlc, Dot), seen: Calls) {
        let number = self.calls.len();
        let is_seed = matches!(kind, Kind::Insert(_)) && self.is_next_seed();
        let past = self.visible(at).map(|(_, call)| call.number).collect();
        self.writers.insert(rank.1, number);
        self.calls.push((
            at,
            Call {
                number,
                id,
                kind,
                rank,
                is_seed,
                has_values: true,
                past,
                seen,
            },
        ));
    }
}

/// Returns the operation for a call by somebody who has seen this version of the row.
pub(super) fn operation(id: &str, kind: &Kind, version: RowVersion) -> Operation {
    let or_undefined = |value: &Option<Cbor>| value.as_ref().map_or(Value::from(UNDEFINED), encode);
    let list = |name: &str| encode(&Cbor::Array([name.into()].into()));
    let (field, operation) = match kind {
        Kind::Insert(fields) => return rows::insert(id, fields),
        Kind::Delete | Kind::Drop(_) => return Operation::Row(rows::key(id), RowAction::Delete(Some(version))),
        Kind::Set(field, value) => (*field, FieldOperation::Set(or_undefined(value))),
        Kind::SetItem(SET, name, Some(_)) => (SET, FieldOperation::Add(list(name))),
        Kind::SetItem(SET, name, None) => (SET, FieldOperation::Remove(list(name))),
        Kind::SetItem(field, name, value) => {
            let map_of_one = [&[0xa1], &encode(&(*name).into())[..], &or_undefined(value)].concat();
            (*field, FieldOperation::Assign(map_of_one.into()))
        }
        Kind::Increment(amount) => (COUNTER, FieldOperation::Increment(*amount)),
    };
    let change = FieldChange {
        seen: Seen::Version(version),
        ..rows::change(field, operation)
    };
    Operation::Row(rows::key(id), RowAction::Update([change].into()))
}

pub(super) fn is_successor(key: &str) -> bool {
    key.split('\0').nth(4).is_some_and(|part| part.starts_with('s'))
}

/// Returns whether a key lies below a field, and holds no whole value of it.
fn is_part_of_a_field(key: &str) -> bool {
    key.split('\0').nth(4).is_some_and(|part| !part.is_empty())
}
