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
    ordered,
    ordered::OrderedMap,
    replica::{Key, StoredValue, Value, ValueRef},
};

use crate::storage::{Pending, StorageError, StorageReader};

/// A requested value. `None` if the storage does not have it.
pub(crate) type Loaded = (ValueRef, Option<Value>);

/// How many records are read at the same time.
const READ_CONCURRENCY: usize = 8;

/// A lane is a group of values that are read one after the other. It has at least this many values,
/// or this many bytes, which is about one page. With smaller lanes several of them would read the
/// same page.
const LANE_VALUES_MIN: usize = 32;
const LANE_BYTES: usize = 32 * 1024;

/// Reads values from the storage.
pub(crate) async fn load(
    reader: Option<Arc<dyn StorageReader>>,
    absent: Vec<ValueRef>,
) -> Result<Vec<Loaded>, StorageError> {
    let Some(reader) = reader else {
        return Ok(nothing(absent));
    };
    let read = lanes(absent)
        .into_iter()
        .map(|lane| load_in_order(Arc::clone(&reader), lane));
    stream::iter(read).buffered(READ_CONCURRENCY).try_concat().await
}

fn nothing(absent: Vec<ValueRef>) -> Vec<Loaded> {
    absent.into_iter().map(|absent| (absent, None)).collect()
}

/// Splits values, sorted by their place in the storage, into lanes that are each read in order.
fn lanes(absent: Vec<ValueRef>) -> Vec<Vec<ValueRef>> {
    let mut absent: Vec<_> = absent.into_iter().map(|absent| (absent.record_key(), absent)).collect();
    ordered::sort_by(&mut absent, |(one, _), (other, _)| one < other);
    let count = absent.len().div_ceil(READ_CONCURRENCY).max(LANE_VALUES_MIN);
    let (mut lanes, mut lane, mut bytes) = (Vec::new(), Vec::new(), 0);
    for (_, absent) in absent {
        bytes += absent.content_id.length as usize;
        lane.push(absent);
        if lane.len() >= count || bytes >= LANE_BYTES {
            lanes.push(std::mem::take(&mut lane));
            bytes = 0;
        }
    }
    lanes.push(lane);
    lanes
}

/// Reads values in order. Values in the same page are found by reading it once.
async fn load_in_order(reader: Arc<dyn StorageReader>, absent: Vec<ValueRef>) -> Result<Vec<Loaded>, StorageError> {
    let (mut loaded, mut page) = (Vec::with_capacity(absent.len()), OrderedMap::new());
    for absent in absent {
        if !page.contains_key(&absent.dot)
            && let Some((place, record)) = reader.last(&absent.record_key()).await?
        {
            // A damaged record counts as missing.
            page = disk::values(&place, &record).unwrap_or_default().into_iter().collect();
        }
        let value = page.remove(&absent.dot).and_then(|value| absent.verify(value));
        loaded.push((absent, value));
    }
    Ok(loaded)
}

/// A request to read values with which a session answers a peer.
#[derive(Debug)]
pub(crate) struct Load {
    pub(crate) peer: Peer,
    pub(crate) absent: Vec<ValueRef>,
    pub(crate) reader: Option<Arc<dyn StorageReader>>,
}

impl Load {
    /// Reads the values. If the storage fails, they are reported as missing, because the peer can
    /// ask another member or ask again.
    async fn run(self) -> (Peer, Vec<Loaded>) {
        let loaded = load(self.reader, self.absent.clone()).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "values could not be read");
            nothing(self.absent)
        });
        (self.peer, loaded)
    }
}

/// The loads in progress.
#[derive(Default)]
pub(crate) struct Loads {
    under_way: FuturesUnordered<Pending<(Peer, Vec<Loaded>)>>,
}

impl Loads {
    pub(crate) fn begin(&mut self, loads: VecDeque<Load>) {
        for load in loads {
            self.under_way.push(Box::pin(load.run()));
        }
    }

    /// Returns the result of the next load that has finished.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<(Peer, Vec<Loaded>)> {
        match self.under_way.poll_next_unpin(cx) {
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
}

impl Values {
    /// Returns the value of an entry. `None` means that the storage has lost it, or that it has not
    /// been read yet. In the second case the read function is called again.
    pub fn of(&mut self, dot: Dot, key: &Key, body: &StoredValue) -> Option<Value> {
        match (body, ValueRef::of(dot, key, body)) {
            (StoredValue::Loaded(value), _) => {
                self.used.push(dot);
                Some(Value::clone(value))
            }
            (_, Some(absent)) => self.of_absent(&absent),
            (_, None) => None,
        }
    }

    /// Returns the value of an entry that is known not to be in memory, like [`Self::of`].
    pub fn of_absent(&mut self, absent: &ValueRef) -> Option<Value> {
        match self.read.get(&absent.dot) {
            Some(value) => value.clone(),
            None => {
                self.missing.push(absent.clone());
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
    pub async fn whole(self) -> Result<T, StorageError> {
        match self {
            Self::Now(whole) => Ok(whole),
            Self::Later(whole) => whole.await,
        }
    }
}

impl<T: std::fmt::Debug> std::fmt::Debug for Read<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Now(whole) => f.debug_tuple("Now").field(whole).finish(),
            Self::Later(_) => f.write_str("Later"),
        }
    }
}
