//! The copy at one relay: its list of packs, and the step in progress.

use std::{
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use futures::FutureExt as _;
use gossipstore_core::{
    causality::VersionVector,
    id::Digest,
    mailbox::{Defect, Packs},
    membership::{LogDigest, Names},
    replica::Input,
    time::Timestamp,
};
use gossipstore_relay_protocol::admission::STATUS_REFUSED;
use rand::rngs::SmallRng;

use super::{
    HttpError,
    client::Client,
    files::FileSync,
    head_start::HeadStart,
    schedule::{Schedule, Step},
    sync_error::{NO_ROOM_FOR_LOG, SyncError},
    uploading::Uploaded,
};
use crate::{replica::mailboxes::MailboxReport, storage::Pending, transport::address::RelayAddress};

/// The pause before a cluster that did not answer is asked again.
const LOCATE_RETRY_DELAY: Duration = Duration::from_secs(30);

/// The time in which a request without an awaited answer usually arrives.
const LAST_REQUEST_DELAY: Duration = Duration::from_millis(500);

/// How long after the end of a connection a last request is still tried. Firefox closes the
/// WebSockets of a page that is being left before it tells the page.
const DISCONNECT_GRACE_PERIOD: Duration = Duration::from_secs(5);

/// The pause between a merge that ends during a step and the next read. Without it, a relay that
/// confirms packs and does not list them would get them in an endless loop.
const MERGE_READ_DELAY: Duration = Duration::from_secs(1);

/// How long after a new pack all members that poll have it.
const BUSY_TIME: Duration = Duration::from_secs(90);

/// How long new links wait for the log of a relay, which may have a removal.
const LOG_TIMEOUT: Duration = Duration::from_secs(3);

/// The relays that a cluster has named.
pub(super) type Located = Vec<RelayAddress>;

#[derive(Default)]
pub(super) struct RelayCopy {
    /// The relay's address, as the status shows it.
    pub(super) relay: String,
    is_visitor: bool,
    pub(super) head_start: HeadStart,
    /// `None` while the relay is not connected.
    pub(super) client: Option<Client>,
    pub(super) schedule: Schedule,
    step: Option<(Step, Pending<Result<Outcome, SyncError>>)>,
    /// The upload of a merged pack, which runs beside the steps.
    merge: Option<Pending<Result<Option<Uploaded>, SyncError>>>,
    /// Whether the packs were checked for a merge since this member last added one.
    is_merged: bool,
    /// Whether a merge has ended during a step, so that the list may still have the merged packs.
    is_list_outdated: bool,
    /// Until when short merges wait, after this member and others have added packs.
    busy_until: Option<Timestamp>,
    /// Keeps the files up to date, from the first step on.
    files: Option<Pending<()>>,
    /// The list, once all its packs have been read over the present connection.
    packs: Option<Packs>,
    /// The client and the list of a connection that has just ended, and when to drop them.
    last_connection: Option<((Client, Packs), Timestamp)>,
    /// The events in the last list. Kept while the relay is not connected.
    pub(super) stored: Option<Arc<VersionVector>>,
    /// The last own log that a visit has dealt with completely.
    log: Option<LogDigest>,
    /// Until when links wait for the relay's log.
    awaited_until: Option<Timestamp>,
    /// The state of the replica at the last [`Self::last_request`].
    last_sent: Option<Digest>,
    error: Option<String>,
}

enum Outcome {
    Located(Located),
    Listed(Box<Packs>),
}

impl RelayCopy {
    pub(super) fn new(relay: String, is_visitor: bool) -> Self {
        Self {
            relay,
            is_visitor,
            ..Self::default()
        }
    }

    /// Handles a new or lost connection. The relay may have lost data or received new packs since.
    pub(super) fn reconnect(&mut self, client: Option<Client>, now: Timestamp) {
        let lost = self.client.take().zip(self.packs.take()).filter(|_| client.is_none());
        *self = Self {
            last_connection: lost.map(|lost| (lost, now + DISCONNECT_GRACE_PERIOD)),
            last_sent: self.last_sent.filter(|_| client.is_none()),
            stored: self.stored.take().filter(|_| client.is_none()),
            log: self.log.filter(|_| client.is_none()),
            awaited_until: client.as_ref().map(|_| now + LOG_TIMEOUT),
            client,
            head_start: std::mem::take(&mut self.head_start),
            ..Self::new(std::mem::take(&mut self.relay), self.is_visitor)
        };
    }

    /// Returns whether the mailbox works.
    pub(super) fn accepts_uploads(&self) -> bool {
        self.packs.is_some() && self.client.as_ref().is_some_and(Client::is_writer)
    }

    /// Returns whether new links still wait for the log of this relay.
    pub(super) fn is_awaited(&mut self, now: Timestamp) -> bool {
        let has_answered = self.error.is_some()
            || self
                .client
                .as_ref()
                .is_none_or(|client| client.visits().has_merged_logs);
        self.awaited_until.take_if(|until| has_answered || *until <= now);
        self.awaited_until.is_some()
    }

    /// Brings the relay this log at once, unless it has got it.
    pub(super) fn offer_log(&mut self, log: LogDigest, now: Timestamp) {
        if self.log != Some(log) && self.step.is_none() {
            self.schedule.request(Step::Upload, now);
        }
    }

    /// Ends all work, because somebody has lost a right: a pack that is being read may be invalid
    /// now.
    pub(super) fn on_revocation(&mut self, now: Timestamp) {
        if let Some((step, _)) = self.step.take() {
            self.schedule.request(step, now);
        }
        self.is_merged &= self.merge.take().is_none();
        self.schedule.request(Step::Read, now);
    }

    /// Returns when [`Self::start_step`] has to be called next.
    pub(super) fn poll_timeout(&self) -> Option<Timestamp> {
        let next = (self.client.is_some() && self.step.is_none()).then(|| self.schedule.poll_timeout());
        let next = next.or(self.last_connection.as_ref().map(|(_, until)| *until));
        next.into_iter().chain(self.awaited_until).min()
    }

    /// Begins the next step, if one is due.
    pub(super) fn start_step(&mut self, now: Timestamp) {
        let (Some(client), None) = (&self.client, &self.step) else {
            return;
        };
        let Some(step) = self.schedule.take_due(now) else {
            return;
        };
        self.files
            .get_or_insert_with(|| Box::pin(FileSync::new(client.clone()).run()));
        self.is_list_outdated &= step != Step::Read;
        let client = client.clone();
        let packs = self.packs.clone();
        let outcome = async move {
            match (step, packs) {
                (Step::Locate, _) if client.relay.is_in_cluster => client.locate().await.map(Outcome::Located),
                (Step::Locate, _) => Ok(Outcome::Located(Vec::new())),
                (Step::Upload, Some(packs)) => client.upload_missing(packs).await.map(Box::new).map(Outcome::Listed),
                (Step::Read | Step::Upload, packs) => {
                    client.read_missing(packs).await.map(Box::new).map(Outcome::Listed)
                }
            }
        };
        self.step = Some((step, Box::pin(outcome)));
    }

    /// Continues the step in progress. At its end, returns the relays that it has found.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, now: Timestamp, rng: &mut SmallRng) -> Poll<Located> {
        if self.last_connection.take_if(|(_, until)| *until <= now).is_some() {
            return Poll::Ready(Vec::new());
        }
        if let Some(files) = &mut self.files {
            // It never ends.
            let _ = files.poll_unpin(cx);
        }
        if let Some(Poll::Ready(merged)) = self.merge.as_mut().map(|merge| merge.poll_unpin(cx)) {
            self.on_merged(merged, now);
            return Poll::Ready(Vec::new());
        }
        let Some((step, outcome)) = &mut self.step else {
            return Poll::Pending;
        };
        let step = *step;
        let outcome = ready!(outcome.poll_unpin(cx));
        self.step = None;
        match outcome {
            Ok(Outcome::Located(relays)) => return Poll::Ready(relays),
            Ok(Outcome::Listed(packs)) => {
                tracing::debug!(relay = self.relay, ?step, "a mailbox has answered");
                let stored = Arc::new(packs.vector().clone());
                self.stored = Some(Arc::clone(&stored));
                let defect = self.client.as_ref().and_then(|client| {
                    // This fails only if the store is closed.
                    let _ = client.store.try_feed(Input::Uploaded { vector: stored });
                    client.store.read(|replica| packs.defect(replica.vector()))
                });
                if step == Step::Upload || defect.is_some() {
                    let lacks_room = self
                        .client
                        .as_ref()
                        .is_some_and(|client| client.visits().log.lacks_room());
                    self.error = defect
                        .map(explain)
                        .or(lacks_room.then_some(NO_ROOM_FOR_LOG))
                        .map(Into::into);
                }
                let is_changed = self
                    .packs
                    .as_ref()
                    .is_none_or(|before| before.digest() != packs.digest());
                if is_changed && (step == Step::Upload && self.log.is_some() || self.busy_until.is_some()) {
                    self.busy_until = Some(now + BUSY_TIME);
                }
                self.is_merged &= self.busy_until.take_if(|until| *until <= now).is_none();
                if step == Step::Upload {
                    self.log = self
                        .own_log()
                        .filter(|_| self.client.as_ref().is_some_and(|client| client.has_log_of(&packs)));
                }
                self.set_packs(*packs);
                if step == Step::Upload {
                    self.schedule.on_succeeded();
                    // The packs of other members are left to them.
                    self.is_merged &= !is_changed;
                    self.start_merge();
                }
            }
            // The relay's own mailbox works without its cluster.
            Err(_) if step == Step::Locate => self.schedule.request(step, now + LOCATE_RETRY_DELAY),
            Err(SyncError::Postponed) => self.schedule.on_postponed(now),
            Err(error @ SyncError::Denied(_)) => {
                self.error = Some(error.to_string());
                self.log = self.own_log();
                self.packs = None;
                self.stored = None;
                self.schedule.on_denied();
            }
            Err(error) if (error.is_conflict() || error.is_forbidden()) && self.schedule.on_conflict(now) => {}
            Err(error) => {
                tracing::info!(relay = self.relay, %error, "the copy at a relay was not updated");
                self.error = Some(error.to_string());
                self.packs = None;
                self.schedule.on_failed(now, rng);
                // A visitor has no connection whose end would show that the relay is gone.
                if let (
                    Some(client),
                    SyncError::HttpClient(HttpError {
                        status: None | Some(STATUS_REFUSED),
                        reason,
                    }),
                ) = (&self.client, &error)
                    && self.is_visitor
                {
                    client.store.update_relay(&self.relay, |relay| relay.fail(reason));
                }
            }
        }
        Poll::Ready(Vec::new())
    }

    fn own_log(&self) -> Option<LogDigest> {
        Some(
            self.client
                .as_ref()?
                .store
                .read_roster(|roster, _| roster.log().digest(Names::Included)),
        )
    }

    fn set_packs(&mut self, packs: Packs) {
        if let Some(client) = &self.client {
            client.visits().packs = Some(Arc::new(packs.clone()));
            client.store.with_files(|files, _, _| files.notify());
        }
        self.packs = Some(packs);
    }

    fn start_merge(&mut self) {
        if let (Some(client), Some(packs), None, false) = (&self.client, &self.packs, &self.merge, self.is_merged)
            && !self.is_list_outdated
            && client.is_writer()
        {
            let (client, packs) = (client.clone(), packs.clone());
            let is_busy = self.busy_until.is_some();
            self.is_merged = true;
            self.merge = Some(Box::pin(async move { client.merge(&packs, is_busy).await }));
        }
    }

    fn on_merged(&mut self, merged: Result<Option<Uploaded>, SyncError>, now: Timestamp) {
        self.merge = None;
        match (merged, self.packs.clone()) {
            (Ok(None), _) => {}
            (Ok(Some(uploaded)), Some(mut packs)) if self.step.is_none() => {
                uploaded.add_to(&mut packs);
                self.set_packs(packs);
                // It may have left packs behind that were added meanwhile.
                self.is_merged = false;
                self.start_merge();
            }
            (Ok(Some(_)), _) => {
                self.is_merged = false;
                self.is_list_outdated = true;
                self.schedule.request(Step::Read, now + MERGE_READ_DELAY);
            }
            // The next visit tries again. Nothing waits for it.
            (Err(error), _) => {
                tracing::info!(relay = self.relay, %error, "packs were not merged");
                self.is_merged = false;
            }
        }
    }

    /// Returns the URL and the body of a request that uploads all missing events. Returns it only
    /// once, because browsers report the end of a page with several events.
    pub(super) fn last_request(&mut self, now: Timestamp) -> Option<(String, Vec<u8>)> {
        let last_connection = self
            .last_connection
            .as_ref()
            .map(|((client, packs), _)| (client, packs));
        let (client, packs) = self.client.as_ref().zip(self.packs.as_ref()).or(last_connection)?;
        let unsent = client
            .store
            .read(|replica| (!packs.vector().dominates(replica.vector())).then(|| replica.digest()));
        let digest = unsent.filter(|digest| self.last_sent != Some(*digest))?;
        let request = client.last_request(packs)?;
        self.last_sent = Some(digest);
        // The page may only be hidden, and go on.
        self.schedule.request(Step::Read, now + LAST_REQUEST_DELAY);
        Some((client.relay.url.clone(), request))
    }

    /// Returns the facts for the status. `unreachable` is why the relay is not connected.
    pub(super) fn report(&self, unreachable: Option<&String>) -> MailboxReport {
        MailboxReport {
            relay: self.relay.clone(),
            url: self.client.as_ref().map(|client| client.relay.url.clone()),
            stored: self.stored.clone(),
            log: self.log,
            has_stranded_writes: self
                .client
                .as_ref()
                .zip(self.packs.as_ref())
                .is_some_and(|(client, packs)| client.store.read(|replica| packs.has_stranded(replica.vector()))),
            error: if self.client.is_some() {
                self.error.clone()
            } else {
                unreachable.cloned()
            },
        }
    }
}

fn explain(defect: Defect) -> &'static str {
    match defect {
        Defect::Damaged => {
            "a part of it cannot be read, so data may be missing here; the next member who has the data repairs it, \
             or `eraseMailbox` gives that part up"
        }
        Defect::Locked => "its key was not given to this member yet; that happens when a writer is online",
        Defect::NewerVersion => "a newer version has written to it; update the app, or call `eraseMailbox`",
    }
}
