//! Key rotation: a writer encrypts only with a key that was given to exactly the members and open
//! invitations of its own log. If the mailbox has no such key pack, it uploads one.

use alloc::vec::Vec;

use super::{PackId, Packs, Upload};
use crate::{
    mailbox::{
        KeyId, Keyring,
        header::{Contents, Header, PackBytes},
        key_pack::{KeyPackWriter, PackKey, RECENT_KEYS, Recipient},
        keyring::Opened,
    },
    membership::{Keys, Log, LogDigest},
};

/// To how many recipients a key is encrypted in one step. That takes a tab about 5 ms.
const RECIPIENTS_PER_STEP: usize = 16;

/// A listed key pack.
#[derive(Clone, Debug)]
pub(super) struct ListedKeys {
    pub(super) id: PackId,
    pub(super) keys: Vec<KeyId>,
    pub(super) log: LogDigest,
    pub(super) expires: u64,
    /// Whether a writer has signed it, and nobody has found it damaged.
    pub(super) is_valid: bool,
    /// Its new key, if this device can read it.
    pub(super) key: Option<PackKey>,
}

/// A new key pack that is being made.
#[derive(Debug)]
pub struct Rotation {
    writer: KeyPackWriter,
    listed: ListedKeys,
    ring: Vec<PackKey>,
    /// Set by the last step.
    bytes: Option<PackBytes>,
    /// The key packs that it replaces.
    pub replaces: Vec<PackId>,
}

impl Packs {
    /// Chooses the key for new packs. Returns `false` if none is current by this log, at a time in
    /// seconds since 1970. No pack can be planned then, until a [`Rotation`] is uploaded.
    pub fn choose_key(&mut self, log: &Log, now: u64) -> bool {
        let withheld = self.withheld_keys();
        let needed = self
            .used_keys
            .iter()
            .filter(|id| self.key(id).is_some() && !withheld.contains(id));
        let is_current = |listed: &&ListedKeys| {
            listed.is_valid
                && listed.log == log.rights_digest()
                && now < listed.expires
                && listed.key.as_ref().is_some_and(|key| !self.retirement.retires(key))
                && needed.clone().all(|id| listed.keys.contains(id))
        };
        let mut current = self.key_packs.iter().rev().filter(is_current);
        self.current = current.find_map(|listed| Some((listed.key.clone()?, listed.expires)));
        self.current.is_some()
    }

    /// Returns whether the chosen key may still be used with this log and at this time. Nothing may
    /// be recorded otherwise.
    pub fn has_current_key(&self, log: &Log, now: u64) -> bool {
        self.is_of(log) && self.current.as_ref().is_some_and(|(_, expires)| now < *expires)
    }

    /// Returns the newest valid key pack that has the key of a new pack.
    pub fn key_pack_of(&self, upload: &Upload) -> Option<PackId> {
        let key = upload.key.id();
        let found = self
            .key_packs
            .iter()
            .rfind(|listed| listed.is_valid && listed.keys.contains(&key));
        found.map(|listed| listed.id)
    }

    /// Begins a key pack for the members and open invitations of a log. `seed` must be random.
    pub fn rotate(&self, id: PackId, seed: &[u8; 32], log: &Log, now: u64) -> Rotation {
        let members = log.members().iter().filter(|member| member.role.is_some());
        let open = log.invitations().iter().filter(|invitation| invitation.is_usable(now));
        let recipients = members
            .map(|member| (member.identity, member.generation(), member.keys.encryption))
            .chain(
                open.clone()
                    .map(|invitation| (invitation.id, 0, invitation.keys.encryption)),
            )
            .map(|(id, generation, key)| Recipient { id, generation, key });
        let withheld = self.withheld_keys();
        let is_kept = |(at, (id, _)): &(usize, &(KeyId, PackKey))| {
            (*at < RECENT_KEYS || self.used_keys.contains(id)) && !withheld.contains(id)
        };
        let mut ring: Vec<PackKey> = self
            .keys
            .iter()
            .enumerate()
            .filter(is_kept)
            .map(|(_, (_, key))| key.clone())
            .collect();
        let writer = KeyPackWriter::new(id, seed, self.retirement.stamp(), &ring, recipients.collect(), log);
        ring.insert(0, writer.key().clone());
        // A key pack that this device has opened is replaced, because the new one takes over its
        // keys in use. A valid one that it has not opened stays: another writer may be uploading
        // with its key. An invalid one stays only if it lists a key in use that this device lacks,
        // because it may be the only copy of that key, or if a void pack may need it.
        let may_be_needed = |id: &PackId| self.awaited.is_some() && !self.void.is_empty() && self.lost.contains(id);
        // A withheld key stays in its key pack while it is in use, or an upload with it may be
        // under way.
        let newest = self
            .key_packs
            .iter()
            .rev()
            .find_map(|listed| Some(listed.key.as_ref()?.id()));
        let is_left_behind = |id: &KeyId| withheld.contains(id) && (self.used_keys.contains(id) || newest == Some(*id));
        let is_replaced = |listed: &&ListedKeys| {
            // If a valid key pack has the key, too, the invalid one has to go. Otherwise a removed
            // writer could leave so many of them that no device ever opens the valid one.
            let is_shared = |id: &KeyId| {
                self.key_packs
                    .iter()
                    .any(|other| other.is_valid && other.keys.contains(id))
            };
            let is_lost = |id: &KeyId| self.used_keys.contains(id) && self.key(id).is_none() && !is_shared(id);
            match listed.key {
                Some(_) => !listed.keys.iter().any(is_left_behind),
                None => !listed.is_valid && !listed.keys.iter().any(is_lost) && !may_be_needed(&listed.id),
            }
        };
        Rotation {
            listed: ListedKeys {
                id,
                keys: ring.iter().map(PackKey::id).collect(),
                log: log.rights_digest(),
                expires: open
                    .map(|invitation| invitation.terms.expires)
                    .min()
                    .unwrap_or(u64::MAX),
                is_valid: true,
                key: Some(writer.key().clone()),
            },
            replaces: self
                .key_packs
                .iter()
                .filter(is_replaced)
                .map(|listed| listed.id)
                .chain(self.given_up.iter().copied())
                .collect(),
            writer,
            ring,
            bytes: None,
        }
    }

    /// Notes that the mailbox has accepted a key pack. Call [`Self::choose_key`] afterwards.
    pub fn on_rotated(&mut self, rotation: Rotation, keyring: &mut Keyring) {
        if let Some(bytes) = rotation.bytes {
            keyring.insert(rotation.listed.id, Opened::Keys(rotation.ring, bytes));
        }
        self.keys = keyring.keys();
        self.key_packs.retain(|listed| !rotation.replaces.contains(&listed.id));
        self.key_packs.push(rotation.listed);
    }
}

impl Rotation {
    /// Returns the id of the key pack.
    pub fn id(&self) -> PackId {
        self.listed.id
    }

    /// Does some milliseconds of work. Returns the bytes and the header once they are complete.
    pub fn step(&mut self, keys: &Keys, log: &Log) -> Option<(Vec<u8>, Vec<u8>)> {
        let bytes = self.writer.step(RECIPIENTS_PER_STEP)?;
        let header = Header {
            signer: keys.identity(),
            key: self.writer.key().id(),
            parent: [0; 16],
            bytes: *self.bytes.insert(PackBytes::of(&bytes)),
            contents: Contents::Keys {
                log: self.listed.log,
                expires: self.listed.expires,
                keys: &self.listed.keys,
            },
        };
        let header = header.sign(self.listed.id, None, keys, log.store());
        Some((bytes, header))
    }
}
