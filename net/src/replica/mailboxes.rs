//! The state that the task for mailboxes shares with the node and the status.

use std::{fmt, sync::Arc};

use gossipstore_core::{
    causality::VersionVector,
    files::Reference,
    id::AuthorId,
    mailbox::Packs,
    membership::{LogDigest, Names, OperationId},
    roster::Change,
};

use super::{Phase, SharedReplica, State, events::NodeEvent};
use crate::{
    status::{MailboxState, MailboxStatus, RelayState, RelayStatus},
    storage::{MaybeSend, MaybeSync, Pending},
};

const DISCONNECTED: &str = "the application has disconnected the store; call `reconnect`";

/// The mailbox at a connected relay, for other tasks than the one that keeps it up to date.
pub(crate) trait ConnectedMailbox: MaybeSend + MaybeSync {
    fn url(&self) -> &str;

    /// Returns the bytes that the mailbox has for a part, decrypted but not verified.
    fn read(&self, file: Reference, part: u32) -> Pending<Option<Vec<u8>>>;

    /// Reads the packs that are missing here. Fails with the reason if the relay does not answer.
    fn read_packs(&self) -> Pending<Result<(), String>>;

    /// Merges the logs, and returns the present list of packs. `None` if it does not answer.
    /// It first announces the writers that a change will demote.
    fn list_packs(&self, change: Change) -> Pending<Option<Packs>>;

    /// Merges the logs, also if this device is no member. `None` if the relay does not answer, or
    /// lacks the operation afterwards.
    fn merge_logs(&self, operation: Option<OperationId>) -> Pending<Option<()>>;
}

/// The facts about a mailbox. The status compares them with the replica each time it is read, so it
/// is right immediately after a write.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct MailboxReport {
    pub(crate) relay: String,
    /// The URL of the mailbox, while its relay is connected.
    pub(crate) url: Option<String>,
    /// The events in the mailbox. `None` until it has been read.
    pub(crate) stored: Option<Arc<VersionVector>>,
    /// The last log that the mailbox has got, with a key for it.
    pub(crate) log: Option<LogDigest>,
    pub(crate) has_stranded_writes: bool,
    pub(crate) error: Option<String>,
}

/// The relays of a store and their mailboxes, as their tasks have last reported them.
#[derive(Default)]
pub(super) struct RelayView {
    status: Vec<RelayStatus>,
    /// The number of relays that the store was opened with. They come first.
    configured_count: usize,
    mailboxes: Vec<MailboxReport>,
    connected: Vec<Arc<dyn ConnectedMailbox>>,
}

impl RelayView {
    pub(super) fn new(status: Vec<RelayStatus>) -> Self {
        Self {
            configured_count: status.len(),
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

    pub(super) fn connected(&self) -> &[Arc<dyn ConnectedMailbox>] {
        &self.connected
    }

    /// Iterates over the URLs of the connected mailboxes whose packs have no problem.
    pub(super) fn working_urls(&self) -> impl Iterator<Item = &str> {
        self.mailboxes
            .iter()
            .filter(|mailbox| mailbox.error.is_none())
            .filter_map(|mailbox| mailbox.url.as_deref())
    }

    pub(super) fn set_disconnected(&mut self, is_disconnected: bool) {
        for relay in &mut self.status {
            relay.fail(DISCONNECTED);
            if !is_disconnected {
                relay.state = RelayState::Connecting;
                relay.error = None;
            }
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
            state.relays.mailboxes = mailboxes;
            state.drain_roster();
            self.node.wake();
            state.subscribers.notify(&NodeEvent::StatusChanged);
        }
    }

    pub(crate) fn set_connected_mailboxes(&self, mailboxes: Vec<Arc<dyn ConnectedMailbox>>) {
        let mut state = self.lock();
        if state.phase == Phase::Open {
            state.relays.connected = mailboxes;
            state.files.last_source = None;
            state.files.notify();
            state.waiters.members.notify();
            state.subscribers.notify(&NodeEvent::StatusChanged);
        }
    }

    /// Returns the number of mailboxes, and those that are connected.
    pub(crate) fn connected_mailboxes(&self) -> (usize, Vec<Arc<dyn ConnectedMailbox>>) {
        let state = self.lock();
        (state.relays.mailboxes.len(), state.relays.connected.clone())
    }

    /// Returns whether the first attempt to reach the relay of a mailbox is under way.
    pub(crate) fn is_connecting_to_mailbox(&self) -> bool {
        let state = self.lock();
        let is_failed = |mailbox: &&MailboxReport| {
            mailbox.error.is_some()
                && mailbox.url.is_none()
                && !state
                    .relays
                    .status
                    .iter()
                    .any(|relay| relay.address == mailbox.relay && relay.state == RelayState::Connected)
        };
        state.relays.mailboxes.len()
            > state.relays.connected.len() + state.relays.mailboxes.iter().filter(is_failed).count()
            && !state.network.settings.is_disconnected
            && state.phase == Phase::Open
    }

    pub(crate) fn configured_relay_count(&self) -> usize {
        self.lock().relays.configured_count
    }

    /// Returns the status of the relays.
    pub(crate) fn relays(&self) -> Vec<RelayStatus> {
        self.lock().relays.status.clone()
    }

    pub(crate) fn set_relay_status(&self, relays: Vec<RelayStatus>) {
        let mut state = self.lock();
        if state.relays.status != relays && !state.network.settings.is_disconnected && state.phase != Phase::Closed {
            state.relays.status = relays;
            state.subscribers.notify(&NodeEvent::StatusChanged);
        }
    }

    /// Changes the status of a relay, for a visitor.
    pub(crate) fn update_relay(&self, address: &str, update: impl FnOnce(&mut RelayStatus)) {
        let mut relays = self.relays();
        if let Some(relay) = relays.iter_mut().find(|relay| relay.address == address) {
            update(relay);
        }
        self.set_relay_status(relays);
    }

    /// Returns whether a writer is linked.
    pub(crate) fn has_writers(&self) -> bool {
        let state = self.lock();
        state.links.peers().keys().any(|peer| state.is_writer(*peer))
    }
}

impl State {
    pub(super) fn mailbox_status(&self) -> Vec<MailboxStatus> {
        // A long write is pending before the vector covers it.
        let is_complete = |stored: &VersionVector| {
            !self.roster.is_writer() || self.replica.pending() == 0 && stored.dominates(self.replica.vector())
        };
        let log = Some(self.roster.log().digest(Names::Included));
        let status = |mailbox: &MailboxReport| {
            let mut status = MailboxStatus {
                relay: mailbox.relay.clone(),
                state: match &mailbox.stored {
                    _ if mailbox.error.is_some() => MailboxState::Waiting,
                    None => MailboxState::Reading,
                    Some(stored) if is_complete(stored) && mailbox.log == log => MailboxState::Saved,
                    Some(_) => MailboxState::Saving,
                },
                error: mailbox.error.clone(),
                missing_files: 0,
                has_stranded_writes: mailbox.has_stranded_writes,
            };
            if status.state == MailboxState::Saved {
                self.add_files_to(&mut status, mailbox.url.as_deref().unwrap_or_default());
            }
            status
        };
        self.relays.mailboxes.iter().map(status).collect()
    }

    /// Returns whether a mailbox was read, and none that works is still unread.
    pub(super) fn has_read_mailboxes(&self) -> bool {
        let mut mailboxes = self.relays.mailboxes.iter();
        mailboxes.clone().any(|mailbox| mailbox.stored.is_some())
            && mailboxes.all(|mailbox| mailbox.stored.is_some() || mailbox.error.is_some())
    }

    /// Returns whether a mailbox has never been read, also because it has failed.
    pub(super) fn has_unread_mailbox(&self) -> bool {
        self.relays.mailboxes.iter().any(|mailbox| mailbox.stored.is_none())
    }

    /// Returns whether a connected mailbox holds all events of this device.
    pub(super) fn has_mailbox_with_own_writes(&self) -> bool {
        let own = self.replica.store().own_authors();
        let connected = self.relays.mailboxes.iter().filter(|mailbox| mailbox.url.is_some());
        connected.filter_map(|mailbox| mailbox.stored.as_ref()).any(|stored| {
            !self
                .replica
                .vector()
                .beyond(stored)
                .any(|(author, _)| own.contains(&author))
        })
    }

    /// Returns the number of this device's events that no mailbox holds. Until a mailbox has been
    /// read, these are the events that neither a mailbox nor a member has ever confirmed.
    pub(super) fn uncopied_count(&self) -> usize {
        let lists = self
            .relays
            .mailboxes
            .iter()
            .filter_map(|mailbox| mailbox.stored.as_ref());
        let missing = |author: AuthorId| {
            let stored = lists.clone().map(|stored| stored.get(&author)).max()?;
            Some(self.replica.vector().get(&author).saturating_sub(stored))
        };
        let own_authors = self.replica.store().own_authors().iter();
        let count = own_authors.map(|(author, _)| missing(author)).sum::<Option<u64>>();
        usize::try_from(count.unwrap_or_else(|| self.replica.unconfirmed())).unwrap_or(usize::MAX)
    }
}
