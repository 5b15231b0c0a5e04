//! The part of a replica that survives a crash. It uses the real storage format, on a simulated
//! disk that executes transactions in order and atomically, and loses those that were not flushed.

use alloc::{format, string::ToString, vec::Vec};
use core::mem;

use super::{oracle::Failure, profile::store};
use crate::{
    causality::{Value, ValueRef},
    disk::{self, CHECKSUM_BYTES, DiskReader, Maintenance, Transaction},
    id::Dot,
    ordered::OrderedMap,
    replica::{BatchId, Config, Opened, Opener, Replica},
    store::{Batch, Store},
    time::Timestamp,
};

/// The first byte of the record keys of commits, and of large values.
const COMMIT: u8 = 1;
const BODY: u8 = 4;

/// A disk with its [`disk::StoragePlanner`].
#[derive(Clone, Debug)]
pub(super) struct Disk {
    planner: disk::StoragePlanner,
    sizes: disk::Sizes,
    flushed: Vec<Transaction>,
    /// The records on the disk.
    records: OrderedMap<Vec<u8>, Vec<u8>>,
    pending_loads: Vec<ValueRef>,
    /// The transaction that the storage is executing, and the last batch in it, if there is one.
    in_flight: Option<(Option<BatchId>, Transaction)>,
}

impl Disk {
    pub(super) fn new(sizes: disk::Sizes) -> Self {
        Self {
            planner: disk::StoragePlanner::new(store(), sizes),
            sizes,
            flushed: Vec::new(),
            records: OrderedMap::new(),
            pending_loads: Vec::new(),
            in_flight: None,
        }
    }

    pub(super) fn enqueue(&mut self, id: BatchId, batch: Batch) {
        self.planner.push(id, batch);
    }

    /// Returns whether something waits to be flushed.
    pub(super) fn has_pending(&self) -> bool {
        self.in_flight.is_some() || self.planner.has_pending() || !self.pending_loads.is_empty()
    }

    /// See [`disk::StoragePlanner::waits_for_step`].
    pub(super) fn waits_for_step(&self, store: &Store) -> bool {
        self.planner.waits_for_step(store)
    }

    /// Returns whether a transaction is on its way to the disk.
    pub(super) fn is_writing(&self) -> bool {
        self.in_flight.is_some()
    }

    /// Advances the storage by one step: completes the transaction under way, or reads the values
    /// that the planner needs and begins the next transaction.
    ///
    /// On completion, returns the last batch that became durable and the entries whose values did.
    pub(super) fn flush(&mut self, store: &Store, idle: bool) -> (Option<BatchId>, Vec<Dot>) {
        if let Some((last, transaction)) = self.in_flight.take() {
            self.push(transaction);
            return (last, self.planner.on_committed());
        }
        if !self.pending_loads.is_empty() {
            let loads = mem::take(&mut self.pending_loads);
            let read = loads.into_iter().map(|evicted| {
                let value = self.read(&evicted);
                (evicted, value)
            });
            let read: Vec<_> = read.collect();
            self.planner.supply(read);
        }
        let maintenance = if idle { Maintenance::Full } else { Maintenance::None };
        self.in_flight = self.planner.next_transaction(store, maintenance);
        self.pending_loads = self.planner.take_loads();
        (None, Vec::new())
    }

    fn push(&mut self, transaction: Transaction) {
        transaction.clone().apply(&mut self.records);
        self.flushed.push(transaction);
    }

    /// Checks the promise of [`disk::Sizes::journal_bytes_max`].
    pub(super) fn check_journal(&self) -> Result<(), Failure> {
        let bytes_of = |kind: u8| {
            let records = self.records.range(Vec::from([kind])..Vec::from([kind + 1]));
            records.map(|(_, record)| record.len() - CHECKSUM_BYTES).sum::<usize>()
        };
        let limit = self.sizes.journal_limit(bytes_of(disk::PAGE_KIND));
        match bytes_of(COMMIT) {
            bytes if bytes > 2 * limit => Err(format!("the journal has {bytes} bytes, and a limit of {limit}").into()),
            _ => Ok(()),
        }
    }

    /// Reads a value that is not in memory.
    pub(super) fn read(&self, evicted: &ValueRef) -> Option<Value> {
        let found = self.records.range(..=evicted.record_key()).next_back();
        let (record_key, record) = found?;
        evicted.read((record_key, record)).ok()?
    }

    /// Simulates a crash of the process. With `is_committed`, the transaction under way reaches the
    /// disk although its completion was never reported. All later writes are lost.
    pub(super) fn crash(&mut self, is_committed: bool) {
        self.pending_loads.clear();
        if let Some((_, transaction)) = self.in_flight.take().filter(|_| is_committed) {
            self.push(transaction);
        }
    }

    /// Returns how many transactions are on the disk.
    pub(super) fn len(&self) -> usize {
        self.flushed.len()
    }

    /// Fences the disk: another process takes it over from `store`, which is still running. With
    /// `is_committed`, the transaction under way completes before the takeover. Later writes of the
    /// former process must fail.
    ///
    /// Returns whether the former process had something to write. Returns an error if one of its
    /// writes succeeds.
    pub(super) fn fence(&mut self, store: &Store, is_committed: bool) -> Result<bool, Failure> {
        let mut former = self.clone();
        self.crash(is_committed);
        if is_committed {
            former.crash(false);
        }
        // The new process reads all records before it fences the old one.
        let mut reader = DiskReader::new(super::profile::store(), disk::Sizes::default());
        let unreadable = |error| Failure::from(format!("a disk cannot be read: {error}"));
        for (key, record) in &self.records {
            reader.push(key, record).map_err(unreadable)?;
        }
        if !reader.fencing_transaction().apply(&mut self.records) {
            return Err("an idle disk cannot be fenced".to_string().into());
        }
        self.flushed.push(reader.fencing_transaction());
        // The former process ends at its first refused write, so one attempt is enough.
        let in_flight = former.in_flight.take();
        while !former.planner.prepare() {}
        let next = in_flight.or_else(|| former.planner.next_transaction(store, Maintenance::Full));
        let is_writing = next.is_some();
        if next.is_some_and(|(_, transaction)| transaction.apply(&mut self.records)) {
            return Err("a fenced process has written to the disk".to_string().into());
        }
        Ok(is_writing)
    }

    /// Returns the disk as it was after its first `transactions`.
    pub(super) fn image(&self, transactions: usize) -> Self {
        let mut image = Self {
            planner: self.planner.clone(),
            sizes: self.sizes,
            flushed: Vec::new(),
            records: OrderedMap::new(),
            pending_loads: Vec::new(),
            in_flight: None,
        };
        for transaction in &self.flushed[..transactions] {
            image.push(transaction.clone());
        }
        image
    }

    /// Opens the replica from the disk, as after a restart.
    pub(super) fn open(&mut self, config: Config, now: Timestamp, sizes: disk::Sizes) -> Result<Replica, Failure> {
        self.pending_loads.clear();
        let unreadable = |error| Failure::from(format!("a disk cannot be read: {error}"));
        let opener = Opener::new(config.clone(), now, DiskReader::new(store(), sizes));
        // Large values are read on demand.
        let is_small = |(key, _): &(&Vec<u8>, &Vec<u8>)| key.first().is_none_or(|kind| *kind < BODY);
        let records = self.records.iter().filter(is_small);
        let Some(Opened { replica, planner, .. }) = opener.open_all(records).map_err(unreadable)? else {
            *self = Self::new(sizes);
            return Ok(Replica::new(config, now));
        };
        self.planner = planner;
        Ok(replica)
    }
}
