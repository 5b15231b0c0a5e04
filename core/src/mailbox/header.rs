//! The signed header of a pack. The relay keeps it as the pack's summary.
//!
//! ```text
//! header = signature (64), signer (16), key id (8), hash of the parent's header (16; zeros: none),
//!          length, BLAKE3 of the pack's last chunk (32), contents
//! contents = 0, summary
//!          | 1, digest of the log (16), expiry, to the end: key id (8)          a key pack
//! ```
//!
//! The signature also covers the ids of the pack and its parent.

use alloc::vec::Vec;

use super::{KeyId, PackId};
use crate::{
    membership::{Identity, Keys, Log, LogDigest, OperationId, PackHash, Purpose, Role, Signature},
    wire::bytes::{DecodeError, Reader, Writer as _},
};

/// A header without its signature.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Header<'a> {
    pub(super) signer: Identity,
    /// The key that encrypts the pack. For a key pack, its new key.
    pub(super) key: KeyId,
    pub(super) parent: PackHash,
    pub(super) bytes: PackBytes,
    pub(super) contents: Contents<'a>,
}

/// The length of a pack, and the hash of its last chunk. A key pack is one chunk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct PackBytes {
    /// In bytes.
    pub(super) length: u64,
    pub(super) hash: [u8; 32],
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Contents<'a> {
    /// The sealed summary.
    Events(&'a [u8]),
    Keys {
        /// The digest of the rights in the log inside.
        log: LogDigest,
        /// When the first invitation among its recipients ends, in seconds since 1970.
        expires: u64,
        /// All keys inside.
        keys: &'a [KeyId],
    },
}

impl PackBytes {
    pub(super) fn of(bytes: &[u8]) -> Self {
        Self {
            length: bytes.len() as u64,
            hash: blake3::hash(bytes).into(),
        }
    }
}

impl<'a> Header<'a> {
    pub(super) fn parse(bytes: &'a [u8]) -> Result<Self, DecodeError> {
        let (_, signed) = bytes.split_first_chunk::<64>().ok_or(DecodeError::Truncated)?;
        let mut reader = Reader::new(signed);
        Ok(Self {
            signer: OperationId(reader.array()?),
            key: reader.array()?,
            parent: reader.array()?,
            bytes: PackBytes {
                length: reader.varint()?,
                hash: reader.array()?,
            },
            contents: match reader.byte()? {
                1 => Contents::Keys {
                    log: LogDigest(reader.array()?),
                    expires: reader.varint()?,
                    keys: reader.rest().as_chunks().0,
                },
                // An unknown kind is no error, because a pack with a malformed header is void and
                // gets replaced. A newer format is recognised by the version in its summary.
                _ => Contents::Events(reader.rest()),
            },
        })
    }

    pub(super) fn sign(&self, id: PackId, parent: Option<PackId>, keys: &Keys, store: Identity) -> Vec<u8> {
        let mut out = [&self.signer.0[..], &self.key, &self.parent].concat();
        out.varint(self.bytes.length);
        out.put(&self.bytes.hash);
        match self.contents {
            Contents::Events(summary) => out.put(&[&[0], summary].concat()),
            Contents::Keys { log, expires, keys } => {
                out.byte(1);
                out.put(&log.0);
                out.varint(expires);
                out.put(keys.as_flattened());
            }
        }
        let signature = keys.pair.signing.sign(Purpose::Pack, store, &message(id, parent, &out));
        [&signature.0[..], &out].concat()
    }

    /// Returns whether a member with at least this role has signed the header with its present key.
    /// `bytes` is the encoded header. A `role` of `None` accepts any member. A member that has left
    /// keeps its granted role here, so its packs stay valid.
    pub(super) fn is_signed(
        &self,
        bytes: &[u8],
        id: PackId,
        parent: Option<PackId>,
        log: &Log,
        role: Option<Role>,
    ) -> bool {
        let signer = log.member(&self.signer).filter(|signer| Some(signer.granted) >= role);
        signer
            .zip(bytes.split_first_chunk())
            .is_some_and(|(signer, (signature, signed))| {
                signer.keys.signing.verify(
                    Purpose::Pack,
                    log.store(),
                    &message(id, parent, signed),
                    &Signature(*signature),
                )
            })
    }
}

/// Returns the hash by which other headers and the log name a pack.
pub(super) fn hash(id: PackId, parent: Option<PackId>, header: &[u8]) -> PackHash {
    let hash = blake3::derive_key("gossipstore 1 pack", &message(id, parent, header));
    core::array::from_fn(|at| hash[at])
}

fn message(id: PackId, parent: Option<PackId>, header: &[u8]) -> Vec<u8> {
    [&id.0[..], &parent.map_or([0; 16], |parent| parent.0), header].concat()
}
