//! Ed25519 signatures (RFC 8032), each bound to a purpose and a store.

use alloc::vec::Vec;
use core::fmt;

use ed25519_dalek::{Signer as _, VerifyingKey};

use super::{Identity, OperationId};
use crate::bytes::{DecodeError, Reader, Writer as _};

/// The public half of a [`SigningKey`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PublicKey(pub [u8; 32]);

/// A public key of X25519 (RFC 7748), to which pack keys are encrypted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct EncryptionKey(pub [u8; 32]);

/// The public keys of a member or an invitation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PublicKeys {
    /// Verifies its signatures.
    pub signing: PublicKey,
    /// Pack keys are encrypted to it.
    pub encryption: EncryptionKey,
}

/// The keys that the identity of a member stands for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RootKeys {
    /// Verifies its rekeys and handovers.
    pub identity: PublicKey,
    /// Its keys of generation 0.
    pub first: PublicKeys,
    /// Whether it owns the store of an account. That is part of the identity, and so of the store's
    /// id: no holder of a key can change it.
    pub is_account: bool,
}

/// A signature.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Signature(pub [u8; 64]);

/// A claim to be a member. It counts if its sender has the key, and the log names that key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Credential {
    /// The member.
    pub identity: Identity,
    /// Its signing key.
    pub key: PublicKey,
}

/// The kind of bytes that a signature is for. It is invalid for any other kind.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Purpose {
    /// An operation of the log.
    Operation = 1,
    /// The handshake of a connection.
    Link = 2,
    /// An envelope of gossip messages.
    Gossip = 3,
    /// The header of a pack.
    Pack = 4,
    /// A request to a mailbox.
    Request = 5,
    /// A join, by the key of its invitation.
    Ticket = 6,
    /// A join, by a witness.
    Attestation = 7,
    /// The answer of a mailbox, by its relay.
    Answer = 8,
}

/// A private key. Its memory is overwritten when it is dropped.
#[derive(Clone)]
pub struct SigningKey(ed25519_dalek::SigningKey);

impl SigningKey {
    /// Returns the key of a seed, which must be random.
    pub fn new(seed: &[u8; 32]) -> Self {
        Self(ed25519_dalek::SigningKey::from_bytes(seed))
    }

    /// Returns the public half.
    pub fn public(&self) -> PublicKey {
        PublicKey(self.0.verifying_key().to_bytes())
    }

    /// Signs bytes for a store.
    pub fn sign(&self, purpose: Purpose, store: Identity, bytes: &[u8]) -> Signature {
        Signature(self.0.sign(&message(purpose, store, bytes)).to_bytes())
    }
}

impl PublicKeys {
    pub(super) fn write(&self, out: &mut Vec<u8>) {
        out.put([self.signing.0, self.encryption.0].as_flattened());
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            signing: PublicKey(reader.array()?),
            encryption: EncryptionKey(reader.array()?),
        })
    }
}

impl RootKeys {
    /// Returns the identity of the member.
    pub fn id(&self) -> Identity {
        let context = match self.is_account {
            true => "gossipstore 1 account identity",
            false => "gossipstore 1 identity",
        };
        OperationId::hash(
            context,
            &[&self.identity.0, &self.first.signing.0, &self.first.encryption.0],
        )
    }
}

impl Credential {
    /// Returns the id by which a table names the key of an admin.
    pub fn id(&self) -> OperationId {
        OperationId::hash("gossipstore 1 credential", &[&self.identity.0, &self.key.0])
    }
}

impl PublicKey {
    /// Returns the id by which a table names a witness.
    pub fn id(&self) -> OperationId {
        // The label is part of the format: see "witness" in PROTOCOL.md, "The log".
        OperationId::hash("gossipstore 1 door", &[&self.0])
    }

    /// Returns whether [`SigningKey::sign`] has made a signature. Weak keys are refused, so that
    /// all implementations agree.
    pub fn verify(&self, purpose: Purpose, store: Identity, bytes: &[u8], signature: &Signature) -> bool {
        let signature = ed25519_dalek::Signature::from_bytes(&signature.0);
        VerifyingKey::from_bytes(&self.0)
            .is_ok_and(|key| key.verify_strict(&message(purpose, store, bytes), &signature).is_ok())
    }
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SigningKey(..)")
    }
}

/// Returns the signed message: a hash, because BLAKE3 is faster than the SHA-512 of Ed25519.
fn message(purpose: Purpose, store: Identity, bytes: &[u8]) -> [u8; 32] {
    let mut hasher = blake3::Hasher::new_derive_key("gossipstore 1 signature");
    hasher.update(&[purpose as u8]).update(&store.0).update(bytes);
    *hasher.finalize().as_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORE: Identity = OperationId([1; 16]);

    #[test]
    fn a_signature_is_valid_for_one_key_one_purpose_one_store_and_one_message() {
        let key = SigningKey::new(&[7; 32]);
        let (public, signature) = (key.public(), key.sign(Purpose::Link, STORE, b"a"));
        assert!(public.verify(Purpose::Link, STORE, b"a", &signature));
        assert!(!public.verify(Purpose::Gossip, STORE, b"a", &signature));
        assert!(!public.verify(Purpose::Link, OperationId([2; 16]), b"a", &signature));
        assert!(!public.verify(Purpose::Link, STORE, b"b", &signature));
        assert!(
            !SigningKey::new(&[8; 32])
                .public()
                .verify(Purpose::Link, STORE, b"a", &signature)
        );
    }

    #[test]
    fn a_weak_key_verifies_nothing() {
        let neutral = core::array::from_fn(|at| u8::from(at == 0));
        let signature = Signature(core::array::from_fn(|at| u8::from(at == 0)));
        assert!(!PublicKey(neutral).verify(Purpose::Link, STORE, b"a", &signature));
    }
}
