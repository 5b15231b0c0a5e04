//! Long transfers with the real sizes, cut at random bytes. Each schedule runs twice: undisturbed,
//! and with interruptions, of which each may cost one more megabyte, or two seconds of the line.

mod model;
mod round_trips;

use std::collections::BTreeMap;

use gossipstore_core::{
    cache::Limits,
    causality::{Key, Value, VersionVector},
    disk::Sizes,
    sim::Random,
    testing::{noise, put},
};
use gossipstore_net::{Options, SyncState, mailbox::EraseError};

use self::model::Model;
use crate::{
    device::Line,
    network::{DAY, MINUTE, Network, Relay, SECOND},
    report, seeds, sweep,
};

const REPEATED_BYTES_MAX: usize = 1_000_000;
const REPEATED_MS_MAX: usize = 2_000;
const STORE_BYTES: usize = 4_000_000;

/// The devices. The last one makes the transfer.
const OWNER: usize = 0;
const WRITER: usize = 1;
const PHONE: usize = 2;

type Checked<T = ()> = Result<T, String>;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Transfer {
    FromMailbox,
    FromMember,
    FromBoth,
    Upload,
    Merge,
}

/// The conditions of a schedule.
#[derive(Clone, Copy, Debug)]
struct Profile {
    transfer: Transfer,
    /// The store is written in so many transactions.
    steps: usize,
    value_bytes: usize,
    /// The chance in percent that a transaction also changes earlier keys.
    edits: usize,
    /// Whether the values of the store exceed the phone's cache.
    has_small_cache: bool,
    /// The speed of the phone's line.
    bytes_per_ms: usize,
}

struct World {
    random: Random,
    profile: Profile,
    network: Network,
    model: Model,
    /// How many keys each device has created.
    keys: [usize; 3],
    /// The number of transactions at the beginning of the transfer.
    transferred: usize,
    /// The phone's vector at the last check.
    checked: VersionVector,
    log: Vec<String>,
}

#[test]
fn an_interruption_repeats_at_most_a_megabyte_or_two_seconds() {
    let seeds = seeds(10);
    let most = sweep(&seeds, run).into_iter().max().unwrap();
    report(&format!(
        "transfers: seeds {seeds:?}: no violation; at most {most} bytes repeated"
    ));
}

#[test]
fn values_whose_source_is_gone_are_given_up_after_a_day() {
    let mut network = Network::new(0, 20_000 * DAY, vec![Relay::new(0)]);
    for device in [OWNER, WRITER] {
        let mut options = Options::new("store");
        options.cache = Limits::new(None, Some(1 << 20)).unwrap();
        network.add_member(options);
        network.open(device);
        network.wait(5 * SECOND);
    }
    network.devices[WRITER].line.blocks_requests = true;
    let writes = (0..400).map(|number| put(&key(WRITER, number), &"x".repeat(10_000)));
    network
        .call(WRITER, network.app(WRITER).store.transact(writes.collect()))
        .unwrap()
        .unwrap();
    let store = network.app(OWNER).store.clone();
    while store.read(|replica| replica.is_empty()) {
        assert!(network.step(network.now + MINUTE));
    }
    network.crash(WRITER);
    network.wait(DAY - 20 * MINUTE);
    assert!(store.status().partial.is_some());
    let mailboxes = network.app(OWNER).mailboxes.clone();
    let erased = network.call(OWNER, async move { mailboxes.erase(false).await });
    assert!(matches!(erased, Some(Err(EraseError::ValuesMissing))), "{erased:?}");
    network.wait(40 * MINUTE);
    assert!(store.status().partial.is_none());
}

/// Returns the bytes that were repeated for each interruption.
fn run(seed: u64) -> Checked<usize> {
    let mut world = World::new(seed);
    let explain = |world: &World, error| format!("{error}; {:?}: {}", world.profile, world.log.join(", "));
    let needed = world.finish().map_err(|error| explain(&world, error))?;
    let mut world = World::new(seed);
    let cuts = world.random.pick(&[1, 1, 1, 2, 5]);
    let used = (0..cuts)
        .try_for_each(|_| world.interrupt(needed / cuts))
        .and_then(|()| world.finish());
    let repeated_max = REPEATED_BYTES_MAX.max(REPEATED_MS_MAX * world.profile.bytes_per_ms);
    match used.map_err(|error| explain(&world, error))?.saturating_sub(needed) / cuts {
        _ if needed > STORE_BYTES * 3 / 2 => Err(explain(&world, format!("{needed} bytes without a cut"))),
        repeated if repeated <= repeated_max => Ok(repeated),
        repeated => Err(explain(&world, format!("{repeated} of {needed} bytes are repeated"))),
    }
}

impl World {
    /// Writes the store, and begins the transfer.
    fn new(seed: u64) -> Self {
        use Transfer::*;
        let mut random = Random::new(seed);
        let value_bytes = random.pick(&[400, 400, 3_000, 50_000, STORE_BYTES / 2]);
        let profile = Profile {
            transfer: [FromMailbox, FromMember, FromBoth, Upload, Merge][seed as usize % 5],
            steps: random.pick(&[1, 2, 8, 40]).min(STORE_BYTES / value_bytes),
            value_bytes,
            edits: random.pick(&[0, 10, 100]),
            has_small_cache: random.chance(30),
            bytes_per_ms: random.pick(&[50, 500, 500, 1_000]),
        };
        let mut world = Self {
            random,
            profile,
            network: Network::new(seed, 20_000 * DAY, vec![Relay::new(0)]),
            model: Model::default(),
            keys: [0; 3],
            transferred: 0,
            checked: VersionVector::new(),
            log: Vec::new(),
        };
        world.network.has_links = false;
        for device in [OWNER, WRITER, PHONE] {
            let mut options = Options::new("store");
            if device == PHONE && profile.has_small_cache {
                options.cache = Limits::new(None, Some(1 << 20)).unwrap();
            }
            let sizes = Sizes::for_limits(&options.cache);
            world.network.add_member(options);
            world.network.devices[device].disk.check_journal(sizes);
            world.network.open(device);
            world.network.wait(5 * SECOND);
        }
        // The line has one speed throughout, because a sudden drop is an interruption of its own.
        world.network.devices[PHONE].line.bytes_per_ms = Some(profile.bytes_per_ms);
        world.write_store();
        world.transferred = world.model.len();
        world.network.has_links = matches!(profile.transfer, FromMember | FromBoth);
        world.network.devices[PHONE].line = Line {
            bytes_per_ms: Some(profile.bytes_per_ms),
            blocks_requests: profile.transfer == FromMember,
            ..Line::default()
        };
        world.network.set_online(PHONE, true);
        world
    }

    fn write_store(&mut self) {
        let Profile {
            transfer,
            steps,
            value_bytes,
            edits,
            ..
        } = self.profile;
        if self.is_upload() {
            self.write(OWNER, [("parent".into(), Some(noise("", 2_000).into()))].into());
            self.network.wait(2 * MINUTE);
        }
        self.network.set_online(PHONE, transfer == Transfer::Merge);
        for _ in 0..steps {
            let device = if self.is_upload() {
                PHONE
            } else {
                self.random.pick(&[OWNER, WRITER])
            };
            let mut writes = if self.random.chance(edits) {
                self.edits(device)
            } else {
                BTreeMap::new()
            };
            for _ in 0..STORE_BYTES / steps / value_bytes {
                writes.insert(
                    key(device, self.keys[device]),
                    Some(noise(self.random.bytes(), value_bytes).into()),
                );
                self.keys[device] += 1;
            }
            self.write(device, writes);
            self.network.wait(self.random.pick(&[0, 0, 2 * MINUTE]));
        }
        self.network.wait(3 * MINUTE);
        if transfer == Transfer::Merge {
            self.cause_merge(PHONE);
        } else if !self.is_upload() && self.random.chance(30) {
            self.cause_merge(OWNER);
            self.network.wait(3 * MINUTE);
        }
    }

    fn is_upload(&self) -> bool {
        matches!(self.profile.transfer, Transfer::Upload | Transfer::Merge)
    }

    fn edits(&mut self, device: usize) -> BTreeMap<Key, Option<Value>> {
        let edit = |_| {
            (
                key(device, self.random.below(self.keys[device] + 1)),
                self.random.chance(50).then(|| self.random.bytes().into()),
            )
        };
        (0..2).map(edit).collect()
    }

    fn write(&mut self, device: usize, writes: BTreeMap<Key, Option<Value>>) {
        let store = self.network.app(device).store.clone();
        let writes = store.read(|replica| self.model.add(replica, writes));
        self.network.call(device, store.transact(writes)).unwrap().unwrap();
    }

    /// Fills the mailbox with dead bytes, so that the device's next upload replaces all packs.
    fn cause_merge(&mut self, device: usize) {
        self.log.push("merge".into());
        let keys = || (0..3).map(|number| Key::from(format!("garbage/{device}/{number}")));
        self.write(
            device,
            keys().map(|key| (key, Some(vec![0; STORE_BYTES / 2].into()))).collect(),
        );
        self.network.wait(4 * SECOND);
        self.write(device, keys().map(|key| (key, None)).collect());
    }

    /// Cuts the line within so many bytes, changes the world, and mends the line.
    fn interrupt(&mut self, bytes_max: usize) -> Checked {
        let at = self.random.below(bytes_max);
        let is_reload = self.random.chance(60);
        let has_slow_disk = is_reload && !self.is_upload() && self.random.chance(50);
        let stalls_at = self.transferred_bytes() + at;
        self.network.devices[PHONE].line.bytes_left = (!has_slow_disk).then_some(at);
        if self.profile.transfer == Transfer::FromMailbox && self.random.chance(30) {
            self.run_for(3 * SECOND)?;
            self.cause_merge(OWNER);
        }
        self.log.push(format!("cut after {at}"));
        if has_slow_disk {
            self.stall_disk(stalls_at)?;
        } else {
            self.run_for(10 * MINUTE)?;
        }
        self.network.set_online(PHONE, false);
        if is_reload {
            self.log.push("reload".into());
            self.network.crash(PHONE);
            self.network.devices[PHONE].disk.set_stalled(false);
        }
        match self.random.below(5) {
            0 | 1 => self.cause_merge(OWNER),
            2 => {
                self.log.push("edit".into());
                let edits = self.edits(OWNER);
                self.write(OWNER, edits);
            }
            3 if self.profile.transfer == Transfer::FromMailbox => {
                self.log.push("the mailbox is lost".into());
                self.network.relays[0] = Relay::new(0);
            }
            _ => {}
        }
        self.network.wait(self.random.pick(&[3 * MINUTE, 20 * MINUTE]));
        if is_reload {
            self.network.open(PHONE);
            self.check()?;
        }
        self.network.devices[PHONE].line.bytes_left = None;
        self.network.set_online(PHONE, true);
        Ok(())
    }

    /// Stalls the disk after so many bytes, while the line goes on for some seconds.
    fn stall_disk(&mut self, bytes: usize) -> Checked {
        self.log.push("the disk stalls".into());
        let end = self.network.now + 10 * MINUTE;
        while self.transferred_bytes() < bytes && self.network.step(end) {
            self.check()?;
        }
        self.network.devices[PHONE].disk.set_stalled(true);
        self.run_for(4 * SECOND)
    }

    /// Lets the transfer end, and returns its bytes.
    fn finish(&mut self) -> Checked<usize> {
        self.run_for(10 * MINUTE)?;
        for device in [OWNER, WRITER, PHONE] {
            let store = &self.network.app(device).store;
            let status = store.status();
            store.read(|replica| self.model.check(replica))?;
            if !self.has(device, self.model.len())
                || status.partial.is_some()
                || device != PHONE && status.sync != SyncState::Saved
            {
                return Err(format!("device {device} is not complete: {status:?}"));
            }
        }
        Ok(self.transferred_bytes())
    }

    fn transferred_bytes(&self) -> usize {
        let line = self.network.devices[PHONE].line;
        if self.is_upload() {
            line.uploaded
        } else {
            line.downloaded + line.from_members
        }
    }

    /// Returns whether a device has the first transactions with their values.
    fn has(&self, device: usize, count: usize) -> bool {
        self.network.app(device).store.read(|replica| {
            self.model.visible(replica).range(..count).count() == count && replica.store().missing_count() == 0
        })
    }

    /// Checks the phone after each step, while it is online.
    fn run_for(&mut self, duration: u64) -> Checked {
        let end = self.network.now + duration;
        while self.network.devices[PHONE].is_online && self.network.step(end) {
            self.check()?;
        }
        Ok(())
    }

    fn check(&mut self) -> Checked {
        let store = &self.network.app(PHONE).store;
        if store.read(|replica| std::mem::replace(&mut self.checked, replica.vector().clone())) != self.checked {
            store.read(|replica| self.model.check(replica))?;
        }
        let Line {
            downloaded,
            from_members,
            ..
        } = self.network.devices[PHONE].line;
        let has_begun = !self.checked.is_empty() || downloaded + from_members > REPEATED_BYTES_MAX;
        match store.status().partial {
            None if has_begun && !self.has(PHONE, self.transferred) => Err("a partial store does not say so".into()),
            _ => Ok(()),
        }
    }
}

fn key(device: usize, number: usize) -> Key {
    format!("{device}/{number}").into()
}
