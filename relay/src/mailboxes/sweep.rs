//! Visits all mailboxes after the start and then regularly: measures them, and deletes expired data
//! and the objects of requests that have failed.

use std::{
    collections::HashSet,
    io,
    sync::{Arc, Weak},
    time::{Duration, Instant},
};

use futures::{StreamExt as _, stream};

use super::{
    MailboxOptions, Shared,
    mailbox::{GARBAGE_RETENTION, Mailbox},
    refusal::Refusal,
    seconds_now,
};
use crate::storage::ObjectId;

/// The pause before an incomplete sweep is repeated. It doubles each time.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Sweeps until the relay stops.
pub(super) async fn run(shared: Weak<Shared>) -> Option<()> {
    let plan = shared.upgrade()?.storage.sweep_plan();
    let mut retry_delay = RETRY_DELAY;
    loop {
        let start = Instant::now();
        let parts = stream::iter(0..=u8::MAX).map(|first_byte| sweep(shared.clone(), first_byte));
        let results: Vec<_> = parts.buffer_unordered(plan.threads).collect().await;
        let delay = match results.into_iter().collect() {
            Ok(()) => {
                let shared = shared.upgrade()?;
                shared.quota.usage.set_complete();
                tracing::debug!(bytes = shared.quota.usage.total(), elapsed = ?start.elapsed(), "measured all mailboxes");
                retry_delay = RETRY_DELAY;
                plan.interval
            }
            Err(Refusal::Stopping) => return None,
            Err(refusal) => {
                tracing::warn!(?refusal, "cannot measure all mailboxes");
                retry_delay = plan.interval.min(2 * retry_delay);
                retry_delay
            }
        };
        tokio::time::sleep(delay).await;
    }
}

/// Sweeps the mailboxes whose names begin with a byte, one at a time.
async fn sweep(shared: Weak<Shared>, first_byte: u8) -> Result<(), Refusal> {
    let upgrade = || shared.upgrade().ok_or(Refusal::Stopping);
    let storage = Arc::clone(&upgrade()?.storage);
    let found = tokio::task::spawn_blocking(move || storage.list(first_byte)).await;
    let mut result = Ok(());
    for (name, objects) in found.map_err(io::Error::other)?? {
        let sweep = move |shared: &Shared| {
            shared.update(name, "", seconds_now(), |mailbox| {
                Ok(sweep_one(&shared.options, mailbox, &objects)?)
            })
        };
        match upgrade()?.with_lock(name, sweep).await {
            Err(Refusal::Stopping) => return Err(Refusal::Stopping),
            Err(refusal) => result = Err(io::Error::other(format!("{name}: {refusal:?}")).into()),
            Ok(()) => {}
        }
    }
    result
}

/// Deletes the unused objects and the expired data of one mailbox.
///
/// `listed` must have been taken from the storage before the index was read. A later listing could
/// contain objects that only a newer index refers to, and these would look unused.
pub(super) fn sweep_one(options: &MailboxOptions, mailbox: &mut Mailbox, listed: &[ObjectId]) -> io::Result<()> {
    // A damaged index reads as empty, so all objects would look unused. They are kept, because the
    // operator may have a backup of the index.
    if mailbox.is_damaged {
        return Ok(());
    }
    let used: HashSet<_> = if listed.is_empty() {
        HashSet::new()
    } else {
        mailbox.objects()?.into_iter().collect()
    };
    let unused: Vec<_> = listed.iter().copied().filter(|id| !used.contains(id)).collect();
    if !unused.is_empty() {
        mailbox.drop_objects(unused);
    }
    if mailbox.time_since(mailbox.index().visited) > options.retention.as_secs() {
        return mailbox.delete();
    }
    mailbox.trim(options.mailbox_bytes);
    mailbox.collect_garbage(GARBAGE_RETENTION)
}
