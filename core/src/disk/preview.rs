//! The preview: results of reads that an opening can show before it has loaded the store.
//!
//! ```text
//! base  = the caller's bytes
//! patch = format (1), version of the rows (1), digest of the version vector (16), totals,
//!         two times (8 each), the caller's bytes
//! ```
//!
//! The patch is short, and goes along with each commit. Both records are a cache. They count only
//! while the disk holds exactly the state that the patch names, so they may be written at any time,
//! lost or damaged. From the first time until before the second, no entry that they depend on
//! expires.

use alloc::vec::Vec;
use core::ops::Range;

use super::{
    record::{Key, unseal},
    state::{VERSIONS, write_totals},
};
use crate::{id::Digest, store::Totals, time::Timestamp};

/// Identifies the state of a store that a preview was made of.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PreviewVersion(Vec<u8>);

impl PreviewVersion {
    /// Returns the version of a store with this digest of its vector, and these totals. The totals
    /// tell when an entry was removed without an event. Another release may read the same entries
    /// differently, so its previews do not count.
    pub fn new(digest: Digest, totals: Totals) -> Self {
        let mut bytes = [&VERSIONS[..], &digest.0].concat();
        write_totals(totals, &mut bytes);
        Self(bytes)
    }
}

/// The payloads of the records to be written.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Preview {
    pub(super) base: Option<Vec<u8>>,
    pub(super) patch: Vec<u8>,
}

impl Preview {
    /// Makes a preview of opaque bytes. Without a base, the stored one stays.
    pub fn new(version: &PreviewVersion, valid: &Range<Timestamp>, base: Option<Vec<u8>>, patch: &[u8]) -> Self {
        let patch = [
            &version.0[..],
            &valid.start.0.to_le_bytes(),
            &valid.end.0.to_le_bytes(),
            patch,
        ]
        .concat();
        Self { base, patch }
    }

    /// Returns the keys of the base and of the patch.
    pub fn record_keys() -> [Vec<u8>; 2] {
        [Key::Preview, Key::PreviewPatch].map(Key::bytes)
    }

    /// Returns the bytes in both records, if they are undamaged and have this version, and are
    /// valid for a store that hides the entries which have expired by `now`.
    pub fn read<'a>([base, patch]: [&'a [u8]; 2], version: &PreviewVersion, now: Timestamp) -> Option<[&'a [u8]; 2]> {
        let open = |key: Key<'_>, record| unseal(&key.bytes(), record, key.name()).ok();
        let patch = open(Key::PreviewPatch, patch)?.strip_prefix(&version.0[..])?;
        let (start, patch) = patch.split_first_chunk()?;
        let (end, patch) = patch.split_first_chunk()?;
        let is_valid = (u64::from_le_bytes(*start)..u64::from_le_bytes(*end)).contains(&now.0);
        is_valid.then_some([open(Key::Preview, base)?, patch])
    }
}
