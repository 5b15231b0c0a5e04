//! The promises of the docs, checked against the calls that people made and the status they saw.
//!
//! A promise about copies is tested as a person would: a new device is alone with a copy of the
//! relay, and reads everything.

use std::collections::{BTreeMap, BTreeSet};

use gossipstore_core::causality::VersionVector;
use gossipstore_net::{Access, FileLimit, Handle, MailboxState, Options, Status, SyncState};

use crate::{
    cell::Cell,
    device::{Device, address_of},
    history::{Time, ValueId},
    network::{MINUTE, Network, Relay, SECOND},
    world::{OWNER, RELAYS, World},
    writes::readable,
};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Promise {
    /// A key or a row shows the values that nobody has replaced, until they expire.
    Values,
    /// Each increment counts once, also beside a restore.
    Counts,
    /// "Updates expire with the row."
    RowExpiry,
    /// An undo reverses its write, and "does nothing to a field that somebody else has set since".
    Undo,
    /// A device keeps a file for ten minutes after its last reference.
    UndoKeepsFiles,
    /// A write that has resolved survives a crash.
    Durable,
    /// A mailbox that was `saved` has all writes of that moment, until its relay loses data.
    MailboxHasWrites,
    /// The same for the files that the device or another mailbox had.
    MailboxHasFiles,
    /// A device that has read a mailbox without an error has all writes that were saved there.
    ReadHasWrites,
    /// After a restore and a sweep, the next visit of a writer gives the mailbox all its writes.
    WritersRepair,
    /// Taking the right of one member destroys no saved write of another.
    RemovalKeepsWrites,
    /// The same at a relay that the admin did not reach, or that has lost data since. There
    /// the status may ask an admin to accept the writes.
    MissedRemovalKeepsWrites,
    /// If `status.sync` is `saved`, the loss of the device loses none of its writes and files.
    Saved,
    /// The same if nothing is `pending`, which `forget` and `upload` rely on.
    NothingPending,
    /// A file with a reference can be read, unless a fault has destroyed a copy.
    FilesKept,
    /// Devices and mailboxes delete a file some days after its last reference.
    GarbageCollected,
    /// A member keeps its role until an admin changes it.
    Membership,
    /// Work ends once the faults have ended, or the status says why it cannot.
    Progress,
}

/// The contents of a mailbox, by the word of devices.
#[derive(Clone, Default)]
pub struct Contents {
    pub vector: VersionVector,
    /// The references whose bytes it has, and since when.
    pub files: BTreeMap<ValueId, u64>,
    pub reported_at: u64,
}

impl World {
    /// Records the first violation of a promise. The schedule goes on, so one hides no other.
    pub fn report(&self, promise: Promise, details: String) {
        self.violations
            .borrow_mut()
            .entry(promise)
            .or_insert(format!("after line {}: {details}", self.log.len()));
    }

    /// Checks all open devices, and records their promises.
    pub fn check(&mut self) {
        self.excuse_expired_votes();
        for device in self.network.open_devices() {
            self.people[device].vector = self.vector(device);
        }
        self.excuse_expired_votes();
        for device in self.network.open_devices() {
            let store = self.store(device);
            let status = store.status();
            self.check_values(&store, &self.time(device), &format!("device {device}"));
            self.check_undo_files(device);
            self.people[device].has_joined |= status.access.is_writer();
            let person = &self.people[device];
            if person.has_joined && !person.was_demoted && matches!(status.access, Access::Removed | Access::Refused) {
                self.report(Promise::Membership, format!("{device} is {:?}", status.access));
            }
            let mut kept = person.vector.clone();
            // A reader that reloads gets its former writes back from the others.
            if status.access == Access::Reader {
                self.people.iter().for_each(|other| kept.merge(&other.vector));
            }
            if let Some(call) = self.first_missing(device, &kept) {
                self.report(Promise::Durable, format!("{device} has lost its call {call}"));
            }
            for mailbox in &status.mailboxes {
                if mailbox.state == MailboxState::Saved && status.access.is_writer() && !self.people[device].was_demoted
                {
                    self.on_mailbox_saved(
                        device,
                        (0..RELAYS).find(|relay| address_of(*relay) == mailbox.relay).unwrap(),
                    );
                }
            }
        }
    }

    /// Checks that everything has come to rest, some minutes after the last fault.
    pub fn check_end(&mut self) {
        if accept_stranded_writes(&mut self.network, OWNER) {
            self.wait(4 * MINUTE);
        }
        // The deletion of an expired value may be on its way.
        for _ in 0..3 {
            if !(0..self.people.len()).all(|device| self.is_at_rest(device)) {
                self.wait(35 * SECOND);
            }
        }
        for device in self.network.open_devices() {
            let status = self.store(device).status();
            if !self.is_at_rest(device) {
                let Status {
                    sync,
                    access,
                    writes_rejected,
                    mailboxes,
                    files,
                    pending,
                    ..
                } = status;
                let details = format!(
                    "{device}: {access:?}, {sync:?}, {pending} pending, rejected: {writes_rejected}, {files:?}, {mailboxes:?}"
                );
                self.report(Promise::Progress, details);
            }
            if let Some(call) = self.first_missing(device, &self.vector(device)) {
                self.report(Promise::Durable, format!("{device} has not got its call {call} back"));
            }
            if let Some(call) = self
                .first_missing(device, &self.vector(OWNER))
                .filter(|_| status.access.is_writer())
            {
                self.report(Promise::Progress, format!("the call {call} has not reached the owner"));
            }
        }
        (0..RELAYS).for_each(|relay| drop(self.check_mailbox(relay)))
    }

    /// Checks that a device which says `saved` could be destroyed now.
    pub fn check_saved(&mut self, device: usize) {
        if self.store(device).status().sync == SyncState::Saved {
            self.check_copies(device, Promise::Saved);
        }
    }

    /// Checks that the owner can read each file that has never lost its first reference.
    pub fn check_files_kept(&mut self) {
        let readable = self.fetch_files(OWNER);
        for (id, number) in self.shown_files(&self.store(OWNER), &self.time(OWNER)) {
            let (earlier, later) = self.history.calls.split_at(id.0);
            let is_put_back = earlier
                .iter()
                .any(|call| call.effect.adds.iter().any(|value| value.number == number));
            let may_be_lost =
                id.0 < self.calls_at_loss || self.has_dropped_relay || self.people[later[0].device].was_demoted;
            if !is_put_back && !may_be_lost && !readable.contains(&number) {
                self.report(Promise::FilesKept, format!("the file {number} is lost"));
            }
        }
    }

    /// Returns the files to which nothing refers.
    pub fn garbage(&self) -> BTreeSet<i64> {
        let mut garbage = BTreeSet::from_iter(self.files.keys().copied());
        for cell in self.history.cells() {
            for (_, value) in self.history.live(cell, &self.vector(OWNER)) {
                if *value.expires.end() > self.network.now {
                    garbage.remove(&value.number);
                }
            }
        }
        garbage
    }

    pub fn check_collected(&self, garbage: &BTreeSet<i64>) {
        for relay in self
            .relays
            .iter()
            .filter(|relay| !self.storage_faults.has_lacked[**relay])
        {
            if let Some(file) = self.check_mailbox(*relay).1.intersection(garbage).next() {
                self.report(
                    Promise::GarbageCollected,
                    format!("relay {relay} keeps the file {file}"),
                );
            }
        }
        for device in (0..self.people.len()).filter(|device| self.store(*device).status().access.is_writer()) {
            if let Some(file) = garbage
                .iter()
                .find(|file| self.store(device).files().has_all(&self.files[file]))
            {
                self.report(Promise::GarbageCollected, format!("{device} keeps the file {file}"));
            }
        }
    }

    /// Checks that all writes and files of a device have a copy elsewhere.
    pub fn check_copies(&mut self, device: usize, promise: Promise) {
        let store = self.store(device);
        if self.people[device].was_demoted {
            return;
        }
        let mut copies = VersionVector::new();
        let mut files = BTreeSet::new();
        for relay in 0..RELAYS {
            let (vector, readable) = self.check_mailbox(relay);
            copies.merge(&vector);
            files.extend(readable);
        }
        let others = self.people.iter().enumerate().filter(|(other, _)| *other != device);
        others.for_each(|(_, other)| copies.merge(&other.vector));
        // The device cannot know of each loss elsewhere.
        let is_promised = |call: usize| {
            call >= self.calls_at_loss
                && self.is_own(device, call)
                && (promise == Promise::Saved || self.history.calls[call].is_acknowledged)
        };
        let vector = self.vector(device);
        for (at, call) in self.history.calls.iter().enumerate() {
            if is_promised(at) && vector.covers(&call.dot) && !copies.covers(&call.dot) {
                self.report(promise, format!("only {device} has the call {at}"));
            }
        }
        for (id, number) in self.shown_files(&store, &self.time(device)) {
            let live = self.history.live(self.history.calls[id.0].effect.cell, &copies);
            if is_promised(id.0) && live.iter().any(|(other, _)| *other == id) && !files.contains(&number) {
                self.report(promise, format!("no mailbox has the file {number} of {device}"));
            }
        }
    }

    /// Lets a newcomer read a copy of a relay. Returns the events and the files that it gets.
    pub fn check_mailbox(&self, relay: usize) -> (VersionVector, BTreeSet<i64>) {
        let promised = &self.promised[relay];
        if self.network.relays[relay].mailboxes.is_empty() && promised.vector.is_empty() {
            return Default::default();
        }
        let now = self.network.now;
        let mut copy = self.newcomer_at(relay, self.with_all_objects(relay), [0; 32]);
        if let Some(owner) = &self.network.devices[OWNER].app {
            // It knows the removals that are still on their way to the relay.
            owner
                .store
                .members()
                .exchange_logs(&copy.app(0).store.members())
                .unwrap();
        }
        copy.update_connections();
        copy.wait(4 * SECOND);
        copy.call(0, {
            let mailboxes = copy.app(0).mailboxes.clone();
            async move { mailboxes.flush().await }
        });
        if self.has_missed_removal[relay] && accept_stranded_writes(&mut copy, 0) {
            self.has_stranded.set(true);
            copy.wait(4 * SECOND);
        }
        let store = copy.app(0).store.clone();
        let time = now..=copy.now;
        self.check_values(&store, &time, &format!("a newcomer at relay {relay}"));
        let vector = store.read(|replica| replica.vector().clone());
        for (at, call) in self.history.calls.iter().enumerate() {
            // The late writes of a member that has lost its right "stay on its device".
            if promised.vector.covers(&call.dot) && !vector.covers(&call.dot) && !self.people[call.device].was_demoted {
                let promise = if self.has_missed_removal[relay] {
                    Promise::MissedRemovalKeepsWrites
                } else if self.has_removal() {
                    Promise::RemovalKeepsWrites
                } else {
                    Promise::MailboxHasWrites
                };
                self.report(
                    promise,
                    format!("relay {relay} lacks the call {at}: {:?}", store.status().mailboxes),
                );
            }
        }
        let shown = self.shown_files(&store, &time);
        let files = copy
            .call(0, readable(store.files(), self.files.clone().into_iter().collect()))
            .unwrap();
        for (id, number) in shown {
            // A relay that has missed a demotion still takes that member for a writer, and so
            // deletes the files of the references that it has deleted.
            let is_deleted_by_former_writer = self.has_missed_removal[relay]
                && (self.history.calls.iter())
                    .any(|call| self.people[call.device].was_demoted && call.effect.removes.contains(&id));
            if promised.files.contains_key(&id) && !files.contains(&number) && !is_deleted_by_former_writer {
                self.report(
                    Promise::MailboxHasFiles,
                    format!("relay {relay} lacks the file {number}"),
                );
            }
        }
        (vector, files)
    }

    /// Returns a network in which a new device of the owner is about to connect to one relay.
    pub fn newcomer_at(&self, relay: usize, state: Relay, seed: [u8; 32]) -> Network {
        let now = self.network.now;
        let mut network = Network::new(now, now, (0..RELAYS).map(Relay::new).collect());
        network.relays[relay] = state;
        network.relays[relay].is_up = true;
        let options = Options {
            files: FileLimit::default(),
            ..self.network.devices[OWNER].options.clone()
        };
        network.devices.push(Device::new(options, seed, now));
        network.devices[0].open(&[relay]);
        network
    }

    /// Returns the times by which a device may write and hide: "by the later" of its own clock and
    /// that of its relay. Without a connection, it goes by an earlier difference between the two.
    pub fn time(&self, device: usize) -> Time {
        let own = self.network.devices[device].system.wall_time().0;
        let later = own.max(self.network.now);
        match (0..RELAYS).any(|relay| self.network.knows_time_of(device, relay)) {
            // A mailbox tells whole seconds, and its answer takes time.
            true if self.network.devices[device].line.blocks_sockets => own.max(later - 2 * SECOND)..=later,
            true => later..=later,
            false => own..=later.max(own + self.people[device].lag),
        }
    }

    pub fn vector(&self, device: usize) -> VersionVector {
        self.store(device).read(|replica| replica.vector().clone())
    }

    /// Returns whether a call was made on the present device of a person.
    pub fn is_own(&self, device: usize, call: usize) -> bool {
        self.history.calls[call].device == device && call >= self.people[device].calls_before_device
    }

    /// Returns the references that a store has to show, with the numbers of their files.
    pub fn shown_files(&self, store: &Handle, now: &Time) -> BTreeMap<ValueId, i64> {
        let vector = store.read(|replica| replica.vector().clone());
        let cells = self
            .history
            .cells()
            .into_iter()
            .filter(|cell| matches!(cell, Cell::Key(_) | Cell::Photo(_)));
        let live = cells.flat_map(|cell| self.history.live(cell, &vector));
        let files = live.filter(|(_, value)| value.is_required(now) && self.files.contains_key(&value.number));
        files.map(|(id, value)| (id, value.number)).collect()
    }

    fn check_values(&self, store: &Handle, now: &Time, name: &str) {
        // A restore is several transactions, but one call in the history.
        let vector = store.read(|replica| replica.vector().clone());
        if self
            .restores
            .iter()
            .any(|(before, last)| vector.get(&last.author) > *before && !vector.covers(last))
        {
            return;
        }
        for cell in self.history.cells() {
            let promise = match cell {
                Cell::Key(_) | Cell::Photo(_) => Promise::Values,
                // One of two restores wins, and the history would add up their differences.
                Cell::Counter if self.has_concurrent_restores => continue,
                Cell::Counter | Cell::Likes => Promise::Counts,
                // The history does not know which votes a restore takes back.
                Cell::Poll if self.has_restored => continue,
                Cell::Poll => Promise::RowExpiry,
            };
            let checked = store.read(|replica| self.history.check(cell, replica.vector(), now, &cell.read(replica)));
            if let Err(details) = checked {
                self.report(promise, format!("{name}: {details}"));
            }
        }
    }

    /// A device for which the poll has expired deletes it, or begins another one.
    fn excuse_expired_votes(&mut self) {
        for device in self.network.open_devices() {
            let inserts = self.history.live(Cell::Poll, &self.people[device].vector);
            if !inserts.iter().any(|(_, insert)| insert.is_required(&self.time(device))) {
                let vector = &self.people[device].vector;
                let known = self.history.calls.iter_mut().filter(|call| vector.covers(&call.dot));
                known.for_each(|call| call.effect.has_expired = true);
            }
        }
    }

    /// Returns an acknowledged call of a device that a vector lacks.
    fn first_missing(&self, device: usize, vector: &VersionVector) -> Option<usize> {
        let mut calls = self.history.calls.iter().enumerate();
        calls.position(|(at, call)| call.is_acknowledged && self.is_own(device, at) && !vector.covers(&call.dot))
    }

    fn on_mailbox_saved(&mut self, device: usize, relay: usize) {
        let store = self.store(device);
        let now = self.network.now;
        let count = self.promised[relay].files.len();
        for (id, number) in self.shown_files(&store, &self.time(device)) {
            let is_elsewhere = self.network.app(device).relays.iter().any(|(other, connected_at)| {
                let times = self.promised[*other].files.get(&id).zip(*connected_at);
                times.is_some_and(|(since, connected_at)| *since < connected_at.max(now - 2 * MINUTE))
            });
            if is_elsewhere || store.files().has_all(&self.files[&number]) {
                self.promised[relay].files.entry(id).or_insert(now);
            }
        }
        self.promised[relay].vector.merge(&self.people[device].vector);
        self.promised[relay].reported_at = now;
        if self.promised[relay].files.len() > count && self.random.chance(30) {
            self.check_mailbox(relay);
        }
    }

    fn is_at_rest(&self, device: usize) -> bool {
        let status = self.store(device).status();
        if self.storage_faults.explain(&status) {
            return true;
        }
        if status.access.is_writer() {
            let are_saved = status
                .mailboxes
                .iter()
                .all(|mailbox| mailbox.state == MailboxState::Saved && !mailbox.has_stranded_writes);
            // It has put back a file whose last copy is gone, and says so.
            let has_lost_file = status.files.problem.is_some()
                && status
                    .mailboxes
                    .iter()
                    .all(|mailbox| mailbox.missing_files >= status.files.pending);
            return status.sync
                == (if has_lost_file {
                    SyncState::Blocked
                } else {
                    SyncState::Saved
                })
                && are_saved
                && !status.writes_rejected;
        }
        let is_shut_out =
            status.access == Access::Removed || status.access == Access::Refused && self.people[device].was_demoted;
        if is_shut_out && !status.arrived && status.pending == 0 {
            return status.sync == SyncState::Offline;
        }
        if status.access == Access::Joining && !status.arrived && status.pending == 0 {
            let has_reason = status.mailboxes.iter().all(|mailbox| mailbox.error.is_some());
            return status.sync == SyncState::Checking && has_reason && self.is_invitation_lost(device);
        }
        let has_reason = status.writes_rejected || status.access != Access::Reader;
        status.sync == SyncState::Saved || status.sync == SyncState::Blocked && has_reason
    }

    /// Returns whether the invitation of a device was destroyed with all disks and mailboxes.
    fn is_invitation_lost(&self, device: usize) -> bool {
        let owner = &self.network.app(OWNER).node;
        let ticket = self.store(device).membership().ticket;
        ticket.is_some_and(|ticket| owner.read_roster(|roster| roster.log().invitation(&ticket.id()).is_none()))
    }
}

/// Follows the advice of an admin's status. Returns whether it has stranded writes.
pub fn accept_stranded_writes(network: &mut Network, admin: usize) -> bool {
    let store = network.app(admin).store.clone();
    let is_asked = store
        .status()
        .mailboxes
        .iter()
        .any(|mailbox| mailbox.has_stranded_writes);
    if is_asked {
        network.call(admin, async move { store.members().accept_stranded_writes().await });
    }
    is_asked
}
