//! The keys that a device has taken from the key packs of one mailbox. They are not stored: the
//! list has them for as long as a pack needs them.

use alloc::{sync::Arc, vec::Vec};

use super::{
    KeyId, Listed, PackId,
    header::{Contents, Header, PackBytes},
    key_pack::{KeyPack, PackKey},
};
use crate::membership::{DecryptionKeys, LOG_BYTES_MAX, Operation};

/// The longest key pack: the log, its members and invitations, and the keys.
const KEY_PACK_BYTES_MAX: u64 = LOG_BYTES_MAX as u64 * 3 / 2;

/// How many key packs of one list are read, the newest first. An honest mailbox has one or two.
const OPENED_MAX: usize = 16;

/// The key packs that were read.
#[derive(Clone, Debug, Default)]
pub struct Keyring {
    packs: Vec<(PackId, Opened)>,
}

#[derive(Clone, Debug)]
pub(super) enum Opened {
    /// Its keys, the new one first, and the hash of the bytes that they came from. A relay may list
    /// another header under the same id later, so each list compares that hash anew.
    Keys(Vec<PackKey>, PackBytes),
    /// It is intact but not encrypted to this device, or its log could not be merged.
    Locked,
    /// It is malformed, or it yields no key here and does not match the hash in its header.
    Damaged,
}

impl Keyring {
    /// Returns the next key pack of a list that has to be read.
    pub fn next_to_read<'a, 'b>(&self, list: &'b [Listed<'a>]) -> Option<&'b Listed<'a>> {
        let is_key_pack = |listed: &&Listed<'_>| {
            Header::parse(listed.summary).is_ok_and(|header| matches!(header.contents, Contents::Keys { .. }))
                && listed.length <= KEY_PACK_BYTES_MAX
                && (!listed.is_lost() || listed.pack.is_some())
        };
        let mut newest = list.iter().rev().filter(is_key_pack).take(OPENED_MAX);
        newest.find(|listed| self.opened(listed.id).is_none())
    }

    /// Reads a key pack. Returns the log inside, which the caller must merge before it uses the
    /// keys.
    pub fn read(&mut self, listed: &Listed<'_>, bytes: &[u8], own: &DecryptionKeys) -> Vec<Arc<Operation>> {
        let found = PackBytes::of(bytes);
        let is_intact = Header::parse(listed.summary).is_ok_and(|header| header.bytes == found);
        let (opened, operations) = match KeyPack::open(listed.id, bytes, own) {
            Ok(Some(KeyPack { keys, operations })) => (Opened::Keys(keys, found), operations),
            Ok(None) if is_intact => (Opened::Locked, Vec::new()),
            Ok(None) | Err(_) => (Opened::Damaged, Vec::new()),
        };
        self.insert(listed.id, opened);
        operations
    }

    /// Forgets a key pack whose log could not be merged, so that its keys are not used.
    pub fn reject(&mut self, id: PackId) {
        self.insert(id, Opened::Locked);
    }

    /// Lets the key packs that were damaged be read again.
    pub fn forget_damaged(&mut self) {
        self.packs.retain(|(_, opened)| !matches!(opened, Opened::Damaged));
    }

    pub(super) fn insert(&mut self, id: PackId, opened: Opened) {
        self.packs.retain(|(other, _)| *other != id);
        self.packs.insert(0, (id, opened));
        // The keys of former key packs stay, so that a device can repair a damaged one.
        self.packs.truncate(2 * OPENED_MAX);
    }

    pub(super) fn opened(&self, id: PackId) -> Option<&Opened> {
        self.packs
            .iter()
            .find(|(other, _)| *other == id)
            .map(|(_, opened)| opened)
    }

    /// Returns all keys with their ids: the new key of each key pack, and then the older ones.
    pub(super) fn keys(&self) -> Vec<(KeyId, PackKey)> {
        let mut keys: Vec<(KeyId, PackKey)> = Vec::new();
        for key in self.rings().flat_map(|ring| ring.first()).chain(self.rings().flatten()) {
            let id = key.id();
            if keys.iter().all(|(other, _)| *other != id) {
                keys.push((id, key.clone()));
            }
        }
        keys
    }

    pub(super) fn key(&self, id: &KeyId) -> Option<&PackKey> {
        self.rings().flatten().find(|key| key.id() == *id)
    }

    fn rings(&self) -> impl Iterator<Item = &Vec<PackKey>> {
        self.packs.iter().filter_map(|(_, opened)| match opened {
            Opened::Keys(keys, _) => Some(keys),
            Opened::Locked | Opened::Damaged => None,
        })
    }
}
