//! A large value that arrives in pieces.

use alloc::{boxed::Box, vec::Vec};

use super::SessionError;
use crate::causality::{ContentId, Value};

#[derive(Clone, Debug)]
pub(super) struct PartialValue {
    pub(super) id: ContentId,
    bytes: Vec<u8>,
    /// Hashing a long value at its end would block the thread. It is created with the first byte,
    /// because it takes 2 KB.
    hasher: Option<Box<blake3::Hasher>>,
}

impl PartialValue {
    pub(super) fn new(id: ContentId) -> Self {
        Self {
            id,
            bytes: Vec::new(),
            hasher: None,
        }
    }

    /// Returns the number of bytes that have arrived.
    pub(super) fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Returns about how many bytes of memory it takes.
    pub(super) fn memory_bytes(&self) -> usize {
        size_of::<blake3::Hasher>() + self.len()
    }

    /// Appends the next bytes. Returns the value once it is complete and its hash is right.
    pub(super) fn push(&mut self, bytes: &[u8]) -> Result<Option<Value>, SessionError> {
        let length = self.id.length as usize;
        if bytes.is_empty() || self.len() + bytes.len() > length {
            return Err(SessionError::UnexpectedBody);
        }
        self.bytes.extend_from_slice(bytes);
        let hasher = self.hasher.get_or_insert_default().update(bytes);
        if self.bytes.len() < length {
            Ok(None)
        } else if hasher.finalize() == self.id.hash.0 {
            Ok(Some(core::mem::take(&mut self.bytes).into()))
        } else {
            Err(SessionError::WrongHash)
        }
    }
}

impl PartialEq for PartialValue {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id && self.bytes == other.bytes
    }
}

impl Eq for PartialValue {}
