//! Loading values that are not in memory, from the storage or from peers.

use std::{collections::VecDeque, future::Future, sync::Arc};

use futures::{FutureExt as _, channel::oneshot};
use gossipstore_core::{
    id::{Dot, Peer},
    replica::{Input, Replica, ValueRef},
};

use super::{SharedReplica, State};
use crate::storage::{
    StorageError, StorageReader, reads,
    reads::{Load, Loaded, Values},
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
        let mut state = self.lock();
        state.hide_expired();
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
        reads::load(self.lock().reader(), refs)
    }

    /// Has the replica ask peers for values that the storage does not have. Resolves when the
    /// values are here, or when no linked peer has them.
    pub(crate) fn fetch(&self, dots: Vec<Dot>) -> impl Future<Output = ()> + use<> {
        let receiver = {
            let mut state = self.lock();
            let values = dots.iter().map(|dot| (*dot, None)).collect();
            state.feed(Input::Loaded { peer: None, values });
            state.feed(Input::AwaitValues { dots: dots.clone() });
            state.wait_for(Awaited::Some(dots))
        };
        self.node.wake();
        // The sender is dropped when the wait is over, so there is no value to return.
        receiver.map(drop)
    }

    /// Resolves when all values that are being fetched are here, or when no linked peer has the
    /// rest.
    pub(crate) fn fetch_all(&self) -> impl Future<Output = ()> + use<> {
        self.lock().wait_for(Awaited::All).map(drop)
    }

    /// Takes the requested loads, for the node to run.
    pub(crate) fn take_loads(&self) -> VecDeque<Load> {
        std::mem::take(&mut self.lock().loads)
    }

    /// Handles the values that a load has read for a session. `None` stands for a value that the
    /// storage does not have.
    pub(crate) fn on_loaded(&self, peer: Peer, loaded: Vec<Loaded>) {
        let values = loaded.into_iter().map(|(value_ref, value)| (value_ref.dot, value));
        let (peer, values) = (Some(peer), values.collect());
        self.feed(Input::Loaded { peer, values });
    }
}

/// The values that a reader waits for.
#[derive(Debug)]
pub(super) enum Awaited {
    /// The values of these entries.
    Some(Vec<Dot>),
    /// All values that are being fetched.
    All,
}

impl State {
    fn wait_for(&mut self, awaited: Awaited) -> oneshot::Receiver<()> {
        let (sender, receiver) = oneshot::channel();
        self.value_waiters.push((awaited, sender));
        self.wake_value_waiters();
        receiver
    }

    /// Resolves the readers whose values have arrived, or that no linked peer or mailbox has.
    pub(super) fn wake_value_waiters(&mut self) {
        let (replica, is_reading) = (&self.replica, self.mailbox_reads > 0);
        self.value_waiters.retain(|(awaited, _)| match awaited {
            Awaited::Some(dots) => dots
                .iter()
                .any(|dot| replica.is_awaited(dot) || is_reading && replica.store().is_deferred(dot)),
            Awaited::All => replica.is_fetching() || is_reading && replica.store().deferred_count() > 0,
        });
    }

    pub(super) fn load(&mut self, peer: Peer, refs: Vec<ValueRef>) {
        let reader = self.reader();
        self.loads.push_back(Load { peer, refs, reader });
    }

    fn reader(&self) -> Option<Arc<dyn StorageReader>> {
        self.storage.as_ref().map(|storage| Arc::clone(&storage.reader))
    }
}
