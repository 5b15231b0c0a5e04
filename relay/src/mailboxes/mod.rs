//! Mailboxes: encrypted copies of stores, for members who are never online together.
//!
//! A member sends each request over HTTP. `gossipstore_relay_protocol::mailbox` defines the
//! messages. The relay cannot read a pack. It ensures that each request is signed by a member with
//! the role for it, and that the parent of each listed pack is listed, so that members can read
//! everything that the relay has acknowledged.
//!
//! `visit` executes a request on a `mailbox`, whose state is an `index` and the objects of its
//! `blob`s in a [storage](crate::storage). A request needs nothing else, so any process with the
//! same key and storage can answer it. `access` repeats it if another one interferes. `quota`
//! limits new bytes, by the figures of `usage` and `charges`.
//!
//! `sweep` deletes expired data by the `clock`, and `removal` at the operator's request. `journal`
//! reports deletions and damage. `changes` tells waiting devices of each commit.

mod access;
mod blob;
mod changes;
mod charges;
mod clock;
mod index;
mod journal;
mod logs;
mod mailbox;
mod options;
mod quota;
mod record;
mod refusal;
mod removal;
mod reply;
mod simulated;
mod slots;
mod sweep;
#[cfg(test)]
mod tests;
mod usage;
mod visit;

use std::{collections::HashMap, io, sync::Arc, time::SystemTime};

use gossipstore_relay_protocol::{
    mailbox::{AnswerHash, Request},
    members::SigningKey,
};
use tokio::task::JoinSet;

use self::{
    access::{Access, Threads},
    clock::Clock,
    journal::Journal,
    logs::Logs,
    mailbox::Mailbox,
    quota::Quota,
    slots::Slots,
    visit::{MERGE_TIME, Visit},
};
pub(crate) use self::{
    changes::Changes,
    quota::Payer,
    record::ClaimError,
    refusal::Refusal,
    removal::SubjectRemoval,
    reply::{Remainder, Reply},
    usage::Stored,
};
pub use self::{options::MailboxOptions, simulated::SimulatedMailboxes};
use crate::{
    identity::Identity,
    metrics::Metrics,
    site_buckets::SiteBuckets,
    storage::{Measured, Name, Objects},
};

/// All mailboxes of a relay, as one process sees them.
#[derive(Debug)]
pub(crate) struct Mailboxes {
    storage: Arc<dyn Objects>,
    /// The key of the relay's peer id.
    key: Arc<SigningKey>,
    options: MailboxOptions,
    clock: Clock,
    pub(crate) changes: Arc<Changes>,
    slots: Slots,
    threads: Threads,
    logs: Logs,
    quota: Quota,
    merge_time: SiteBuckets,
    journal: Arc<Journal>,
    metrics: Arc<Metrics>,
}

impl Mailboxes {
    /// Opens the storage. Adds the tasks that sweep it and watch its free space.
    ///
    /// # Errors
    /// Returns an error if the storage cannot be used, or belongs to another relay.
    pub(crate) async fn open(
        options: MailboxOptions,
        identity: &Identity,
        metrics: &Arc<Metrics>,
        tasks: &mut JoinSet<()>,
    ) -> Result<Arc<Self>, ClaimError> {
        let identity = identity.clone();
        let metrics = Arc::clone(metrics);
        let open = move || {
            let storage = options.storage.open()?;
            Self::new(options, storage, &identity, metrics, Threads::new(), seconds_now()).map(Arc::new)
        };
        let mailboxes = tokio::task::spawn_blocking(open).await.map_err(io::Error::other)??;
        tasks.spawn(Arc::clone(&mailboxes).sweep_regularly());
        tasks.spawn(Arc::clone(&mailboxes).watch_room());
        Ok(mailboxes)
    }

    /// Returns the text of the refusal of a request, with the signature.
    pub(crate) fn sign_refusal(&self, request: AnswerHash, refusal: &Refusal) -> String {
        request.sign_refusal(refusal.status().as_u16(), &refusal.to_string(), &self.key)
    }

    /// Answers a request. `now` is the time in seconds since 1970.
    pub(crate) async fn respond(self: &Arc<Self>, bytes: Vec<u8>, payer: Payer, now: u64) -> Result<Reply, Refusal> {
        let (request, _) = Request::decode(&bytes)?;
        let only_reads = visit::only_reads(&request.action);
        let access = Access {
            name: Name::of(&request.access, request.store),
            account: payer.account.clone(),
            now: self.clock.at(now).latest,
        };
        let bytes = Arc::new(bytes);
        let work = move |mailboxes: &Self, mailbox: &mut Mailbox| {
            let (request, signature) = &Request::decode(&bytes)?;
            let payer = &Payer {
                is_guest: mailbox.size() > 0 && mailbox.index().creator != payer.subject(),
                ..payer.clone()
            };
            let visit = Visit {
                mailboxes,
                request,
                signature,
                payer,
                now,
            };
            let content = visit.execute(mailbox)?;
            Ok((
                Reply::new(&bytes, content, &mailboxes.key)?,
                mailbox.has_unrecorded_visit(),
            ))
        };
        let (reply, has_unrecorded_visit) = match only_reads {
            true => self.read(&access, work).await?,
            false => self.update(&access, work).await?,
        };
        if has_unrecorded_visit {
            self.record_visit(&access).await;
        }
        Ok(reply)
    }

    /// Returns the stored amounts of each subject, and how many mailboxes could not be read.
    pub(crate) fn subjects(&self) -> Result<(HashMap<Arc<str>, Stored>, usize), Refusal> {
        let usage = &self.quota.usage;
        let unreadable = usage.unreadable().ok_or(Refusal::Measuring)?;
        Ok((usage.subjects(), unreadable))
    }

    /// Waits until the last write has ended, and gives up the storage. Later requests are refused.
    pub(crate) async fn close(&self) {
        self.threads.close().await;
        self.storage.close();
    }

    /// Claims a storage at a time in seconds since 1970. Blocks.
    fn new(
        options: MailboxOptions,
        storage: Arc<dyn Objects>,
        identity: &Identity,
        metrics: Arc<Metrics>,
        threads: Threads,
        now: u64,
    ) -> Result<Self, ClaimError> {
        let storage: Arc<dyn Objects> = Arc::new(Measured::new(storage, Arc::clone(&metrics)));
        let clock = Clock::start(record::claim(&*storage, identity, now)?, now);
        clock.save(&*storage, &metrics);
        metrics.set_limit("mailbox_bytes", options.total_bytes);
        Ok(Self {
            changes: Changes::new(&identity.signing_key()).into(),
            quota: Quota::new(options.clone(), Arc::clone(&storage), Arc::clone(&metrics)),
            storage,
            key: identity.signing_key().into(),
            options,
            clock,
            slots: Slots::default(),
            threads,
            logs: Logs::default(),
            merge_time: SiteBuckets::new(MERGE_TIME),
            journal: Arc::new(Journal::new(Arc::clone(&metrics))),
            metrics,
        })
    }

    /// Stores the time of a visit, unless another request is doing that. So the many visitors of a
    /// public store do not all queue up in front of its author.
    async fn record_visit(self: &Arc<Self>, access: &Access) {
        let slot = self.slots.of(access.name);
        let Ok(_is_recording) = slot.visit.try_lock() else {
            return;
        };
        let record = |_: &Self, mailbox: &mut Mailbox| {
            mailbox.record_visit();
            Ok(())
        };
        // A full disk must not keep members from reading. The storage has reported its failure,
        // and the next visit tries again.
        let _ = self.update(access, record).await;
    }
}

/// Returns the time in seconds since 1970.
pub(crate) fn seconds_now() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}
