//! The part of LIST that keeps its answer short.

use alloc::vec::Vec;

use super::{PACKS_MAX, PackId};
use crate::bytes::{DecodeError, Reader, Writer as _};

/// The length of an abridged summary in bytes.
pub const ABRIDGED_BYTES: usize = 512;

/// The parts of a list that a member needs. The default asks for all summaries, and no packs.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ListQuery {
    /// The packs that the member knows; up to [`PACKS_MAX`]. The answer only refers to them.
    pub known: Vec<PackName>,
    /// Whether summaries are truncated after [`ABRIDGED_BYTES`]. A member can often compute the
    /// rest.
    pub abridges: bool,
    /// The length up to which a pack comes with the list, in bytes.
    pub included_bytes_max: u64,
    /// Whether the answer only names the length of the missing operations, if that is above
    /// [`UNANNOUNCED_BYTES_MAX`](crate::members::UNANNOUNCED_BYTES_MAX).
    pub refuses_long_log: bool,
    /// Whether a member that has left gets the headers, too. Its rekey has to list its packs.
    pub is_for_rekey: bool,
}

/// Stands for a pack with its parent: 8 bytes of the BLAKE3 hash of both ids.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PackName([u8; 8]);

impl PackName {
    /// Returns the name of a pack.
    pub fn of(id: PackId, parent: Option<PackId>) -> Self {
        let hash = blake3::hash([id.0, parent.unwrap_or(PackId::NONE).0].as_flattened());
        Self(core::array::from_fn(|at| hash.as_bytes()[at]))
    }
}

impl ListQuery {
    pub(super) fn write(&self, out: &mut Vec<u8>) {
        out.varint(self.known.len() as u64);
        self.known.iter().for_each(|name| out.put(&name.0));
        out.byte(u8::from(self.abridges) | u8::from(self.refuses_long_log) << 1 | u8::from(self.is_for_rekey) << 2);
        out.varint(self.included_bytes_max);
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let known = (0..reader.length("known packs", PACKS_MAX)?).map(|_| reader.array().map(PackName));
        let known = known.collect::<Result<_, _>>()?;
        let flags = reader.length("flags", 7)?;
        Ok(Self {
            known,
            abridges: flags & 1 != 0,
            refuses_long_log: flags & 2 != 0,
            is_for_rekey: flags & 4 != 0,
            included_bytes_max: reader.varint()?,
        })
    }
}
