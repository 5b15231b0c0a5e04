//! The queues of the requests that this process has for each mailbox.

use std::{
    collections::HashMap,
    io,
    sync::{
        Arc, Mutex, PoisonError, Weak,
        atomic::{AtomicU64, Ordering},
    },
};

use tokio::sync::Mutex as AsyncMutex;

use super::{index::StoredIndex, refusal::Refusal};
use crate::storage::Name;

/// Number of entries from which on the unused ones are removed.
const PRUNE_THRESHOLD: usize = 1_024;

/// The slots in use.
#[derive(Debug, Default)]
pub(super) struct Slots(Mutex<HashMap<Name, Weak<Slot>>>);

/// The queues for one mailbox. They exist while a request holds them.
#[derive(Debug, Default)]
pub(super) struct Slot {
    /// Lets changes run one after the other.
    pub(super) lock: Arc<AsyncMutex<()>>,
    /// Held by the request that records a visit.
    pub(super) visit: AsyncMutex<()>,
    /// How many fetches of the index have begun.
    fetches: AtomicU64,
    /// Held during a fetch.
    last_fetch: AsyncMutex<Option<Fetch>>,
}

#[derive(Debug)]
struct Fetch {
    /// How many had begun before it.
    number: u64,
    /// An error is shared, too. Otherwise each waiting request would add its own timeout.
    result: Result<StoredIndex, io::ErrorKind>,
}

impl Slots {
    pub(super) fn of(&self, name: Name) -> Arc<Slot> {
        let mut slots = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(slot) = slots.get(&name).and_then(Weak::upgrade) {
            return slot;
        }
        // The table grows only while more slots are in use, so this is rare.
        if slots.len() >= PRUNE_THRESHOLD && slots.len() == slots.capacity() {
            slots.retain(|_, slot| slot.strong_count() > 0);
        }
        let slot = Arc::default();
        slots.insert(name, Arc::downgrade(&slot));
        slot
    }
}

impl Slot {
    /// Returns the result of the next fetch of the index, which is `fetch` unless another request
    /// comes first. A fetch that has already begun could lack a change that the caller knows of.
    pub(super) async fn share(
        &self,
        fetch: impl Future<Output = Result<StoredIndex, Refusal>>,
    ) -> Result<StoredIndex, Refusal> {
        let next = self.fetches.load(Ordering::SeqCst);
        let mut last = self.last_fetch.lock().await;
        if let Some(last) = last.as_ref().filter(|last| last.number >= next) {
            return last.result.clone().map_err(|kind| io::Error::from(kind).into());
        }
        let number = self.fetches.fetch_add(1, Ordering::SeqCst);
        let fetched = fetch.await;
        let result = match &fetched {
            Ok(stored) => Ok(stored.clone()),
            Err(Refusal::Storage(error)) => Err(error.kind()),
            Err(_) => return fetched,
        };
        *last = Some(Fetch { number, result });
        fetched
    }
}

#[cfg(test)]
mod tests {
    use gossipstore_relay_protocol::mailbox::AccessKey;

    use super::*;

    #[test]
    fn keeps_the_slots_in_use_and_forgets_the_others() {
        let slots = Slots::default();
        let name = |n: usize| {
            let mut key = [0; 32];
            key[..8].copy_from_slice(&n.to_le_bytes());
            Name::of(&AccessKey(key), Default::default())
        };
        let used = slots.of(name(0));
        (1..100_000).for_each(|n| drop(slots.of(name(n))));
        assert!(Arc::ptr_eq(&used, &slots.of(name(0))));
        assert!(slots.0.lock().unwrap().len() < 4 * PRUNE_THRESHOLD);
    }
}
