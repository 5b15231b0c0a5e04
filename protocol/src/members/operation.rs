//! The operations of the membership log, and their bytes.
//!
//! ```text
//! operation = signer (32), kind (1), body, count, count x seen (16), count, count x pack (16),
//!             signature (64)
//! key     1   generation = 0 (1), signing key (32), encryption key (32)
//! invite  2   act, role (1), uses (0: public), expiry, signing key (32), encryption key (32)
//! join    3   member (16), invitation (16)
//! change  4   act, count, count x invitation (16), 0 | 1 + role (1), member (16), name (16)
//! name    5   member (16), counter, length, sealed name
//! act       = member (16), appointment (16), number
//! ```

use alloc::{sync::Arc, vec::Vec};
use core::fmt;

use super::{EncryptionKey, OPERATIONS_MAX, PublicKey, Purpose, Signature, SigningKey};
use crate::bytes::{DecodeError, Reader, Writer as _};

/// The longest name of a member, in bytes of UTF-8.
pub const NAME_BYTES_MAX: usize = 128;

/// A sealed name also has a nonce and a tag.
const SEALED_NAME_BYTES_MAX: usize = NAME_BYTES_MAX + 12 + 16;

/// The most changes that a join lists. They are concurrent changes about one member.
pub(super) const JOIN_SEEN_MAX: usize = 8;

/// The most packs that a change lists: those of four full mailboxes.
pub(super) const LISTED_PACKS_MAX: usize = 1_024;

const KEY: u8 = 1;
const INVITE: u8 = 2;
const JOIN: u8 = 3;
const CHANGE: u8 = 4;
const NAME: u8 = 5;

/// The hash of an operation without its signature.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct OperationId(pub [u8; 16]);

/// Names a member: the id of its `key` operation. The owner's is also the id of the store.
pub type Identity = OperationId;

/// The hash of a pack's header.
pub type PackHash = [u8; 16];

/// The rights of a member. Each role includes the lower ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Role {
    /// Reads the data.
    Reader = 1,
    /// Also changes the data.
    Writer = 2,
    /// Also invites members, and changes their roles.
    Admin = 3,
}

/// The public keys of a member or an invitation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PublicKeys {
    /// Verifies its signatures.
    pub signing: PublicKey,
    /// Pack keys are encrypted to it.
    pub encryption: EncryptionKey,
}

/// The conditions of an invitation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Terms {
    /// The role that it gives.
    pub role: Role,
    /// How many may join by it. 1 for admins. 0 for a public link, whose holders read without
    /// joining.
    pub uses: u32,
    /// When it ends, in seconds since 1970. [`u64::MAX`] for never.
    pub expires: u64,
}

/// The authority for an operation of an admin.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Act {
    /// The operation that has made the signer an admin.
    pub appointment: OperationId,
    /// Orders the operations of one admin, and so ranks the admins that they appoint.
    pub number: u64,
}

/// The member that a change is about.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Target {
    /// The member.
    pub member: Identity,
    /// Its new role. `None` removes it.
    pub role: Option<Role>,
    /// Its last `name` operation, which stays valid after a removal. Zeros if it has none.
    pub name: OperationId,
}

/// The part of an operation that depends on its kind.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Body {
    /// Publishes the keys of a member. Its identity key signs it.
    Key(PublicKeys),
    /// Opens an invitation with its own keys. An admin signs it.
    Invite(Act, Terms, PublicKeys),
    /// Uses the invitation with this id. The invitation's key signs it.
    Join(OperationId),
    /// Changes a role, and closes the invitations with these ids. An admin signs it.
    Change(Act, Option<Target>, Vec<OperationId>),
    /// Sets the member's name: a counter, of which the greatest counts, and the sealed name.
    Name(u64, Vec<u8>),
}

/// An operation without its signature.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Draft {
    /// The member that acts, or that joins. A `key` operation defines it.
    pub member: Identity,
    /// The effect.
    pub body: Body,
    /// Operations that the signer had seen, in ascending order. The list is not transitive.
    pub seen: Vec<OperationId>,
    /// Packs that stay valid although their signers may lose the right to write.
    pub packs: Vec<PackHash>,
}

/// A signed operation. The signature may be wrong, unless a log holds it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Operation {
    /// Its id.
    pub id: OperationId,
    /// The key that is said to have signed it.
    pub signer: PublicKey,
    /// Its contents.
    pub draft: Draft,
    bytes: Vec<u8>,
}

impl Terms {
    /// Returns whether a log accepts an invitation with these terms.
    pub fn is_valid(&self) -> bool {
        match self.role {
            Role::Reader => true,
            Role::Writer => self.uses > 0,
            Role::Admin => self.uses == 1,
        }
    }

    /// Returns whether this is a public link.
    pub fn is_public(&self) -> bool {
        self.uses == 0
    }
}

impl Role {
    /// Returns the role with this number.
    pub fn from_byte(byte: u8) -> Option<Self> {
        [Self::Reader, Self::Writer, Self::Admin]
            .into_iter()
            .find(|role| *role as u8 == byte)
    }
}

impl Draft {
    /// Returns a draft that lists nothing.
    pub fn new(member: Identity, body: Body) -> Self {
        Self {
            member,
            body,
            seen: Vec::new(),
            packs: Vec::new(),
        }
    }

    /// Returns the id that the operation will have with this signer.
    pub fn id(&self, signer: PublicKey) -> OperationId {
        OperationId::of(&self.encode(signer))
    }

    /// Signs the draft for a store.
    pub fn sign(mut self, key: &SigningKey, store: Identity) -> Arc<Operation> {
        let signer = key.public();
        let mut bytes = self.encode(signer);
        let id = OperationId::of(&bytes);
        bytes.put(&key.sign(Purpose::Operation, store, &bytes).0);
        if matches!(self.body, Body::Key(_)) {
            self.member = id;
        }
        Arc::new(Operation {
            id,
            signer,
            draft: self,
            bytes,
        })
    }

    fn encode(&self, signer: PublicKey) -> Vec<u8> {
        let mut out = Vec::from(signer.0);
        let mut begin = |kind, act: Option<&Act>| {
            out.byte(kind);
            out.put(&self.member.0);
            if let Some(act) = act {
                out.put(&act.appointment.0);
                out.varint(act.number);
            }
        };
        match &self.body {
            Body::Key(keys) => out.put(&[&[KEY, 0], &keys.signing.0[..], &keys.encryption.0].concat()),
            Body::Invite(act, terms, keys) => {
                begin(INVITE, Some(act));
                out.byte(terms.role as u8);
                out.varint(terms.uses.into());
                out.varint(terms.expires);
                out.put(&keys.signing.0);
                out.put(&keys.encryption.0);
            }
            Body::Join(invitation) => {
                begin(JOIN, None);
                out.put(&invitation.0);
            }
            Body::Change(act, target, closes) => {
                begin(CHANGE, Some(act));
                OperationId::write_all(closes, &mut out);
                out.byte(target.map_or(0, |target| 1 + target.role.map_or(0, |role| role as u8)));
                if let Some(target) = target {
                    out.put(&target.member.0);
                    out.put(&target.name.0);
                }
            }
            Body::Name(counter, sealed) => {
                begin(NAME, None);
                out.varint(*counter);
                out.varint(sealed.len() as u64);
                out.put(sealed);
            }
        }
        OperationId::write_all(&self.seen, &mut out);
        out.varint(self.packs.len() as u64);
        out.put(self.packs.as_flattened());
        out
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let kind = reader.byte()?;
        let member = match kind {
            KEY if reader.byte()? != 0 => return Err(DecodeError::OutOfRange("generation")),
            KEY => Identity::default(),
            _ => OperationId(reader.array()?),
        };
        let body = match kind {
            KEY => Body::Key(read_keys(reader)?),
            INVITE => Body::Invite(read_act(reader)?, read_terms(reader)?, read_keys(reader)?),
            JOIN => Body::Join(OperationId(reader.array()?)),
            CHANGE => {
                let (act, closes) = (read_act(reader)?, read_ids(reader)?);
                Body::Change(act, read_target(reader)?, closes)
            }
            NAME => {
                let counter = reader.varint()?;
                let length = reader.length("name", SEALED_NAME_BYTES_MAX)?;
                Body::Name(counter, reader.take(length)?.into())
            }
            _ => return Err(DecodeError::OutOfRange("kind of operation")),
        };
        let seen = read_ids(reader)?;
        // Only admins can make long operations.
        let seen_max = match kind {
            KEY | NAME => 0,
            JOIN => JOIN_SEEN_MAX,
            _ => OPERATIONS_MAX,
        };
        if seen.len() > seen_max || !seen.is_sorted_by(|a, b| a < b) {
            return Err(DecodeError::OutOfRange("list of seen operations"));
        }
        let count = reader.length("packs", if kind == CHANGE { LISTED_PACKS_MAX } else { 0 })?;
        Ok(Self {
            member,
            body,
            seen,
            packs: reader.take(16 * count)?.as_chunks().0.into(),
        })
    }
}

impl Operation {
    /// Returns the encoding.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns whether [`Self::signer`] has signed it for this store.
    pub fn verify(&self, store: Identity) -> bool {
        self.bytes.split_last_chunk().is_some_and(|(signed, signature)| {
            self.signer
                .verify(Purpose::Operation, store, signed, &Signature(*signature))
        })
    }

    /// Returns whether it sets a name.
    pub fn is_name(&self) -> bool {
        matches!(self.draft.body, Body::Name(..))
    }

    pub(super) fn act(&self) -> Option<Act> {
        match self.draft.body {
            Body::Invite(act, ..) | Body::Change(act, ..) => Some(act),
            Body::Key(_) | Body::Join(_) | Body::Name(..) => None,
        }
    }

    pub(super) fn target(&self) -> Option<Target> {
        match self.draft.body {
            Body::Change(_, target, _) => target,
            _ => None,
        }
    }

    /// Returns the member that it gives a role, or takes one from.
    pub(super) fn subject(&self) -> Option<Identity> {
        match self.draft.body {
            Body::Join(_) => Some(self.draft.member),
            _ => Some(self.target()?.member),
        }
    }

    pub(super) fn has_seen(&self, other: &Self) -> bool {
        self.draft.seen.binary_search(&other.id).is_ok()
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let start = reader.clone().rest();
        let signer = PublicKey(reader.array()?);
        let mut draft = Draft::read(reader)?;
        let length = start.len() - reader.clone().rest().len();
        let id = OperationId::of(&start[..length]);
        if matches!(draft.body, Body::Key(_)) {
            draft.member = id;
        }
        let signature = reader.take(size_of::<Signature>())?;
        Ok(Self {
            id,
            signer,
            draft,
            bytes: start[..length + signature.len()].into(),
        })
    }
}

impl OperationId {
    /// Appends a list for [`read_ids`].
    pub fn write_all(ids: &[Self], out: &mut Vec<u8>) {
        out.varint(ids.len() as u64);
        ids.iter().for_each(|id| out.put(&id.0));
    }

    fn of(bytes: &[u8]) -> Self {
        let hash = blake3::derive_key("gossipstore 1 operation", bytes);
        Self(core::array::from_fn(|at| hash[at]))
    }
}

impl fmt::Display for OperationId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for OperationId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0[..4].iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// Decodes operations up to the end of the bytes. It verifies no signature.
///
/// # Errors
/// If one is malformed.
pub fn read_operations(bytes: &[u8]) -> Result<Vec<Arc<Operation>>, DecodeError> {
    let (mut reader, mut operations) = (Reader::new(bytes), Vec::new());
    while !reader.is_empty() {
        operations.push(Arc::new(Operation::read(&mut reader)?));
    }
    Ok(operations)
}

/// Reads a count, and so many ids.
///
/// # Errors
/// If they are too many, or cut off.
pub fn read_ids(reader: &mut Reader<'_>) -> Result<Vec<OperationId>, DecodeError> {
    let count = reader.length("operations", OPERATIONS_MAX)?;
    Ok(reader
        .take(16 * count)?
        .as_chunks()
        .0
        .iter()
        .map(|id| OperationId(*id))
        .collect())
}

fn read_keys(reader: &mut Reader<'_>) -> Result<PublicKeys, DecodeError> {
    Ok(PublicKeys {
        signing: PublicKey(reader.array()?),
        encryption: EncryptionKey(reader.array()?),
    })
}

fn read_act(reader: &mut Reader<'_>) -> Result<Act, DecodeError> {
    Ok(Act {
        appointment: OperationId(reader.array()?),
        number: reader.varint()?,
    })
}

fn read_terms(reader: &mut Reader<'_>) -> Result<Terms, DecodeError> {
    let terms = Terms {
        role: read_role(reader.byte()?)?,
        uses: u32::try_from(reader.varint()?).map_err(|_| DecodeError::OutOfRange("uses"))?,
        expires: reader.varint()?,
    };
    terms.is_valid().then_some(terms).ok_or(DecodeError::OutOfRange("uses"))
}

fn read_target(reader: &mut Reader<'_>) -> Result<Option<Target>, DecodeError> {
    let role = match reader.byte()? {
        0 => return Ok(None),
        1 => None,
        role => Some(read_role(role - 1)?),
    };
    Ok(Some(Target {
        role,
        member: OperationId(reader.array()?),
        name: OperationId(reader.array()?),
    }))
}

fn read_role(byte: u8) -> Result<Role, DecodeError> {
    Role::from_byte(byte).ok_or(DecodeError::OutOfRange("role"))
}
