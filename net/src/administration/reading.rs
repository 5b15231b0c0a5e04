//! Learns the state of the others before a right is taken away.

use std::{sync::Arc, time::Duration};

use futures::{
    FutureExt as _,
    future::{Either, select, select_all},
};
use gossipstore_core::{
    mailbox::Packs,
    membership::{PackHash, Role},
    roster::{Change, Impact, MemberError},
};

use super::{LockOutOptions, Members, MembersError};
use crate::{
    relay_view::{Mailbox, Question},
    replica::status::Condition,
    status::Status,
    transport::address::mailbox_url,
};

/// How long a change waits for the first mailbox, and then for the others. A slow relay must not
/// hold up a removal.
const READING_TIMEOUT: Duration = Duration::from_secs(30);
const STRAGGLER_TIMEOUT: Duration = Duration::from_secs(10);

/// How long it waits for the first log: the longest one, at 300 kbit/s. The request to a silent
/// relay ends much earlier by itself.
const LOG_TIMEOUT: Duration = Duration::from_mins(5);

/// The names of the options that go on without an answer, as an application spells them.
const FORCE: Option<&str> = Some("force");
const SKIP_SILENT_RELAYS: Option<&str> = Some("skipSilentRelays");

/// The result of asking all mailboxes.
pub(crate) struct Reading {
    /// The number of mailboxes.
    count: usize,
    /// The answers of those that have given one.
    pub(super) lists: Vec<Packs>,
    /// Their URLs.
    pub(super) urls: Vec<String>,
    /// Whether one of them is trusted; see [`Members::ask`].
    has_trusted: bool,
    /// Why the first of the others has given none.
    pub(crate) reason: String,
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
            // Merging the logs has changed which writers this change demotes. A mailbox that has
            // answered early may have got its notice for the former set, so all are asked again.
            reading = self.read_mailboxes(change).await;
        }
        if !force {
            reading.require_one(FORCE)?;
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
        self.ask(Question::Packs(change.clone()), &[], None).await
    }

    /// Merges the logs of all mailboxes.
    pub(crate) async fn merge_logs(&self) -> Reading {
        self.ask(Question::Log(None), &[], None).await
    }

    /// Asks all mailboxes. Those at the relays `trusted` are trusted, or all if none is there. Only
    /// a trusted answer satisfies `require_one`, and shortens the wait for the others. Otherwise a
    /// thief could add a relay of its own, which confirms a rekey at once and does not store it.
    ///
    /// With `grace`, the others count only if they answer within that time after the trusted ones.
    pub(crate) async fn ask(&self, question: Question, trusted: &[String], grace: Option<Duration>) -> Reading {
        self.store
            .wait_until(
                &|_: &Status| !self.store.with_relays(|relays| relays.is_awaiting_token()),
                None,
            )
            .await;
        let trusted = Vec::from_iter(trusted.iter().map(|relay| mailbox_url(relay)));
        let is_named = |mailbox: &Arc<dyn Mailbox>| trusted.iter().any(|url| url == mailbox.url());
        // The set is fixed here. A relay that has failed earlier is tried again.
        let mailboxes = self.store.with_relays(|relays| relays.handles());
        let existing = || mailboxes.iter().filter(|mailbox| mailbox.exists());
        let trusts_all = !existing().any(is_named) && grace.is_none();
        let is_required = |mailbox: &&Arc<dyn Mailbox>| grace.is_none() || is_named(mailbox);
        let mut awaited = existing().filter(is_required).count();
        let mut questions = Vec::from_iter(
            existing().map(|mailbox| mailbox.ask(question.clone()).map(move |answer| (answer, mailbox))),
        );
        let is_for_log = matches!(question, Question::Log(_));
        let mut lists = Vec::new();
        let mut urls = Vec::new();
        let mut has_trusted = false;
        let mut failure = None;
        let mut deadline = self.store.sleep(if is_for_log { LOG_TIMEOUT } else { READING_TIMEOUT });
        while !questions.is_empty()
            && (awaited > 0 || has_trusted)
            && let Either::Left((((answer, mailbox), _, rest), _)) = select(select_all(questions), &mut deadline).await
        {
            questions = rest;
            match answer {
                Ok(list) => {
                    urls.push(mailbox.url().into());
                    if (trusts_all || is_named(mailbox)) && !std::mem::replace(&mut has_trusted, true) {
                        deadline = self.store.sleep(STRAGGLER_TIMEOUT);
                    }
                    lists.push(list);
                }
                Err(reason) if is_required(&mailbox) => failure = failure.or(Some(reason)),
                Err(_) => {}
            }
            awaited -= usize::from(is_required(&mailbox));
            if let Some(grace) = grace.filter(|_| awaited == 0 && is_required(&mailbox)) {
                deadline = self.store.sleep(grace);
            }
        }
        // The question may have shown that a relay keeps no mailboxes.
        let has_answered = |mailbox: &&Arc<dyn Mailbox>| urls.iter().any(|url| url == mailbox.url());
        let count = existing()
            .filter(|mailbox| is_required(mailbox) || has_trusted && has_answered(mailbox))
            .count();
        let silence = if count == 0 {
            "the relays keep none"
        } else {
            "it takes too long"
        };
        Reading {
            // With a count of 0, `require_one` and `require_all` succeed. If the store has relays
            // but none keeps mailboxes, no relay has the log, so a question for it must fail.
            count: count.max(usize::from(
                is_for_log && !self.store.with_relays(|relays| relays.sockets().is_empty()),
            )),
            lists,
            urls,
            has_trusted,
            reason: failure.unwrap_or_else(|| silence.into()),
        }
    }

    /// Waits until all own writes and files have a copy elsewhere.
    pub(super) async fn until_copied(&self) -> Result<(), MembersError> {
        let is_copied = |status: &Status| status.pending == 0;
        self.wait_until(&is_copied, READING_TIMEOUT)
            .await
            .then_some(())
            .ok_or(MembersError::UnsavedWrites)
    }

    /// Fails if a change could lose joins, decisions or writes that this device has not seen:
    ///
    /// * A key ends, and a mailbox has not answered. It may have acts of that key.
    /// * A member is removed that has stranded writes.
    /// * The store has no mailbox, and other writers remain, but none has sent its log. They may
    ///   have let newcomers in.
    async fn check_informed(&self, reading: &Reading, impact: &Impact) -> Result<(), MembersError> {
        let vector = self.store.read(|replica| replica.vector().clone());
        let has_stranded = |member| reading.lists.iter().any(|list| list.has_stranded_of(member, &vector));
        let has_asked_writer = |_: &Status| {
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
            Err(reading.error(FORCE))
        } else if impact.removed.iter().copied().any(has_stranded) {
            Err(MembersError::StrandedWrites)
        } else if impact.takes_right
            && reading.count == 0
            && !self.wait_until(&has_asked_writer, STRAGGLER_TIMEOUT).await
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
    async fn wait_until(&self, condition: &dyn Condition, timeout: Duration) -> bool {
        let is_alone = |status: &Status| !self.has_heard_writer() && (status.relays.is_empty() || status.disconnected);
        self.store
            .wait_until(&|status: &Status| condition(status) || is_alone(status), Some(timeout))
            .await;
        condition(&self.store.status())
    }
}

impl Reading {
    /// Fails unless all mailboxes have answered. Without any, it succeeds, as do the next two.
    pub(crate) fn require_all(&self, option: Option<&'static str>) -> Result<(), MembersError> {
        (self.lists.len() >= self.count)
            .then_some(())
            .ok_or_else(|| self.error(option))
    }

    /// Fails unless a trusted mailbox has answered.
    pub(super) fn require_one(&self, option: Option<&'static str>) -> Result<(), MembersError> {
        (self.count == 0 || self.has_trusted)
            .then_some(())
            .ok_or_else(|| self.error(option))
    }

    /// Fails unless enough mailboxes have answered for a lock-out. No option helps if none has.
    pub(crate) fn require_for(&self, options: LockOutOptions) -> Result<(), MembersError> {
        self.require_one(None)?;
        match options.skip_silent_relays {
            true => Ok(()),
            false => self.require_all(SKIP_SILENT_RELAYS),
        }
    }

    fn error(&self, option: Option<&'static str>) -> MembersError {
        MembersError::MailboxUnreachable {
            reason: self.reason.clone(),
            option,
        }
    }

    /// Returns the valid packs, from each mailbox in turn, newest first. A policy or a rekey may
    /// have room for only the first ones, and a listed pack also keeps its ancestors valid.
    pub(super) fn valid_packs(&self) -> Vec<PackHash> {
        let mut lists: Vec<_> = self.lists.iter().map(Packs::hashes).collect();
        let mut packs = Vec::new();
        while !lists.is_empty() {
            lists.retain_mut(|list| list.next_back().inspect(|pack| packs.push(*pack)).is_some());
        }
        packs
    }
}
