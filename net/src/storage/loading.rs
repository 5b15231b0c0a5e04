//! Loading a replica from its storage in slices, so that a browser tab stays responsive.

use std::vec;

use gossipstore_core::{
    budget::Budget,
    disk::PAGES_END,
    files::Catalog,
    replica::{Opened, Opener, OpeningError},
};

use crate::{
    error::OpenError,
    runtime::yield_now::YieldNow,
    storage::{Pending, Record, Storage, StorageError},
};

/// How many entries are loaded before yielding: some milliseconds of work, even in a slow browser.
pub(crate) const ENTRIES_PER_TURN: usize = 500;

/// Iterates over the records of a storage before a key.
pub(crate) struct Records {
    end: &'static [u8],
    buffered: vec::IntoIter<Record>,
    /// The read of the next records, which is already running. `None` after the last.
    prefetch: Option<Pending<Result<Vec<Record>, StorageError>>>,
}

impl Records {
    pub(crate) fn new(storage: &mut dyn Storage, end: &'static [u8]) -> Self {
        Self {
            end,
            buffered: Vec::new().into_iter(),
            prefetch: Some(storage.read(None, end)),
        }
    }

    pub(crate) async fn next(&mut self, storage: &mut dyn Storage) -> Result<Option<Record>, OpenError> {
        if self.buffered.len() == 0
            && let Some(prefetch) = self.prefetch.take()
        {
            let records = prefetch.await.map_err(OpenError::Unreachable)?;
            // Request the next records now, so that the storage reads them while these are
            // processed.
            self.prefetch = records.last().map(|(last, _)| storage.read(Some(last), self.end));
            self.buffered = records.into_iter();
        }
        Ok(self.buffered.next())
    }
}

/// The replica loaded so far, and the records still to be read.
pub(crate) struct Loading {
    opening: Opener,
    records: Records,
}

impl Loading {
    /// Starts to load: reads until the journal, or the whole storage, has been read.
    pub(crate) async fn begin(storage: &mut dyn Storage, opening: Opener) -> Result<Self, OpenError> {
        // Large values are not loaded here. They are read on demand.
        let records = Records::new(storage, PAGES_END);
        let mut loading = Self { opening, records };
        while !loading.opening.is_past_commits() && loading.load_next(storage).await?.is_some() {}
        Ok(loading)
    }

    pub(crate) fn opening(&self) -> &Opener {
        &self.opening
    }

    pub(crate) fn take_catalog(&mut self) -> Catalog {
        self.opening.take_catalog()
    }

    /// Loads the rest. Returns `None` if the storage is empty.
    pub(crate) async fn finish(mut self, storage: &mut dyn Storage) -> Result<Option<Opened>, OpenError> {
        let mut yield_now = YieldNow::default();
        // Yield first: the caller may have read the first rows, and is about to show them.
        yield_now.wait().await;
        let mut loaded = 0;
        while let Some(entries) = self.load_next(storage).await? {
            loaded += entries;
            if loaded >= ENTRIES_PER_TURN {
                loaded = 0;
                yield_now.wait().await;
            }
        }
        Ok(finish(self.opening).await?)
    }

    /// Loads the next record, if there is one. Returns the number of entries that it contained.
    async fn load_next(&mut self, storage: &mut dyn Storage) -> Result<Option<usize>, OpenError> {
        let Some((key, record)) = self.records.next(storage).await? else {
            return Ok(None);
        };
        Ok(Some(self.opening.push(&key, &record)?))
    }
}

/// Builds the replica after all records were loaded. Returns `None` if there were none.
pub(crate) async fn finish(mut opening: Opener) -> Result<Option<Opened>, OpeningError> {
    let mut yield_now = YieldNow::default();
    while !opening.step(&mut Budget::of(ENTRIES_PER_TURN))? {
        yield_now.wait().await;
    }
    opening.finish()
}
