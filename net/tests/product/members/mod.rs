//! Schedules with members, roles and an adversary. Honest members run the real node, and honest
//! relays the real mailboxes. The adversary controls all hostile members and relays, and shares
//! their keys.
//!
//! * `member` and `admins` make the calls of honest people.
//! * `links` and `relays` carry the messages, one at a time, and `packs` reads the uploads.
//! * `adversary` and `forgery` have the attacks.
//! * `calls` turns each call into intents, and `meaning` derives the members from them.
//! * `intents` and `oracle` have the invariants.
//!
//! `GOSSIPSTORE_SEED=42 cargo test --test product members::no` prints the steps of one schedule.

mod admins;
mod adversary;
mod calls;
mod forgery;
mod intents;
mod links;
mod meaning;
mod member;
mod oracle;
pub mod packs;
mod relays;

use std::{collections::BTreeMap, rc::Rc, time::Duration};

use gossipstore_core::{
    id::Peer,
    membership::{Invitation, Role, Secret},
    sim::{Random, chosen_seeds},
    time::Timestamp,
};
use gossipstore_net::Options;

pub use self::adversary::record_pack;
use self::{
    adversary::Adversary, calls::Call, intents::RemovalHistory, links::Wire, member::Member, oracle::Oracle,
    packs::SentPack, relays::Relay,
};
use crate::{report, seeds, sweep};

const STEPS: usize = 70;
const DEVICES_MAX: usize = 6;

/// Fails with the invariant that is violated.
type Checked = Result<(), String>;

/// The weight and the name of a step, and its function.
type Step<'a> = (usize, &'a str, &'a dyn Fn(&mut World) -> Checked);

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
    /// Whether relays lose and restore mailboxes.
    loses_mailboxes: bool,
    has_thieves: bool,
    /// The chance that an admin reaches a relay.
    reachable: usize,
    /// The chance that a device stays connected after a visit.
    stays: usize,
    /// The chance that the owner appoints a newcomer.
    admins: usize,
}

const CALM: Profile = Profile {
    hostile_members: 0,
    joins_early: 80,
    hostile_relays: 0,
    has_links: true,
    loses_devices: false,
    loses_mailboxes: false,
    has_thieves: false,
    reachable: 80,
    stays: 25,
    admins: 25,
};

#[rustfmt::skip]
const PROFILES: [Profile; 15] = [
    CALM,
    Profile { has_links: false, ..CALM },
    Profile { admins: 65, reachable: 45, ..CALM },
    Profile { admins: 65, reachable: 45, hostile_members: 30, ..CALM },
    Profile { has_links: false, loses_devices: true, reachable: 100, admins: 50, ..CALM },
    Profile { has_links: false, loses_devices: true, reachable: 40, ..CALM },
    Profile { hostile_members: 35, ..CALM },
    Profile { hostile_members: 35, has_links: false, ..CALM },
    Profile { hostile_members: 25, hostile_relays: 1, ..CALM },
    Profile { hostile_members: 25, hostile_relays: 2, ..CALM },
    Profile { hostile_members: 30, joins_early: 0, admins: 10, ..CALM },
    Profile { loses_mailboxes: true, has_links: false, ..CALM },
    Profile { loses_mailboxes: true, admins: 80, reachable: 55, ..CALM },
    Profile { loses_mailboxes: true, admins: 80, hostile_members: 25, hostile_relays: 1, ..CALM },
    Profile { has_thieves: true, admins: 50, hostile_members: 5, ..CALM },
];

struct World {
    random: Random,
    profile: Profile,
    now: Timestamp,
    is_traced: bool,
    /// Whether a removal may miss a mailbox, or the adversary takes part.
    may_lose_writes: bool,
    /// The first is the owner's.
    devices: Vec<Member>,
    /// A message on its way from one party to another.
    wires: BTreeMap<(Peer, Peer), Wire>,
    relays: Vec<Relay>,
    invitations: Vec<Invitation>,
    handovers: usize,
    history: RemovalHistory,
    /// All packs that were ever made. The adversary is given each of them.
    packs: Vec<Rc<SentPack>>,
    /// The bytes of each pack, as far as they were sent.
    parts: BTreeMap<[u8; 16], Vec<u8>>,
    adversary: Adversary,
    oracle: Oracle,
    /// How often things have happened.
    counts: BTreeMap<&'static str, u64>,
}

impl World {
    fn new(seed: u64) -> Self {
        let mut random = Random::new(seed);
        let owner = Options::new("store").secret(Secret::new(random.bytes()));
        let profile = PROFILES[seed as usize % PROFILES.len()];
        let mut world = Self {
            random,
            profile,
            now: Timestamp(1_700_000_000_000),
            is_traced: chosen_seeds().is_some_and(|seeds| seeds.count() == 1),
            may_lose_writes: profile.reachable < 100 || profile.hostile_members > 0,
            devices: Vec::new(),
            wires: BTreeMap::new(),
            relays: Vec::new(),
            parts: BTreeMap::new(),
            invitations: Vec::new(),
            handovers: 0,
            history: RemovalHistory::default(),
            packs: Vec::new(),
            adversary: Adversary::default(),
            oracle: Oracle::default(),
            counts: BTreeMap::new(),
        };
        let device = world.new_member(owner);
        world.devices.push(device);
        world.relays = (0..2).map(|number| world.new_relay(number)).collect();
        world
    }

    fn run(&mut self) -> Checked {
        self.leave_relays(0)?;
        for step in 0..STEPS {
            self.wait(Duration::from_secs(1))?;
            self.step(step)
                .map_err(|violation| format!("step {step}: {violation}"))?;
        }
        self.rest().map_err(|violation| format!("at rest: {violation}"))
    }

    fn step(&mut self, step: usize) -> Checked {
        let any = self.random.below(self.devices.len());
        let used = Vec::from_iter((0..self.devices.len()).filter(|at| !self.devices[*at].is_unused));
        let at = self.any(&used).unwrap_or(any);
        let faults = usize::from(self.profile.loses_mailboxes);
        let thieves = usize::from(self.profile.has_thieves);
        let admins = used
            .into_iter()
            .filter(|at| self.devices[*at].role() == Some(Role::Admin));
        let admin = self.any(&Vec::from_iter(admins)).unwrap_or(at);
        let (relay, links) = (
            self.random.below(self.relays.len()),
            usize::from(self.profile.has_links),
        );
        let steps: [Step<'_>; 21] = [
            (50, "write", &|world| world.write(at)),
            (60, "visit", &|world| world.visit(at, relay)),
            (25 * links, "connect", &|world| world.connect_any(at)),
            (50 * links, "deliver", &Self::deliver_some),
            (8 * links, "cut", &|world| world.cut(at)),
            (if step < 15 { 80 } else { 10 }, "invite", &|world| world.invite(admin)),
            (12, "use an invitation again", &Self::reuse_invitation),
            (if step > 10 { 35 } else { 0 }, "change", &|world| {
                world.change_any(admin)
            }),
            (self.profile.admins / 8, "race", &|world| world.race(admin)),
            (2, "leave", &|world| world.ask(at, Call::Leave)),
            (4, "leave and return", &|world| world.leave_and_return(at, admin)),
            (2 + 15 * thieves, "rekey", &|world| world.ask(at, Call::Rekey)),
            (10 * thieves, "steal", &|world| world.steal(at)),
            (3 + 4 * faults, "add a device", &|world| world.add_device(admin)),
            (10 * faults, "put a device away", &|world| world.put_away(any)),
            (20 * faults, "disturb a relay", &|world| world.disturb_relay(relay)),
            (2 * faults, "stay away", &Self::stay_away),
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
        self.profile.stays = 100;
        for at in 0..self.devices.len() {
            self.leave_relays(at)?;
            self.cut(at)?;
            self.devices[at].is_unused = false;
        }
        self.relays.iter_mut().for_each(|relay| relay.is_hostile = false);
        if !self.may_lose_writes {
            (0..self.devices.len()).try_for_each(|at| self.lose(at))?;
        }
        self.wait(Duration::from_secs(40))?;
        self.meet()?;
        self.meet()?;
        self.check_removals(self.owner())?;
        if self.adversary.is_present() && self.random.chance(50) {
            for member in self.adversary.identities() {
                match self.devices.iter().position(|device| device.identity() == member) {
                    Some(robbed) => self.ask(robbed, Call::Rekey)?,
                    None => self.ask(self.owner(), Call::Purge(vec![member]))?,
                }
            }
        }
        self.settle()?;
        self.probe()?;
        match self.random.below(4) {
            0 => self.appoint_again(),
            1 => self.hide_an_enrollment(),
            _ => self.purge_a_flood(),
        }
    }

    /// Lets all devices visit and meet until they agree. Readers take minutes for that.
    fn settle(&mut self) -> Checked {
        for _ in 0..20 {
            self.decide_open_cases(self.owner())?;
            self.meet()?;
            if self.check_agreement().is_ok() {
                return Ok(());
            }
            // Logs may differ on a last enrollment, so that only some admins see a newcomer wait.
            (0..self.devices.len()).try_for_each(|at| self.accept_waiting(at))?;
            for seconds in [1, 2, 2, 15] {
                self.wait(Duration::from_secs(seconds))?;
                self.deliver_all()?;
            }
        }
        self.check_agreement()
    }

    fn meet(&mut self) -> Checked {
        self.trace(|| format!("{}\nall visit and meet", self.describe()));
        for at in 0..self.devices.len() {
            (0..self.relays.len()).try_for_each(|relay| self.visit(at, relay))?;
            (0..at).try_for_each(|other| self.connect(at, other))?;
        }
        self.deliver_all()
    }

    fn wait(&mut self, time: Duration) -> Checked {
        self.now = self.now + time;
        self.adversary.wait(time);
        for at in 0..self.devices.len() {
            self.devices[at].device.system.advance(time);
            self.pump(at)?;
        }
        (0..self.devices.len()).try_for_each(|at| self.answer_all(at))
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
        let describe = |member: &Member| {
            let access = member.store().status().access;
            format!(" | {access:?} {}/{}", member.known.len(), oracle::keys(member).len())
        };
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
    let seeds = seeds(105);
    let all_counts = sweep(&seeds, |seed| {
        let mut world = World::new(seed);
        world.run().map(|()| world.counts)
    });
    let mut counts = BTreeMap::<_, u64>::new();
    for (event, count) in all_counts.into_iter().flatten() {
        *counts.entry(event).or_default() += count;
    }
    report(&format!("members: seeds {seeds:?}: no violation; {counts:?}"));
}
