//! Keeps encrypted copies of the store at relays. So members who are never online together still
//! exchange their data (PROTOCOL.md, section 7).
//!
//! The relays store the copies as *packs* and cannot read them. `gossipstore_core::mailbox` decides
//! which packs to read and to upload. This module sends the requests:
//!
//! * `mailbox_sync` is the task. It has a `relay_copy` for each address of a relay.
//! * A `relay_copy` runs one *step* at a time: a read or an upload. A read and the upload after it
//!   are a *visit*. The `schedule` decides when each step is due.
//! * `remote` asks the relay for its key and creates the `client`, which signs requests and
//!   verifies answers. `parts` splits long ones, `pipeline` keeps several under way, and `route`
//!   puts each on the `line` that all stores share.
//! * `log_exchange`, `listing`, `reading` and `uploading` implement the steps. Merges, `files` and
//!   `hints` run beside the steps, so that no small write waits for them.
//! * `sync_error` classifies the failures of all of them, and `retry` has their pauses.

mod client;
mod files;
mod fill;
mod hints;
mod listing;
mod log_exchange;
mod mailbox_sync;
mod merges;
#[cfg(not(target_arch = "wasm32"))]
mod native_http_client;
mod parts;
mod pipeline;
mod reading;
mod refreshes;
mod relay_copy;
mod remote;
mod retry;
mod route;
mod schedule;
mod spool;
mod stored_list;
mod sync_error;
mod uploading;

use std::{
    fmt,
    future::poll_fn,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::Poll,
};

use gossipstore_core::{membership::Role, ordered::OrderedSet, replica::Input, rows::unexpired_files};

pub use self::fill::FillError;
#[cfg(not(target_arch = "wasm32"))]
pub use self::native_http_client::NativeHttpClient;
use self::{mailbox_sync::MailboxSync, sync_error::SyncError};
pub use crate::line::{Download, HttpClient, HttpError, Reservation};
use crate::{
    relay_view::Mailbox as _,
    replica::{SharedReplica, events::WatchedPrefixes},
    status::{MailboxState, MailboxStatus, Status},
    storage::PendingFor,
};

/// The copies of one store at its relays. Cheap to clone.
#[derive(Clone)]
pub struct Mailboxes {
    store: Arc<SharedReplica>,
    sync: Arc<Mutex<MailboxSync>>,
}

/// The mailboxes for which [`Mailboxes::refresh`] waits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RefreshScope {
    /// Each one, until its request times out.
    All,
    /// Once one has been read, only those that the status does not show as unreachable.
    Reachable,
}

/// Why the copies were not all deleted.
#[derive(Clone, Debug)]
pub enum EraseError {
    /// This member is no admin. Nothing was deleted.
    NotAnAdmin,
    /// A relay has not answered. The other copies may be deleted.
    Unreachable(HttpError),
    /// This device lacks values, so it could not fill the mailboxes again. Nothing was deleted.
    ValuesMissing,
    /// The mailboxes may have the only copies of files. Nothing was deleted.
    FilesMissing {
        /// The number of files that this device lacks.
        files: usize,
    },
}

impl From<SyncError> for EraseError {
    fn from(error: SyncError) -> Self {
        Self::Unreachable(HttpError::no_response(error))
    }
}

impl fmt::Debug for Mailboxes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Mailboxes").finish_non_exhaustive()
    }
}

impl Mailboxes {
    #[cfg_attr(
        target_arch = "wasm32",
        allow(clippy::arc_with_non_send_sync, reason = "a tab has one thread")
    )]
    pub(crate) fn new(store: Arc<SharedReplica>, http: impl HttpClient) -> Self {
        let http: Arc<dyn HttpClient> = Arc::new(http);
        let sync = MailboxSync::new(Arc::clone(&store), &http);
        Self {
            store,
            sync: Arc::new(Mutex::new(sync)),
        }
    }

    /// Reads and updates the copies until the store is closed.
    pub async fn run(self) {
        poll_fn(|cx| self.lock().poll(cx)).await;
    }

    /// Reads all mailboxes. Resolves when each has answered a request that was sent after this
    /// call, or has failed. From then on, the status says nothing of a mailbox that is older than
    /// the call. [`Self::run`] must be running.
    ///
    /// # Errors
    /// Returns the reason if this device may lack writes that a mailbox had at the time of the
    /// call.
    pub fn refresh(&self, scope: RefreshScope) -> PendingFor<'_, Result<(), String>> {
        Box::pin(async move {
            let has_token = |_: &Status| !self.store.with_relays(|relays| relays.is_awaiting_token());
            self.store.wait_until(&has_token, None).await;
            let number = self.lock().request_refresh();
            loop {
                let reported = self.lock().reported.wait();
                self.store.phase().check_open().or(Err("the store is closed"))?;
                if let Poll::Ready(result) = self.lock().poll_refresh(number, scope) {
                    return result;
                }
                reported.await;
            }
        })
    }

    /// Uploads without the usual delay. Returns the status when each copy is complete or has
    /// failed, or when the store is closed. [`Self::run`] must be running.
    ///
    /// A copy counts as complete, also in that status, without the writes that other devices make
    /// after the mailboxes were read.
    pub async fn flush(&self) -> Status {
        let mut events = self.store.subscribe(Some(WatchedPrefixes::default()));
        let mut goal = None;
        loop {
            let status = self.store.status_up_to(goal.as_ref());
            let is_reading = |mailbox: &MailboxStatus| mailbox.state == MailboxState::Reading;
            if goal.is_none() && !status.mailboxes.iter().any(is_reading) {
                goal = Some(self.store.read(|replica| replica.vector().clone()));
            }
            let has_files = status.files.pending > 0 && status.files.problem.is_none() && status.access.is_writer();
            let has_work = |mailbox: &MailboxStatus| match mailbox.state {
                MailboxState::Reading | MailboxState::Saving => true,
                MailboxState::Saved => has_files,
                MailboxState::Waiting => false,
            };
            if !status.mailboxes.iter().any(has_work) {
                return status;
            }
            self.lock().request_flush();
            if events.next().await.is_err() {
                return status;
            }
        }
    }

    /// Returns requests that upload the missing events, each with its URL. For a page that is being
    /// closed: it can still send requests of up to 60 KB, but not wait for an answer.
    pub fn last_requests(&self) -> Vec<(String, Vec<u8>)> {
        self.lock().last_requests()
    }

    /// Deletes the copies, and uploads no new ones until the next own write, change of members or
    /// opening. Other members upload theirs when they notice. [`Self::run`] must be running.
    ///
    /// # Errors
    /// Fails if this member is no admin, or if a relay cannot be reached. The other copies are
    /// deleted; call it again later. Unless `discards`, it deletes nothing while this device
    /// lacks a file or a value.
    pub fn erase(&self, discards: bool) -> PendingFor<'_, Result<(), EraseError>> {
        Box::pin(async move {
            if self.store.read_roster(|roster, _| roster.role()) != Some(Role::Admin) {
                return Err(EraseError::NotAnAdmin);
            }
            let mailboxes = self.lock().mailboxes();
            // Another device may have left a file since the last poll.
            for mailbox in mailboxes.iter().filter(|_| !discards) {
                match mailbox.connect().await {
                    Ok(client) => drop(client.read_missing(client.last_packs()).await?),
                    Err(error) if mailbox.exists() => return Err(error.into()),
                    Err(_) => {}
                }
            }
            // An upload in progress would bring a copy back.
            self.flush().await;
            let files = self.store.with_files(|files, store, _| {
                let missing = unexpired_files(store).filter(|entry| !files.catalog.has_all(&entry.file));
                OrderedSet::from_iter(missing.map(|entry| entry.id)).len()
            });
            if files > 0 && !discards {
                return Err(EraseError::FilesMissing { files });
            }
            if !discards && self.store.read(|replica| replica.store().missing_count() > 0) {
                return Err(EraseError::ValuesMissing);
            }
            self.lock().begin_erasure();
            let erasing = Erasing(self);
            let mut has_erased = false;
            let mut outcome = Ok(());
            for mailbox in &mailboxes {
                let erased = match mailbox.connect().await {
                    Ok(client) => client.erase().await,
                    Err(error) => Err(error),
                };
                has_erased |= erased.is_ok();
                if mailbox.exists() {
                    outcome = outcome.and(erased);
                }
            }
            drop(erasing);
            if !has_erased {
                self.lock().visit_anew(|_| false);
            }
            Ok(outcome?)
        })
    }

    fn lock(&self) -> MutexGuard<'_, MailboxSync> {
        self.sync.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Ends an erasure when it is dropped. Otherwise a caller that gives up would pause the sync for
/// good.
struct Erasing<'a>(&'a Mailboxes);

impl Drop for Erasing<'_> {
    fn drop(&mut self) {
        // This fails only if the store is closed.
        let _ = self.0.store.try_feed(Input::CopiesLost);
        self.0.lock().end_erasure();
    }
}
