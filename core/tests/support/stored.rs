//! A replica beside a map of records, which serves as its disk.

use gossipstore_core::{
    disk::{DiskReader, Maintenance, Sizes, StoragePlanner},
    id::StoreId,
    ordered::OrderedMap,
    replica::{BatchId, Command, CommandId, Config, Input, Key, Opened, Opener, RequestId, Value, ValueRef, Write},
    store::ClientId,
};

use super::{Driver, config};

pub type Records = OrderedMap<Vec<u8>, Vec<u8>>;

/// A replica with its disk.
pub struct StoredReplica {
    pub driver: Driver,
    pub planner: StoragePlanner,
    pub records: Records,
    /// How many batches the planner was given.
    pub batches_pushed: usize,
    /// How many bytes were written so far.
    pub bytes_written: usize,
    /// The size of the largest transaction, in bytes.
    pub largest_transaction: usize,
}

/// Small pages, so that a few keys fill many of them.
pub const SMALL: Sizes = Sizes {
    page_entries: 8,
    page_bytes: 400,
    commit_bytes: 1_000,
    prepared_bytes: 1_000_000,
    checkpoint_bytes: 500,
    checkpoint_bytes_max: 20_000,
    journal_bytes_soft_max: 2_000,
    journal_bytes_max: 8_000,
};

pub fn request(n: u64) -> RequestId {
    RequestId { client: ClientId(5), n }
}

pub fn store() -> StoreId {
    StoreId::from_name("test")
}

impl StoredReplica {
    pub fn new(sizes: Sizes) -> Self {
        Self::with(config(1), sizes)
    }

    pub fn with(config: Config, sizes: Sizes) -> Self {
        Self {
            driver: Driver::with(config),
            planner: StoragePlanner::new(store(), sizes),
            records: Records::new(),
            batches_pushed: 0,
            bytes_written: 0,
            largest_transaction: 0,
        }
    }

    /// Continues with a replica that was opened from the disk.
    pub fn replace(&mut self, opened: Opened) {
        self.driver.replace(opened.replica);
        self.planner = opened.planner;
        // The opened replica numbers its batches from 0.
        self.driver.batches.clear();
        self.batches_pushed = 0;
    }

    pub fn transact(&mut self, writes: impl IntoIterator<Item = Write>) {
        self.driver.transact(writes).expect("valid writes");
    }

    /// Sends a request, which its client could retry without executing it twice.
    pub fn request(&mut self, n: u64, writes: impl IntoIterator<Item = Write>) {
        self.driver.feed(Input::Request {
            id: CommandId(0),
            request: request(n),
            command: Command::write(writes),
        });
        self.driver.replies.pop().expect("an answer").expect("valid writes");
    }

    /// Gives the disk the new batches of the replica and executes one transaction. Returns whether
    /// there may be another one.
    pub fn flush(&mut self, idle: bool) -> bool {
        let maintenance = if idle { Maintenance::Full } else { Maintenance::None };
        for (at, batch) in self.driver.batches.iter().enumerate().skip(self.batches_pushed) {
            self.planner.push(BatchId(at as u64), batch.clone());
        }
        self.batches_pushed = self.driver.batches.len();
        let next = self.planner.next_transaction(self.driver.replica.store(), maintenance);
        let loads = self.planner.take_loads();
        let is_loading = !loads.is_empty();
        if is_loading {
            let read = |evicted: ValueRef| (evicted.clone(), self.read(&evicted));
            let read: Vec<_> = loads.into_iter().map(read).collect();
            let lost = read.iter().filter(|(_, value)| value.is_none());
            let values = lost.map(|(evicted, _)| (evicted.dot, None)).collect();
            self.driver.feed(Input::Loaded { peer: None, values });
            self.planner.supply(read);
        }
        let Some((_, transaction)) = next else {
            return is_loading || self.planner.has_pending();
        };
        self.bytes_written += transaction.bytes();
        self.largest_transaction = self.largest_transaction.max(transaction.bytes());
        let dots = self.planner.on_committed();
        self.driver.feed(Input::ValuesPersisted { dots });
        transaction.apply(&mut self.records)
    }

    /// Reads a value that is not in memory.
    pub fn read(&self, evicted: &ValueRef) -> Option<Value> {
        let found = self.records.range(..=evicted.record_key()).next_back();
        let (record_key, record) = found?;
        evicted.read((record_key, record)).expect("an undamaged disk")
    }

    pub fn settle(&mut self) {
        while self.flush(true) {}
    }

    pub fn bytes(&self) -> usize {
        self.records.iter().map(|(key, record)| key.len() + record.len()).sum()
    }
}

/// Opens the replica on a disk.
pub fn opened(records: &Records, config: Config, sizes: Sizes) -> StoredReplica {
    let mut stored = StoredReplica::with(config.clone(), sizes);
    // Large values are read on demand.
    let read = records.iter().filter(|(key, _)| key[0] < 4);
    let opener = Opener::new(config, stored.driver.now, DiskReader::new(store(), sizes)).open_all(read);
    let opened = opener.expect("an undamaged disk").expect("the disk holds a replica");
    stored.replace(opened);
    stored.records = records.clone();
    stored
}

pub fn put(key: impl AsRef<str>, value: impl Into<Value>) -> Write {
    Write::Put {
        key: Key::from(key.as_ref()),
        value: value.into(),
        context: None,
    }
}

pub fn delete(key: impl AsRef<str>) -> Write {
    Write::Delete {
        key: Key::from(key.as_ref()),
        context: None,
    }
}
