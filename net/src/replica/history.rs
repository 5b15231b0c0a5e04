//! Keeps the history of syncs up to date, and stores it.

use gossipstore_core::id::Peer;

use super::{Phase, State, events::NodeEvent};
use crate::sync_history::SyncRecord;

impl State {
    /// Notes the time if a peer is a writer with the same data.
    pub(super) fn compare_with_peer(&mut self, peer: Peer) {
        if self.is_writer(peer) && self.replica.in_sync(peer) == Some(true) {
            self.history.on_compared(self.clock.now());
        }
    }

    /// Compares the lists of the mailboxes with the replica.
    pub(super) fn compare_with_mailboxes(&mut self) {
        let are_all_read = self.relays.has_read_mailboxes();
        for (relay, contents) in self.relays.contents() {
            let has_all = contents.is_readable && contents.vector.dominates(self.replica.vector());
            self.history
                .on_listed(relay, contents.read_at, self.replica.digest(), has_all);
            if are_all_read && contents.is_readable {
                self.history.on_compared(contents.read_at);
            }
        }
    }

    /// Completes the last comparison, and stores the history if that is due.
    pub(super) fn update_history(&mut self) {
        if self.has_arrived() && self.replica.backlog().is_none() && self.history.on_complete() {
            self.subscribers.notify(&NodeEvent::StatusChanged);
        }
        if self.history.is_leaving_relay() && self.replica.is_durable() && !self.replica.has_work() {
            self.history.on_relay_forgotten();
        }
        self.store_history(false);
    }

    pub(super) fn store_history(&mut self, is_closing: bool) {
        if self.history.is_dirty() && self.disk.has_storage() && self.phase == Phase::Open {
            let now = self.clock.now();
            if let Some(bytes) = self.history.take_due(now, is_closing) {
                self.files.save_list(SyncRecord::NAME, bytes, now);
            }
        }
    }
}
