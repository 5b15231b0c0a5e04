//! The fault "a value is lost or withheld": members have its key, but not its bytes.
//!
//! A disk *loses* a value. A member *withholds* one if it goes away after a first sync has brought
//! the key. The promises: other writes go on, a mailbox that is `saved` has the values of that
//! device, and a value returns from whoever still has it.

use std::{collections::BTreeMap, sync::Arc};

use futures::executor::block_on;
use gossipstore_core::{
    cache::Limits,
    disk::{PAGES_END, Transaction},
    replica::{Replica, ValueState, Write},
    sim::Random,
    testing::noise,
};
use gossipstore_net::{Handle, MailboxState, Options, RestoreOptions, StoreError, SyncState, storage::Storage as _};

use crate::{
    device::Device,
    network::{DAY, MINUTE, Network, Relay, SECOND},
    seeds, sweep,
};

const ANN: usize = 0;
const BOB: usize = 1;
const DEVICES: usize = 3;

/// Such a value has a record of its own on the disk.
const LARGE: usize = 8_000;

/// A transaction of so many values of this length is more than one session brings.
const WITHHELD_VALUES: usize = 6;
const WITHHELD_LENGTH: usize = 400_000;

struct Group {
    network: Network,
    /// The values that were written and not deleted. Each key is written once.
    values: BTreeMap<String, Vec<u8>>,
    /// The keys whose values a device had while its mailbox was `saved`.
    saved: Vec<String>,
    writes: usize,
}

#[test]
fn a_lost_value_blocks_no_upload_and_no_merge() {
    let mut group = Group::new(0);
    let lost = group.spread_key_without_value(BOB);
    assert_eq!(group.state(ANN, &lost), ValueState::Lost);
    group.network.close(BOB);
    // More uploads than a mailbox lists packs.
    for _ in 0..300 {
        group.write(ANN, 1_000);
        group.network.wait(10 * SECOND);
        assert_eq!(group.store(ANN).status().sync, SyncState::Saved);
    }
    let mut newcomer = group.newcomer();
    assert_eq!(newcomer.app(0).store.status().partial, None);
    for (key, value) in &group.values {
        assert_eq!(read(&mut newcomer, 0, key).as_ref(), (*key != lost).then_some(value));
    }
}

#[test]
fn members_that_lack_the_same_value_are_in_sync() {
    let mut group = Group::new(0);
    group.spread_key_without_value(BOB);
    group.network.close(BOB);
    group.network.open(2);
    group.network.wait(2 * MINUTE);
    let before = group.network.devices[ANN].line.from_members;
    assert_eq!(group.check_progress(), Ok(()));
    group.network.wait(10 * MINUTE);
    let bytes = group.network.devices[ANN].line.from_members - before;
    assert!(bytes < 20_000, "they keep asking each other: {bytes} bytes");
}

#[test]
fn a_member_that_returns_with_withheld_values_uploads_them() {
    let mut group = Group::new(0);
    group.withhold(BOB);
    assert!(group.store(ANN).read(Replica::awaits_values));
    group.write(ANN, 100);
    group.network.wait(MINUTE);
    assert_eq!(group.store(ANN).status().sync, SyncState::Blocked);
    group.skip_days(2);
    group.network.open(ANN);
    group.network.wait(MINUTE);
    assert_eq!(group.store(ANN).status().sync, SyncState::Saved);
    group.network.close(ANN);

    group.network.set_online(BOB, true);
    group.network.open(BOB);
    group.network.wait(MINUTE);
    group.note_saved(BOB);
    assert_eq!(group.saved.len(), WITHHELD_VALUES);
    assert_eq!(group.check_saved(), Ok(()));
}

#[test]
fn a_mailbox_brings_back_a_value_that_the_disk_has_lost() {
    let mut group = Group::new(0);
    group.network.close(BOB);
    let key = group.write(ANN, LARGE);
    group.network.wait(MINUTE);
    group.lose(ANN, &key);
    // This read finds the loss.
    read(&mut group.network, ANN, &key);
    group.network.wait(2 * MINUTE);
    assert_eq!(read(&mut group.network, ANN, &key).as_ref(), group.values.get(&key));
}

#[test]
fn a_backup_brings_back_a_value_that_the_disk_has_lost() {
    for (is_import, was_read) in [(false, false), (false, true), (true, false)] {
        let mut group = Group::new(0);
        group.network.set_online(ANN, false);
        let key = group.write(ANN, LARGE);
        let backup = group.network.call(ANN, group.store(ANN).export()).unwrap().unwrap();
        group.lose(ANN, &key);
        if was_read {
            assert_eq!(read(&mut group.network, ANN, &key), None);
        }
        let store = group.store(ANN);
        if is_import {
            group.network.call(ANN, store.import(backup)).unwrap().unwrap();
        } else {
            let restored = group
                .network
                .call(ANN, store.restore(backup, RestoreOptions::default()));
            assert_eq!(restored.unwrap().unwrap().written, 1);
        }
        group.network.crash(ANN);
        group.network.open(ANN);
        assert_eq!(read(&mut group.network, ANN, &key).as_ref(), group.values.get(&key));
    }
}

#[test]
fn a_mailbox_is_not_saved_until_it_has_a_value_that_a_backup_has_brought_back() {
    let mut group = Group::new(0);
    group.network.set_online(BOB, false);
    let key = group.write(BOB, LARGE);
    let backup = group.network.call(BOB, group.store(BOB).export()).unwrap().unwrap();
    group.lose(BOB, &key);
    group.network.set_online(BOB, true);
    group.network.wait(5 * MINUTE);
    group.network.close(BOB);
    assert_eq!(group.store(ANN).status().sync, SyncState::Saved);

    let restored = group.store(ANN).restore(backup, RestoreOptions::default());
    group.network.call(ANN, restored).unwrap().unwrap();
    let end = group.network.now + MINUTE;
    while group.store(ANN).status().mailboxes[0].state != MailboxState::Saved {
        assert!(group.network.step(end), "the mailbox is never saved");
    }
    assert_eq!(read(&mut group.newcomer(), 0, &key).as_ref(), group.values.get(&key));
}

#[test]
fn a_device_that_has_lost_a_value_uploads_its_pack_only_once() {
    let mut group = Group::new(0);
    group.network.close(BOB);
    group.network.set_online(ANN, false);
    group.write(ANN, 300_000);
    let key = group.write(ANN, LARGE);
    group.lose(ANN, &key);
    group.network.set_online(ANN, true);
    group.network.wait(5 * MINUTE);
    let before = group.network.devices[ANN].line.uploaded;
    group.network.close(ANN);
    group.network.open(ANN);
    group.network.wait(5 * MINUTE);
    assert_eq!(group.store(ANN).status().sync, SyncState::Saved);
    let bytes = group.network.devices[ANN].line.uploaded - before;
    assert!(bytes < 20_000, "{bytes} bytes");
}

#[test]
fn every_schedule_with_lost_and_withheld_values_keeps_the_promises() {
    sweep(&seeds(40), |seed| {
        let mut random = Random::new(seed);
        let mut group = Group::new(seed);
        for _ in 0..30 {
            let device = random.below(DEVICES);
            group.step(device, &mut random);
            group.network.wait(random.pick(&[10, SECOND, 5 * SECOND, MINUTE]));
            for device in group.network.open_devices() {
                group.note_saved(device);
            }
        }
        group.check_saved()?;
        // The second round has the devices that were waiting give up.
        for days in [0, 2] {
            group.skip_days(days);
            for device in 0..DEVICES {
                group.network.set_online(device, true);
                group.network.open(device);
            }
            group.network.wait(5 * MINUTE);
        }
        group.check_progress()?;
        group.check_values()
    });
}

impl Group {
    /// Returns three members, of which Ann and Bob have the app open.
    fn new(seed: u64) -> Self {
        let mut network = Network::new(seed, 20_000 * DAY, vec![Relay::new(0)]);
        network.has_links = true;
        for device in 0..DEVICES {
            // With so small a cache, a session brings only 1 MiB of values.
            let cache = Limits::new(None, Some(4 * LARGE as u64)).unwrap();
            network.add_member(Options {
                cache,
                ..Options::new("store")
            });
            network.open(device);
            network.wait(MINUTE);
        }
        network.close(2);
        Self {
            network,
            values: BTreeMap::new(),
            saved: Vec::new(),
            writes: 0,
        }
    }

    fn step(&mut self, device: usize, random: &mut Random) {
        if self.network.devices[device].app.is_none() {
            self.network.open(device);
        }
        let keys = Vec::from_iter(self.values.keys().filter(|key| self.has_key(device, key)).cloned());
        let key = (!keys.is_empty()).then(|| keys[random.below(keys.len())].clone());
        match (random.below(12), key) {
            (0, _) => drop(self.spread_key_without_value(device)),
            (1, _) if self.values.values().all(|value| value.len() <= LARGE) => self.withhold(device),
            (2 | 3, Some(key)) => self.lose(device, &key),
            (4, Some(key)) => drop(read(&mut self.network, device, &key)),
            (5, Some(key)) => {
                self.values.remove(&key);
                let (key, context) = (key.into(), None);
                let deleted = self.store(device).transact(vec![Write::Delete { key, context }]);
                self.network.call(device, deleted).unwrap().unwrap();
            }
            (6, _) => self.network.close(device),
            (7, _) => self.network.set_online(device, !self.network.devices[device].is_online),
            (8, _) => self.skip_days(2),
            _ => drop(self.write(device, random.pick(&[100, LARGE]))),
        }
    }

    fn store(&self, device: usize) -> Handle {
        self.network.app(device).store.clone()
    }

    fn has_key(&self, device: usize, key: &str) -> bool {
        self.store(device).read(|replica| replica.winner(key).is_some())
    }

    fn state(&self, device: usize, key: &str) -> ValueState {
        let state = |replica: &Replica| replica.value_state(&replica.winner(key)?.0);
        self.store(device).read(state).expect("the key is here")
    }

    fn write(&mut self, device: usize, length: usize) -> String {
        self.write_together(device, &[length]);
        format!("{:04}", self.writes)
    }

    fn write_together(&mut self, device: usize, lengths: &[usize]) {
        let mut writes = Vec::new();
        for length in lengths {
            self.writes += 1;
            let key = format!("{:04}", self.writes);
            let value = noise(&key, *length);
            writes.push(Write::Put {
                key: key.as_str().into(),
                value: value.as_slice().into(),
                context: None,
            });
            self.values.insert(key, value);
        }
        let written = self.store(device).transact(writes);
        self.network.call(device, written).unwrap().unwrap();
    }

    /// Returns the key of a large value's record.
    fn record_of(&self, device: usize, key: &str) -> Vec<u8> {
        let dot = self
            .store(device)
            .read(|replica| replica.winner(key).expect("the key is here").0);
        [PAGES_END, &dot.author.0, &dot.n.to_be_bytes()].concat()
    }

    /// Deletes a large value from the disk, while the app is closed.
    fn lose(&mut self, device: usize, key: &str) {
        let changes = [(self.record_of(device, key), None)].into();
        self.network.close(device);
        block_on(
            self.network.devices[device]
                .disk
                .write(Arc::new(Transaction { changes, guard: None })),
        )
        .unwrap();
        self.network.open(device);
    }

    /// A device loses a value that nobody else has. Linked members get its key, and no mailbox
    /// does.
    fn spread_key_without_value(&mut self, device: usize) -> String {
        self.network.set_online(device, false);
        let key = self.write(device, LARGE);
        self.lose(device, &key);
        self.network.devices[device].line.blocks_requests = true;
        self.network.set_online(device, true);
        self.network.wait(MINUTE);
        self.network.close(device);
        self.network.devices[device].line.blocks_requests = false;
        self.network.open(device);
        key
    }

    /// A device goes offline as soon as another one has keys of it without their values.
    fn withhold(&mut self, device: usize) {
        self.network.set_online(device, false);
        self.write_together(device, &[WITHHELD_LENGTH; WITHHELD_VALUES]);
        self.network.devices[device].line.blocks_requests = true;
        self.network.set_online(device, true);
        let end = self.network.now + MINUTE;
        let others = Vec::from_iter(self.network.open_devices().into_iter().filter(|other| *other != device));
        while !others
            .iter()
            .any(|other| self.store(*other).read(Replica::awaits_values))
            && self.network.step(end)
        {}
        self.network.set_online(device, false);
        self.network.devices[device].line.blocks_requests = false;
    }

    /// Closes all apps, and lets time pass.
    fn skip_days(&mut self, days: u64) {
        for device in self.network.open_devices() {
            self.network.close(device);
        }
        self.network.wait(days * DAY);
    }

    /// Returns whether a device has a value, without a read that would fetch it.
    fn holds(&self, device: usize, key: &str) -> bool {
        self.has_key(device, key)
            && match self.state(device, key) {
                ValueState::InMemory => true,
                ValueState::OnDisk if self.values[key].len() < LARGE => true,
                ValueState::OnDisk => {
                    let record = self.record_of(device, key);
                    let last = block_on(self.network.devices[device].disk.reader().last(&record)).unwrap();
                    last.is_some_and(|(key, _)| key == record)
                }
                ValueState::Awaited | ValueState::Lost => false,
            }
    }

    /// Notes the values that this device has written and holds, if it says that a mailbox has them.
    fn note_saved(&mut self, device: usize) {
        let store = self.store(device);
        if store
            .status()
            .mailboxes
            .iter()
            .any(|mailbox| mailbox.state == MailboxState::Saved)
        {
            let me = store.me();
            let is_own =
                |key: &str| store.read(|replica| replica.winner(key).is_some_and(|(dot, _)| dot.author.member() == me));
            let held = self.values.keys().filter(|key| self.holds(device, key) && is_own(key));
            let new = Vec::from_iter(held.filter(|key| !self.saved.contains(key)).cloned());
            self.saved.extend(new);
        }
    }

    /// Returns a new device that has read a copy of the relay, and meets nobody.
    fn newcomer(&self) -> Network {
        let now = self.network.now;
        let mut copy = Network::new(now, now, vec![self.network.relays[0].clone()]);
        copy.devices
            .push(Device::new(self.network.devices[ANN].options.clone(), [0; 32], now));
        copy.open(0);
        copy.wait(MINUTE);
        copy
    }

    fn check_saved(&self) -> Result<(), String> {
        let mut newcomer = self.newcomer();
        let mut saved = self.saved.iter().filter(|key| self.values.contains_key(*key));
        let missing = saved.find(|key| read(&mut newcomer, 0, key).as_ref() != self.values.get(*key));
        missing.map_or(Ok(()), |key| Err(format!("{key} was saved, and the mailbox lacks it")))
    }

    fn check_progress(&self) -> Result<(), String> {
        for device in self.network.open_devices() {
            let status = self.store(device).status();
            let is_saved = status
                .mailboxes
                .iter()
                .all(|mailbox| mailbox.state == MailboxState::Saved);
            if !is_saved || status.peers.is_empty() || !status.peers.iter().all(|peer| peer.in_sync) {
                return Err(format!("device {device} is stuck: {status:?}"));
            }
        }
        Ok(())
    }

    /// Checks that everybody, and the mailbox, gets each value that is left anywhere.
    fn check_values(&mut self) -> Result<(), String> {
        let is_left = |key: &&String| self.saved.contains(key) || (0..DEVICES).any(|device| self.holds(device, key));
        self.saved = self.values.keys().filter(is_left).cloned().collect();
        // The first read finds a loss, and the next visit searches the mailbox.
        for is_last in [false, true] {
            for (device, key) in (0..DEVICES).flat_map(|device| self.saved.iter().map(move |key| (device, key))) {
                if read(&mut self.network, device, key).as_ref() != self.values.get(key) && is_last {
                    return Err(format!("device {device} does not get {key}"));
                }
            }
            self.network.wait(5 * MINUTE);
        }
        self.check_saved()
    }
}

/// Returns `None` if the key or its value is missing.
fn read(network: &mut Network, device: usize, key: &str) -> Option<Vec<u8>> {
    match network
        .call(device, network.app(device).store.get(key))
        .expect("a read ends")
    {
        Ok(value) => value.map(|value| value.to_vec()),
        Err(StoreError::ValueLost { .. }) => None,
        Err(error) => panic!("{error}"),
    }
}
