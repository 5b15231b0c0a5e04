//! Loading values that are not in memory, from the storage or from peers.

use gossipstore_core::{
    disk::{self, PointReader},
    id::Dot,
    replica::{Input, Replica, ValueRef},
    rows::ReadAhead,
};

use super::{SharedReplica, waiters::Awaited};
use crate::storage::{
    StorageError, reads,
    reads::{Loaded, Values},
};

/// About how many bytes of the values that one read has loaded are kept in memory. The replica
/// hashes each of them in one step. After a long read, such as an export, that would block a tab's
/// thread for seconds, and evict values that are used more often.
const CACHED_BYTES_PER_READ: usize = 1024 * 1024;

impl SharedReplica {
    /// Calls `read` and returns its result if all values that it needed were in memory or in
    /// `values`.
    pub(crate) fn try_read<T>(
        &self,
        read: &mut impl FnMut(&Replica, &mut Values) -> T,
        values: &mut Values,
    ) -> Option<T> {
        let mut state = self.lock_for_reading();
        values.revision = state.revision;
        let result = read(&state.replica, values);
        if !values.missing.is_empty() {
            values.used.clear();
            return None;
        }
        state.replica.touch(&values.used);
        if !values.read.is_empty() {
            let mut budget = CACHED_BYTES_PER_READ;
            let values = std::mem::take(&mut values.read).into_iter();
            let values = values.filter(|(_, value)| {
                let Some(value) = value else { return true };
                let is_cached = budget > 0;
                budget = budget.saturating_sub(value.len());
                is_cached
            });
            let values = values.collect();
            state.feed(Input::Loaded { peer: None, values });
            // The replica may ask peers for values that the storage has lost, which the node has to
            // send.
            self.node.wake();
        }
        Some(result)
    }

    /// Reads values from the storage.
    pub(crate) fn load(&self, refs: Vec<ValueRef>) -> impl Future<Output = Result<Vec<Loaded>, StorageError>> + use<> {
        reads::load(self.lock().disk.reader(), refs)
    }

    /// Gives `ahead` about the first `count` pages of a range of keys.
    pub(crate) async fn read_pages(
        &self,
        (mut from, until): (String, String),
        mut count: usize,
        ahead: &mut ReadAhead,
    ) -> Result<(), StorageError> {
        let reader = self.lock().disk.reader();
        let upto = PointReader::page_key(&until);
        while let Some(reader) = reader.as_ref().filter(|_| count > 0 && from < until) {
            let before = from.clone();
            for (key, record) in reader.read_ahead(&PointReader::page_key(&from), &upto, count).await? {
                // Loading the values of a damaged page one by one reports them.
                let Some((next, entries)) = disk::page_entries(&key, &record) else {
                    break;
                };
                from = from.max(next.map_or_else(|| until.clone(), String::from));
                ahead.push(entries, &from);
                count = count.saturating_sub(1);
            }
            if from == before {
                ahead.push(Vec::new(), &until);
                return Ok(());
            }
        }
        if reader.is_none() {
            ahead.push(Vec::new(), &until);
        }
        Ok(())
    }

    /// Has the replica ask peers for values that the storage does not have. Resolves when the
    /// values are here, or when no linked peer has them.
    pub(crate) fn fetch(&self, dots: Vec<Dot>) -> impl Future<Output = ()> + use<> {
        let state = &mut *self.lock();
        let values = dots.iter().map(|dot| (*dot, None)).collect();
        state.feed(Input::Loaded { peer: None, values });
        state.feed(Input::AwaitValues { dots: dots.clone() });
        self.node.wake();
        state.waiters.values(Awaited::Some(dots), &state.replica)
    }

    /// Resolves when all values that are being fetched are here, or when no linked peer has the
    /// rest.
    pub(crate) fn fetch_all(&self) -> impl Future<Output = ()> + use<> {
        let state = &mut *self.lock();
        state.waiters.values(Awaited::All, &state.replica)
    }
}
