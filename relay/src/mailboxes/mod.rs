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
//! limits new bytes, by the figures of the `ledger`, `usage` and `charges`.
//!
//! `sweep` deletes expired data by the `clock`, `eviction` when room is needed, and `removal` at
//! the operator's request. In a folder, each needs a `scan`. `verification` reads all objects.
//! `journal` reports deletions and damage. `changes` tells waiting devices of each commit.

mod access;
mod blob;
mod blob_reader;
mod changes;
mod charges;
mod clock;
#[cfg(feature = "cluster")]
mod copy;
mod eviction;
mod index;
mod journal;
mod ledger;
mod logs;
mod mailbox;
mod options;
mod quota;
mod record;
mod refusal;
mod removal;
mod reply;
mod scan;
mod simulated;
mod slots;
mod sweep;
#[cfg(test)]
mod tests;
mod usage;
mod verification;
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
    ledger::Ledger,
    logs::Logs,
    mailbox::{Mailbox, Mode},
    quota::Quota,
    slots::Slots,
    visit::{MERGE_TIME, Visit},
};
#[cfg(feature = "cluster")]
pub(crate) use self::{changes::Change, copy::Original};
pub(crate) use self::{
    changes::Changes,
    quota::Payer,
    record::ClaimError,
    refusal::Refusal,
    removal::SubjectRemoval,
    reply::{Remainder, Reply},
};
pub use self::{
    options::MailboxOptions,
    simulated::{LostObjects, SimulatedMailboxes},
    verification::Verification,
};
use crate::{
    identity::Identity,
    metrics::Metrics,
    site_buckets::SiteBuckets,
    storage::{Measured, Name, Objects, Stored},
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
    ledger: Arc<Ledger>,
    quota: Quota,
    merge_time: SiteBuckets,
    journal: Arc<Journal>,
    metrics: Arc<Metrics>,
}

impl Mailboxes {
    /// Claims a storage. Adds the tasks that sweep it, watch its free space and make room.
    ///
    /// # Errors
    /// Returns an error if the storage cannot be used, or belongs to another relay.
    pub(crate) async fn open(
        options: MailboxOptions,
        storage: Arc<dyn Objects>,
        changes: Arc<Changes>,
        identity: &Identity,
        metrics: &Arc<Metrics>,
        tasks: &mut JoinSet<()>,
    ) -> Result<Arc<Self>, ClaimError> {
        let identity = identity.clone();
        let metrics = Arc::clone(metrics);
        let open = move || {
            let mailboxes = Self::new(options, storage, &identity, metrics, Threads::new(), seconds_now());
            mailboxes.map(|mailboxes| Arc::new(Self { changes, ..mailboxes }))
        };
        let mailboxes = tokio::task::spawn_blocking(open).await.map_err(io::Error::other)??;
        tasks.spawn(Arc::clone(&mailboxes).sweep_regularly());
        tasks.spawn(Arc::clone(&mailboxes).watch_room());
        tasks.spawn(Arc::clone(&mailboxes).evict_on_demand());
        Ok(mailboxes)
    }

    /// Claims a storage, verifies all its mailboxes, and gives it up.
    pub(crate) async fn verify_storage(
        options: MailboxOptions,
        storage: Arc<dyn Objects>,
        identity: &Identity,
    ) -> Result<Verification, ClaimError> {
        let identity = identity.clone();
        let open = move || {
            Self::new(
                options,
                storage,
                &identity,
                Arc::default(),
                Threads::new(),
                seconds_now(),
            )
        };
        let mailboxes = Arc::new(tokio::task::spawn_blocking(open).await.map_err(io::Error::other)??);
        let verification = mailboxes.verify(seconds_now()).await;
        mailboxes.close().await;
        verification.map_err(|refusal| match refusal {
            Refusal::Storage(error) => error.into(),
            refusal => io::Error::other(refusal.to_string()).into(),
        })
    }

    /// Returns the text of the refusal of a request, with the signature.
    pub(crate) fn sign_refusal(&self, request: AnswerHash, refusal: &Refusal) -> String {
        request.sign_refusal(refusal.status().as_u16(), &refusal.to_string(), &self.key)
    }

    /// Answers a request. `now` is the time in seconds since 1970.
    pub(crate) async fn respond(self: &Arc<Self>, bytes: Vec<u8>, payer: Payer, now: u64) -> Result<Reply, Refusal> {
        let (request, _) = Request::decode(&bytes)?;
        let only_reads = visit::only_reads(&request.action);
        if !only_reads {
            self.quota.check_puts(&payer)?;
        }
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
            let content = visit.execute(mailbox);
            mailboxes.quota.charge_puts(mailbox.put_cost, payer);
            Ok((
                Reply::new(&bytes, content?, &mailboxes.key)?,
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

    /// Returns the stored amounts of at least one subject, or of all, and how many mailboxes could
    /// not be read.
    pub(crate) async fn subjects(
        self: &Arc<Self>,
        only: Option<&str>,
    ) -> Result<(HashMap<Arc<str>, Stored>, usize), Refusal> {
        let only = only.map(String::from);
        self.run(Mode::Read, move |mailboxes| mailboxes.ledger.subjects(only.as_deref()))
            .await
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
        let ledger = Arc::new(Ledger::new(Arc::clone(&storage).catalog(), Arc::clone(&metrics)));
        let clock = Clock::start(record::claim(&*storage, &ledger.catalog, identity, now)?, now);
        clock.save(&*storage, &metrics);
        metrics.set_limit("mailbox_bytes", options.total_bytes);
        Ok(Self {
            changes: Changes::new(&identity.signing_key()).into(),
            quota: Quota::new(options.clone(), Arc::clone(&storage), Arc::clone(&ledger)),
            ledger,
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
