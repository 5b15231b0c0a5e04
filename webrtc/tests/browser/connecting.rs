//! Tests of how direct connections are established.

use futures::{AsyncReadExt as _, AsyncWriteExt as _};
use libp2p::{Multiaddr, core::ConnectedPoint, multiaddr::Protocol};
use wasm_bindgen_test::wasm_bindgen_test;

use crate::support::{Client, Pair, Relay, within};

#[wasm_bindgen_test]
async fn a_dial_through_a_relay_creates_a_direct_connection() {
    let relay = Relay::start();
    let (mut listener, address) = Client::listening(&relay).await;
    assert_eq!(address, relay.direct_to(listener.node.peer));
    let mut dialler = Client::start();
    dialler.dial(address.clone());

    let (peer, _, endpoint) = dialler.direct().await;
    assert_eq!(peer, listener.node.peer);
    assert_eq!(*endpoint.get_remote_address(), address);
    let (peer, _, endpoint) = listener.direct().await;
    assert_eq!(peer, dialler.node.peer);
    let ConnectedPoint::Listener {
        local_addr,
        send_back_addr,
    } = endpoint
    else {
        panic!("{endpoint:?}");
    };
    assert_eq!(local_addr.to_string(), "/webrtc");
    assert_eq!(send_back_addr.to_string(), format!("/webrtc/p2p/{peer}"));
    // The circuit remains open: closing it is left to the application.
    assert_eq!(dialler.connections(listener.node.peer, false).len(), 1);
}

#[wasm_bindgen_test]
async fn transfers_bytes_in_both_directions() {
    let mut pair = Pair::connect().await;
    let (mut ours, mut theirs) = pair.stream().await;
    let mut buffer = [0; 5];
    within("a greeting", ours.write_all(b"hello")).await.unwrap();
    within("a greeting", theirs.read_exact(&mut buffer)).await.unwrap();
    assert_eq!(&buffer, b"hello");
    within("an answer", theirs.write_all(b"world")).await.unwrap();
    within("an answer", ours.read_exact(&mut buffer)).await.unwrap();
    assert_eq!(&buffer, b"world");
}

#[wasm_bindgen_test]
async fn dials_over_an_existing_circuit() {
    let relay = Relay::start();
    let (mut listener, _) = Client::listening(&relay).await;
    let mut dialler = Client::start();
    dialler.dial(relay.circuit().with(Protocol::P2p(listener.node.peer)));
    dialler.connected(listener.node.peer).await;
    dialler.dial(direct_to(&listener));
    dialler.direct().await;
    listener.direct().await;
    // The other side can also use the circuit to dial back.
    dialler.listen(Protocol::WebRTC.into());
    dialler.settle().await;
    listener.dial(direct_to(&dialler));
    listener.direct().await;
    dialler.direct().await;
    assert_eq!(dialler.connections(listener.node.peer, false).len(), 1);
}

#[wasm_bindgen_test]
async fn connects_two_peers_through_a_third_browser() {
    let relay = Relay::start();
    let (mut member, _) = Client::listening(&relay).await;
    let (mut one, mut two) = (Client::start(), Client::start());
    for client in [&mut one, &mut two] {
        client.dial(relay.circuit().with(Protocol::P2p(member.node.peer)));
        client.connected(member.node.peer).await;
        // The relay protocol refuses clients whose address contains `/p2p-circuit`. This form does
        // not.
        client.dial(direct_to(&member));
        client.direct().await;
        member.direct().await;
    }
    drop(relay);
    for client in [&mut one, &mut two] {
        client.closed(member.node.peer, false).await;
    }

    // The member announces this address to peers with a reservation. Peers that are connected to
    // the member can use it.
    member
        .node
        .execute(|swarm| swarm.add_external_address(Protocol::WebRTC.into()));
    let through = direct_to(&member).with(Protocol::P2pCircuit);
    two.listen(through.clone());
    two.listen(Protocol::WebRTC.into());
    two.announced().await;
    one.dial(through.with(Protocol::WebRTC).with(Protocol::P2p(two.node.peer)));
    let (peer, _, _) = one.direct().await;
    assert_eq!(peer, two.node.peer);
    two.direct().await;
}

#[wasm_bindgen_test]
async fn concurrent_dials_of_a_peer_share_a_circuit() {
    let relay = Relay::start();
    let (mut listener, address) = Client::listening(&relay).await;
    let mut dialler = Client::start();
    dialler.dial(address.clone());
    dialler.dial(address);
    for client in [&mut dialler, &mut listener] {
        client.direct().await;
        client.direct().await;
    }
    assert_eq!(dialler.connections(listener.node.peer, false).len(), 1);
}

/// Returns the address form without a circuit.
fn direct_to(client: &Client) -> Multiaddr {
    Multiaddr::from(Protocol::WebRTC).with(Protocol::P2p(client.node.peer))
}
