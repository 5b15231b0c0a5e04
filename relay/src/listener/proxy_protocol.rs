//! The PROXY protocol: a header at the start of a connection, in which a TCP proxy names the
//! address of its client. Versions 1 (a line of text) and 2 (binary), as specified in HAProxy's
//! `proxy-protocol.txt`.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
};

use futures::{AsyncBufRead, AsyncBufReadExt as _, AsyncReadExt as _};

const PREFIX_V1: &[u8] = b"PROXY ";
const SIGNATURE_V2: &[u8; 12] = b"\r\n\r\n\0\r\nQUIT\n";

/// Maximum length of a version 1 header, including the line end.
const LINE_BYTES_MAX: u64 = 107;

/// Maximum number of bytes after the first 16 of a version 2 header. Addresses need up to 36;
/// proxies may add further fields.
const REST_BYTES_MAX: u16 = 2_048;

/// Returns whether the connection begins with a PROXY protocol header, and not, for example, with
/// an HTTP request. It looks at up to two bytes, and consumes none.
pub(super) async fn is_next(socket: &mut (impl AsyncBufRead + Unpin)) -> io::Result<bool> {
    let bytes = socket.fill_buf().await?;
    // `POST` also begins with `P`, so the second byte decides. If only `P` has arrived, it counts
    // as a header.
    let is_v1 = bytes.first() == PREFIX_V1.first() && bytes.get(1).is_none_or(|second| *second == PREFIX_V1[1]);
    Ok(is_v1 || bytes.first() == SIGNATURE_V2.first())
}

/// Reads the header and no byte after it. Returns `None` if the connection is the proxy's own, such
/// as a health check, or if the proxy does not know its client.
pub(super) async fn read(socket: &mut (impl AsyncBufRead + Unpin)) -> io::Result<Option<IpAddr>> {
    if socket.fill_buf().await?.first() == PREFIX_V1.first() {
        read_v1(socket).await
    } else {
        read_v2(socket).await
    }
}

async fn read_v1(socket: &mut (impl AsyncBufRead + Unpin)) -> io::Result<Option<IpAddr>> {
    let mut line = Vec::new();
    socket.take(LINE_BYTES_MAX).read_until(b'\n', &mut line).await?;
    let line = line.strip_prefix(PREFIX_V1).and_then(|line| line.strip_suffix(b"\r\n"));
    let mut fields = line
        .and_then(|line| str::from_utf8(line).ok())
        .ok_or_else(invalid)?
        .split(' ');
    match (fields.next(), fields.next().map(str::parse)) {
        (Some("UNKNOWN"), _) => Ok(None),
        (Some("TCP4"), Some(Ok(client @ IpAddr::V4(_)))) => Ok(Some(client)),
        (Some("TCP6"), Some(Ok(client @ IpAddr::V6(_)))) => Ok(Some(client)),
        _ => Err(invalid()),
    }
}

async fn read_v2(socket: &mut (impl AsyncBufRead + Unpin)) -> io::Result<Option<IpAddr>> {
    let mut head = [0; 16];
    socket.read_exact(&mut head).await?;
    let [signature @ .., command, family, high, low] = head;
    let length = u16::from_be_bytes([high, low]);
    if signature != *SIGNATURE_V2 || length > REST_BYTES_MAX {
        return Err(invalid());
    }
    let mut rest = vec![0; usize::from(length)];
    socket.read_exact(&mut rest).await?;
    match (command, family >> 4) {
        // The proxy's own connection, or a client without an IP address.
        (0x20, _) | (0x21, 0 | 3) => Ok(None),
        (0x21, 1) => Ok(Some(Ipv4Addr::from(*rest.first_chunk().ok_or_else(invalid)?).into())),
        (0x21, 2) => {
            let address: [u8; 16] = *rest.first_chunk().ok_or_else(invalid)?;
            Ok(Some(Ipv6Addr::from(address).into()))
        }
        _ => Err(invalid()),
    }
}

fn invalid() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "malformed PROXY protocol header")
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt as _, io::Cursor};

    use super::*;

    /// Reads a header. Returns the client and the remaining bytes.
    fn read_all(bytes: &[u8]) -> io::Result<(Option<IpAddr>, Vec<u8>)> {
        let mut socket = Cursor::new(bytes);
        let client = read(&mut socket).now_or_never().expect("the data is complete")?;
        let position = usize::try_from(socket.position()).unwrap();
        Ok((client, bytes[position..].to_vec()))
    }

    fn v2(command: u8, family: u8, rest: &[u8]) -> Vec<u8> {
        let length = u16::try_from(rest.len()).unwrap().to_be_bytes();
        [SIGNATURE_V2, &[command, family][..], &length, rest].concat()
    }

    #[test]
    fn reads_the_client_from_both_versions_and_no_further_bytes() {
        let v4 = [203, 0, 113, 9, 127, 0, 0, 1, 0x13, 0x88, 1, 0xbb];
        let mut v6 = [0; 36];
        v6[..16].copy_from_slice(&"2001:db8::1".parse::<Ipv6Addr>().unwrap().octets());
        let cases = [
            (
                b"PROXY TCP4 203.0.113.9 127.0.0.1 5000 443\r\n".to_vec(),
                Some("203.0.113.9"),
            ),
            (b"PROXY TCP6 2001:db8::1 ::1 5000 443\r\n".to_vec(), Some("2001:db8::1")),
            (b"PROXY UNKNOWN\r\n".to_vec(), None),
            (v2(0x21, 0x11, &v4), Some("203.0.113.9")),
            (v2(0x21, 0x11, &[&v4[..], b"notes"].concat()), Some("203.0.113.9")),
            (v2(0x21, 0x21, &v6), Some("2001:db8::1")),
            (v2(0x20, 0, &[]), None),
            (v2(0x21, 0, &[]), None),
        ];
        for (header, client) in cases {
            let client = client.map(|client| client.parse().unwrap());
            let sent = [&header[..], b"GET / HTTP/1.1"].concat();
            assert!(is_next(&mut Cursor::new(&sent)).now_or_never().unwrap().unwrap());
            assert_eq!(read_all(&sent).unwrap(), (client, b"GET / HTTP/1.1".to_vec()));
        }
        assert!(!is_next(&mut Cursor::new(b"GET /")).now_or_never().unwrap().unwrap());
    }

    #[test]
    fn rejects_malformed_headers() {
        let unterminated = [PREFIX_V1, &[b' '; 500]].concat();
        let cases = [
            b"P".to_vec(),
            b"POST / HTTP/1.1\r\n".to_vec(),
            b"PROXY TCP4 2001:db8::1 ::1 1 2\r\n".to_vec(),
            b"PROXY TCP4\r\n".to_vec(),
            b"PROXY TCP4 203.0.113.9 127.0.0.1 5000 443\n".to_vec(),
            unterminated,
            b"\r\n\r\n\0\r\nQUIT".to_vec(),
            v2(0x21, 0x11, &[1, 2, 3]),
            v2(0x21, 0x21, &[0; 12]),
            v2(0x11, 0x11, &[0; 12]),
            v2(0x21, 0x11, &[0; 4_000]),
        ];
        for header in cases {
            assert!(read_all(&header).is_err(), "{}", header.escape_ascii());
        }
    }
}
