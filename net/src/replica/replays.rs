//! Gives the replica the events of packs, backups and the stored stage.

use std::time::Duration;

use futures::channel::oneshot;
use gossipstore_core::{
    id::Peer,
    ordered::OrderedMap,
    replica::{Input, Replay},
    sync::SessionError,
    time::Timestamp,
};

use super::SharedReplica;
use crate::error::{Ended, StoreError};
use crate::storage::PendingFor;

/// How long other sources wait for one that has stalled.
pub(crate) const LEASE_TIME: Duration = Duration::from_secs(8);

/// Whether a replay has made events visible, or why it was refused.
pub(crate) type Replayed = Result<bool, SessionError>;

#[derive(Debug, Default)]
pub(super) struct Replays {
    /// The callers, each with the name under which its progress is reported.
    pending: OrderedMap<Peer, (oneshot::Sender<Replayed>, Option<String>)>,
    /// The holder of the [`Lease`], and its end.
    lease: Option<(Peer, Timestamp)>,
}

/// The right to be the only source of a long transfer, so that no event is downloaded twice.
pub(crate) struct Lease<'a> {
    store: &'a SharedReplica,
    holder: Peer,
}

impl Replays {
    pub(super) fn name(&self, peer: Peer) -> Option<String> {
        self.pending.get(&peer)?.1.clone()
    }

    pub(super) fn on_replayed(&mut self, peer: Peer, result: Replayed) {
        if let Some((caller, _)) = self.pending.remove(&peer) {
            // An error means that the caller has dropped its future.
            let _ = caller.send(result);
        }
    }
}

impl SharedReplica {
    /// Resolves when the replica has taken or refused the events.
    pub(crate) fn replay(&self, replay: Replay, name: Option<String>) -> PendingFor<'_, Result<Replayed, StoreError>> {
        Box::pin(async move {
            let (caller, replayed) = oneshot::channel();
            {
                let mut state = self.lock();
                state.phase.check_open()?;
                let peer = state.links.next_local_number();
                state.waiters.replays.pending.insert(peer, (caller, name));
                let replay = replay.into();
                state.feed(Input::Replay { peer, replay });
            }
            self.node.wake();
            let replayed = replayed.await;
            // The end of the node drops the caller.
            replayed.map_err(|_| self.phase().check_open().err().unwrap_or(Ended::Closed).into())
        })
    }

    /// Waits until the replayed events are durable (backpressure). A device whose disk fails can
    /// still read.
    pub(crate) async fn wait_for_disk(&self) {
        if let Some(durable) = self.durable() {
            let _ = durable.await;
        }
    }

    /// Notes that a task begins or ends to replay. Readers wait for the values that it may bring.
    pub(crate) fn set_replaying(&self, is_replaying: bool) {
        let state = &mut *self.lock();
        state.waiters.set_replaying(is_replaying, &state.replica);
    }
}

impl<'a> Lease<'a> {
    /// Returns a lease that is not held yet.
    pub(crate) fn new(store: &'a SharedReplica) -> Self {
        let holder = store.lock().links.next_local_number();
        Self { store, holder }
    }

    /// Takes or extends the lease. Returns `false` if another source is at work.
    pub(crate) fn renew(&self) -> bool {
        let mut state = self.store.lock();
        let now = state.clock.now();
        let is_free = state
            .waiters
            .replays
            .lease
            .is_none_or(|(holder, until)| holder == self.holder || until <= now)
            && !state.replica.is_receiving();
        if is_free {
            let until = now + LEASE_TIME;
            state.waiters.replays.lease = Some((self.holder, until));
            drop(state);
            // This fails only if the store is closed.
            let _ = self.store.try_feed(Input::DeclineBacklogs { until });
        }
        is_free
    }
}

impl Drop for Lease<'_> {
    fn drop(&mut self) {
        let held = self
            .store
            .lock()
            .waiters
            .replays
            .lease
            .take_if(|(holder, _)| *holder == self.holder);
        if held.is_some() {
            let until = self.store.now();
            let _ = self.store.try_feed(Input::DeclineBacklogs { until });
        }
    }
}
