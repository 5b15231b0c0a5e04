//! The files that each reachable mailbox has and lacks, and the status that follows from that.

use gossipstore_core::{
    files::{FileId, Reference},
    ordered::{OrderedMap, OrderedSet},
    store::Store,
    time::Timestamp,
};

use super::FileState;
use crate::{
    relay_view::RelayView,
    status::{FilesStatus, MailboxState, MailboxStatus},
};

const NO_MAILBOX: &str = "no mailbox keeps them; a member gets a copy when it reads them, or opens with `files: 'all'`";
const NO_BYTES: &str = "this device has written a reference to a file that neither it nor a mailbox has any more; \
                        store the file again, delete the reference, or wait for a member that has it";

/// By the URLs of the mailboxes.
#[derive(Default)]
pub(crate) struct Copies(OrderedMap<String, Inventory>);

#[derive(Default)]
struct Inventory {
    /// The last `Store::files_version` of which the mailbox was asked for all files.
    version: u64,
    /// Whether its files have changed since, so that it may have lost some.
    is_doubted: bool,
    whole: OrderedSet<FileId>,
    missing: OrderedMap<FileId, Reference>,
    /// Why the last visit has failed.
    problem: Option<String>,
}

impl Copies {
    /// Returns whether a mailbox has the whole file.
    pub(crate) fn has(&self, id: &FileId) -> bool {
        self.0.values().any(|inventory| inventory.whole.contains(id))
    }

    /// Forgets the answers of a mailbox about all files that `keeps` does not select.
    pub(crate) fn retain(&mut self, url: &str, keeps: &dyn Fn(&FileId) -> bool) {
        let inventory = self.of(url);
        inventory.whole.retain(|id| keeps(id));
        inventory.missing.retain(|id, _| keeps(id));
    }

    pub(crate) fn remove(&mut self, url: &str) {
        self.0.remove(url);
    }

    fn of(&mut self, url: &str) -> &mut Inventory {
        self.0.entry(url.into()).or_default()
    }
}

impl FileState {
    /// Notes whether a mailbox has a whole file. `is_own`: whether this device has written it.
    pub(crate) fn set_copy(&mut self, url: &str, file: &Reference, is_whole: bool, is_own: bool, now: Timestamp) {
        let id = file.id();
        let inventory = self.copies.of(url);
        if is_whole {
            inventory.missing.remove(&id);
            inventory.whole.insert(id);
            self.catalog.on_confirmed(id, now);
            self.notify();
        } else {
            inventory.whole.remove(&id);
            inventory.missing.insert(id, *file);
            if !self.copies.has(&id) {
                self.catalog.on_missing(file, is_own);
            }
        }
        self.effects.changes_status = true;
    }

    /// Notes that a mailbox has answered for all references of a `Store::files_version`.
    pub(crate) fn set_checked(&mut self, url: &str, version: u64) {
        let inventory = self.copies.of(url);
        self.effects.changes_status |= inventory.is_doubted || inventory.version != version;
        inventory.is_doubted = false;
        inventory.version = version;
    }

    /// Notes that the answers of a mailbox may be outdated.
    pub(crate) fn doubt_copies(&mut self, url: &str) {
        let inventory = self.copies.of(url);
        inventory.version = 0;
        inventory.is_doubted = true;
        self.effects.changes_status = true;
        self.notify();
    }

    /// Sets why a mailbox does not take files.
    pub(crate) fn set_problem(&mut self, url: &str, problem: Option<String>) {
        let inventory = self.copies.of(url);
        self.effects.changes_status |= inventory.problem != problem;
        inventory.problem = problem;
    }

    /// For a writer: takes the files into the status of a mailbox that has all writes. It is saved
    /// when it has each file that this device has, or can get from another mailbox.
    pub(crate) fn add_to_status(&self, status: &mut MailboxStatus, url: &str, store: &Store, relays: &RelayView) {
        if store.files().next().is_none() {
            return;
        }
        let copies = &self.copies;
        let unknown = Inventory::default();
        let inventory = |url: &str| copies.0.get(url).unwrap_or(&unknown);
        let is_checked = |url: &str| inventory(url).version == store.files_version();
        let are_all_known = relays
            .working_urls()
            .all(|url| is_checked(url) || inventory(url).problem.is_some());
        let Inventory { missing, problem, .. } = inventory(url);
        let may_come = |(id, file)| !are_all_known || copies.has(id) || self.catalog.has_all(file);
        status.missing_files = missing.len();
        if !is_checked(url) || missing.iter().any(may_come) {
            status.state = problem.as_ref().map_or(MailboxState::Saving, |_| MailboxState::Waiting);
            status.error.clone_from(problem);
        }
    }

    pub(crate) fn status(&self, store: &Store, relays: &RelayView, is_writer: bool, has_peers: bool) -> FilesStatus {
        let catalog = &self.catalog;
        let pending: Vec<_> = catalog.unsent().filter_map(|(id, _)| store.file(&id)).collect();
        let inventories = || relays.working_urls().map(|url| self.copies.0.get(url));
        let is_lost = |file: &Reference| {
            !catalog.has_all(file)
                && inventories()
                    .all(|inventory| inventory.is_some_and(|inventory| inventory.missing.contains_key(&file.id())))
        };
        let refusal = inventories()
            .map(|inventory| inventory?.problem.as_deref())
            .reduce(Option::and);
        let problem = match refusal {
            _ if pending.is_empty() => None,
            None => (!relays.has_mailboxes() && has_peers).then_some(NO_MAILBOX),
            Some(refusal) => refusal.or(pending.iter().all(is_lost).then_some(NO_BYTES)),
        };
        let known = || self.copies.0.values();
        let has_all = |inventory: &Inventory| inventory.version > 0 && inventory.missing.is_empty();
        let may_be_needed = catalog.bytes() > 0 && is_writer && store.files().next().is_some();
        FilesStatus {
            checking: may_be_needed && known().any(|inventory| inventory.is_doubted) && !known().any(has_all),
            bytes: catalog.bytes(),
            pending: pending.len(),
            pending_bytes: pending.iter().map(|file| file.size).sum(),
            problem: problem.map(Into::into),
        }
    }
}
