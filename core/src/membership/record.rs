//! All that a device has to keep in order to stay a member.
//!
//! ```text
//! membership = secret (32), discovery secret (32), store (16), 0 | ticket,
//!              0 | 1 and a handover (16), count, count x (length, address of a relay)
//! ```
//!
//! In an account the secret is zeros, and a [`Delegation`] follows the relays.

use alloc::{string::String, vec::Vec};
use core::fmt;

use base64ct::{Base64UrlUnpadded, Encoding as _};
use zeroize::Zeroize as _;

use super::{
    Delegation, DiscoverySecret, Identity, Invitation, KeyPair, Keys, LoggedInvitation, OperationId, Role, Secret,
};
use crate::{
    id::StoreId,
    wire::{
        WireError,
        bytes::{Reader, Writer as _},
    },
};

/// Stands for a public link in the place of a role.
const PUBLIC: u8 = 4;

/// The secrets of a member in one store, and the relays of that store.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Membership {
    /// The origin of the member's keys.
    pub source: KeySource,
    /// Finds the other members.
    pub discovery: DiscoverySecret,
    /// The store.
    pub store: StoreId,
    /// The last known handover of ownership. While the own log is empty, the device refuses a log
    /// without this handover, in which a former owner would still be the owner.
    pub handover: Option<OperationId>,
    /// The invitation that the device was given.
    pub ticket: Option<Ticket>,
    /// The addresses of the relays with which the store was last opened.
    pub relays: Vec<String>,
}

/// The secrets from which a device derives the keys of its member.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum KeySource {
    /// The member's secret, which yields the keys of all generations.
    Secret(Secret),
    /// Some generations, which an account has given to this device.
    Delegation(Delegation),
}

/// The private part of an invitation.
#[derive(Clone, PartialEq, Eq)]
pub struct Ticket {
    /// The role that the invitation claims to give. The log decides.
    pub role: Role,
    /// Whether its holders read without joining.
    pub is_public: bool,
    pub(crate) inviter: Identity,
    /// The seed of its keys.
    seed: [u8; 16],
    id: OperationId,
}

impl Membership {
    /// Returns the membership in the store that a secret creates under a name.
    pub fn of_owner(secret: Secret, name: &str) -> Self {
        let discovery = secret.discovery(name);
        Self {
            store: StoreId(Keys::of_first_owner(&secret, &discovery).identity().0),
            discovery,
            handover: None,
            source: KeySource::Secret(secret),
            ticket: None,
            relays: Vec::new(),
        }
    }

    /// Returns the membership of a newcomer with this secret.
    pub fn by_invitation(secret: Secret, invitation: Invitation) -> Self {
        Self {
            ticket: Some(invitation.ticket),
            handover: invitation.handover,
            source: KeySource::Secret(secret),
            discovery: invitation.discovery,
            store: invitation.store,
            relays: invitation.relays,
        }
    }

    /// Returns whether an invitation leads to this store.
    pub fn matches(&self, invitation: &Invitation) -> bool {
        invitation.store == self.store && invitation.discovery == self.discovery
    }

    /// Derives the member's first keys.
    pub fn keys(&self) -> Keys {
        let secret = match &self.source {
            KeySource::Secret(secret) => secret,
            KeySource::Delegation(delegation) => return Keys::of_delegation(delegation.clone()),
        };
        let owner = Keys::of_first_owner(secret, &self.discovery);
        if owner.identity() == self.first_owner() {
            owner
        } else {
            Keys::of_member(secret, self.store)
        }
    }

    /// Returns the member's secret, unless it belongs to an account.
    pub fn secret(&self) -> Option<&Secret> {
        match &self.source {
            KeySource::Secret(secret) => Some(secret),
            KeySource::Delegation(_) => None,
        }
    }

    /// Returns the member's device seeds, if it belongs to an account.
    pub fn delegation(&self) -> Option<&Delegation> {
        match &self.source {
            KeySource::Secret(_) => None,
            KeySource::Delegation(delegation) => Some(delegation),
        }
    }

    /// Returns whether two memberships are those of one member in one store.
    pub fn is_same_member(&self, other: &Self) -> bool {
        self.store == other.store && self.keys().identity() == other.keys().identity()
    }

    /// Returns the identity of the store's first owner, by which the log names the store.
    pub fn first_owner(&self) -> Identity {
        OperationId(self.store.0)
    }

    /// Encodes the membership as text, for a copy outside the storage.
    pub fn to_text(&self) -> String {
        Base64UrlUnpadded::encode_string(&self.encode())
    }

    /// Reads the result of [`Self::to_text`].
    pub fn from_text(text: &str) -> Option<Self> {
        Self::decode(&Base64UrlUnpadded::decode_vec(text).ok()?).ok()
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let secret = self.secret().map_or(&[0; 32], Secret::bytes);
        let mut out = [&secret[..], &self.discovery.0, &self.store.0].concat();
        Ticket::write(self.ticket.as_ref(), &mut out);
        OperationId::write_all(self.handover.as_slice(), &mut out);
        out.varint(self.relays.len() as u64);
        self.relays.iter().for_each(|relay| out.text(relay));
        self.delegation().into_iter().for_each(|keys| keys.write(&mut out));
        out
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        let mut reader = Reader::new(bytes);
        let mut membership = Self {
            source: KeySource::Secret(Secret::new(reader.array()?)),
            discovery: DiscoverySecret(reader.array()?),
            store: StoreId(reader.array()?),
            ticket: Ticket::read(&mut reader)?,
            handover: read_handover(&mut reader)?,
            relays: Vec::new(),
        };
        // Each relay takes bytes, so the end of the record limits them.
        for _ in 0..reader.length("relays", usize::MAX)? {
            membership.relays.push(reader.text(usize::MAX)?.into());
        }
        if !reader.is_empty() {
            membership.source = KeySource::Delegation(Delegation::read(&mut reader)?);
        }
        reader.finish()?;
        Ok(membership)
    }
}

impl Ticket {
    /// Returns the ticket with a seed, which must be random.
    pub fn new(role: Role, is_public: bool, inviter: Identity, seed: [u8; 16]) -> Self {
        Self {
            role,
            is_public,
            inviter,
            seed,
            id: LoggedInvitation::id_of(inviter, KeyPair::new(&seed).public.signing),
        }
    }

    /// Returns the id of the invitation.
    pub fn id(&self) -> OperationId {
        self.id
    }

    /// Derives the keys of the invitation.
    pub fn keys(&self) -> KeyPair {
        KeyPair::new(&self.seed)
    }

    /// Encodes tickets for [`Self::decode_all`].
    pub fn encode_all(tickets: &[Self]) -> Vec<u8> {
        let mut out = Vec::new();
        tickets.iter().for_each(|ticket| Self::write(Some(ticket), &mut out));
        out
    }

    /// Decodes the tickets at the start of some bytes.
    pub fn decode_all(bytes: &[u8]) -> Vec<Self> {
        let mut reader = Reader::new(bytes);
        core::iter::from_fn(|| Self::read(&mut reader).ok()?).collect()
    }

    pub(crate) fn write(ticket: Option<&Self>, out: &mut Vec<u8>) {
        let Some(ticket) = ticket else { return out.byte(0) };
        out.byte(if ticket.is_public { PUBLIC } else { ticket.role as u8 });
        out.put(&ticket.inviter.0);
        out.put(&ticket.seed);
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Option<Self>, WireError> {
        let kind = reader.byte()?;
        let role = match kind {
            0 => return Ok(None),
            PUBLIC => Role::Reader,
            role => Role::from_byte(role)
                .filter(|role| *role < Role::Admin)
                .ok_or(WireError::OutOfRange("role"))?,
        };
        Ok(Some(Self::new(
            role,
            kind == PUBLIC,
            OperationId(reader.array()?),
            reader.array()?,
        )))
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.seed.zeroize();
    }
}

impl fmt::Debug for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Ticket(..)")
    }
}

pub(super) fn read_handover(reader: &mut Reader<'_>) -> Result<Option<OperationId>, WireError> {
    Ok((reader.length("handovers", 1)? == 1)
        .then(|| reader.array().map(OperationId))
        .transpose()?)
}
