//! Key packs: the keys of a mailbox, encrypted to each member and each open invitation.
//!
//! ```text
//! key pack  = count, count x recipient, sealed contents
//! recipient = the first bytes of its id (8), generation (8), the new key, sealed by HPKE (80)
//! contents  = count, count x older key (32), the membership log without names
//! ```
//!
//! The contents are sealed with the new key, and include the writer's membership log. A device
//! merges that log before it uses the keys. So it knows the removals that the writer knew before it
//! reads any pack under these keys.

use alloc::{sync::Arc, vec::Vec};
use core::fmt;

use zeroize::Zeroizing;

use super::{PACKS_MAX, PackId};
use crate::{
    membership::{
        DecryptionKeys, EncryptionKey, KeyPair, Log, Names, Operation, OperationId, Secret,
        hpke::{self, Binding},
        read_offer,
        secret::derive,
    },
    pack::PackCipher,
    wire::bytes::{DecodeError, Reader, Writer as _},
};

/// How many recent keys a key pack keeps even if no listed pack uses them. An unfinished upload may
/// be encrypted with one of them.
pub(super) const RECENT_KEYS: usize = 8;

/// The most older keys in a key pack.
const KEYS_MAX: usize = PACKS_MAX + RECENT_KEYS;

/// The most HPKE decryptions for one key pack. An honest one addresses a device as a member and by
/// its invitations. A hostile one could repeat the device's id in every entry.
const ATTEMPTS_MAX: usize = 8;

const HINT_BYTES: usize = 16;
const RECIPIENT_BYTES: usize = HINT_BYTES + 32 + hpke::OVERHEAD_BYTES;

/// Names a [`PackKey`]: the beginning of its hash.
pub type KeyId = [u8; 8];

/// A key that encrypts packs.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct PackKey(pub(super) Zeroizing<[u8; 32]>);

/// A member or an invitation. The generation tells a member which of its key pairs to derive from
/// its secret, so it can also open a key pack from before a rekey.
#[derive(Debug)]
pub(super) struct Recipient {
    pub(super) id: OperationId,
    pub(super) generation: u64,
    pub(super) key: EncryptionKey,
}

/// The contents of a key pack.
pub(super) struct KeyPack {
    /// The new key first.
    pub(super) keys: Vec<PackKey>,
    pub(super) operations: Vec<Arc<Operation>>,
}

/// Encrypts keys to their recipients, a few at a time.
#[derive(Debug)]
pub(super) struct KeyPackWriter {
    id: PackId,
    /// Yields the new key, and an ephemeral key for each recipient.
    seed: Secret,
    key: PackKey,
    recipients: Vec<Recipient>,
    bytes: Vec<u8>,
    contents: Vec<u8>,
}

impl PackKey {
    pub(super) fn id(&self) -> KeyId {
        let hash = blake3::keyed_hash(&self.0, b"gossipstore 1 key id");
        core::array::from_fn(|at| hash.as_bytes()[at])
    }
}

impl fmt::Debug for PackKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PackKey(..)")
    }
}

impl KeyPackWriter {
    /// `seed` must be random. A `stamp` ends the new key, which leaves 192 random bits.
    pub(super) fn new(
        id: PackId,
        seed: &[u8; 32],
        stamp: Option<[u8; 8]>,
        older: &[PackKey],
        recipients: Vec<Recipient>,
        log: &Log,
    ) -> Self {
        let mut key = PackKey(Zeroizing::new(derive(seed, b"gossipstore 1 pack key")));
        if let Some(stamp) = stamp {
            key.0[24..].copy_from_slice(&stamp);
        }
        let mut bytes = Vec::new();
        bytes.varint(recipients.len() as u64);
        let mut contents = Zeroizing::new(Vec::new());
        contents.varint(older.len() as u64);
        older.iter().for_each(|key| contents.put(&*key.0));
        contents.put(&log.encode(&[], Names::Omitted));
        Self {
            contents: PackCipher::new(&key.0, &id.0).seal(0, contents.to_vec()),
            id,
            seed: Secret::new(*seed),
            key,
            recipients,
            bytes,
        }
    }

    pub(super) fn key(&self) -> &PackKey {
        &self.key
    }

    /// Encrypts the key to so many more recipients. Returns the key pack after the last.
    pub(super) fn step(&mut self, count: usize) -> Option<Vec<u8>> {
        for recipient in self.recipients.split_off(self.recipients.len().saturating_sub(count)) {
            self.bytes.put(&recipient.id.0[..8]);
            self.bytes.put(&recipient.generation.to_be_bytes());
            // The position in the key pack differs for each recipient.
            let position = (self.bytes.len() as u64).to_be_bytes();
            let info = [b"gossipstore 1 ephemeral key", &position[..]].concat();
            let random = Zeroizing::new(derive(self.seed.bytes(), &info));
            match hpke::seal(&recipient.key, &random, binding(&self.id), &*self.key.0) {
                Some(sealed) => self.bytes.put(&sealed),
                // The recipient's public key is weak: anybody could compute the shared secret. The
                // entry gets zeros in place of the sealed key.
                None => self.bytes.put(&[0; RECIPIENT_BYTES - HINT_BYTES]),
            }
        }
        self.recipients
            .is_empty()
            .then(|| [&self.bytes[..], &self.contents].concat())
    }
}

impl KeyPack {
    /// Opens a key pack with one of these keys. Returns `None` if it is for none of them.
    pub(super) fn open(id: PackId, bytes: &[u8], own: &DecryptionKeys) -> Result<Option<Self>, DecodeError> {
        let mut reader = Reader::new(bytes);
        let count = reader.length("recipients", bytes.len() / RECIPIENT_BYTES)?;
        let recipients = reader.take(count * RECIPIENT_BYTES)?.as_chunks::<RECIPIENT_BYTES>().0;
        let addressed = recipients.iter().filter_map(|entry| {
            let generation = u64::from_be_bytes(*entry[8..].first_chunk()?);
            Some((own.find(&entry[..8], generation)?, &entry[HINT_BYTES..]))
        });
        let unseal = |(pair, sealed): (KeyPair, &[u8])| pair.open(binding(&id), sealed)?[..].try_into().ok();
        let Some(key) = addressed
            .take(ATTEMPTS_MAX)
            .find_map(unseal)
            .map(|key| PackKey(Zeroizing::new(key)))
        else {
            return Ok(None);
        };
        let contents = PackCipher::new(&key.0, &id.0).open(0, reader.rest());
        let contents = Zeroizing::new(contents.ok_or(DecodeError::OutOfRange("sealed keys"))?);
        let (mut reader, mut keys) = (Reader::new(&contents), Vec::from([key]));
        for _ in 0..reader.length("keys", KEYS_MAX)? {
            keys.push(PackKey(Zeroizing::new(reader.array()?)));
        }
        let operations = read_offer(reader.rest())?;
        Ok(Some(Self { keys, operations }))
    }
}

fn binding(key_pack: &PackId) -> Binding<'_> {
    Binding {
        info: b"gossipstore 1 recipient",
        aad: &key_pack.0,
    }
}
