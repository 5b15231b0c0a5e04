//! Measures the time and the bytes of each call to a storage, and reports its failures.

use std::{
    collections::HashMap,
    io::{self, Read},
    ops::Range,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use super::{
    Catalog, Found, Listing, Name, ObjectId, Objects, Queries, Room, Stored, Summary, Totals, Version, is_outdated,
};
use crate::{
    metrics::{Metrics, Operation},
    token_bucket::{Rate, TokenBucket},
};

/// How many failures are logged. During an outage each request fails, and the metrics count all.
const LOG_RATE: Rate = Rate {
    burst: 20,
    per_second: 1,
};

#[derive(Debug)]
pub(crate) struct Measured<S: ?Sized> {
    storage: Arc<S>,
    meter: Arc<Meter>,
}

#[derive(Debug)]
struct Meter {
    metrics: Arc<Metrics>,
    lines: Mutex<TokenBucket>,
}

/// An open object.
struct Download {
    bytes: Box<dyn Read + Send>,
    name: Name,
    meter: Arc<Meter>,
}

impl<S: ?Sized> Measured<S> {
    pub(crate) fn new(storage: Arc<S>, metrics: Arc<Metrics>) -> Self {
        let lines = Mutex::new(TokenBucket::new(LOG_RATE, Instant::now()));
        Self {
            storage,
            meter: Arc::new(Meter { metrics, lines }),
        }
    }

    fn time<T>(&self, operation: Operation, name: Option<Name>, call: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        let start = Instant::now();
        let result = call();
        self.meter.metrics.time_storage(operation, start.elapsed());
        result.inspect_err(|error| self.meter.report(operation, name, error))
    }

    fn write<T>(&self, name: Name, bytes: Vec<u8>, call: impl FnOnce(Vec<u8>) -> io::Result<T>) -> io::Result<T> {
        self.meter.metrics.storage_written_bytes.inc_by(bytes.len() as u64);
        self.time(Operation::Write, Some(name), || call(bytes))
    }
}

impl Meter {
    fn report(&self, operation: Operation, name: Option<Name>, error: &io::Error) {
        if is_outdated(error) {
            return;
        }
        self.metrics.count_storage_error(operation);
        let mut lines = self.lines.lock().unwrap_or_else(PoisonError::into_inner);
        if lines.try_take(Instant::now()) {
            let mailbox = name.map(tracing::field::display);
            tracing::warn!(operation = operation.name(), mailbox, %error, "the storage has failed");
        }
    }
}

impl Objects for Measured<dyn Objects> {
    fn read_index(&self, name: Name) -> io::Result<Option<(Vec<u8>, Version)>> {
        let index = self.time(Operation::Read, Some(name), || self.storage.read_index(name))?;
        let length = index.as_ref().map_or(0, |(bytes, _)| bytes.len());
        self.meter.metrics.storage_read_bytes.inc_by(length as u64);
        Ok(index)
    }

    fn swap_index(
        &self,
        name: Name,
        expected: Option<&Version>,
        bytes: Vec<u8>,
        summary: &Summary,
    ) -> io::Result<Version> {
        self.write(name, bytes, |bytes| {
            self.storage.swap_index(name, expected, bytes, summary)
        })
    }

    fn put(&self, name: Name, id: ObjectId, bytes: Vec<u8>) -> io::Result<()> {
        self.write(name, bytes, |bytes| self.storage.put(name, id, bytes))
    }

    fn open(&self, name: Name, id: ObjectId, range: Range<u64>) -> io::Result<Option<Box<dyn Read + Send>>> {
        let bytes = self.time(Operation::Read, Some(name), || self.storage.open(name, id, range))?;
        let meter = Arc::clone(&self.meter);
        Ok(bytes.map(|bytes| Box::new(Download { bytes, name, meter }) as _))
    }

    fn delete(&self, name: Name, ids: &[ObjectId]) -> io::Result<()> {
        match ids {
            [] => Ok(()),
            ids => self.time(Operation::Delete, Some(name), || self.storage.delete(name, ids)),
        }
    }

    fn objects(&self, name: Name) -> io::Result<Vec<ObjectId>> {
        self.time(Operation::List, Some(name), || self.storage.objects(name))
    }

    fn missing(&self, name: Name) -> io::Result<Vec<ObjectId>> {
        let missing = self.storage.missing(name);
        missing.inspect_err(|error| self.meter.report(Operation::List, Some(name), error))
    }

    fn retire(&self, name: Name, empty: &Version) -> io::Result<()> {
        self.time(Operation::Delete, Some(name), || self.storage.retire(name, empty))
    }

    fn read_record(&self) -> io::Result<Option<Vec<u8>>> {
        self.time(Operation::Read, None, || self.storage.read_record())
    }

    fn write_record(&self, bytes: Vec<u8>) -> io::Result<()> {
        self.time(Operation::Write, None, || self.storage.write_record(bytes))
    }

    fn room(&self) -> io::Result<Option<Room>> {
        let room = self.storage.room();
        let room = room.inspect_err(|error| self.meter.report(Operation::Read, None, error))?;
        room.into_iter()
            .for_each(|room| self.meter.metrics.set_disk(room.free_bytes, room.disk_bytes));
        Ok(room)
    }

    fn new_id(&self) -> io::Result<ObjectId> {
        self.storage.new_id()
    }

    fn cost_of_put(&self, length: usize) -> u64 {
        self.storage.cost_of_put(length)
    }

    fn inline_bytes_max(&self) -> usize {
        self.storage.inline_bytes_max()
    }

    fn catalog(self: Arc<Self>) -> Catalog {
        let meter = Arc::clone(&self.meter);
        match Arc::clone(&self.storage).catalog() {
            Catalog::Listing(storage) => Catalog::Listing(Arc::new(Measured { storage, meter })),
            Catalog::Queries(storage) => Catalog::Queries(Arc::new(Measured { storage, meter })),
        }
    }

    fn close(&self) {
        self.storage.close();
    }
}

impl Listing for Measured<dyn Listing> {
    fn first_bytes(&self) -> io::Result<Vec<u8>> {
        self.time(Operation::List, None, || self.storage.first_bytes())
    }

    fn list(&self, first_byte: u8) -> io::Result<Vec<Found>> {
        self.time(Operation::List, None, || self.storage.list(first_byte))
    }
}

impl Queries for Measured<dyn Queries> {
    fn usage(&self, subject: &str) -> io::Result<(Stored, Totals)> {
        self.time(Operation::Read, None, || self.storage.usage(subject))
    }

    fn subjects(&self, only: Option<&str>) -> io::Result<HashMap<Arc<str>, Stored>> {
        self.time(Operation::List, None, || self.storage.subjects(only))
    }

    fn mailboxes(&self) -> io::Result<Vec<Name>> {
        self.time(Operation::List, None, || self.storage.mailboxes())
    }

    fn mailboxes_of(&self, subject: &str) -> io::Result<Vec<Name>> {
        self.time(Operation::List, None, || self.storage.mailboxes_of(subject))
    }

    fn claim_due(&self) -> io::Result<Vec<Name>> {
        self.time(Operation::List, None, || self.storage.claim_due())
    }

    fn postpone(&self, name: Name, version: &Version, time: Duration) -> io::Result<()> {
        self.time(Operation::Write, Some(name), || {
            self.storage.postpone(name, version, time)
        })
    }
}

impl Read for Download {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.bytes.read(buffer);
        let count = count.inspect_err(|error| self.meter.report(Operation::Read, Some(self.name), error))?;
        self.meter.metrics.storage_read_bytes.inc_by(count as u64);
        Ok(count)
    }
}
