//! A long pack that waits on the disk, so that its upload can be resumed by the next opening.
//!
//! Its bytes are a file of the catalog. This is the note of that file:
//!
//! ```text
//! note = 0, length, reference; length, relay; is a merge (1), id (16), key id (8), the counts that
//!        it builds on, its vector, length of the index, hash (32), length before compression,
//!        is self-contained (1), revocation digest (32)
//! ```

use alloc::{sync::Arc, vec::Vec};

use super::{KeyId, Pack, PackId, Packs, Upload};
use crate::{
    causality::VersionVector,
    files::Reference,
    membership::RevocationDigest,
    pack::{PackRoot, Recorded},
    wire::{
        AuthorTable,
        bytes::{Reader, Writer as _},
    },
};

/// Distinguishes this note from the notes of other files.
const KIND: u8 = 0;

/// The metadata of a recorded pack that waits for its upload.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Spooled {
    /// The file with its bytes.
    pub file: Reference,
    /// The peer id of its relay.
    pub relay: Vec<u8>,
    /// Whether it replaces other packs.
    pub is_merge: bool,
    /// The result of its recorder.
    pub recorded: Recorded,
    id: PackId,
    key: KeyId,
    since: Arc<VersionVector>,
    /// The digest at the time of recording, when the key of the pack was current.
    revocations: RevocationDigest,
}

impl Spooled {
    /// Describes the file with the bytes of an upload.
    pub fn new(
        file: Reference,
        relay: Vec<u8>,
        is_merge: bool,
        upload: &Upload,
        recorded: Recorded,
        revocations: RevocationDigest,
    ) -> Self {
        Self {
            file,
            relay,
            is_merge,
            recorded,
            id: upload.id,
            key: upload.key.id(),
            since: Arc::clone(&upload.since),
            revocations,
        }
    }

    /// Encodes the note.
    pub fn encode(&self) -> Vec<u8> {
        let mut note = Vec::from([KIND]);
        for bytes in [&self.file.encode("", "", 0), &self.relay] {
            note.varint(bytes.len() as u64);
            note.put(bytes);
        }
        note.byte(self.is_merge.into());
        note.put(&self.id.0);
        note.put(&self.key);
        let mut authors = AuthorTable::default();
        authors.write_counts(&self.since, &mut note);
        authors.write_counts(&self.recorded.vector, &mut note);
        note.varint(self.recorded.root.index_length);
        note.put(&self.recorded.root.hash);
        note.varint(self.recorded.text_length);
        note.byte(self.recorded.is_self_contained.into());
        note.put(&self.revocations.0);
        note
    }

    /// Decodes a note. `None` if it is of another kind, or malformed.
    pub fn decode(note: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(note.strip_prefix(&[KIND])?);
        let mut authors = AuthorTable::default();
        let mut bytes = || {
            reader
                .length("note", note.len())
                .and_then(|length| reader.take(length))
                .ok()
        };
        let file = Reference::parse(bytes()?)?;
        Some(Self {
            file,
            relay: bytes()?.into(),
            is_merge: reader.byte().ok()? == 1,
            id: PackId(reader.array().ok()?),
            key: reader.array().ok()?,
            since: authors.read_counts(&mut reader).ok()?.into(),
            recorded: Recorded {
                vector: authors.read_counts(&mut reader).ok()?,
                root: PackRoot {
                    length: file.size,
                    index_length: reader.varint().ok()?,
                    hash: reader.array().ok()?,
                },
                text_length: reader.varint().ok()?,
                is_self_contained: reader.byte().ok()? == 1,
            },
            revocations: RevocationDigest(reader.array().ok()?),
        })
    }
}

impl Packs {
    /// Returns the upload of a spooled pack, for a replica with the vector `own`. `None` if the
    /// mailbox no longer needs it, if its key is retired, or if a holder of that may have lost
    /// access.
    pub fn resume(&self, spooled: &Spooled, own: &VersionVector, revocations: RevocationDigest) -> Option<Upload> {
        if revocations != spooled.revocations || self.retirement.retires(self.key(&spooled.key)?) {
            return None;
        }
        let Spooled { since, recorded, .. } = spooled;
        // Its parent may have been merged into another pack. A self-contained pack names the vector
        // that it needs in its own index, so any pack that covers this vector can be its parent.
        let may_move = recorded.is_self_contained && !spooled.is_merge;
        let is_parent = |pack: &&Pack| {
            (pack.vector == *since || may_move && pack.vector.dominates(since) && own.dominates(&pack.vector))
                && self.is_sound(pack)
        };
        let parent = match since.is_empty() {
            true => None,
            false => Some(self.packs.iter().find(is_parent)?),
        };
        let upload = Upload {
            key: self.key(&spooled.key)?.clone(),
            ..self.upload_after(parent, spooled.id, Vec::new())?
        };
        // Another member may have uploaded or merged the same events.
        let is_same = |pack: &Pack| pack.parent == upload.parent && pack.vector.dominates(&recorded.vector);
        let is_done = match spooled.is_merge {
            true => self.packs.iter().any(is_same),
            false => self.vector.dominates(&recorded.vector),
        };
        (!is_done && self.key_pack_of(&upload).is_some()).then_some(upload)
    }
}
