//! The operations of the membership log, and their bytes.
//!
//! ```text
//! operation = kind (1), member (16), signer's key (32), body, signature (64)
//! join      1   identity key (32), encryption key (32), inviter (16), invitation (16)
//!               after the signature: count, count x (key (32), signature (64))
//! policy    2   length, statements, count, count x pack (16)
//! rekey     3   generation, two keys (64), has a policy (1), count, count x pack (16)
//! handover  4   the first two keys (64), previous (16), invitation (16), member (16), policy (16)
//! leave     5   invitation (16)
//! name      6   counter, length, sealed name
//! later     7+  length, body: an operation of a later version, which is skipped
//! ```

use alloc::{sync::Arc, vec::Vec};
use core::fmt;

use super::{
    Credential, EncryptionKey, Enrollment, Invitation, NAME_BYTES_MAX, OFFER_BYTES_MAX, OPERATIONS_MAX,
    POLICY_BYTES_MAX, PublicKey, PublicKeys, Purpose, REKEY_PACKS_MAX, RootKeys, Signature, SigningKey, Table,
    limits::POLICY_PACKS_MAX, table::EMPTY,
};
use crate::bytes::{DecodeError, Reader, Writer as _};

/// A sealed name also has a nonce and a tag.
const SEALED_NAME_BYTES_MAX: usize = NAME_BYTES_MAX + 12 + 16;

const JOIN: u8 = 1;
const POLICY: u8 = 2;
const REKEY: u8 = 3;
const HANDOVER: u8 = 4;
const LEAVE: u8 = 5;
const NAME: u8 = 6;

/// The further signatures of a join, in their order.
const COSIGNATURES: [Purpose; 2] = [Purpose::Ticket, Purpose::Attestation];

/// The hash of an operation without its signatures. The log's other ids have the same form.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct OperationId(pub [u8; 16]);

crate::order_by_bytes!(OperationId);

/// Names a member: the hash of its [`RootKeys`]. The first owner's is also the id of the store.
pub type Identity = OperationId;

/// The hash of a pack's header.
pub type PackHash = [u8; 16];

/// The part of an operation that depends on its kind.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Body {
    /// Asks for an enrollment. The member's first key signs it, then the invitation's key, then a
    /// witness.
    Join(Join),
    /// All statements of an admin, and packs that stay valid although their signers may not write.
    Policy(Table, Vec<PackHash>),
    /// Replaces the member's keys. Its identity key signs it.
    Rekey(Rekey),
    /// Names the next owner. The owner's identity key signs it.
    Handover(Handover),
    /// Leaves the enrollment by this invitation.
    Leave(OperationId),
    /// Sets the member's name: a counter, of which the greatest counts, and the sealed name.
    Name(u64, Vec<u8>),
}

/// See [`Body::Join`]. That of the first owner has zeros for both ids, and only one signature.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Join {
    /// The keys of the newcomer.
    pub root: RootKeys,
    /// The admin that has made the invitation.
    pub inviter: Identity,
    /// The invitation.
    pub invitation: OperationId,
}

/// See [`Body::Rekey`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Rekey {
    /// The greatest generation counts.
    pub generation: u64,
    /// The new keys.
    pub keys: PublicKeys,
    /// Whether a policy by the new key comes with it, which has the statements of the old key.
    pub has_policy: bool,
    /// Packs that stay valid although the old key may have signed them.
    pub packs: Vec<PackHash>,
}

/// See [`Body::Handover`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Handover {
    /// The signer's first keys, which prove its identity after its join is gone.
    pub first: PublicKeys,
    /// The handover to the signer. Zeros for the first owner.
    pub previous: OperationId,
    /// The next owner.
    pub to: Enrollment,
    /// A policy that counts as the next owner's.
    pub policy: OperationId,
}

/// An operation without its signature.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Draft {
    /// The member that acts.
    pub member: Identity,
    /// The effect.
    pub body: Body,
}

/// A signed operation. The signatures may be wrong, unless a log holds it.
#[derive(Clone, Eq, Debug)]
pub struct Operation {
    /// Its id.
    pub id: OperationId,
    /// The key that is said to have signed it.
    pub signer: PublicKey,
    /// Its contents.
    pub draft: Draft,
    cosignatures: Vec<(PublicKey, Signature)>,
    bytes: Vec<u8>,
    /// The number of bytes before the first signature.
    signed_length: usize,
    statements: Statements,
}

/// All other fields follow from the bytes.
impl PartialEq for Operation {
    fn eq(&self, other: &Self) -> bool {
        self.bytes == other.bytes
    }
}

/// Whether [`Operation::draft`] has the statements of a policy. Decoded statements take twelve
/// times the memory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Statements {
    Decoded,
    Encoded,
}

impl Draft {
    /// Returns the draft of a member's operation.
    pub fn new(member: Identity, body: Body) -> Self {
        Self { member, body }
    }

    /// Signs the draft for a store.
    pub fn sign(self, key: &SigningKey, store: Identity) -> Arc<Operation> {
        let signer = key.public();
        let mut bytes = [&[0][..], &self.member.0, &signer.0].concat();
        bytes[0] = self.body.write(&mut bytes);
        let id = OperationId::of(&bytes);
        let signed_length = bytes.len();
        bytes.put(&key.sign(Purpose::Operation, store, &bytes).0);
        bytes.extend(matches!(self.body, Body::Join(_)).then_some(0));
        Arc::new(Operation {
            id,
            signer,
            draft: self,
            cosignatures: Vec::new(),
            bytes,
            signed_length,
            statements: Statements::Decoded,
        })
    }
}

impl Body {
    /// Appends the body, and returns its kind.
    fn write(&self, out: &mut Vec<u8>) -> u8 {
        let mut write_counted = |count: usize, bytes: &[u8]| {
            out.varint(count as u64);
            out.put(bytes);
        };
        match self {
            Self::Policy(table, packs) => {
                let statements = table.encode();
                write_counted(statements.len(), &statements);
                write_counted(packs.len(), packs.as_flattened());
                POLICY
            }
            Self::Join(join) => {
                out.put([join.root.identity.0, join.root.first.encryption.0].as_flattened());
                out.put([join.inviter.0, join.invitation.0].as_flattened());
                JOIN
            }
            Self::Rekey(rekey) => {
                out.varint(rekey.generation);
                rekey.keys.write(out);
                out.byte(rekey.has_policy.into());
                out.varint(rekey.packs.len() as u64);
                out.put(rekey.packs.as_flattened());
                REKEY
            }
            Self::Handover(Handover {
                first,
                previous,
                to,
                policy,
            }) => {
                first.write(out);
                out.put([previous.0, to.invitation.0, to.member.0, policy.0].as_flattened());
                HANDOVER
            }
            Self::Leave(invitation) => {
                out.put(&invitation.0);
                LEAVE
            }
            Self::Name(counter, sealed) => {
                out.varint(*counter);
                out.varint(sealed.len() as u64);
                out.put(sealed);
                NAME
            }
        }
    }

    fn read(
        reader: &mut Reader<'_>,
        kind: u8,
        signer: Credential,
        statements: Statements,
    ) -> Result<Self, DecodeError> {
        Ok(match kind {
            JOIN => {
                let mut root = RootKeys {
                    identity: PublicKey(reader.array()?),
                    first: PublicKeys {
                        signing: signer.key,
                        encryption: EncryptionKey(reader.array()?),
                    },
                    is_account: false,
                };
                let inviter = OperationId(reader.array()?);
                let invitation = OperationId(reader.array()?);
                // Only a first owner can be an account. `fits_its_ids` checks this guess.
                root.is_account = invitation == OperationId::default() && root.id() != signer.identity;
                Self::Join(Join {
                    root,
                    inviter,
                    invitation,
                })
            }
            POLICY => {
                let length = reader.length("policy", POLICY_BYTES_MAX)?;
                let bytes = reader.take(length)?;
                let table = match statements {
                    Statements::Decoded => Table::decode(bytes, signer.identity)?,
                    Statements::Encoded => Table::default(),
                };
                Self::Policy(table, read_hashes(reader, POLICY_PACKS_MAX)?.into())
            }
            REKEY => Self::Rekey(Rekey {
                generation: reader.varint()?,
                keys: PublicKeys::read(reader)?,
                has_policy: reader.length("flag", 1)? == 1,
                packs: read_hashes(reader, REKEY_PACKS_MAX)?.into(),
            }),
            HANDOVER => Self::Handover(Handover {
                first: PublicKeys::read(reader)?,
                previous: OperationId(reader.array()?),
                to: Enrollment::new(OperationId(reader.array()?), OperationId(reader.array()?)),
                policy: OperationId(reader.array()?),
            }),
            LEAVE => Self::Leave(OperationId(reader.array()?)),
            NAME => {
                let counter = reader.varint()?;
                let length = reader.length("name", SEALED_NAME_BYTES_MAX)?;
                Self::Name(counter, reader.take(length)?.into())
            }
            _ => return Err(DecodeError::OutOfRange("kind of operation")),
        })
    }
}

impl Operation {
    /// Returns the encoding.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns whether all its signatures were made for this store.
    pub fn verify(&self, store: Identity) -> bool {
        let (signed, rest) = self.bytes.split_at(self.signed_length);
        let is_signed = |signature: &[u8; 64]| {
            self.signer
                .verify(Purpose::Operation, store, signed, &Signature(*signature))
        };
        let mut others = self.cosignatures.iter().zip(COSIGNATURES);
        rest.first_chunk().is_some_and(is_signed)
            && others.all(|((key, signature), purpose)| key.verify(purpose, store, signed, signature))
    }

    /// Returns a join with its next signature: the invitation's, or else a witness's *attestation*,
    /// which replaces an earlier one.
    pub fn cosign(&self, key: &SigningKey, store: Identity) -> Arc<Self> {
        let mut join = self.clone();
        join.cosignatures.truncate(1);
        let signature = key.sign(
            COSIGNATURES[join.cosignatures.len()],
            store,
            &self.bytes[..self.signed_length],
        );
        join.cosignatures.push((key.public(), signature));
        join.bytes.truncate(self.signed_length + size_of::<Signature>());
        join.bytes.byte(join.cosignatures.len() as u8);
        for (key, signature) in &join.cosignatures {
            join.bytes.put(&key.0);
            join.bytes.put(&signature.0);
        }
        Arc::new(join)
    }

    /// Returns whether it sets a name.
    pub fn is_name(&self) -> bool {
        matches!(self.draft.body, Body::Name(..))
    }

    /// Returns whether it is a policy.
    pub fn is_policy(&self) -> bool {
        matches!(self.draft.body, Body::Policy(..))
    }

    /// Returns the body of a join.
    pub fn join(&self) -> Option<&Join> {
        match &self.draft.body {
            Body::Join(join) => Some(join),
            _ => None,
        }
    }

    /// Returns the enrollment that it asks for or leaves.
    pub fn enrollment(&self) -> Enrollment {
        match self.draft.body {
            Body::Join(Join { invitation, .. }) | Body::Leave(invitation) => {
                Enrollment::new(invitation, self.draft.member)
            }
            _ => Enrollment::uninvited(self.draft.member),
        }
    }

    /// Returns the key that has attested a join.
    pub fn witness(&self) -> Option<PublicKey> {
        Some(self.cosignatures.get(1)?.0)
    }

    /// Returns the statements of a policy. Other operations have none.
    pub fn table(&self) -> &Table {
        match &self.draft.body {
            Body::Policy(table, _) => table,
            _ => &EMPTY,
        }
    }

    /// Returns the generation of a rekey, or else 0.
    pub fn generation(&self) -> u64 {
        match &self.draft.body {
            Body::Rekey(rekey) => rekey.generation,
            _ => 0,
        }
    }

    /// Returns the member with the key that a rekey gives it.
    pub(super) fn next_credential(&self) -> Option<Credential> {
        match &self.draft.body {
            Body::Rekey(rekey) => Some(Credential {
                key: rekey.keys.signing,
                ..self.credential()
            }),
            _ => None,
        }
    }

    /// Returns the packs that it lists.
    pub fn packs(&self) -> &[PackHash] {
        match &self.draft.body {
            Body::Policy(_, packs) | Body::Rekey(Rekey { packs, .. }) => packs,
            _ => &[],
        }
    }

    /// Returns the member with the key that has signed.
    pub fn credential(&self) -> Credential {
        Credential {
            identity: self.draft.member,
            key: self.signer,
        }
    }

    /// Returns the same operation with its statements.
    pub(super) fn with_statements(self: &Arc<Self>) -> Result<Arc<Self>, DecodeError> {
        match self.statements {
            Statements::Decoded => Ok(Arc::clone(self)),
            Statements::Encoded => Self::read(&mut Reader::new(&self.bytes), Statements::Decoded).map(Arc::new),
        }
    }

    fn read(reader: &mut Reader<'_>, statements: Statements) -> Result<Self, DecodeError> {
        let start = reader.clone().rest();
        let consumed = |reader: &Reader<'_>| &start[..start.len() - reader.clone().rest().len()];
        let kind = reader.byte()?;
        let signer = Credential {
            identity: OperationId(reader.array()?),
            key: PublicKey(reader.array()?),
        };
        let body = Body::read(reader, kind, signer, statements)?;
        let signed = consumed(reader);
        reader.take(size_of::<Signature>())?;
        let mut cosignatures = Vec::new();
        if kind == JOIN {
            for _ in 0..reader.length("signatures", COSIGNATURES.len())? {
                cosignatures.push((PublicKey(reader.array()?), Signature(reader.array()?)));
            }
        }
        let operation = Self {
            id: OperationId::of(signed),
            signer: signer.key,
            draft: Draft::new(signer.identity, body),
            cosignatures,
            bytes: consumed(reader).into(),
            signed_length: signed.len(),
            statements: if kind == POLICY {
                statements
            } else {
                Statements::Decoded
            },
        };
        operation
            .fits_its_ids()
            .then_some(operation)
            .ok_or(DecodeError::OutOfRange("keys of an operation"))
    }

    /// Returns whether its keys are those that the member and the invitation stand for.
    fn fits_its_ids(&self) -> bool {
        match self.draft.body {
            Body::Join(Join {
                root,
                inviter,
                invitation,
            }) => {
                root.id() == self.draft.member
                    && match self.cosignatures.first() {
                        Some((key, _)) => Invitation::id_of(inviter, *key) == invitation,
                        None => [inviter, invitation] == [OperationId::default(); 2],
                    }
            }
            Body::Handover(Handover { first, .. }) => {
                RootKeys {
                    identity: self.signer,
                    first,
                    is_account: false,
                }
                .id()
                    == self.draft.member
            }
            _ => true,
        }
    }
}

impl OperationId {
    /// Appends a list for [`read_ids`].
    pub fn write_all(ids: &[Self], out: &mut Vec<u8>) {
        out.varint(ids.len() as u64);
        ids.iter().for_each(|id| out.put(&id.0));
    }

    pub(super) fn hash(context: &str, parts: &[&[u8]]) -> Self {
        let mut hasher = blake3::Hasher::new_derive_key(context);
        for part in parts {
            hasher.update(part);
        }
        let hash = hasher.finalize();
        Self(core::array::from_fn(|at| hash.as_bytes()[at]))
    }

    fn of(signed: &[u8]) -> Self {
        Self::hash("gossipstore 1 operation", &[signed])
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

/// Decodes operations up to the end of the bytes. It verifies no signature, and skips the kinds of
/// later versions.
///
/// # Errors
/// If one is malformed, or they are more than [`OPERATIONS_MAX`].
pub fn read_operations(bytes: &[u8]) -> Result<Vec<Arc<Operation>>, DecodeError> {
    read_all(bytes, Statements::Decoded)
}

/// Like [`read_operations`], for the bytes of a peer or a relay. It skips the statements of
/// policies: [`Log::merge`](super::Log::merge) decodes them after it has checked signer and
/// signature.
///
/// # Errors
/// As [`read_operations`].
pub fn read_offer(bytes: &[u8]) -> Result<Vec<Arc<Operation>>, DecodeError> {
    read_all(bytes, Statements::Encoded)
}

fn read_all(bytes: &[u8], statements: Statements) -> Result<Vec<Arc<Operation>>, DecodeError> {
    let mut reader = Reader::new(bytes);
    let mut operations = Vec::new();
    while !reader.is_empty() && operations.len() < OPERATIONS_MAX {
        match reader.clone().byte()? {
            ..=NAME => operations.push(Arc::new(Operation::read(&mut reader, statements)?)),
            _ => skip_later_kind(&mut reader)?,
        }
    }
    reader.finish().map(|()| operations)
}

fn skip_later_kind(reader: &mut Reader<'_>) -> Result<(), DecodeError> {
    reader.take(1 + size_of::<Identity>() + size_of::<PublicKey>())?;
    let length = reader.length("operation", OFFER_BYTES_MAX)?;
    reader.take(length + size_of::<Signature>()).map(drop)
}

/// Reads a count, and so many ids.
///
/// # Errors
/// If they are too many, or cut off.
pub fn read_ids(reader: &mut Reader<'_>) -> Result<Vec<OperationId>, DecodeError> {
    Ok(read_hashes(reader, OPERATIONS_MAX)?
        .iter()
        .map(|id| OperationId(*id))
        .collect())
}

fn read_hashes<'a>(reader: &mut Reader<'a>, max: usize) -> Result<&'a [[u8; 16]], DecodeError> {
    let count = reader.length("ids", max)?;
    Ok(reader.take(16 * count)?.as_chunks().0)
}
