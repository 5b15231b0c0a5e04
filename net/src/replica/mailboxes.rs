//! The state that the task for mailboxes shares with the node and the status.

use std::sync::Arc;

use gossipstore_core::{causality::VersionVector, id::AuthorId};

use super::{Phase, SharedReplica, State, events::NodeEvent};
use crate::{
    status::{MailboxState, MailboxStatus, RelayStatus},
    transport::address::RelayAddress,
};

/// The facts about a mailbox. The status compares them with the replica each time it is read, so it
/// is right immediately after a write.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct MailboxReport {
    pub(crate) relay: String,
    /// The events in the mailbox. `None` until it has been read.
    pub(crate) stored: Option<Arc<VersionVector>>,
    pub(crate) error: Option<String>,
}

impl SharedReplica {
    pub(crate) fn set_mailbox_status(&self, mailboxes: Vec<MailboxReport>) {
        let mut state = self.lock();
        if state.phase == Phase::Open && state.mailboxes != mailboxes {
            state.mailboxes = mailboxes;
            state.subscribers.notify(&NodeEvent::StatusChanged);
        }
    }

    /// Notes that a mailbox is being read, or not any more. Readers wait for the values that it
    /// has.
    pub(crate) fn set_reading_mailbox(&self, is_reading: bool) {
        let mut state = self.lock();
        state.mailbox_reads = state
            .mailbox_reads
            .saturating_add_signed(if is_reading { 1 } else { -1 });
        state.wake_value_waiters();
    }

    /// Returns the status of the relays.
    pub(crate) fn relays(&self) -> Vec<RelayStatus> {
        self.lock().relays.clone()
    }

    /// Returns whether a member is linked.
    pub(crate) fn has_peers(&self) -> bool {
        !self.lock().peers.is_empty()
    }

    /// Returns whether a session with a member is bringing data.
    pub(crate) fn is_receiving(&self) -> bool {
        let state = self.lock();
        state.peers.keys().any(|peer| state.replica.staged_bytes(*peer) > 0)
    }

    /// Asks the node to use these relays beside those of the options.
    pub(crate) fn set_referred(&self, relays: Vec<RelayAddress>) {
        self.lock().referred = Some(relays);
        self.node.wake();
    }

    /// Takes the last list of [`Self::set_referred`].
    pub(crate) fn take_referred(&self) -> Option<Vec<RelayAddress>> {
        self.lock().referred.take()
    }
}

impl State {
    pub(super) fn mailbox_status(&self) -> Vec<MailboxStatus> {
        // A long write is pending before the vector covers it.
        let is_complete =
            |stored: &VersionVector| self.replica.pending() == 0 && stored.dominates(self.replica.vector());
        let status = |mailbox: &MailboxReport| MailboxStatus {
            relay: mailbox.relay.clone(),
            state: match &mailbox.stored {
                _ if mailbox.error.is_some() => MailboxState::Waiting,
                None => MailboxState::Reading,
                Some(stored) if is_complete(stored) => MailboxState::Saved,
                Some(_) => MailboxState::Saving,
            },
            error: mailbox.error.clone(),
        };
        self.mailboxes.iter().map(status).collect()
    }

    /// Returns the number of this device's events that no mailbox holds. Until a mailbox has been
    /// read, these are the events that neither a mailbox nor a member has ever confirmed.
    pub(super) fn uncopied_count(&self) -> usize {
        let lists = self.mailboxes.iter().filter_map(|mailbox| mailbox.stored.as_ref());
        let missing = |author: AuthorId| {
            let stored = lists.clone().map(|stored| stored.get(&author)).max()?;
            Some(self.replica.vector().get(&author).saturating_sub(stored))
        };
        let own_authors = self.replica.store().own_authors().iter();
        let count = own_authors.map(|(author, _)| missing(author)).sum::<Option<u64>>();
        usize::try_from(count.unwrap_or_else(|| self.replica.unconfirmed())).unwrap_or(usize::MAX)
    }
}
