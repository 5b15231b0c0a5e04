//! Stores that share the connections of a device.

use std::{collections::BTreeSet, sync::atomic::Ordering};

use gossipstore_net::{Endpoints, RelayState, Status};

use super::support::{Member, Proxy, RunningRelay};

fn open_many(device: &Endpoints, count: usize, relay: &str) -> Vec<Member> {
    (0..count)
        .map(|n| Member::open_on(device, &format!("store {n}"), relay))
        .collect()
}

/// Returns the peer ids of all members that these stores are linked with.
fn peer_ids<'a>(stores: impl IntoIterator<Item = &'a Member>) -> BTreeSet<String> {
    let peers = stores.into_iter().flat_map(|store| store.handle.status().peers);
    peers.map(|peer| peer.id).collect()
}

async fn exchange(from: &Member, to: &Member, key: &str) {
    from.put(key, "value").await;
    to.until(key, |member| member.get(key).is_some()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fifty_stores_use_one_connection_and_keep_their_data_apart() {
    let relay = RunningRelay::start().await;
    let proxy = Proxy::start(&relay).await;
    let ann = open_many(&Endpoints::default(), 50, &proxy.address);
    let ben = open_many(&Endpoints::default(), 50, &relay.address);
    for (n, (ann, ben)) in ann.iter().zip(&ben).enumerate() {
        exchange(ann, ben, &format!("from ann {n}")).await;
        exchange(ben, ann, &format!("from ben {n}")).await;
    }
    assert!(ann.iter().chain(&ben).all(|store| store.len() == 2));
    assert_eq!((peer_ids(&ann).len(), peer_ids(&ben).len()), (1, 1));
    assert_eq!(proxy.connections.load(Ordering::Relaxed), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn closing_killing_and_disconnecting_a_store_disturbs_no_other() {
    let relay = RunningRelay::start().await;
    let (proxy, device) = (Proxy::start(&relay).await, Endpoints::default());
    let mut ann = open_many(&device, 4, &proxy.address);
    let ben = open_many(&Endpoints::default(), 4, &relay.address);
    for store in ann.iter().chain(&ben) {
        store.until_in_sync_with(1).await;
    }
    // The stores that have started the endpoint go first.
    let kept = ann.remove(3);
    // A link that begins anew counts its bytes from 0.
    let received = || ben[3].handle.status().peers[0].bytes_in;
    kept.put("first", &"x".repeat(20_000)).await;
    ben[3].until("the first value", |member| member.len() == 1).await;
    let before = received();
    ann.remove(0).close().await;
    ann.remove(0).kill().await;
    ann[0].handle.set_disconnected(true);
    for store in &ben[..3] {
        store.until_in_sync_with(0).await;
    }
    exchange(&kept, &ben[3], "meanwhile").await;

    ann[0].handle.set_disconnected(false);
    exchange(&ann[0], &ben[2], "reconnected").await;
    exchange(
        &Member::open_on(&device, "store 0", &proxy.address),
        &ben[0],
        "reopened",
    )
    .await;
    assert!(received() > before);
    assert_eq!(proxy.connections.load(Ordering::Relaxed), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_small_write_passes_a_large_transfer_of_another_store() {
    const LARGE_BYTES: u64 = 12_000_000;
    let relay = RunningRelay::start().await;
    let devices = [Endpoints::default(), Endpoints::default()];
    let small = devices
        .each_ref()
        .map(|device| Member::open_on(device, "small", &relay.address));
    let source = Member::open_on(&devices[0], "large", &relay.address);
    for n in 0..LARGE_BYTES / 100_000 {
        // Random, so that it cannot be compressed.
        let mut bytes = [0; 50_000];
        blake3::Hasher::new()
            .update(&n.to_le_bytes())
            .finalize_xof()
            .fill(&mut bytes);
        let value = bytes
            .iter()
            .flat_map(|byte| [b'a' + byte / 16, b'a' + byte % 16])
            .map(char::from);
        source.put(&format!("key {n}"), &value.collect::<String>()).await;
    }
    small[0].until_in_sync_with(1).await;

    let sink = Member::open_on(&devices[1], "large", &relay.address);
    let received = || sink.handle.status().peers.first().map_or(0, |peer| peer.bytes_in);
    sink.until("the start of the transfer", |_| received() > 100_000).await;
    // Too long for gossip, so that it shares the stream with the transfer.
    small[0].put("long", &"x".repeat(100_000)).await;
    exchange(&small[0], &small[1], "short").await;
    assert!(received() < LARGE_BYTES / 3, "{} bytes came first", received());
    sink.until("the whole transfer", |sink| sink.len() == source.len())
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_replicas_of_a_store_on_one_device_and_unshared_stores_have_their_own_peer_ids() {
    let relay = RunningRelay::start().await;
    let device = Endpoints::default();
    let twins = [(); 2].map(|()| Member::open_on(&device, "twins", &relay.address));
    exchange(&twins[0], &twins[1], "key").await;

    let _alone = ["one", "two"].map(|store| Member::open(store, &[&relay]));
    let observers = ["one", "two"].map(|store| Member::open_on(&device, store, &relay.address));
    for observer in &observers {
        observer.until_in_sync_with(1).await;
    }
    assert_eq!(peer_ids(&observers).len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_uses_only_its_own_relays() {
    let relays = [RunningRelay::start().await, RunningRelay::start().await];
    let device = Endpoints::default();
    let stores =
        [("first", 0), ("second", 1)].map(|(store, relay)| Member::open_on(&device, store, &relays[relay].address));
    // A member of the second store that waits at the first relay, and one at the right place.
    let misplaced = Member::open("second", &[&relays[0]]);
    misplaced.until_reserved().await;
    for (store, (name, relay)) in stores.iter().zip([("first", 0), ("second", 1)]) {
        exchange(&Member::open(name, &[&relays[relay]]), store, "key").await;
        assert_eq!(store.handle.status().relays.len(), 1);
    }
    assert_eq!((misplaced.handle.status().peers.len(), misplaced.len()), (0, 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_stores_link_again_after_a_restart_of_the_relay() {
    let relay = RunningRelay::start().await;
    let [ann, ben] = [(); 2].map(|()| open_many(&Endpoints::default(), 20, &relay.address));
    for store in &ann {
        store.until_in_sync_with(1).await;
    }
    let _relay = relay.stop().await.start().await;
    for (ann, ben) in ann.iter().zip(&ben) {
        exchange(ann, ben, "after").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_proxy_in_the_link_of_a_stranger_carries_no_other_store() {
    let relay = RunningRelay::start().await;
    let proxy = Proxy::start(&relay).await;
    let device = Endpoints::default();
    let mut others = Vec::new();
    let mut stores = Vec::new();
    for (name, address) in [("of a stranger", &proxy.address), ("own", &relay.address)] {
        stores.push(Member::open_on(&device, name, address));
        others.push(Member::open(name, &[&relay]));
        others.last().unwrap().until_in_sync_with(1).await;
    }
    assert_eq!(peer_ids(&others).len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_257th_store_gets_another_connection() {
    let relay = RunningRelay::start().await;
    let (proxy, device) = (Proxy::start(&relay).await, Endpoints::default());
    let mut stores = Vec::new();
    for n in 1..=257 {
        let store = Member::open_on(&device, &format!("store {n}"), &proxy.address);
        let is_connected = |status: &Status| status.relays.iter().any(|relay| relay.state == RelayState::Connected);
        store.until_status("the relay", is_connected).await;
        stores.push(store);
        assert_eq!(proxy.connections.load(Ordering::Relaxed), if n <= 256 { 1 } else { 2 });
    }
}
