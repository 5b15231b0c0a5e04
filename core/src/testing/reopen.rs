//! Opening a replica from the batches that it has handed to storage.

use crate::{
    disk::{DiskReader, Maintenance, Sizes, StoragePlanner},
    ordered::OrderedMap,
    replica::{BatchId, Config, Opener, OpeningError, Replica},
    store::Batch,
    time::Timestamp,
};

/// Writes batches to an empty disk and opens the replica on it, as after a restart.
///
/// # Errors
/// If the batches do not form a valid replica.
pub fn reopen(
    config: Config,
    now: Timestamp,
    batches: impl IntoIterator<Item = Batch>,
) -> Result<Replica, OpeningError> {
    let empty = Replica::new(config.clone(), now);
    let sizes = Sizes {
        // The journal is never truncated, because no replica holds the entries for the pages.
        journal_bytes_max: usize::MAX,
        ..Sizes::default()
    };
    let mut planner = StoragePlanner::new(config.store, sizes);
    for (id, batch) in (0..).zip(batches) {
        planner.push(BatchId(id), batch);
    }
    while !planner.prepare() {}
    let mut records = OrderedMap::new();
    if let Some((_, transaction)) = planner.next_transaction(empty.store(), Maintenance::None) {
        transaction.apply(&mut records);
    }
    let reader = DiskReader::new(config.store, sizes);
    let opened = Opener::new(config, now, reader).open_all(records)?;
    Ok(opened.map_or(empty, |opened| opened.replica))
}
