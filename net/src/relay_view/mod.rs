//! The state that the task for mailboxes shares with the node and the status.

use std::{fmt, sync::Arc};

use gossipstore_core::{
    causality::{Key, VersionVector},
    files::Reference,
    id::AuthorId,
    mailbox::Packs,
    membership::{LogDigest, Names, OperationId},
    ordered::OrderedSet,
    replica::Rights,
    roster::Change,
    rows::RowKey,
};
use gossipstore_relay_protocol::admission::STATUS_REFUSED;

use super::{Phase, SharedReplica, State, events::NodeEvent};
use crate::{
    status::{MailboxState, MailboxStatus, Reach, RelayState, RelayStatus, Status},
    storage::{MaybeSend, MaybeSync, Pending},
};

const DISCONNECTED: &str = "the application has disconnected the store; call `reconnect`";
const NO_MAILBOXES: &str = "the relay keeps no mailboxes, which a public link needs";

/// The mailbox at one address, for other tasks than the one that keeps it up to date.
pub(crate) trait Mailbox: MaybeSend + MaybeSync {
    fn url(&self) -> &str;

    /// Returns false once the relay is known to keep no mailboxes.
    fn exists(&self) -> bool;

    /// Returns the bytes that the mailbox has for a part, decrypted but not verified.
    fn read(&self, file: Reference, part: u32) -> Pending<Option<Vec<u8>>>;

    /// Merges the logs, and answers a question. Fails with the reason.
    fn ask(&self, question: Question) -> Pending<Result<Packs, String>>;
}

/// A question that a change of members asks each mailbox.
#[derive(Clone)]
pub(crate) enum Question {
    /// Only its log, also if this device is no member. The answer has no packs. With an operation,
    /// it fails unless the relay has that afterwards.
    Log(Option<OperationId>),
    /// Its valid packs, as far as their headers show.
    Headers,
    /// Its packs, after the writers that a change will demote were announced to the relay.
    Packs(Change),
}

/// The facts about a mailbox. The status compares them with the replica each time it is read, so it
/// is right immediately after a write.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct MailboxReport {
    pub(crate) relay: String,
    pub(crate) url: String,
    pub(crate) reach: Reach,
    /// `None` until it has been listed.
    pub(crate) contents: Option<Contents>,
    /// See [`Packs::valid_at_recovery`].
    pub(crate) valid_at_recovery: Option<u64>,
    /// The last log that the mailbox has got, with a key for it.
    pub(crate) log: Option<LogDigest>,
    pub(crate) has_stranded_writes: bool,
    /// Why the last step has failed.
    pub(crate) error: Option<String>,
}

/// What the last list has shown of a mailbox.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Contents {
    /// The events in the mailbox.
    pub(crate) vector: Arc<VersionVector>,
    /// False if this device may lack some of its events, because it cannot read their packs.
    pub(crate) is_readable: bool,
}

/// The relays of a store and their mailboxes, as their tasks have last reported them.
#[derive(Default)]
pub(super) struct RelayView {
    status: Vec<RelayStatus>,
    mailboxes: Vec<MailboxReport>,
    handles: Vec<Arc<dyn Mailbox>>,
}

impl MailboxReport {
    fn is_read(&self) -> bool {
        self.contents.as_ref().is_some_and(|contents| contents.is_readable)
    }

    fn has_failed(&self) -> bool {
        self.error.is_some() || self.reach.error().is_some()
    }

    fn stored(&self) -> Option<&VersionVector> {
        self.contents.as_ref().map(|contents| &*contents.vector)
    }
}

impl RelayView {
    pub(super) fn new(status: Vec<RelayStatus>) -> Self {
        Self {
            status,
            ..Self::default()
        }
    }

    pub(super) fn status(&self) -> &[RelayStatus] {
        &self.status
    }

    pub(super) fn has_mailboxes(&self) -> bool {
        !self.mailboxes.is_empty()
    }

    /// Iterates over the mailboxes that answer.
    pub(super) fn reachable(&self) -> impl Iterator<Item = Arc<dyn Mailbox>> {
        let is_reachable = |url: &str| self.reports_of_reachable().any(|mailbox| mailbox.url == url);
        self.handles
            .iter()
            .filter(move |handle| is_reachable(handle.url()))
            .cloned()
    }

    /// Iterates over the URLs of the mailboxes that have not failed. One that has yet to answer
    /// counts, because it may have files that the others lack.
    pub(super) fn working_urls(&self) -> impl Iterator<Item = &str> {
        let working = self.mailboxes.iter().filter(|mailbox| !mailbox.has_failed());
        working.map(|mailbox| mailbox.url.as_str())
    }

    fn reports_of_reachable(&self) -> impl Iterator<Item = &MailboxReport> {
        self.mailboxes.iter().filter(|mailbox| mailbox.reach.is_reachable())
    }

    pub(super) fn set_disconnected(&mut self, is_disconnected: bool) {
        for relay in &mut self.status {
            relay.fail(DISCONNECTED);
            if !is_disconnected {
                relay.state = RelayState::Connecting;
                relay.error = None;
            }
        }
        for mailbox in &mut self.mailboxes {
            mailbox.reach = Reach::Connecting;
        }
    }
}

impl fmt::Debug for RelayView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RelayView").finish_non_exhaustive()
    }
}

impl SharedReplica {
    pub(crate) fn set_mailbox_status(&self, mailboxes: Vec<MailboxReport>) {
        let mut state = self.lock();
        if state.phase == Phase::Open && state.relays.mailboxes != mailboxes {
            let before = Vec::from_iter(state.relays.reports_of_reachable().map(|mailbox| mailbox.url.clone()));
            state.relays.mailboxes = mailboxes;
            if !state
                .relays
                .reports_of_reachable()
                .map(|mailbox| &mailbox.url)
                .eq(&before)
            {
                // Files have other sources now.
                state.files.last_source = None;
                state.files.notify();
            }
            state.drain_roster();
            self.node.wake();
            state.subscribers.notify(&NodeEvent::StatusChanged);
        }
    }

    pub(crate) fn set_mailboxes(&self, mailboxes: Vec<Arc<dyn Mailbox>>) {
        let mut state = self.lock();
        if state.phase == Phase::Open {
            state.relays.handles = mailboxes;
        }
    }

    /// Returns the mailboxes at all addresses, also those that do not answer or exist.
    pub(crate) fn mailboxes(&self) -> Vec<Arc<dyn Mailbox>> {
        self.lock().relays.handles.clone()
    }

    pub(crate) fn reachable_mailboxes(&self) -> Vec<Arc<dyn Mailbox>> {
        self.lock().relays.reachable().collect()
    }

    /// Returns whether requests have to wait for the application's first token.
    pub(crate) fn is_awaiting_token(&self) -> bool {
        let state = self.lock();
        let has_failed = state.relays.status.iter().all(|relay| relay.error.is_some());
        !state.network.settings.is_online() && !has_failed && state.phase == Phase::Open
    }

    /// Returns the addresses of the relays that the store was opened with.
    pub(crate) fn configured_relays(&self) -> Vec<String> {
        self.lock().roster.membership().relays.clone()
    }

    /// Returns the status of libp2p's connections to the relays.
    pub(crate) fn relays(&self) -> Vec<RelayStatus> {
        self.lock().relays.status.clone()
    }

    pub(crate) fn set_relay_status(&self, relays: Vec<RelayStatus>) {
        let mut state = self.lock();
        if state.relays.status != relays
            && !state.network.settings.is_disconnected
            && !matches!(state.phase, Phase::Closed(_))
        {
            state.relays.status = relays;
            state.subscribers.notify(&NodeEvent::StatusChanged);
        }
    }

    /// Returns the status for a caller that waits for the writes of this device, and for those of
    /// others only up to a vector. Others may go on writing for ever.
    pub(crate) fn status_up_to(&self, goal: Option<&VersionVector>) -> Status {
        self.lock().status_up_to(goal)
    }

    /// See [`Handle::unsent_rows`](crate::Handle::unsent_rows).
    pub(crate) fn unsent_rows(&self, collection: &str) -> Vec<RowKey> {
        let state = self.lock();
        let store = state.replica.store();
        let mut rows = OrderedSet::new();
        let mut add = |key: &Key| rows.extend(RowKey::of(key).filter(|row| row.collection() == collection));
        for (author, copied) in state.copied() {
            let written = store.vector().get(&author);
            store
                .live(author, copied.min(written), written)
                .filter(|entry| !store.is_expired(entry.expires))
                .for_each(|entry| add(entry.key));
        }
        for (file, _) in state.files.catalog.unsent() {
            let own = store
                .references_to(&file)
                .filter(|entry| store.own_authors().contains(&entry.dot.author));
            own.filter_map(|entry| store.key_of(&entry.dot)).for_each(&mut add);
        }
        rows.iter().cloned().collect()
    }

    /// Returns whether a writer is linked.
    pub(crate) fn has_writers(&self) -> bool {
        let state = self.lock();
        state.links.peers().keys().any(|peer| state.is_writer(*peer))
    }
}

impl State {
    /// With `goal`, a mailbox needs the events of other devices only up to that vector.
    pub(super) fn mailbox_status(&self, goal: Option<&VersionVector>) -> Vec<MailboxStatus> {
        let has_events = |stored: &VersionVector| match goal {
            Some(goal) => stored.dominates(goal) && self.has_own_writes(stored),
            None => stored.dominates(self.replica.vector()),
        };
        // A long write is pending before the vector covers it.
        let is_complete =
            |stored: &VersionVector| !self.roster.is_writer() || self.replica.pending() == 0 && has_events(stored);
        let log = Some(self.roster.log().digest(Names::Included));
        let recoveries = self.replica.store().recovery_count();
        let status = |mailbox: &MailboxReport| {
            let socket = self.relays.status.iter().find(|relay| relay.address == mailbox.relay);
            let of_socket = socket.and_then(|socket| socket.error.as_ref());
            let error = match &mailbox.reach {
                _ if !self.network.settings.is_online() => of_socket,
                // A browser tells more about a failed WebSocket than about a failed request.
                Reach::Unreachable { reason, status } => of_socket.filter(|_| status.is_none()).or(Some(reason)),
                Reach::Connecting => None,
                Reach::Answering | Reach::Doubted => mailbox.error.as_ref(),
            };
            let mut status = MailboxStatus {
                relay: mailbox.relay.clone(),
                state: match mailbox.stored() {
                    _ if error.is_some() => MailboxState::Waiting,
                    None => MailboxState::Reading,
                    Some(_) if mailbox.reach == Reach::Connecting => MailboxState::Reading,
                    Some(_) if mailbox.valid_at_recovery.is_some_and(|count| count != recoveries) => {
                        MailboxState::Reading
                    }
                    Some(stored) if is_complete(stored) && mailbox.log == log => MailboxState::Saved,
                    Some(_) => MailboxState::Saving,
                },
                error: error.cloned(),
                reach: mailbox.reach.clone(),
                missing_files: 0,
                has_stranded_writes: mailbox.has_stranded_writes,
            };
            if status.state == MailboxState::Saved {
                self.add_files_to(&mut status, &mailbox.url);
            }
            status
        };
        self.relays.mailboxes.iter().map(status).collect()
    }

    /// Returns the status of the relays. Where libp2p has no connection, the mailbox may know more.
    pub(super) fn relay_status(&self) -> Vec<RelayStatus> {
        let is_visitor = self.roster.is_visitor();
        let mut relays = self.relays.status.clone();
        for relay in relays.iter_mut().filter(|_| self.network.settings.is_online()) {
            let mailbox = self
                .relays
                .mailboxes
                .iter()
                .find(|mailbox| mailbox.relay == relay.address);
            match mailbox.map(|mailbox| &mailbox.reach) {
                // A refusal makes the application renew its token.
                Some(Reach::Unreachable { reason, status })
                    if is_visitor || *status == Some(STATUS_REFUSED) && relay.state != RelayState::Connected =>
                {
                    relay.fail(reason);
                    relay.refused = *status == Some(STATUS_REFUSED);
                }
                Some(Reach::Answering) if is_visitor => {
                    relay.state = RelayState::Connected;
                    relay.error = None;
                }
                None if is_visitor && !self.relays.handles.is_empty() => relay.fail(NO_MAILBOXES),
                _ => {}
            }
        }
        relays
    }

    /// Returns whether a mailbox was read, and none that works is still unread.
    pub(super) fn has_read_mailboxes(&self) -> bool {
        let mut mailboxes = self.relays.mailboxes.iter();
        mailboxes.clone().any(MailboxReport::is_read)
            && mailboxes.all(|mailbox| mailbox.contents.is_some() || mailbox.has_failed())
    }

    /// Returns whether a mailbox has never been read, also because it has failed.
    pub(super) fn has_unread_mailbox(&self) -> bool {
        self.relays.mailboxes.iter().any(|mailbox| !mailbox.is_read())
    }

    /// Returns whether a reachable mailbox holds all events of this device.
    pub(super) fn has_mailbox_with_own_writes(&self) -> bool {
        let reachable = self.relays.reports_of_reachable();
        let mut vectors = reachable.filter_map(MailboxReport::stored);
        vectors.any(|stored| self.has_own_writes(stored))
    }

    fn has_own_writes(&self, stored: &VersionVector) -> bool {
        let own = self.replica.store().own_authors();
        let mut missing = self.replica.vector().beyond(stored);
        !missing.any(|(author, _)| own.contains(&author))
    }

    /// Returns the number of this device's events that have no copy.
    pub(super) fn uncopied_count(&self) -> usize {
        let missing = |(author, copied)| self.replica.vector().get(&author).saturating_sub(copied);
        usize::try_from(self.copied().map(missing).fold(0, u64::saturating_add)).unwrap_or(usize::MAX)
    }

    /// Iterates over the own authors, each with the number of its events that a mailbox holds.
    ///
    /// Until a mailbox has been read, it is the number that a mailbox or a member has ever
    /// confirmed. So it is after a removal, when mailboxes show this device nothing.
    fn copied(&self) -> impl Iterator<Item = (AuthorId, u64)> {
        let is_shown = self.roster.rights() != Rights::Removed;
        let mailboxes = self.relays.mailboxes.iter().filter(move |_| is_shown);
        let lists = mailboxes.filter_map(MailboxReport::stored);
        self.replica
            .store()
            .own_authors()
            .iter()
            .map(move |(author, delivery)| {
                let stored = lists.clone().map(|stored| stored.get(&author)).max();
                (author, stored.unwrap_or(delivery.confirmed))
            })
    }
}
