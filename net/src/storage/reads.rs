//! Reading values that are not in memory from the storage.

use std::{
    collections::VecDeque,
    sync::Arc,
    task::{Context, Poll},
};

use futures::{
    StreamExt as _, TryStreamExt as _,
    stream::{self, FuturesUnordered},
};
use gossipstore_core::{
    disk,
    id::{Dot, Peer},
    ordered::OrderedMap,
    replica::{Input, StoredValue, Value, ValueRef},
    rows,
};

use crate::storage::{Pending, StorageError, StorageReader};

/// A requested value. `None` if the storage does not have it.
pub(crate) type Loaded = (ValueRef, Option<Value>);

/// How many large values are read at the same time.
const READ_CONCURRENCY: usize = 8;

/// A page that is half full has about so many bytes of values, or so many short values.
const HALF_PAGE_BYTES: usize = 16 * 1024;
const HALF_PAGE_VALUES: usize = 128;

/// The most pages that are read ahead: about a megabyte.
const PAGES_AHEAD_MAX: usize = 32;

/// Reads values from the storage, in any order.
pub(crate) fn load(
    reader: Option<Arc<dyn StorageReader>>,
    refs: Vec<ValueRef>,
) -> Pending<Result<Vec<Loaded>, StorageError>> {
    Box::pin(async move {
        let Some(reader) = reader else {
            return Ok(refs.into_iter().map(|value_ref| (value_ref, None)).collect());
        };
        let read = lanes(refs)
            .into_iter()
            .map(|lane| load_in_order(Arc::clone(&reader), lane));
        stream::iter(read).buffer_unordered(READ_CONCURRENCY).try_concat().await
    })
}

/// Splits values into lanes, each of which is read in order. The values in pages share the first,
/// so that no page is read twice. Each large value has its own.
fn lanes(refs: Vec<ValueRef>) -> Vec<Vec<ValueRef>> {
    let mut lanes = vec![Vec::new()];
    for value_ref in refs {
        match value_ref.is_large() {
            true => lanes.push(vec![value_ref]),
            false => lanes[0].push(value_ref),
        }
    }
    lanes[0].sort_unstable_by(|one, other| one.key.cmp(&other.key));
    lanes
}

/// Reads values that are sorted by key. The values for an index or a scan usually lie in adjacent
/// pages. So each read also fetches `ahead` following pages: an estimate of how many pages the
/// values fill.
async fn load_in_order(reader: Arc<dyn StorageReader>, refs: Vec<ValueRef>) -> Result<Vec<Loaded>, StorageError> {
    let bytes: usize = refs.iter().map(|value_ref| value_ref.content_id.length as usize).sum();
    let mut ahead = (bytes / HALF_PAGE_BYTES + refs.len() / HALF_PAGE_VALUES).min(PAGES_AHEAD_MAX);
    let upto = refs.last().map(ValueRef::record_key).unwrap_or_default();
    let mut loaded = Vec::with_capacity(refs.len());
    let mut values = OrderedMap::new();
    let mut count = 0;
    for value_ref in refs {
        if !values.contains_key(&value_ref.dot) {
            // The last read returned `count` values, and `values` has the unused ones. If these are
            // more than half, the wanted values are scattered, and reading ahead is a waste.
            if values.len() > count / 2 {
                ahead = 0;
            }
            values.clear();
            for (record_key, record) in reader.read_ahead(&value_ref.record_key(), &upto, ahead).await? {
                // A damaged record counts as missing.
                values.extend(disk::values(&record_key, &record).unwrap_or_default());
            }
            count = values.len();
        }
        let value = values.remove(&value_ref.dot).and_then(|value| value_ref.verify(value));
        loaded.push((value_ref, value));
    }
    Ok(loaded)
}

/// A request to read values with which a session answers a peer.
#[derive(Debug)]
pub(crate) struct Load {
    pub(crate) peer: Peer,
    pub(crate) refs: Vec<ValueRef>,
    pub(crate) reader: Option<Arc<dyn StorageReader>>,
}

impl Load {
    /// Reads the values. Returns the answer for the replica.
    async fn run(self) -> Input {
        let peer = self.peer;
        let dots = self.refs.iter().map(|value_ref| value_ref.dot).collect();
        match load(self.reader, self.refs).await {
            Ok(loaded) => Input::Loaded {
                peer: Some(peer),
                values: loaded
                    .into_iter()
                    .map(|(value_ref, value)| (value_ref.dot, value))
                    .collect(),
            },
            Err(error) => {
                tracing::warn!(%error, "values could not be read");
                Input::LoadFailed { peer, dots }
            }
        }
    }
}

/// The loads in progress.
#[derive(Default)]
pub(crate) struct Loads {
    in_flight: FuturesUnordered<Pending<Input>>,
}

impl Loads {
    pub(crate) fn start(&mut self, loads: VecDeque<Load>) {
        for load in loads {
            self.in_flight.push(Box::pin(load.run()));
        }
    }

    /// Returns the result of the next load that has finished.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Input> {
        match self.in_flight.poll_next_unpin(cx) {
            Poll::Ready(Some(read)) => Poll::Ready(read),
            Poll::Ready(None) | Poll::Pending => Poll::Pending,
        }
    }
}

/// Gives a `read` function access to values that may not be in memory. Missing values are recorded,
/// read from the storage, and the function is called again. Only the result of a call in which no
/// value was missing counts.
#[derive(Debug, Default)]
pub struct Values {
    pub(crate) read: OrderedMap<Dot, Option<Value>>,
    pub(crate) missing: Vec<ValueRef>,
    pub(crate) used: Vec<Dot>,
    pub(crate) revision: u64,
}

impl Values {
    /// Returns the [revision](crate::Handle::revision) of the replica that is being read.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Returns the value of an entry. `None` means that the storage has lost it, or that it has not
    /// been read yet. In the second case the read function is called again.
    pub fn get(&mut self, dot: Dot, key: &str, body: &StoredValue) -> Option<Value> {
        match (body, ValueRef::of(dot, key, body)) {
            (StoredValue::Loaded(value), _) => {
                self.used.push(dot);
                Some(Value::clone(value))
            }
            (_, Some(value_ref)) => self.get_by_ref(&value_ref),
            (_, None) => None,
        }
    }

    /// Like [`Self::get_by_ref`], for reading rows: tells a value that is lost from one that has
    /// not been read yet.
    pub fn load(&mut self, value_ref: &ValueRef) -> rows::Loaded {
        match self.get_by_ref(value_ref) {
            Some(value) => rows::Loaded::Found(value),
            None if self.read.contains_key(&value_ref.dot) => rows::Loaded::Lost,
            None => rows::Loaded::Pending,
        }
    }

    /// Drops the values that were read from the storage, so that they do not enter the cache.
    /// Building an index reads each value once, and would evict all others. Does nothing while
    /// values are missing, because the read function is then called again and needs them all.
    pub(crate) fn skip_cache(&mut self) {
        if self.missing.is_empty() {
            self.read.retain(|_, value| value.is_none());
        }
    }

    /// Returns the value of an entry that is known not to be in memory, like [`Self::get`].
    pub fn get_by_ref(&mut self, value_ref: &ValueRef) -> Option<Value> {
        match self.read.get(&value_ref.dot) {
            Some(value) => value.clone(),
            None => {
                self.missing.push(value_ref.clone());
                None
            }
        }
    }
}

/// The result of a read: available at once if all values were in memory.
pub enum Read<T> {
    /// The result.
    Now(T),
    /// A future that reads the missing values first.
    Later(Pending<Result<T, StorageError>>),
}

impl<T> Read<T> {
    /// Waits for the result.
    ///
    /// # Errors
    /// Fails if the storage cannot be read.
    pub async fn resolve(self) -> Result<T, StorageError> {
        match self {
            Self::Now(result) => Ok(result),
            Self::Later(result) => result.await,
        }
    }
}

impl<T: std::fmt::Debug> std::fmt::Debug for Read<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Now(result) => f.debug_tuple("Now").field(result).finish(),
            Self::Later(_) => f.write_str("Later"),
        }
    }
}
