//! Tests of discovery, with libp2p's own client of the rendezvous protocol.

use gossipstore_relay::Limits;
use libp2p::rendezvous::ErrorCode;

use super::client::{Client, start, until_found};

/// Number of members that connect and disconnect, and number of requests after which the relay must
/// have noticed the last change.
const MANY: usize = 50;

#[tokio::test]
async fn members_find_only_members_of_the_same_namespace() {
    let relay = start(Limits::default()).await;
    let [mut first, mut second, mut other] = [(); 3].map(|()| Client::new(&relay));
    for (client, namespace) in [(&mut first, "store"), (&mut second, "store"), (&mut other, "other")] {
        client.connect().await;
        client.register_default(namespace).await;
    }
    assert_eq!(first.find("store").await, [second.peer()]);
    assert_eq!(second.find("store").await, [first.peer()]);
    assert_eq!(
        other.find("store").await,
        [second.peer(), first.peer()],
        "the newest registration must be first"
    );
    assert_eq!(first.find("other").await, [other.peer()]);
    assert_eq!(first.find("nowhere").await, []);
    assert!(
        first.discover(None, None, None).await.is_err(),
        "a request without a namespace must be refused"
    );
}

#[tokio::test]
async fn disconnected_and_unregistered_members_are_not_found() {
    let relay = start(Limits::default()).await;
    let [mut member, mut unregistered, mut requester] = [(); 3].map(|()| Client::new(&relay));
    requester.connect().await;
    member.connect().await;
    member.register_default("store").await;
    let peer = member.peer();
    for _ in 0..MANY {
        let mut visitor = Client::new(&relay);
        visitor.connect().await;
        visitor.register_default("store").await;
        // Like a closed tab, it disconnects without ending its registration.
        drop(visitor);
    }
    until_found(&relay, "store", &[peer]).await;

    unregistered.connect().await;
    unregistered.register_default("store").await;
    assert_eq!(requester.find("store").await, [unregistered.peer(), peer]);
    unregistered.unregister("store");
    // The request is sent while the swarm waits for the next event.
    assert_eq!(unregistered.find("elsewhere").await, []);
    until_found(&relay, "store", &[peer]).await;
    unregistered.register_default("store").await;
    assert_eq!(
        requester.find("store").await,
        [unregistered.peer(), peer],
        "a connected member can register again"
    );

    drop((member, unregistered));
    until_found(&relay, "store", &[]).await;
}

#[tokio::test]
async fn a_registration_ends_with_the_last_connection() {
    let relay = start(Limits::default()).await;
    let [mut member, mut requester] = [(); 2].map(|()| Client::new(&relay));
    requester.connect().await;
    let connections = [member.connect().await, member.connect().await];
    member.register_default("store").await;
    let (peer, [first, second]) = (member.peer(), connections);
    member.close(first).await;
    for _ in 0..MANY {
        assert_eq!(requester.find("store").await, [peer]);
    }
    member.close(second).await;
    until_found(&relay, "store", &[]).await;

    member.connect().await;
    assert_eq!(
        requester.find("store").await,
        [],
        "a member must register again after it reconnects"
    );
    member.register_default("store").await;
    assert_eq!(requester.find("store").await, [peer]);
}

#[tokio::test]
async fn a_cookie_returns_only_new_registrations() {
    let relay = start(Limits::default()).await;
    let [mut first, mut second, mut requester] = [(); 3].map(|()| Client::new(&relay));
    for client in [&mut first, &mut second, &mut requester] {
        client.connect().await;
    }
    let mut cookie = None;
    let mut assert_discovers = async |expected: &[&Client]| {
        let expected = expected.iter().map(|client| client.peer()).collect::<Vec<_>>();
        let (peers, next) = requester.discover(Some("store"), cookie.as_ref(), None).await.unwrap();
        assert_eq!(peers, expected);
        cookie = Some(next);
    };
    assert_discovers(&[]).await;
    first.register_default("store").await;
    assert_discovers(&[&first]).await;
    assert_discovers(&[]).await;
    second.register_default("other").await;
    assert_discovers(&[]).await;
    second.register_default("store").await;
    assert_discovers(&[&second]).await;
    first.register_default("store").await;
    assert_discovers(&[&first]).await;
    assert_discovers(&[]).await;
}

#[tokio::test]
async fn cookies_page_through_a_namespace() {
    let relay = start(Limits::default()).await;
    let mut members = Vec::new();
    for _ in 0..5 {
        let mut member = Client::new(&relay);
        member.connect().await;
        member.register_default("store").await;
        members.push(member);
    }
    let mut requester = Client::new(&relay);
    requester.connect().await;
    let (mut cookie, mut pages) = (None, Vec::new());
    for _ in 0..4 {
        let (page, next) = requester
            .discover(Some("store"), cookie.as_ref(), Some(2))
            .await
            .unwrap();
        pages.push(page);
        cookie = Some(next);
    }
    let newest_first = members.iter().rev().map(Client::peer).collect::<Vec<_>>();
    assert_eq!(pages.iter().map(Vec::len).collect::<Vec<_>>(), [2, 2, 1, 0]);
    assert_eq!(pages.concat(), newest_first);
}

#[tokio::test]
async fn rejects_cookies_of_another_namespace_or_relay() {
    let mut requesters = Vec::new();
    for _ in 0..2 {
        let relay = start(Limits::default()).await;
        let mut requester = Client::new(&relay);
        requester.connect().await;
        requesters.push(requester);
    }
    let (_, cookie) = requesters[0].discover(Some("store"), None, None).await.unwrap();
    for (index, namespace) in [(0, Some("other")), (1, Some("store"))] {
        let refused = requesters[index].discover(namespace, Some(&cookie), None).await;
        assert_eq!(refused, Err(ErrorCode::InvalidCookie));
    }
    assert!(requesters[0].discover(Some("store"), Some(&cookie), None).await.is_ok());
}
