//! The steps in which a person reads or changes data. Each records its intent in the history.

use std::{collections::BTreeSet, time::Duration};

use futures::FutureExt as _;
use gossipstore_core::{
    causality::VersionVector,
    files::Reference,
    id::Dot,
    replica::{Operation, Replica, Value, WriteBatch},
};
use gossipstore_net::{FileWriter, Files, RestoreOptions, StoreError};

use crate::{
    cell::{Cell, encode, encode_file},
    history::{Call, Effect, NEVER, ValueId, Written},
    network::{DAY, MINUTE, SECOND},
    oracle::Promise,
    world::{OWNER, World},
};

/// The number of plain keys that the oracle checks.
const KEYS: usize = 3;

pub struct UndoStep {
    record: Value,
    call: usize,
    /// The events of the device after the call.
    vector: VersionVector,
    /// The files that the call has removed and the device had, and until when it must keep them.
    files: Vec<i64>,
    pub keeps_files_until: u64,
}

#[derive(Clone)]
pub struct Backup {
    snapshot: Vec<u8>,
    vector: VersionVector,
    files: BTreeSet<i64>,
}

impl World {
    pub fn create_counts(&mut self) {
        self.set(OWNER, Cell::Likes, 0, None);
        self.set(OWNER, Cell::Likes, 1, None);
        self.increment(OWNER, Cell::Counter, 1);
        self.people[OWNER].undo_steps.clear();
    }

    pub fn set_key(&mut self, device: usize) {
        let cell = Cell::Key(self.random.below(KEYS));
        let ttl = self
            .random
            .pick(&[None, None, Some(MINUTE), Some(20 * MINUTE), Some(30 * DAY)]);
        let number = self.new_number();
        if self.random.chance(30) {
            self.add_file(device, number);
        }
        self.set(device, cell, number, ttl)
    }

    /// Writes so many bytes that packs are merged. Nobody reads them.
    pub fn write_much(&mut self, device: usize) {
        if self.must_write(device) {
            let filler = Vec::from_iter((0..5_000).map(|_| self.random.next_u64() as u8));
            let store = self.store(device);
            let operation = store.read(|replica| Cell::Key(KEYS).set(filler.into(), replica));
            self.call(
                device,
                async move { store.write(WriteBatch::atomic([operation])).await },
            )
            .unwrap();
        }
    }

    pub fn add_photo(&mut self, device: usize) {
        let number = self.new_number();
        self.add_file(device, number);
        self.set(device, Cell::Photo(number), number, None)
    }

    pub fn delete(&mut self, device: usize) {
        let is_deletable = |cell: &Cell| matches!(cell, Cell::Key(_) | Cell::Photo(_)) && self.shows(device, *cell);
        let cells = Vec::from_iter(self.history.cells().into_iter().filter(is_deletable));
        if cells.is_empty() {
            return;
        }
        let cell = self.random.pick(&cells);
        let effect = Effect {
            removes: self.read_values(device, cell),
            ..Effect::none(cell)
        };
        self.write(device, self.store(device).read(|replica| cell.delete(replica)), effect);
    }

    pub fn count(&mut self, device: usize) {
        let cell = self.random.pick(&[Cell::Counter, Cell::Likes, Cell::Likes]);
        let amount = 1 + self.random.below(99) as i64;
        if self.shows(device, cell) {
            self.increment(device, cell, amount);
        }
    }

    pub fn set_likes(&mut self, device: usize) {
        if self.shows(device, Cell::Likes) {
            self.set(device, Cell::Likes, self.new_number(), None);
        }
    }

    pub fn vote(&mut self, device: usize) {
        if !self.shows(device, Cell::Poll) {
            let ttl = self.random.pick(&[90 * SECOND, 10 * MINUTE, 30 * DAY]);
            self.set(device, Cell::Poll, 0, Some(ttl));
        }
        let votes = self
            .history
            .calls
            .iter()
            .filter(|call| call.effect.cell == Cell::Poll && call.effect.amount != 0);
        self.increment(device, Cell::Poll, 1 << votes.count())
    }

    /// "Undo removes only what this device wrote, and puts back all that this had replaced."
    pub fn undo(&mut self, device: usize) {
        let Some(step) = self.people[device].undo_steps.pop() else {
            return;
        };
        let Effect {
            cell,
            adds,
            removes,
            amount,
            ..
        } = self.history.calls[step.call].effect.clone();
        let vector = self.vector(device);
        let live = self.history.live(cell, &vector);
        let is_written = |(id, value): &&(ValueId, Written)| {
            self.is_own(device, id.0) && adds.iter().any(|own| own.number == value.number)
        };
        let effect = Effect {
            removes: live.iter().filter(is_written).map(|(id, _)| *id).collect(),
            adds: removes
                .iter()
                .map(|(call, at)| self.history.calls[*call].effect.adds[*at].clone())
                .collect(),
            amount: -amount,
            ..Effect::none(cell)
        };
        let before = self.history.live(cell, &step.vector);
        let is_replaced = !before.is_empty()
            && before
                .iter()
                .all(|(_, old)| live.iter().all(|(_, new)| new.number != old.number));
        let is_untouched = self.history.known(cell, &vector).count() == self.history.known(cell, &step.vector).count()
            && adds.iter().all(|value| value.expires == NEVER);
        match self.write(device, Operation::Undo(vec![step.record]), effect) {
            Some(true) if is_replaced && (amount != 0 || !adds.is_empty()) => {
                self.report(Promise::Undo, format!("{cell:?} was set since, and has changed"))
            }
            Some(false) if is_untouched => self.report(Promise::Undo, format!("{cell:?} has not changed")),
            _ => {}
        }
    }

    /// Checks that a device has kept the files that an undo would bring back.
    pub fn check_undo_files(&self, device: usize) {
        for step in self.people[device]
            .undo_steps
            .iter()
            .filter(|step| self.network.now < step.keeps_files_until)
        {
            // A file that has got another reference may be evicted.
            let cell = self.history.calls[step.call].effect.cell;
            let is_untouched = self.history.known(cell, &self.vector(device)).count()
                == self.history.known(cell, &step.vector).count();
            let lost = step
                .files
                .iter()
                .find(|file| !self.store(device).files().has_all(&self.files[file]));
            if let Some(file) = lost.filter(|_| is_untouched) {
                self.report(Promise::UndoKeepsFiles, format!("{device} has deleted the file {file}"));
            }
        }
    }

    pub fn read_files(&mut self, device: usize) {
        self.fetch_files(device);
    }

    pub fn export(&mut self, device: usize) {
        if self.shows(device, Cell::Counter) {
            let vector = self.vector(device);
            let snapshot = self.call(device, self.store(device).export()).unwrap();
            let files = self.fetch_files(device);
            self.backups.push(Backup {
                snapshot,
                vector,
                files,
            });
        }
    }

    pub fn restore(&mut self, device: usize) {
        if self.backups.is_empty() || !self.must_write(device) {
            return;
        }
        let backup = self.backups[self.random.below(self.backups.len())].clone();
        let store = self.store(device);
        for number in backup.files {
            let writer = FileWriter::of(store.files(), &self.files[&number]);
            self.call(device, write_file(writer, number)).unwrap();
        }
        let before = store.read(Replica::last_event);
        // The person knows the calls of the backup, whether they have reached the device or not.
        let mut known = self.vector(device);
        known.merge(&backup.vector);
        let now = self.time(device);
        let restored = self
            .call(device, store.restore(backup.snapshot, RestoreOptions::default()))
            .unwrap();
        self.note(format!("{restored:?}"));
        self.has_restored = true;
        let Some(dot) = store.read(Replica::last_event).filter(|dot| Some(*dot) != before) else {
            return;
        };
        let vector = self.vector(device);
        self.has_concurrent_restores |= self.restores.iter().any(|(_, other)| !vector.covers(other));
        self.restores.push((known.get(&dot.author), dot));
        for cell in self.history.cells() {
            let effect = self.history.restore(cell, &known, &backup.vector, &now);
            self.record(device, dot, true, effect);
        }
    }

    /// Returns the files of a device that it can read.
    pub fn fetch_files(&mut self, device: usize) -> BTreeSet<i64> {
        let shown = self.shown_files(&self.store(device), &self.time(device));
        let wanted = shown
            .into_values()
            .map(|number| (number, self.files[&number]))
            .collect();
        self.call(device, readable(self.store(device).files(), wanted))
    }

    fn add_file(&mut self, device: usize, number: i64) {
        let writer = FileWriter::new(self.store(device).files()).unwrap();
        match self.call(device, write_file(writer, number)) {
            Ok(file) => drop(self.files.insert(number, file)),
            Err(error) if self.must_write(device) => self.report(Promise::Progress, error.to_string()),
            Err(_) => {}
        }
    }

    fn set(&mut self, device: usize, cell: Cell, number: i64, ttl: Option<u64>) {
        let value = self
            .files
            .get(&number)
            .map_or_else(|| encode(number), |file| encode_file(file, number));
        let mut operation = self.store(device).read(|replica| cell.set(value, replica));
        let mut expires = NEVER;
        if let Some(ttl) = ttl {
            operation = Operation::Expiring(Duration::from_millis(ttl), operation.into());
            expires = self.time(device).start() + ttl..=self.time(device).end() + ttl;
        }
        let vector = self.vector(device);
        let effect = Effect {
            adds: vec![Written::new(number - self.history.sum(cell, &vector), expires)],
            removes: self.read_values(device, cell),
            ..Effect::none(cell)
        };
        self.write(device, operation, effect);
    }

    fn increment(&mut self, device: usize, cell: Cell, amount: i64) {
        let mut live = self.history.live(cell, &self.vector(device));
        live.retain(|(_, value)| value.expires.end() > self.time(device).start());
        let bases = live.iter().map(|(id, _)| id.0).collect();
        self.write(
            device,
            cell.increment(amount),
            Effect {
                amount,
                bases,
                ..Effect::none(cell)
            },
        );
    }

    /// Returns whether the call has changed anything, or `None` if it was rightly refused.
    fn write(&mut self, device: usize, operation: Operation, effect: Effect) -> Option<bool> {
        let store = self.store(device);
        let is_undoable = effect.cell != Cell::Poll && !matches!(operation, Operation::Undo(_));
        let mut files = Vec::from_iter(store.read(|replica| effect.cell.read(replica)));
        files.retain(|number| self.files.get(number).is_some_and(|file| store.files().has_all(file)));
        let before = store.read(Replica::last_event);
        let (executed, durable) = store.submit(
            WriteBatch {
                is_undoable,
                ..WriteBatch::atomic([operation])
            },
            None,
        );
        let dot = store.read(Replica::last_event).filter(|dot| Some(*dot) != before);
        let vector = self.vector(device);
        let must_write = self.must_write(device);
        let result = self.call(device, durable);
        if let (Err(error), true) = (&result, must_write) {
            self.report(Promise::Progress, format!("a write on {device} fails: {error}"));
        }
        let Some(dot) = dot else {
            return result.ok().map(|()| false);
        };
        if let Some(record) = executed
            .now_or_never()
            .flatten()
            .and_then(|executed| executed.outcome.undo_record)
        {
            let call = self.history.calls.len();
            let keeps_files_until = self.network.now + 9 * MINUTE;
            self.people[device].undo_steps.push(UndoStep {
                record,
                call,
                vector,
                files,
                keeps_files_until,
            });
        }
        self.record(device, dot, result.is_ok(), effect);
        Some(true)
    }

    fn record(&mut self, device: usize, dot: Dot, is_acknowledged: bool, effect: Effect) {
        let Effect {
            cell,
            adds,
            removes,
            amount,
            ..
        } = &effect;
        let numbers = Vec::from_iter(adds.iter().map(|value| value.number));
        self.note(format!(
            "call {}: {cell:?} adds {numbers:?} and {amount}, removes {removes:?}",
            self.history.calls.len()
        ));
        self.history.calls.push(Call {
            time: *self.time(device).start()..=self.time(device).end() + self.clock_lead,
            device,
            dot,
            is_acknowledged,
            effect,
        });
    }

    fn must_write(&self, device: usize) -> bool {
        self.store(device).status().access.is_writer() && !self.network.devices[device].disk.has_quota()
    }

    fn shows(&self, device: usize, cell: Cell) -> bool {
        !self.store(device).read(|replica| cell.read(replica)).is_empty()
    }

    /// Returns the values of the history that a read on a device returns.
    fn read_values(&self, device: usize, cell: Cell) -> Vec<ValueId> {
        let vector = self.vector(device);
        let shown = self.store(device).read(|replica| cell.read(replica));
        let sum = self.history.sum(cell, &vector);
        let live = self.history.live(cell, &vector).into_iter();
        live.filter(|(_, value)| shown.contains(&(value.number + sum)))
            .map(|(id, _)| id)
            .collect()
    }

    /// Returns a number that no other value has, even after increments.
    fn new_number(&self) -> i64 {
        self.log.len() as i64 * 10_000
    }
}

/// Returns the numbers of the files that can be read.
pub async fn readable(files: Files, wanted: Vec<(i64, Reference)>) -> BTreeSet<i64> {
    let mut readable = BTreeSet::new();
    for (number, file) in wanted {
        if let Ok(bytes) = files.read(file, 0, false).await {
            assert_eq!(bytes, contents(number), "a read never returns wrong bytes");
            readable.insert(number);
        }
    }
    readable
}

pub async fn write_file(mut writer: FileWriter, number: i64) -> Result<Reference, StoreError> {
    writer.write(&contents(number)).await?;
    let file = writer.finish().await?;
    writer.keep();
    Ok(file)
}

fn contents(number: i64) -> Vec<u8> {
    number.to_le_bytes().repeat(250)
}
