//! Tracks which changes concern the preview, and keeps it valid across all others.

use std::ops::Range;

use gossipstore_core::{
    causality::Key,
    disk::{Preview, PreviewVersion},
    store::{Batch, Store},
    time::Timestamp,
};

use super::{SharedReplica, State, events::is_watched};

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
    /// Notes the changes of a batch. Returns `false` if the preview has to be given up.
    fn follow(&mut self, batch: &Batch, store: &Store) -> bool {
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

impl SharedReplica {
    /// See [`Handle::save_preview`](crate::Handle::save_preview).
    pub(crate) fn save_preview(&self, prefixes: Vec<String>, base: Option<Vec<u8>>, patch: Vec<u8>) {
        let state = &mut *self.lock();
        let before = state.disk.preview.take();
        // A patch has the prefixes of its base.
        let valid = before
            .as_ref()
            .filter(|_| base.is_none())
            .map(|before| before.valid.clone());
        let mut preview = TrackedPreview {
            prefixes,
            valid: valid.clone().unwrap_or(Timestamp(0)..Timestamp(u64::MAX)),
            base: base.or(before.and_then(|before| before.base)),
            patch,
            changed: Vec::new(),
            is_current: false,
        };
        let store = state.replica.store();
        if valid.is_none() {
            for entry in store.expiring_until(preview.valid.end) {
                preview.note_expiry(entry.key, entry.expires, store);
            }
        }
        state.disk.preview = Some(preview);
        self.node.wake();
    }

    /// See [`Handle::preview_changes`](crate::Handle::preview_changes).
    pub(crate) fn preview_changes(&self) -> Option<Vec<Key>> {
        let state = self.lock();
        let preview = state.disk.preview.as_ref()?;
        let is_valid = preview.valid.contains(&state.replica.store().hidden_until());
        is_valid.then(|| preview.changed.clone())
    }

    /// Takes the records that wait for the storage writer.
    pub(crate) fn take_preview(&self) -> Option<Preview> {
        let state = &mut *self.lock();
        let preview = state.disk.preview.as_mut().filter(|preview| preview.is_due())?;
        preview.is_current = true;
        let version = PreviewVersion::new(state.replica.digest(), state.disk.totals);
        Some(Preview::new(
            &version,
            &preview.valid,
            preview.base.take(),
            &preview.patch,
        ))
    }
}

impl State {
    pub(super) fn update_preview(&mut self, batch: &Batch) {
        if batch.roster.is_none() && batch.backlog.is_none() {
            self.disk.totals = batch.totals;
        }
        let store = self.replica.store();
        self.disk.preview.take_if(|preview| !preview.follow(batch, store));
    }
}
