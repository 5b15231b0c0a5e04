//! The transports of a node: how it connects to relays and members. All connections are encrypted
//! and multiplexed in the same way.
//!
//! A browser uses WebSocket. A native process uses TCP and WebSocket. Both reach members through
//! circuits of their relays. Browsers also connect directly by WebRTC ([`direct`]).

pub(crate) mod address;
#[cfg(target_arch = "wasm32")]
mod address_filter;
pub(crate) mod dial_error;
pub(crate) mod direct;
pub(crate) mod known_relays;
#[cfg(target_arch = "wasm32")]
pub(crate) mod websocket;

use std::{io, time::Duration};

use futures::{AsyncRead, AsyncWrite};
use libp2p::{
    Multiaddr, PeerId, Transport,
    core::{
        ConnectedPoint,
        muxing::StreamMuxerBox,
        transport::{Boxed, OrTransport},
        upgrade::Version,
    },
    identity::Keypair,
    multiaddr::Protocol,
    noise, relay, yamux,
};

use crate::{status::PeerPath, transport::address::leads_through_member};

/// The timeout for setting up a connection: from the first byte until it is encrypted and
/// multiplexed.
const SETUP_TIMEOUT: Duration = Duration::from_secs(10);

/// The Noise prologue on circuits. Connections to relays have none, so the handshake fails if a
/// hostile relay passes a member off as a relay, or a relay as a member.
const MEMBER_PROLOGUE: &[u8] = b"gossipstore 1 member";

/// Builds the transport for this platform, including circuits through relays.
pub(crate) fn build(
    keypair: &Keypair,
    circuits: relay::client::Transport,
) -> io::Result<Boxed<(PeerId, StreamMuxerBox)>> {
    let noise = noise::Config::new(keypair).map_err(io::Error::other)?;
    let member_noise = noise.clone().with_prologue(MEMBER_PROLOGUE.into());
    // The address of a circuit begins like the address of its relay, so the other transports would
    // accept it too. Circuits therefore come first.
    let to_members = secure(erase(circuits), member_noise);
    let both = OrTransport::new(to_members, secure(erase(sockets()?), noise));
    Ok(both.map(|either, _| either.into_inner()).boxed())
}

/// The byte stream of any transport.
trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

/// Hides the types of a transport. So the download has one copy of Noise and yamux, not one for
/// each transport.
fn erase<T>(transport: T) -> Boxed<Box<dyn Socket>>
where
    T: Transport<Output: Socket, Error: Send + Sync, Dial: Send, ListenerUpgrade: Send> + Send + Unpin + 'static,
{
    transport.map(|socket, _| Box::new(socket) as Box<dyn Socket>).boxed()
}

/// Encrypts and multiplexes the connections of a transport.
fn secure(transport: Boxed<Box<dyn Socket>>, noise: noise::Config) -> Boxed<(PeerId, StreamMuxerBox)> {
    let encrypted = transport.upgrade(Version::V1Lazy).authenticate(noise);
    encrypted
        .multiplex(yamux::Config::default())
        .timeout(SETUP_TIMEOUT)
        .boxed()
}

/// The longest WebSocket message in bytes. Memory for a message is allocated when its first 14
/// bytes announce the length, before the other end has authenticated. A relay writes the bytes that
/// noise has buffered, at most 128 KiB plus one message of 64 KiB. The limit is more than twice
/// that, for relays that buffer more. In a tab the browser handles this.
#[cfg(not(target_arch = "wasm32"))]
const WEBSOCKET_MESSAGE_BYTES_MAX: usize = 512 * 1024;

#[cfg(target_arch = "wasm32")]
fn sockets() -> io::Result<crate::transport::websocket::Transport> {
    Ok(crate::transport::websocket::Transport)
}

#[cfg(not(target_arch = "wasm32"))]
fn sockets() -> io::Result<OrTransport<libp2p::websocket::Config<Tcp>, Tcp>> {
    let mut websocket = libp2p::websocket::Config::new(tcp());
    websocket.set_max_data_size(WEBSOCKET_MESSAGE_BYTES_MAX);
    Ok(OrTransport::new(websocket, tcp()))
}

#[cfg(not(target_arch = "wasm32"))]
type Tcp = libp2p::dns::tokio::Transport<libp2p::tcp::tokio::Transport>;

#[cfg(not(target_arch = "wasm32"))]
fn tcp() -> Tcp {
    let tcp = || libp2p::tcp::tokio::Transport::new(libp2p::tcp::Config::default().nodelay(true));
    libp2p::dns::tokio::Transport::system(tcp()).unwrap_or_else(|error| {
        tracing::warn!(%error, "this system has no DNS resolver; relays can be reached by IP address only");
        without_resolver(tcp())
    })
}

/// Builds a transport without DNS. A machine that cannot resolve names can still reach relays by IP
/// address, and work offline.
#[cfg(not(target_arch = "wasm32"))]
fn without_resolver(tcp: libp2p::tcp::tokio::Transport) -> Tcp {
    libp2p::dns::tokio::Transport::custom(tcp, Default::default(), Default::default())
}

/// Returns the network path for a connection with this address: the dialled address, or the local
/// one of an incoming connection. `None` for a circuit through another member, which carries only
/// the signalling for a direct connection.
pub(crate) fn path(address: &Multiaddr) -> Option<PeerPath> {
    if !address.iter().any(|part| part == Protocol::P2pCircuit) {
        Some(PeerPath::Direct)
    } else if leads_through_member(address) {
        None
    } else {
        Some(PeerPath::Relayed)
    }
}

/// Returns the network path of an existing connection, like [`path`].
pub(crate) fn path_of(endpoint: &ConnectedPoint) -> Option<PeerPath> {
    path(address_of(endpoint))
}

/// Returns the address that was dialled, or the local address of an incoming connection.
pub(crate) fn address_of(endpoint: &ConnectedPoint) -> &Multiaddr {
    match endpoint {
        ConnectedPoint::Dialer { address, .. } => address,
        ConnectedPoint::Listener { local_addr, .. } => local_addr,
    }
}

#[cfg(all(test, not(target_arch = "wasm32")))]
mod tests {
    use super::*;

    #[tokio::test]
    async fn starts_on_a_system_without_a_dns_resolver() {
        let mut transport = without_resolver(libp2p::tcp::tokio::Transport::default());
        let options = libp2p::core::transport::DialOpts {
            role: libp2p::core::Endpoint::Dialer,
            port_use: libp2p::core::transport::PortUse::New,
        };
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let by_number = format!("/ip4/127.0.0.1/tcp/{}", listener.local_addr().unwrap().port());
        transport
            .dial(by_number.parse().unwrap(), options)
            .unwrap()
            .await
            .unwrap();
        let by_name = "/dns4/relay.example.org/tcp/1".parse().unwrap();
        assert!(transport.dial(by_name, options).unwrap().await.is_err());
    }

    #[test]
    fn distinguishes_circuits_from_direct_paths() {
        for (address, expected) in [
            ("/ip4/127.0.0.1/tcp/9091/ws", Some(PeerPath::Direct)),
            ("/webrtc", Some(PeerPath::Direct)),
            (
                "/webrtc/p2p/12D3KooWPjceQrSwdWXPyLLeABRXmuqt69Rg3sBYbU1Nft9HyQ6X",
                Some(PeerPath::Direct),
            ),
            (
                "/webrtc/p2p/12D3KooWPjceQrSwdWXPyLLeABRXmuqt69Rg3sBYbU1Nft9HyQ6X/p2p-circuit",
                None,
            ),
            (
                "/ip4/127.0.0.1/tcp/9091/ws/p2p/12D3KooWPjceQrSwdWXPyLLeABRXmuqt69Rg3sBYbU1Nft9HyQ6X/p2p-circuit",
                Some(PeerPath::Relayed),
            ),
        ] {
            assert_eq!(path(&address.parse().unwrap()), expected);
        }
    }
}
