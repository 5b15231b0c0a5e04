//! Learns the state of the others before a right is taken away.

use std::time::Duration;

use futures::{
    StreamExt as _,
    future::{Either, select},
    stream::FuturesUnordered,
};
use gossipstore_core::{
    mailbox::Packs,
    membership::{OperationId, PackHash, Role},
    roster::{Change, Impact, MemberError},
};

use super::{Members, MembersError};
use crate::{
    replica::{events::WatchedPrefixes, mailboxes::Mailbox},
    storage::Pending,
};

/// How long a change waits for the first mailbox, and then for the others. A slow relay must not
/// hold up a removal.
const READING_TIMEOUT: Duration = Duration::from_secs(30);
const STRAGGLER_TIMEOUT: Duration = Duration::from_secs(10);

/// The result of asking all mailboxes, by default for their lists.
pub(crate) struct Reading<T = Packs> {
    /// The number of mailboxes.
    count: usize,
    /// The answers of those that have given one.
    pub(super) lists: Vec<T>,
}

impl Members {
    /// Reads the mailboxes if a change needs that. Returns the packs that have to stay valid.
    pub(super) async fn prepare(&self, change: &Change, force: bool) -> Result<Vec<PackHash>, MembersError> {
        let preview = || self.store.read_roster(|roster, now| roster.preview(change, now));
        let announced = match preview() {
            Ok(impact) if !impact.takes_right && matches!(change, Change::SetRole(..)) => return Ok(Vec::new()),
            Ok(impact) => impact.demoted,
            // The log of a mailbox may have it.
            Err(MemberError::NoSuchMember | MemberError::NoSuchInvitation | MemberError::NotPresent) => Vec::new(),
            Err(error) => return Err(error.into()),
        };
        let mut reading = self.read_mailboxes(change).await;
        if reading.count > 1 && preview().is_ok_and(|impact| impact.demoted != announced) {
            // The first mailboxes have got no notice about the writers that a later one has named.
            reading = self.read_mailboxes(change).await;
        }
        if !force {
            reading.check_answered()?;
            self.check_informed(&reading, &preview()?).await?;
        }
        Ok(if preview()?.takes_right {
            reading.valid_packs()
        } else {
            Vec::new()
        })
    }

    /// Returns the lists of the mailboxes that answer, after merging their logs and announcing the
    /// demotions of a change.
    pub(super) async fn read_mailboxes(&self, change: &Change) -> Reading {
        self.ask(&|mailbox| mailbox.list_packs(change.clone())).await
    }

    /// Merges the logs of all mailboxes. One counts as an answer only if it then has the operation.
    pub(crate) async fn ask_for(&self, operation: Option<OperationId>) -> Reading<()> {
        let mut reading = self.ask(&|mailbox| mailbox.merge_logs(operation)).await;
        // Relays that keep no mailboxes must not pass for relays that have all answered.
        reading.count = reading.count.max(usize::from(!self.store.relays().is_empty()));
        reading
    }

    /// Returns the packs that have to stay valid after a lock-out.
    pub(super) async fn read_before_rekey(&self, change: &Change, force: bool) -> Result<Vec<PackHash>, MembersError> {
        let reading = self.read_mailboxes(change).await;
        if !force {
            reading.check(false)?;
        }
        Ok(reading.valid_packs())
    }

    async fn ask<T>(&self, question: &(dyn Fn(&dyn Mailbox) -> Pending<Option<T>> + Sync)) -> Reading<T> {
        let mut events = self.store.subscribe(Some(WatchedPrefixes::default()));
        while self.store.is_awaiting_token() && events.next().await.is_some() {}
        let mailboxes = self.store.mailboxes();
        // A relay that has failed earlier is tried again.
        let existing = || mailboxes.iter().filter(|mailbox| mailbox.exists());
        let mut questions: FuturesUnordered<_> = existing().map(|mailbox| question(&**mailbox)).collect();
        let mut lists = Vec::new();
        let mut deadline = self.store.sleep(READING_TIMEOUT);
        while let Either::Left((Some(list), _)) = select(questions.next(), &mut deadline).await {
            if list.is_some() && lists.is_empty() {
                deadline = self.store.sleep(STRAGGLER_TIMEOUT);
            }
            lists.extend(list);
        }
        // The question may have shown that a relay keeps no mailboxes.
        let count = existing().count();
        Reading { count, lists }
    }

    /// Waits until all own writes and files have a copy elsewhere.
    pub(super) async fn until_copied(&self) -> Result<(), MembersError> {
        let is_copied = || {
            let status = self.store.status();
            status.pending == 0 && status.files.pending == 0
        };
        self.wait_until(is_copied, READING_TIMEOUT)
            .await
            .then_some(())
            .ok_or(MembersError::UnsavedWrites)
    }

    async fn check_informed(&self, reading: &Reading, impact: &Impact) -> Result<(), MembersError> {
        let vector = self.store.read(|replica| replica.vector().clone());
        let has_stranded = |member| reading.lists.iter().any(|list| list.has_stranded_of(member, &vector));
        let has_asked_writer = || {
            self.has_heard_writer()
                || self.store.read_roster(|roster, _| {
                    let writers = roster
                        .log()
                        .members()
                        .iter()
                        .filter(|member| member.role >= Some(Role::Writer));
                    let mut ids = writers.map(|writer| writer.identity);
                    ids.all(|id| id == roster.keys().identity() || impact.demoted.contains(&id))
                })
        };
        if impact.ends_key && reading.lists.len() < reading.count {
            Err(MembersError::MailboxUnreachable)
        } else if impact.removed.iter().copied().any(has_stranded) {
            Err(MembersError::StrandedWrites)
        } else if impact.takes_right
            && reading.count == 0
            && !self.wait_until(has_asked_writer, STRAGGLER_TIMEOUT).await
        {
            Err(MembersError::NoWriterLinked)
        } else {
            Ok(())
        }
    }

    fn has_heard_writer(&self) -> bool {
        self.store.read_roster(|roster, _| roster.has_heard_writer())
    }

    /// Returns whether a condition has become true in time. Without a network, it does not wait.
    async fn wait_until(&self, condition: impl Fn() -> bool, timeout: Duration) -> bool {
        let mut events = self.store.subscribe(Some(WatchedPrefixes::default()));
        let mut deadline = self.store.sleep(timeout);
        while !condition()
            && (self.has_heard_writer() || !self.store.relays().is_empty() && !self.store.is_disconnected())
            && matches!(select(events.next(), &mut deadline).await, Either::Left((Some(_), _)))
        {}
        condition()
    }
}

impl<T> Reading<T> {
    /// Fails unless all mailboxes have answered, or with `force` one. Without any, it succeeds.
    pub(crate) fn check(&self, force: bool) -> Result<(), MembersError> {
        match force || self.lists.len() == self.count {
            true => self.check_answered(),
            false => Err(MembersError::MailboxUnreachable),
        }
    }

    pub(super) fn check_answered(&self) -> Result<(), MembersError> {
        match self.count > 0 && self.lists.is_empty() {
            true => Err(MembersError::MailboxUnreachable),
            false => Ok(()),
        }
    }
}

impl Reading {
    /// Returns the newest packs of each mailbox first: they also keep their parents valid.
    fn valid_packs(&self) -> Vec<PackHash> {
        let mut lists: Vec<_> = self.lists.iter().map(Packs::hashes).collect();
        let mut packs = Vec::new();
        while !lists.is_empty() {
            lists.retain_mut(|list| list.next_back().inspect(|pack| packs.push(*pack)).is_some());
        }
        packs
    }
}
