//! The conditions under which a relay lists a new pack.

use alloc::vec::Vec;

use super::{PACKS_MAX, PackId, SUMMARY_BYTES_MAX};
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
    pub summary: &'a [u8],
}

impl<'a> Listing<'a> {
    pub(super) fn write(&self, out: &mut Vec<u8>) {
        out.put(&self.parent.unwrap_or(PackId::NONE).0);
        out.put(&self.key_pack.unwrap_or(PackId::NONE).0);
        out.varint(self.replaces.len() as u64);
        self.replaces.iter().for_each(|id| out.put(&id.0));
        out.varint(self.summary.len() as u64);
        out.put(self.summary);
    }

    pub(super) fn read(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        let parent = PackId::read(reader)?;
        let key_pack = PackId::read(reader)?;
        let count = reader.length("replaced packs", PACKS_MAX)?;
        let replaces = (0..count)
            .map(|_| PackId::read_required(reader))
            .collect::<Result<_, _>>()?;
        let length = reader.length("summary", SUMMARY_BYTES_MAX)?;
        let summary = reader.take(length)?;
        Ok(Self {
            parent,
            key_pack,
            replaces,
            summary,
        })
    }
}
