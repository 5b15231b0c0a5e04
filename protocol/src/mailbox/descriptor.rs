//! The answer to a plain GET: the facts that a device needs before its first request.

use alloc::vec::Vec;

use super::VERSION;
use crate::members::PublicKey;

/// The HTTP status of a relay that keeps no mailboxes: "Accepted". Each opening of a store asks,
/// and a browser would log a status of 4xx as an error.
pub const STATUS_NO_MAILBOXES: u16 = 202;

/// The bytes in front of an Ed25519 key in a libp2p peer id: an identity multihash of 36 bytes, the
/// key type, and the length of the key.
const PEER_ID_PREFIX: [u8; 6] = [0, 36, 8, 1, 18, 32];

/// No flag is defined. A reader ignores unknown flags.
const FLAGS: u8 = 0;

/// Describes the relay at an address. It has no signature, because anybody could copy one. The
/// relay proves its key with each answer; see [`AnswerHash`](super::AnswerHash).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Descriptor {
    /// The key of the relay's peer id, which signs its answers.
    pub key: PublicKey,
}

impl Descriptor {
    /// Encodes the descriptor.
    pub fn encode(&self) -> Vec<u8> {
        [&[VERSION, FLAGS][..], &self.key.0].concat()
    }

    /// Decodes a descriptor. `None` for one of another version, and for any other bytes.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (_flags, key) = bytes.strip_prefix(&[VERSION])?.split_first()?;
        Some(Self {
            key: PublicKey(key.try_into().ok()?),
        })
    }

    /// Returns the bytes of the relay's libp2p peer id.
    pub fn peer_id(&self) -> Vec<u8> {
        [&PEER_ID_PREFIX[..], &self.key.0].concat()
    }
}
