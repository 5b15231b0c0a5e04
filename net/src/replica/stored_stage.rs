//! The task that gives the replica the bundles on the disk; see `file_state::stage`.

use gossipstore_core::{files::Reference, replica::Replay, wire::Bundle};

use super::{SharedReplica, replays::Lease};
use crate::runtime::yield_now::YieldNow;

/// The disk catches up after so many replayed bundles, and their files make room.
const BUNDLES_PER_FLUSH: u64 = 32;

/// Replays and deletes the stored bundles. It never ends.
pub(crate) async fn maintain(store: &SharedReplica) {
    loop {
        match store.with_files(|files, _, _| files.stage.begin_pass()) {
            Some(changed) => changed.await,
            None => replay_all(store).await,
        }
    }
}

/// Resolves when the replica has all that it can use of the stored bundles.
pub(crate) async fn settled(store: &SharedReplica) {
    while let Some(changed) = store.with_files(|files, _, _| files.stage.unsettled()) {
        changed.await;
    }
}

async fn replay_all(store: &SharedReplica) {
    let lease = Lease::new(store);
    let mut yield_now = YieldNow::default();
    let mut from = 0;
    store.set_replaying(true);
    while let Some((number, file)) =
        store.with_files_and_replica(|files, replica, _| files.stage.next_bundle(from, replica))
    {
        from = number + 1;
        lease.renew();
        replay(store, number, file).await;
        yield_now.wait().await;
        if number % BUNDLES_PER_FLUSH == 0 {
            delete_applied(store).await;
        }
    }
    store.set_replaying(false);
    delete_applied(store).await;
}

async fn replay(store: &SharedReplica, number: u64, file: Reference) {
    let bytes = store.with_files(|files, _, _| files.load_part(file.id(), 0)).await;
    let bytes = bytes.ok().flatten().filter(|bytes| file.verifies(0, bytes, &[]));
    // A damaged bundle counts as empty. Its events are transferred again.
    let bundle = bytes.and_then(|bytes| Bundle::decode(&bytes).ok()).unwrap_or_default();
    let is_needed = {
        let state = &mut *store.lock();
        let writer_removals = state.roster.writer_removals();
        state
            .files
            .stage
            .on_read(number, &bundle.contents, &state.replica, writer_removals)
    };
    if is_needed {
        // The replica discards the stage if it refuses the bundle.
        let _ = store.replay(Replay::Bundle(bundle), None).await;
    }
}

async fn delete_applied(store: &SharedReplica) {
    store.wait_for_disk().await;
    store.with_files_and_replica(|files, replica, now| files.remove_applied_bundles(replica, now));
}
