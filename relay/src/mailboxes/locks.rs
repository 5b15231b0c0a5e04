//! One lock for each mailbox, so that requests to one mailbox run one after the other.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use tokio::sync::OwnedMutexGuard;

use crate::storage::Name;

/// Number of entries from which on the unused ones are removed.
const PRUNE_THRESHOLD: usize = 1_024;

/// The locks in use.
#[derive(Debug, Default)]
pub(super) struct Locks(Mutex<HashMap<Name, Weak<tokio::sync::Mutex<()>>>>);

impl Locks {
    /// Waits until no other request uses the mailbox.
    pub(super) async fn lock(&self, name: Name) -> OwnedMutexGuard<()> {
        self.of(name).lock_owned().await
    }

    fn of(&self, name: Name) -> Arc<tokio::sync::Mutex<()>> {
        let mut locks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(lock) = locks.get(&name).and_then(Weak::upgrade) {
            return lock;
        }
        // The table grows only while more locks are in use, so this is rare.
        if locks.len() >= PRUNE_THRESHOLD && locks.len() == locks.capacity() {
            locks.retain(|_, lock| lock.strong_count() > 0);
        }
        let lock = Arc::default();
        locks.insert(name, Arc::downgrade(&lock));
        lock
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use gossipstore_relay_protocol::mailbox::AccessKey;

    use super::*;

    #[tokio::test]
    async fn locks_one_mailbox_at_a_time_and_forgets_unused_ones() {
        let locks = Locks::default();
        let name = |n: usize| {
            let mut key = [0; 32];
            key[..8].copy_from_slice(&n.to_le_bytes());
            Name::of(&AccessKey(key), Default::default())
        };
        let guard = locks.lock(name(0)).await;
        for n in 1..100_000 {
            drop(locks.lock(name(n)).await);
        }
        assert!(locks.lock(name(0)).now_or_never().is_none());
        assert!(locks.0.lock().unwrap().len() < 4 * PRUNE_THRESHOLD);
        drop(guard);
        assert!(locks.lock(name(0)).now_or_never().is_some());
    }
}
