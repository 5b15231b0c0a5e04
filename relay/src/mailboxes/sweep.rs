//! Visits all mailboxes after the start and then regularly: measures them, and deletes expired data
//! and the objects of requests that have failed.

use std::{
    collections::{BTreeSet, HashSet},
    sync::Arc,
    time::Duration,
};

use futures::{StreamExt as _, stream};
use tokio::time::{Instant, MissedTickBehavior};

use super::{
    Mailboxes,
    access::Access,
    clock::Now,
    index::StoredIndex,
    journal::Cause,
    mailbox::{GARBAGE_RETENTION, Mailbox, Mode},
    refusal::Refusal,
    seconds_now,
};
use crate::storage::{Name, ObjectId};

/// The pause before the failed parts of a sweep are repeated. It doubles each time.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Interval at which the free space is measured while nobody uploads.
const ROOM_INTERVAL: Duration = Duration::from_secs(15);

/// How many unreadable mailboxes a line of the log names.
const NAMED_MAX: usize = 10;

/// Work on each mailbox, which gets the objects that a listing has found there.
pub(super) trait ScanWork<T>:
    Fn(&Mailboxes, &mut Mailbox, &[ObjectId]) -> Result<Option<T>, Refusal> + Clone + Send + Sync + 'static
{
}

impl<T, F> ScanWork<T> for F where
    F: Fn(&Mailboxes, &mut Mailbox, &[ObjectId]) -> Result<Option<T>, Refusal> + Clone + Send + Sync + 'static
{
}

/// The outcome of a visit to many mailboxes.
#[derive(Debug)]
pub(super) struct Scan<T> {
    pub(super) results: Vec<T>,
    /// The mailboxes and the outer folders that had to be skipped: their first bytes and paths.
    pub(super) unreadable: Vec<(u8, String)>,
}

impl Mailboxes {
    /// Sweeps until the task is dropped.
    pub(super) async fn sweep_regularly(self: Arc<Self>) {
        let interval = self.storage.sweep_plan().interval;
        loop {
            let start = Instant::now();
            let mut retry_delay = RETRY_DELAY;
            let mut rest = None;
            loop {
                // After an error, `rest` stays as it is. The storage has reported it.
                if let Ok(failed) = self.sweep(rest.clone(), self.clock.at(seconds_now())).await {
                    rest = Some(failed);
                }
                if rest.as_ref().is_some_and(Vec::is_empty) || start.elapsed() + retry_delay >= interval {
                    break;
                }
                tokio::time::sleep(retry_delay).await;
                retry_delay *= 2;
            }
            tokio::time::sleep_until(start + interval).await;
            self.clock.advance(start.elapsed(), seconds_now());
            let save = self.run(Mode::Change, |mailboxes| {
                mailboxes.clock.save(&*mailboxes.storage, &mailboxes.metrics);
                Ok(())
            });
            if save.await.is_err() {
                return;
            }
        }
    }

    /// Keeps the metrics of the disk up to date, until the task is dropped.
    pub(super) async fn watch_room(self: Arc<Self>) {
        let mut ticks = tokio::time::interval(ROOM_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            // The storage reports the result, or its failure.
            let _ = self.run(Mode::Read, |mailboxes| Ok(mailboxes.storage.room()?)).await;
        }
    }

    /// Sweeps the mailboxes whose names begin with some bytes, or else all. Returns the first bytes
    /// of those that it had to skip.
    pub(super) async fn sweep(self: &Arc<Self>, first_bytes: Option<Vec<u8>>, now: Now) -> Result<Vec<u8>, Refusal> {
        let clean = move |mailboxes: &Self, mailbox: &mut Mailbox, listed: &[ObjectId]| {
            mailboxes.clean(mailbox, listed, now).map(|()| None::<()>)
        };
        let Scan { unreadable, .. } = self.scan(first_bytes, now.latest, clean).await?;
        self.quota.usage.set_measured(unreadable.len());
        tracing::debug!(bytes = self.quota.usage.total(), "measured the mailboxes");
        if !unreadable.is_empty() {
            let named = Vec::from_iter(unreadable.iter().take(NAMED_MAX).map(|(_, path)| &**path));
            let (count, paths) = (unreadable.len(), named.join(", "));
            tracing::warn!(count, paths, "the sweep has skipped mailboxes that it cannot read");
        }
        let mut failed = Vec::from_iter(unreadable.into_iter().map(|(first_byte, _)| first_byte));
        failed.dedup();
        Ok(failed)
    }

    /// Runs work on the mailboxes whose names begin with some bytes, or else on all. A mailbox that
    /// fails does not keep the others from their turn.
    pub(super) async fn scan<T: Send + 'static>(
        self: &Arc<Self>,
        first_bytes: Option<Vec<u8>>,
        now: u64,
        work: impl ScanWork<T>,
    ) -> Result<Scan<T>, Refusal> {
        let mut counted = self.quota.usage.names();
        let first_bytes = match first_bytes {
            Some(first_bytes) => BTreeSet::from_iter(first_bytes),
            None => {
                let stored = self.run(Mode::Read, |mailboxes| Ok(mailboxes.storage.first_bytes()?));
                stored.await?.into_iter().chain(counted.keys().copied()).collect()
            }
        };
        let parts = stream::iter(first_bytes).map(|first_byte| {
            let counted = counted.remove(&first_byte).unwrap_or_default();
            self.scan_part(first_byte, counted, now, work.clone())
        });
        let mut parts = parts.buffer_unordered(self.storage.sweep_plan().threads);
        let mut whole = Scan::default();
        while let Some(part) = parts.next().await.transpose()? {
            whole.results.extend(part.results);
            whole.unreadable.extend(part.unreadable);
        }
        Ok(whole)
    }

    /// Fails only if the relay stops.
    async fn scan_part<T: Send + 'static>(
        self: &Arc<Self>,
        first_byte: u8,
        mut counted: HashSet<Name>,
        now: u64,
        work: impl ScanWork<T>,
    ) -> Result<Scan<T>, Refusal> {
        let mut scan = Scan::default();
        let list = move |mailboxes: &Self| Ok(mailboxes.storage.list(first_byte)?);
        let found = match self.run(Mode::Read, list).await {
            Ok(found) => found,
            Err(Refusal::Stopping) => return Err(Refusal::Stopping),
            Err(_) => {
                scan.unreadable.push((first_byte, format!("{first_byte:02x}")));
                return Ok(scan);
            }
        };
        // Another process may have deleted a mailbox that this one still counts. A visit corrects
        // that.
        found.iter().for_each(|(name, _)| _ = counted.remove(name));
        let unlisted = counted.into_iter();
        for (name, listed) in found.into_iter().chain(unlisted.map(|name| (name, Ok(Vec::new())))) {
            let (access, work) = (Access::of_operator(name, now), work.clone());
            let visit = async {
                let listed = Arc::new(listed?);
                let work = move |mailboxes: &Self, mailbox: &mut Mailbox| work(mailboxes, mailbox, &listed);
                self.update(&access, work).await
            };
            match visit.await {
                Ok(result) => scan.results.extend(result),
                Err(Refusal::Stopping) => return Err(Refusal::Stopping),
                Err(_) => scan.unreadable.push((first_byte, name.to_string())),
            }
        }
        Ok(scan)
    }

    /// Deletes the expired data and the unused objects of one mailbox.
    fn clean(&self, mailbox: &mut Mailbox, listed: &[ObjectId], now: Now) -> Result<(), Refusal> {
        if !has_contents(mailbox)? {
            return clean_remains(mailbox, listed, now);
        }
        if now.earliest.saturating_sub(mailbox.index().visited) > self.options.retention.as_secs() {
            return Ok(mailbox.delete(Cause::Expired)?);
        }
        if now.is_trusted {
            mailbox.correct_future_visit();
        }
        mailbox.trim(self.options.mailbox_bytes, now.earliest);
        mailbox.collect_garbage(now.earliest.saturating_sub(GARBAGE_RETENTION))?;
        Ok(mailbox.collect_unused(listed, now.earliest)?)
    }
}

impl<T> Default for Scan<T> {
    fn default() -> Self {
        Self {
            results: Vec::new(),
            unreadable: Vec::new(),
        }
    }
}

/// Returns whether a listed mailbox has any contents.
///
/// # Errors
/// [`Refusal::Damaged`] if nothing says what its objects are. They stay, because the operator may
/// have a backup of the index, or may be restoring it right now.
pub(super) fn has_contents(mailbox: &Mailbox) -> Result<bool, Refusal> {
    match mailbox.blobs.stored {
        // It may have been deleted since the listing.
        StoredIndex::Missing if mailbox.blobs.list()?.is_empty() => Ok(false),
        StoredIndex::Missing | StoredIndex::Damaged(_) => Err(Refusal::Damaged),
        StoredIndex::Intact(..) => Ok(mailbox.size() > 0),
    }
}

/// Removes the remains of a deleted mailbox. Its objects may be from an interrupted deletion, or
/// from a backup whose index is still to come. So they are set aside like other unused ones.
fn clean_remains(mailbox: &mut Mailbox, listed: &[ObjectId], now: Now) -> Result<(), Refusal> {
    let is_taken_down = mailbox.index().is_taken_down;
    if mailbox.blobs.stored.intact().is_none() || is_taken_down && listed.is_empty() {
        Ok(())
    } else if is_taken_down || mailbox.blobs.list()?.is_empty() {
        Ok(mailbox.delete(Cause::Unused)?)
    } else {
        Ok(mailbox.collect_unused(listed, now.earliest)?)
    }
}
