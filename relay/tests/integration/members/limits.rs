//! Tests of the relay's limits, from the point of view of a member that exceeds them.

use gossipstore_relay::Limits;
use libp2p::rendezvous::ErrorCode;

use super::client::{Client, DEFAULT_TTL_SECONDS, TIMEOUT, start, until_found};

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
