//! The answers of a mailbox: the list of its packs, and the signature at the end of each answer.

use alloc::{format, string::String, vec::Vec};

use super::{CHECKSUM_BYTES, PACKS_MAX, PackId, SUMMARY_BYTES_MAX};
use crate::{
    bytes::{DecodeError, Reader, Writer as _},
    members::{Identity, OperationId, PublicKey, Purpose, Signature, SigningKey},
};

/// The number with which the reference to the first known pack begins.
const FIRST_KNOWN: usize = 2;

/// Takes the place of the store in the signature of a refusal, so that it cannot pass for an
/// answer.
const REFUSAL: Identity = OperationId([0xff; 16]);

/// An item in the response to [`Action::List`](super::Action::List).
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ListItem<'a> {
    /// A pack with its summary.
    Whole(Listed<'a>),
    /// A pack with the beginning of its summary.
    Abridged(Listed<'a>),
    /// The pack at this position of [`ListQuery::known`](super::ListQuery::known).
    Known(usize),
}

impl<'a> ListItem<'a> {
    /// Returns the pack, if the item has its whole summary.
    pub fn whole(self) -> Option<Listed<'a>> {
        match self {
            Self::Whole(listed) => Some(listed),
            Self::Abridged(_) | Self::Known(_) => None,
        }
    }

    /// Appends a [`Self::Known`].
    pub fn write_known(position: usize, out: &mut Vec<u8>) {
        out.varint((FIRST_KNOWN + position) as u64);
    }
}

/// A pack of a list.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Listed<'a> {
    /// The pack.
    pub id: PackId,
    /// The pack that it builds on. `None` for a snapshot.
    pub parent: Option<PackId>,
    /// The length of the pack in bytes, without the summary. 0 if the pack is damaged.
    pub length: u64,
    /// The summary from its [`Listing`](super::Listing). That of a damaged pack is empty if it is
    /// lost, or the request has named the pack.
    pub summary: &'a [u8],
    /// The pack itself, if it is short.
    pub pack: Option<&'a [u8]>,
}

impl Listed<'_> {
    /// Returns whether the relay has lost some of its bytes, and so delivers none.
    pub fn is_lost(&self) -> bool {
        self.length == 0
    }

    /// Appends the pack as a [`ListItem::Whole`].
    pub fn write(&self, out: &mut Vec<u8>) {
        self.write_before_summary(self.summary.len(), false, out);
        out.put(self.summary);
        self.write_after_summary(out);
    }

    /// Appends the fields before a summary of this length, for a caller that streams the summary.
    pub fn write_before_summary(&self, summary_length: usize, is_abridged: bool, out: &mut Vec<u8>) {
        out.byte(is_abridged.into());
        out.put(&self.id.0);
        out.put(&self.parent.unwrap_or(PackId::NONE).0);
        out.varint(self.length);
        out.varint(summary_length as u64);
    }

    /// Appends the fields after the summary.
    pub fn write_after_summary(&self, out: &mut Vec<u8>) {
        out.byte(self.pack.is_some().into());
        if let Some(pack) = self.pack {
            out.put(pack);
        }
    }
}

/// Hashes an answer, for the relay's signature at its end.
///
/// The hash begins with the checksum of the request, which covers its mailbox, its signer and its
/// time. So a signed answer fits no other request.
#[derive(Clone, Debug)]
pub struct AnswerHash(blake3::Hasher);

impl AnswerHash {
    /// Begins the hash of the answer to an encoded request.
    pub fn new(request: &[u8]) -> Self {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&request[request.len().saturating_sub(CHECKSUM_BYTES)..]);
        Self(hasher)
    }

    /// Adds the next bytes of the answer.
    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    /// Returns the signature that ends the answer.
    pub fn sign(&self, relay: &SigningKey) -> Signature {
        relay.sign(Purpose::Answer, Identity::default(), self.0.finalize().as_bytes())
    }

    /// Returns an answer without its signature. `None` if it is not this relay's answer to the
    /// request.
    pub fn verify(mut self, mut answer: Vec<u8>, relay: &PublicKey) -> Option<Vec<u8>> {
        let (content, signature) = answer.split_last_chunk()?;
        let signature = Signature(*signature);
        self.update(content);
        answer.truncate(content.len());
        relay
            .verify(
                Purpose::Answer,
                Identity::default(),
                self.0.finalize().as_bytes(),
                &signature,
            )
            .then_some(answer)
    }

    /// Returns the text of a refusal: its reason, and a line with the signature in hexadecimal
    /// digits.
    pub fn sign_refusal(self, status: u16, reason: &str, relay: &SigningKey) -> String {
        let signature = relay.sign(Purpose::Answer, REFUSAL, self.of_refusal(status, reason).as_bytes());
        let digits = String::from_iter(signature.0.iter().map(|byte| format!("{byte:02x}")));
        format!("{reason}\n{digits}\n")
    }

    /// Returns the reason in the text of a refusal. `None` if this relay has not refused the
    /// request with this status.
    pub fn verify_refusal<'a>(self, status: u16, text: &'a str, relay: &PublicKey) -> Option<&'a str> {
        let (reason, digits) = text.strip_suffix('\n')?.split_once('\n')?;
        let mut signature = Signature([0; 64]);
        for (at, byte) in signature.0.iter_mut().enumerate() {
            *byte = u8::from_str_radix(digits.get(2 * at..2 * at + 2)?, 16).ok()?;
        }
        let hash = self.of_refusal(status, reason);
        relay
            .verify(Purpose::Answer, REFUSAL, hash.as_bytes(), &signature)
            .then_some(reason)
    }

    fn of_refusal(mut self, status: u16, reason: &str) -> blake3::Hash {
        self.0
            .update(&status.to_be_bytes())
            .update(reason.as_bytes())
            .finalize()
    }
}

/// Decodes the packs in the response to [`Action::List`](super::Action::List).
///
/// # Errors
/// If the bytes are not a valid list.
pub fn read_list(bytes: &[u8]) -> Result<Vec<ListItem<'_>>, DecodeError> {
    let mut reader = Reader::new(bytes);
    let mut packs = Vec::new();
    while !reader.is_empty() {
        if packs.len() == PACKS_MAX {
            return Err(DecodeError::OutOfRange("number of packs"));
        }
        let kind = reader.length("kind of an item", FIRST_KNOWN + PACKS_MAX)?;
        if let Some(position) = kind.checked_sub(FIRST_KNOWN) {
            // A few bytes must not stand for many copies of a long summary.
            if packs.contains(&ListItem::Known(position)) {
                return Err(DecodeError::OutOfRange("known pack"));
            }
            packs.push(ListItem::Known(position));
            continue;
        }
        let id = PackId::read_required(&mut reader)?;
        let parent = PackId::read(&mut reader)?;
        let length = reader.varint()?;
        let summary_length = reader.length("summary", SUMMARY_BYTES_MAX)?;
        let summary = reader.take(summary_length)?;
        let pack = match reader.byte()? {
            0 => None,
            1 => Some(reader.take(usize::try_from(length).unwrap_or(usize::MAX))?),
            _ => return Err(DecodeError::OutOfRange("included pack")),
        };
        let item = if kind == 0 { ListItem::Whole } else { ListItem::Abridged };
        packs.push(item(Listed {
            id,
            parent,
            length,
            summary,
            pack,
        }));
    }
    Ok(packs)
}
