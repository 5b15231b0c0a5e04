//! The private keys of a member or an invitation.
//!
//! A member's secret yields one *seed* for each store. That seed yields the *identity key*, which
//! signs rekeys and handovers, and one *device seed* for each generation. A device seed yields the
//! key pair for all other signatures and for decryption.
//!
//! A device of an account has only device seeds. After a lock-out, these derive from the account's
//! keys and not from the member's seed (PROTOCOL.md, section 13).

use alloc::{sync::Arc, vec::Vec};
use core::fmt;

use x25519_dalek::StaticSecret;
use zeroize::Zeroizing;

use super::{
    Authority, Body, Credential, Delegation, DiscoverySecret, Draft, EncryptionKey, Enrollment, Handover, Identity,
    Join, Log, Operation, OperationId, PackHash, PublicKeys, REKEY_PACKS_MAX, Rekey, RootKeys, Secret, SigningKey,
    Terms, Ticket,
    hpke::{self, Binding},
    secret::derive,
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
    /// The member's seed, which yields the identity key. A device of an account lacks it.
    seed: Option<Secret>,
    /// The device seeds that do not follow from [`Self::seed`], and that of generation 0.
    delegation: Delegation,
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

    /// Opens bytes that [`hpke::seal`] has sealed to this pair.
    pub(crate) fn open(&self, binding: Binding<'_>, sealed: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        hpke::open(&self.encryption, &self.public.encryption, binding, sealed)
    }
}

impl Keys {
    /// Derives the first keys of the member that creates a store. Their identity is its id.
    pub fn of_first_owner(secret: &Secret, discovery: &DiscoverySecret) -> Self {
        Self::derive(secret, &[b"gossipstore 1 owner", &discovery.0[..]].concat())
    }

    /// Returns the same first owner as that of an account, whose entries are sealed to `recovery`.
    pub(crate) fn into_account(mut self, recovery: EncryptionKey) -> Self {
        self.delegation.recovery = Some(recovery);
        self.root.is_account = true;
        self.identity = self.root.id();
        self
    }

    /// Derives the first keys of any other member. They differ in each store, so that a relay
    /// cannot tell which stores a person is in.
    pub fn of_member(secret: &Secret, store: StoreId) -> Self {
        Self::derive(secret, &[b"gossipstore 1 member", &store.0[..]].concat())
    }

    /// Derives the first keys of a member of an account.
    pub fn of_delegation(delegation: Delegation) -> Self {
        let pair = KeyPair::new(delegation.first.bytes());
        let root = RootKeys {
            identity: delegation.identity_key,
            first: pair.public,
            is_account: delegation.is_of_account(),
        };
        Self {
            pair,
            generation: 0,
            root,
            identity: root.id(),
            seed: None,
            delegation,
        }
    }

    /// Returns the same member with the keys of another generation. `None` if a device of an
    /// account lacks that generation.
    pub fn at(&self, generation: u64) -> Option<Self> {
        let mut keys = self.clone();
        if generation != self.generation {
            keys.generation = generation;
            keys.pair = KeyPair::new(self.device_seed(generation)?.bytes());
        }
        Some(keys)
    }

    /// Returns the same member with the keys that a rekey names, if this device has them.
    pub fn after(&self, rekey: &Operation) -> Option<Self> {
        let is_named = |keys: &Self| matches!(&rekey.draft.body, Body::Rekey(named) if named.keys == keys.pair.public);
        self.at(rekey.generation()).filter(is_named)
    }

    /// Returns the same keys with the power to sign rekeys and handovers. `None` if the authority
    /// is another member's.
    pub fn with_authority(&self, authority: &Authority) -> Option<Self> {
        let mut keys = self.clone();
        keys.seed = Some(authority.member.clone());
        let generation = authority.generation;
        keys.delegation.add_seed(generation, authority.device_seed(generation));
        (identity_key(&authority.member).public() == self.root.identity).then_some(keys)
    }

    /// Returns the keys of generation 0.
    pub fn first_pair(&self) -> KeyPair {
        KeyPair::new(self.delegation.first.bytes())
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
        let join = Draft::new(self.identity, Body::Join(join)).sign(&self.first_pair().signing, store);
        ticket
            .map(|ticket| join.cosign(&ticket.keys().signing, store))
            .unwrap_or(join)
    }

    /// Signs the rekey to this generation. `None` without the member's seed.
    pub fn rekey(&self, has_policy: bool, packs: &[PackHash], store: Identity) -> Option<Arc<Operation>> {
        let rekey = Rekey {
            generation: self.generation,
            keys: self.pair.public,
            has_policy,
            packs: packs[..packs.len().min(REKEY_PACKS_MAX)].into(),
        };
        Some(Draft::new(self.identity, Body::Rekey(rekey)).sign(&identity_key(self.seed()?), store))
    }

    /// Signs the handover that follows those of a log. `None` without the member's seed.
    pub fn handover(&self, to: Enrollment, policy: OperationId, log: &Log) -> Option<Arc<Operation>> {
        let handover = Handover {
            first: self.root.first,
            previous: log.handovers().last().map(|last| last.id).unwrap_or_default(),
            to,
            policy,
        };
        Some(Draft::new(self.identity, Body::Handover(handover)).sign(&identity_key(self.seed()?), log.store()))
    }

    /// Derives the ticket of an invitation from its public nonce. So every device of the admin can
    /// show its link again, and none has to store it.
    pub fn ticket(&self, nonce: [u8; 16], terms: Terms) -> Ticket {
        let info = [b"gossipstore 1 ticket", &nonce[..]].concat();
        Ticket::new(
            terms.role,
            terms.is_public(),
            self.identity,
            derive(self.present_seed().bytes(), &info),
        )
    }

    /// Returns the member's seed, unless this is a device of an account.
    pub(crate) fn seed(&self) -> Option<&Secret> {
        self.seed.as_ref()
    }

    /// Returns the device seeds that this member was given or has derived.
    pub(crate) fn delegation(&self) -> &Delegation {
        &self.delegation
    }

    /// Adds further device seeds of this member.
    pub(crate) fn merge(&mut self, delegation: &Delegation) {
        self.delegation.merge(delegation);
    }

    pub(crate) fn device_seed(&self, generation: u64) -> Option<Secret> {
        let derived = || Some(device_seed(self.seed()?, generation));
        self.delegation.seed(generation).cloned().or_else(derived)
    }

    /// Returns the device seed of [`Self::pair`].
    pub(crate) fn present_seed(&self) -> Secret {
        self.device_seed(self.generation)
            .expect("keys move only to a generation whose seed they have")
    }

    fn derive(secret: &Secret, info: &[u8]) -> Self {
        let seed = Secret::new(derive(secret.bytes(), info));
        let keys = Self::of_delegation(Delegation {
            identity_key: identity_key(&seed).public(),
            first: device_seed(&seed, 0),
            later: Vec::new(),
            recovery: None,
            rekey: None,
        });
        Self {
            seed: Some(seed),
            ..keys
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
            Some(member) => Some(member.at(generation)?.pair),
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

pub(crate) fn identity_key(seed: &Secret) -> SigningKey {
    SigningKey::new(&Zeroizing::new(derive(seed.bytes(), b"gossipstore 1 identity key")))
}

pub(crate) fn device_seed(seed: &Secret, generation: u64) -> Secret {
    Secret::new(derive(
        seed.bytes(),
        &[b"gossipstore 1 device", &generation.to_be_bytes()[..]].concat(),
    ))
}
