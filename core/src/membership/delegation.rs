//! The keys that a device of an account holds in place of its member's secret.
//!
//! ```text
//! delegation = identity key (32), device seed of generation 0 (32),
//!              count, count x (generation, device seed (32)),
//!              0 | 1 and a recovery key (32), length, rekey
//! ```

use alloc::{sync::Arc, vec::Vec};

use super::{EncryptionKey, Operation, PublicKey, Secret, read_operations};
use crate::wire::{
    WireError,
    bytes::{Reader, Writer as _},
};

/// The device seeds of a member: each yields the signing key and the encryption key of one
/// generation. The member's own seed, which yields the private identity key, is not included. So
/// the holder can act as the member, but cannot sign a rekey or a handover.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Delegation {
    /// The public half of the member's identity key.
    pub(crate) identity_key: PublicKey,
    /// The seed of generation 0, which signs joins.
    pub(crate) first: Secret,
    /// The seeds of later generations. Old ones stay, because a key pack may still name them.
    pub(crate) later: Vec<(u64, Secret)>,
    /// For the store of an account: the key to which the seeds of its members are sealed.
    pub(crate) recovery: Option<EncryptionKey>,
    /// The member's last rekey that the account knows. Its signature may be wrong.
    pub(crate) rekey: Option<Arc<Operation>>,
}

impl Delegation {
    /// Returns whether this is for the store of an account.
    pub fn is_of_account(&self) -> bool {
        self.recovery.is_some()
    }

    pub(crate) fn seed(&self, generation: u64) -> Option<&Secret> {
        let later = || self.later.iter().find(|(other, _)| *other == generation);
        match generation {
            0 => Some(&self.first),
            _ => later().map(|(_, seed)| seed),
        }
    }

    pub(crate) fn add_seed(&mut self, generation: u64, seed: Secret) {
        if self.seed(generation).is_none() {
            self.later.push((generation, seed));
        }
    }

    /// Adds the seeds and the rekey of another delegation, if that is for the same member.
    pub(crate) fn merge(&mut self, other: &Self) {
        if (self.identity_key, &self.first) != (other.identity_key, &other.first) {
            return;
        }
        for (generation, seed) in &other.later {
            self.add_seed(*generation, seed.clone());
        }
        let generation = |delegation: &Self| delegation.rekey.as_ref().map(|rekey| rekey.generation());
        if generation(other) > generation(self) {
            self.rekey.clone_from(&other.rekey);
        }
    }

    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        out.put(&self.identity_key.0);
        out.put(self.first.bytes());
        out.varint(self.later.len() as u64);
        for (generation, seed) in &self.later {
            out.varint(*generation);
            out.put(seed.bytes());
        }
        out.byte(self.recovery.is_some().into());
        self.recovery.iter().for_each(|key| out.put(&key.0));
        let rekey = self.rekey.as_ref().map_or(&[][..], |rekey| rekey.bytes());
        out.varint(rekey.len() as u64);
        out.put(rekey);
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, WireError> {
        let mut delegation = Self {
            identity_key: PublicKey(reader.array()?),
            first: Secret::new(reader.array()?),
            later: Vec::new(),
            recovery: None,
            rekey: None,
        };
        // Each seed takes bytes, so the end of the record limits them.
        for _ in 0..reader.length("seeds", usize::MAX)? {
            delegation.later.push((reader.varint()?, Secret::new(reader.array()?)));
        }
        if reader.length("recovery keys", 1)? == 1 {
            delegation.recovery = Some(EncryptionKey(reader.array()?));
        }
        let length = reader.length("rekey", usize::MAX)?;
        delegation.rekey = read_operations(reader.take(length)?)?.pop();
        Ok(delegation)
    }
}
