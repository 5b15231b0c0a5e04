//! A replica whose values are evicted, beside a disk that has them all.

use std::collections::BTreeMap;

use gossipstore_core::{
    id::Dot,
    replica::{CommandError, Config, Input, Operation, Outcome, Value, ValueRef, VersionVector, WriteBatch},
    rows::{Loaded, Page, Query, Row, Sweep},
};

use super::{oracle::FIELDS, world::IDS};
use crate::support::{Driver, connect, deliver, disconnect, rows};

pub(super) struct Device {
    pub(super) driver: Driver,
    disk: BTreeMap<Dot, Value>,
    /// How many of the driver's batches are on the disk.
    stored_batches: usize,
    pub(super) may_prune: bool,
}

impl Device {
    pub(super) fn new(config: Config) -> Self {
        Self {
            driver: Driver::with(config),
            disk: BTreeMap::new(),
            stored_batches: 0,
            may_prune: false,
        }
    }

    pub(super) fn allow_pruning(&mut self) {
        self.may_prune = true;
        self.driver.feed(Input::AllowPruning);
    }

    /// Stores the new values, so that the replica can evict them.
    pub(super) fn flush(&mut self) {
        let entries = self.driver.batches[self.stored_batches..]
            .iter()
            .flat_map(|batch| &batch.entries);
        let values: Vec<_> = entries
            .filter_map(|entry| Some((entry.dot, entry.value.loaded()?.clone())))
            .collect();
        let dots = values.iter().map(|(dot, _)| *dot).collect();
        self.disk.extend(values);
        self.stored_batches = self.driver.batches.len();
        self.driver.feed(Input::ValuesPersisted { dots });
    }

    /// Opens the replica again, which gives it a new author id and drops its indexes.
    pub(super) fn restart(&mut self, seed: [u8; 32]) {
        let config = Config {
            seed,
            ..self.driver.config.clone()
        };
        self.driver = Driver::open(config, self.driver.now, self.driver.batches.clone()).expect("a valid disk");
    }

    /// Links two devices until their sessions have ended.
    pub(super) fn meet(&mut self, other: &mut Self) {
        connect(&mut self.driver, &mut other.driver);
        while !self.driver.sent.is_empty() || !other.driver.sent.is_empty() {
            deliver(&mut self.driver, &mut other.driver);
            deliver(&mut other.driver, &mut self.driver);
            self.answer_loads();
            other.answer_loads();
        }
        disconnect(&mut self.driver, &mut other.driver);
    }

    fn answer_loads(&mut self) {
        while let Some((peer, evicted)) = self.driver.loads.pop() {
            let values = evicted
                .iter()
                .map(|one| (one.dot, self.disk.get(&one.dot).cloned()))
                .collect();
            self.driver.feed(Input::Loaded {
                peer: Some(peer),
                values,
            });
        }
    }

    /// Executes an operation. Without `loads_values`, evicted values count as lost for it.
    pub(super) fn execute(&mut self, operation: Operation, loads_values: bool) -> Result<Outcome, CommandError> {
        let mut batch = WriteBatch {
            is_undoable: true,
            may_prune: self.may_prune,
            ..WriteBatch::atomic([operation])
        };
        let evicted = batch.evicted_values(self.driver.replica.store()).into_iter();
        let loaded = evicted.filter(|_| loads_values);
        batch.values = loaded
            .map(|evicted| (evicted.dot, self.disk[&evicted.dot].clone()))
            .collect();
        rows::execute(&mut self.driver, batch)
    }

    /// Prunes all rows, which must not change how any of them reads.
    pub(super) fn sweep(&mut self) -> Result<(), String> {
        let before = IDS.map(|id| self.read(id));
        let mut sweep = Sweep::new(VersionVector::new());
        while let Some(rows) = sweep.next_rows(self.driver.replica.store()) {
            for row in rows {
                self.execute(Operation::Prune(row), true)
                    .map_err(|error| error.to_string())?;
                self.flush();
            }
        }
        let after = IDS.map(|id| self.read(id));
        // Markers of version 2 get other keys, and so other dots.
        let shown = |rows: &[Result<Option<Row>, String>; 3]| {
            rows.clone().map(|row| {
                row.map(|row| row.map(|row| (row.updated_at, FIELDS.map(|field| rows::values_of(&row, field)))))
            })
        };
        (shown(&before) == shown(&after))
            .then_some(())
            .ok_or_else(|| format!("a sweep turns {:?} into {:?}", shown(&before), shown(&after)))
    }

    pub(super) fn load(&self, dot: &Dot) -> Value {
        self.disk[dot].clone()
    }

    pub(super) fn read(&self, id: &str) -> Result<Option<Row>, String> {
        let mut load = |evicted: &ValueRef| Loaded::Found(self.load(&evicted.dot));
        let read = Row::read(self.driver.replica.store(), &rows::key(id), &mut load);
        read.expect("nothing is pending").map_err(|problem| problem.to_string())
    }

    /// Answers a query. Each evicted value is pending at first, as it is with a real disk.
    pub(super) fn query(&self, query: &Query) -> Page {
        let mut loaded = BTreeMap::new();
        for _ in 0..10 {
            let mut pending = Vec::new();
            let mut load = |evicted: &ValueRef| {
                pending.push(evicted.dot);
                loaded.get(&evicted.dot).cloned().map_or(Loaded::Pending, Loaded::Found)
            };
            if let Some(page) = self.driver.replica.query(query, &mut load, self.driver.now) {
                return page;
            }
            loaded.extend(pending.into_iter().map(|dot| (dot, self.disk[&dot].clone())));
        }
        panic!("the query makes no progress");
    }
}
