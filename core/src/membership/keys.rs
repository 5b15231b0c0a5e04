//! The private keys of a member or an invitation.

use alloc::{sync::Arc, vec::Vec};
use core::fmt;

use x25519_dalek::StaticSecret;
use zeroize::Zeroizing;

use super::{
    Body, Credential, DiscoverySecret, Draft, EncryptionKey, Handover, Identity, Join, Log, Operation, OperationId,
    PackHash, PublicKeys, REKEY_PACKS_MAX, Rekey, RootKeys, Seat, Secret, SigningKey, Terms, Ticket, secret::derive,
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
    /// The keys of one generation.
    pub pair: KeyPair,
    generation: u64,
    root: RootKeys,
    identity: Identity,
    /// The root of the other keys.
    seed: Secret,
}

/// The keys with which a device tries to open key packs.
#[derive(Clone, Debug, Default)]
pub struct DecryptionKeys {
    /// A member, in all its generations.
    pub member: Option<Keys>,
    /// Invitations.
    pub tickets: Vec<Ticket>,
}

impl KeyPair {
    /// Derives the keys of a seed, which must be random.
    pub fn new(seed: &[u8]) -> Self {
        let signing = SigningKey::new(&Zeroizing::new(derive(seed, b"gossipstore 1 signing key")));
        let encryption = StaticSecret::from(derive(seed, b"gossipstore 1 encryption key"));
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
    /// Derives the first keys of the member that creates a store. Their identity is its id.
    pub fn of_first_owner(secret: &Secret, discovery: &DiscoverySecret) -> Self {
        Self::derive(secret, &[b"gossipstore 1 owner", &discovery.0[..]].concat())
    }

    /// Derives the first keys of any other member. They differ in each store, so that a relay
    /// cannot tell which stores a person is in.
    pub fn of_member(secret: &Secret, store: StoreId) -> Self {
        Self::derive(secret, &[b"gossipstore 1 member", &store.0[..]].concat())
    }

    /// Returns the same member with the keys of another generation.
    #[must_use]
    pub fn at(&self, generation: u64) -> Self {
        let mut keys = self.clone();
        if generation != self.generation {
            keys.generation = generation;
            keys.pair = KeyPair::new(device_seed(&self.seed, generation).bytes());
        }
        keys
    }

    /// Returns the generation of [`Self::pair`].
    pub fn generation(&self) -> u64 {
        self.generation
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

    /// Signs the join by a ticket, or with `None` that of the first owner.
    pub fn join(&self, ticket: Option<&Ticket>, store: Identity) -> Arc<Operation> {
        let join = Join {
            root: self.root,
            inviter: ticket.map(|ticket| ticket.inviter).unwrap_or_default(),
            invitation: ticket.map(Ticket::id).unwrap_or_default(),
        };
        let join = Draft::new(self.identity, Body::Join(join)).sign(&self.at(0).pair.signing, store);
        ticket
            .map(|ticket| join.cosign(&ticket.keys().signing, store))
            .unwrap_or(join)
    }

    /// Signs the rekey to this generation.
    pub fn rekey(&self, has_sheet: bool, packs: &[PackHash], store: Identity) -> Arc<Operation> {
        let rekey = Rekey {
            generation: self.generation,
            keys: self.pair.public,
            has_sheet,
            packs: packs[..packs.len().min(REKEY_PACKS_MAX)].into(),
        };
        Draft::new(self.identity, Body::Rekey(rekey)).sign(&identity_key(&self.seed), store)
    }

    /// Signs the handover that follows those of a log.
    pub fn handover(&self, to: Seat, sheet: OperationId, log: &Log) -> Arc<Operation> {
        let handover = Handover {
            first: self.root.first,
            previous: log.handovers().last().map(|last| last.id).unwrap_or_default(),
            to,
            sheet,
        };
        Draft::new(self.identity, Body::Handover(handover)).sign(&identity_key(&self.seed), log.store())
    }

    /// Derives the ticket of an invitation from its public nonce. So every device of the admin can
    /// show its link again, and none has to store it.
    pub fn ticket(&self, nonce: [u8; 16], terms: Terms) -> Ticket {
        let info = [b"gossipstore 1 ticket", &nonce[..]].concat();
        Ticket::new(
            terms.role,
            terms.is_public(),
            self.identity,
            derive(device_seed(&self.seed, self.generation).bytes(), &info),
        )
    }

    fn derive(secret: &Secret, info: &[u8]) -> Self {
        let seed = Secret::new(derive(secret.bytes(), info));
        let pair = KeyPair::new(device_seed(&seed, 0).bytes());
        let root = RootKeys {
            identity: identity_key(&seed).public(),
            first: pair.public,
        };
        Self {
            pair,
            generation: 0,
            root,
            identity: root.id(),
            seed,
        }
    }
}

impl DecryptionKeys {
    /// Returns the keys of the member or invitation whose id begins with these bytes.
    pub(crate) fn find(&self, prefix: &[u8], generation: u64) -> Option<KeyPair> {
        match self
            .member
            .as_ref()
            .filter(|member| member.identity.0.starts_with(prefix))
        {
            Some(member) => Some(member.at(generation).pair),
            None => Some(
                self.tickets
                    .iter()
                    .find(|ticket| ticket.id().0.starts_with(prefix))?
                    .keys(),
            ),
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

fn device_seed(seed: &Secret, generation: u64) -> Secret {
    Secret::new(derive(
        seed.bytes(),
        &[b"gossipstore 1 device", &generation.to_be_bytes()[..]].concat(),
    ))
}
