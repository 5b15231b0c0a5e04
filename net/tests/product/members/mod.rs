//! Schedules with members, roles and an adversary. Honest members run the real node, and honest
//! relays the real mailboxes. The adversary controls all hostile members and relays, and shares
//! their keys.
//!
//! * `member` and `admins` make the calls of honest people.
//! * `links` and `relays` carry the messages, one at a time, and `packs` reads the uploads.
//! * `adversary` has the attacks.
//! * `meaning` is a model of the log, and `oracle` has the invariants.
//!
//! `GOSSIPSTORE_SEED=42 cargo test --test product members::no` prints the steps of one schedule.

mod admins;
mod adversary;
mod links;
mod meaning;
mod member;
mod oracle;
mod packs;
mod relays;

use std::{collections::BTreeMap, rc::Rc, time::Duration};

use gossipstore_core::{
    id::Peer,
    membership::{LogBug, Role, Secret},
    mutation::Mutation,
    sim::Random,
    time::Timestamp,
};
use gossipstore_net::Options;

use self::{
    admins::Invited, adversary::Adversary, links::Wire, member::Member, oracle::Oracle, packs::SentPack, relays::Relay,
};
use crate::{report, seeds, sweep};

const STEPS: usize = 70;
const DEVICES_MAX: usize = 6;

/// The number of schedules within which each deliberate bug must be found.
const SCHEDULES_PER_BUG: u64 = 2_000;

/// Fails with the invariant that is violated.
type Checked = Result<(), String>;

/// The weight and the name of a step, and its function.
type Step<'a> = (usize, &'a str, &'a dyn Fn(&mut World) -> Checked);

/// Each deliberate bug, and the seed at which the search begins. That seed has found it last.
const BUGS: [(Mutation, u64); 37] = [
    (Mutation::KeyPackNotRequired, 389),
    (Mutation::OfLog(LogBug::UnseenActCounts), 1),
    (Mutation::OfLog(LogBug::LowerEndsHigher), 48),
    (Mutation::OfLog(LogBug::HigherRoleWins), 24),
    (Mutation::OfLog(LogBug::SeenNotRequired), 0),
    (Mutation::OfLog(LogBug::InvalidStored), 0),
    (Mutation::OfLog(LogBug::InvitationOutlivesAdmin), 3),
    (Mutation::OfLog(LogBug::InvitationStaysOpen), 1),
    (Mutation::OfLog(LogBug::CloseIgnored), 13),
    (Mutation::OfLog(LogBug::SurplusListed), 64),
    (Mutation::OfLog(LogBug::LowerClosesAdminInvitation), 6),
    (Mutation::OfLog(LogBug::NewcomersUnchecked), 8),
    (Mutation::OfLog(LogBug::JoinListsItself), 8),
    (Mutation::OfLog(LogBug::PacksIgnored), 0),
    (Mutation::OfLog(LogBug::AnybodyListsPacks), 6),
    (Mutation::OfLog(LogBug::SignatureUnchecked), 6),
    (Mutation::OfLog(LogBug::RelayTakesReaders), 7),
    (Mutation::KeyPackLogIgnored, 118),
    (Mutation::ReaderIsSource, 14),
    (Mutation::ReaderGossipApplied, 32),
    (Mutation::ForeignAuthorGossiped, 25),
    (Mutation::GossipUnverified, 25),
    (Mutation::GossipOvertakesLog, 13),
    (Mutation::RemovedStaysLinked, 6),
    (Mutation::ReaderNeverReloads, 117),
    (Mutation::ReaderKeepsLies, 105),
    (Mutation::StageSurvivesRemoval, 94),
    (Mutation::ReaderRenewsAuthor, 94),
    (Mutation::InvitationsNeverClosed, 0),
    (Mutation::FormerWritersPackRead, 3),
    (Mutation::PackHashUnchecked, 19),
    (Mutation::UnverifiedStageKept, 228),
    (Mutation::NoRotation, 6),
    (Mutation::ExpiryKeepsKey, 3),
    (Mutation::OldKeysDropped, 4),
    (Mutation::LockedPackReplaced, 26),
    (Mutation::LockedPackUnlisted, 400),
];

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
    /// The chance that a device stays connected after a visit.
    stays: usize,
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
    stays: 25,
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
    bug: Option<Mutation>,
    now: Timestamp,
    is_traced: bool,
    /// Whether a removal may miss a mailbox, or the adversary takes part.
    may_lose_writes: bool,
    /// The first is the owner's.
    devices: Vec<Member>,
    /// What is on its way from one party to another.
    wires: BTreeMap<(Peer, Peer), Wire>,
    relays: Vec<Relay>,
    invitations: Vec<Invited>,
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
    fn new(seed: u64, bug: Option<Mutation>) -> Self {
        let mut random = Random::new(seed);
        let owner = Options::new("store").secret(Secret::new(random.bytes()));
        let profile = PROFILES[seed as usize % PROFILES.len()];
        let mut world = Self {
            random,
            profile,
            bug,
            now: Timestamp(1_700_000_000_000),
            is_traced: seeds(0, 0).count() == 1,
            may_lose_writes: profile.reachable < 100 || profile.hostile_members > 0,
            devices: Vec::new(),
            wires: BTreeMap::new(),
            relays: Vec::new(),
            parts: BTreeMap::new(),
            invitations: Vec::new(),
            packs: Vec::new(),
            adversary: Adversary::default(),
            oracle: Oracle::default(),
            counts: BTreeMap::new(),
        };
        let device = world.new_member(owner, Default::default());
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
        let at = self.random.below(self.devices.len());
        let admins = (0..self.devices.len()).filter(|at| self.devices[*at].role() == Some(Role::Admin));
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
        self.profile.stays = 100;
        for at in 0..self.devices.len() {
            self.leave_relays(at)?;
            self.cut(at)?;
        }
        self.relays.iter_mut().for_each(|relay| relay.is_hostile = false);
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
    let seeds = seeds(110, 5_000);
    let all_counts = sweep(&seeds, |seed| {
        let mut world = World::new(seed, None);
        world.run().map(|()| world.counts)
    });
    let mut counts = BTreeMap::<_, u64>::new();
    for (event, count) in all_counts.into_iter().flatten() {
        *counts.entry(event).or_default() += count;
    }
    report(&format!("members: seeds {seeds:?}: no violation; {counts:?}"));
}

#[test]
fn schedules_find_each_deliberate_bug_of_members() {
    let is_hidden = |(bug, first): &(Mutation, u64)| {
        let violation = |seed, bug| World::new(seed, bug).run().err();
        let mut seeds = *first..first + SCHEDULES_PER_BUG;
        let found = seeds.find_map(|seed| {
            Some((
                seed,
                violation(seed, Some(*bug)).filter(|_| violation(seed, None).is_none())?,
            ))
        });
        println!("{bug:?}: {found:?}");
        found.is_none()
    };
    assert_eq!(Vec::from_iter(BUGS.into_iter().filter(is_hidden)), []);
}
