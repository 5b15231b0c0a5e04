//! Compares the reports of the mailboxes with the replica.

use gossipstore_core::{
    causality::VersionVector,
    id::{AuthorId, Dot},
    membership::Names,
    ordered::OrderedSet,
    replica::Rights,
    rows::{RowKey, collection_prefix},
};

use super::{Phase, SharedReplica, State};
use crate::{
    relay_view::{Expected, MailboxReport, ReportsChange},
    status::{MailboxState, MailboxStatus, saving},
    sync_history::Imported,
};

impl SharedReplica {
    pub(crate) fn set_mailbox_status(&self, reports: Vec<MailboxReport>) {
        let mut state = self.lock();
        if state.phase != Phase::Open {
            return;
        }
        match state.relays.set_reports(reports) {
            ReportsChange::Nothing => return,
            ReportsChange::Details => {}
            ReportsChange::Reachable => state.files.on_sources_changed(),
        }
        state.update_ignored_copies();
        state.compare_with_mailboxes();
        state.drain_roster();
    }

    /// Returns the addresses of the relays that the store was opened with.
    pub(crate) fn configured_relays(&self) -> Vec<String> {
        self.lock().roster.membership().relays.clone()
    }

    /// See [`Handle::unsent_rows`](crate::Handle::unsent_rows).
    pub(crate) fn unsent_rows(&self, collection: &str) -> Vec<RowKey> {
        let state = self.lock();
        let store = state.replica.store();
        let mut rows = OrderedSet::new();
        let prefix = collection_prefix(collection);
        let mut add = |key: &str| {
            if key.starts_with(&prefix) {
                rows.extend(RowKey::of(&key.into()));
            }
        };
        let own = state.copied().map(|(author, copied)| (author, copied, u64::MAX));
        for (author, copied, last) in own.chain(state.uncopied_imports()) {
            let last = last.min(store.vector().get(&author));
            store
                .live(author, copied.min(last), last)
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
        let expected = Expected {
            is_complete: &is_complete,
            log: self.roster.log().digest(Names::Included),
            recoveries: self.replica.store().recovery_count(),
        };
        let with_files = |(url, mut status): (&str, MailboxStatus)| {
            if status.state == MailboxState::Saved && self.roster.is_writer() {
                self.files
                    .add_to_status(&mut status, url, self.replica.store(), &self.relays);
            }
            status
        };
        self.relays.mailbox_status(&expected).map(with_files).collect()
    }

    /// Returns whether a reachable mailbox holds all events of this device.
    pub(super) fn has_mailbox_with_own_writes(&self) -> bool {
        self.relays
            .listed_and_reachable()
            .any(|stored| self.has_own_writes(stored))
    }

    fn has_own_writes(&self, stored: &VersionVector) -> bool {
        let own = self.replica.store().own_authors();
        let mut missing = self.replica.vector().beyond(stored);
        !missing.any(|(author, _)| own.contains(&author))
    }

    /// Notes the events that an import has added to a vector.
    pub(super) fn on_imported(&mut self, before: &VersionVector) {
        if self.has_copied_imports() {
            self.imported = Imported::default();
        }
        self.imported.add(before, self.replica.vector());
    }

    /// Stores which events were imported, after their join.
    pub(super) fn on_joined(&mut self) {
        if let Some(join) = self.replica.last_event() {
            self.files
                .save_list(Imported::NAME, self.imported.on_joined(join), self.clock.now());
        }
    }

    /// Iterates over the authors of imported events, each with the number of its events that have a
    /// copy, and its last imported one. They are pending for as long as their join is.
    fn uncopied_imports(&self) -> impl Iterator<Item = (AuthorId, u64, u64)> {
        let is_pending = !self.has_copied_imports();
        self.imported
            .ranges()
            .filter(move |_| is_pending)
            .map(|(author, before, after)| {
                let listed = self.relays.listed().map(|stored| stored.get(&author));
                (author, listed.fold(before, u64::max), after)
            })
    }

    fn has_copied_imports(&self) -> bool {
        let is_copied = |join: Dot| {
            self.copied()
                .any(|(author, copied)| author == join.author && copied >= join.n)
        };
        self.imported.join().is_some_and(is_copied)
    }

    /// Returns the number of this device's events that have no copy.
    pub(super) fn uncopied_count(&self) -> usize {
        let missing = |(author, copied)| self.replica.vector().get(&author).saturating_sub(copied);
        usize::try_from(self.copied().map(missing).fold(0, u64::saturating_add)).unwrap_or(usize::MAX)
    }

    /// Iterates over the own authors, each with the number of its events that have a copy. After a
    /// removal, mailboxes show this device nothing, so their lists do not count.
    fn copied(&self) -> impl Iterator<Item = (AuthorId, u64)> {
        let is_shown = self.roster.rights() != Rights::Removed;
        let lists = self.relays.listed().filter(move |_| is_shown);
        self.replica
            .store()
            .own_authors()
            .iter()
            .map(move |(author, delivery)| {
                let listed = lists.clone().map(|stored| stored.get(&author));
                (author, saving::copied(listed, delivery.confirmed))
            })
    }
}
