//! Envelopes: gossip messages with the signature of the member that has made them.
//!
//! ```text
//! ENVELOPE  35, version (1), signature (64), member (8), messages to the end, each with its length
//! ```
//!
//! The signature covers all that follows it. `version` is that of the last LOG of the peer that
//! forwards the envelope. Gossip has a stream of its own, and must not overtake a removal.

use alloc::{collections::VecDeque, vec::Vec};

use super::Roster;
use crate::{
    id::{MemberId, Peer},
    membership::{Identity, Names, Purpose, Role, Signature, SigningKey},
    wire::{
        Frame, Gossip, WireError,
        bytes::{Reader, Writer as _},
        kind::ENVELOPE,
    },
};

/// The bytes before the signed part.
const UNSIGNED_BYTES: usize = 2 + size_of::<Signature>();

/// A parsed envelope. Its signature may be wrong.
#[derive(Clone, Debug)]
pub struct Envelope<'a> {
    version: u8,
    signature: Signature,
    signed: &'a [u8],
    /// The member that is said to have signed it.
    pub member: MemberId,
    /// Its messages, which are not decoded.
    pub messages: Vec<&'a [u8]>,
}

/// Why the messages of an envelope are not used.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum EnvelopeError {
    /// Its signer lacks the right by the own log. The peer may have another log.
    Unauthorized,
    /// No correct peer sends or forwards it.
    Invalid(WireError),
}

impl<'a> Envelope<'a> {
    /// Returns whether bytes are an envelope and not a frame. Looks only at their kind.
    pub fn is_envelope(bytes: &[u8]) -> bool {
        bytes.first() == Some(&ENVELOPE)
    }

    /// Parses an envelope.
    ///
    /// # Errors
    /// If it is malformed.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, WireError> {
        let mut reader = Reader::new(bytes);
        let [kind, version] = reader.array()?;
        let signature = Signature(reader.array()?);
        let signed = reader.clone().rest();
        let member = MemberId(reader.array()?);
        if kind != ENVELOPE {
            return Err(WireError::UnknownFrame(kind));
        }
        let mut messages = Vec::new();
        while !reader.is_empty() {
            let length = reader.length("gossip message", bytes.len())?;
            messages.push(reader.take(length)?);
        }
        Ok(Self {
            version,
            signature,
            signed,
            member,
            messages,
        })
    }

    /// Signs messages as this member.
    pub fn sign<'m>(
        messages: impl IntoIterator<Item = &'m [u8]>,
        member: MemberId,
        key: &SigningKey,
        store: Identity,
    ) -> Vec<u8> {
        let mut signed = Vec::from(member.0);
        for message in messages {
            signed.varint(message.len() as u64);
            signed.put(message);
        }
        [
            &[ENVELOPE, 0][..],
            &key.sign(Purpose::Gossip, store, &signed).0,
            &signed,
        ]
        .concat()
    }

    /// Returns the part of an envelope that is the same at each hop, to recognise copies.
    pub fn invariant(bytes: &[u8]) -> &[u8] {
        bytes.get(2..).unwrap_or_default()
    }

    /// Returns whether it has presences.
    pub fn has_presences(&self) -> bool {
        self.messages.iter().any(|message| Gossip::is_presence(message))
    }
}

impl Roster {
    /// Signs the first of the replica's messages, as many as fit one envelope. Presences get their
    /// own, because they have their own rate limit. Returns `None` if there are none.
    pub fn sign_gossip(&self, waiting: &mut VecDeque<Vec<u8>>) -> Option<Vec<u8>> {
        let is_presence = Gossip::is_presence(waiting.front()?);
        let mut bytes = UNSIGNED_BYTES;
        let fitting = waiting.iter().take_while(|message| {
            bytes += message.len() + 3;
            bytes <= Frame::PAYLOAD_BYTES_MAX - 64 && Gossip::is_presence(message) == is_presence
        });
        let messages: Vec<_> = waiting.drain(..fitting.count().max(1)).collect();
        let messages = messages.iter().map(Vec::as_slice);
        let mut envelope = Envelope::sign(messages, self.me(), &self.keys.pair.signing, self.log.store());
        self.set_log_version(&mut envelope);
        Some(envelope)
    }

    /// Prepares an envelope to be forwarded.
    pub fn set_log_version(&self, envelope: &mut [u8]) {
        if let Some(version) = envelope.get_mut(1) {
            *version = self.version;
        }
    }

    /// Returns whether the link is authorized, and the peer's LOG frame with the envelope's version
    /// or a later one has arrived. Versions wrap at 256, so "later" means by less than 128.
    ///
    /// Gossip and the log use different streams, so an envelope can overtake a removal that the
    /// peer has sent before it. Such an envelope is dropped. Another peer or a session brings its
    /// events.
    pub fn is_in_turn(&self, peer: Peer, envelope: &Envelope<'_>) -> bool {
        let link = self.links.get(&peer).filter(|link| link.authorized.is_some());
        link.and_then(|link| link.received)
            .is_some_and(|last| last.version.wrapping_sub(envelope.version) < 128)
    }

    /// Returns the messages of an envelope, if its signer may send them. `is_forwarded` says
    /// whether this device will pass it on.
    ///
    /// The signature is not verified if `peer` is the signer and the envelope is not passed on: the
    /// link already proves the sender. Before forwarding it is always verified, because the next
    /// peer would blame this device for a wrong one.
    ///
    /// # Errors
    /// If it must be neither used nor forwarded.
    pub fn open_envelope(
        &self,
        peer: Peer,
        envelope: &Envelope<'_>,
        is_forwarded: bool,
    ) -> Result<Vec<Gossip>, EnvelopeError> {
        let signer = self
            .log
            .find_member(&envelope.member.0)
            .filter(|signer| signer.role.is_some());
        let signer = signer.ok_or(EnvelopeError::Unauthorized)?;
        let is_direct = self
            .links
            .get(&peer)
            .is_some_and(|link| link.authorized.is_some() && link.credential.identity == signer.identity);
        let invalid = |field| EnvelopeError::Invalid(WireError::OutOfRange(field));
        if (is_forwarded || !is_direct)
            && !signer
                .keys
                .signing
                .verify(Purpose::Gossip, self.log.store(), envelope.signed, &envelope.signature)
        {
            // A peer with another log may know the signer by another key.
            let last = self.links.get(&peer).and_then(|link| link.received);
            let had_same_log = last.is_some_and(|last| {
                last.version == envelope.version && last.digests[1] == self.log.digest(Names::Included)
            });
            return Err(if had_same_log {
                invalid("signature")
            } else {
                EnvelopeError::Unauthorized
            });
        }
        let may_write = signer.role >= Some(Role::Writer);
        let open = |bytes: &&[u8]| {
            let mut message = Gossip::decode(bytes).map_err(EnvelopeError::Invalid)?;
            let author = match &mut message {
                Gossip::Txn(txn) => txn.author,
                Gossip::Announce(last) => last.author,
                Gossip::Present(presences) => {
                    presences.iter_mut().for_each(|presence| presence.by = envelope.member);
                    return Ok(message);
                }
            };
            if !may_write {
                Err(EnvelopeError::Unauthorized)
            } else if author.member() != envelope.member {
                Err(invalid("author"))
            } else {
                Ok(message)
            }
        };
        envelope.messages.iter().map(open).collect()
    }
}
