//! The copy at one relay: whether the relay answers, its list of packs, and the step in progress.
//!
//! Only HTTP decides whether the relay can be reached. Its WebSocket is a hint, because that shows
//! an outage at once, while the next poll may be a minute away.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    task::{Context, Poll},
    time::Duration,
};

use futures::FutureExt as _;
use gossipstore_core::{
    id::Digest,
    mailbox::{Defect, PACK_VERSION, Packs, Watch},
    membership::{LogDigest, Names},
    replica::Input,
    time::Timestamp,
};

use super::{
    client::Client,
    files::FileSync,
    hints,
    merges::Merges,
    refreshes::Refreshes,
    remote::RemoteMailbox,
    schedule::{Schedule, Step},
    sync_error::{NO_ROOM_FOR_LOG, SyncError},
    uploading::Uploaded,
};
use crate::{
    line::{Hint, Watcher},
    relay_view::{Contents, Mailbox as _, MailboxReport},
    runtime::pace::Pace,
    status::{Reach, RelayState, RelayStatus},
    storage::Pending,
};

/// The time in which a request without an awaited answer usually arrives.
const LAST_REQUEST_DELAY: Duration = Duration::from_millis(500);

/// How long after the relay has stopped answering a last request is still tried. Firefox ends the
/// connections of a page that is being left before it tells the page.
const DISCONNECT_GRACE_PERIOD: Duration = Duration::from_secs(5);

/// The pause between a merge that ends during a step and the next read. Without it, a relay that
/// confirms packs and does not list them would get them in an endless loop.
const MERGE_READ_DELAY: Duration = Duration::from_secs(1);

/// How long new links wait for the log of a relay, which may have a removal.
const LOG_TIMEOUT: Duration = Duration::from_secs(3);

/// After so many failures in a row, the stores on a line take turns in trying an unreachable relay.
const OWN_ATTEMPTS_MAX: u32 = 3;

pub(super) struct RelayCopy {
    /// The relay's address, as the status shows it.
    pub(super) relay: String,
    pub(super) mailbox: RemoteMailbox,
    pub(super) reach: Reach,
    pub(super) socket: Socket,
    pub(super) schedule: Schedule,
    work: Work,
    /// The client and the list with which the relay has last answered, and until when to use them.
    last_contact: Option<((Client, Packs), Timestamp)>,
    /// Kept while the relay cannot be reached.
    pub(super) contents: Option<Contents>,
    /// Until when links wait for the relay's log.
    awaited_until: Option<Timestamp>,
    /// The state of the replica at the last [`Self::last_request`].
    last_sent: Option<Digest>,
    pub(super) refreshes: Refreshes,
}

/// The state of libp2p's connection to the same address.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Socket {
    /// The first attempt is under way. A visitor makes none.
    Connecting,
    Connected,
    /// It has ended, or an attempt has failed.
    Lost,
}

/// The tasks and their results that belong to one [`Client`].
#[derive(Default)]
struct Work {
    /// Whether [`RelayCopy::poll`] has reported the client.
    is_identified: bool,
    step: Option<(Step, Pending<Result<Packs, SyncError>>)>,
    /// Whether the WebSocket has returned during that step. If the step gets no answer, that may be
    /// due to the outage that has just ended.
    has_relay_returned: bool,
    merges: Merges,
    /// Keeps the files up to date, from the first list on.
    files: Option<Pending<()>>,
    watcher: Option<Watcher>,
    /// Waits for the hints of all stores on the line, while the watcher is their leader.
    hints: Option<Pending<()>>,
    /// The list, once all its packs have been read.
    packs: Option<Packs>,
    /// The digest of the own log when the relay last had all of it that it accepts, or last denied
    /// this device. Another digest makes an upload step due.
    log: Option<LogDigest>,
    error: Option<String>,
}

impl RelayCopy {
    pub(super) fn new(relay: String, mailbox: RemoteMailbox, now: Timestamp) -> Self {
        Self {
            relay,
            mailbox,
            reach: Reach::Connecting,
            socket: Socket::Connecting,
            schedule: Schedule::default(),
            work: Work::default(),
            last_contact: None,
            contents: None,
            awaited_until: Some(now + LOG_TIMEOUT),
            last_sent: None,
            refreshes: Refreshes::default(),
        }
    }

    /// Ends all work, because the application has switched the network off.
    pub(super) fn disconnect(&mut self) {
        self.stop();
        self.mailbox.route.abort();
        self.reach = Reach::Connecting;
    }

    /// Ends all work, and begins like a new copy.
    pub(super) fn restart(&mut self, now: Timestamp) {
        self.stop();
        *self = Self {
            socket: self.socket,
            refreshes: self.refreshes,
            ..Self::new(std::mem::take(&mut self.relay), self.mailbox.clone(), now)
        };
    }

    /// Handles a sign that the device may have another network. An unreachable relay is tried at
    /// once.
    pub(super) fn on_network_changed(&mut self) {
        self.mailbox.route.line.doubt();
        if self.reach.error().is_some() {
            self.stop();
            self.end_pauses();
        }
    }

    /// Reads the mailbox at once, for the call with this number.
    pub(super) fn refresh(&mut self, number: u64, now: Timestamp) {
        self.refreshes.ask(number);
        // A read that still waits for the relay's key has yet to ask for the list.
        if self.work.step.is_some() && self.mailbox.client().is_none() {
            self.refreshes.on_read_ahead();
        } else {
            self.schedule.request(Step::Read, now);
            self.end_pauses();
        }
    }

    /// Lets the steps and the files try again, because the cause of their failure may be gone.
    pub(super) fn end_pauses(&mut self) {
        self.schedule.retry.end_pause();
        self.mailbox
            .client()
            .inspect(|client| client.visits().files_retry.end_pause());
    }

    /// Takes the status of libp2p's connection.
    pub(super) fn follow_socket(&mut self, status: &RelayStatus, now: Timestamp) {
        let socket = match status.state {
            RelayState::Connected => Socket::Connected,
            _ if self.socket == Socket::Connecting && status.error.is_none() => Socket::Connecting,
            _ => Socket::Lost,
        };
        let before = std::mem::replace(&mut self.socket, socket);
        if (before == Socket::Connected) != (socket == Socket::Connected) {
            self.work.hints = None;
        }
        if before != socket && before != Socket::Connecting {
            // Requests may hang on the former network. Those that make progress go on.
            self.mailbox.route.line.doubt();
        }
        match (before, socket) {
            // The relay announces no mailboxes. Another vendor's relay has no descriptor to tell
            // that.
            (_, Socket::Connected) if status.services.is_some_and(|services| !services.has_mailboxes) => {
                self.stop();
                self.mailbox.set_missing();
            }
            // The relay may be gone, or only the socket. The next request tells which.
            (Socket::Connected, Socket::Lost) => {
                self.mailbox.route.take_has_answered();
                if self.reach == Reach::Answering {
                    self.reach = Reach::Doubted;
                }
                self.schedule.retry.end_pause();
                self.schedule.request(Step::Read, now);
            }
            // The relay is back.
            (Socket::Lost, Socket::Connected) if !self.mailbox.exists() => self.restart(now),
            (Socket::Lost | Socket::Connecting, Socket::Connected) if self.reach.error().is_some() => self.restart(now),
            // HTTP may have worked all the time. New links still wait for the relay's present log.
            (Socket::Lost, Socket::Connected) => {
                self.mailbox
                    .client()
                    .inspect(|client| client.visits().has_merged_logs = false);
                self.awaited_until = Some(now + LOG_TIMEOUT);
                self.work.has_relay_returned = self.work.step.is_some();
                self.schedule.request(Step::Read, now);
                self.end_pauses();
            }
            (Socket::Connecting, Socket::Connected) => self.awaited_until = Some(now + LOG_TIMEOUT),
            _ => {}
        }
    }

    /// Returns whether the last visit has failed.
    pub(super) fn has_failed(&self) -> bool {
        self.error().is_some()
    }

    pub(super) fn error(&self) -> Option<&String> {
        self.reach.error().or(self.work.error.as_ref())
    }

    /// Returns whether the mailbox works.
    pub(super) fn accepts_uploads(&self) -> bool {
        self.work.packs.is_some() && self.mailbox.client().is_some_and(|client| client.is_writer())
    }

    /// Returns whether new links still wait for the log of this relay.
    pub(super) fn is_awaited(&mut self, now: Timestamp) -> bool {
        let has_no_log = self.has_failed() || !self.mailbox.exists();
        let has_answered = has_no_log
            || self
                .mailbox
                .client()
                .is_some_and(|client| client.visits().has_merged_logs);
        self.awaited_until.take_if(|until| has_answered || *until <= now);
        self.awaited_until.is_some()
    }

    /// Brings the relay this log at once, unless it has got it.
    pub(super) fn offer_log(&mut self, log: LogDigest, now: Timestamp) {
        if self.work.log != Some(log) && self.work.step.is_none() {
            self.schedule.request(Step::Upload, now);
        }
    }

    /// Reads the mailbox again if values have arrived that it may lack.
    pub(super) fn follow_recoveries(&mut self, recovery_count: u64, now: Timestamp) {
        if self.valid_at_recovery().is_some_and(|count| count != recovery_count) && self.work.step.is_none() {
            self.schedule.request(Step::Read, now);
        }
    }

    /// Only a writer marks the packs that lack values.
    fn valid_at_recovery(&self) -> Option<u64> {
        let packs = self.work.packs.as_ref().filter(|_| self.accepts_uploads());
        packs.and_then(Packs::valid_at_recovery)
    }

    /// Ends all work, because somebody has lost a right: a pack that is being read may be invalid
    /// now.
    pub(super) fn on_revocation(&mut self, now: Timestamp) {
        if let Some((step, _)) = self.work.step.take() {
            self.schedule.request(step, now);
        }
        self.work.merges.abort();
        self.schedule.request(Step::Read, now);
    }

    /// Returns when [`Self::start_step`] has to be called next.
    pub(super) fn poll_timeout(&self) -> Option<Timestamp> {
        let next = self.is_idle().then(|| self.schedule.poll_timeout());
        next.into_iter().chain(self.awaited_until).min()
    }

    /// Begins the next step, if one is due.
    pub(super) fn start_step(&mut self, now: Timestamp) {
        if !self.is_idle() || now < self.schedule.poll_timeout() {
            return;
        }
        let retry = &mut self.schedule.retry;
        // A pause that somebody has ended has no time.
        if self.reach.error().is_some() && retry.failures > OWN_ATTEMPTS_MAX && retry.not_before.0 > 0 {
            retry.not_before = now + self.mailbox.route.line.take_probe();
        }
        let Some(step) = self.schedule.take_due(now) else {
            return;
        };
        if step == Step::Read {
            self.refreshes.on_read_ahead();
        }
        self.work.merges.on_step_started(step);
        let mailbox = self.mailbox.clone();
        let packs = self.work.packs.clone();
        let outcome = async move {
            let client = mailbox.connect().await?;
            match (step, packs) {
                (Step::Upload, Some(packs)) => client.upload_missing(packs).await,
                (_, packs) => client.read_missing(packs).await,
            }
        };
        self.work.step = Some((step, Box::pin(outcome)));
    }

    /// Continues the work. Ready when the report may have changed.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, now: Timestamp) -> Poll<()> {
        self.poll_hints(cx);
        if let Some(files) = &mut self.work.files {
            // It never ends.
            let _ = files.poll_unpin(cx);
        }
        if let Poll::Ready(merged) = self.work.merges.poll(cx, &self.mailbox.route) {
            if let Some(uploaded) = merged {
                self.on_merged(uploaded, now);
            }
            return Poll::Ready(());
        }
        let polled = self
            .work
            .step
            .as_mut()
            .map(|(step, outcome)| (*step, outcome.poll_unpin(cx)));
        let has_news = self.notice_answer() | self.notice_client();
        let Some((step, Poll::Ready(outcome))) = polled else {
            return if has_news { Poll::Ready(()) } else { Poll::Pending };
        };
        self.work.step = None;
        let has_relay_returned = std::mem::take(&mut self.work.has_relay_returned);
        match (outcome, self.mailbox.client()) {
            // A read is due already.
            (Err(SyncError::Unanswered { .. }), _) if has_relay_returned => {}
            (Ok(packs), Some(client)) => self.on_listed(&client, step, packs, now),
            (Err(error @ SyncError::Unanswered { .. }), _) => self.on_unreachable(&error, now),
            (Err(error), Some(client)) => self.on_failed(&client, &error, now),
            // A step ends with its client, so it has no other result without one.
            (_, None) => {}
        }
        Poll::Ready(())
    }

    /// Returns the URL and the body of a request that uploads all missing events. Returns it only
    /// once, because browsers report the end of a page with several events.
    pub(super) fn last_request(&mut self, now: Timestamp) -> Option<(String, Vec<u8>)> {
        let client = self.mailbox.client();
        let recent = self.last_contact.as_ref().filter(|(_, until)| now < *until);
        let recent = recent.map(|((client, packs), _)| (client, packs));
        let (client, packs) = client.as_ref().zip(self.work.packs.as_ref()).or(recent)?;
        let unsent = client
            .store
            .read(|replica| (!packs.vector().dominates(replica.vector())).then(|| replica.digest()));
        let digest = unsent.filter(|digest| self.last_sent != Some(*digest))?;
        let request = client.last_request(packs)?;
        self.last_sent = Some(digest);
        // The page may only be hidden, and go on.
        self.schedule.request(Step::Read, now + LAST_REQUEST_DELAY);
        Some((client.route.line.url.clone(), request))
    }

    /// Returns the facts for the status.
    pub(super) fn report(&self) -> MailboxReport {
        let route = &self.mailbox.route;
        let has_stranded = |packs: &Packs| route.store.read(|replica| packs.has_stranded(replica.vector()));
        MailboxReport {
            relay: self.relay.clone(),
            url: route.line.url.clone(),
            reach: self.reach.clone(),
            contents: self.contents.clone(),
            valid_at_recovery: self.valid_at_recovery(),
            log: self.work.log,
            has_stranded_writes: self.work.packs.as_ref().is_some_and(has_stranded),
            error: self.work.error.clone(),
        }
    }

    /// Ends all work. The next step identifies the relay again, which may have lost data or got
    /// another key meanwhile.
    fn stop(&mut self) {
        self.work = Work::default();
        self.mailbox.forget();
        self.schedule.request(Step::Read, Timestamp::default());
    }

    fn is_idle(&self) -> bool {
        self.work.step.is_none() && self.mailbox.exists()
    }

    /// Takes the hints for this mailbox, and waits for those of all if it is their leader.
    fn poll_hints(&mut self, cx: &mut Context<'_>) {
        let Some(watcher) = &self.work.watcher else { return };
        // The hint for an own upload can arrive before its answer.
        let (is_leader, hint) = watcher.poll(cx, self.work.step.is_none());
        let route = &self.mailbox.route;
        if hint.is_some_and(|hint| hint != Hint::State(self.work.state())) {
            let has_writers = route.store.has_writers();
            // A reader gets the news from its linked writers.
            if !has_writers || self.accepts_uploads() || self.work.packs.is_none() {
                self.schedule.on_hint(has_writers);
            }
        }
        if is_leader {
            let socket = (self.socket == Socket::Connected).then(|| self.relay.clone());
            let run = || Box::pin(hints::run(Arc::clone(route), socket)) as Pending<()>;
            // It never ends.
            let _ = self.work.hints.get_or_insert_with(run).poll_unpin(cx);
        }
    }

    /// Waits for hints under the tag of the last list.
    fn watch(&mut self, client: &Client) {
        let (tag, line) = (client.visits().tag, &client.route.line);
        if self.work.watcher.as_ref().is_none_or(|watcher| watcher.tag() != tag) {
            let state = self.work.state();
            self.work.hints = None;
            self.work.watcher = Some(Watcher::new(Arc::clone(line), Watch { tag, state }));
        }
        self.schedule.pace = Pace::of(line.watchers());
    }

    /// Returns whether the relay has just named its key. Invitations need that key, and must not
    /// wait for the first read.
    fn notice_client(&mut self) -> bool {
        let is_new = !self.work.is_identified && self.mailbox.client().is_some();
        self.work.is_identified |= is_new;
        is_new
    }

    /// Returns whether the relay has just become reachable. Any task may have got its answer.
    fn notice_answer(&mut self) -> bool {
        if self.reach == Reach::Answering || !self.mailbox.route.has_answered.load(Relaxed) {
            return false;
        }
        let before = std::mem::replace(&mut self.reach, Reach::Answering);
        if before.error().is_some() && self.work.error.is_none() {
            // The outage has ended the work. The mailbox counts as unread until the next list.
            self.contents = None;
            self.schedule.retry.end_pause();
        }
        true
    }

    /// Handles a request that has not reached the mailbox.
    fn on_unreachable(&mut self, error: &SyncError, now: Timestamp) {
        if !self.mailbox.exists() {
            return;
        }
        tracing::info!(relay = self.relay, %error, "a mailbox cannot be reached");
        if let Some(contact) = self.mailbox.client().zip(self.work.packs.take()) {
            self.last_contact = Some((contact, now + DISCONNECT_GRACE_PERIOD));
        }
        // One timeout may be due to a long upload on a slow line, which must go on. So the work
        // ends only at the second sign of an outage without an answer in between.
        match self.mailbox.route.take_has_answered() {
            true => self.work.error = Some(error.to_string()),
            false => self.stop(),
        }
        self.pause_after(error, now);
        self.reach = Reach::Unreachable {
            status: match error {
                SyncError::Unanswered { error, .. } => error.status,
                _ => None,
            },
            reason: error.to_string(),
        };
    }

    /// Handles a step that has failed although the relay answers.
    fn on_failed(&mut self, client: &Client, error: &SyncError, now: Timestamp) {
        match error {
            SyncError::Postponed => return self.schedule.on_postponed(now),
            SyncError::Denied(_) | SyncError::Outdated => {
                self.work.files = None;
                self.work.log = Some(self.own_log());
                self.work.packs = None;
                self.contents = None;
                self.refreshes.on_step_ended(false);
                self.schedule.on_denied();
                self.watch(client);
            }
            _ if (error.is_conflict() || error.is_forbidden()) && self.schedule.on_conflict(now) => return,
            _ => {
                tracing::info!(relay = self.relay, %error, "the copy at a relay was not updated");
                self.pause_after(error, now);
            }
        }
        self.work.error = Some(error.to_string());
        self.work.packs = None;
    }

    /// Begins the pause after a failed step. No call waits for its end: a call that is newer than
    /// the step gets a read of its own.
    fn pause_after(&mut self, error: &SyncError, now: Timestamp) {
        self.refreshes.on_step_ended(false);
        let retry = &mut self.schedule.retry;
        retry.on_failed(error.pause_max(), &self.mailbox.route.store);
        if self.refreshes.has_waiting() {
            retry.end_pause();
        }
        self.schedule.on_failed(error.is_full(), now);
    }

    fn on_listed(&mut self, client: &Client, step: Step, packs: Packs, now: Timestamp) {
        tracing::debug!(relay = self.relay, ?step, "a mailbox has answered");
        let vector = Arc::new(packs.vector().clone());
        // This fails only if the store is closed.
        let _ = client.store.try_feed(Input::Uploaded {
            vector: Arc::clone(&vector),
        });
        let defect = client.store.read(|replica| packs.defect(replica.vector()));
        let own_log = self.own_log();
        if step == Step::Upload && self.schedule.retry.failures > 0 {
            self.end_pauses();
        }
        self.schedule.on_succeeded(step);
        let is_readable = defect.is_none();
        self.refreshes.on_step_ended(is_readable);
        // An upload may end without a request, so it proves nothing about the present.
        let earlier = self.contents.as_ref().filter(|_| step == Step::Upload);
        let read_at = earlier.map_or(now, |contents| contents.read_at);
        self.contents = Some(Contents {
            vector,
            is_readable,
            read_at,
        });
        let work = &mut self.work;
        if step == Step::Upload || defect.is_some() {
            let lack_of_room = client.visits().log.lacks_room().then_some(NO_ROOM_FOR_LOG);
            work.error = defect.map(explain).or(lack_of_room.map(Into::into));
        }
        let is_changed = work
            .packs
            .as_ref()
            .is_none_or(|before| before.digest() != packs.digest());
        if is_changed {
            work.merges.on_list_changed(&packs, step, work.log.is_none(), now);
        }
        work.merges.follow_clock(now);
        if step == Step::Upload {
            work.log = client.has_log_of(&packs).then_some(own_log);
        }
        work.files
            .get_or_insert_with(|| Box::pin(FileSync::new(client.clone()).run()));
        if step == Step::Upload {
            work.merges.start(client, &packs, now);
        }
        work.set_packs(client, packs);
        self.watch(client);
    }

    /// Adds a merged pack to the list.
    fn on_merged(&mut self, uploaded: Uploaded, now: Timestamp) {
        let work = &mut self.work;
        match self.mailbox.client().zip(work.packs.clone()) {
            Some((client, mut packs)) if work.step.is_none() => {
                uploaded.add_to(&mut packs);
                work.merges.start(&client, &packs, now);
                work.set_packs(&client, packs);
            }
            _ => {
                work.merges.await_list();
                self.schedule.request(Step::Read, now + MERGE_READ_DELAY);
            }
        }
    }

    fn own_log(&self) -> LogDigest {
        let store = &self.mailbox.route.store;
        store.read_roster(|roster, _| roster.log().digest(Names::Included))
    }
}

impl Work {
    fn set_packs(&mut self, client: &Client, packs: Packs) {
        client.visits().packs = Some(Arc::new(packs.clone()));
        client.store.with_files(|files, _, _| files.notify());
        self.packs = Some(packs);
    }

    /// Returns the [`Watch::state`] of the last list.
    fn state(&self) -> u64 {
        self.packs.as_ref().map_or(0, Packs::state)
    }
}

fn explain(defect: Defect) -> String {
    match defect {
        Defect::Damaged => {
            "a part of it cannot be read, so data may be missing here; the relay's operator can restore it, a writer \
             that has the data repairs it at its next visit, or `eraseMailbox` gives it up"
                .into()
        }
        Defect::Locked => "its key was not given to this member yet; that happens when a writer is online".into(),
        Defect::UnknownFormat(Some(version)) => format!(
            "a part of it has version {version}, and this GossipStore reads version {PACK_VERSION}; update the app"
        ),
        Defect::UnknownFormat(None) => {
            "a part of it has a format that this GossipStore does not know; update the app".into()
        }
    }
}
