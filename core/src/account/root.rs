//! The root of an account: the entropy of its phrase, or the secret of an application's login.
//!
//! The account is a store, and the root derives the *seed* of that store's owner. The seed derives
//! one *device seed* for each generation of keys. A device that signs in keeps only device seeds.
//! So a thief who has a device cannot derive the next generation, and a lock-out excludes it.

use super::{Entry, Note};
use crate::{
    id::StoreId,
    membership::{Authority, KeyPair, KeySource, Keys, Log, Membership, Secret, keys::device_seed, secret::derive},
};

/// The name under which the root derives the account's store.
const STORE_NAME: &str = "account";

/// The root of an account, and the secrets that only it yields.
#[derive(Clone, Debug)]
pub struct Root {
    /// The id and the discovery secret of the account's store.
    owner: Membership,
    /// The first keys of the owner of the account's store.
    keys: Keys,
    /// The seed of that owner.
    seed: Secret,
    /// Each entry of the account has the seed of the person's member in one store, sealed to this
    /// pair. Devices know only the public key, so they can add entries but cannot read the seeds.
    recovery: KeyPair,
}

impl Root {
    /// Takes the 16 bytes of a phrase, or the 32 of an application. They must be random.
    pub fn new(bytes: &[u8]) -> Self {
        let secret = Secret::new(derive(bytes, b"gossipstore 1 account"));
        let recovery = KeyPair::new(Secret::new(derive(bytes, b"gossipstore 1 recovery")).bytes());
        let mut owner = Membership::of_owner(secret, STORE_NAME);
        let keys = owner.keys().into_account(recovery.public.encryption);
        // A store's id is its first owner's identity, and `into_account` has just changed that.
        owner.store = StoreId(keys.identity().0);
        let seed = keys.seed().expect("a secret yields its seed").clone();
        Self {
            owner,
            keys,
            seed,
            recovery,
        }
    }

    /// Returns the id of the account, which is that of its store.
    pub fn id(&self) -> StoreId {
        self.owner.store
    }

    /// Returns a membership that can find the account's store, but has the keys of a random secret
    /// and so is no member. It can read the account's log at a relay, and uploads nothing. So a
    /// mistyped phrase does not create an empty account there.
    pub fn stranger(&self, secret: Secret) -> Membership {
        Membership {
            source: KeySource::Secret(secret),
            ..self.owner.clone()
        }
    }

    /// Returns the membership of a device that signs in. It has the device seed of the present
    /// generation. It also has that of each generation that has sealed an authentic note, so that
    /// the device can open all notes.
    pub fn sign_in(&self, log: &Log) -> Membership {
        let mut delegation = self.keys.delegation().clone();
        let notes = log.notes().filter_map(|note| Note::open(note, &self.keys));
        let present = log.member(&self.keys.identity());
        for generation in notes
            .map(|note| note.generation)
            .chain(present.map(|me| me.generation()))
        {
            delegation.add_seed(generation, device_seed(&self.seed, generation));
        }
        Membership {
            source: KeySource::Delegation(delegation),
            ..self.owner.clone()
        }
    }

    /// Returns the seeds with which a lock-out signs the rekey of the account's own store.
    /// `generation` is that of the new keys.
    pub fn own_authority(&self, generation: u64) -> Authority {
        Authority {
            member: self.seed.clone(),
            account: self.seed.clone(),
            generation,
        }
    }

    /// As [`Self::own_authority`], but for the person's member in the store that an entry lists.
    /// `None` if the entry is forged.
    pub fn authority(&self, entry: &Entry, generation: u64) -> Option<Authority> {
        Some(Authority {
            member: entry.member_seed(&self.recovery)?,
            ..self.own_authority(generation)
        })
    }

    /// Derives the key that encrypts the stored data of one device. `salt` is that device's.
    pub fn storage_key(&self, salt: &[u8]) -> Secret {
        Secret::new(derive(self.seed.bytes(), &[b"gossipstore 1 storage", salt].concat()))
    }
}
