//! The conditions under which a relay lists a new pack.

use alloc::vec::Vec;

use super::{PACKS_MAX, PART_BYTES_MAX, PackId, SUMMARY_BYTES_MAX};
use crate::bytes::{DecodeError, Reader, Writer as _};

/// Adds a complete pack to the list and removes others, in one step.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Listing<'a> {
    /// The pack that this one builds on. `None` for a snapshot.
    pub parent: Option<PackId>,
    /// A key pack with the key of this one. It has to be listed still, because later ones may have
    /// dropped that key.
    pub key_pack: Option<PackId>,
    /// The packs whose contents this one includes. A device that has understood the damage in its
    /// list adds the id of the new pack itself. Relays that know no damage ignore that.
    pub replaces: Vec<PackId>,
    /// Members read this before they request the pack.
    pub summary: NewSummary<'a>,
}

/// The summary of a new pack, as its listing has it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NewSummary<'a> {
    /// Its bytes, which fit one part.
    Included(&'a [u8]),
    /// It is longer, and goes first in parts of its own, like an unfinished pack.
    Uploaded {
        /// The id of that upload: a hash of the summary, so another summary never continues it.
        id: PackId,
        /// In bytes.
        length: usize,
    },
}

impl<'a> NewSummary<'a> {
    /// Returns the form that a summary has by its length.
    pub fn of(summary: &'a [u8]) -> Self {
        if summary.len() <= PART_BYTES_MAX {
            return Self::Included(summary);
        }
        let hash = blake3::hash(summary);
        Self::Uploaded {
            id: PackId(core::array::from_fn(|at| hash.as_bytes()[at])),
            length: summary.len(),
        }
    }

    /// Returns the length of the summary in bytes.
    pub fn length(self) -> usize {
        match self {
            Self::Included(bytes) => bytes.len(),
            Self::Uploaded { length, .. } => length,
        }
    }

    /// Returns the bytes that the listing has for it: the summary, or the id of its upload.
    pub fn bytes(&self) -> &[u8] {
        match self {
            Self::Included(bytes) => bytes,
            Self::Uploaded { id, .. } => &id.0,
        }
    }
}

impl<'a> Listing<'a> {
    pub(super) fn write(&self, out: &mut Vec<u8>) {
        out.put(&self.parent.unwrap_or(PackId::NONE).0);
        out.put(&self.key_pack.unwrap_or(PackId::NONE).0);
        out.varint(self.replaces.len() as u64);
        self.replaces.iter().for_each(|id| out.put(&id.0));
        out.varint(self.summary.length() as u64);
        out.put(self.summary.bytes());
    }

    pub(super) fn read(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        let parent = PackId::read(reader)?;
        let key_pack = PackId::read(reader)?;
        let count = reader.length("replaced packs", PACKS_MAX)?;
        let replaces = (0..count)
            .map(|_| PackId::read_required(reader))
            .collect::<Result<_, _>>()?;
        let length = reader.length("summary", SUMMARY_BYTES_MAX)?;
        let summary = match length {
            ..=PART_BYTES_MAX => NewSummary::Included(reader.take(length)?),
            _ => NewSummary::Uploaded {
                id: PackId::read_required(reader)?,
                length,
            },
        };
        Ok(Self {
            parent,
            key_pack,
            replaces,
            summary,
        })
    }
}
