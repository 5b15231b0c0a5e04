//! The address of each client: that of its socket, or the one that a trusted proxy names.

use std::{collections::HashSet, net::IpAddr, sync::Mutex};

use hyper::{HeaderMap, Method, Request, Uri, header::HeaderName};
use soketto::handshake::http::is_upgrade_request;

use super::proxies::TrustedProxies;
use crate::source::Source;

/// The header in which an HTTP proxy names its client.
const FORWARDED_FOR: &str = "x-forwarded-for";

/// Maximum number of addresses for which a warning is logged. Any client can cause such a warning.
const WARNED_MAX: usize = 16;

/// The trusted proxies, and warnings about proxies that are set up wrongly.
#[derive(Debug)]
pub(super) struct ClientAddresses {
    trusted: TrustedProxies,
    /// See [`Options::client_address_header`](crate::Options::client_address_header).
    header: Option<String>,
    /// The addresses for which a warning has been logged.
    warned: Mutex<HashSet<IpAddr>>,
}

/// The addresses at the other end of a connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct Remote {
    /// The address of the socket.
    pub(super) socket: IpAddr,
    /// The address in the PROXY protocol header. Without such a header, the same as `socket`.
    pub(super) claimed: IpAddr,
}

impl ClientAddresses {
    pub(super) fn new(trusted: TrustedProxies, header: Option<String>) -> Self {
        Self {
            trusted,
            header,
            warned: Mutex::default(),
        }
    }

    pub(super) fn trusts(&self, address: IpAddr) -> bool {
        self.trusted.contains(address)
    }

    /// Returns the source to which a connection is counted until the client's address is known. A
    /// trusted proxy counts as the relay's own machine, which has no limits per address.
    pub(super) fn initial_source(&self, address: IpAddr) -> Source {
        if self.trusts(address) {
            Source::LOCAL
        } else {
            Source::from(address)
        }
    }

    /// Returns the address of the client that sent a request. Only a trusted proxy may name the
    /// client. From any other address, the header is ignored.
    pub(super) fn address<B>(&self, remote: Remote, request: &Request<B>) -> IpAddr {
        let is_direct = remote.claimed == remote.socket;
        let name = self.header.as_deref().unwrap_or(FORWARDED_FOR);
        let mut addresses = forwarded_for(request.headers(), name);
        if self.header.is_some() {
            // The proxy has written only the last one.
            addresses = addresses.and_then(|all| all.rsplit(',').next().map(String::from));
        }
        match addresses {
            Some(forwarded_for) if self.trusts(remote.claimed) => {
                return self.trusted.client(remote.claimed, &forwarded_for);
            }
            Some(_) if is_direct => self.warn_untrusted_proxy(remote.socket, "a header with the address of a client"),
            // Health checks and requests for metrics are often the proxy's own, or come from the
            // machine of the proxy.
            None if is_direct && self.trusts(remote.socket) && is_member_request(request) => {
                self.warn_missing_client_address(remote.socket);
            }
            _ => {}
        }
        remote.claimed
    }

    /// Warns about a proxy that is not trusted: all its clients share the limits of one address.
    pub(super) fn warn_untrusted_proxy(&self, from: IpAddr, header: &str) {
        if self.try_mark_warned(from) {
            tracing::warn!(
                "{from} sent {header} but is not a trusted proxy: all clients behind it count as one. If it is your \
                 proxy, start the relay with --trusted-proxy {from}"
            );
        }
    }

    /// Warns about a trusted proxy that does not send the client's address: all its clients count
    /// as one.
    fn warn_missing_client_address(&self, from: IpAddr) {
        if self.try_mark_warned(from) {
            tracing::warn!(
                "the trusted proxy {from} did not send its client's address: all clients behind it count as one. \
                 Make it send {} or the PROXY protocol",
                self.header.as_deref().unwrap_or("X-Forwarded-For")
            );
        }
    }

    fn try_mark_warned(&self, from: IpAddr) -> bool {
        let Ok(mut warned) = self.warned.lock() else {
            return false;
        };
        warned.len() < WARNED_MAX && warned.insert(from)
    }
}

/// Returns whether an HTTP proxy forwarded the request. Some proxies add only one of these headers.
pub(super) fn is_forwarded(headers: &HeaderMap) -> bool {
    let names = [
        FORWARDED_FOR,
        "forwarded",
        "via",
        "x-real-ip",
        "x-forwarded-host",
        "x-forwarded-proto",
    ];
    names.iter().any(|name| headers.contains_key(*name))
}

/// Returns whether a header, `Host` or `Origin`, names another machine. A browser on this machine
/// sends such requests for pages of other sites, also after DNS rebinding.
pub(super) fn names_other_machine(headers: &HeaderMap, name: HeaderName) -> bool {
    let is_loopback = |host: &str| {
        let ip = host.trim_matches(['[', ']']).parse::<IpAddr>();
        host == "localhost" || host.ends_with(".localhost") || ip.is_ok_and(|ip| ip.is_loopback())
    };
    let uri = headers.get(name).map(|value| Uri::try_from(value.as_bytes()));
    uri.is_some_and(|uri| !uri.is_ok_and(|uri| uri.host().is_some_and(is_loopback)))
}

fn is_member_request<B>(request: &Request<B>) -> bool {
    request.method() == Method::POST || is_upgrade_request(request)
}

/// Returns the values of all headers of a request with this name, in their order. Bytes that are
/// not valid text are replaced, not dropped: they come from the client, and the proxy's own entry
/// stands after them.
fn forwarded_for(headers: &HeaderMap, name: &str) -> Option<String> {
    let values = headers.get_all(name).iter();
    let values = values.map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned());
    let values = values.collect::<Vec<_>>();
    (!values.is_empty()).then(|| values.join(","))
}

#[cfg(test)]
mod tests {
    use hyper::header::HeaderValue;

    use super::*;

    fn headers(forwarded_for: &[&[u8]]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for value in forwarded_for {
            headers.append(FORWARDED_FOR, HeaderValue::from_bytes(value).unwrap());
        }
        headers
    }

    #[test]
    fn joins_the_forwarded_addresses_of_all_headers() {
        let several = headers(&[b"192.0.2.1", b"192.0.2.2"]);
        assert_eq!(forwarded_for(&several, FORWARDED_FOR).unwrap(), "192.0.2.1,192.0.2.2");
        assert_eq!(forwarded_for(&headers(&[]), FORWARDED_FOR), None);
    }

    #[test]
    fn invalid_text_does_not_hide_the_address_from_the_proxy() {
        let joined = forwarded_for(&headers(&[b"\xff, 192.0.2.1"]), FORWARDED_FOR).unwrap();
        assert!(joined.ends_with(", 192.0.2.1"), "{joined}");
    }

    #[test]
    fn a_named_header_takes_the_place_of_the_forwarded_addresses() {
        let proxy: IpAddr = "172.16.0.2".parse().unwrap();
        let remote = Remote {
            socket: proxy,
            claimed: proxy,
        };
        let trusted = TrustedProxies::new(vec!["0.0.0.0/0".parse().unwrap()]);
        let clients = ClientAddresses::new(trusted, Some("Fly-Client-IP".into()));
        // Fly.io appends the app's own address (fly.io/docs/networking/request-headers).
        let mut request = Request::new(());
        *request.headers_mut() = headers(&[b"203.0.113.9, 192.0.2.1"]);
        assert_eq!(clients.address(remote, &request), proxy);
        for address in ["198.51.100.1", "203.0.113.9"] {
            request
                .headers_mut()
                .append("fly-client-ip", HeaderValue::from_static(address));
            assert_eq!(clients.address(remote, &request).to_string(), address);
        }
    }

    #[test]
    fn only_a_trusted_proxy_names_the_client() {
        let proxy: IpAddr = "192.0.2.1".parse().unwrap();
        let mut request = Request::new(());
        *request.headers_mut() = headers(&[b"203.0.113.9"]);
        let remote = Remote {
            socket: proxy,
            claimed: proxy,
        };
        for (trusted, client) in [
            (vec!["192.0.2.1".parse().unwrap()], "203.0.113.9"),
            (vec![], "192.0.2.1"),
        ] {
            let clients = ClientAddresses::new(TrustedProxies::new(trusted), None);
            assert_eq!(clients.address(remote, &request), client.parse::<IpAddr>().unwrap());
        }
    }
}
