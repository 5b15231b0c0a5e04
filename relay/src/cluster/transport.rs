//! Connections between the relays of a cluster: TCP, open only to the holders of its secret.

use std::{io, net::SocketAddr, time::Duration};

use libp2p::{
    Multiaddr, Transport as _,
    core::upgrade::Version,
    identity::Keypair,
    multiaddr::Protocol,
    noise,
    pnet::{PnetConfig, PreSharedKey},
    tcp, yamux,
};
use prometheus_client::metrics::gauge::Gauge;
use tokio::task::JoinSet;

use super::{
    Cluster, ClusterOptions,
    node::{Command, Commands, Node},
};

/// Time for connecting to a relay. A lookup waits so long for one whose machine is off.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Interval at which the relays of the options are dialled. That heals a cluster that was split.
const DIAL_INTERVAL: Duration = Duration::from_secs(15);

/// Joins the cluster, with tasks that are added to `tasks`. `address` is where members reach this
/// relay. Returns the port for other relays.
pub(crate) fn start(
    cluster: Cluster,
    commands: Commands,
    options: &ClusterOptions,
    keypair: &Keypair,
    address: Multiaddr,
    peers: Gauge,
    tasks: &mut JoinSet<()>,
) -> io::Result<u16> {
    let key = PreSharedKey::new(blake3::derive_key("gossipstore 1 cluster", options.secret.as_bytes()));
    let transport = tcp::tokio::Transport::new(tcp::Config::default().nodelay(true))
        .and_then(move |socket, _| PnetConfig::new(key).handshake(socket))
        .upgrade(Version::V1Lazy)
        .authenticate(noise::Config::new(keypair).map_err(io::Error::other)?)
        .multiplex(yamux::Config::default())
        .timeout(CONNECT_TIMEOUT)
        .boxed();
    let mut node = Node::new(transport, keypair.public(), address);
    // libp2p would share a port that is in use, and hides the reasons of other failures.
    let listen = std::net::TcpListener::bind(options.listen)?.local_addr()?;
    node.swarm.listen_on(tcp_address(listen)).map_err(io::Error::other)?;
    tasks.spawn(node.run(commands, peers.clone()));
    tasks.spawn(keep_dialling(cluster, options.peers.clone(), peers));
    Ok(listen.port())
}

async fn keep_dialling(cluster: Cluster, names: Vec<String>, peers: Gauge) {
    loop {
        for name in &names {
            match tokio::net::lookup_host(name).await {
                Ok(addresses) => {
                    addresses.for_each(|address| drop(cluster.commands.send(Command::Dial(tcp_address(address)))))
                }
                Err(error) => tracing::warn!("cannot find the address of --peer {name}: {error}"),
            }
        }
        tokio::time::sleep(DIAL_INTERVAL).await;
        if peers.get() == 0 && !names.is_empty() {
            tracing::warn!(
                "no relay of the cluster answers; check --peer, the firewall, and that all have the same secret"
            );
        }
    }
}

fn tcp_address(address: SocketAddr) -> Multiaddr {
    Multiaddr::from(address.ip()).with(Protocol::Tcp(address.port()))
}
