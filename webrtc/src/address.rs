//! The addresses of direct connections, and of the circuits that are used for their signalling.

use libp2p_core::{Multiaddr, multiaddr::Protocol};
use libp2p_identity::PeerId;

/// Returns whether the bytes of a connection with this address pass through a relay. libp2p's
/// `is_relayed()` also returns true for a direct connection whose signalling used a circuit,
/// because its address contains `/p2p-circuit`.
pub fn is_circuit(address: &Multiaddr) -> bool {
    let last = address
        .iter()
        .filter(|part| matches!(part, Protocol::P2pCircuit | Protocol::WebRTC))
        .last();
    last == Some(Protocol::P2pCircuit)
}

/// The peer to dial, and the circuit for signalling.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct Destination {
    pub(crate) peer: PeerId,
    /// The circuit to dial if none is open.
    pub(crate) circuit: Option<Multiaddr>,
}

impl Destination {
    /// Parses `<circuit>/webrtc/p2p/<peer>` and `/webrtc/p2p/<peer>`. Returns `None` for other
    /// addresses.
    pub(crate) fn parse(address: &Multiaddr) -> Option<Self> {
        let mut circuit = address.clone();
        let Protocol::P2p(peer) = circuit.pop()? else {
            return None;
        };
        let Protocol::WebRTC = circuit.pop()? else {
            return None;
        };
        let circuit = match circuit.iter().last() {
            None => None,
            Some(Protocol::P2pCircuit) => Some(circuit.with(Protocol::P2p(peer))),
            Some(_) => return None,
        };
        Some(Self { peer, circuit })
    }
}

/// Returns the address to listen on.
pub(crate) fn listen() -> Multiaddr {
    Protocol::WebRTC.into()
}

/// Returns the address at which others can dial `local` directly, if they can reach it through this
/// circuit address.
pub(crate) fn announced(circuit: &Multiaddr, local: PeerId) -> Option<Multiaddr> {
    let mut address = circuit.clone();
    let mut last = address.pop()?;
    if last == Protocol::P2p(local) {
        last = address.pop()?;
    }
    (last == Protocol::P2pCircuit && !address.is_empty()).then(|| {
        address
            .with(Protocol::P2pCircuit)
            .with(Protocol::WebRTC)
            .with(Protocol::P2p(local))
    })
}

/// Returns the remote address of an incoming direct connection. It contains no IP address, because
/// a browser cannot be dialled at one.
pub(crate) fn send_back(peer: PeerId) -> Multiaddr {
    listen().with(Protocol::P2p(peer))
}

#[cfg(test)]
mod tests {
    use super::*;

    const RELAY: &str = "12D3KooWPjceQrSwdWXPyLLeABRXmuqt69Rg3sBYbU1Nft9HyQ6X";
    const MEMBER: &str = "12D3KooWH3uVF6wv47WnArKHk5p6cvgCJEb74UTmxztmQDc298L3";
    const PEER: &str = "12D3KooWQYhTNQdmr3ArTeUHRYzFg94BKyTkoWBDWez9kSCVe2Xo";

    fn address(text: &str) -> Multiaddr {
        let text = text
            .replace("RELAY", RELAY)
            .replace("MEMBER", MEMBER)
            .replace("PEER", PEER);
        text.parse().unwrap()
    }

    /// Replaces peer ids by the names above, the inverse of `address`.
    fn short(address: &Multiaddr) -> String {
        let text = address.to_string();
        text.replace(RELAY, "RELAY")
            .replace(MEMBER, "MEMBER")
            .replace(PEER, "PEER")
    }

    #[test]
    fn parses_the_peer_and_its_circuit() {
        for (text, circuit) in [
            (
                "/ip4/127.0.0.1/tcp/1/ws/p2p/RELAY/p2p-circuit/webrtc/p2p/PEER",
                Some("/ip4/127.0.0.1/tcp/1/ws/p2p/RELAY/p2p-circuit/p2p/PEER"),
            ),
            // The relay may be another browser with a direct connection.
            (
                "/webrtc/p2p/MEMBER/p2p-circuit/webrtc/p2p/PEER",
                Some("/webrtc/p2p/MEMBER/p2p-circuit/p2p/PEER"),
            ),
            ("/webrtc/p2p/PEER", None),
        ] {
            let destination = Destination::parse(&address(text)).expect(text);
            assert_eq!(destination.peer.to_string(), PEER, "{text}");
            assert_eq!(destination.circuit.as_ref().map(short).as_deref(), circuit, "{text}");
        }
    }

    #[test]
    fn rejects_addresses_of_other_transports() {
        for text in [
            "",
            "/webrtc",
            "/p2p/PEER",
            "/ip4/127.0.0.1/tcp/1/ws/p2p/RELAY/p2p-circuit/p2p/PEER",
            "/ip4/127.0.0.1/tcp/1/ws/p2p/RELAY/p2p-circuit/webrtc",
            "/ip4/127.0.0.1/tcp/1/ws/p2p/RELAY/webrtc/p2p/PEER",
            "/ip4/127.0.0.1/udp/1/webrtc-direct/p2p/PEER",
        ] {
            assert_eq!(Destination::parse(&address(text)), None, "{text}");
        }
    }

    #[test]
    fn distinguishes_circuits_from_direct_connections() {
        for (text, expected) in [
            ("/ip4/127.0.0.1/tcp/1/ws/p2p/RELAY", false),
            ("/ip4/127.0.0.1/tcp/1/ws/p2p/RELAY/p2p-circuit", true),
            ("/ip4/127.0.0.1/tcp/1/ws/p2p/RELAY/p2p-circuit/p2p/PEER", true),
            ("/ip4/127.0.0.1/tcp/1/ws/p2p/RELAY/p2p-circuit/webrtc/p2p/PEER", false),
            ("/webrtc/p2p/PEER", false),
            ("/webrtc/p2p/MEMBER/p2p-circuit/p2p/PEER", true),
            ("/webrtc/p2p/MEMBER/p2p-circuit/webrtc/p2p/PEER", false),
        ] {
            assert_eq!(is_circuit(&address(text)), expected, "{text}");
        }
    }

    #[test]
    fn announces_addresses_that_can_be_dialled() {
        for (circuit, expected) in [
            (
                "/ip4/127.0.0.1/tcp/1/ws/p2p/RELAY/p2p-circuit/p2p/PEER",
                Some("/ip4/127.0.0.1/tcp/1/ws/p2p/RELAY/p2p-circuit/webrtc/p2p/PEER"),
            ),
            (
                "/ip4/127.0.0.1/tcp/1/ws/p2p/RELAY/p2p-circuit",
                Some("/ip4/127.0.0.1/tcp/1/ws/p2p/RELAY/p2p-circuit/webrtc/p2p/PEER"),
            ),
            ("/ip4/127.0.0.1/tcp/1/ws/p2p/RELAY/p2p-circuit/webrtc/p2p/PEER", None),
            ("/ip4/127.0.0.1/tcp/1/ws", None),
            ("/p2p-circuit", None),
            ("", None),
        ] {
            let announced = announced(&address(circuit), PEER.parse().unwrap());
            assert_eq!(announced.as_ref().map(short).as_deref(), expected, "{circuit}");
            if let Some(announced) = announced {
                assert!(Destination::parse(&announced).is_some(), "{announced}");
            }
        }
    }
}
