//! A relay lacks objects, for a while or for good. Members must neither destroy the rest, nor take
//! the mailbox for complete.

use gossipstore_core::{
    id::MemberId,
    mailbox::PACKS_MAX,
    replica::{Replica, Write},
    testing::noise,
};
use gossipstore_net::{InviteOptions, MailboxState, MemberRole, Options, Status, mailbox::RefreshScope};
use gossipstore_relay::{LostObjects, SimulatedMailboxes};

use crate::{
    device::Device,
    network::{DAY, MINUTE, Network, Relay, SECOND},
};

/// With so many authors, a header has over 4 KiB, and is an object of its own.
pub const AUTHORS_OF_LONG_HEADER: usize = 260;

const ADA: usize = 0;
const BEN: usize = 1;

/// A pack with such a value is an object of its own, and too long to come with the list.
const LONG: usize = 100_000;

/// The kinds of objects, by their lengths.
const ALL: fn(usize) -> bool = |_| true;
const HEADERS: fn(usize) -> bool = |length| (4_096..LONG).contains(&length);
const BODIES: fn(usize) -> bool = |length| length >= LONG;

#[test]
fn a_member_that_is_behind_names_the_damage_and_gets_everything_after_the_restore() {
    for (is_lost, authors) in [(ALL, AUTHORS_OF_LONG_HEADER), (BODIES, 1)] {
        let mut network = with_ben_behind(authors);
        let lost = lose(&network, is_lost);
        network.open(BEN);
        put(&mut network, BEN, "ben", 9);
        network.wait(10 * MINUTE);
        assert!(refresh(&mut network, BEN).is_err_and(|error| error.contains("cannot be read")));
        assert_eq!(status(&network, BEN).mailboxes[0].state, MailboxState::Waiting);

        mailboxes(&network).return_objects(&lost);
        network.wait(2 * MINUTE);
        assert_eq!(status(&network, BEN).mailboxes[0].state, MailboxState::Saved);
        assert_eq!(network.app(BEN).store.read(Replica::len), 4);
        assert_eq!(newcomer(&network), (4, Ok(())));
    }
}

#[test]
fn a_writer_that_is_online_repairs_within_seconds_of_the_sweep() {
    for (is_lost, authors) in [(HEADERS, AUTHORS_OF_LONG_HEADER), (ALL, 1)] {
        let mut network = with_ben_behind(authors);
        network.open(ADA);
        network.wait(MINUTE + 5 * SECOND);
        lose(&network, is_lost);
        sweep(&network);
        network.wait(15 * SECOND);
        assert_eq!(newcomer(&network), (3, Ok(())));
    }
}

#[test]
fn a_writer_repairs_at_its_next_visit() {
    for (is_lost, authors) in [(ALL, AUTHORS_OF_LONG_HEADER), (BODIES, 1)] {
        let mut network = with_ben_behind(authors);
        lose(&network, is_lost);
        sweep(&network);
        network.open(BEN);
        network.wait(MINUTE);
        network.close(BEN);
        network.wait(40 * DAY);
        network.open(ADA);
        network.wait(15 * SECOND);
        assert_eq!(status(&network, ADA).mailboxes[0].state, MailboxState::Saved);
        assert_eq!(newcomer(&network), (3, Ok(())));
    }
}

#[test]
fn a_flipped_bit_that_only_a_reader_meets_is_repaired() {
    let mut network = with_ben_behind(1);
    network.open(ADA);
    let members = network.app(ADA).store.members();
    let ben = members.list().members.into_iter().find(|member| !member.is_owner);
    let ben = MemberId::parse(&ben.unwrap().id).unwrap();
    set_role(&mut network, ben, MemberRole::Reader);
    network.close(ADA);
    mailboxes(&network).damage_objects(BODIES);
    network.open(BEN);
    network.wait(MINUTE);
    assert!(refresh(&mut network, BEN).is_err());

    network.open(ADA);
    network.wait(MINUTE);
    assert_eq!(network.app(BEN).store.read(Replica::len), 3);
    assert_eq!(refresh(&mut network, BEN), Ok(()));
}

#[test]
fn a_writer_with_another_log_replaces_a_lost_one_unless_that_brings_an_admin_back() {
    for was_admin in [false, true] {
        let mut network = with_ben_behind(1);
        let cy = add_third_member(&mut network);
        set_role(
            &mut network,
            cy,
            if was_admin {
                MemberRole::Admin
            } else {
                MemberRole::Writer
            },
        );
        network.open(BEN);
        network.wait(MINUTE);
        network.close(BEN);
        set_role(&mut network, cy, MemberRole::Reader);
        // These make the log an object.
        for _ in 0..40 {
            let members = network.app(ADA).store.members();
            let options = InviteOptions {
                uses: Some(1),
                ..InviteOptions::default()
            };
            let invitation = async move { members.invite(options).await };
            network.call(ADA, invitation).unwrap().unwrap();
        }
        network.wait(MINUTE);
        network.close(ADA);
        lose(&network, ALL);
        // A restart empties the cache of logs.
        network.relays[0] = network.relays[0].clone();

        network.open(BEN);
        network.wait(MINUTE);
        let error = status(&network, BEN).mailboxes.remove(0).error;
        let is_refused = error.as_ref().is_some_and(|error| error.contains("is damaged"));
        assert_eq!(is_refused, was_admin, "{error:?}");
        sweep(&network);
        network.open(ADA);
        network.wait(MINUTE);
        assert_eq!(newcomer(&network), (3, Ok(())));
    }
}

#[test]
fn a_pack_that_nobody_repairs_blocks_no_later_upload() {
    let mut network = with_ben_behind(1);
    lose(&network, BODIES);
    network.open(BEN);
    for number in 0..PACKS_MAX + 10 {
        put(&mut network, BEN, &number.to_string(), 1_000);
        network.wait(3 * SECOND);
    }
    assert_eq!(status(&network, BEN).pending, 0);
    assert!(newcomer(&network).0 > PACKS_MAX + 10);
}

#[test]
fn a_lost_header_that_nobody_knows_gives_way_after_a_week_and_can_still_be_restored() {
    let mut network = with_ben_behind(AUTHORS_OF_LONG_HEADER);
    let lost = lose(&network, HEADERS);
    sweep(&network);
    for (days, is_readable) in [(6, false), (2, true)] {
        network.wait(days * DAY);
        sweep(&network);
        network.open(BEN);
        network.wait(MINUTE);
        assert_eq!(refresh(&mut network, BEN).is_ok(), is_readable);
        network.close(BEN);
    }
    assert_eq!(newcomer(&network), (1, Ok(())));
    mailboxes(&network).return_objects(&lost);
    assert_eq!(newcomer(&network), (3, Ok(())));
}

/// Makes each write in an opening of its own, offline. The app is open before and after.
pub fn write_as_new_authors(network: &mut Network, device: usize, relays: &[usize], count: usize) {
    network.set_online(device, false);
    for _ in 0..count {
        put(network, device, "age", 1);
        network.close(device);
        network.devices[device].open(relays);
    }
    network.set_online(device, true);
}

/// Returns a mailbox with three keys, of which Ben has only the first. Both apps are closed.
fn with_ben_behind(authors: usize) -> Network {
    let mut network = Network::new(0, 20_000 * DAY, vec![Relay::new(0)]);
    network.has_links = false;
    network.add_member(Options::new("store"));
    network.open(ADA);
    put(&mut network, ADA, "first", 9);
    network.add_member(Options::new("store"));
    network.open(BEN);
    network.wait(MINUTE);
    network.close(BEN);
    write_as_new_authors(&mut network, ADA, &[0], authors);
    network.wait(MINUTE);
    put(&mut network, ADA, "long", LONG);
    network.wait(5 * MINUTE);
    network.close(ADA);
    network
}

/// Opens Ada's app, and lets a third member visit once.
fn add_third_member(network: &mut Network) -> MemberId {
    network.open(ADA);
    let device = network.add_member(Options::new("store"));
    network.wait(MINUTE);
    network.open(device);
    network.wait(MINUTE);
    let id = network.app(device).store.me();
    network.close(device);
    id
}

fn set_role(network: &mut Network, member: MemberId, role: MemberRole) {
    let members = network.app(ADA).store.members();
    let change = async move { members.set_role(member, role, Default::default()).await };
    network.call(ADA, change).unwrap().unwrap();
    network.wait(MINUTE);
}

fn put(network: &mut Network, device: usize, key: &str, length: usize) {
    let write = Write::Put {
        key: key.into(),
        value: noise(key, length)[..].into(),
        context: None,
    };
    let written = network.app(device).store.transact(vec![write]);
    network.call(device, written).unwrap().unwrap();
}

fn mailboxes(network: &Network) -> &SimulatedMailboxes {
    &network.relays[0].mailboxes
}

fn lose(network: &Network, is_lost: fn(usize) -> bool) -> LostObjects {
    mailboxes(network).lose_objects(is_lost)
}

fn sweep(network: &Network) {
    mailboxes(network).sweep(network.now / SECOND);
}

fn status(network: &Network, device: usize) -> Status {
    network.app(device).store.status()
}

fn refresh(network: &mut Network, device: usize) -> Result<(), String> {
    let mailboxes = network.app(device).mailboxes.clone();
    let read = async move { mailboxes.refresh(RefreshScope::All).await };
    network.call(device, read).unwrap()
}

/// Returns how many keys a new device of Ada reads from a copy of the relay, and how that ends.
fn newcomer(network: &Network) -> (usize, Result<(), String>) {
    let mut visit = Network::new(1, network.now, network.relays.clone());
    let options = network.devices[ADA].options.clone();
    visit.devices.push(Device::new(options, [9; 32], network.now));
    visit.open(0);
    visit.wait(10 * SECOND);
    let read = refresh(&mut visit, 0);
    (visit.app(0).store.read(Replica::len), read)
}
