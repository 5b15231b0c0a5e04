//! Runs work on a mailbox, and repeats it if another request or process interferes.
//!
//! Work that changes a mailbox holds its lock in this process, and commits by compare-and-swap
//! against other processes. Work that only reads takes no lock, and shares its fetch of the index.

use std::{io, sync::Arc};

use tokio::sync::Semaphore;

use super::{
    Mailboxes,
    blob::Blobs,
    index::{Index, NewerFormat, StoredIndex},
    mailbox::{Mailbox, Mode},
    refusal::Refusal,
};
use crate::{admission::Account, storage::Name};

/// Maximum number of reads, and of changes, that use the storage at the same time. More threads do
/// not make a disk faster, and a database answers thousands of requests a second with these.
const THREADS_MAX: u32 = 64;

/// How often work is tried while others change the same mailbox. Of three busy processes, one
/// loses so often in a row in about one of 600 requests.
const ATTEMPTS_MAX: usize = 16;

/// Work on a mailbox. It may run several times, and only its last run has an effect.
pub(super) trait Work<T>: Fn(&Mailboxes, &mut Mailbox) -> Result<T, Refusal> + Clone + Send + 'static {}

impl<T, F: Fn(&Mailboxes, &mut Mailbox) -> Result<T, Refusal> + Clone + Send + 'static> Work<T> for F {}

/// The circumstances of some work.
#[derive(Clone, Debug)]
pub(super) struct Access {
    pub(super) name: Name,
    /// Pays for new bytes, and for the calls to the storage.
    pub(super) account: Option<Arc<Account>>,
    /// The time that changes are stamped with, in seconds since 1970.
    pub(super) now: u64,
}

/// The threads that wait for the storage. Reads have their own, so that they hold up no upload.
#[derive(Debug)]
pub(super) struct Threads {
    reads: Arc<Semaphore>,
    changes: Arc<Semaphore>,
    /// Whether all work runs on the caller's thread, as in a simulation.
    is_inline: bool,
}

impl Mailboxes {
    /// Runs work that seldom changes anything. If it does, it starts over in [`Self::update`].
    pub(super) async fn read<T: Send + 'static>(
        self: &Arc<Self>,
        access: &Access,
        work: impl Work<T>,
    ) -> Result<T, Refusal> {
        let slot = self.slots.of(access.name);
        for _ in 0..ATTEMPTS_MAX {
            let name = access.name;
            if self.journal.has_suspect(name) {
                return self.update(access, work).await;
            }
            let fetch = self.run(Mode::Read, move |mailboxes| Ok(mailboxes.read_index(name)?));
            let stored = slot.share(fetch).await?;
            let (owned_access, owned_work) = (access.clone(), work.clone());
            let attempt = self.run(Mode::Read, move |mailboxes| {
                let mut mailbox = mailboxes.mailbox(&owned_access, stored, Mode::Read);
                mailbox.migrate()?;
                let result = owned_work(mailboxes, &mut mailbox);
                (!mailbox.is_changed()).then_some(result).transpose()
            });
            match attempt.await {
                Ok(Some(value)) => return Ok(value),
                Ok(None) => return self.update(access, work).await,
                Err(Refusal::Contended) => {}
                Err(refusal) => return Err(refusal),
            }
        }
        Err(Refusal::Contended)
    }

    /// Reads a mailbox, lets `work` change it, and commits.
    pub(super) async fn update<T: Send + 'static>(
        self: &Arc<Self>,
        access: &Access,
        work: impl Work<T>,
    ) -> Result<T, Refusal> {
        let slot = self.slots.of(access.name);
        let lock = Arc::clone(&slot.lock).lock_owned().await;
        let access = access.clone();
        self.run(Mode::Change, move |mailboxes| {
            // The thread runs to its end even if the client disconnects, and so it owns both.
            let _guards = (slot, lock);
            let mut attempts = (0..ATTEMPTS_MAX).map(|_| mailboxes.try_update(&access, &work));
            let decided = attempts.find(|result| !matches!(result, Err(Refusal::Contended)));
            decided.unwrap_or(Err(Refusal::Contended))
        })
        .await
    }

    /// Runs a call that blocks.
    pub(super) async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        mode: Mode,
        call: impl FnOnce(&Self) -> Result<T, Refusal> + Send + 'static,
    ) -> Result<T, Refusal> {
        let permits = match mode {
            Mode::Read => &self.threads.reads,
            Mode::Change => &self.threads.changes,
        };
        let permit = Arc::clone(permits).acquire_owned().await;
        let permit = permit.map_err(|_| Refusal::Stopping)?;
        if self.threads.is_inline {
            return call(self);
        }
        let mailboxes = Arc::clone(self);
        let result = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            call(&mailboxes)
        });
        result.await.map_err(io::Error::other)?
    }

    /// Makes one attempt of [`Self::update`].
    ///
    /// The commit also happens if `work` returns a refusal, because a refused request may have
    /// deleted uploads or garbage to make room. Only a failure in the middle of a change skips it.
    fn try_update<T>(&self, access: &Access, work: &impl Work<T>) -> Result<T, Refusal> {
        let measure = |mailbox: &Mailbox| self.ledger.record(access.name, || mailbox.summary());
        let mut mailbox = self.mailbox(access, self.read_index(access.name)?, Mode::Change);
        measure(&mailbox);
        mailbox.migrate()?;
        if let Some(object) = self.journal.take_suspect(access.name) {
            mailbox.verify_after_failed_read(object)?;
        }
        // New marks get a commit of their own, because the work may fail at further damage.
        let has_new_marks = mailbox.is_changed();
        let result = match has_new_marks {
            true => Err(Refusal::Contended),
            false => work(self, &mut mailbox),
        };
        if has_new_marks || mailbox.is_changed() && !result.as_ref().is_err_and(Refusal::is_failure) {
            let version = mailbox.commit()?;
            let before = mailbox.blobs.stored.intact();
            self.changes.on_commit(
                access.name,
                before.unwrap_or(&Index::default()),
                mailbox.index(),
                access.now,
            );
            measure(&mailbox);
            mailbox.delete_dropped(&version)?;
        }
        result
    }

    pub(super) fn read_index(&self, name: Name) -> io::Result<StoredIndex> {
        let stored = StoredIndex::read(&*self.storage, name).inspect_err(|error| {
            if let Some(newer) = NewerFormat::of(error) {
                self.journal.report_unusable(name, newer);
            }
        })?;
        if let StoredIndex::Damaged(_) = stored {
            self.journal.report_damage(name, "its index cannot be read");
        }
        Ok(stored)
    }

    pub(super) fn mailbox(&self, access: &Access, stored: StoredIndex, mode: Mode) -> Mailbox {
        let blobs = Blobs {
            storage: Arc::clone(&self.storage),
            journal: Arc::clone(&self.journal),
            name: access.name,
            account: access.account.clone(),
            stored,
        };
        Mailbox::new(blobs, mode, access.now)
    }
}

impl Access {
    /// Returns the circumstances of work that no subject pays for.
    pub(super) fn of_operator(name: Name, now: u64) -> Self {
        let account = None;
        Self { name, account, now }
    }
}

impl Threads {
    pub(super) fn new() -> Self {
        Self {
            reads: Arc::new(Semaphore::new(THREADS_MAX as usize)),
            changes: Arc::new(Semaphore::new(THREADS_MAX as usize)),
            is_inline: false,
        }
    }

    pub(super) fn inline() -> Self {
        Self {
            is_inline: true,
            ..Self::new()
        }
    }

    /// Waits until the last change has ended, and refuses all further work.
    pub(super) async fn close(&self) {
        self.reads.close();
        // This fails only if it is closed already.
        let _all = self.changes.acquire_many(THREADS_MAX).await;
        self.changes.close();
    }
}
