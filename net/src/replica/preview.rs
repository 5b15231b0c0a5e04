//! Tracks which changes concern the preview, and keeps it valid across all others.

use gossipstore_core::{
    causality::Key,
    disk::{Preview, PreviewVersion},
    store::Batch,
};

use super::{SharedReplica, State, events::is_watched};

/// After changes of more keys, reading everything again is faster than a patch.
const CHANGED_KEYS_MAX: usize = 256;

#[derive(Debug)]
pub(super) struct TrackedPreview {
    /// The prefixes of the keys that it depends on.
    prefixes: Vec<String>,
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
    fn follow(&mut self, batch: &Batch) -> bool {
        let written = batch.entries.iter().chain(&batch.restored).map(|entry| &entry.key);
        let keys = written.chain(batch.removed.iter().map(|entry| &entry.key));
        let keys = keys.filter(|key| is_watched(&self.prefixes, key));
        self.changed.extend(keys.take(CHANGED_KEYS_MAX).cloned());
        self.is_current &= batch.vector.is_empty() && batch.removed.is_empty();
        self.changed.len() < CHANGED_KEYS_MAX && !batch.is_reset
    }

    pub(super) fn is_due(&self) -> bool {
        !self.is_current && self.changed.is_empty()
    }
}

impl SharedReplica {
    /// See [`Handle::save_preview`](crate::Handle::save_preview).
    pub(crate) fn save_preview(&self, prefixes: Vec<String>, base: Option<Vec<u8>>, patch: Vec<u8>) {
        let state = &mut *self.lock();
        let unsaved = state.disk.preview.take().and_then(|preview| preview.base);
        state.disk.preview = state.may_have_preview().then(|| TrackedPreview {
            prefixes,
            base: base.or(unsaved),
            patch,
            changed: Vec::new(),
            is_current: false,
        });
        self.node.wake();
    }

    /// See [`Handle::preview_changes`](crate::Handle::preview_changes).
    pub(crate) fn preview_changes(&self) -> Option<Vec<Key>> {
        Some(self.lock().disk.preview.as_ref()?.changed.clone())
    }

    /// Takes the records that wait for the storage writer.
    pub(crate) fn take_preview(&self) -> Option<Preview> {
        let state = &mut *self.lock();
        let preview = state.disk.preview.as_mut().filter(|preview| preview.is_due())?;
        preview.is_current = true;
        let version = PreviewVersion::new(state.replica.digest(), state.replica.store().totals());
        Some(Preview::new(&version, preview.base.take(), &preview.patch))
    }
}

impl State {
    pub(super) fn update_preview(&mut self, batch: &Batch) {
        let may_stay = self.disk.preview.is_some() && self.may_have_preview();
        self.disk
            .preview
            .take_if(|preview| !(may_stay && preview.follow(batch)));
    }

    /// The next opening could not tell which results have expired.
    fn may_have_preview(&self) -> bool {
        self.replica.store().first_expiry().is_none()
    }
}
