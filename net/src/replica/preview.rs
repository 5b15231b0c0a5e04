//! Tracks which changes concern the preview, and keeps it valid across all others.

use std::ops::Range;

use gossipstore_core::{
    causality::Key,
    disk::{Preview, PreviewVersion},
    store::{Batch, Store},
    time::Timestamp,
};

use super::events::is_watched;

/// After changes of more keys, reading everything again is faster than a patch.
const CHANGED_KEYS_MAX: usize = 256;

#[derive(Debug)]
pub(super) struct TrackedPreview {
    /// The prefixes of the keys that it depends on.
    prefixes: Vec<String>,
    /// The times between which none of those keys expires.
    valid: Range<Timestamp>,
    /// The base, until the storage writer has it.
    base: Option<Vec<u8>>,
    patch: Vec<u8>,
    /// The keys whose changes the patch lacks.
    changed: Vec<Key>,
    /// Whether the storage writer has the patch with the present version.
    is_current: bool,
}

impl TrackedPreview {
    /// Returns the preview that replaces `before`. Without a `base`, that of `before` stays.
    pub(super) fn new(
        before: Option<Self>,
        prefixes: Vec<String>,
        base: Option<Vec<u8>>,
        patch: Vec<u8>,
        store: &Store,
    ) -> Self {
        // A patch has the prefixes of its base.
        let valid = before
            .as_ref()
            .filter(|_| base.is_none())
            .map(|before| before.valid.clone());
        let mut preview = Self {
            prefixes,
            valid: valid.clone().unwrap_or(Timestamp(0)..Timestamp(u64::MAX)),
            base: base.or(before.and_then(|before| before.base)),
            patch,
            changed: Vec::new(),
            is_current: false,
        };
        if valid.is_none() {
            for entry in store.expiring_until(preview.valid.end) {
                preview.note_expiry(&entry.key.into(), entry.expires, store);
            }
        }
        preview
    }

    /// Returns the keys whose changes the patch lacks, unless one of its keys has expired.
    pub(super) fn changes(&self, store: &Store) -> Option<Vec<Key>> {
        self.valid.contains(&store.hidden_until()).then(|| self.changed.clone())
    }

    /// Returns the records for the storage writer.
    pub(super) fn take(&mut self, version: &PreviewVersion) -> Preview {
        self.is_current = true;
        Preview::new(version, &self.valid, self.base.take(), &self.patch)
    }

    /// Notes the changes of a batch. Returns `false` if the preview has to be given up.
    pub(super) fn follow(&mut self, batch: &Batch, store: &Store) -> bool {
        for entry in &batch.entries {
            self.note_expiry(&entry.key, entry.expires, store);
        }
        let written = batch.entries.iter().chain(&batch.restored).map(|entry| &entry.key);
        let keys = written.chain(batch.removed.iter().map(|entry| &entry.key));
        let keys = keys.filter(|key| is_watched(&self.prefixes, key));
        self.changed.extend(keys.take(CHANGED_KEYS_MAX).cloned());
        self.is_current &= batch.vector.is_empty() && batch.removed.is_empty();
        self.changed.len() < CHANGED_KEYS_MAX && !batch.is_reset
    }

    /// Narrows the valid times to one side of an entry's expiry.
    fn note_expiry(&mut self, key: &Key, expires: Option<Timestamp>, store: &Store) {
        match expires.filter(|_| is_watched(&self.prefixes, key)) {
            Some(at) if store.is_expired(expires) => self.valid.start = self.valid.start.max(at),
            Some(at) => self.valid.end = self.valid.end.min(at),
            None => {}
        }
    }

    pub(super) fn is_due(&self) -> bool {
        !self.is_current && self.changed.is_empty()
    }
}
