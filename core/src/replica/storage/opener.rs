//! Opening a replica from the records of a disk, one by one and in slices. Loading 100,000 entries
//! takes a browser some hundred milliseconds.

use crate::{
    budget::Budget,
    disk::{DiskContents, DiskEntry, DiskError, DiskReader, PointReader, StoragePlanner},
    files::Catalog,
    replica::{
        Config, Replica, VersionVector,
        upkeep::{backlog::Backlog, expiry::Expiry},
    },
    store::{LoadError, Loader, Totals},
    sync::Progress,
    time::{Clock, Timestamp},
};

/// How many entries a record loads. The journal may have a whole import between two pages.
const ENTRIES_PER_RECORD_MAX: usize = 2_048;

/// Why the records on a disk do not form a valid replica.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpeningError {
    /// The records cannot be read: they are damaged or incomplete, belong to another store, or have
    /// a newer format.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The records are intact, but their contents contradict each other.
    #[error(transparent)]
    Replica(#[from] LoadError),
}

/// A replica that is being loaded from the records of its disk.
#[derive(Debug)]
pub struct Opener {
    config: Config,
    now: Timestamp,
    reader: DiskReader,
    loader: Loader,
    clock: Clock,
}

/// An opened replica. It writes under a new author id.
#[derive(Debug)]
pub struct Opened {
    /// The replica.
    pub replica: Replica,
    /// Tracks the records on its disk and plans the transactions.
    pub planner: StoragePlanner,
    /// The totals that the disk states. Those of the replica lack the entries that have expired
    /// since.
    pub totals: Option<Totals>,
}

impl Opener {
    /// Continues from the records that `reader` has taken. No entries may have been taken out of
    /// it.
    pub fn new(config: Config, now: Timestamp, reader: DiskReader) -> Self {
        Self {
            loader: Loader::new(Replica::new(config.clone(), now).store),
            config,
            now,
            reader,
            clock: Clock::default(),
        }
    }

    /// Takes the next record. Records must come in the order of their keys. Returns the number of
    /// entries that were loaded.
    ///
    /// # Errors
    /// If the records do not form a valid replica.
    pub fn push(&mut self, key: &[u8], record: &[u8]) -> Result<usize, OpeningError> {
        self.reader.push(key, record)?;
        let (mut loaded, bodies) = (0, self.reader.take_bodies());
        // A large value needs its entry.
        while (loaded < ENTRIES_PER_RECORD_MAX || !bodies.is_empty())
            && let Some(entry) = self.reader.next_entry()
        {
            self.load(&entry)?;
            loaded += 1;
        }
        for (dot, value) in bodies {
            self.loader.supply(&dot, value);
        }
        Ok(loaded)
    }

    /// Returns a reader for single keys, to answer reads while the rest is being loaded, and the
    /// totals of the store. Call it *after the journal*: when exactly the records before
    /// [`JOURNAL_END`](crate::disk::JOURNAL_END) are read. `None` for an empty disk.
    pub fn point_reader(&mut self) -> Option<(PointReader, Totals)> {
        let (totals, reader) = (self.reader.totals()?, self.reader.point_reader());
        self.loader.reserve(reader.bytes());
        Some((reader, totals))
    }

    /// Takes the catalog of files, after the journal.
    pub fn take_catalog(&mut self) -> Catalog {
        self.reader.take_catalog()
    }

    /// Returns the version vector, after the journal.
    pub fn vector(&self) -> &VersionVector {
        self.reader.vector()
    }

    /// Returns [`Replica::unconfirmed`] of the replica that is being loaded, after the journal.
    pub fn unconfirmed(&self) -> u64 {
        self.reader.unconfirmed()
    }

    /// Returns in the same way the time up to which the loaded replica hides expired entries. It
    /// reports later ones as changes.
    pub fn hidden_until(&self) -> Timestamp {
        Expiry::with_relay_ahead(self.reader.relay_ahead_ms()).later(self.now)
    }

    /// Returns [`Replica::backlog`] in the same way.
    pub fn backlog(&self) -> Option<Progress> {
        Backlog::decode(self.reader.backlog(), self.vector()).map(|backlog| backlog.progress())
    }

    /// Loads up to about `budget` of the remaining entries. Call it after the last
    /// record. Returns whether everything is loaded.
    ///
    /// # Errors
    /// If records are missing, or do not form a valid replica.
    pub fn step(&mut self, budget: &mut Budget) -> Result<bool, OpeningError> {
        self.reader.end_pages()?;
        while !budget.is_spent() {
            if let Some(entry) = self.reader.next_entry() {
                self.load(&entry)?;
            } else if let Some((dot, removes)) = self.reader.next_record() {
                self.loader.add_record(&dot, &removes, self.reader.vector())?;
            } else {
                return Ok(self.loader.check(budget)?);
            }
            budget.spend(1);
        }
        Ok(false)
    }

    /// Returns the opened replica, or `None` if there were no records. Call it after [`Self::step`]
    /// has returned `true`.
    ///
    /// # Errors
    /// If the records do not form a valid replica.
    pub fn finish(self) -> Result<Option<Opened>, OpeningError> {
        let backlog = Backlog::decode(self.reader.backlog(), self.vector());
        let totals = self.reader.totals();
        let Some(DiskContents {
            sync_points,
            vector,
            frontier,
            forks,
            own_authors,
            idempotency_log,
            relay_ahead_ms,
            planner,
            ..
        }) = self.reader.finish()?
        else {
            return Ok(None);
        };
        let mut replica = Replica::new(self.config, self.now);
        replica.store = self.loader.finish(vector, frontier, forks, own_authors)?;
        replica.store.restore_sync_points(&sync_points);
        replica.upkeep.backlog = backlog.map(|backlog| backlog.resume(&replica.store));
        replica.end_complete_backlog();
        replica.clock = self.clock;
        replica.store.idempotency_log = idempotency_log;
        replica.upkeep.expiry.relay_ahead_ms = relay_ahead_ms;
        // No reader has seen the expired entries, so there are no changes to report.
        replica
            .store
            .hide_until(replica.upkeep.expiry.later(self.now), usize::MAX);
        Ok(Some(Opened {
            replica,
            planner,
            totals,
        }))
    }

    /// Opens a replica from all its records at once. Returns `None` if there are none.
    ///
    /// # Errors
    /// As [`Self::push`] and [`Self::finish`].
    pub fn open_all<K: AsRef<[u8]>, R: AsRef<[u8]>>(
        mut self,
        records: impl IntoIterator<Item = (K, R)>,
    ) -> Result<Option<Opened>, OpeningError> {
        for (key, record) in records {
            self.push(key.as_ref(), record.as_ref())?;
        }
        self.step(&mut Budget::unlimited())?;
        self.finish()
    }

    fn load(&mut self, DiskEntry { entry, persisted }: &DiskEntry) -> Result<(), LoadError> {
        self.clock.observe(entry.hlc, self.now);
        self.loader.add_entry(entry, *persisted, self.reader.vector())
    }
}
