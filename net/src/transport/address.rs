//! Addresses of relays and members. Relay addresses are parsed once, into a type that is always
//! valid.

use std::num::NonZeroU16;

use gossipstore_core::membership::relay_url;
use libp2p::{Multiaddr, PeerId, multiaddr::Protocol};
use percent_encoding::percent_decode_str;

use crate::error::OpenError;

/// The greatest number of relays. Each costs a permanent connection and a reservation. Two or three
/// are enough for redundancy.
pub(crate) const RELAYS_MAX: usize = 16;

/// A valid relay address: the location of the relay, and its identity if a multiaddress named it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct RelayAddress {
    /// The address as it was given, for the status.
    pub(crate) text: String,
    /// The address to dial, without the peer id.
    pub(crate) address: Multiaddr,
    /// The relay's peer id, which the handshake verifies. A URL names none: any relay that answers
    /// there is the relay.
    pub(crate) peer: Option<PeerId>,
}

impl RelayAddress {
    /// Returns the address to listen on, to be reachable through the relay, whose peer id is
    /// `peer`.
    pub(crate) fn circuit(&self, peer: PeerId) -> Multiaddr {
        self.address
            .clone()
            .with(Protocol::P2p(peer))
            .with(Protocol::P2pCircuit)
    }

    /// Returns the URL of a STUN server on the relay's host. `None` for a relay on this machine,
    /// which sees no public address.
    pub(crate) fn stun_url(&self, port: NonZeroU16) -> Option<String> {
        let host = match self.address.iter().next()? {
            Protocol::Ip4(ip) if ip.is_loopback() => return None,
            Protocol::Ip6(ip) if ip.is_loopback() => return None,
            _ => host_of(&self.address)?,
        };
        // Browsers make no direct connection at all if one URL is invalid.
        (host != "localhost" && host.is_ascii()).then(|| format!("stun:{host}:{port}"))
    }

    /// Returns whether two addresses differ at most in their spelling.
    pub(crate) fn is_equivalent(&self, other: &Self) -> bool {
        self.address == other.address && self.peer == other.peer
    }

    fn is_same(&self, other: &Self) -> bool {
        self.address == other.address || self.peer.is_some() && self.peer == other.peer
    }
}

/// Parses the addresses of all relays. Repeated addresses are ignored.
pub(crate) fn parse(texts: &[String]) -> Result<Vec<RelayAddress>, OpenError> {
    if texts.len() > RELAYS_MAX {
        return Err(OpenError::TooManyRelays {
            count: texts.len(),
            max: RELAYS_MAX,
        });
    }
    let mut relays = Vec::<RelayAddress>::new();
    for text in texts {
        let invalid = |reason: String| OpenError::InvalidRelayAddress {
            address: relay_url::printable(text),
            reason,
        };
        let relay = parse_one(text).map_err(invalid)?;
        if relays.contains(&relay) {
            continue;
        }
        if let Some(other) = relays.iter().find(|other| other.is_same(&relay)) {
            return Err(invalid(format!(
                "it belongs to the same relay as `{}`; keep one address for each relay",
                other.text
            )));
        }
        relays.push(relay);
    }
    Ok(relays)
}

/// Returns the URL of a relay's mailboxes. `address` is its valid URL or multiaddress.
pub(crate) fn mailbox_url(address: &str) -> String {
    let address = address.trim();
    let url = relay_url::from_multiaddress(address).unwrap_or_else(|| address.into());
    // `ws` becomes `http`, and `wss` becomes `https`.
    let rest = url.get(2..).unwrap_or_default().trim_end_matches('/');
    format!("http{rest}/mailbox")
}

/// Returns whether a list has the relay of an address, perhaps in another spelling.
pub(crate) fn is_listed(relays: &[String], text: &str) -> bool {
    let mut listed = relays.iter().filter_map(|relay| parse_one(relay).ok());
    parse_one(text).is_ok_and(|relay| listed.any(|other| other.is_same(&relay)))
}

/// Returns the address to listen on, to be reachable through a directly connected member.
pub(crate) fn circuit_of(member: PeerId) -> Multiaddr {
    direct_to(member).with(Protocol::P2pCircuit)
}

/// Returns the address for dialling `to` through a directly connected member, with which `to` has a
/// reservation.
pub(crate) fn circuit_through(member: PeerId, to: PeerId) -> Multiaddr {
    circuit_of(member).with(Protocol::P2p(to))
}

/// Returns whether an address is a circuit through a member, or a direct connection that is set up
/// over such a circuit.
pub(crate) fn leads_through_member(address: &Multiaddr) -> bool {
    let mut parts = address.iter();
    parts.next() == Some(Protocol::WebRTC) && parts.any(|part| part == Protocol::P2pCircuit)
}

/// Returns the relay or member that an address leads through. If there are several, returns the
/// last.
pub(crate) fn relay_of(address: &Multiaddr) -> Option<PeerId> {
    let mut relay = None;
    let mut last = None;
    for part in address {
        match part {
            Protocol::P2p(peer) => last = Some(peer),
            Protocol::P2pCircuit => relay = last,
            _ => {}
        }
    }
    relay
}

/// Returns the address for dialling a member directly. The existing circuit is used for signalling.
pub(crate) fn direct_to(member: PeerId) -> Multiaddr {
    Multiaddr::from_iter([Protocol::WebRTC, Protocol::P2p(member)])
}

/// Returns the URL of a WebSocket's address. `None` for other addresses.
#[cfg(any(target_arch = "wasm32", test))]
pub(super) fn websocket_url(address: &Multiaddr) -> Option<String> {
    let mut parts = address.iter().skip(1);
    let Protocol::Tcp(port) = parts.next()? else {
        return None;
    };
    let (scheme, path) = match (parts.next()?, parts.next()) {
        (Protocol::Ws(path), _) => ("ws", path),
        (Protocol::Wss(path), _) | (Protocol::Tls, Some(Protocol::Ws(path))) => ("wss", path),
        _ => return None,
    };
    Some(relay_url::from_parts(scheme, &host_of(address)?, port, &path))
}

/// Returns the name or the IP address of the host.
fn host_of(address: &Multiaddr) -> Option<String> {
    match address.iter().next()? {
        Protocol::Ip4(ip) => Some(ip.to_string()),
        Protocol::Ip6(ip) => Some(format!("[{ip}]")),
        Protocol::Dns(name) | Protocol::Dns4(name) | Protocol::Dns6(name) => Some(name.into_owned()),
        _ => None,
    }
}

/// Parses a URL or a multiaddress. An error names the fault.
fn parse_one(text: &str) -> Result<RelayAddress, String> {
    let (address, peer) = match relay_url::to_multiaddress(text.trim()) {
        Some(address) => (parse_location(&address?)?, None),
        None => parse_multiaddress(text.trim()).map(|(address, peer)| (address, Some(peer)))?,
    };
    Ok(RelayAddress {
        text: text.trim().to_owned(),
        address,
        peer,
    })
}

fn parse_multiaddress(text: &str) -> Result<(Multiaddr, PeerId), String> {
    if !text.starts_with('/') {
        return Err("it is no URL; use one such as ws://192.168.1.20:9091 or wss://relay.example.org".into());
    }
    if text.split('/').any(|part| part == "p2p-circuit") {
        return Err("it leads through another relay; give the address of the relay itself".into());
    }
    let (location, peer) = text
        .rsplit_once('/')
        .and_then(|(head, peer)| Some((head.strip_suffix("/p2p")?, peer.parse().ok()?)))
        .ok_or(
            "it does not end in the relay's identity, /p2p/12D3KooW…; the relay prints its full address when it starts",
        )?;
    Ok((parse_location(location)?, peer))
}

/// Parses a multiaddress without an identity. libp2p's parser knows some forty other protocols and
/// their encodings, which every page would have to download.
fn parse_location(text: &str) -> Result<Multiaddr, String> {
    const NO_HOST: &str = "it does not begin with a host and a port, such as /dns4/relay.example.org/tcp/443";
    let parts = text.split('/').collect::<Vec<_>>();
    let ["", family, host, "tcp", port, ref transport @ ..] = *parts else {
        return Err(NO_HOST.into());
    };
    let name = || relay_url::check_host(host).map(|()| host.into());
    let host = match family {
        "ip4" => Protocol::Ip4(host.parse().map_err(|_| NO_HOST)?),
        "ip6" => Protocol::Ip6(host.parse().map_err(|_| NO_HOST)?),
        "dns" => Protocol::Dns(name()?),
        "dns4" => Protocol::Dns4(name()?),
        "dns6" => Protocol::Dns6(name()?),
        _ => return Err(NO_HOST.into()),
    };
    let socket = match port.parse().map_err(|_| NO_HOST)? {
        0 => return Err("its port is 0; give the port that the relay printed when it started".into()),
        port => Multiaddr::from(host).with(Protocol::Tcp(port)),
    };
    let decoded = |path| {
        let path = percent_decode_str(path).decode_utf8_lossy();
        relay_url::check_path(&path).map(|()| path)
    };
    Ok(match *transport {
        ["ws"] => socket.with(Protocol::Ws("/".into())),
        ["wss"] => socket.with(Protocol::Wss("/".into())),
        ["tls", "ws"] => socket.with(Protocol::Tls).with(Protocol::Ws("/".into())),
        ["x-parity-ws", path] => socket.with(Protocol::Ws(decoded(path)?)),
        ["x-parity-wss", path] => socket.with(Protocol::Wss(decoded(path)?)),
        ["tls", "x-parity-ws", path] => socket.with(Protocol::Tls).with(Protocol::Ws(decoded(path)?)),
        [] if cfg!(not(target_arch = "wasm32")) => socket,
        [] => return Err("browsers connect by WebSocket only; add /ws or /wss to the address".into()),
        _ => return Err("after the port it must continue with /ws, /wss or /tls/ws".into()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "12D3KooWPjceQrSwdWXPyLLeABRXmuqt69Rg3sBYbU1Nft9HyQ6X";
    const OTHER: &str = "12D3KooWH3uVF6wv47WnArKHk5p6cvgCJEb74UTmxztmQDc298L3";

    fn one(address: &str) -> Result<RelayAddress, String> {
        parse(&[address.replace("ID", ID)])
            .map(|relays| relays[0].clone())
            .map_err(|error| error.to_string())
    }

    #[test]
    fn parses_the_addresses_that_relays_print() {
        for address in [
            "/ip4/127.0.0.1/tcp/9091/ws/p2p/ID",
            "/ip6/::1/tcp/9091/ws/p2p/ID",
            "/dns4/relay.example.org/tcp/443/wss/p2p/ID",
            "/dns/relay.example.org/tcp/443/tls/ws/p2p/ID",
            "/dns6/relay.example.org/tcp/443/x-parity-wss/%2Fgossip/p2p/ID",
            "/dns6/relay.example.org/tcp/80/x-parity-ws/%2Fp2p%2Fa/p2p/ID",
            " /ip4/127.0.0.1/tcp/9091/ws/p2p/ID\n",
        ] {
            let relay = one(address).unwrap();
            let peer = relay.peer.expect("it has an identity");
            assert_eq!(peer.to_string(), ID);
            let circuit = relay.circuit(peer).to_string();
            assert_eq!(circuit, format!("{}/p2p-circuit", address.trim().replace("ID", ID)));
        }
        assert_eq!(one("ws://127.0.0.1:9091").unwrap().peer, None);
    }

    #[test]
    fn refuses_invalid_addresses_and_names_a_remedy() {
        for (address, remedy) in [
            ("", "use one such as ws://"),
            ("localhost:9091", "use one such as ws://"),
            ("http://relay.example.org", "use ws://relay.example.org"),
            ("/ip4/127.0.0.1/tcp/9091/ws", "the relay prints its full address"),
            (
                "/ip4/127.0.0.1/tcp/9091/ws/p2p/nonsense",
                "does not end in the relay's identity",
            ),
            ("/p2p/ID", "does not begin with a host and a port"),
            (
                "/ip4/127.0.0.1/udp/9091/p2p/ID",
                "does not begin with a host and a port",
            ),
            (
                "/ip4/127.0.0.1/tcp/1/x-parity-ws/%2F%20HTTP%0D%0A/p2p/ID",
                "must be percent-encoded",
            ),
            ("/ip4/127.0.0.1/tcp/1/x-parity-ws/%40other/p2p/ID", "must begin with /"),
            ("/dns/a\r\nb/tcp/1/ws/p2p/ID", "is not the name of a host"),
            ("/ip4/127.0.0.1/tcp/0/ws/p2p/ID", "its port is 0"),
            ("/ip4/127.0.0.1/tcp/9091/http/p2p/ID", "must continue with /ws"),
            (
                "/ip4/127.0.0.1/tcp/9091/ws/p2p/ID/p2p-circuit/p2p/ID",
                "leads through another relay",
            ),
        ] {
            let error = one(address).expect_err(address);
            assert!(error.contains(remedy), "{address}: {error}");
        }
    }

    #[test]
    fn an_error_does_not_quote_the_invitation_of_a_link() {
        for link in [
            "https://example.org/#join=SECRET",
            "example.org/#join=SECRET",
            "#join=SECRET",
            "http://example.org/%23join=SECRET",
        ] {
            let error = one(link).expect_err(link);
            assert!(!error.to_uppercase().contains("SECRET"), "{error}");
        }
    }

    #[test]
    fn dials_the_url_that_was_given() {
        for url in [
            "ws://192.168.1.20:9091",
            "wss://[2001:db8::1]",
            "wss://relay.example.org:444/a/b",
        ] {
            assert_eq!(websocket_url(&one(url).unwrap().address).as_deref(), Some(url));
        }
        let url = |address: &str| websocket_url(&address.parse().unwrap());
        assert_eq!(
            url("/dns4/example.org/tcp/443/tls/ws").as_deref(),
            Some("wss://example.org")
        );
        assert_eq!(url("/dns4/example.org/tcp/443"), None);
    }

    #[test]
    fn finds_the_relay_of_an_address() {
        let relay = format!("/ip4/127.0.0.1/tcp/9091/ws/p2p/{ID}");
        for (address, through) in [
            (relay.clone(), None),
            (format!("{relay}/p2p-circuit"), Some(ID)),
            (format!("{relay}/p2p-circuit/p2p/{OTHER}"), Some(ID)),
            (format!("{relay}/p2p-circuit/webrtc/p2p/{OTHER}"), Some(ID)),
            (format!("{relay}/p2p-circuit/p2p/{OTHER}/p2p-circuit"), Some(OTHER)),
            (format!("/webrtc/p2p/{OTHER}"), None),
            (format!("/webrtc/p2p/{OTHER}/p2p-circuit"), Some(OTHER)),
        ] {
            let found = relay_of(&address.parse().unwrap());
            assert_eq!(found.map(|peer| peer.to_string()).as_deref(), through, "{address}");
        }
    }

    #[test]
    fn refuses_two_addresses_of_one_relay() {
        let address = |id: &str, port: u16| format!("/ip4/127.0.0.1/tcp/{port}/ws/p2p/{id}");
        let url = |port: u16| format!("ws://127.0.0.1:{port}");
        assert_eq!(parse(&[url(1), url(1), url(2)]).unwrap().len(), 2);
        assert!(parse(&[url(1), address(ID, 1)]).is_err());
        assert_eq!(
            parse(&[address(ID, 1), address(ID, 1), address(OTHER, 2)])
                .unwrap()
                .len(),
            2
        );
        let error = parse(&[address(ID, 1), address(ID, 2)]).unwrap_err();
        assert!(matches!(error, OpenError::InvalidRelayAddress { reason, .. } if reason.contains("same relay")));
        let many = (1..=RELAYS_MAX as u16 + 1)
            .map(|port| address(ID, port))
            .collect::<Vec<_>>();
        assert_eq!(
            parse(&many),
            Err(OpenError::TooManyRelays {
                count: RELAYS_MAX + 1,
                max: RELAYS_MAX
            })
        );
    }
}
