//! Invitations and membership logs from untrusted sources.

use data_encoding::BASE64URL_NOPAD;
use gossipstore_core::membership::Invitation;
use sha2::{Digest as _, Sha256};

/// Decodes the input as an invitation, and as the content of an invitation with a valid checksum.
/// Then plays it with the log.
pub fn run(input: &[u8]) {
    invitation(&String::from_utf8_lossy(input));
    invitation(&with_checksum(input));
    crate::log::run(input);
}

/// Returns an invitation with this content and a valid checksum. Without the checksum, decoding
/// would never get beyond it.
pub fn with_checksum(content: &[u8]) -> String {
    let mut bytes = vec![3];
    let mut length = content.len();
    while length >= 0x80 {
        bytes.push(length as u8 | 0x80);
        length >>= 7;
    }
    bytes.push(length as u8);
    bytes.extend(content);
    let checksum = Sha256::digest(&bytes);
    bytes.extend(&checksum[..4]);
    BASE64URL_NOPAD.encode(&bytes)
}

fn invitation(text: &str) {
    let Ok(invitation) = Invitation::decode(text) else {
        return;
    };
    let written = invitation.encode().expect("a decoded invitation can be encoded");
    assert_eq!(Invitation::decode(&written), Ok(invitation));
}
