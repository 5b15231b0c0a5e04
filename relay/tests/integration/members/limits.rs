//! Tests of the relay's limits, from the point of view of a member that exceeds them.

use std::time::Duration;

use gossipstore_relay::{Limits, Options};
use libp2p::{Multiaddr, PeerId, rendezvous::ErrorCode};

use super::client::{Client, DEFAULT_TTL_SECONDS, TIMEOUT, options, proxied_as, start, start_with, until_found};

#[tokio::test]
async fn rejects_registrations_beyond_the_longest_lifetime() {
    let relay = start(Limits::default()).await;
    let mut client = Client::new(&relay);
    client.connect().await;
    let longest = client.register("store", None).await.unwrap();
    assert_eq!(
        client.register("store", Some(longest + 1)).await,
        Err(ErrorCode::InvalidTtl)
    );
    client.register_default("store").await;
}

#[tokio::test]
async fn a_flood_of_registrations_is_refused_and_leaves_one() {
    let relay = start(Limits::default()).await;
    let [mut flooder, mut other] = [(); 2].map(|()| Client::new(&relay));
    flooder.connect().await;
    let mut registered = 0;
    let refusal = loop {
        match flooder.register("store", Some(DEFAULT_TTL_SECONDS)).await {
            Ok(_) => registered += 1,
            Err(error) => break error,
        }
        assert!(registered < 10_000, "the rate limit was not reached");
    };
    assert_eq!(refusal, ErrorCode::Unavailable);
    assert!(registered >= 1_024, "fewer registrations than a member needs");
    assert_eq!(
        flooder.discover(Some("store"), None, None).await,
        Err(ErrorCode::Unavailable)
    );

    other.connect().await;
    other.register_default("store").await;
    assert_eq!(
        other.find("store").await,
        [flooder.peer()],
        "the last registration must remain"
    );
}

#[tokio::test]
async fn a_full_registry_accepts_only_replacements() {
    let relay = start(Limits {
        reservations: 1,
        ..Limits::default()
    })
    .await;
    let [mut member, mut another] = [(); 2].map(|()| Client::new(&relay));
    member.connect().await;
    another.connect().await;
    let mut registered = Vec::new();
    let refusal = loop {
        let namespace = registered.len().to_string();
        match member.register(&namespace, Some(DEFAULT_TTL_SECONDS)).await {
            Ok(_) => registered.push(namespace),
            Err(error) => break error,
        }
        assert!(registered.len() <= 64, "the limit of the relay was not reached");
    };
    assert_eq!(refusal, ErrorCode::Unavailable);
    for namespace in &registered {
        member.register_default(namespace).await;
    }
    let refused = another.register("store", Some(DEFAULT_TTL_SECONDS)).await;
    assert_eq!(
        refused,
        Err(ErrorCode::Unavailable),
        "the limit must apply to all members"
    );
    assert_eq!(another.find(&registered[0]).await, [member.peer()]);

    drop(member);
    until_found(&relay, &registered[0], &[]).await;
    another.register_default("store").await;
}

#[tokio::test]
async fn a_full_relay_renews_reservations_and_reuses_freed_ones() {
    let relay = start(Limits {
        reservations: 1,
        ..Limits::default()
    })
    .await;
    let mut member = Client::new(&relay);
    assert_eq!(member.reserve().await, Some(false));
    assert!(member.reserve().await.is_some(), "a renewal");

    let mut another = Client::new(&relay);
    assert_eq!(another.reserve().await, None, "full");
    drop(member);
    // The relay needs some time to notice that the first member has disconnected.
    tokio::time::timeout(TIMEOUT, async { while another.reserve().await.is_none() {} })
        .await
        .expect("the reservation did not become free");
}

/// Starts a relay on which any two clients may have a circuit.
async fn start_open(limits: Limits) -> (Multiaddr, PeerId) {
    start_with(Options {
        limits,
        carries_any: true,
        ..options()
    })
    .await
}

/// Returns how many of `count` circuits one client opens, each to a member of its own.
async fn circuits_opened(dialer: &mut Client, relay: &(Multiaddr, PeerId), count: usize) -> usize {
    let (mut members, mut opened) = (Vec::new(), 0);
    for _ in 0..count {
        let mut member = Client::new(relay);
        member.reserve().await.unwrap();
        opened += usize::from(dialer.reach(&mut member).await);
        members.push(member);
    }
    opened
}

#[tokio::test]
async fn a_device_has_up_to_128_circuits() {
    let relay = start_open(Limits::default()).await;
    assert_eq!(circuits_opened(&mut Client::new(&relay), &relay, 129).await, 128);
}

#[tokio::test]
async fn the_relay_has_up_to_its_number_of_circuits() {
    let relay = start_open(Limits {
        circuits: 3,
        ..Limits::default()
    })
    .await;
    assert_eq!(circuits_opened(&mut Client::new(&relay), &relay, 4).await, 3);
}

#[tokio::test]
async fn an_address_has_four_circuits_for_each_of_its_connections() {
    let relay = start_open(Limits {
        connections_per_address: 2,
        ..Limits::default()
    })
    .await;
    let mut dialer = Client::new(&proxied_as("203.0.113.8", &relay).await);
    assert_eq!(circuits_opened(&mut dialer, &relay, 9).await, 8);
}

#[tokio::test]
async fn a_circuit_ends_after_its_duration() {
    let relay = start_open(Limits {
        circuit_duration: Duration::from_secs(2),
        ..Limits::default()
    })
    .await;
    let [mut member, mut dialer] = [(); 2].map(|()| Client::new(&relay));
    member.reserve().await;
    assert!(dialer.reach(&mut member).await);
    let peers = [member.peer(), dialer.peer()];
    assert_eq!(tokio::join!(dialer.until_closed(), member.until_closed()), peers.into());
}

#[tokio::test]
async fn an_address_has_up_to_its_number_of_connections() {
    let relay = start(Limits {
        connections_per_address: 3,
        ..Limits::default()
    })
    .await;
    let proxied = proxied_as("203.0.113.8", &relay).await;
    let mut clients = [(); 4].map(|()| Client::new(&proxied));
    for (index, client) in clients.iter_mut().enumerate() {
        assert_eq!(client.is_served().await, index < 3);
    }
}

#[tokio::test]
async fn a_device_has_up_to_four_connections() {
    let relay = start(Limits::default()).await;
    let key = libp2p::identity::Keypair::generate_ed25519();
    let mut clients = [(); 5].map(|()| Client::with_key(&relay, key.clone()));
    for (index, client) in clients.iter_mut().enumerate() {
        assert_eq!(client.is_served().await, index < 4);
    }
}

#[test]
fn the_defaults_are_those_of_the_manual() {
    let limits = Limits::default();
    assert_eq!((limits.reservations, limits.connections_per_address), (1_024, 256));
    assert_eq!((limits.circuits, limits.circuits_per_peer), (8_192, 128));
    assert_eq!(limits.address_bytes_per_second, 8 << 20);
    assert_eq!(limits.circuit_bytes_per_second, 1 << 20);
    assert_eq!(limits.circuit_bytes, 1 << 30);
    assert_eq!(limits.circuit_duration, Duration::from_hours(2));
}
