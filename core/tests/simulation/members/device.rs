//! An honest device: a roster in front of a replica.

use std::{collections::BTreeMap, mem};

use gossipstore_core::{
    id::{MemberId, Peer},
    membership::{Identity, LogBug, LogDigest, Membership, Names},
    mutation::Mutated,
    replica::{Config, Event, Rights},
    roster::{Roster, RosterOutput},
    testing::Driver,
};

use super::{Bug, Checked, World, check, mailboxes::Visits, oracle::Operations};

pub(super) struct Device {
    /// The number by which others know this opening.
    pub(super) peer: Peer,
    pub(super) roster: Roster,
    pub(super) driver: Driver,
    /// By relay.
    pub(super) visits: BTreeMap<usize, Visits>,
    /// The log of its inviter, which it has to learn before it exchanges any data.
    pub(super) owed: Operations,
    pub(super) observed: Option<LogDigest>,
    /// Its log, and all that its log has ever had.
    pub(super) known: Operations,
    pub(super) ever: Operations,
    /// Whether it keeps own writes that the writers have not taken.
    pub(super) has_rejected_writes: bool,
}

impl Device {
    pub(super) fn identity(&self) -> Identity {
        self.roster.keys().identity()
    }
}

impl World {
    pub(super) fn new_device(&mut self, membership: Membership, owed: Operations) -> Device {
        let roster = Roster::with_bugs(membership, self.bug.and_then(Bug::of_log), self.mutated(), self.now);
        Device {
            peer: Peer(self.random.next_u64() >> 1),
            driver: self.new_driver(roster.membership(), roster.me()),
            roster,
            visits: BTreeMap::new(),
            owed,
            observed: None,
            known: Operations::new(),
            ever: Operations::new(),
            has_rejected_writes: false,
        }
    }

    pub(super) fn new_driver(&mut self, membership: &Membership, member: MemberId) -> Driver {
        let config = Config {
            member,
            mutated: self.mutated(),
            ..Config::new(membership.store, self.random.bytes())
        };
        Driver::open(config, self.now, Vec::new()).unwrap()
    }

    pub(super) fn store(&self) -> Identity {
        self.devices[0].identity()
    }

    pub(super) fn mutated(&self) -> Mutated {
        Mutated::new(match self.bug {
            Some(Bug::OfDevice(mutation)) => Some(mutation),
            _ => None,
        })
    }

    /// Carries out all that the roster and the replica of a device ask for, and checks the result.
    pub(super) fn pump(&mut self, at: usize) -> Checked {
        self.observe_log(at)?;
        loop {
            self.send_frames(at)?;
            let device = &mut self.devices[at];
            match device.roster.poll_output() {
                Some(RosterOutput::Feed(input)) => device.driver.feed(input),
                Some(RosterOutput::Send(peer, frame)) => self.send(at, peer, frame)?,
                Some(RosterOutput::Violation(peer)) => {
                    check(self.device_of(peer).is_none(), "an honest peer is blamed")?
                }
                Some(RosterOutput::Changed) => {}
                None if device.driver.events.is_empty() => break,
                None => mem::take(&mut device.driver.events)
                    .into_iter()
                    .for_each(|event| self.on_event(at, &event)),
            }
        }
        self.send_gossip(at)?;
        self.check_entries(at)
    }

    pub(super) fn write(&mut self, at: usize) -> Checked {
        let device = &mut self.devices[at];
        if device.roster.rights() == Rights::Write {
            device
                .driver
                .set(&format!("honest {}", self.oracle.writes.len()), "value");
            self.oracle.on_write(device);
            self.count("writes");
        }
        self.pump(at)
    }

    pub(super) fn rename(&mut self, at: usize) -> Checked {
        let _ = self.devices[at]
            .roster
            .set_name(&self.random.next_u64().to_string(), self.now);
        self.pump(at)
    }

    /// Opens a device again from its disk.
    pub(super) fn restart(&mut self, at: usize) -> Checked {
        // A roster that is opened has no bug.
        if self.bug.is_some() {
            return Ok(());
        }
        self.cut(at)?;
        let device = &mut self.devices[at];
        let batches = mem::take(&mut device.driver.batches);
        let record = batches
            .iter()
            .rev()
            .find_map(|batch| batch.roster.clone())
            .unwrap_or_default();
        device.roster = Roster::open(device.roster.membership().clone(), &record, None, self.now).unwrap();
        let config = Config {
            seed: self.random.bytes(),
            ..device.driver.config.clone()
        };
        let before = (device.known.clone(), device.driver.replica.store().content_digest());
        device.driver = Driver::open(config, self.now, batches).unwrap();
        device.peer = Peer(self.random.next_u64() >> 1);
        device.visits.clear();
        self.pump(at)?;
        let device = &self.devices[at];
        let after = (device.known.clone(), device.driver.replica.store().content_digest());
        check(before == after, "a restart changes the log or the data")
    }

    /// Lets the browser delete everything but the member's secrets.
    pub(super) fn lose(&mut self, at: usize) -> Checked {
        let Device { roster, owed, .. } = &self.devices[at];
        let is_copied = roster
            .log()
            .ids(Names::Omitted)
            .iter()
            .all(|id| self.relays[1].log.contains(id));
        if roster.role().is_none() || !is_copied {
            return Ok(());
        }
        self.devices[at] = self.new_device(roster.membership().clone(), owed.clone());
        self.count("lost devices");
        self.pump(at)?;
        self.visit(at, 1)
    }

    fn on_event(&mut self, at: usize, event: &Event) {
        match event {
            Event::Agreed => self.devices[at].roster.on_agreed(),
            Event::WritesRejected => {
                self.devices[at].has_rejected_writes = true;
                self.count("devices with rejected writes");
            }
            _ => {}
        }
    }
}

impl Bug {
    pub(super) fn of_log(self) -> Option<LogBug> {
        match self {
            Self::OfLog(bug) => Some(bug),
            _ => None,
        }
    }
}
