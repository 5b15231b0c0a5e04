//! How a member shows its token to a relay (`core/PROTOCOL.md`, section 11).
//!
//! ```text
//! on a stream    length, token (may be empty); answer: length, 0 | 1 and the reason of a refusal
//! over HTTP      0, length (2 bytes, big endian), token, request to a mailbox
//! ```

use alloc::{string::String, vec::Vec};

/// The libp2p protocol. Each stream carries one token and its answer.
pub const PROTOCOL: &str = "/gossipstore/admission/1";

/// The longest token in bytes. Proxies allow as many in a header, so providers stay below it.
pub const TOKEN_BYTES_MAX: usize = 8 * 1024;

/// The most bytes in front of a request to a mailbox.
pub const PREFIX_BYTES_MAX: usize = 3 + TOKEN_BYTES_MAX;

/// The HTTP status of a refusal: "Unauthorized".
pub const STATUS_REFUSED: u16 = 401;

/// Takes the place of a request's version.
const PREFIX_TAG: u8 = 0;

/// Returns the body of an HTTP request. A token that is too long is left out.
pub fn with_token(token: Option<&str>, request: Vec<u8>) -> Vec<u8> {
    match token.filter(|token| token.len() <= TOKEN_BYTES_MAX) {
        Some(token) => [
            &[PREFIX_TAG][..],
            &(token.len() as u16).to_be_bytes(),
            token.as_bytes(),
            &request,
        ]
        .concat(),
        None => request,
    }
}

/// Returns the token at the start of a body, and the rest. The token is empty if there is none.
pub fn split_token(body: &[u8]) -> (&[u8], &[u8]) {
    let split = match body {
        [PREFIX_TAG, high, low, rest @ ..] => rest.split_at_checked(usize::from(u16::from_be_bytes([*high, *low]))),
        _ => None,
    };
    split
        .filter(|(token, _)| token.len() <= TOKEN_BYTES_MAX)
        .unwrap_or((&[], body))
}

/// Encodes the answer on a stream, without its length.
pub fn encode_answer(refusal: Option<&str>) -> Vec<u8> {
    [&[refusal.is_some().into()], refusal.unwrap_or_default().as_bytes()].concat()
}

/// Returns the reason of a refusal. Other answers are none, because a relay need not know the
/// protocol.
pub fn read_refusal(answer: &[u8]) -> Option<String> {
    Some(String::from_utf8_lossy(answer.strip_prefix(&[1])?).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn has_the_bytes_of_the_specification() {
        assert_eq!(with_token(Some("a.b"), [4, 7].into()), b"\0\0\x03a.b\x04\x07");
        assert_eq!(split_token(b"\0\0\x03a.b\x04\x07"), (&b"a.b"[..], &[4, 7][..]));
        for body in [&[4, 7][..], &[], &[0, 0], &[0, 0, 2, 9]] {
            assert_eq!(split_token(body), (&[][..], body));
        }
        assert_eq!([encode_answer(None), encode_answer(Some("no"))], [&[0][..], b"\x01no"]);
        assert_eq!(
            [&[][..], &[0], b"\x01no"].map(read_refusal),
            [None, None, Some("no".into())]
        );
    }
}
