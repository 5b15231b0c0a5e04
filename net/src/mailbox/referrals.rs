//! The hosts to which a relay may send a member.

use crate::transport::address::RelayAddress;

/// The hosts of a cluster that the application trusts. A relay may name any address, so without
/// this list it could make members send requests into their own networks.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Referrals(Vec<String>);

impl Referrals {
    /// Allows these hosts: names, IP addresses (IPv6 in brackets), or `*.example.org` for all names
    /// below one.
    pub fn new(hosts: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self(hosts.into_iter().map(|host| host.into().to_ascii_lowercase()).collect())
    }

    /// Returns whether the relay with this mailbox URL may refer to another. One with TLS may only
    /// name others with TLS.
    pub(super) fn allows(&self, from_url: &str, to: &RelayAddress) -> bool {
        let host = to.host().unwrap_or_default().to_ascii_lowercase();
        let is_name = !host.ends_with(|char: char| char.is_ascii_digit() || char == ']');
        let matches = |allowed: &String| match allowed.strip_prefix('*') {
            Some(suffix) => is_name && suffix.starts_with('.') && host.ends_with(suffix),
            None => *allowed == host,
        };
        self.0.iter().any(matches) && (to.text.starts_with("wss:") || !from_url.starts_with("https:"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::address::parse_one;

    #[test]
    fn allows_only_the_listed_hosts_and_never_drops_tls() {
        let referrals = Referrals::new(["*.Relays.example.org", "10.0.0.2", "[::1]", "*.0.1"]);
        for (from, to, is_allowed) in [
            ("https://a", "wss://eu.relays.example.org/x", true),
            ("https://a", "ws://eu.relays.example.org", false),
            ("https://a", "wss://evil-relays.example.org", false),
            ("https://a", "wss://relays.example.org.evil.net", false),
            ("http://a", "ws://10.0.0.2:9091", true),
            ("http://a", "ws://[::1]:9091", true),
            ("http://a", "ws://127.0.0.1:9091", false),
        ] {
            assert_eq!(referrals.allows(from, &parse_one(to).unwrap()), is_allowed, "{to}");
            assert!(!Referrals::default().allows(from, &parse_one(to).unwrap()));
        }
    }
}
