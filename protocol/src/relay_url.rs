//! URLs of relays, such as `ws://192.168.1.20:9091` and `wss://relay.example.org/gossip`. People
//! type URLs; libp2p uses multiaddresses.

use alloc::{borrow::ToOwned as _, format, string::String};
use core::net::{Ipv4Addr, Ipv6Addr};

use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

/// The longest name in DNS, in bytes (RFC 1035, section 2.3.4).
const HOST_BYTES_MAX: usize = 253;

/// The longest path in bytes: room for a prefix and a secret part.
const PATH_BYTES_MAX: usize = 256;

/// How many characters of another party's text are shown: enough for a reason and a remedy.
const PRINTED_CHARS_MAX: usize = 240;

/// Returns the multiaddress of a URL, without the relay's identity. `None` for a text that is no
/// URL.
///
/// # Errors
/// If no relay can be reached at this URL, returns the reason and a remedy.
pub fn to_multiaddress(url: &str) -> Option<Result<String, String>> {
    let (scheme, rest) = url.split_once(':')?;
    let rest = rest.strip_prefix("//")?;
    Some(match scheme.to_ascii_lowercase().as_str() {
        "ws" => parse_after_scheme(rest, "ws", 80),
        "wss" => parse_after_scheme(rest, "wss", 443),
        "http" => Err(format!("relays speak WebSocket; use ws://{}", quotable(rest))),
        "https" => Err(format!("relays speak WebSocket; use wss://{}", quotable(rest))),
        _ => Err("its scheme must be ws:// or wss://".into()),
    })
}

/// Returns the start of an address that a message may quote. If it is a link by mistake, the rest
/// has its invitation.
pub fn quotable(address: &str) -> &str {
    &address[..address.find(['?', '#', '%']).unwrap_or(address.len())]
}

fn parse_after_scheme(rest: &str, scheme: &str, default_port: u16) -> Result<String, String> {
    let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    if path.contains(['?', '#']) {
        return Err("it must end with the path; remove the part from ? or # on".into());
    }
    check_path(path)?;
    if authority.contains('@') {
        return Err("relays have no users and passwords; remove the part before the @".into());
    }
    let (host, port) = split_port(authority)?;
    let port = match port {
        None => default_port,
        Some(digits) => match digits.parse() {
            Ok(port) if port > 0 => port,
            _ => return Err(format!("`{digits}` is not a port; use a number from 1 to 65535")),
        },
    };
    let socket = match path {
        "" | "/" => scheme.to_owned(),
        // `x-parity-ws` is libp2p's name for a WebSocket with a path. The path is percent-encoded,
        // because a slash would begin the next part of the multiaddress.
        path => format!("x-parity-{scheme}/{}", utf8_percent_encode(path, NON_ALPHANUMERIC)),
    };
    Ok(format!("{host}/tcp/{port}/{socket}"))
}

/// Returns the host as the first part of a multiaddress, and the port if there is one.
fn split_port(authority: &str) -> Result<(String, Option<&str>), String> {
    if let Some(bracketed) = authority.strip_prefix('[') {
        let (ip, port) = bracketed
            .split_once(']')
            .ok_or("the ] after the IPv6 address is missing")?;
        let ip: Ipv6Addr = ip.parse().map_err(|_| format!("`{ip}` is not an IPv6 address"))?;
        return match port.strip_prefix(':') {
            None if !port.is_empty() => Err("after the ] it must continue with a port or a path".into()),
            port => Ok((format!("/ip6/{ip}"), port)),
        };
    }
    let (host, port) = match authority.split_once(':') {
        Some((host, port)) => (host, Some(port)),
        None => (authority, None),
    };
    if port.is_some_and(|port| port.contains(':')) {
        return Err(format!("put an IPv6 address in brackets, as in [{authority}]"));
    }
    if host.parse::<Ipv4Addr>().is_ok() {
        return Ok((format!("/ip4/{host}"), port));
    }
    check_host(host)?;
    Ok((format!("/dns/{host}"), port))
}

/// Checks the name of a host. Clients write it into an HTTP header as it is.
///
/// # Errors
/// If it is no name, returns the reason.
pub fn check_host(host: &str) -> Result<(), String> {
    // Nearly all characters beyond ASCII pass, and the browser checks such international names.
    // A full check needs Unicode's tables, which would make the WebAssembly module larger.
    let is_allowed = |char: char| match char {
        '-' | '_' | '.' => true,
        '\u{a1}'.. => char != char::REPLACEMENT_CHARACTER && !char.is_whitespace(),
        _ => char.is_ascii_alphanumeric(),
    };
    if host.is_empty() || host.len() > HOST_BYTES_MAX || !host.chars().all(is_allowed) {
        return Err(format!("`{}` is not the name of a host", printable(host)));
    }
    Ok(())
}

/// Checks the path of a relay. Clients write it into the request line as it is, so a space or a
/// line break would let the author of an invitation add requests.
///
/// # Errors
/// If it is not a path of RFC 3986, section 3.3, returns the reason and a remedy.
pub fn check_path(path: &str) -> Result<(), String> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"/-._~%!$&'()*+,;=:@".contains(&byte);
    if path.len() > PATH_BYTES_MAX {
        Err(format!(
            "its path is longer than {PATH_BYTES_MAX} bytes; use a shorter one"
        ))
    } else if !path.bytes().all(is_allowed) || !path.is_empty() && !path.starts_with('/') {
        Err("its path must begin with /, and special characters in it must be percent-encoded".into())
    } else {
        Ok(())
    }
}

/// Returns the beginning of a text from another party, without control characters. A terminal would
/// execute those.
pub fn printable(text: &str) -> String {
    let mut chars = text.trim().chars().map(|char| match char {
        // Line separators, and the marks that reverse the direction of text.
        '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => ' ',
        char if char.is_control() => ' ',
        char => char,
    });
    let mut printable: String = chars.by_ref().take(PRINTED_CHARS_MAX).collect();
    printable.extend(chars.next().map(|_| '…'));
    printable
}

/// Returns the URL of a WebSocket's multiaddress, without the relay's identity. `None` for other
/// addresses.
pub fn from_multiaddress(address: &str) -> Option<String> {
    let mut parts = address.strip_prefix('/')?.split('/');
    let host = match (parts.next()?, parts.next()?) {
        ("ip6", ip) => format!("[{ip}]"),
        ("ip4" | "dns" | "dns4" | "dns6", host) => host.to_owned(),
        _ => return None,
    };
    let ("tcp", port) = (parts.next()?, parts.next()?) else {
        return None;
    };
    let (scheme, path) = match (parts.next()?, parts.next()) {
        ("ws", _) => ("ws", None),
        ("wss", _) | ("tls", Some("ws")) => ("wss", None),
        ("x-parity-ws", path) => ("ws", path),
        ("x-parity-wss", path) => ("wss", path),
        _ => return None,
    };
    let path = percent_decode_str(path.unwrap_or_default()).decode_utf8().ok()?;
    Some(from_parts(scheme, &host, port.parse().ok()?, &path))
}

/// Returns a URL, without the default port of `ws` or `wss` and without the path `/`.
pub fn from_parts(scheme: &str, host: &str, port: u16, path: &str) -> String {
    let path = if path == "/" { "" } else { path };
    match (scheme, port) {
        ("ws", 80) | ("wss", 443) => format!("{scheme}://{host}{path}"),
        _ => format!("{scheme}://{host}:{port}{path}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn converts_urls_to_multiaddresses_and_back() {
        for (url, address, normalized) in [
            ("ws://192.168.1.20:9091", "/ip4/192.168.1.20/tcp/9091/ws", None),
            (
                "WS://localhost:9091/",
                "/dns/localhost/tcp/9091/ws",
                Some("ws://localhost:9091"),
            ),
            ("ws://relay.local", "/dns/relay.local/tcp/80/ws", None),
            ("ws://relay.local:443", "/dns/relay.local/tcp/443/ws", None),
            ("ws://[::1]:9091", "/ip6/::1/tcp/9091/ws", None),
            ("wss://[2001:db8::1]", "/ip6/2001:db8::1/tcp/443/wss", None),
            (
                "wss://relay.example.org:443",
                "/dns/relay.example.org/tcp/443/wss",
                Some("wss://relay.example.org"),
            ),
            (
                "wss://relay.example.org/a/b%20c",
                "/dns/relay.example.org/tcp/443/x-parity-wss/%2Fa%2Fb%2520c",
                None,
            ),
            ("wss://müsli.example:8443", "/dns/müsli.example/tcp/8443/wss", None),
        ] {
            assert_eq!(to_multiaddress(url).unwrap().unwrap(), address);
            assert_eq!(from_multiaddress(address).unwrap(), normalized.unwrap_or(url));
        }
    }

    #[test]
    fn converts_multiaddresses_to_urls() {
        for (address, url) in [
            ("/ip4/127.0.0.1/tcp/9091/ws/p2p/12D3KooW", Some("ws://127.0.0.1:9091")),
            (
                "/dns4/relay.example.org/tcp/443/tls/ws",
                Some("wss://relay.example.org"),
            ),
            (
                "/dns6/relay.example.org/tcp/443/x-parity-ws/%2Fx",
                Some("ws://relay.example.org:443/x"),
            ),
            ("/dns/relay.example.org/tcp/443/x-parity-ws/%ff", None),
            ("/ip4/127.0.0.1/tcp/9091", None),
            ("/ip4/127.0.0.1/udp/9091/quic-v1", None),
            ("", None),
        ] {
            assert_eq!(from_multiaddress(address).as_deref(), url, "{address}");
        }
    }

    #[test]
    fn refuses_invalid_urls_and_names_a_remedy() {
        for (url, remedy) in [
            ("http://relay.example.org/x", "use ws://relay.example.org/x"),
            ("HTTPS://relay.example.org", "use wss://relay.example.org"),
            ("tcp://relay.example.org", "must be ws:// or wss://"),
            ("ws://", "`` is not the name of a host"),
            ("ws://:9091", "`` is not the name of a host"),
            ("ws://a b", "`a b` is not the name of a host"),
            ("ws://host:0", "`0` is not a port"),
            ("ws://host:", "`` is not a port"),
            ("ws://host:99999", "`99999` is not a port"),
            ("ws://host:9091?key=1", "remove the part from ?"),
            ("ws://host/ HTTP/1.1\r\n\r\nPOST /admin", "must be percent-encoded"),
            ("ws://host/a\\b", "must be percent-encoded"),
            ("ws://a\u{85}b", "`a b` is not the name of a host"),
            ("ws://me:secret@host", "remove the part before the @"),
            ("ws://::1", "in brackets"),
            ("ws://[::1", "the ] after"),
            ("ws://[::1]9091", "after the ]"),
            ("ws://[host]", "`host` is not an IPv6 address"),
        ] {
            let error = to_multiaddress(url).unwrap().expect_err(url);
            assert!(error.contains(remedy), "{url}: {error}");
        }
        for text in ["", "localhost:9091", "/ip4/127.0.0.1/tcp/9091/ws"] {
            assert_eq!(to_multiaddress(text), None);
        }
    }
}
