//! Open invitations.
//!
//! ```text
//! terms = inviter (16), nonce (16), role (1), uses, expiry, signing key (32), encryption key (32)
//! ```

use alloc::vec::Vec;

use super::{Identity, MEMBERS_MAX, OperationId, PublicKey, PublicKeys, Role};
use crate::bytes::{DecodeError, Reader, Writer as _};

/// The conditions of an invitation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Terms {
    /// The role that it gives: reader or writer.
    pub role: Role,
    /// How many may join by it, up to [`MEMBERS_MAX`]. 0 for a public link, whose holders read
    /// without joining.
    pub uses: u32,
    /// When it ends, in seconds since 1970. [`u64::MAX`] for never.
    pub expires: u64,
}

/// An invitation that no admin has closed. It may have expired.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Invitation {
    /// The result of [`Self::id_of`].
    pub id: OperationId,
    /// The admin that has made it.
    pub inviter: Identity,
    /// Random bytes, from which each device of that admin derives the private keys.
    pub nonce: [u8; 16],
    /// Its conditions.
    pub terms: Terms,
    /// Its keys.
    pub keys: PublicKeys,
    /// The number of its enrollments that are taken.
    pub used: usize,
    /// Whether a member who came by it has replaced its keys. A thief may hold it then.
    pub has_lapsed: bool,
}

impl Terms {
    /// Returns whether a log accepts an invitation with these terms.
    pub fn is_valid(&self) -> bool {
        let uses_min = usize::from(self.role == Role::Writer);
        self.role < Role::Admin && (uses_min..=MEMBERS_MAX).contains(&(self.uses as usize))
    }

    /// Returns whether this is a public link.
    pub fn is_public(&self) -> bool {
        self.uses == 0
    }

    /// Returns whether this is a *shared link*: one by which several people may join.
    pub fn is_shared(&self) -> bool {
        self.uses > 1
    }
}

impl Invitation {
    /// Returns an invitation that nobody has used.
    pub fn new(inviter: Identity, nonce: [u8; 16], terms: Terms, keys: PublicKeys) -> Self {
        Self {
            id: Self::id_of(inviter, keys.signing),
            inviter,
            nonce,
            terms,
            keys,
            used: 0,
            has_lapsed: false,
        }
    }

    /// Returns the id of an invitation. Its holder can compute that without the log.
    pub fn id_of(inviter: Identity, key: PublicKey) -> OperationId {
        OperationId::hash("gossipstore 1 invitation", &[&inviter.0, &key.0])
    }

    /// Returns whether a newcomer or a visitor may use it at a time, in seconds since 1970.
    pub fn is_usable(&self, now: u64) -> bool {
        !self.has_lapsed && now < self.terms.expires && !self.is_used_up()
    }

    /// Returns whether as many have joined as it allows.
    pub fn is_used_up(&self) -> bool {
        !self.terms.is_public() && self.used >= self.terms.uses as usize
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = [&self.inviter.0[..], &self.nonce, &[self.terms.role as u8]].concat();
        out.varint(self.terms.uses.into());
        out.varint(self.terms.expires);
        self.keys.write(&mut out);
        out
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let inviter = OperationId(reader.array()?);
        let nonce = reader.array()?;
        let terms = Terms {
            role: Role::from_byte(reader.byte()?).ok_or(DecodeError::OutOfRange("role"))?,
            uses: reader.length("uses", MEMBERS_MAX)? as u32,
            expires: reader.varint()?,
        };
        let keys = PublicKeys::read(&mut reader)?;
        reader.finish()?;
        let invitation = terms.is_valid().then(|| Self::new(inviter, nonce, terms, keys));
        invitation.ok_or(DecodeError::OutOfRange("terms"))
    }
}
