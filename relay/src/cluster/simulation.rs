//! A cluster in one process: the real nodes, connected in memory. The ignored tests have
//! 1,000 relays, and print the figures of `docs/relay.md` with `--nocapture`.

use std::collections::HashSet;

use libp2p::{
    Transport as _,
    core::{transport::MemoryTransport, upgrade::Version},
    identity::Keypair,
    kad::{RecordKey, store::RecordStore as _},
    multiaddr::Protocol,
    plaintext, yamux,
};
use prometheus_client::metrics::gauge::Gauge;
use tokio::task::JoinHandle;

use super::{node::Node, providers::REPLICATION_FACTOR, *};

/// The number of tasks above which the simulation pauses. Each end of a connection is a task.
const TASKS_MAX: usize = 5_000;

fn hash(purpose: &str, n: usize) -> [u8; 32] {
    blake3::derive_key(purpose, &n.to_le_bytes())
}

fn keypair(relay: usize) -> Keypair {
    Keypair::ed25519_from_bytes(hash("relay", relay)).unwrap()
}

struct SimulatedRelay {
    cluster: Cluster,
    task: JoinHandle<()>,
}

/// Waits until enough idle connections have closed. All relays share one processor here, so the
/// pings of too many connections would delay queries until they time out.
async fn throttle() {
    let runtime = tokio::runtime::Handle::current().metrics();
    let drained = async {
        while runtime.num_alive_tasks() > TASKS_MAX {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(120), drained)
        .await
        .expect("idle connections are closed");
}

fn memory(number: usize) -> Multiaddr {
    Protocol::Memory(number as u64 + 1).into()
}

/// Returns a node that listens. The port of its address is its number.
fn node(number: usize) -> Node {
    let keypair = keypair(number);
    let transport = MemoryTransport::default()
        .upgrade(Version::V1Lazy)
        .authenticate(plaintext::Config::new(&keypair))
        .multiplex(yamux::Config::default());
    let address = format!("/dns/relay/tcp/{number}/ws").parse().unwrap();
    let mut node = Node::new(transport.boxed(), keypair.public(), address);
    node.swarm.listen_on(memory(number)).unwrap();
    node
}

/// Starts a relay that knows at most one other relay.
async fn join(node: Node, known: Option<usize>) -> SimulatedRelay {
    throttle().await;
    let (cluster, commands) = Cluster::new(*node.swarm.local_peer_id());
    let peers = Gauge::default();
    let task = tokio::spawn(node.run(commands, peers.clone()));
    if let Some(known) = known {
        cluster.commands.send(Command::Dial(memory(known))).unwrap();
        while peers.get() == 0 {
            tokio::task::yield_now().await;
        }
        cluster
            .request(|reply| Command::Nearest(cluster.local.to_bytes(), reply))
            .await
            .unwrap();
    }
    SimulatedRelay { cluster, task }
}

/// Returns the relays that a member uses if its options name `first`. It asks each of them.
async fn visit(relays: &[SimulatedRelay], first: usize, store: usize) -> HashSet<usize> {
    throttle().await;
    let mut used = HashSet::from([first]);
    let mut unvisited = vec![first];
    while let Some(relay) = unvisited.pop() {
        for address in relays[relay]
            .cluster
            .locate(Locator(hash("store", store)), true, Source::LOCAL)
            .await
            .unwrap()
        {
            let Some(Protocol::Tcp(port)) = address.iter().nth(1) else {
                panic!("{address}")
            };
            unvisited.extend(used.insert(port.into()).then_some(usize::from(port)));
        }
    }
    used
}

/// Waits until a relay finds `count` providers of a store. They announce it in the background.
async fn until_announced(relay: &SimulatedRelay, store: usize, count: usize) {
    throttle().await;
    let providers = |reply| Command::Providers(Locator(hash("store", store)), reply);
    let announced = async {
        while HashSet::<PeerId>::from_iter(relay.cluster.request(providers).await.unwrap()).len() < count {
            tokio::task::yield_now().await;
        }
    };
    let result = tokio::time::timeout(Duration::from_secs(60), announced).await;
    assert!(result.is_ok(), "store {store} was not announced");
}

#[tokio::test]
async fn a_relay_that_does_not_answer_prevents_no_announcement() {
    let [holder, silent, provider] = [2_000, 2_001, 2_002];
    // Nobody polls this node, so a request to it stays pending.
    let silent_node = node(silent);
    let mut provider_node = node(provider);
    let kad = &mut provider_node.swarm.behaviour_mut().kad;
    kad.add_address(silent_node.swarm.local_peer_id(), memory(silent));
    let mut holder_node = node(holder);
    kad.add_address(holder_node.swarm.local_peer_id(), memory(holder));
    let locator = Locator(hash("store", 0));
    join(provider_node, None).await.cluster.announce(locator);
    let received = async {
        let key = RecordKey::new(&locator.0);
        while holder_node
            .swarm
            .behaviour_mut()
            .kad
            .store_mut()
            .providers(&key)
            .is_empty()
        {
            holder_node.swarm.next().await;
        }
    };
    let result = tokio::time::timeout(Duration::from_secs(60), received).await;
    assert!(result.is_ok(), "the record did not arrive");
}

#[tokio::test]
async fn members_find_their_store_after_relays_have_joined_and_died() {
    join_and_die(40, 40).await;
}

#[tokio::test]
#[ignore = "runs in the soak"]
async fn members_find_their_store_among_1_000_relays() {
    join_and_die(1_000, 300).await;
}

/// Starts 90% of the relays and places the stores. Then the other relays join, and every tenth
/// relay is stopped. A member that asks a running relay must still find all surviving copies.
async fn join_and_die(count: usize, stores: usize) {
    let initial = count * 9 / 10;
    let mut relays = Vec::new();
    for number in 0..initial {
        relays.push(join(node(number), (number > 0).then_some(number / 2)).await);
    }
    println!("{initial} relays have joined");
    let mut copies = Vec::new();
    for store in 0..stores {
        let used = visit(&relays, store * 7 % initial, store).await;
        assert!(used.len() >= COPIES, "store {store}");
        copies.push(used);
    }
    for (store, copies) in copies.iter().enumerate() {
        let other = (0..initial).find(|relay| !copies.contains(relay)).unwrap();
        until_announced(&relays[other], store, copies.len()).await;
    }
    for number in initial..count {
        relays.push(join(node(number), Some(number / 2)).await);
    }
    let is_dead = |relay: &usize| relay.is_multiple_of(10);
    for relay in (0..count).filter(is_dead) {
        relays[relay].task.abort();
        (&mut relays[relay].task).await.unwrap_err();
    }
    let mut lost = 0;
    for (store, copies) in copies.iter().enumerate() {
        // The number of the first relay ends in 3, so that relay is running.
        let used = visit(&relays, store * 10 % count + 3, store).await;
        assert!(used.len() >= COPIES && !used.iter().any(is_dead), "store {store}");
        assert!(
            copies.iter().all(|copy| is_dead(copy) || used.contains(copy)),
            "store {store} is at {copies:?}, but a member uses {used:?}"
        );
        lost += usize::from(copies.iter().all(is_dead));
    }
    let copies = copies.iter().map(HashSet::len).sum::<usize>();
    println!("{count} relays, {stores} stores, {copies} copies; {lost} stores had copies only at dead relays");
}

#[test]
fn stores_and_records_are_spread_over_all_relays() {
    spread(100, 10_000);
}

#[test]
#[ignore = "runs in the soak"]
fn a_million_stores_are_spread_over_1_000_relays() {
    spread(1_000, 1_000_000);
}

/// Checks that no relay gets more than five times the average load. It sends no messages, and uses
/// Kademlia's distance: the provider records of a store go to the nearest relays. Its two mailboxes
/// are at the member's first relay and at the nearest other one.
fn spread(count: usize, stores: usize) {
    let keys: Vec<_> = (0..count)
        .map(|relay| KBucketKey::from(keypair(relay).public().to_peer_id()))
        .collect();
    let mut mailboxes = vec![0; count];
    let mut records = vec![0; count];
    for store in 0..stores {
        let key = KBucketKey::new(hash("store", store).to_vec());
        let mut distances: Vec<_> = keys.iter().map(|relay| key.distance(relay)).zip(0..).collect();
        let (nearest, ..) = distances.select_nth_unstable(REPLICATION_FACTOR.get());
        nearest.iter().for_each(|(_, relay)| records[*relay] += 1);
        let first = store % count;
        mailboxes[first] += 1;
        mailboxes[nearest.iter().filter(|(_, relay)| *relay != first).min().unwrap().1] += 1;
    }
    for (label, counts) in [("mailboxes", mailboxes), ("records", records)] {
        let mean = counts.iter().sum::<usize>() / count;
        let max = counts.into_iter().max().unwrap();
        println!("{count} relays, {stores} stores: {mean} {label} on average, {max} at most");
        assert!(max <= 5 * mean);
    }
}
