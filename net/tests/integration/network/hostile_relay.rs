//! A hostile relay in the list does not keep members apart at an honest one.

use futures::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, StreamExt as _, future::select};
use libp2p::{
    Multiaddr, Swarm, Transport as _,
    core::{
        Endpoint,
        transport::{DialOpts, ListenerId, PortUse, TransportEvent},
        upgrade::Version,
    },
    identity::Keypair,
    noise, relay,
    swarm::Config,
    tcp, websocket, yamux,
};

use super::support::{Member, RunningRelay, TIMEOUT};

/// Copies until the end or an error. `futures::io::copy` would flush only at the end.
async fn forward(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) -> std::io::Result<()> {
    let mut buffer = [0; 4_096];
    while let length @ 1.. = from.read(&mut buffer).await? {
        to.write_all(&buffer[..length]).await?;
        to.flush().await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_member_that_answers_at_the_url_of_a_relay_stays_a_member() {
    let honest = RunningRelay::start_for_strangers().await;
    let sockets = || websocket::Config::new(tcp::tokio::Transport::default());
    let mut listener = sockets().boxed();
    listener
        .listen_on(ListenerId::next(), "/ip4/127.0.0.1/tcp/0/ws".parse().unwrap())
        .unwrap();
    let address = listener
        .select_next_some()
        .await
        .into_new_address()
        .unwrap()
        .to_string();
    let url = format!("ws://127.0.0.1:{}", address.split('/').nth(4).unwrap());

    let ann = Member::open("apart", &[&honest]);
    let ben = Member::open_at("apart", [honest.address.clone(), url]);
    ben.until_in_sync_with(1).await;

    // The hostile relay leads Ben's WebSocket into a circuit to Ann.
    let keypair = Keypair::generate_ed25519();
    let peer = keypair.public().to_peer_id();
    let (mut circuits, behaviour) = relay::client::new(peer);
    let transport = sockets()
        .upgrade(Version::V1Lazy)
        .authenticate(noise::Config::new(&keypair).unwrap())
        .multiplex(yamux::Config::default());
    let config = Config::with_tokio_executor().with_idle_connection_timeout(TIMEOUT);
    tokio::spawn(Swarm::new(transport.boxed(), behaviour, peer, config).for_each(async |_| {}));
    let to_ann = format!("{}/p2p-circuit/p2p/{}", honest.address, ben.handle.status().peers[0].id);
    let options = DialOpts {
        role: Endpoint::Dialer,
        port_use: PortUse::New,
    };
    let circuit = circuits.dial(to_ann.parse::<Multiaddr>().unwrap(), options).unwrap();
    let TransportEvent::Incoming { upgrade, .. } = listener.select_next_some().await else {
        panic!("Ben dials the hostile relay");
    };
    let (from_ann, mut to_ann) = circuit.await.unwrap().split();
    let (from_ben, mut to_ben) = upgrade.await.unwrap().split();
    let mut from_ben = from_ben.take(u64::MAX);
    let (down, up) = (forward(from_ann, &mut to_ben), forward(&mut from_ben, &mut to_ann));
    let _ = tokio::time::timeout(TIMEOUT, select(Box::pin(down), Box::pin(up))).await;
    // Ben ends the handshake before its last message, which alone is longer.
    let sent = u64::MAX - from_ben.limit();
    assert!(sent < 150, "Ben takes Ann for a relay, and sends {sent} bytes");
    drop((from_ben, to_ann, to_ben, listener));

    ben.until_status("the failure", |status| status.relays[1].error.is_some())
        .await;
    ann.put("later", "value").await;
    ben.until("Ann's write", |ben| ben.len() == 1).await;
}
