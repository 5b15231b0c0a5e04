//! Removes the dead data that live entries still hold: expired entries, and the replaced values
//! that no write has pruned in passing (`core/PROTOCOL.md`, "Dead data").

use std::{iter, time::Duration};

use gossipstore_core::{
    replica::{Command, Input, Operation, Replica, WriteBatch},
    rows::Sweep,
};

use super::SharedReplica;
use crate::{error::StoreError, runtime::yield_now::YieldNow};

/// The least time between a change and the sweep after it: in a new opening, and later. A random
/// delay of up to the same length is added, so that mostly one writer prunes a row.
const FIRST_SWEEP_DELAY: Duration = Duration::from_secs(30);
const SWEEP_DELAY: Duration = Duration::from_mins(2);

/// Sweeps the store after its changes. It never ends.
pub(crate) async fn maintain(store: &SharedReplica) {
    let mut delay = FIRST_SWEEP_DELAY;
    loop {
        let [jitter] = store.environment().random_bytes().unwrap_or_default();
        store.sleep(delay + delay * u32::from(jitter) / 256).await;
        delay = SWEEP_DELAY;
        let change = store.read(Replica::last_change);
        // Offline, its events would count as unsaved, although the person has written nothing.
        let is_swept = store.can_send_writes() && prune(store).await.is_ok();
        if is_swept {
            // This fails only if the disk does, and the next turn then finds no work.
            let _ = store.until_stored(|replica| replica.last_change() != change).await;
        }
    }
}

/// Returns whether [`clean_up`] would write. It looks at all rows at once.
pub(crate) fn is_needed(store: &SharedReplica) -> bool {
    let mut sweep = Sweep::new(store.lock().swept.clone());
    store.read_with_roster(|replica, roster, _| {
        let mut found = iter::from_fn(|| sweep.next_rows(replica.store())).flatten();
        roster.is_writer() && (replica.store().has_expired_entries() || roster.can_prune() && found.next().is_some())
    })
}

/// Removes all dead data now, as far as this member may.
pub(crate) async fn clean_up(store: &SharedReplica) -> Result<(), StoreError> {
    delete_expired(store).await?;
    prune(store).await
}

/// Deletes the entries that have expired by both clocks.
pub(crate) async fn delete_expired(store: &SharedReplica) -> Result<(), StoreError> {
    let state = |replica: &Replica| replica.store().has_expired_entries().then(|| replica.store().deaths());
    let mut before = None;
    // Each turn deletes as many as fit a transaction.
    while let Some(deaths) = store.read(state).filter(|deaths| before != Some(*deaths)) {
        before = Some(deaths);
        store.try_feed(Input::DeleteExpired)?;
        store.until_stored(|replica| !replica.has_work()).await?;
    }
    Ok(())
}

async fn prune(store: &SharedReplica) -> Result<(), StoreError> {
    if !store.read_roster(|roster, _| roster.is_writer() && roster.can_prune()) {
        return Ok(());
    }
    let began = store.read(|replica| (!replica.awaits_values()).then(|| replica.vector().clone()));
    let mut sweep = Sweep::new(store.lock().swept.clone());
    let mut yield_now = YieldNow::default();
    while let Some(rows) = store.read(|replica| sweep.next_rows(replica.store())) {
        if !rows.is_empty() {
            let mut batch = WriteBatch::atomic(rows.into_iter().map(Operation::Prune));
            let evicted = store.read(|replica| batch.evicted_values(replica.store()));
            let loaded = store.load(evicted).await?.into_iter();
            batch
                .values
                .extend(loaded.filter_map(|(value_ref, value)| Some((value_ref.dot, value?))));
            store.command(Command::Write(batch.into()), None).await?;
        }
        if !sweep.is_done() {
            yield_now.wait().await;
        }
    }
    if let Some(began) = began {
        store.lock().swept = began;
    }
    Ok(())
}

impl SharedReplica {
    /// Returns whether a write would soon have a copy, or can never get one.
    fn can_send_writes(&self) -> bool {
        let has_relays = self.read_roster(|roster, _| !roster.membership().relays.is_empty());
        !has_relays || !self.read(Replica::is_offline)
    }
}
