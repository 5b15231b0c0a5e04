//! Schedules with members, roles and mailboxes. Honest devices run the real roster, replica and
//! packs, with real signatures and encryption. One adversary controls all hostile members and
//! relays, and shares their keys.
//!
//! * `device`, `links`, `mailboxes` and `admins` are the honest parties.
//! * `adversary` has the attacks.
//! * `meaning` is a model of the log, and `oracle` has the invariants.
//!
//! `npm run test:long` runs 20,000 schedules. `GOSSIPSTORE_SEED=42 cargo test --test simulation
//! members` runs one, and prints its steps.

mod admins;
mod adversary;
mod device;
mod links;
mod mailboxes;
mod meaning;
mod oracle;

use std::{collections::BTreeMap, rc::Rc, sync::Mutex, thread, time::Duration};

use gossipstore_core::{
    id::Peer,
    membership::{LogBug, Membership, Role, Secret},
    mutation::Mutation,
    sim::Random,
    time::Timestamp,
};

use self::{
    admins::Invited,
    adversary::Adversary,
    device::Device,
    links::Wire,
    mailboxes::{Relay, StoredPack},
    oracle::Oracle,
};
use crate::schedules::{report, seeds_of};

const STEPS: usize = 70;
const DEVICES_MAX: usize = 6;

/// The number of schedules within which each deliberate bug must be found.
const SCHEDULES_PER_BUG: u64 = 2_000;

/// Fails with the invariant that is violated.
type Checked = Result<(), String>;

/// The weight and the name of a step, and its function.
type Step<'a> = (usize, &'a str, &'a dyn Fn(&mut World) -> Checked);

/// A deliberate bug.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Bug {
    OfLog(LogBug),
    OfDevice(Mutation),
    /// The log in a key pack is not merged.
    KeyPackLogIgnored,
    /// An honest relay takes the packs of a reader.
    RelayTakesReaders,
}

/// The conditions of a schedule. Chances are in percent.
#[derive(Clone, Copy, Debug)]
struct Profile {
    /// The chance that an invitation goes to the adversary, and that it joins while it may.
    hostile_members: usize,
    joins_early: usize,
    /// How many of the two relays are hostile.
    hostile_relays: usize,
    has_links: bool,
    loses_devices: bool,
    /// The chance that an admin reaches a relay.
    reachable: usize,
    /// The chance that an invitation is for an admin.
    admins: usize,
}

const CALM: Profile = Profile {
    hostile_members: 0,
    joins_early: 80,
    hostile_relays: 0,
    has_links: true,
    loses_devices: false,
    reachable: 80,
    admins: 25,
};

#[rustfmt::skip]
const PROFILES: [Profile; 11] = [
    CALM,
    Profile { has_links: false, ..CALM },
    Profile { admins: 65, reachable: 25, ..CALM },
    Profile { admins: 65, reachable: 25, hostile_members: 30, ..CALM },
    Profile { has_links: false, loses_devices: true, reachable: 100, admins: 50, ..CALM },
    Profile { has_links: false, loses_devices: true, reachable: 40, ..CALM },
    Profile { hostile_members: 35, ..CALM },
    Profile { hostile_members: 35, has_links: false, ..CALM },
    Profile { hostile_members: 25, hostile_relays: 1, ..CALM },
    Profile { hostile_members: 25, hostile_relays: 2, ..CALM },
    Profile { hostile_members: 30, joins_early: 0, admins: 10, ..CALM },
];

struct World {
    random: Random,
    profile: Profile,
    bug: Option<Bug>,
    now: Timestamp,
    is_traced: bool,
    /// Whether a removal may miss a mailbox, or the adversary takes part.
    may_lose_writes: bool,
    /// The first is the owner's.
    devices: Vec<Device>,
    /// What is on its way from one party to another.
    wires: BTreeMap<(Peer, Peer), Wire>,
    relays: Vec<Relay>,
    invitations: Vec<Invited>,
    /// All packs that were ever made. The adversary is given each of them.
    packs: Vec<Rc<StoredPack>>,
    adversary: Adversary,
    oracle: Oracle,
    /// How often things have happened.
    counts: BTreeMap<&'static str, u64>,
}

impl World {
    fn new(seed: u64, bug: Option<Bug>) -> Self {
        let mut random = Random::new(seed);
        let owner = Membership::of_owner(Secret::new(random.bytes()));
        let profile = PROFILES[seed as usize % PROFILES.len()];
        let relay = |at| Relay::new(owner.owner(), bug, at < profile.hostile_relays);
        let mut world = Self {
            random,
            profile,
            bug,
            now: Timestamp(1_700_000_000_000),
            is_traced: std::env::var_os("GOSSIPSTORE_SEED").is_some(),
            may_lose_writes: profile.reachable < 100 || profile.hostile_members > 0,
            devices: Vec::new(),
            wires: BTreeMap::new(),
            relays: (0..2).map(relay).collect(),
            invitations: Vec::new(),
            packs: Vec::new(),
            adversary: Adversary::default(),
            oracle: Oracle::default(),
            counts: BTreeMap::new(),
        };
        let device = world.new_device(owner, Default::default());
        world.devices.push(device);
        world
    }

    fn run(&mut self) -> Checked {
        self.pump(0)?;
        for step in 0..STEPS {
            self.wait(Duration::from_secs(1))?;
            self.step(step)
                .map_err(|violation| format!("step {step}: {violation}"))?;
        }
        self.rest().map_err(|violation| format!("at rest: {violation}"))
    }

    fn step(&mut self, step: usize) -> Checked {
        let at = self.random.below(self.devices.len());
        let admins = (0..self.devices.len()).filter(|at| self.devices[*at].roster.role() == Some(Role::Admin));
        let admin = self.any(&Vec::from_iter(admins)).unwrap_or(at);
        let (relay, links) = (
            self.random.below(self.relays.len()),
            usize::from(self.profile.has_links),
        );
        let steps: [Step<'_>; 13] = [
            (50, "write", &|world| world.write(at)),
            (60, "visit", &|world| world.visit(at, relay)),
            (25 * links, "connect", &|world| world.connect_any(at)),
            (50 * links, "deliver", &Self::deliver_some),
            (8 * links, "cut", &|world| world.cut(at)),
            (if step < 15 { 80 } else { 10 }, "invite", &|world| world.invite(admin)),
            (8, "use an invitation again", &Self::reuse_invitation),
            (if step > 10 { 25 } else { 0 }, "change", &|world| {
                world.change_any(admin)
            }),
            (3, "revoke", &|world| world.revoke(admin)),
            (2, "rename", &|world| world.rename(at)),
            (3, "restart", &|world| world.restart(at)),
            (10 * usize::from(self.profile.loses_devices), "lose", &|world| {
                world.lose(at)
            }),
            (90 * usize::from(self.adversary.is_present()), "attack", &Self::attack),
        ];
        let mut roll = self.random.below(steps.iter().map(|(weight, ..)| weight).sum());
        let is_drawn = |(weight, ..): &&(usize, _, _)| roll.checked_sub(*weight).map(|rest| roll = rest).is_none();
        let (_, name, take) = steps.iter().find(is_drawn).unwrap();
        self.trace(|| format!("{step}: {name} (device {at}, admin {admin}, relay {relay})"));
        take(self).inspect(|()| self.trace(|| self.describe()))
    }

    /// Leaves only honest parties. In every second schedule, the owner removes all hostile members.
    fn rest(&mut self) -> Checked {
        self.profile.reachable = 100;
        self.relays.retain(|relay| !relay.is_hostile);
        if self.relays.is_empty() {
            self.relays.push(Relay::new(self.store(), self.bug, false));
        }
        for at in 0..self.devices.len() {
            self.devices[at].visits.clear();
            self.cut(at)?;
        }
        if !self.may_lose_writes {
            (0..self.devices.len()).try_for_each(|at| self.lose(at))?;
        }
        self.wait(Duration::from_secs(40))?;
        self.settle()?;
        if self.adversary.is_present() && self.random.chance(50) {
            // The removal of an admin may undo that of another member.
            for member in self.adversary.identities().repeat(2) {
                self.change(0, member, None)?;
            }
            self.settle()?;
        }
        self.probe()
    }

    /// Lets all devices visit and meet until they agree. Readers take minutes for that.
    fn settle(&mut self) -> Checked {
        for _ in 0..20 {
            self.trace(|| format!("{}\nall visit and meet", self.describe()));
            for at in 0..self.devices.len() {
                (0..self.relays.len()).try_for_each(|relay| self.visit(at, relay))?;
                (0..at).try_for_each(|other| self.connect(at, other))?;
            }
            self.deliver_all()?;
            if self.check_agreement().is_ok() {
                return Ok(());
            }
            for seconds in [1, 2, 2, 15] {
                self.wait(Duration::from_secs(seconds))?;
                self.deliver_all()?;
            }
        }
        self.check_agreement()
    }

    fn wait(&mut self, time: Duration) -> Checked {
        self.now = self.now + time;
        self.adversary.wait(time);
        for at in 0..self.devices.len() {
            self.devices[at].driver.advance_time(time);
            self.pump(at)?;
        }
        Ok(())
    }

    fn seconds(&self) -> u64 {
        self.now.0 / 1_000
    }

    fn any<T: Clone>(&mut self, items: &[T]) -> Option<T> {
        items.get(self.random.below(items.len())).cloned()
    }

    /// Returns none, half, most or all of the items.
    fn some<T: Clone>(&mut self, items: &[T]) -> Vec<T> {
        let share = self.random.pick(&[0, 50, 85, 85, 100, 100]);
        items.iter().filter(|_| self.random.chance(share)).cloned().collect()
    }

    fn count(&mut self, event: &'static str) {
        self.trace(|| format!("    {event}"));
        *self.counts.entry(event).or_default() += 1;
    }

    /// Returns the access, the operations and the entries of each device.
    fn describe(&self) -> String {
        let describe =
            |Device {
                 roster, known, driver, ..
             }: &Device| { format!(" | {:?} {}/{}", roster.access(), known.len(), driver.replica.len()) };
        self.devices.iter().map(describe).collect()
    }

    fn trace(&self, line: impl FnOnce() -> String) {
        if self.is_traced {
            report(&line());
        }
    }
}

fn check(condition: bool, violation: &str) -> Checked {
    condition.then_some(()).ok_or_else(|| violation.into())
}

#[test]
fn no_schedule_violates_a_promise_to_members() {
    // A schedule takes as long as ten without cryptography.
    let seeds = seeds_of(330);
    let workers = thread::available_parallelism().map_or(1, Into::into);
    let (counts, violations) = (Mutex::new(BTreeMap::<_, u64>::new()), Mutex::new(Vec::new()));
    let sweep = |worker| {
        for seed in seeds.clone().skip(worker).step_by(workers) {
            let mut world = World::new(seed, None);
            let violation = world.run().err().map(|violation| format!("seed {seed}: {violation}"));
            violations.lock().unwrap().extend(violation);
            let counts = &mut *counts.lock().unwrap();
            world
                .counts
                .iter()
                .for_each(|(event, n)| *counts.entry(*event).or_default() += n);
        }
    };
    thread::scope(|scope| (0..workers).for_each(|worker| drop(scope.spawn(move || sweep(worker)))));
    let violations = violations.into_inner().unwrap();
    assert!(violations.is_empty(), "{violations:#?}");
    report(&format!(
        "members: seeds {seeds:?}: no violation; {:?}",
        counts.into_inner().unwrap()
    ));
}

#[test]
fn schedules_find_each_deliberate_bug_of_members() {
    let bugs = [Bug::KeyPackLogIgnored, Bug::RelayTakesReaders].into_iter();
    let bugs = bugs
        .chain(LogBug::ALL.map(Bug::OfLog))
        .chain(Mutation::OF_MEMBERS.map(Bug::OfDevice));
    let is_hidden = |bug: &Bug| {
        let found = (0..SCHEDULES_PER_BUG).find_map(|seed| Some((seed, World::new(seed, Some(*bug)).run().err()?)));
        println!("{bug:?}: {found:?}");
        found.is_none()
    };
    assert_eq!(Vec::from_iter(bugs.filter(is_hidden)), []);
}
