//! Relays that stop, return, have a wrong identity or refuse a service.

use std::{net::SocketAddr, time::Duration};

use gossipstore_net::{Network, OpenError, Options, RelayState, open};
use gossipstore_relay::{Identity, Limits};

use super::support::{Member, Proxy, RunningRelay, virtual_clock, with_running_clock};

/// How often a member pings an idle relay.
const MEMBER_PING_INTERVAL: Duration = Duration::from_secs(15);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_reconnect_when_their_relay_returns() {
    let mut relay = RunningRelay::start().await;
    let members = [(); 3].map(|()| Member::open("returning", &[&relay]));
    for round in 0..3 {
        for member in &members {
            member.put(&format!("round {round}"), "here").await;
            member.until_in_sync_with(2).await;
        }
        let stopped = relay.stop().await;
        for member in &members {
            member
                .until_status("the loss of the relay", |status| {
                    status.network == Network::Offline
                        && status.peers.is_empty()
                        && status.relays[0].state != RelayState::Connected
                        && status.relays[0].error.is_some()
                })
                .await;
            // Writes work without a network.
            member.put(&format!("apart in {round}"), "value").await;
        }
        relay = stopped.start().await;
    }
    for member in &members {
        member.until_in_sync_with(2).await;
        assert_eq!(member.len(), 6);
        assert_eq!(member.handle.status().relays[0].error, None);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_relay_replaces_a_lost_one() {
    let (first, second) = (RunningRelay::start().await, RunningRelay::start().await);
    let members = [(); 2].map(|()| Member::open("two relays", &[&first, &second]));
    for member in &members {
        member.until_in_sync_with(1).await;
        member
            .until_status("both reservations", |status| {
                status.relays.iter().all(|relay| relay.state == RelayState::Connected)
            })
            .await;
    }
    first.stop().await;
    members[0].put("key", "value").await;
    members[1]
        .until("the value", |member| member.get("key").is_some())
        .await;
    for member in &members {
        member.until_in_sync_with(1).await;
        assert_eq!(member.handle.status().network, Network::Relayed);
    }
}

/// Checks that a member that cannot use its relay reports the reason and works offline.
async fn fails_with(address: String, reason: &str) -> Member {
    let member = Member::open_at("failing", [address]);
    member
        .until_status(reason, |status| {
            status.relays[0]
                .error
                .as_ref()
                .is_some_and(|error| error.contains(reason))
        })
        .await;
    let status = member.handle.status();
    assert_eq!(status.network, Network::Offline);
    assert_ne!(status.relays[0].state, RelayState::Connected);
    member.put("key", "value").await;
    assert_eq!(member.get("key").as_deref(), Some("value"));
    member
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reports_an_unreachable_relay_and_connects_when_it_starts() {
    let relay = RunningRelay::start().await;
    let address = relay.address.clone();
    let stopped = relay.stop().await;
    let member = fails_with(address, "Connection refused").await;
    let _relay = stopped.start().await;
    member.until_reserved().await;
    assert_eq!(member.handle.status().relays[0].error, None);
    member.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refuses_a_relay_with_another_identity() {
    let relay = RunningRelay::start().await;
    let (location, identity) = relay.address.rsplit_once('/').unwrap();
    let another = Identity::fresh().peer_id();
    fails_with(
        format!("{location}/{another}"),
        &format!("another peer answers there, {identity}"),
    )
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_relay_named_by_a_url_may_get_another_identity() {
    let relay = RunningRelay::start().await;
    let url = format!("ws://{}", relay.socket);
    let members = [
        Member::open_at("by url", [url.clone()]),
        Member::open_at("by url", [url.clone(), url.replace("127.0.0.1", "localhost")]),
    ];
    for member in &members {
        member.until_in_sync_with(1).await;
        assert_eq!(member.handle.status().relays[0].address, url);
    }
    members[1]
        .until_status("the second address of one relay", |status| {
            let same = |error: &String| error.contains("the same relay as");
            status.relays.iter().any(|relay| relay.error.as_ref().is_some_and(same))
                && status.relays.iter().any(|relay| relay.state == RelayState::Connected)
        })
        .await;
    let (socket, old) = (relay.socket, relay.address.clone());
    drop(relay.stop().await);
    for member in &members {
        member.until_status("the loss", |status| status.peers.is_empty()).await;
    }
    let relay = RunningRelay::start_as(Identity::fresh(), Limits::default(), socket).await;
    assert_ne!(relay.address, old);
    let third = Member::open("by url", &[&relay]);
    for member in members.iter().chain([&third]) {
        member.until_in_sync_with(2).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reports_a_server_that_is_not_a_relay() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let server = tokio::spawn(async move {
        loop {
            // Sends a greeting that no WebSocket server sends, and closes the connection.
            let (mut socket, _) = listener.accept().await.unwrap();
            tokio::io::AsyncWriteExt::write_all(&mut socket, b"220 mail.example.org ESMTP\r\n")
                .await
                .ok();
        }
    });
    let peer_id = Identity::fresh().peer_id();
    for address in [
        format!("/ip4/127.0.0.1/tcp/{port}/ws/p2p/{peer_id}"),
        format!("ws://127.0.0.1:{port}"),
    ] {
        fails_with(address, "it cannot be reached").await;
    }
    server.abort();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn detects_a_silent_relay_and_connects_again() {
    // The connection stays open, but no data arrives. Only pings detect that.
    let limits = Limits {
        ping_interval: Duration::from_secs(1),
        ..Limits::default()
    };
    let relay = RunningRelay::start_as(Identity::fresh(), limits, "127.0.0.1:0".parse().unwrap()).await;
    let proxy = Proxy::start(&relay).await;
    let clock = virtual_clock();
    let members = [
        Member::open_with_clock("silent", &proxy.address, &clock),
        Member::open("silent", &[&relay]),
    ];
    with_running_clock(&clock, async {
        members[0].until_in_sync_with(1).await;
        proxy.pause();
        clock.advance(MEMBER_PING_INTERVAL);
        for member in &members {
            member
                .until_status("being alone", |status| status.peers.is_empty())
                .await;
        }
        members[0]
            .until_status("the silence", |status| status.network == Network::Offline)
            .await;
        members[1].put("meanwhile", "value").await;
        proxy.resume();
        members[0]
            .until("the value", |member| member.get("meanwhile").is_some())
            .await;
        members[0].until_in_sync_with(1).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reports_a_relay_that_refuses_a_reservation() {
    let any_port: SocketAddr = "127.0.0.1:0".parse().unwrap();
    let limits = Limits {
        reservations: 1,
        ..Limits::default()
    };
    let relay = RunningRelay::start_as(Identity::fresh(), limits, any_port).await;
    let first = Member::open("first", &[&relay]);
    first.until_reserved().await;
    fails_with(relay.address.clone(), "it granted no reservation").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refuses_invalid_options_before_starting() {
    let refused = open(Options::new("store").relays(["not an address"])).unwrap_err();
    assert!(matches!(refused, OpenError::InvalidRelayAddress { address, .. } if address == "not an address"));
    assert_eq!(open(Options::new("")).unwrap_err(), OpenError::EmptyName);
}

#[tokio::test]
async fn both_ends_know_a_circuit_through_a_relay_that_was_given_as_a_url() {
    let relay = RunningRelay::start().await;
    let members = [(); 2].map(|()| Member::open_at("by URL", [format!("ws://{}", relay.socket)]));
    for member in &members {
        member.until_in_sync_with(1).await;
        assert_eq!(member.handle.status().peers[0].path, gossipstore_net::PeerPath::Relayed);
    }
}
