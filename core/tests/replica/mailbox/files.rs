//! Schedules with files. Members add, replace and delete them, copy them from each other, and evict
//! all that they may. A file that never lost its reference must stay whole somewhere, and at rest
//! no other is left.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use gossipstore_core::{
    files::{Catalog, FileId, FileKey, Reference, Update},
    id::ContentHash,
    mailbox::PackId,
    mutation::{Mutated, Mutation},
    replica::{Config, Scan, Write},
    sim::Random,
    time::Timestamp,
};

use super::{Member, Relay};
use crate::support::{config, connect, disconnect, settle, stored};

const HOUR: Duration = Duration::from_secs(60 * 60);
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

struct Device {
    member: Member,
    catalog: Catalog,
    /// The records of the catalog on the disk.
    buckets: BTreeMap<u8, Vec<u8>>,
}

struct World {
    random: Random,
    bug: Option<Mutation>,
    now: Timestamp,
    devices: Vec<Device>,
    relay: Relay,
    /// The files in the mailbox, each with the time since which it is garbage.
    mailbox: BTreeMap<FileId, Option<Timestamp>>,
    /// The files that no call has replaced or deleted.
    needed: BTreeMap<FileId, Reference>,
}

impl Device {
    fn update(&mut self, updates: &[Update], now: Timestamp) {
        self.buckets.extend(self.catalog.take_buckets(updates, now));
        updates.iter().for_each(|update| self.catalog.apply(update, now));
    }

    /// Returns the files of all live entries, without asking the store's index.
    fn references(&self) -> BTreeMap<FileId, Reference> {
        let entries = self.member.driver.replica.store().entries(&Scan::default());
        entries
            .filter_map(|entry| entry.value.file())
            .map(|file| (file.id(), file))
            .collect()
    }

    fn tidy(&mut self, bytes_max: u64, now: Timestamp) {
        let store = self.member.driver.replica.store();
        let (removed, _) = self.catalog.tidy(Some(&|id| store.refers_to(id)), bytes_max, now);
        self.update(&Vec::from_iter(removed.into_iter().map(Update::Remove)), now);
    }
}

impl World {
    fn run(seed: u64, bug: Option<Mutation>) -> Result<(), String> {
        let device = |seed| Device {
            member: Member::with(Config {
                mutated: Mutated::new(bug),
                ..config(seed)
            }),
            catalog: Catalog::new(Mutated::new(bug)),
            buckets: BTreeMap::new(),
        };
        let mut world = Self {
            random: Random::new(seed),
            bug,
            now: Timestamp(1_700_000_000_000),
            devices: (1..=3).map(device).collect(),
            relay: Relay::default(),
            mailbox: BTreeMap::new(),
            needed: BTreeMap::new(),
        };
        for step in 0..80 {
            world.step();
            world.check().map_err(|violation| format!("step {step}: {violation}"))?;
        }
        for at in (0..3).cycle().take(15) {
            world.visit(at, true);
            world.devices[at].tidy(u64::MAX, world.now);
            world.wait(DAY);
        }
        // Each file has one byte.
        let stored = |Device { catalog, .. }: &Device| {
            catalog.bytes() == world.needed.values().filter(|file| catalog.has_all(file)).count() as u64
        };
        let is_tidy = world.mailbox.keys().eq(world.needed.keys()) && world.devices.iter().all(stored);
        is_tidy
            .then_some(())
            .ok_or("at rest, a file is missing in the mailbox, or garbage is left".into())
    }

    fn step(&mut self) {
        let at = self.random.below(self.devices.len());
        match self.random.below(100) {
            0..20 => self.write(at),
            20..35 => self.visit(at, true),
            35..45 => self.visit(at, false),
            45..60 => self.meet(at),
            60..85 => self.devices[at].tidy(0, self.now),
            85..90 => {
                let device = &mut self.devices[at];
                device.catalog = Catalog::new(Mutated::new(self.bug));
                device
                    .buckets
                    .values()
                    .for_each(|bucket| device.catalog.load(bucket).unwrap());
            }
            _ => {
                let time = self.random.pick(&[HOUR / 60, HOUR, DAY]);
                self.wait(time);
            }
        }
    }

    fn write(&mut self, at: usize) {
        let (device, key) = (&mut self.devices[at], self.random.pick(&["a", "b", "c"]));
        let before = device.references();
        let write: Write = if self.random.chance(20) {
            stored::delete(key)
        } else {
            let file = Reference {
                key: FileKey(self.random.bytes()),
                hash: ContentHash([1; 32]),
                size: 1,
            };
            device.update(&[Update::Add(file, 0)], self.now);
            self.needed.insert(file.id(), file);
            stored::put(key, file.encode("", "", 0))
        };
        device.member.driver.transact([write]).unwrap();
        let after = device.references();
        self.needed
            .retain(|id, _| !before.contains_key(id) || after.contains_key(id));
    }

    /// Lets a member list the packs and perhaps read them, upload its own, and then look after the
    /// files.
    fn visit(&mut self, at: usize, reads: bool) {
        let device = &mut self.devices[at];
        let member = &mut device.member;
        member.list(&self.relay);
        while reads && member.read(&self.relay, None) {}
        let id = PackId(*self.random.bytes().first_chunk().unwrap());
        if let Some((upload, sealed, bytes)) = member.record(id, None) {
            assert!(self.relay.put(&upload, &sealed, bytes));
            member.packs.on_uploaded(upload, sealed);
        }
        let store = member.driver.replica.store();
        if let Some(all) = member.packs.all_files(store).map(BTreeSet::from_iter) {
            for (id, garbage_since) in &mut self.mailbox {
                *garbage_since = (!all.contains(id)).then(|| garbage_since.unwrap_or(self.now));
            }
        }
        for entry in store.files() {
            if self.mailbox.contains_key(&entry.id) || device.catalog.has_all(&entry.file) {
                self.mailbox.insert(entry.id, None);
                device.catalog.on_confirmed(entry.id, self.now);
            }
        }
    }

    /// Lets two members sync, and the first read all files that the other has.
    fn meet(&mut self, at: usize) {
        let from = self.random.below(self.devices.len());
        let Ok([device, other]) = self.devices.get_disjoint_mut([at, from]) else {
            return;
        };
        let (one, two) = (&mut device.member.driver, &mut other.member.driver);
        connect(one, two);
        settle(one, two);
        disconnect(one, two);
        for (id, file) in device.references() {
            if other.catalog.has_all(&file) {
                device.update(&[Update::Cache(file, 0)], self.now);
                other.catalog.on_held(id, self.now);
            }
        }
    }

    fn wait(&mut self, time: Duration) {
        self.now = self.now + time;
        self.mailbox
            .retain(|_, garbage_since| garbage_since.is_none_or(|since| self.now < since + DAY));
    }

    fn check(&self) -> Result<(), String> {
        let is_stored = |(id, file)| {
            self.mailbox.contains_key(id) || self.devices.iter().any(|device| device.catalog.has_all(file))
        };
        self.needed
            .iter()
            .all(is_stored)
            .then_some(())
            .ok_or("a file is lost".into())
    }
}

#[test]
fn no_schedule_loses_a_file_or_keeps_garbage() {
    for seed in 0..1_000 {
        World::run(seed, None).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
    }
}

#[test]
fn schedules_lose_a_file_with_each_deliberate_bug() {
    for bug in Mutation::OF_FILES {
        let loses = |seed| World::run(seed, Some(bug)).is_err_and(|violation| violation.contains("lost"));
        assert!((0..1_000).any(loses), "{bug:?} is not found");
    }
}
