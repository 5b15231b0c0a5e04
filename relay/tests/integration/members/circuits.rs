//! Tests of circuits: which peers can reach each other through a relay.

use gossipstore_relay::{Limits, Options};
use libp2p::multiaddr::Protocol;

use super::client::{Client, options, start, start_with};

#[tokio::test]
async fn a_circuit_requires_a_common_namespace() {
    let relay = start(Limits::default()).await;
    let [mut member, mut stranger] = [(); 2].map(|()| Client::new(&relay));
    member.reserve().await;
    member.register_default("store").await;
    stranger.connect().await;
    stranger.register_default("another store").await;
    assert!(!stranger.reach(&mut member).await);
    assert_eq!(stranger.find("store").await, [member.peer()]);
    assert!(stranger.reach(&mut member).await);
}

#[tokio::test]
async fn members_stay_reachable_after_a_registration_ends() {
    let relay = start(Limits::default()).await;
    let [mut member, mut other] = [(); 2].map(|()| Client::new(&relay));
    member.reserve().await;
    member.register_default("yesterday").await;
    other.connect().await;
    other.find("yesterday").await;
    member.register_default("today").await;
    member.unregister("yesterday");
    assert!(other.reach(&mut member).await);
}

#[tokio::test]
async fn carry_any_allows_circuits_without_a_common_namespace() {
    let relay = start_with(Options {
        carries_any: true,
        ..options()
    })
    .await;
    let [mut one, mut other] = [(); 2].map(|()| Client::new(&relay));
    assert!(!one.reach(&mut other).await, "a peer without a reservation was reached");
    one.reserve().await;
    assert!(other.reach(&mut one).await);
}

#[tokio::test]
async fn announces_only_external_addresses_if_there_are_any() {
    let external = "/dns4/relay.example.org/tcp/443/wss".parse().unwrap();
    for external in [Vec::new(), vec![external]] {
        let relay = start_with(Options {
            external: external.clone(),
            ..options()
        })
        .await;
        let mut member = Client::new(&relay);
        let expected = match &external[..] {
            [] => relay.0.clone(),
            [external, ..] => external.clone().with(Protocol::P2p(relay.1)),
        };
        let circuit = expected.with(Protocol::P2pCircuit);
        assert_eq!(
            member.reserved_address().await,
            circuit.with(Protocol::P2p(member.peer()))
        );
    }
}
