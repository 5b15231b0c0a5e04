//! The source of a connection or a request, to which limits apply: its address, and the subject of
//! its token if it has one.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use libp2p::{Multiaddr, multiaddr::Protocol};

/// Prefix length of an IPv6 network. A household or a single rented server controls all addresses
/// of a /64 network.
const SUBNET_BITS: u32 = 64;

/// Prefix length of an IPv6 site, which contains 65,536 such networks. Providers assign a /48 to
/// single customers.
const SITE_BITS: u32 = 48;

/// A subject, an IPv4 address, or the /64 network of an IPv6 address.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Source(Kind);

/// A subject, an IPv4 address, or the /48 network of an IPv6 address.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) struct Site(Kind);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
enum Kind {
    Address(IpAddr),
    /// The hash of its name.
    Subject([u8; 16]),
}

/// The limits of a /48 site, as a multiple of the limits of one /64 network.
const SITE_SHARES: usize = 4;

impl Site {
    /// Returns the site's limits as a multiple of the limits of one source.
    pub(crate) fn shares(self) -> usize {
        if matches!(self.0, Kind::Address(IpAddr::V6(_))) {
            SITE_SHARES
        } else {
            1
        }
    }
}

impl Source {
    /// The relay's own machine. Limits per address do not apply to it.
    pub(crate) const LOCAL: Self = Self(Kind::Address(IpAddr::V4(Ipv4Addr::LOCALHOST)));

    /// Returns the source of an address from the swarm.
    pub(crate) fn of(address: &Multiaddr) -> Self {
        // Every TCP connection has an IP address, so the default is never used.
        Self::from(ip_of(address).unwrap_or(Ipv4Addr::UNSPECIFIED.into()))
    }

    pub(crate) fn subject(name: &str) -> Self {
        let hash = blake3::hash(name.as_bytes());
        Self(Kind::Subject(std::array::from_fn(|at| hash.as_bytes()[at])))
    }

    /// Returns the source of a subject's token at this address. Slots and rates count by that, so
    /// that a stolen token cannot use up those of its owner.
    pub(crate) fn holder_of(self, subject: &str) -> Self {
        Self::subject(&format!("{:?} {subject}", self.site()))
    }

    pub(crate) fn site(self) -> Site {
        Site(match self.0 {
            Kind::Address(ip) => Kind::Address(network(ip, SITE_BITS)),
            subject => subject,
        })
    }

    /// Returns whether this is the relay's own machine. It has no limits per address: without
    /// `--trusted-proxy`, all clients of a proxy on this machine come from it.
    pub(crate) fn is_local(self) -> bool {
        matches!(self.0, Kind::Address(ip) if ip.is_loopback())
    }
}

#[cfg(feature = "cluster")]
impl Source {
    /// Returns 17 bytes: whether it is a subject, and its hash or its address.
    pub(crate) fn to_bytes(self) -> Vec<u8> {
        match self.0 {
            Kind::Address(IpAddr::V4(ip)) => [&[0][..], &ip.to_ipv6_mapped().octets()].concat(),
            Kind::Address(IpAddr::V6(ip)) => [&[0][..], &ip.octets()].concat(),
            Kind::Subject(hash) => [&[1][..], &hash].concat(),
        }
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (kind, bytes) = bytes.split_first()?;
        let bytes: [u8; 16] = bytes.try_into().ok()?;
        Some(match kind {
            0 => IpAddr::from(bytes).into(),
            _ => Self(Kind::Subject(bytes)),
        })
    }
}

impl From<IpAddr> for Source {
    fn from(ip: IpAddr) -> Self {
        let ip = ip.to_canonical();
        // Loopback addresses are kept whole. Masking would turn ::1 into ::.
        Self(Kind::Address(if ip.is_loopback() {
            ip
        } else {
            network(ip, SUBNET_BITS)
        }))
    }
}

/// Returns the IP address in an address from the swarm. IPv4 addresses in IPv6 notation become
/// IPv4.
pub(crate) fn ip_of(address: &Multiaddr) -> Option<IpAddr> {
    address.iter().find_map(|part| match part {
        Protocol::Ip4(ip) => Some(ip.into()),
        Protocol::Ip6(ip) => Some(ip.to_canonical()),
        _ => None,
    })
}

fn network(ip: IpAddr, bits: u32) -> IpAddr {
    match ip {
        IpAddr::V6(ip) if !ip.is_loopback() => {
            IpAddr::V6(Ipv6Addr::from_bits(ip.to_bits() & (u128::MAX << (128 - bits))))
        }
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(address: &str) -> Source {
        Source::of(&address.parse().unwrap())
    }

    #[test]
    fn each_ipv4_address_is_a_source_in_any_notation() {
        let one = source("/ip4/198.51.100.7/tcp/50000/ws");
        assert_eq!(one, source("/ip6/::ffff:198.51.100.7/tcp/40000"));
        assert_ne!(one, source("/ip4/198.51.100.8/tcp/50000"));
        assert_ne!(one.site(), source("/ip4/198.51.100.8/tcp/50000").site());
    }

    #[test]
    fn ipv6_addresses_are_grouped_by_network_and_site() {
        let one = source("/ip6/2001:db8:1:2::1/tcp/1");
        assert_eq!(one, source("/ip6/2001:db8:1:2:3::1/tcp/1"));
        let neighbour = source("/ip6/2001:db8:1:3::1/tcp/1");
        assert_ne!(one, neighbour);
        assert_eq!(one.site(), neighbour.site());
        assert_ne!(one.site(), source("/ip6/2001:db8:2:2::1/tcp/1").site());
    }

    #[test]
    fn only_loopback_addresses_are_local() {
        for address in ["/ip4/127.0.0.1/tcp/1", "/ip4/127.3.2.1/tcp/1", "/ip6/::1/tcp/1"] {
            assert!(source(address).is_local(), "{address}");
        }
        for address in ["/ip4/192.168.0.1/tcp/1", "/ip6/::2/tcp/1"] {
            assert!(!source(address).is_local(), "{address}");
        }
    }
}
