//! Trusted proxies: reverse proxies from which the relay accepts the address of the client.

use std::{net::IpAddr, str::FromStr};

/// An IP address, or a network in CIDR notation: `127.0.0.1`, `10.0.0.0/8`, `2001:db8::/32`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct AddressRange {
    network: IpAddr,
    prefix: u32,
}

/// The error for a text that is not a valid [`AddressRange`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("give an IP address, or a network such as 10.0.0.0/8")]
pub struct InvalidRange;

impl AddressRange {
    /// Returns whether the range contains the address. An IPv4-mapped IPv6 address counts as its
    /// IPv4 address.
    pub fn contains(&self, ip: IpAddr) -> bool {
        let ip = ip.to_canonical();
        bits(ip).1 == bits(self.network).1 && self.network_bits(ip) == self.network_bits(self.network)
    }

    /// Returns the network part of an address: its first `prefix` bits.
    fn network_bits(&self, ip: IpAddr) -> u128 {
        let (value, length) = bits(ip);
        value.checked_shr(length - self.prefix).unwrap_or(0)
    }
}

/// Returns an address as a number, and its length in bits.
fn bits(ip: IpAddr) -> (u128, u32) {
    match ip {
        IpAddr::V4(ip) => (u128::from(ip.to_bits()), 32),
        IpAddr::V6(ip) => (ip.to_bits(), 128),
    }
}

impl FromStr for AddressRange {
    type Err = InvalidRange;

    fn from_str(text: &str) -> Result<Self, InvalidRange> {
        let (network, prefix) = match text.split_once('/') {
            Some((network, prefix)) => (network, Some(prefix)),
            None => (text, None),
        };
        let network: IpAddr = network.parse().map_err(|_| InvalidRange)?;
        let length = bits(network).1;
        let prefix = prefix.map_or(Ok(length), str::parse).map_err(|_| InvalidRange)?;
        if prefix > length {
            return Err(InvalidRange);
        }
        // Clients are compared by their canonical addresses, in which `::ffff:1.2.3.4` is
        // `1.2.3.4`.
        let network = network.to_canonical();
        let prefix = prefix.checked_sub(length - bits(network).1).ok_or(InvalidRange)?;
        Ok(Self { network, prefix })
    }
}

/// The trusted proxies. The list may be empty.
#[derive(Clone, Debug, Default)]
pub(crate) struct TrustedProxies(Vec<AddressRange>);

impl TrustedProxies {
    pub(crate) fn new(ranges: Vec<AddressRange>) -> Self {
        Self(ranges)
    }

    pub(crate) fn contains(&self, ip: IpAddr) -> bool {
        self.0.iter().any(|range| range.contains(ip))
    }

    /// Returns the client behind a trusted proxy, from the proxy's `X-Forwarded-For`. Each proxy
    /// appends the address of its own client, and the first client may have sent any addresses
    /// before those. The result is therefore the last address that does not belong to a trusted
    /// proxy.
    pub(crate) fn client(&self, proxy: IpAddr, forwarded_for: &str) -> IpAddr {
        let mut client = proxy;
        for hop in forwarded_for.rsplit(',') {
            match forwarded_address(hop.trim()) {
                Some(address) => client = address,
                // Not an address: the result is the last known proxy.
                None => break,
            }
            if !self.contains(client) {
                break;
            }
        }
        client
    }
}

/// Parses an address from `X-Forwarded-For`. Some proxies add the client's port.
fn forwarded_address(text: &str) -> Option<IpAddr> {
    let with_port = || text.parse::<std::net::SocketAddr>().map(|address| address.ip());
    let in_brackets = || text.strip_prefix('[')?.strip_suffix(']')?.parse().ok();
    text.parse().or_else(|_| with_port()).ok().or_else(in_brackets)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn a_range_contains_only_its_own_addresses() {
        for (range, inside, outside) in [
            ("127.0.0.1", "127.0.0.1", "127.0.0.2"),
            ("127.0.0.1", "::ffff:127.0.0.1", "::1"),
            ("10.0.0.0/8", "10.255.1.2", "11.0.0.0"),
            ("10.1.2.3/8", "10.9.9.9", "9.0.0.0"),
            ("0.0.0.0/0", "203.0.113.9", "2001:db8::1"),
            ("::/0", "2001:db8::1", "203.0.113.9"),
            ("2001:db8::/33", "2001:db8:7fff::1", "2001:db8:8000::1"),
            ("::1/128", "::1", "::2"),
            ("::ffff:127.0.0.1", "127.0.0.1", "127.0.0.2"),
            ("::ffff:10.0.0.0/104", "::ffff:10.9.9.9", "11.0.0.0"),
        ] {
            let parsed: AddressRange = range.parse().unwrap();
            assert!(parsed.contains(ip(inside)), "{range} {inside}");
            assert!(!parsed.contains(ip(outside)), "{range} {outside}");
        }
        for text in [
            "",
            "localhost",
            "10.0.0.0/33",
            "10.0.0.0/",
            "10.0.0.0/-1",
            "::/129",
            "10.0.0.0/8/8",
        ] {
            assert_eq!(text.parse::<AddressRange>(), Err(InvalidRange), "{text}");
        }
    }

    #[test]
    fn the_client_is_the_last_address_that_is_not_a_trusted_proxy() {
        let trusted = TrustedProxies::new(vec!["127.0.0.1".parse().unwrap(), "10.0.0.0/8".parse().unwrap()]);
        for (forwarded_for, client) in [
            ("203.0.113.9", "203.0.113.9"),
            ("198.51.100.1, 203.0.113.9", "203.0.113.9"),
            ("127.0.0.1,203.0.113.9 , 10.1.1.1", "203.0.113.9"),
            ("203.0.113.9:5000", "203.0.113.9"),
            ("2001:db8::1", "2001:db8::1"),
            ("[2001:db8::1]", "2001:db8::1"),
            ("[2001:db8::1]:443", "2001:db8::1"),
            ("203.0.113.9, unknown, 10.1.1.1", "10.1.1.1"),
            ("10.2.2.2, 10.1.1.1", "10.2.2.2"),
            ("", "127.0.0.1"),
            ("unknown", "127.0.0.1"),
        ] {
            assert_eq!(
                trusted.client(ip("127.0.0.1"), forwarded_for),
                ip(client),
                "{forwarded_for}"
            );
        }
    }
}
