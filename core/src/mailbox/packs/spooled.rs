//! A long pack that waits on the disk, so that its upload can be resumed by the next opening.
//!
//! Its bytes are a file of the catalog. This is the note of that file:
//!
//! ```text
//! note = length, reference; length, relay; is a merge (1), id (16), parent's id (16), header
//! ```

use alloc::vec::Vec;

use super::{Contents, Header, PackId, Packs, Sealed, Upload, read_summary};
use crate::{
    causality::VersionVector,
    files::Reference,
    wire::bytes::{DecodeError, Reader, Writer as _},
};

/// What the upload of a recorded pack needs beside its bytes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Spooled {
    /// The file with its bytes.
    pub file: Reference,
    /// The peer id of its relay.
    pub relay: Vec<u8>,
    /// Whether it takes the place of other packs.
    pub is_merge: bool,
    /// The pack.
    pub id: PackId,
    /// The pack that it builds on.
    pub parent: Option<PackId>,
    /// Its header.
    pub header: Vec<u8>,
}

impl Spooled {
    /// Encodes the note.
    pub fn encode(&self) -> Vec<u8> {
        let mut note = Vec::new();
        for bytes in [&self.file.encode("", "", 0), &self.relay] {
            note.varint(bytes.len() as u64);
            note.put(bytes);
        }
        note.byte(self.is_merge.into());
        note.put(&self.id.0);
        note.put(&self.parent.map_or([0; 16], |parent| parent.0));
        note.put(&self.header);
        note
    }

    /// Decodes a note.
    ///
    /// # Errors
    /// If it is malformed.
    pub fn decode(note: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(note);
        let mut bytes = || {
            let length = reader.length("part of a note", note.len())?;
            reader.take(length)
        };
        Ok(Self {
            file: Reference::parse(bytes()?).ok_or(DecodeError::OutOfRange("reference"))?,
            relay: bytes()?.into(),
            is_merge: reader.byte()? == 1,
            id: PackId(reader.array()?),
            parent: Some(PackId(reader.array()?)).filter(|parent| parent.0 != [0; 16]),
            header: reader.rest().into(),
        })
    }
}

impl Packs {
    /// Returns the upload of a spooled pack, and its header. `None` if the mailbox has no use for
    /// it any more.
    pub fn resume(&self, spooled: &Spooled) -> Option<(Upload, Sealed)> {
        let parent = match spooled.parent {
            Some(parent) => Some(self.find(parent).filter(|parent| self.is_sound(parent))?),
            None => None,
        };
        let header = Header::parse(&spooled.header).ok()?;
        // Its events are older than any removal since, so its key is good while the mailbox has it.
        let is_listed = self
            .key_packs
            .iter()
            .any(|pack| pack.is_valid && pack.keys.contains(&header.key));
        let upload = Upload {
            key: self.key(&header.key).filter(|_| is_listed)?.clone(),
            ..self.upload_after(parent, spooled.id, Vec::new())?
        };
        let Contents::Events(sealed) = header.contents else {
            return None;
        };
        let summary = upload.cipher().open_summary(sealed)?;
        let mut counts = read_summary(&summary).ok()?;
        counts.retain(|(_, n)| *n > 0);
        let mut vector = VersionVector::clone(&upload.since);
        vector.advance_all(&counts);
        // Another member may have uploaded or merged the same events.
        let is_done = match spooled.is_merge {
            true => self
                .packs
                .iter()
                .any(|pack| pack.parent == spooled.parent && pack.vector.dominates(&vector)),
            false => self.vector.dominates(&vector),
        };
        let sealed = Sealed {
            signer: header.signer,
            vector,
            header: spooled.header.clone(),
            bytes: header.bytes,
        };
        (!is_done).then_some((upload, sealed))
    }
}
