//! Mailboxes: encrypted copies of stores, for members who are never online together.
//!
//! A member sends each request over HTTP. `gossipstore_relay_protocol::mailbox` defines the
//! messages. The relay cannot read a pack. It ensures that each request is signed by a member with
//! the role for it, and that the parent of each listed pack is listed, so that members can read
//! everything that the relay has acknowledged.
//!
//! `visit` executes a request on a `mailbox`, whose state is an `index` and the objects of its
//! `blob`s in a [storage](crate::storage). `quota` limits new bytes, by the figures of `usage` and
//! `charges`. `write_buffers` holds the ends of unfinished files. `sweep` deletes expired data.

mod blob;
mod charges;
mod index;
mod locks;
mod logs;
mod mailbox;
mod options;
mod quota;
mod refusal;
mod reply;
mod simulated;
mod sweep;
#[cfg(test)]
mod tests;
mod usage;
mod visit;
mod write_buffers;

use std::{collections::HashMap, io, sync::Arc, time::SystemTime};

use gossipstore_relay_protocol::{
    mailbox::{Descriptor, Request},
    members::SigningKey,
};
use tokio::sync::Semaphore;

use self::{
    blob::Blobs,
    locks::Locks,
    logs::Logs,
    mailbox::Mailbox,
    quota::Quota,
    visit::{MERGE_TIME, Visit},
    write_buffers::WriteBuffers,
};
pub use self::{options::MailboxOptions, simulated::SimulatedMailboxes};
pub(crate) use self::{
    quota::Payer,
    refusal::Refusal,
    reply::{Remainder, Reply},
    usage::Stored,
};
use crate::{
    identity::Identity,
    metrics::Metrics,
    site_buckets::SiteBuckets,
    storage::{Name, Objects},
};

/// Maximum number of requests that use the storage at the same time. More threads do not make a
/// disk faster, and a bucket answers thousands of requests a second with these.
const STORAGE_TASKS_MAX: u32 = 64;

/// How often a change is tried while another relay changes the same mailbox.
const ATTEMPTS_MAX: usize = 8;

/// All mailboxes of a relay.
#[derive(Clone, Debug)]
pub(crate) struct Mailboxes(Arc<Shared>);

/// The state that all requests share.
#[derive(Debug)]
struct Shared {
    storage: Arc<dyn Objects>,
    /// The key of the relay's peer id.
    key: Arc<SigningKey>,
    options: MailboxOptions,
    locks: Locks,
    logs: Logs,
    write_buffers: WriteBuffers,
    quota: Quota,
    merge_time: SiteBuckets,
    /// Closed when the relay stops.
    tasks: Arc<Semaphore>,
}

impl Mailboxes {
    /// Opens the storage. Measures its mailboxes in the background.
    ///
    /// # Errors
    /// Returns an error if the storage cannot be written, or if another relay uses the folder.
    pub(crate) async fn open(options: MailboxOptions, identity: &Identity, metrics: Arc<Metrics>) -> io::Result<Self> {
        let peer = identity.peer_id();
        let storage = options.storage.clone();
        let storage = tokio::task::spawn_blocking(move || storage.open(peer)).await??;
        let shared = Arc::new(Shared::new(options, storage, identity, metrics));
        tokio::spawn(sweep::run(Arc::downgrade(&shared)));
        Ok(Self(shared))
    }

    /// Returns the answer to a plain GET.
    pub(crate) fn descriptor(&self) -> Descriptor {
        self.0.descriptor()
    }

    /// Answers a request. Requests to one mailbox run one after the other.
    pub(crate) async fn respond(&self, request: Vec<u8>, payer: Payer) -> Result<Reply, Refusal> {
        let (Request { access, store, .. }, _) = Request::decode(&request)?;
        let name = Name::of(&access, store);
        let respond = move |shared: &Shared| shared.respond(&request, &payer, seconds_now());
        self.0.with_lock(name, respond).await
    }

    /// Returns the stored amounts of each subject.
    pub(crate) fn subjects(&self) -> Result<HashMap<Arc<str>, Stored>, Refusal> {
        let usage = &self.0.quota.usage;
        usage.is_complete().then(|| usage.subjects()).ok_or(Refusal::Measuring)
    }

    /// Deletes the mailboxes that a subject has created, and returns their number. Its bytes in
    /// other mailboxes stay, and count for nobody.
    pub(crate) async fn delete_created_by(&self, subject: &str) -> Result<usize, Refusal> {
        let usage = &self.0.quota.usage;
        let names = usage
            .is_complete()
            .then(|| usage.used_by(subject))
            .ok_or(Refusal::Measuring)?;
        let mut count = 0;
        for name in names {
            let subject = subject.to_owned();
            let delete = move |shared: &Shared| {
                let delete = |mailbox: &mut Mailbox| match mailbox.index().creator == subject {
                    true => Ok(mailbox.delete().map(|()| 1)?),
                    false => {
                        mailbox.release(&subject);
                        Ok(0)
                    }
                };
                shared.update(name, "", seconds_now(), delete)
            };
            count += self.0.with_lock(name, delete).await?;
        }
        Ok(count)
    }

    /// Waits until the last write has ended, and gives up the storage. Later requests are refused.
    pub(crate) async fn close(&self) {
        // This succeeds: nothing else closes the semaphore.
        let _all = self.0.tasks.acquire_many(STORAGE_TASKS_MAX).await;
        self.0.tasks.close();
        self.0.storage.close();
    }
}

impl Shared {
    fn new(options: MailboxOptions, storage: Arc<dyn Objects>, identity: &Identity, metrics: Arc<Metrics>) -> Self {
        Self {
            quota: Quota::new(options.clone(), Arc::clone(&storage), metrics),
            storage,
            key: identity.signing_key().into(),
            options,
            locks: Locks::default(),
            logs: Logs::default(),
            write_buffers: WriteBuffers::default(),
            merge_time: SiteBuckets::new(MERGE_TIME),
            tasks: Arc::new(Semaphore::new(STORAGE_TASKS_MAX as usize)),
        }
    }

    fn descriptor(&self) -> Descriptor {
        Descriptor { key: self.key.public() }
    }

    /// Executes a request. Blocks. The caller holds the mailbox's lock.
    fn respond(&self, bytes: &[u8], payer: &Payer, now: u64) -> Result<Reply, Refusal> {
        let (request, signature) = &Request::decode(bytes)?;
        let content = self.update(
            Name::of(&request.access, request.store),
            &payer.subject,
            now,
            |mailbox| {
                let payer = &Payer {
                    is_guest: mailbox.size() > 0 && *mailbox.index().creator != *payer.subject,
                    ..payer.clone()
                };
                Visit {
                    shared: self,
                    request,
                    signature,
                    payer,
                    now,
                }
                .execute(mailbox)
            },
        )?;
        Ok(Reply::new(bytes, content, &self.key)?)
    }

    /// Runs work that blocks, with the lock of a mailbox.
    async fn with_lock<T: Send + 'static>(
        self: &Arc<Self>,
        name: Name,
        work: impl FnOnce(&Self) -> Result<T, Refusal> + Send + 'static,
    ) -> Result<T, Refusal> {
        let shared = Arc::clone(self);
        let lock = shared.locks.lock(name).await;
        let permit = Arc::clone(&shared.tasks).acquire_owned().await;
        let permit = permit.map_err(|_| Refusal::Stopping)?;
        // The task runs to its end even if the client disconnects, and so it owns both.
        let result = tokio::task::spawn_blocking(move || {
            let _guards = (lock, permit);
            work(&shared)
        });
        result.await.map_err(io::Error::other)?
    }

    /// Reads a mailbox, lets `change` work on it, and commits. If another relay has written the
    /// index meanwhile, all three steps are repeated. The caller holds the mailbox's lock.
    ///
    /// The commit also happens if `change` returns a refusal, because a refused request may have
    /// deleted uploads or garbage to make room. Only a failure of the storage skips it.
    fn update<T>(
        &self,
        name: Name,
        subject: &str,
        now: u64,
        change: impl Fn(&mut Mailbox) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        let report = |mailbox: &Mailbox| self.quota.usage.set(name, mailbox.index(), mailbox.size());
        for _ in 0..ATTEMPTS_MAX {
            let blobs = Blobs {
                storage: Arc::clone(&self.storage),
                name,
            };
            let mut mailbox = Mailbox::open(blobs, now)?;
            report(&mailbox);
            let result = change(&mut mailbox);
            if result.as_ref().is_err_and(Refusal::is_failure) {
                return result;
            }
            let is_emptied = mailbox.is_changed() && mailbox.size() == 0;
            if mailbox.commit(subject)?.is_ok() {
                report(&mailbox);
                if is_emptied {
                    self.write_buffers.erase(name);
                    self.storage.retire(name)?;
                }
                return result;
            }
            tracing::warn!(mailbox = %name, "a write has met another one; does a second relay have this key and storage?");
        }
        Err(Refusal::Contended)
    }
}

/// Returns the time in seconds since 1970.
fn seconds_now() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}
