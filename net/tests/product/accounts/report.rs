//! A thief acts first, and the person then locks it out from a new phone on a slow line.
//!
//! The oracle is one sentence of `docs/security.md`: "If `failed` is empty, the thief's keys read
//! nothing new and change nothing, in any store of the account." It knows nothing of the single
//! acts. The person follows the guide, and removes the strangers that the app shows.

use gossipstore_core::{
    id::MemberId,
    membership::{LOG_BYTES_MAX, Role},
    testing::put,
};
use gossipstore_net::{ChangeOptions, MailboxState, MemberRole, RemoveOptions};

use super::{
    World,
    acts::{ACTS, Act, THIEFS_RELAY, Thief},
    client::Flow,
    oracle::Promise,
    thief::Help,
};
use crate::{
    device::address_of,
    network::{MINUTE, SECOND},
    report, seeds, sweep,
};

/// The bound of `docs/security.md` for the data of an account on a device.
const ACCOUNT_BYTES_MAX: u64 = 4 << 20;

/// The speed of the new phone: 800 kbit/s.
const BYTES_PER_MS: usize = 100;

/// The person's place in the store that the thief works on.
#[derive(Clone, Copy, Debug)]
enum Place {
    Account,
    Owner,
    Writer,
}

const PLACES: [Place; 3] = [Place::Account, Place::Owner, Place::Writer];

#[test]
fn no_single_act_stops_a_forced_lock_out_or_gets_round_it() {
    sweep(&(0..(ACTS.len() * PLACES.len()) as u64), |case| {
        let (name, act) = ACTS[case as usize / PLACES.len()];
        let place = PLACES[case as usize % PLACES.len()];
        let world = run(case, place, &[act]);
        let violations = &world.oracle.violations;
        let failure = || format!("{place:?}: the thief {name}: {violations:?}");
        violations.is_empty().then_some(()).ok_or_else(failure)
    });
}

#[test]
fn no_schedule_of_acts_stops_a_forced_lock_out_or_gets_round_it() {
    let seeds = seeds(6);
    sweep(&seeds, |seed| {
        let mut random = gossipstore_core::sim::Random::new(seed);
        let (names, acts): (Vec<_>, Vec<_>) = (0..4).map(|_| random.pick(&ACTS)).unzip();
        let place = random.pick(&PLACES);
        let violations = run(seed, place, &acts).oracle.violations;
        let failure = || format!("{place:?}: {names:?}: {violations:?}");
        violations.is_empty().then_some(()).ok_or_else(failure)
    });
    report(&format!(
        "accounts: seeds {seeds:?}: no violation by a thief that acts first"
    ));
}

#[test]
fn the_relay_of_a_thief_cannot_confirm_a_lock_out() {
    let (mut world, thief) = World::with_thief(0, Place::Owner).unwrap();
    world.mark(&thief, "relays", &address_of(THIEFS_RELAY)).unwrap();
    world.network.wait(5 * SECOND);
    world.sign_in(1).unwrap();
    world.lock_out_lists(&[1], true).unwrap();
    // The thief's relay gets the whole store, and the application's stops answering.
    world.open(1, thief.store).unwrap();
    world.network.wait(10 * SECOND);
    world.network.relays[THIEFS_RELAY + 1].is_up = false;
    world.network.update_connections();
    let failure = world.secure_stores(1, true).unwrap_err();
    assert!(failure.contains("MailboxUnreachable"), "{failure}");
}

#[test]
fn an_outdated_device_keeps_its_writes_to_itself_until_a_lock_out_ends_the_statement() {
    for seed in 0..4 {
        let (mut world, mut thief) = World::with_thief(seed, Place::Owner).unwrap();
        world.sign_in(1).unwrap();
        let own = world.open(1, thief.store).unwrap();
        world.require_newer_version(&mut thief).unwrap();
        world.rest();
        let store = world.handle(own);
        world.call(own, store.transact(vec![put("kept", "kept")])).unwrap();
        world.rest();
        let status = store.status();
        assert!(
            status.outdated && status.pending == 1 && status.peers.is_empty(),
            "{status:?}"
        );
        assert!(!world.has_key(thief.node, "kept"));

        world.lock_out(1, true).unwrap();
        world.rest();
        let status = world.handle(own).status();
        assert!(!status.outdated && status.pending == 0, "{status:?}");
        assert!(world.has_key(own, "kept"));
    }
}

#[test]
fn no_contents_of_the_account_stop_a_sign_in_or_a_lock_out() {
    let seeds = seeds(12);
    sweep(&seeds, |seed| {
        let violations = run(seed, Place::Owner, &[World::fill_account]).oracle.violations;
        violations
            .is_empty()
            .then_some(())
            .ok_or_else(|| format!("{violations:?}"))
    });
    report(&format!(
        "accounts: seeds {seeds:?}: no violation by arbitrary contents"
    ));
}

fn run(seed: u64, place: Place, acts: &[Act]) -> World {
    let (mut world, mut thief) = World::with_thief(seed, place).unwrap();
    for act in acts {
        // A role may not allow the act.
        let _ = act(&mut world, &mut thief);
        world.network.wait(5 * SECOND);
    }
    let is_short = world
        .relay_logs(thief.store)
        .iter()
        .all(|log| log.bytes() <= LOG_BYTES_MAX);
    world.check(is_short, Promise::ReportIsTrue, "a log is too long");
    if let Err(reason) = world.lock_out_and_check(&thief) {
        world.check(false, Promise::ReportIsTrue, &format!("a call fails: {reason}"));
    }
    world
}

impl World {
    /// Creates an account with one store, and lets a thief have its only device.
    fn with_thief(seed: u64, place: Place) -> Flow<(Self, Thief)> {
        let mut world = Self::new(seed, 2);
        world.retired_relays = THIEFS_RELAY + 1;
        world.network.has_links = world.random.chance(50);
        world.sign_in_first(0, true)?;
        let store = match place {
            Place::Account => 0,
            Place::Owner => world.create(0)?,
            Place::Writer => world.join(0, MemberRole::Writer)?,
        };
        world.write(Some(0), store)?;
        world.rest();
        world.steal(0)?;
        world.erase(0);
        let list = world.open_loot(0)?;
        let node = if store == 0 { list } else { world.open_loot(store)? };
        world.network.set_online(list, true);
        world.network.set_online(node, true);
        world.network.wait(3 * SECOND);
        let thief = Thief {
            store,
            node,
            list,
            identities: Vec::new(),
        };
        Ok((world, thief))
    }

    fn lock_out_and_check(&mut self, thief: &Thief) -> Flow {
        self.clients[1].bytes_per_ms = Some(BYTES_PER_MS);
        self.sign_in(1)?;
        let list = self.list(1)?;
        let (bytes, exceeded) = self
            .handle(list)
            .read(|replica| (replica.store().size(), replica.exceeded_bound()));
        let violation = format!("the account has {bytes} bytes, and exceeds {exceeded:?}");
        self.check(
            bytes <= ACCOUNT_BYTES_MAX && exceeded.is_none(),
            Promise::ReportIsTrue,
            &violation,
        );
        self.lock_out(1, true)?;
        self.clients[1].bytes_per_ms = None;
        self.network
            .devices
            .iter_mut()
            .for_each(|device| device.line.bytes_per_ms = None);
        self.rest();
        let own = self.open(1, thief.store)?;
        let admin = self.stores[thief.store].friend.unwrap_or(own);
        self.remove_strangers(thief, admin)?;
        self.network.adversary = None;
        self.come_back(thief, admin)?;

        self.call(admin, self.handle(admin).transact(vec![put("new", "secret")]))?;
        self.rest();
        // An upload waits up to 15 seconds for the receipt of a cutoff, which a thief can erase.
        self.wait(20 * SECOND);
        for node in self.clients[1].list.into_iter().chain([admin]) {
            let mailbox = self.handle(node).status().mailboxes.remove(0);
            let violation = format!("a mailbox of node {node} works no more: {mailbox:?}");
            self.check(mailbox.state == MailboxState::Saved, Promise::ReportIsTrue, &violation);
        }
        for &node in thief.identities.iter().chain([&thief.node]) {
            let _ = self.call(node, self.handle(node).transact(vec![put("stolen", "stolen")]));
        }
        self.rest();
        self.wait(MINUTE);
        let reads = thief
            .identities
            .iter()
            .chain([&thief.node])
            .any(|node| self.has_key(*node, "new"));
        self.check(!reads, Promise::ReportIsTrue, "the thief reads new data");
        self.check(
            !self.has_key(admin, "stolen"),
            Promise::ReportIsTrue,
            "the thief writes",
        );
        // Modified software does not stop when it learns of the lock-out.
        self.attack(thief.store, Help::Reading)?;
        self.wait(5 * SECOND);
        Ok(())
    }

    /// Removes the members that nobody knows. No app shows those of the account's own store. The
    /// person looks only at the present members, and the friend also at those who have left.
    fn remove_strangers(&mut self, thief: &Thief, admin: usize) -> Flow {
        let (log, store) = (self.log_of(admin), &self.stores[thief.store]);
        let strangers = log.members().iter().filter(|member| {
            let is_shown = store.slot.is_some() && (member.role.is_some() || !store.is_owned);
            is_shown && member.identity != store.me && member.identity != log.owner()
        });
        let ids = Vec::from_iter(strangers.map(|member| MemberId::of(&member.identity)));
        let members = self.handle(admin).members();
        if !ids.is_empty() {
            self.call(
                admin,
                async move { members.remove(ids, RemoveOptions::default()).await },
            )?;
        }
        self.rest();
        Ok(())
    }

    /// Each identity takes its leave back. If the person has left, the thief asks to join in that
    /// name, and an admin agrees.
    fn come_back(&mut self, thief: &Thief, admin: usize) -> Flow {
        for &node in &thief.identities {
            let keys = self.signer_of(node).keys.at(u64::MAX).ok_or("no seed")?;
            let rekey = keys.rekey(false, &[], self.log_of(node).store()).ok_or("no seed")?;
            self.offer(node, rekey.bytes());
        }
        if self.log_of(admin).role(&self.stores[thief.store].me) < Some(Role::Reader) {
            // The person's own device would add its rekey to the new join.
            self.erase(1);
            let invitation = self.invite(admin, MemberRole::Writer)?;
            self.rest();
            self.handle(thief.node)
                .members()
                .introduce(Some(&invitation), None)
                .unwrap();
            self.rest();
            let (members, id) = (self.handle(admin).members(), MemberId::of(&self.stores[thief.store].me));
            let _ = self.call(admin, async move {
                members.set_role(id, MemberRole::Writer, ChangeOptions::default()).await
            });
        }
        self.rest();
        Ok(())
    }
}
