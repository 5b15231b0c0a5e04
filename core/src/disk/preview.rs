//! The preview record: results of reads that an opening can show before it has loaded the store.
//!
//! ```text
//! preview = digest of the version vector (16), totals, the caller's bytes
//! ```
//!
//! It is a cache. It counts only while the disk holds exactly the state that it was made of, so it
//! may be written at any time, lost or damaged.

use alloc::vec::Vec;

use super::{
    record::{Key, unseal},
    state::write_totals,
};
use crate::{causality::VersionVector, store::Totals};

/// Identifies the state of a store that a preview was made of.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PreviewStamp(Vec<u8>);

impl PreviewStamp {
    /// Returns the stamp of a store with this vector and these totals. The totals tell when an
    /// entry was removed without an event.
    pub fn new(vector: &VersionVector, totals: Totals) -> Self {
        let mut bytes = vector.digest().0.to_vec();
        write_totals(totals, &mut bytes);
        Self(bytes)
    }
}

/// The payload of a preview record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Preview(pub(super) Vec<u8>);

impl Preview {
    /// Makes a preview of opaque bytes.
    pub fn new(PreviewStamp(mut payload): PreviewStamp, bytes: &[u8]) -> Self {
        payload.extend_from_slice(bytes);
        Self(payload)
    }

    /// Returns the key of the record.
    pub fn record_key() -> Vec<u8> {
        Key::Preview.bytes()
    }

    /// Returns the bytes of a record, if it is an undamaged preview with this stamp.
    pub fn read<'a>(record: &'a [u8], stamp: &PreviewStamp) -> Option<&'a [u8]> {
        let payload = unseal(&Self::record_key(), record, Key::Preview.name()).ok()?;
        payload.strip_prefix(&stamp.0[..])
    }
}
