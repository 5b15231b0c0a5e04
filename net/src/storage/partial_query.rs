//! Queries of a store that is still being loaded. They stream the pages of their collection.

use futures::future::try_join_all;
use gossipstore_core::{
    disk::RangeReader,
    ordered::OrderedMap,
    replica::ValueRef,
    rows::{DiskQuery, Loaded, Page, Query},
};

use super::partial_store::PartialStore;
use crate::{error::OpenError, runtime::yield_now::YieldNow};

/// The pages of the first read, and the most of a later one: some milliseconds of work.
const PAGES_FIRST: usize = 2;
const PAGES_MAX: usize = 64;

/// Queries may read the store this often in all. Further ones wait, because loading it costs only a
/// few times as much, and makes each of them fast.
const READINGS_MAX: u64 = 2;

/// The bytes that a query counts as beside its records, for its round trips to the storage.
const QUERY_BYTES: u64 = 64 * 1024;

impl PartialStore {
    /// Returns the first page of a query. `None` if it has to wait until the store is loaded.
    ///
    /// # Errors
    /// Fails if the stored data cannot be read. The caller should repeat the query after loading.
    pub async fn query(&self, query: Query) -> Result<Option<Page>, OpenError> {
        let mut queried_bytes = self.queried_bytes.lock().await;
        let query = DiskQuery::new(query, self.hidden_until);
        let Some(mut query) = query.filter(|_| *queried_bytes <= READINGS_MAX * self.totals.bytes) else {
            return Ok(None);
        };
        *queried_bytes += QUERY_BYTES;
        if let Some((from, until)) = query.range() {
            let range = RangeReader::new(&self.point_reader, from, until);
            if self.read_range(range, &mut query, &mut queried_bytes).await?.is_none() {
                return Ok(None);
            }
        }
        let mut large = Vec::new();
        let mut note = |value_ref: &ValueRef| {
            large.push(value_ref.clone());
            Loaded::Pending
        };
        if let Some(page) = query.page(&mut note) {
            return Ok(Some(page));
        }
        let values = try_join_all(large.iter().map(|value_ref| self.large_value(value_ref))).await?;
        let values = OrderedMap::from_iter(large.iter().map(|value_ref| value_ref.dot).zip(values));
        Ok(query.page(&mut |value_ref| {
            values
                .get(&value_ref.dot)
                .cloned()
                .map_or(Loaded::Pending, Loaded::Found)
        }))
    }

    /// Gives a query the entries of its range. Returns `None` if it needs other values, too.
    async fn read_range(
        &self,
        mut range: RangeReader<'_>,
        query: &mut DiskQuery,
        queried_bytes: &mut u64,
    ) -> Result<Option<()>, OpenError> {
        let [first, upto] = range.record_keys();
        // Without ranges, the last page may hold all keys. If not, the reader misses the others.
        let (mut reading, mut count) = match self.reader.read_range(&first, &upto, PAGES_FIRST) {
            Some(reading) => (reading, PAGES_FIRST),
            None => (self.reader.read_ahead(&upto, &upto, 0), 0),
        };
        let mut last_key = Vec::new();
        let mut yield_now = YieldNow::default();
        let mut entries = Vec::new();
        loop {
            let records = reading.await.map_err(OpenError::Unreachable)?;
            let last = records.last().filter(|_| count > 0 && records.len() >= count);
            count = PAGES_MAX.min(4 * count);
            // The storage reads the next pages while these are tested.
            let next = last.and_then(|(last, _)| self.reader.read_range(last, &upto, count));
            for (key, record) in records {
                if key > last_key {
                    *queried_bytes += record.len() as u64;
                    range.push(&key, &record, &mut entries)?;
                    last_key = key;
                }
            }
            let Some(next) = next else { break };
            if query.push(std::mem::take(&mut entries), false).is_none() {
                return Ok(None);
            } else if query.has_enough() {
                return Ok(Some(()));
            }
            reading = next;
            yield_now.wait().await;
        }
        range.finish(&mut entries)?;
        Ok(query.push(entries, true))
    }
}
