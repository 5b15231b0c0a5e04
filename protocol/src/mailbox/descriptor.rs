//! The answer to a plain GET: the facts that a device needs before its first request.

use alloc::vec::Vec;

use super::VERSION;
use crate::members::PublicKey;

/// The bytes in front of an Ed25519 key in a libp2p peer id: an identity multihash of 36 bytes, the
/// key type, and the length of the key.
const PEER_ID_PREFIX: [u8; 6] = [0, 36, 8, 1, 18, 32];

/// A reader ignores other flags.
const FLAG_NO_MAILBOXES: u8 = 1;

/// Describes the relay at an address. It has no signature, because anybody could copy one. The
/// relay proves its key with each answer; see [`AnswerHash`](super::AnswerHash).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Descriptor {
    /// The key of the relay's peer id, which signs its answers.
    pub key: PublicKey,
    /// Whether the relay keeps mailboxes.
    pub has_mailboxes: bool,
}

impl Descriptor {
    /// Encodes the descriptor.
    pub fn encode(&self) -> Vec<u8> {
        let flags = if self.has_mailboxes { 0 } else { FLAG_NO_MAILBOXES };
        [&[VERSION, flags][..], &self.key.0].concat()
    }

    /// Decodes a descriptor. `None` for one of another version, and for any other bytes.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (flags, key) = bytes.strip_prefix(&[VERSION])?.split_first()?;
        Some(Self {
            key: PublicKey(key.try_into().ok()?),
            has_mailboxes: flags & FLAG_NO_MAILBOXES == 0,
        })
    }

    /// Returns the bytes of the relay's libp2p peer id.
    pub fn peer_id(&self) -> Vec<u8> {
        [&PEER_ID_PREFIX[..], &self.key.0].concat()
    }
}
