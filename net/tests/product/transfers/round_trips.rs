//! Counts the round trips and the requests in which a new device gets 20 MB.

use gossipstore_core::{causality::Value, disk::Sizes, replica::Write, sim::Random, testing::noise};
use gossipstore_net::Options;

use crate::{
    device::Line,
    network::{DAY, MINUTE, Network, Relay, SECOND},
    report,
};

const STORE_BYTES: usize = 20_000_000;
const ROUND_TRIP_MS: u64 = 100;

/// The length of the values, and the number of transactions. `setMany` makes 500.
const SHAPES: [(usize, usize); 3] = [(10_000, 500), (10_000, 1), (1_000, 20)];

const OWNER: usize = 0;
const PHONE: usize = 1;

#[test]
fn twenty_megabytes_from_a_member_take_at_most_15_round_trips() {
    let line = Line {
        blocks_requests: true,
        ..Line::default()
    };
    let round_trips = SHAPES.map(|shape| transfer(shape, line).0.div_ceil(ROUND_TRIP_MS));
    report(&format!("transfers: round trips from a member: {round_trips:?}"));
    assert!(round_trips.iter().all(|count| *count <= 15), "{round_trips:?}");
}

#[test]
fn twenty_megabytes_from_a_mailbox_take_at_most_30_requests_and_fill_the_line() {
    const BYTES_PER_MS: usize = 6_000;
    let line = Line {
        blocks_sockets: true,
        bytes_per_ms: Some(BYTES_PER_MS),
        ..Line::default()
    };
    let costs = SHAPES.map(|shape| transfer(shape, line));
    report(&format!(
        "transfers: milliseconds and requests from a mailbox: {costs:?}"
    ));
    let ms_max = (STORE_BYTES / BYTES_PER_MS) as u64 + 10 * ROUND_TRIP_MS;
    assert!(
        costs.iter().all(|(ms, requests)| *ms <= ms_max && *requests <= 30),
        "{costs:?}"
    );
}

/// Returns the milliseconds and the requests until the phone has all values. Keys are scattered.
fn transfer((value_bytes, transactions): (usize, usize), line: Line) -> (u64, usize) {
    let mut random = Random::new(1);
    let mut network = Network::new(0, 20_000 * DAY, vec![Relay::new(0)]);
    network.delay = Some(ROUND_TRIP_MS / 2);
    for device in [OWNER, PHONE] {
        network.add_member(Options::new("store"));
        network.devices[device].disk.check_journal(Sizes::default());
        network.open(device);
        network.wait(5 * SECOND);
    }
    network.set_online(PHONE, false);
    let keys = STORE_BYTES / value_bytes;
    for first in (0..keys).step_by(keys / transactions) {
        let put = |number: usize| Write::Put {
            key: format!("{:x}/{number}", random.below(1 << 30)).into(),
            value: Value::from(noise(random.bytes(), value_bytes)),
            context: None,
        };
        let writes = (first..first + keys / transactions).map(put).collect();
        let written = network.app(OWNER).store.transact(writes);
        network.call(OWNER, written).unwrap().unwrap();
    }
    network.wait(3 * MINUTE);

    network.devices[PHONE].line = line;
    network.set_online(PHONE, true);
    // Without a socket, the phone notices the network only at its next attempt.
    while network.devices[PHONE].line.blocks_sockets && network.devices[PHONE].line.requests == 0 {
        assert!(network.step(network.now + MINUTE), "the transfer does not begin");
    }
    let started_at = network.now;
    let phone = network.app(PHONE).store.clone();
    while phone.read(|replica| replica.len() < keys || replica.store().missing_count() > 0) {
        assert!(network.step(started_at + MINUTE), "the transfer does not end");
    }
    (network.now - started_at, network.devices[PHONE].line.requests)
}
