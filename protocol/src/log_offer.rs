//! The operations that a member and a relay offer each other; see [`list`](crate::list).

use alloc::vec::Vec;

use crate::{
    bytes::{DecodeError, Reader, Writer as _},
    members::{LOG_BYTES_MAX, OperationId, read_ids},
};

/// One side's part of merging two logs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LogOffer<'a> {
    /// The operations that it has.
    pub ids: Vec<OperationId>,
    /// Those that the other side lacks, encoded.
    pub operations: &'a [u8],
}

impl<'a> LogOffer<'a> {
    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        OperationId::write_all(&self.ids, out);
        out.varint(self.operations.len() as u64);
        out.put(self.operations);
    }

    pub(crate) fn read(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        let ids = read_ids(reader)?;
        let length = reader.length("operations", LOG_BYTES_MAX)?;
        Ok(Self {
            ids,
            operations: reader.take(length)?,
        })
    }
}
