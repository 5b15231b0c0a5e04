//! Attacks on the relay's resources: one client takes as much as it can, and honest members must
//! still be served. All of them connect through one proxy, as clients that use TLS do.

use futures::{FutureExt as _, future::select_all};
use gossipstore_relay::Limits;
use libp2p::{Multiaddr, PeerId, multiaddr::Protocol};
use tokio::{io::AsyncWriteExt as _, net::TcpStream};

use super::client::{Client, TIMEOUT, proxied_as, start};

const ATTACKER: &str = "198.51.100.7";
const MEMBERS: [&str; 2] = ["203.0.113.8", "203.0.113.9"];

type Relay = (Multiaddr, PeerId);

/// Checks that two members with other addresses get reservations, find each other and connect.
async fn assert_members_meet(relay: &Relay) {
    let mut members = Vec::new();
    for address in MEMBERS {
        let mut member = Client::new(&proxied_as(address, relay).await);
        assert_eq!(member.reserve().await, Some(false), "no new reservation for {address}");
        member.register_default("store").await;
        members.push(member);
    }
    let [one, other] = &mut members[..] else { unreachable!() };
    assert_eq!(one.find("store").await, [other.peer()]);
    assert!(one.reach(other).await);
}

/// Opens connections that send a PROXY protocol header and nothing else.
async fn open_silent_connections((relay, _): &Relay, from: &str, count: usize) -> Vec<TcpStream> {
    let port = relay.iter().find_map(|part| match part {
        Protocol::Tcp(port) => Some(port),
        _ => None,
    });
    let mut sockets = Vec::new();
    for _ in 0..count {
        let mut socket = TcpStream::connect(("127.0.0.1", port.unwrap())).await.unwrap();
        let version = if from.contains(':') { "TCP6" } else { "TCP4" };
        let header = format!("PROXY {version} {from} {from} 50000 443\r\n");
        // The relay may close the connection at once.
        let _ = socket.write_all(header.as_bytes()).await;
        sockets.push(socket);
    }
    sockets
}

#[tokio::test]
async fn a_flooding_member_does_not_use_up_the_rate_limit_of_its_address() {
    let relay = start(Limits::default()).await;
    let proxied = proxied_as(MEMBERS[0], &relay).await;
    let mut flooder = Client::new(&proxied);
    let mut refused = 0;
    // More requests than one address may send.
    for _ in 0..4_300 {
        refused += usize::from(flooder.reserve().await.is_none());
    }
    assert!(refused > 3_000, "{refused}");
    assert_members_meet(&relay).await;
}

/// Waits until the relay closes one of the connections. It closes one of the newest, but concurrent
/// handshakes can complete in another order at the relay.
async fn until_one_is_disconnected(clients: &mut [Client]) {
    select_all(
        clients
            .iter_mut()
            .map(|client| client.until_disconnected().boxed_local()),
    )
    .await;
}

#[tokio::test]
async fn silent_connections_do_not_block_members() {
    let relay = start(Limits::default()).await;
    let mut sockets = open_silent_connections(&relay, ATTACKER, 600).await;
    assert_members_meet(&relay).await;
    for n in 0..6 {
        sockets.extend(open_silent_connections(&relay, &format!("2001:db8:{n}::1"), 150).await);
    }
    assert_members_meet(&relay).await;
}

#[tokio::test]
async fn a_client_with_all_reservations_loses_some_to_others() {
    let relay = start(Limits {
        reservations: 10,
        ..Limits::default()
    })
    .await;
    let proxied = proxied_as(ATTACKER, &relay).await;
    let mut greedy = Vec::new();
    for n in 0..20 {
        let mut client = Client::new(&proxied);
        assert_eq!(client.reserve().await.is_some(), n < 10);
        greedy.push(client);
    }
    assert_members_meet(&relay).await;
    until_one_is_disconnected(&mut greedy).await;
}

#[tokio::test]
async fn a_client_with_all_connections_loses_some_to_others() {
    let relay = start(Limits {
        reservations: 10,
        ..Limits::default()
    })
    .await;
    let proxied = proxied_as(ATTACKER, &relay).await;
    let mut greedy = Vec::new();
    for _ in 0..20 {
        let mut client = Client::new(&proxied);
        client.connect().await;
        greedy.push(client);
    }
    assert_members_meet(&relay).await;
    until_one_is_disconnected(&mut greedy).await;
}

#[tokio::test]
async fn a_client_with_all_registrations_loses_some_to_others() {
    let relay = start(Limits {
        reservations: 16,
        ..Limits::default()
    })
    .await;
    let proxied = proxied_as(ATTACKER, &relay).await;
    let mut greedy = Vec::new();
    for _ in 0..8 {
        let mut client = Client::new(&proxied);
        client.connect().await;
        for name in 0..128 {
            client.register_default(&name.to_string()).await;
        }
        greedy.push(client);
    }
    assert!(
        greedy[0].register("store", None).await.is_err(),
        "the limit of registrations is not reached"
    );
    tokio::time::timeout(TIMEOUT, assert_members_meet(&relay))
        .await
        .unwrap();
}
