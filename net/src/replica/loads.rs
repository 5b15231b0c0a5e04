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
const KEPT_BYTES: usize = 1024 * 1024;

impl SharedReplica {
    /// Calls `read` and returns its result if all values that it needed were in memory or in
    /// `values`.
    pub(crate) fn try_read<T>(
        &self,
        read: &mut impl FnMut(&Replica, &mut Values) -> T,
        values: &mut Values,
    ) -> Option<T> {
        let mut state = self.lock();
        let whole = read(&state.replica, values);
        if !values.missing.is_empty() {
            values.used.clear();
            return None;
        }
        state.replica.touch(&values.used);
        if !values.read.is_empty() {
            let mut room = KEPT_BYTES;
            let values = std::mem::take(&mut values.read).into_iter();
            let values = values.filter(|(_, value)| {
                let Some(value) = value else { return true };
                let is_kept = room > 0;
                room = room.saturating_sub(value.len());
                is_kept
            });
            let values = values.collect();
            state.feed(Input::Loaded { peer: None, values });
            // The replica may ask peers for values that the storage has lost, which the node has to
            // send.
            self.node.wake();
        }
        Some(whole)
    }

    /// Reads values from the storage.
    pub(crate) fn load(
        &self,
        absent: Vec<ValueRef>,
    ) -> impl Future<Output = Result<Vec<Loaded>, StorageError>> + use<> {
        reads::load(self.lock().reader(), absent)
    }

    /// Has the replica ask peers for values that the storage does not have. Resolves when the
    /// values are here, or when no linked peer has them.
    pub(crate) fn fetch(&self, dots: Vec<Dot>) -> impl Future<Output = ()> + use<> {
        let answer = {
            let mut state = self.lock();
            let values = dots.iter().map(|dot| (*dot, None)).collect();
            state.feed(Input::Loaded { peer: None, values });
            state.feed(Input::AwaitValues { dots: dots.clone() });
            state.wait_for(Lacking::Some(dots))
        };
        self.node.wake();
        // The sender is dropped when the wait is over, so there is no value to return.
        answer.map(drop)
    }

    /// Resolves when all values that are being fetched are here, or when no linked peer has the
    /// rest.
    pub(crate) fn fetch_all(&self) -> impl Future<Output = ()> + use<> {
        self.lock().wait_for(Lacking::All).map(drop)
    }

    /// Takes the requested loads, for the node to run.
    pub(crate) fn take_loads(&self) -> VecDeque<Load> {
        std::mem::take(&mut self.lock().loads)
    }

    /// Handles the values that a load has read for a session. `None` stands for a value that the
    /// storage does not have.
    pub(crate) fn loaded(&self, peer: Peer, loaded: Vec<Loaded>) {
        let values = loaded.into_iter().map(|(absent, value)| (absent.dot, value));
        let (peer, values) = (Some(peer), values.collect());
        self.feed(Input::Loaded { peer, values });
    }
}

/// The values that a reader waits for.
#[derive(Debug)]
pub(super) enum Lacking {
    /// The values of these entries.
    Some(Vec<Dot>),
    /// All values that are being fetched.
    All,
}

impl State {
    fn wait_for(&mut self, lacking: Lacking) -> oneshot::Receiver<()> {
        let (reader, answer) = oneshot::channel();
        self.readers.push((lacking, reader));
        self.answer_readers();
        answer
    }

    /// Resolves the readers whose values have arrived, or that no linked peer has.
    pub(super) fn answer_readers(&mut self) {
        let replica = &self.replica;
        self.readers.retain(|(lacking, _)| match lacking {
            Lacking::Some(dots) => dots.iter().any(|dot| replica.is_awaited(dot)),
            Lacking::All => replica.is_fetching(),
        });
    }

    pub(super) fn load(&mut self, peer: Peer, absent: Vec<ValueRef>) {
        let reader = self.reader();
        self.loads.push_back(Load { peer, absent, reader });
    }

    fn reader(&self) -> Option<Arc<dyn StorageReader>> {
        self.storage.as_ref().map(|storage| Arc::clone(&storage.reader))
    }
}
