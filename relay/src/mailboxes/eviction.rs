//! Makes room in a full relay, by deleting the mailboxes that nobody has visited for longest.
//!
//! A mailbox may be the only copy of a store that is opened once a year. So unless the operator has
//! set a deadline, age alone deletes none.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;

use super::{
    Mailboxes,
    access::Access,
    clock::Now,
    journal::Cause,
    mailbox::{Mailbox, Mode},
    refusal::Refusal,
    seconds_now,
};
use crate::storage::{Name, ObjectId};

/// Seconds without a visit after which a mailbox gives way to new data.
const IDLE_AFTER: u64 = 90 * 24 * 60 * 60;

/// How long the result of a search is used, because it reads every index.
const SEARCH_INTERVAL: Duration = Duration::from_hours(1);

/// A mailbox that may give way.
#[derive(Debug)]
pub(super) struct Idle {
    name: Name,
    visited: u64,
    bytes: u64,
}

impl Mailboxes {
    /// Makes room after each request that has lacked it, until the task is dropped.
    pub(super) async fn evict_on_demand(self: Arc<Self>) {
        let (mut idle, mut next_search) = (Vec::new(), Instant::now());
        loop {
            let needed = self.quota.shortage().await;
            let now = self.clock.at(seconds_now());
            // The storage reports its failures, and the member tries again.
            if next_search <= Instant::now()
                && let Ok(found) = self.find_idle(now).await
            {
                idle = found;
                next_search = Instant::now() + SEARCH_INTERVAL;
            }
            let _ = self.evict(&mut idle, needed, now).await;
        }
    }

    /// Returns the mailboxes that may give way, the oldest last. With a deadline, there are none.
    pub(super) async fn find_idle(self: &Arc<Self>, now: Now) -> Result<Vec<Idle>, Refusal> {
        let select = move |_: &Self, mailbox: &mut Mailbox, _: &[ObjectId]| {
            Ok(is_idle(mailbox, now).then(|| Idle {
                name: mailbox.blobs.name,
                visited: mailbox.index().visited,
                bytes: mailbox.size(),
            }))
        };
        if self.options.deadline.is_some() {
            return Ok(Vec::new());
        }
        let mut idle = self.scan_all(now.latest, select).await?.results;
        idle.sort_unstable_by_key(|idle| std::cmp::Reverse(idle.visited));
        Ok(idle)
    }

    /// Deletes the oldest of these mailboxes until `needed` bytes fit. If even all would not be
    /// enough, it deletes none.
    pub(super) async fn evict(self: &Arc<Self>, idle: &mut Vec<Idle>, needed: u64, now: Now) -> Result<(), Refusal> {
        let mut available: u64 = idle.iter().map(|idle| idle.bytes).sum();
        loop {
            let lacking = self.run(Mode::Read, move |mailboxes| mailboxes.quota.lacking(needed));
            let lacking = lacking.await?;
            let Some(oldest) = idle.pop_if(|_| (1..=available).contains(&lacking)) else {
                return Ok(());
            };
            available -= oldest.bytes;
            // A member may have come since the search.
            let delete = move |_: &Self, mailbox: &mut Mailbox| match is_idle(mailbox, now) {
                true => Ok(mailbox.delete(Cause::Evicted)?),
                false => Ok(()),
            };
            self.update(&Access::of_operator(oldest.name, now.latest), delete)
                .await?;
        }
    }
}

fn is_idle(mailbox: &Mailbox, now: Now) -> bool {
    mailbox.size() > 0 && now.earliest.saturating_sub(mailbox.index().visited) > IDLE_AFTER
}
