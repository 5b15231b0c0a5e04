//! Digests: the short texts by which keys name embedded values (PROTOCOL.md, "Reading a row").

use alloc::string::String;

use base64ct::{Base64UrlUnpadded, Encoding as _};

/// The bytes of a hash that make a digest. A digest only has to tell apart the concurrent values
/// of one field. Shorter values are their own digests.
const HASH_BYTES: usize = 6;

/// The most bytes that a digest adds to a key.
pub(crate) const DIGEST_BYTES_MAX: usize = 2 + HASH_BYTES * 4 / 3;

/// Returns the text by which a key names a value.
pub(crate) fn digest(value: &[u8]) -> String {
    match value.len() < HASH_BYTES {
        true => Base64UrlUnpadded::encode_string(value),
        false => digest_of_hash(blake3::hash(value).as_bytes()),
    }
}

/// Returns the digest of a value that is not its own digest, given its hash.
pub(super) fn digest_of_hash(hash: &[u8; 32]) -> String {
    Base64UrlUnpadded::encode_string(&hash[..HASH_BYTES])
}

/// Returns whether a text can be the result of [`digest`], or is empty.
pub(super) fn is_digest(text: &str) -> bool {
    Base64UrlUnpadded::decode(text, &mut [0; HASH_BYTES]).is_ok()
}
