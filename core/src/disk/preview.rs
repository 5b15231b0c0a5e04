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
//!
//! # Lifetime
//!
//! A record that is derived from entries does not outlive them. [`PreviewRecords`] owns that rule:
//! a commit that removes entries either writes a new patch or deletes the stored one, and a base
//! without a patch is deleted with the journal that holds those entries. The caller only has to
//! keep removed data out of the bytes that it saves. Further caches belong into these records.

use alloc::vec::Vec;
use core::{mem, ops::Range};

use super::{
    record::{Key, Transaction, unseal},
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
    base: Option<Vec<u8>>,
    patch: Vec<u8>,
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
        let patch = open(Key::PreviewPatch, patch)?;
        let (offset, _) = Self::read_header(patch, version).filter(|(_, valid)| valid.contains(&now))?;
        Some([open(Key::Preview, base)?, &patch[offset..]])
    }

    /// Returns the offset of the caller's bytes in a patch, and its times, if it has this version.
    pub fn read_header(patch: &[u8], version: &PreviewVersion) -> Option<(usize, Range<Timestamp>)> {
        let (start, rest) = patch.strip_prefix(&version.0[..])?.split_first_chunk()?;
        let (end, rest) = rest.split_first_chunk()?;
        let time = |bytes: &[u8; 8]| Timestamp(u64::from_le_bytes(*bytes));
        Some((patch.len() - rest.len(), time(start)..time(end)))
    }
}

/// Decides when the records of the preview are written and deleted.
#[derive(Clone, Debug, Default)]
pub(super) struct PreviewRecords {
    /// The preview that is not written yet.
    waiting: Option<Preview>,
    /// Whether the disk has each record, once the planned transactions are done.
    has_base: bool,
    has_patch: bool,
    /// Whether entries were removed after the last preview was made.
    is_outdated: bool,
}

impl PreviewRecords {
    /// Notes a record that an opening has found.
    pub(super) fn on_found(&mut self, key: Key<'_>) {
        self.has_base |= matches!(key, Key::Preview);
        self.has_patch |= matches!(key, Key::PreviewPatch);
    }

    /// Notes that the records may hold data that the store no longer has.
    pub(super) fn invalidate(&mut self) {
        self.is_outdated = true;
    }

    /// Takes a preview that includes all batches so far.
    pub(super) fn replace(&mut self, preview: Preview) {
        let base = preview.base.or_else(|| self.waiting.take()?.base);
        self.waiting = Some(Preview { base, ..preview });
        self.is_outdated = false;
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.waiting.is_some()
    }

    /// Adds the waiting preview to a transaction, unless the disk has no state yet. Deletes an
    /// outdated patch. The base stays, because the next patch usually follows at once.
    pub(super) fn write(&mut self, has_state: bool, transaction: &mut Transaction) {
        if let Some(Preview { base, patch }) = self.waiting.take().filter(|_| has_state) {
            if let Some(base) = base {
                transaction.put(Key::Preview, base);
                self.has_base = true;
            }
            transaction.put(Key::PreviewPatch, patch);
            self.has_patch = true;
        }
        if self.is_outdated && mem::take(&mut self.has_patch) {
            transaction.delete(Key::PreviewPatch);
        }
    }

    /// Deletes a base without a patch, in the transaction that truncates the journal.
    pub(super) fn on_truncated(&mut self, transaction: &mut Transaction) {
        if !self.has_patch && mem::take(&mut self.has_base) {
            transaction.delete(Key::Preview);
        }
    }
}
