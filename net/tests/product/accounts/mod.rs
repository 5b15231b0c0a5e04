//! The simulation of an account: one person with three devices and several stores, a friend, and a
//! thief. `flows` makes the calls of an application, and a device may crash anywhere in them.
//!
//! `GOSSIPSTORE_SEED=42 cargo test --test product accounts::every -- --nocapture` prints the steps
//! of one schedule.

mod acts;
mod client;
mod floods;
mod flows;
mod junk;
mod oracle;
mod report;
mod schedule;
mod stores;
mod stories;
mod thief;

use std::panic::{AssertUnwindSafe, catch_unwind};

use gossipstore_core::{membership::Log, sim::Random};
use gossipstore_net::Root;

use self::{
    client::{Client, Crash},
    oracle::{Oracle, Promise},
    stores::Store,
    stories::{STORIES, Story},
    thief::Loot,
};
use crate::{
    network::{Network, Relay, SECOND},
    report, seeds, sweep,
};

/// The person's devices. One more, which is new, checks the recovery at the end.
const CLIENTS: usize = 3;

/// 2025-06-15, in milliseconds since 1970.
const START: u64 = 1_750_000_000_000;

struct World {
    network: Network,
    random: Random,
    root: Root,
    clients: Vec<Client>,
    stores: Vec<Store>,
    /// The friend's nodes.
    friends: Vec<usize>,
    loot: Vec<Loot>,
    backup: Option<Relay>,
    /// How many of the first relays the application no longer names.
    retired_relays: usize,
    crash: Option<Crash>,
    oracle: Oracle,
    log: Vec<String>,
}

#[test]
fn every_schedule_keeps_the_promises() {
    let seeds = seeds(8);
    let counts = sweep(&seeds, |seed| {
        let world = run(World::run_schedule, seed, 1 + seed as usize % 2);
        if seeds.end - seeds.start == 1 {
            println!("{}", world.log.join("\n"));
        }
        match world.oracle.violations.is_empty() {
            true => Ok([
                world.oracle.lock_outs.len(),
                world.oracle.late_attacks.len(),
                world.promised_writes(),
                world.oracle.writes.len(),
            ]),
            false => Err(format!("{:?}", world.oracle.violations)),
        }
    });
    let [lock_outs, attacks, promised, writes] =
        [0, 1, 2, 3].map(|at| counts.iter().map(|count| count[at]).sum::<usize>());
    report(&format!(
        "accounts: seeds {seeds:?}: no violation; {lock_outs} lock-outs, {attacks} attacks after one, \
         {promised} of {writes} writes promised"
    ));
}

#[test]
fn the_stories_keep_the_promises() {
    for (at, (story, relays)) in STORIES.into_iter().enumerate() {
        seeds(1).for_each(|seed| assert_kept(&run(story, seed, relays), &format!("{at}, seed {seed}")));
    }
}

#[test]
fn repeated_lock_outs_do_not_grow_the_log() {
    assert_kept(
        &run(stories::the_owner_locks_out_again_and_again, 0, 1),
        "of the repetition",
    );
}

#[test]
fn a_lock_out_reaches_a_store_that_a_later_clock_has_rekeyed_before_its_adoption() {
    let stories: [Story; 4] = [
        |world| stories::a_lock_out_follows_an_adoption(world, [0, 0]),
        |world| stories::a_lock_out_follows_an_adoption(world, [0, -5]),
        |world| stories::a_lock_out_follows_an_adoption(world, [60, -5]),
        |world| stories::a_lock_out_follows_an_adoption(world, [60, 0]),
    ];
    for (at, story) in stories.into_iter().enumerate() {
        (0..3).for_each(|seed| assert_kept(&run(story, seed, 1), &format!("{at}, seed {seed}")));
    }
}

#[test]
fn an_account_moves_to_another_relay_with_a_device_that_sleeps() {
    (0..3).for_each(|seed| assert_kept(&run(stories::the_account_moves, seed, 1), &format!("seed {seed}")));
}

#[test]
fn two_devices_complete_one_lock_out_at_once() {
    for seed in 0..12 {
        assert_kept(
            &run(stories::two_devices_resume_at_once, seed, 1),
            &format!("seed {seed}"),
        );
    }
}

#[test]
fn only_an_encrypted_disk_hides_the_data() {
    for is_encrypted in [false, true] {
        let mut world = World::new(0, 1);
        world.clients[0].storage_key = is_encrypted.then(|| world.root.storage_key(b"salt"));
        world.sign_in_first(0, true).unwrap();
        world.write(Some(0), 0).unwrap();
        assert_eq!(world.disks_show(0, &[b"canary".into()]), !is_encrypted);
    }
}

impl World {
    fn new(seed: u64, relays: usize) -> Self {
        let mut random = Random::new(seed);
        let phrase = random.bytes()[..16].to_vec();
        let root = Root::new(&phrase);
        let new_client = |salt: usize| Client {
            storage_key: random.chance(30).then(|| root.storage_key(&[salt as u8])),
            ..Client::default()
        };
        let own = root.sign_in(&Log::default());
        Self {
            clients: (0..=CLIENTS).map(new_client).collect(),
            network: Network::new(seed, START, (0..relays).map(Relay::new).collect()),
            random,
            root,
            stores: vec![Store::new(own)],
            friends: Vec::new(),
            loot: Vec::new(),
            backup: None,
            retired_relays: 0,
            crash: None,
            oracle: Oracle {
                secrets: vec![phrase],
                ..Oracle::default()
            },
            log: Vec::new(),
        }
    }
}

/// Creates the account on the first device, and goes on with a story.
fn run(story: Story, seed: u64, relays: usize) -> World {
    let mut world = World::new(seed, relays);
    let outcome = catch_unwind(AssertUnwindSafe(|| {
        world.sign_in_first(0, true)?;
        world.wait(2 * SECOND);
        story(&mut world)
    }));
    match outcome {
        Ok(Ok(())) => {}
        Ok(Err(reason)) => world.check(false, Promise::Agreement, &format!("a call fails: {reason}")),
        Err(_) => panic!("GOSSIPSTORE_SEED={seed} panics after:\n{}", world.log.join("\n")),
    }
    world
}

fn assert_kept(world: &World, story: &str) {
    let violations = &world.oracle.violations;
    assert!(violations.is_empty(), "story {story}: {violations:?}");
}
