//! One schedule: people, their devices and the relays, and the faults that happen to them.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
};

use futures::executor::block_on;
use gossipstore_core::{
    causality::VersionVector,
    files::Reference,
    id::{Dot, MemberId},
    sim::Random,
    time::Timestamp,
};
use gossipstore_net::{
    ChangeOptions, FileLimit, Handle, Invitation, InviteOptions, MemberRole, Members, MembersError, Options,
    RemoveOptions, Secret, summarize,
};

use crate::{
    device::{Device, Line, address_of},
    history::History,
    network::{DAY, MINUTE, Network, Relay, SECOND},
    oracle::{Contents, Promise, accept_stranded_writes},
    storage_faults::StorageFaults,
    writes::{Backup, UndoStep, readable},
};

/// 1 January 2030.
const START: u64 = 1_893_456_000_000;

const STEPS: usize = 60;
pub const RELAYS: usize = 3;
pub const OWNER: usize = 0;

/// A step that concerns one device, whose app is open.
type Step = fn(&mut World, usize);

/// Each schedule leaves out some of these, so that the others meet more often (swarm
/// testing: Groce and others, 2012). The number is the weight of the step.
const KINDS: &[(&str, usize, Step)] = &[
    ("set", 4, World::set_key),
    ("write much", 2, World::write_much),
    ("add a photo", 4, World::add_photo),
    ("delete", 3, World::delete),
    ("count", 4, World::count),
    ("set the likes", 2, World::set_likes),
    ("vote", 4, World::vote),
    ("undo", 4, World::undo),
    ("read the files", 2, World::read_files),
    ("export", 2, World::export),
    ("restore", 2, World::restore),
    ("upload", 2, World::upload),
    ("change a role", 2, World::change_role),
    ("close", 4, World::close),
    ("crash", 1, World::crash),
    ("switch the network", 3, World::switch_network),
    ("fill or free the disk", 1, World::switch_disk),
    ("set the clock", 1, World::set_clock),
    ("destroy the device", 1, World::destroy),
    ("forget", 1, World::forget),
    ("stop or start a relay", 2, World::switch_relay),
    ("lose a mailbox", 1, World::lose_mailbox),
    ("damage a file", 2, World::damage_file),
    ("back up or roll back a relay", 1, World::roll_back),
    ("lose or return objects", 2, World::switch_objects),
    ("back up or restore a part of a storage", 2, World::restore_part),
    ("add or drop a relay", 1, World::move_relays),
    ("wait for minutes", 2, World::pause),
    ("stay away", 1, World::stay_away),
];

pub struct World {
    pub random: Random,
    pub network: Network,
    /// Only in every second schedule, because a latecomer takes no part until the end.
    invitations_expire: bool,
    /// In every third schedule, a few writes make a long transfer.
    bundle_bytes: Option<usize>,
    /// The lower half of the seed. It chooses the lines, and whether devices sleep and losses are
    /// silent.
    variant: u64,
    pub history: History,
    /// Each has one device at a time, at the same position.
    pub people: Vec<Person>,
    /// The relays that the app names at present.
    pub relays: Vec<usize>,
    /// The contents that devices have reported for each mailbox.
    pub promised: [Contents; RELAYS],
    /// The number of calls at the last fault that may have destroyed a copy.
    pub calls_at_loss: usize,
    pub files: BTreeMap<i64, Reference>,
    pub backups: Vec<Backup>,
    /// The most that a clock has been ahead, in milliseconds.
    pub clock_lead: u64,
    pub has_restored: bool,
    /// Whether a device has restored a backup without knowing of another restore.
    pub has_concurrent_restores: bool,
    /// For each restore that wrote something: the count of its author before, and its last event.
    pub restores: Vec<(u64, Dot)>,
    pub has_dropped_relay: bool,
    /// For each relay, whether a removal was made without it, or it has lost data since one.
    pub has_missed_removal: [bool; RELAYS],
    /// Whether the oracle has had to accept stranded writes.
    pub has_stranded: Cell<bool>,
    /// Whether members replace their keys. For a mailbox, that is like a removal without a notice.
    has_rekeys: bool,
    pub log: Vec<String>,
    pub violations: RefCell<BTreeMap<Promise, String>>,
    pub storage_faults: StorageFaults,
    relay_backup: Option<(usize, Relay, Contents)>,
}

#[derive(Default)]
pub struct Person {
    pub id: MemberId,
    pub has_joined: bool,
    /// Whether the owner has ever taken its right to write, or has ended its link.
    pub was_demoted: bool,
    /// The number of calls when it got its present device.
    pub calls_before_device: usize,
    /// The events that its device had when it was last open.
    pub vector: VersionVector,
    /// The most that its clock has been behind, in milliseconds.
    pub lag: u64,
    pub undo_steps: Vec<UndoStep>,
}

impl World {
    /// The upper half of the seed changes only the delays of messages.
    pub fn new(seed: u64) -> Self {
        let mut random = Random::new(seed % (1 << 32));
        let has_rekeys = seed % (1 << 32) % 7 == 4;
        Self {
            network: Network::new(
                random.next_u64() ^ (seed >> 32),
                START,
                (0..RELAYS).map(Relay::new).collect(),
            ),
            invitations_expire: seed % 2 == 1,
            bundle_bytes: (seed % (1 << 32) % 3 == 1).then_some(40),
            variant: seed % (1 << 32),
            history: History::default(),
            people: Vec::new(),
            relays: (0..=random.below(2)).collect(),
            promised: Default::default(),
            calls_at_loss: 0,
            files: BTreeMap::new(),
            backups: Vec::new(),
            clock_lead: 0,
            has_restored: false,
            has_concurrent_restores: false,
            restores: Vec::new(),
            has_dropped_relay: false,
            has_missed_removal: [has_rekeys; RELAYS],
            has_rekeys,
            has_stranded: Cell::default(),
            log: Vec::new(),
            violations: RefCell::default(),
            storage_faults: StorageFaults::default(),
            relay_backup: None,
            random,
        }
    }

    pub fn run(&mut self) {
        self.network.has_links = self.random.chance(60);
        let people = 2 + self.random.below(3);
        self.begin(people);
        let share = self.random.pick(&[35, 50, 80]);
        let kinds = KINDS.iter().filter(|_| self.random.chance(share));
        let kinds = Vec::from_iter(
            kinds
                .flat_map(|kind| std::iter::repeat_n(kind, kind.1))
                .chain(&KINDS[..1]),
        );
        let mut device = OWNER;
        for _ in 0..STEPS {
            if self.random.chance(50) {
                device = self.random.below(self.people.len());
            }
            self.open(device);
            let (name, _, step) = self.random.pick(&kinds);
            self.note(format!("device {device}: {name}"));
            if self.has_rekeys && self.random.chance(10) {
                self.rekey(device);
            }
            step(self, device);
            self.network.update_connections();
            self.check();
            let pause = self
                .random
                .pick(&[0, 0, 50, 300, 1_200, 3 * SECOND, 3 * SECOND, 20 * SECOND]);
            self.wait(pause);
        }
        (0..RELAYS).for_each(|relay| drop(self.check_mailbox(relay)));
        self.heal();
        self.check_end();
        self.check_files_kept();
        if !self.files.is_empty() && self.random.chance(15) {
            let garbage = self.garbage();
            for _ in 0..3 {
                self.stay_away_for(2);
                self.heal();
            }
            self.check_files_kept();
            self.check_collected(&garbage);
        }
    }

    pub fn has_removal(&self) -> bool {
        self.people.iter().any(|person| person.was_demoted)
    }

    pub fn store(&self, device: usize) -> Handle {
        self.network.app(device).store.clone()
    }

    pub fn call<T: 'static>(&mut self, device: usize, call: impl Future<Output = T> + 'static) -> T {
        self.network.call(device, call).expect("each call ends")
    }

    pub fn note(&mut self, text: String) {
        self.log.push(format!(
            "{:>3} {:>12.3} s  {text}",
            self.log.len() + 1,
            (self.network.now - START) as f64 / 1e3
        ));
    }

    pub fn wait(&mut self, duration: u64) {
        if duration == 0 {
            return;
        }
        self.network.wait(duration);
        self.check()
    }

    fn begin(&mut self, people: usize) {
        for device in 0..people {
            let mut options = Options::new("store").secret(Secret::new(self.random.bytes()));
            options.bundle_bytes = self.bundle_bytes;
            options.files = self.random.pick(&[
                FileLimit::Bytes(0),
                FileLimit::Bytes(5_000),
                FileLimit::default(),
                FileLimit::All,
            ]);
            if device != OWNER {
                let terms = InviteOptions {
                    uses: Some(9),
                    ttl: (!self.invitations_expire).then_some(std::time::Duration::MAX),
                    ..InviteOptions::default()
                };
                let members = self.store(OWNER).members();
                let invitation = self.call(OWNER, async move { members.invite(terms).await });
                options.invitation = Some(Invitation::decode(&invitation.unwrap()).unwrap());
            }
            self.note(format!(
                "device {device} keeps {:?}; links: {}",
                options.files, self.network.has_links
            ));
            self.network
                .devices
                .push(Device::new(options, self.random.bytes(), START));
            self.network.devices[device].line = Line {
                bytes_per_ms: (self.variant % 5 == 3).then_some(100),
                blocks_sockets: self.variant % 11 < 3 && device % 2 == 0,
                loses_hints: self.variant % 13 == 5,
                ..Line::default()
            };
            self.people.push(Person::default());
            self.open(OWNER);
        }
        if self.variant % 16 == 6 {
            self.spend_authors();
        }
        self.create_counts();
        self.wait(5 * SECOND)
    }

    fn heal(&mut self) {
        self.note("all faults end".into());
        self.return_objects();
        self.network.relays.iter_mut().for_each(|relay| relay.is_up = true);
        for device in 0..self.people.len() {
            let Device {
                is_online, disk, app, ..
            } = &mut self.network.devices[device];
            *is_online = true;
            disk.set_room(None);
            if app.as_ref().is_some_and(|app| !app.relays.keys().eq(&self.relays)) {
                self.close(device);
            }
            self.open(device);
        }
        self.network.update_connections();
        self.wait(4 * MINUTE);
        for waiting in self.store(OWNER).members().list().waiting {
            self.note(format!("the owner accepts {}", waiting.id));
            let id = MemberId::parse(&waiting.id).unwrap();
            self.call(
                OWNER,
                set_or_remove(self.store(OWNER).members(), id, Some(MemberRole::Writer), false),
            )
            .unwrap();
            self.wait(4 * MINUTE);
        }
    }

    fn open(&mut self, device: usize) {
        if self.network.devices[device].app.is_some() {
            return;
        }
        self.note(format!("device {device} opens with the relays {:?}", self.relays));
        self.network.devices[device].open(&self.relays);
        self.people[device].id = self.store(device).me();
        self.network.update_connections();
        self.check()
    }

    fn close(&mut self, device: usize) {
        self.call(device, self.store(device).close());
        self.crash(device)
    }

    fn crash(&mut self, device: usize) {
        self.network.devices[device].app = None;
        self.people[device].undo_steps.clear();
        self.network.update_connections();
    }

    /// Its owner comes back on a new device, with the same secret.
    fn destroy(&mut self, device: usize) {
        self.check_saved(device);
        self.crash(device);
        let options = self.network.devices[device].options.clone();
        self.network.devices[device] = Device::new(options, self.random.bytes(), self.network.now);
        self.calls_at_loss = self.history.calls.len();
        self.people[device].calls_before_device = self.calls_at_loss;
        self.people[device].vector = VersionVector::new();
    }

    /// `forget` deletes a store that has nothing pending, and `upload` skips it. For a store that
    /// is not open, both go by its disk.
    fn forget(&mut self, device: usize) {
        let disk = Box::new(self.network.devices[device].disk.clone());
        let pending = match self.random.chance(50) {
            true => self.store(device).status().pending,
            false => block_on(summarize("store", disk)).unwrap().unwrap().pending,
        };
        self.note(format!("{pending} pending"));
        if pending == 0 {
            self.check_copies(device, Promise::NothingPending);
            self.destroy(device);
        }
    }

    fn upload(&mut self, device: usize) {
        let mailboxes = self.network.app(device).mailboxes.clone();
        if self
            .network
            .call(device, async move { mailboxes.flush().await })
            .is_none()
        {
            self.report(
                Promise::Progress,
                format!("the upload does not end: {:?}", self.store(device).status()),
            );
        }
        self.check();
        self.check_saved(device)
    }

    fn change_role(&mut self, device: usize) {
        self.open(OWNER);
        accept_stranded_writes(&mut self.network, OWNER);
        let role = self
            .random
            .pick(&[None, Some(MemberRole::Reader), Some(MemberRole::Writer)]);
        let members = self.store(OWNER).members();
        let id = self.people[device].id;
        let result = self.call(OWNER, set_or_remove(members, id, role, false));
        self.note(format!("to {role:?}: {result:?}"));
        if device != OWNER && role != Some(MemberRole::Writer) {
            self.people[device].was_demoted = true;
            // That also ends the link of those whose joins the owner has not seen.
            let listed = self.store(OWNER).members().list().members;
            for person in self.people.iter_mut().filter(|_| result.is_ok()) {
                person.was_demoted |= !listed.iter().any(|member| member.id == person.id.to_string());
            }
            let mailboxes = self.store(OWNER).status().mailboxes;
            for (relay, has_missed) in self.has_missed_removal.iter_mut().enumerate() {
                let is_used = mailboxes.iter().any(|mailbox| mailbox.relay == address_of(relay));
                *has_missed |= !(is_used && self.network.reaches(OWNER, relay));
            }
            self.calls_at_loss = self.history.calls.len();
        }
        if self.random.chance(30) {
            // The call resolves before a relay has the change.
            if device != OWNER && role != Some(MemberRole::Writer) && self.store(OWNER).status().pending > 0 {
                self.has_missed_removal = [true; RELAYS];
            }
            self.switch_network(OWNER);
        }
    }

    fn rekey(&mut self, device: usize) {
        // The owner's rekey revokes its invitations.
        if self.store(device).members().list().members.len() == self.people.len() || device != OWNER {
            let members = self.store(device).members();
            let result = self.call(device, async move { members.compact(ChangeOptions::default()).await });
            self.note(format!("first a rekey: {result:?}"));
            self.check();
        }
    }

    fn switch_network(&mut self, device: usize) {
        self.network.devices[device].is_online ^= true;
        self.note(format!(
            "{device} is online: {}",
            self.network.devices[device].is_online
        ));
    }

    fn switch_disk(&mut self, device: usize) {
        let disk = &self.network.devices[device].disk;
        let room = (!disk.has_quota()).then(|| self.random.pick(&[0, 500, 5_000]));
        disk.set_room(room);
        self.note(format!("room: {room:?}"));
        // The node retries within five seconds.
        self.wait(if room.is_none() { 6 * SECOND } else { 0 })
    }

    fn set_clock(&mut self, device: usize) {
        let system = &self.network.devices[device].system;
        let error = match system.wall_time().0 == self.network.now {
            true => self.random.pick(&[5 * MINUTE, DAY]) as i64 * self.random.pick(&[-1, 1]),
            false => 0,
        };
        system.set_wall_time(Timestamp(self.network.now.saturating_add_signed(error)));
        self.clock_lead = self.clock_lead.max(error.max(0).unsigned_abs());
        let person = &mut self.people[device];
        person.lag = person.lag.max(error.min(0).unsigned_abs());
        person.undo_steps.iter_mut().for_each(|step| step.keeps_files_until = 0);
        self.note(format!("ahead by {error} ms"));
    }

    fn switch_relay(&mut self, _: usize) {
        let relay = self.random.pick(&self.relays);
        self.network.relays[relay].is_up ^= true;
        self.note(format!("relay {relay} is up: {}", self.network.relays[relay].is_up));
    }

    fn lose_mailbox(&mut self, _: usize) {
        let relay = self.random.pick(&self.relays);
        self.replace_relay(relay, Relay::new(relay), Contents::default())
    }

    /// A file rots at a relay, and a device that never comes back tries to read it.
    fn damage_file(&mut self, _: usize) {
        self.return_objects();
        let relay = self.random.pick(&self.relays);
        let mut promised = self.promised[relay].clone();
        if std::mem::take(&mut promised.files).is_empty() {
            return;
        }
        let (number, file) = self.random.pick(&Vec::from_iter(self.files.clone()));
        self.note(format!("the file {number} at relay {relay}"));
        let damaged = self.network.relays[relay].clone();
        damaged.mailboxes.damage_file(file.id());
        let seed = self.random.bytes();
        let mut visit = self.newcomer_at(relay, damaged, seed);
        visit.update_connections();
        visit.wait(2 * SECOND);
        visit.call(0, readable(visit.app(0).store.files(), [(number, file)].into()));
        self.replace_relay(relay, visit.relays.swap_remove(relay), promised)
    }

    fn roll_back(&mut self, _: usize) {
        self.return_objects();
        if let Some((relay, backup, promised)) = self.relay_backup.take() {
            return self.replace_relay(relay, backup, promised);
        }
        let relay = self.random.pick(&self.relays);
        let mut backup = self.network.relays[relay].clone();
        // Devices notice the loss at their next poll, which an outage would put off.
        backup.is_up = true;
        self.relay_backup = Some((relay, backup, self.promised[relay].clone()));
    }

    fn replace_relay(&mut self, relay: usize, next: Relay, promised: Contents) {
        self.return_objects();
        self.check_mailbox(relay);
        self.note(format!("relay {relay} loses data"));
        let is_silent = self.variant % 4 >= 2;
        self.network.relays[relay].is_up &= is_silent;
        self.network.update_connections();
        self.network.relays[relay] = next;
        // A simulated storage counts its ids, so the new one may give those of the backup again.
        self.storage_faults.backup = None;
        if is_silent || self.network.devices.iter().any(|device| device.line.blocks_sockets) {
            // No WebSocket breaks, so devices report the former contents until their next poll.
            self.network.wait(70 * SECOND);
        }
        self.on_loss(relay, promised);
    }

    /// Notes that a relay has lost data for good, and keeps only these promises.
    pub fn on_loss(&mut self, relay: usize, promised: Contents) {
        self.promised[relay] = promised;
        self.has_missed_removal[relay] = self.has_rekeys || self.has_removal();
        self.calls_at_loss = self.history.calls.len();
    }

    /// A store moves to another relay by way of naming both.
    fn move_relays(&mut self, device: usize) {
        match self.relays[..] {
            [only] => self.relays.extend((only + 1 < RELAYS).then_some(only + 1)),
            _ => {
                self.relays.remove(0);
                self.has_dropped_relay = true;
            }
        }
        self.close(device)
    }

    fn pause(&mut self, device: usize) {
        let minutes = self.random.pick(&[2, 2, 11]);
        let sleeps = self.variant % 3 == 2 && self.network.devices[device].is_online;
        if sleeps {
            self.note(format!("{device} sleeps"));
            self.network.set_asleep(device, true);
            self.network.wait(minutes * MINUTE);
            self.network.set_asleep(device, false);
        }
        self.wait(if sleeps { SECOND } else { minutes * MINUTE })
    }

    fn stay_away(&mut self, _: usize) {
        let days = self.random.pick(&[2, 8, 91, 365]);
        self.stay_away_for(days)
    }

    fn stay_away_for(&mut self, days: u64) {
        self.return_objects();
        self.network
            .open_devices()
            .into_iter()
            .for_each(|device| self.close(device));
        self.network.wait(days * DAY);
        for (relay, promised) in self.network.relays.iter().zip(&mut self.promised) {
            relay.mailboxes.sweep(self.network.now / SECOND);
            if relay.mailboxes.is_empty() && promised.reported_at + 89 * DAY < self.network.now {
                *promised = Contents::default();
                self.has_missed_removal
                    .fill(self.has_rekeys || self.people.iter().any(|person| person.was_demoted));
                self.calls_at_loss = self.history.calls.len();
            }
        }
    }
}

async fn set_or_remove(
    members: Members,
    id: MemberId,
    role: Option<MemberRole>,
    force: bool,
) -> Result<(), MembersError> {
    match role {
        Some(role) => members.set_role(id, role, ChangeOptions { force }).await,
        None => members.remove(vec![id], RemoveOptions { purge: false, force }).await,
    }
    .map(drop)
}

#[test]
fn a_change_of_their_author_gives_up_no_stranded_writes() {
    const AUTHOR: usize = 1;
    const REMOVED: usize = 2;
    let set_role = |world: &mut World, device: usize, role, force| {
        let members = world.store(OWNER).members();
        let id = world.people[device].id;
        let result = world.call(OWNER, set_or_remove(members, id, role, force));
        world.wait(MINUTE);
        result
    };
    let mut world = World::new(0);
    world.relays = vec![0];
    world.begin(3);
    world.open(AUTHOR);
    world.open(REMOVED);
    world.wait(2 * MINUTE);
    world.switch_network(OWNER);
    world.network.update_connections();
    world.count(AUTHOR);
    world.wait(2 * MINUTE);
    let written = world.vector(AUTHOR);
    world.close(AUTHOR);
    world.lose_mailbox(0);
    world.network.update_connections();
    set_role(&mut world, REMOVED, None, true).unwrap();
    world.close(REMOVED);
    world.switch_network(OWNER);
    world.network.update_connections();

    let refused = Err(MembersError::StrandedWrites);
    assert_eq!(set_role(&mut world, AUTHOR, None, false), refused);
    set_role(&mut world, AUTHOR, Some(MemberRole::Reader), false).unwrap();
    assert!(accept_stranded_writes(&mut world.network, OWNER));
    set_role(&mut world, AUTHOR, None, false).unwrap();
    assert!(world.vector(OWNER).dominates(&written));
}
