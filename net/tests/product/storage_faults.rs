//! Two faults of a relay's storage: objects that vanish and return, and a restore of only the
//! objects or only the indexes to an earlier time.

use gossipstore_net::{Status, mailbox::RefreshScope};
use gossipstore_relay::{LostObjects, SimulatedMailboxes};

use crate::{
    device::number_of,
    lost_objects::{AUTHORS_OF_LONG_HEADER, write_as_new_authors},
    network::{MINUTE, Relay, SECOND},
    oracle::{Contents, Promise},
    world::{OWNER, RELAYS, World},
};

#[derive(Default)]
pub struct StorageFaults {
    /// The relay that lacks objects at present.
    lost: Option<(usize, LostObjects)>,
    pub backup: Option<(usize, SimulatedMailboxes)>,
    /// For each relay, whether it has ever lacked objects. It may then keep garbage for a month.
    pub has_lacked: [bool; RELAYS],
    /// For each relay, whether it has lost objects for good.
    is_damaged: [bool; RELAYS],
}

impl StorageFaults {
    /// Returns whether a status names the damage of a relay that has lost objects for good. No
    /// member may have the lost data, or be able to tell that it has.
    pub fn explain(&self, status: &Status) -> bool {
        status.mailboxes.iter().any(|mailbox| {
            let names_damage = |error: &String| error.contains("cannot be read");
            self.is_damaged[number_of(&mailbox.relay)] && mailbox.error.as_ref().is_some_and(names_damage)
        })
    }
}

impl World {
    /// Gives the store so many authors that the header of its snapshot is an object of its own.
    pub fn spend_authors(&mut self) {
        self.note("the owner spends authors".into());
        write_as_new_authors(&mut self.network, OWNER, &self.relays, AUTHORS_OF_LONG_HEADER);
    }

    pub fn switch_objects(&mut self, device: usize) {
        if self.storage_faults.lost.is_some() {
            self.check_read(device);
            return self.return_objects();
        }
        let relay = self.random.pick(&self.relays);
        let share = self.random.pick(&[30, 100]);
        self.note(format!("relay {relay} lacks {share} % of its objects"));
        let mailboxes = &self.network.relays[relay].mailboxes;
        self.storage_faults.has_lacked[relay] = true;
        self.storage_faults.lost = Some((relay, mailboxes.lose_objects(|_| self.random.chance(share))));
        if self.random.chance(50) {
            mailboxes.sweep(self.network.now / SECOND);
        }
    }

    /// Brings back the objects that a relay lacks, if any.
    pub fn return_objects(&mut self) {
        if let Some((relay, lost)) = self.storage_faults.lost.take() {
            self.note(format!("relay {relay} gets its objects back"));
            self.give_back(&self.network.relays[relay], &lost);
        }
    }

    /// Returns a copy of a relay as it will be when its objects are back.
    pub fn with_all_objects(&self, relay: usize) -> Relay {
        let copy = self.network.relays[relay].clone();
        if let Some((_, lost)) = self.storage_faults.lost.as_ref().filter(|lost| lost.0 == relay) {
            self.give_back(&copy, lost);
        }
        copy
    }

    pub fn restore_part(&mut self, device: usize) {
        self.return_objects();
        let Some((relay, backup)) = self.storage_faults.backup.take() else {
            let relay = self.random.pick(&self.relays);
            self.storage_faults.backup = Some((relay, self.network.relays[relay].mailboxes.clone()));
            return;
        };
        self.check_mailbox(relay);
        let restores_objects = self.random.chance(70);
        self.note(format!("relay {relay} is restored; its objects: {restores_objects}"));
        let mailboxes = &self.network.relays[relay].mailboxes;
        match restores_objects {
            true => mailboxes.restore_objects(&backup),
            false => mailboxes.restore_indexes(&backup),
        }
        mailboxes.sweep(self.network.now / SECOND);
        self.storage_faults.has_lacked[relay] = true;
        self.storage_faults.is_damaged[relay] = true;
        // No connection breaks, so devices report the former contents until their next poll.
        self.network.wait(70 * SECOND);
        self.on_loss(relay, Contents::default());
        self.wait(3 * MINUTE);
        self.check_repair(device, relay);
    }

    fn give_back(&self, relay: &Relay, lost: &LostObjects) {
        relay.mailboxes.return_objects(lost);
        relay.mailboxes.sweep(self.network.now / SECOND);
    }

    fn check_repair(&self, device: usize, relay: usize) {
        let status = self.store(device).status();
        let Some(mailbox) = (status.mailboxes.iter()).find(|mailbox| number_of(&mailbox.relay) == relay) else {
            return;
        };
        let can_upload = status.access.is_writer()
            && self.network.reaches(device, relay)
            && !self.has_missed_removal[relay]
            && !self.network.devices[device].disk.has_quota();
        let own_calls = (0..self.history.calls.len()).filter(|call| self.is_own(device, *call));
        let (held, copied) = (self.vector(device), self.check_mailbox(relay).0);
        let mut dots = own_calls.map(|call| self.history.calls[call].dot);
        if can_upload && dots.any(|dot| held.covers(&dot) && !copied.covers(&dot)) {
            let details = format!(
                "relay {relay} has {copied:?} of {held:?} of {device}: {:?}",
                mailbox.error
            );
            self.report(Promise::WritersRepair, details);
        }
    }

    fn check_read(&mut self, device: usize) {
        let Some((relay, _)) = self.storage_faults.lost else {
            return;
        };
        let promised = self.promised[relay].vector.clone();
        let mailboxes = self.network.app(device).mailboxes.clone();
        let read = self.call(device, async move { mailboxes.refresh(RefreshScope::All).await });
        let is_used = self.network.app(device).relays.contains_key(&relay);
        if read.is_ok() && is_used && !self.has_missed_removal[relay] && !self.has_removal() {
            let held = self.vector(device);
            let mut calls = self.history.calls.iter();
            if let Some(call) = calls.position(|call| promised.covers(&call.dot) && !held.covers(&call.dot)) {
                self.report(Promise::ReadHasWrites, format!("{device} lacks the call {call}"));
            }
        }
    }
}
