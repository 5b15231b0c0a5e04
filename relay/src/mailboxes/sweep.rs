//! Deletes expired data and the objects of requests that have failed, and marks missing objects,
//! after the start and then regularly. In a folder it visits all mailboxes, and so measures them.
//! In a database it visits those that are due.

use std::{collections::HashSet, sync::Arc, time::Duration};

use tokio::time::{Instant, MissedTickBehavior};

use super::{
    Mailboxes,
    clock::Now,
    journal::Cause,
    mailbox::{GARBAGE_RETENTION, Mailbox, Mode},
    refusal::Refusal,
    scan::{Scan, has_contents},
    seconds_now,
};
use crate::{
    metrics,
    storage::{Catalog, Name, ObjectId, Queries},
};

const SWEEP_INTERVAL: Duration = Duration::from_hours(1);

/// The pause before the failed parts of a sweep are repeated. It doubles each time.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// The longest time for which an unchanged mailbox in a database is left alone. The operator may
/// set or shorten the deadline meanwhile.
const POSTPONEMENT_MAX: Duration = Duration::from_hours(30 * 24);

/// In a folder, each mailbox is read whole in one of so many hours. Databases and buckets have
/// checksums of their own.
const SCRUB_HOURS: u64 = 30 * 24;

/// Interval at which the free space is measured while nobody uploads.
const ROOM_INTERVAL: Duration = Duration::from_secs(15);

/// How many unreadable mailboxes a line of the log names.
const NAMED_MAX: usize = 10;

impl Mailboxes {
    /// Sweeps until the task is dropped.
    pub(super) async fn sweep_regularly(self: Arc<Self>) {
        loop {
            let start = Instant::now();
            let mut retry_delay = RETRY_DELAY;
            let mut rest = None;
            loop {
                // After an error, `rest` stays as it is. The storage has reported it.
                if let Ok(failed) = self.sweep(rest.clone(), self.clock.at(seconds_now())).await {
                    rest = Some(failed);
                }
                if rest.as_ref().is_some_and(Vec::is_empty) || start.elapsed() + retry_delay >= SWEEP_INTERVAL {
                    break;
                }
                tokio::time::sleep(retry_delay).await;
                retry_delay *= 2;
            }
            tokio::time::sleep_until(start + SWEEP_INTERVAL).await;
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

    /// Keeps the metrics of the disk and of the mailboxes up to date, until the task is dropped.
    pub(super) async fn watch_room(self: Arc<Self>) {
        let mut ticks = tokio::time::interval(ROOM_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let measure = |mailboxes: &Self| Ok((mailboxes.storage.room()?, mailboxes.ledger.usage("")?));
            // Both report their result, or their failure.
            let _ = self.run(Mode::Read, measure).await;
        }
    }

    /// Sweeps once. In a folder, `first_bytes` selects the mailboxes whose names begin so. Returns
    /// the first bytes to try again.
    pub(super) async fn sweep(self: &Arc<Self>, first_bytes: Option<Vec<u8>>, now: Now) -> Result<Vec<u8>, Refusal> {
        let listing = match &self.ledger.catalog {
            Catalog::Listing(listing) => listing,
            Catalog::Queries(queries) => return self.sweep_due(queries, now).await.map(|()| Vec::new()),
        };
        let clean = move |mailboxes: &Self, mailbox: &mut Mailbox, listed: &[ObjectId]| {
            mailboxes.clean(mailbox, listed, now)?;
            Ok(Some(mailbox.blobs.name).filter(|name| is_scrub_due(*name, now)))
        };
        let Scan {
            results,
            mut unreadable,
        } = self.scan(listing, first_bytes, now.latest, clean).await?;
        self.ledger.counted.set_measured(unreadable.len());
        tracing::debug!(bytes = self.ledger.counted.of("").1.bytes, "measured the mailboxes");
        for name in results {
            if self.verify_mailbox(name, now.latest).await.is_err() {
                unreadable.push((name.as_bytes()[0], name.to_string()));
            }
        }
        self.report_skipped(&unreadable);
        let mut failed = Vec::from_iter(unreadable.into_iter().map(|(first_byte, _)| first_byte));
        failed.dedup();
        Ok(failed)
    }

    /// Cleans the mailboxes that are due. Each comes again in a day, unless it is found at rest.
    async fn sweep_due(self: &Arc<Self>, queries: &Arc<dyn Queries>, now: Now) -> Result<(), Refusal> {
        let postponing = Arc::clone(queries);
        let clean = move |mailboxes: &Self, mailbox: &mut Mailbox, _: &[ObjectId]| {
            mailboxes.clean(mailbox, &mailbox.blobs.list()?, now)?;
            let is_at_rest = !mailbox.is_changed() && !mailbox.has_expiring_parts();
            if let Some(version) = mailbox.blobs.stored.version().filter(|_| is_at_rest) {
                postponing.postpone(mailbox.blobs.name, version, mailboxes.time_until_expiry(mailbox, now))?;
            }
            Ok(None::<()>)
        };
        let mut scan = Scan::default();
        loop {
            let queries = Arc::clone(queries);
            let due = self.run(Mode::Read, move |_| Ok(queries.claim_due()?)).await?;
            if due.is_empty() {
                self.report_skipped(&scan.unreadable);
                return Ok(());
            }
            self.visit_named(due, now.latest, clean.clone(), &mut scan).await?;
        }
    }

    fn time_until_expiry(&self, mailbox: &Mailbox, now: Now) -> Duration {
        let Some(deadline) = self.options.deadline.filter(|_| mailbox.size() > 0) else {
            return POSTPONEMENT_MAX;
        };
        let age = Duration::from_secs(now.earliest.saturating_sub(mailbox.index().visited));
        (deadline.saturating_sub(age) + SWEEP_INTERVAL).min(POSTPONEMENT_MAX)
    }

    fn report_skipped(&self, unreadable: &[(u8, String)]) {
        metrics::set(&self.metrics.unreadable_mailboxes, unreadable.len());
        if !unreadable.is_empty() {
            let named = Vec::from_iter(unreadable.iter().take(NAMED_MAX).map(|(_, path)| &**path));
            let (count, paths) = (unreadable.len(), named.join(", "));
            tracing::warn!(count, paths, "the sweep has skipped mailboxes that it cannot read");
        }
    }

    /// Deletes the expired data and the unused objects of one mailbox.
    fn clean(&self, mailbox: &mut Mailbox, listed: &[ObjectId], now: Now) -> Result<(), Refusal> {
        if !has_contents(mailbox)? {
            return clean_remains(mailbox, listed, now);
        }
        let age = Duration::from_secs(now.earliest.saturating_sub(mailbox.index().visited));
        if self.options.deadline.is_some_and(|deadline| age > deadline) {
            return Ok(mailbox.delete(Cause::Expired)?);
        }
        if now.is_trusted {
            mailbox.correct_future_visit();
        }
        let mut present = HashSet::<_>::from_iter(listed.iter().copied());
        for missing in self.storage.missing(mailbox.blobs.name)? {
            present.remove(&missing);
        }
        mailbox.verify(&|id, is_marked| is_marked || !present.contains(&id))?;
        mailbox.end_waits(now.earliest);
        mailbox.trim(self.options.mailbox_bytes, now.earliest);
        mailbox.collect_garbage(now.earliest.saturating_sub(GARBAGE_RETENTION))?;
        Ok(mailbox.collect_unused(listed, now.earliest)?)
    }
}

fn is_scrub_due(name: Name, now: Now) -> bool {
    let turn = u16::from_le_bytes([name.as_bytes()[1], name.as_bytes()[2]]);
    (now.latest / 3_600 + u64::from(turn)).is_multiple_of(SCRUB_HOURS)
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
