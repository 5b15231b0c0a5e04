//! Runs a query of rows in steps, and reads the pages and values that those need.

use std::sync::{Arc, Mutex, PoisonError};

use gossipstore_core::{
    replica::{ValueRef, ValueState},
    rows::{Loaded, Page, Query, ReadAhead},
};

use super::Handle;
use crate::{error::StoreError, runtime::yield_now::YieldNow, storage::reads::Read};

/// The pages of a query's first read, and the most of a later one: some milliseconds of work.
const PAGES_FIRST: usize = 8;
const PAGES_MAX: usize = 32;

type Answer = Result<(Page, u64), StoreError>;

/// A query under way.
struct Running {
    query: Query,
    ahead: Mutex<ReadAhead>,
}

impl Handle {
    /// Returns the first page of a query of rows, and the [revision](Handle::revision) that it
    /// shows. A scan or an index takes several steps, between which other tasks run.
    ///
    /// # Errors
    /// Fails with [`StoreError::ValueNotArrived`] if it would have to leave out a row of the first
    /// sync, and so show a part of a transaction.
    pub fn query(&self, query: Query) -> Read<Result<(Page, u64), StoreError>> {
        let ahead = Mutex::default();
        let running = Arc::new(Running { query, ahead });
        if let Read::Now(Some(page)) = self.step(&running) {
            return Read::Now(page);
        }
        let handle = self.clone();
        Read::Later(Box::pin(async move {
            let mut yield_now = YieldNow::default();
            let mut pages = PAGES_FIRST;
            loop {
                // Yield first: a browser polls this future in the task that did the first step.
                yield_now.wait().await;
                // Queries that build the same index would each read the values of every step.
                let _turn = handle.replica.query_turn.lock().await;
                let mut ahead = running.with_pages(std::mem::take);
                if let Some(range) = ahead.take_wanted() {
                    handle.replica.read_pages(range, pages, &mut ahead).await?;
                    pages = PAGES_MAX.min(2 * pages);
                }
                running.with_pages(|kept| *kept = ahead);
                if let Some(page) = handle.step(&running).resolve().await? {
                    return Ok(page);
                }
            }
        }))
    }

    fn step(&self, running: &Arc<Running>) -> Read<Option<Answer>> {
        let (running, now) = (Arc::clone(running), self.replica.now());
        self.read_values(move |replica, values| {
            let mut not_arrived = None;
            let mut load = |evicted: &ValueRef| match values.load(evicted) {
                Loaded::Lost if replica.value_state(&evicted.dot) == Some(ValueState::Awaited) => {
                    not_arrived = Some(evicted.key.clone());
                    Loaded::Pending
                }
                loaded => loaded,
            };
            let page = running.with_pages(|ahead| replica.query_ahead(&running.query, Some(ahead), &mut load, now));
            if let Some(key) = not_arrived {
                return Some(Err(StoreError::ValueNotArrived { key }));
            }
            if page.is_none() {
                values.skip_cache();
            }
            page.map(|page| Ok((page, values.revision())))
        })
    }
}

impl Running {
    fn with_pages<T>(&self, read: impl FnOnce(&mut ReadAhead) -> T) -> T {
        read(&mut self.ahead.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
