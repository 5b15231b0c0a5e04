//! The private keys of a member or an invitation.

use alloc::sync::Arc;
use core::fmt;

use x25519_dalek::StaticSecret;
use zeroize::Zeroizing;

use super::{
    Body, Credential, Draft, EncryptionKey, Identity, Operation, OperationId, PublicKeys, Secret, SigningKey, Terms,
    Ticket, secret::derive,
};
use crate::id::StoreId;

/// A signing key (Ed25519) and an encryption key (X25519).
#[derive(Clone)]
pub struct KeyPair {
    /// Signs.
    pub signing: SigningKey,
    /// The public halves.
    pub public: PublicKeys,
    encryption: StaticSecret,
}

/// The keys of a member in one store.
#[derive(Clone, Debug)]
pub struct Keys {
    /// The keys of generation 0.
    pub pair: KeyPair,
    identity: Identity,
    /// The root of the other keys.
    seed: Secret,
}

impl KeyPair {
    /// Derives the keys of a seed, which must be random.
    pub fn new(seed: &[u8]) -> Self {
        let signing = SigningKey::new(&Zeroizing::new(derive(seed, b"gossipstore 1 signing key 0")));
        let encryption = StaticSecret::from(derive(seed, b"gossipstore 1 encryption key 0"));
        Self {
            public: PublicKeys {
                signing: signing.public(),
                encryption: EncryptionKey(x25519_dalek::PublicKey::from(&encryption).to_bytes()),
            },
            signing,
            encryption,
        }
    }

    /// Returns the secret that this key shares with another. `None` if the other is a weak key,
    /// with which everybody could compute it.
    pub fn agree(&self, other: &EncryptionKey) -> Option<Zeroizing<[u8; 32]>> {
        let shared = self.encryption.diffie_hellman(&other.0.into());
        shared.was_contributory().then(|| Zeroizing::new(shared.to_bytes()))
    }
}

impl Keys {
    /// Derives the keys for a store that is joined, or with `None` for the own one. They differ in
    /// each store, so that a relay cannot tell which stores a person is in.
    pub fn of_member(secret: &Secret, joined: Option<StoreId>) -> Self {
        let store = joined.as_ref().map_or(&[][..], |store| &store.0);
        let seed = Secret::new(derive(secret.bytes(), &[b"gossipstore 1 member", store].concat()));
        let pair = KeyPair::new(seed.bytes());
        let identity = key_draft(&pair).id(identity_key(&seed).public());
        Self { pair, identity, seed }
    }

    /// Returns the name of the member in the log.
    pub fn identity(&self) -> Identity {
        self.identity
    }

    /// Returns the claim that the member proves on a link.
    pub fn credential(&self) -> Credential {
        Credential {
            identity: self.identity,
            key: self.pair.public.signing,
        }
    }

    /// Signs the operation that publishes these keys.
    pub fn key_operation(&self, store: Identity) -> Arc<Operation> {
        key_draft(&self.pair).sign(&identity_key(&self.seed), store)
    }

    /// Derives the ticket of an invitation from all else in its operation. So every device of the
    /// admin can show its link again, and none has to store it.
    pub fn ticket(&self, act_number: u64, terms: Terms, seen: &[OperationId]) -> Ticket {
        let numbers = [act_number, terms.role as u64, terms.uses.into(), terms.expires].map(u64::to_le_bytes);
        let mut info = [b"gossipstore 1 invitation", numbers.as_flattened()].concat();
        OperationId::write_all(seen, &mut info);
        Ticket {
            role: terms.role,
            is_public: terms.is_public(),
            seed: derive(self.seed.bytes(), &info),
        }
    }
}

impl fmt::Debug for KeyPair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeyPair(..)")
    }
}

fn identity_key(seed: &Secret) -> SigningKey {
    SigningKey::new(&Zeroizing::new(derive(seed.bytes(), b"gossipstore 1 identity key")))
}

fn key_draft(pair: &KeyPair) -> Draft {
    Draft::new(Identity::default(), Body::Key(pair.public))
}
