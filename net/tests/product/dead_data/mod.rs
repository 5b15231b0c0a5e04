//! The law of dead data. Each value has a unique marker. No marker that was dead at an invitation
//! is on the newcomer's disk, in any pack that its keys open, or in a later backup.
//!
//! `GOSSIPSTORE_SEED=42 cargo test --test product dead_data::no_schedule -- --nocapture` prints the
//! steps of one schedule.

mod archive;
mod markers;
mod stories;

use gossipstore_core::{
    causality::VersionVector,
    membership::{Invitation, Secret},
    replica::{Config, Operation, WriteBatch},
    sim::{Random, seeds},
    testing::Driver,
};
use gossipstore_net::{FileWriter, InviteOptions, Options};

use self::{
    archive::Archive,
    markers::{Markers, Writer},
};
use crate::{
    device::Device,
    network::{DAY, MINUTE, Network, Relay, SECOND},
    report, sweep,
    writes::write_file,
};

const OWNER: usize = 0;
const STEPS: usize = 60;

#[test]
fn no_schedule_gives_a_newcomer_dead_data() {
    let seeds = seeds(60);
    let dead = sweep(&seeds, |seed| World::run(seed, seeds.end - seeds.start == 1));
    let dead: usize = dead.iter().sum();
    assert!(dead > 0);
    report(&format!(
        "dead data: seeds {seeds:?}: no violation; {dead} dead markers"
    ));
}

struct World {
    network: Network,
    random: Random,
    archive: Archive,
    writer: Writer,
    /// For each marker, the events of its device just after its write.
    written: Vec<VersionVector>,
    /// The items that each change of a set has removed, and the events of its device after it.
    removals: Vec<(Markers, VersionVector)>,
}

/// An invitation, and the markers that were dead on the owner's device when it was made.
struct Invited {
    invitation: Invitation,
    dead: Markers,
    /// The events of that device then.
    vector: VersionVector,
}

impl World {
    /// Returns a store with so many writers, who are online and in sync.
    fn new(seed: u64, writers: usize) -> Self {
        let mut network = Network::new(seed, 20_000 * DAY, vec![Relay::new(0)]);
        let archive = Archive::of(&mut network);
        for device in 0..writers {
            network.add_member(Options::new("store"));
            network.open(device);
            network.wait(10 * SECOND);
        }
        Self {
            network,
            random: Random::new(!seed),
            archive,
            writer: Writer::default(),
            written: Vec::new(),
            removals: Vec::new(),
        }
    }

    /// Runs a schedule, and returns the number of dead markers that it has searched for.
    fn run(seed: u64, is_traced: bool) -> Result<usize, String> {
        let writers = 1 + seed as usize % 3;
        let mut world = Self::new(seed, writers);
        world.network.has_links = world.random.chance(50);
        world.network.update_connections();
        let mut newcomers = Vec::new();
        for step in 1..=STEPS {
            let device = world.random.below(writers);
            let done = if step % 20 == 0 {
                let is_public = world.random.chance(30);
                let uses = (!is_public && world.random.chance(50)).then_some(1);
                let options = InviteOptions {
                    is_public,
                    uses,
                    ..InviteOptions::default()
                };
                let invited = world.invite(options);
                world.check_backup(&invited.dead)?;
                newcomers.push((world.join(&invited), invited));
                format!("0 invites with {options:?}")
            } else {
                world.step(device)
            };
            if is_traced {
                println!("{}: {done}", world.network.now % DAY);
            }
            world
                .network
                .wait(world.random.pick(&[0, 50, 500, 3 * SECOND, 20 * SECOND]));
        }
        (0..writers).for_each(|device| world.network.set_online(device, true));
        world.network.wait(10 * MINUTE);
        for (device, Invited { dead, vector, .. }) in &mut newcomers {
            // A removal names its item, also if it arrives after the delete of the row.
            let late = world.removals.iter().filter(|(_, after)| !vector.dominates(after));
            late.for_each(|(items, _)| *dead = &*dead - items);
            world.check_newcomer(*device, dead)?;
        }
        Ok(newcomers.iter().map(|(_, invited)| invited.dead.len()).sum())
    }

    /// Takes a random step, and describes it.
    fn step(&mut self, device: usize) -> String {
        match self.random.below(100) {
            ..12 => {
                let is_online = !self.network.devices[device].is_online;
                // Other writers do not wait long for deletes that stay behind their invitation.
                if device == OWNER && !is_online {
                    self.network.wait(5 * SECOND);
                }
                self.network.set_online(device, is_online);
                format!("{device} is online: {is_online}")
            }
            12..17 => {
                self.network.close(device);
                self.network.open(device);
                format!("{device} reloads")
            }
            _ => {
                let store = self.network.app(device).store.clone();
                let file = write_file(FileWriter::new(store.files()).unwrap(), self.writer.count as i64);
                let file = self.network.call(device, file).unwrap().unwrap();
                let operation = self.writer.draw(&mut self.random, &store, &file);
                let text = format!("{device} writes up to marker {}: {operation:?}", self.writer.count);
                let before = markers::changes_set(&operation).then(|| markers::shown(&store));
                self.write(device, vec![operation]);
                let after = store.read(|replica| replica.vector().clone());
                self.removals
                    .extend(before.map(|before| (&before - &markers::shown(&store), after)));
                text.chars().take(220).collect()
            }
        }
    }

    fn write(&mut self, device: usize, operations: Vec<Operation>) {
        let store = self.network.app(device).store.clone();
        let written = async move {
            store.write(WriteBatch::atomic(operations)).await.unwrap();
            store.read(|replica| replica.vector().clone())
        };
        let vector = self.network.call(device, written).unwrap();
        self.written.resize(self.writer.count, vector);
    }

    fn invite(&mut self, options: InviteOptions) -> Invited {
        let dead = self.dead();
        let members = self.network.app(OWNER).store.members();
        let text = self.network.call(OWNER, async move { members.invite(options).await });
        let invitation = Invitation::decode(&text.unwrap().unwrap()).unwrap();
        let vector = self.network.app(OWNER).store.read(|replica| replica.vector().clone());
        Invited {
            invitation,
            dead,
            vector,
        }
    }

    /// Returns the markers that the owner's device has got, and does not show.
    fn dead(&self) -> Markers {
        let store = &self.network.app(OWNER).store;
        let vector = store.read(|replica| replica.vector().clone());
        let known = (0..self.written.len()).filter(|marker| vector.dominates(&self.written[*marker]));
        &Markers::from_iter(known) - &markers::shown(store)
    }

    /// Opens the store on the device of a new person.
    fn join(&mut self, invited: &Invited) -> usize {
        let mut options = Options::new("store").secret(Secret::new(self.random.bytes()));
        options.invitation = Some(invited.invitation.clone());
        let device = Device::new(options, self.random.bytes(), self.network.now);
        device.disk.take_history();
        self.network.devices.push(device);
        let newcomer = self.network.devices.len() - 1;
        self.network.open(newcomer);
        newcomer
    }

    fn check_backup(&mut self, dead: &Markers) -> Result<(), String> {
        let store = self.network.app(OWNER).store.clone();
        let file = self.network.call(OWNER, store.export()).unwrap().unwrap();
        let mut driver = Driver::with(Config::new(store.store(), [0; 32]));
        driver.import(&file).unwrap();
        // Without the time of a relay, a device cannot tell that its clock is right.
        if !self.network.devices[OWNER].is_online && store.read(|replica| replica.store().has_expired_entries()) {
            return Ok(());
        }
        check_none(dead, &markers::take_received(&mut driver), "a backup")
    }

    fn check_newcomer(&self, device: usize, dead: &Markers) -> Result<(), String> {
        let shown = |device| markers::shown(&self.network.app(device).store);
        if shown(device) != shown(OWNER) {
            let status = self.network.app(device).store.status();
            return Err(format!(
                "{device} shows {:?} of {:?}: {status:?}",
                shown(device),
                shown(OWNER)
            ));
        }
        let disk = markers::search(&self.network.devices[device].disk.take_history());
        check_none(dead, &disk, &format!("the disk of {device}"))?;
        let node = |device| &self.network.app(device).node;
        let opened =
            node(device).read_roster(|own| node(OWNER).read_roster(|owner| self.archive.markers_for(own, owner)));
        assert!(opened.is_superset(&shown(device)), "the search finds live markers");
        check_none(dead, &opened, &format!("a pack that {device} can open"))
    }
}

fn check_none(dead: &Markers, found: &Markers, place: &str) -> Result<(), String> {
    match dead & found {
        leaked if leaked.is_empty() => Ok(()),
        leaked => Err(format!("{place} has the dead markers {leaked:?}")),
    }
}
