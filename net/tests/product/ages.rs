//! Stores that have had many authors: each opening that writes is one.
//!
//! `cargo test --release --workspace --test product ten_years -- --ignored` prints their costs.

use std::time::{Duration, Instant};

use gossipstore_core::{
    causality::{Dots, Event, Kind, Op, Tip, Tips, Txn, TxnHasher},
    id::{AuthorId, Dot},
    limits::AUTHORS_MAX,
    mailbox::Action,
    pack::Export,
    replica::{Input, Replica, Write},
    testing::{Driver, noise, put},
    time::{Hlc, Timestamp},
    wire::Gossip,
};
use gossipstore_net::{Options, SyncState};

use crate::{
    device::{Line, Request},
    network::{DAY, MINUTE, Network, Relay},
    report,
};

const KEYS: usize = 100;
const OWNER: usize = 0;

/// The longest request that the manual's proxies pass.
const REQUEST_BYTES_MAX: usize = 3 << 20;

#[test]
fn a_mailbox_that_has_grown_beyond_a_header_of_one_part_takes_a_snapshot_and_moves() {
    let mut network = aged(&[40_000, 64_000]);
    assert_snapshot(&mut network);
    assert_moves(&mut network, 64_001);
}

#[test]
#[ignore = "runs in the gate"]
fn a_store_of_ten_years_syncs_takes_a_snapshot_moves_and_brings_a_new_device_up() {
    for authors in [100, 10_000, 100_000, 900_000] {
        let mut network = aged(&[authors]);
        assert_snapshot(&mut network);
        report_costs(&mut network, authors);
        let is_near_limit = network.app(OWNER).store.status().near_limit.is_some();
        assert_eq!(is_near_limit, authors > AUTHORS_MAX / 2);
        assert_moves(&mut network, authors + 2);
    }
}

/// Returns a network whose owner has got these numbers of authors, and has saved after each.
fn aged(steps: &[usize]) -> Network {
    let mut network = Network::new(0, 20_000 * DAY, vec![Relay::new(0), Relay::new(1)]);
    network.adversary = Some(Box::new(|request: &Request, _: &[Relay], _| {
        assert!(request.body.as_ref().map_or(0, Vec::len) < REQUEST_BYTES_MAX);
        None
    }));
    network.add_member(Options::new("store"));
    network.open(OWNER);
    for &authors in steps {
        let (store, backup) = (network.app(OWNER).store.clone(), backup_with(authors));
        let imported = network.call(OWNER, async move { store.import(backup).await });
        assert_eq!(imported, Some(Ok(())));
        until_saved(&mut network, OWNER);
    }
    network
}

/// Returns the backup of a store in which each author has overwritten one key.
fn backup_with(authors: usize) -> Vec<u8> {
    let author = |number: usize| AuthorId(noise(number.to_le_bytes(), 16).try_into().unwrap());
    let mut driver = Driver::new(1);
    let mut deps = Tips::default();
    for number in 0..authors {
        let hlc = Hlc::at(Timestamp(1_400_000_000_000 + number as u64));
        let replaced = number.checked_sub(KEYS).map(|earlier| Dot::new(author(earlier), 1));
        let event = Event {
            op: Op::Put {
                key: (number % KEYS).to_string().into(),
                value: number.to_le_bytes()[..].into(),
                kind: Kind::Value,
                expires: None,
                hlc,
            },
            removes: Dots::from_iter(replaced),
        };
        let txn = Txn {
            author: author(number),
            first: 1,
            hlc,
            deps,
            events: [event].into_iter().collect(),
        };
        let message = Gossip::decode(&Gossip::encode(&txn, driver.config.gossip_bytes_max)).unwrap();
        driver.feed(Input::Gossiped { peer: None, message });
        // Gossip brings only so many new authors in a period.
        driver.now = driver.now + Duration::from_mins(5);
        driver.batches.clear();
        driver.events.clear();
        let (dot, hash) = (txn.last(), TxnHasher::of(&txn));
        deps = [Tip { dot, hash }].into();
    }
    assert_eq!(driver.replica.vector().len(), authors);
    Export::new(driver.replica.id(), driver.replica.store(), &mut |_| None).finish()
}

/// Overwrites a long value until the mailbox has dropped its earlier versions.
fn assert_snapshot(network: &mut Network) {
    let snapshots = std::rc::Rc::new(std::cell::Cell::new(0));
    let counted = std::rc::Rc::clone(&snapshots);
    let earlier = network
        .adversary
        .replace(Box::new(move |request: &Request, _: &[Relay], _| {
            if let Some(Action::Put(part)) = request.action()
                && let Some(listing) = part.listing.filter(|listing| listing.key_pack.is_some())
            {
                counted.set(counted.get() + usize::from(listing.parent.is_none()));
            }
            None
        }));
    for round in 0..40_u8 {
        let write = Write::Put {
            key: "long".into(),
            value: noise([round], 1_000_000).into(),
            context: None,
        };
        write_and_save(network, write);
        network.wait(3 * MINUTE);
        if snapshots.get() > 0 {
            break;
        }
    }
    assert_eq!(snapshots.get(), 1);
    network.adversary = earlier;
    // A store at rest uploads nothing more.
    network.wait(10 * MINUTE);
    let (_, line) = cost(network, |network| network.wait(10 * MINUTE));
    assert!(line.uploaded < 10_000, "{line:?}");
}

fn assert_moves(network: &mut Network, authors: usize) {
    network.close(OWNER);
    network.devices[OWNER].open(&[1]);
    network.update_connections();
    until_saved(network, OWNER);
    let newcomer = network.add_member(Options::new("store"));
    until_saved(network, OWNER);
    network.close(OWNER);
    // At 64,000 authors, the list then takes over three minutes.
    network.devices[newcomer].line.bytes_per_ms = Some(authors.div_ceil(12_000).max(5));
    network.devices[newcomer].open(&[1]);
    network.update_connections();
    until_saved(network, newcomer);
    let store = &network.app(newcomer).store;
    assert!(store.read(|replica| replica.vector().len()) >= authors);
    assert!(store.read(Replica::len) > KEYS);
}

fn report_costs(network: &mut Network, authors: usize) {
    network.close(OWNER);
    let visit = cost(network, |network| {
        network.open(OWNER);
        until_saved(network, OWNER);
    });
    write_and_save(network, put("short", "first"));
    let edit = cost(network, |network| {
        let written = network.app(OWNER).store.transact(vec![put("short", "second")]);
        network.call(OWNER, written).unwrap().unwrap();
    });
    let upload = cost(network, |network| until_saved(network, OWNER));
    for (step, (time, line)) in [("visit", visit), ("edit", edit), ("upload", upload)] {
        let bytes = line.uploaded + line.downloaded;
        report(&format!("{authors} authors, {step}: {time:.2?}, {bytes} bytes"));
        assert!(bytes < 3_000);
    }
}

fn cost(network: &mut Network, step: impl FnOnce(&mut Network)) -> (Duration, Line) {
    network.devices[OWNER].line = Line::default();
    let start = Instant::now();
    step(network);
    (start.elapsed(), network.devices[OWNER].line)
}

fn write_and_save(network: &mut Network, write: Write) {
    let written = network.app(OWNER).store.transact(vec![write]);
    network.call(OWNER, written).unwrap().unwrap();
    until_saved(network, OWNER);
}

fn until_saved(network: &mut Network, device: usize) {
    let end = network.now + 60 * MINUTE;
    network.run_tasks();
    loop {
        let status = network.app(device).store.status();
        let is_read = status
            .mailboxes
            .iter()
            .all(|mailbox| mailbox.state == gossipstore_net::MailboxState::Saved);
        if status.sync == SyncState::Saved && is_read && !status.mailboxes.is_empty() {
            return;
        }
        assert!(network.step(end), "{status:#?}");
    }
}
