//! Loading a replica from its storage in slices, so that a browser tab stays responsive.

use std::vec;

use gossipstore_core::{
    budget::Budget,
    disk::{JOURNAL_END, PAGES_END, PointReader},
    files::Catalog,
    replica::{Opened, Opener, OpeningError},
    store::Totals,
};

use crate::{
    error::OpenError,
    runtime::yield_now::YieldNow,
    storage::{Pending, Record, Storage, StorageError},
};

/// How many entries are loaded before yielding: some milliseconds of work, even in a slow browser.
pub(crate) const ENTRIES_PER_TURN: usize = 500;

/// Iterates over the records of a storage between two keys.
pub(crate) struct Records {
    end: &'static [u8],
    buffered: vec::IntoIter<Record>,
    /// The read of the next records, which is already running. `None` after the last.
    prefetch: Option<Pending<Result<Vec<Record>, StorageError>>>,
}

impl Records {
    pub(crate) fn new(storage: &mut dyn Storage, after: Option<&[u8]>, end: &'static [u8]) -> Self {
        Self {
            end,
            buffered: Vec::new().into_iter(),
            prefetch: Some(storage.read(after, end)),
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

/// A replica whose journal is loaded.
pub(crate) struct Loading {
    opening: Opener,
}

impl Loading {
    /// Reads the records up to the end of the journal, and no page of entries.
    pub(crate) async fn begin(storage: &mut dyn Storage, mut opening: Opener) -> Result<Self, OpenError> {
        let mut records = Records::new(storage, None, JOURNAL_END);
        while let Some((key, record)) = records.next(storage).await? {
            opening.push(&key, &record)?;
        }
        Ok(Self { opening })
    }

    pub(crate) fn opening(&self) -> &Opener {
        &self.opening
    }

    /// See [`Opener::point_reader`].
    pub(crate) fn point_reader(&mut self) -> Option<(PointReader, Totals)> {
        self.opening.point_reader()
    }

    pub(crate) fn take_catalog(&mut self) -> Catalog {
        self.opening.take_catalog()
    }

    /// Loads the rest. Returns `None` if the storage is empty.
    pub(crate) async fn finish(mut self, storage: &mut dyn Storage) -> Result<Option<Opened>, OpenError> {
        let mut yield_now = YieldNow::default();
        // Yield first: the caller may have read the first rows, and is about to show them.
        yield_now.wait().await;
        // Large values are not loaded here. They are read on demand.
        let mut records = Records::new(storage, Some(JOURNAL_END), PAGES_END);
        let mut loaded = 0;
        while let Some((key, record)) = records.next(storage).await? {
            loaded += self.opening.push(&key, &record)?;
            if loaded >= ENTRIES_PER_TURN {
                loaded = 0;
                yield_now.wait().await;
            }
        }
        Ok(finish(self.opening).await?)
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
