//! Long packs pass through a file, so that their upload can be resumed.

use gossipstore_core::{
    files::{Reference, Update},
    mailbox::Spooled,
};

use super::{client::Client, sync_error::SyncError};
use crate::files::Files;

impl Client {
    pub(super) fn files(&self) -> Files {
        Files::new(self.store.clone())
    }

    pub(super) async fn read_spool(&self, file: &Reference, chunk: u32) -> Result<Vec<u8>, SyncError> {
        self.files().read_stored(file, chunk).await?.ok_or(SyncError::Spool)
    }

    /// Returns the pack that waits for its upload to this mailbox.
    pub(super) fn spooled(&self, is_merge: bool) -> Option<Spooled> {
        let relay = self.relay.peer_id();
        self.store.with_files(|files, _, _| {
            let mut all = files.catalog.notes().filter_map(Spooled::decode);
            all.find(|spooled| spooled.relay == relay && spooled.is_merge == is_merge)
        })
    }

    pub(super) async fn save_spooled(&self, spooled: &Spooled) -> Result<(), SyncError> {
        self.update_spool(Update::Note(spooled.file.id(), spooled.encode()))
            .await
    }

    pub(super) async fn remove_spooled(&self, spooled: &Spooled) -> Result<(), SyncError> {
        self.update_spool(Update::Remove(spooled.file.id())).await
    }

    async fn update_spool(&self, update: Update) -> Result<(), SyncError> {
        self.store
            .update_files(vec![(update, Vec::new())])
            .await
            .map_err(|_| SyncError::Spool)
    }
}
