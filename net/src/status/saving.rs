//! The rule for `saved`: [`Status::sync`] and [`Status::pending`] as a function of reports.

use super::{
    Access, FilesStatus, MailboxState, MailboxStatus, Network, PeerStatus, RelayState, RelayStatus, Status,
    StorageKind, SyncState,
};
use crate::member_list::MemberRole;

/// The facts about this device's writes that no other field of the status has.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct OwnWrites {
    /// The number of own events without a copy; see [`copied`].
    pub(crate) uncopied: usize,
    /// Whether a change of roles has not left this device.
    pub(crate) has_unsent_change: bool,
    pub(crate) is_storage_failing: bool,
}

impl Status {
    /// Returns the status with the `sync` and `pending` that follow from its other fields.
    pub(crate) fn with_sync(self, own: OwnWrites) -> Self {
        let reports = Reports {
            own,
            undurable: self.storage.unsaved,
            access: self.access,
            has_arrived: self.arrived,
            are_writes_rejected: self.writes_rejected,
            network: self.network,
            files: &self.files,
            peers: &self.peers,
            relays: &self.relays,
            mailboxes: &self.mailboxes,
        };
        let (sync, pending) = reports.evaluate();
        Self { sync, pending, ..self }
    }
}

/// Returns how many events of an own author have a copy, given their number in each mailbox that
/// this opening has listed. An earlier confirmation counts only until there is such a list.
pub(crate) fn copied(listed: impl Iterator<Item = u64>, confirmed: u64) -> u64 {
    listed.max().unwrap_or(confirmed)
}

/// Returns whether a member in memory counts as a copy: only where nothing outlasts its process
/// anyway, as in a test.
pub(crate) fn counts_memory(own_storage: StorageKind, has_mailboxes: bool) -> bool {
    own_storage == StorageKind::Memory && !has_mailboxes
}

/// All that the rule depends on.
struct Reports<'a> {
    own: OwnWrites,
    /// The number of writes that are not on the own disk yet.
    undurable: usize,
    access: Access,
    has_arrived: bool,
    are_writes_rejected: bool,
    network: Network,
    files: &'a FilesStatus,
    peers: &'a [PeerStatus],
    relays: &'a [RelayStatus],
    mailboxes: &'a [MailboxStatus],
}

impl Reports<'_> {
    fn evaluate(&self) -> (SyncState, usize) {
        let writes = self
            .undurable
            .max(self.own.uncopied)
            .saturating_add(self.own.has_unsent_change.into());
        let is_held = self.undurable == 0 && self.holders().any(|peer| peer.in_sync);
        (
            self.sync(writes == 0 || is_held),
            writes.saturating_add(self.files.pending),
        )
    }

    /// `is_copied`: whether all writes have a copy, apart from files.
    fn sync(&self, is_copied: bool) -> SyncState {
        let mut reachable = self.mailboxes.iter().filter(|mailbox| self.is_reachable(mailbox));
        let is_reading = |mailbox: &MailboxStatus| mailbox.state == MailboxState::Reading;
        if is_copied && self.files.pending == 0 {
            match self.network {
                _ if self.has_arrived => SyncState::Saved,
                Network::Offline => SyncState::Offline,
                _ if self.access.is_reader() || self.access == Access::Joining => SyncState::Checking,
                _ => SyncState::Offline,
            }
        } else if self.are_writes_rejected || is_copied && self.files.problem.is_some() {
            SyncState::Blocked
        } else if !is_copied && self.holders().any(|peer| !peer.unresponsive)
            || reachable.clone().any(|mailbox| self.is_saving(mailbox))
        {
            SyncState::Saving
        } else if self.network == Network::Connecting || self.mailboxes.iter().any(is_reading) {
            SyncState::Checking
        } else if self.own.is_storage_failing || reachable.next().is_some() {
            SyncState::Blocked
        } else {
            SyncState::Offline
        }
    }

    /// Iterates over the linked members whose copy counts. Nobody takes the writes of a reader, and
    /// nobody gets writes from one.
    fn holders(&self) -> impl Iterator<Item = &PeerStatus> {
        let is_holder = |peer: &&PeerStatus| peer.is_copy && peer.role >= MemberRole::Writer && self.access.is_writer();
        self.peers.iter().filter(is_holder)
    }

    fn is_reachable(&self, mailbox: &MailboxStatus) -> bool {
        match self.relays.iter().find(|relay| relay.address == mailbox.relay) {
            // A late ping shows a dead line sooner than the timeout of a request does.
            Some(relay) if relay.unresponsive => false,
            // If only HTTP fails, the mailbox is blocked, and the device is not offline.
            Some(relay) if relay.state == RelayState::Connected => true,
            _ => mailbox.reach.is_reachable(),
        }
    }

    fn is_saving(&self, mailbox: &MailboxStatus) -> bool {
        match mailbox.state {
            MailboxState::Saved => self.files.pending > 0 || self.undurable > 0 && !self.own.is_storage_failing,
            state => state == MailboxState::Saving,
        }
    }
}

#[cfg(test)]
mod tests;
