//! Reads parts, from other devices if this one lacks them.

use std::{sync::Arc, time::Duration};

use futures::future::{Either, select};
use gossipstore_core::{
    files::{Reference, Update},
    id::Peer,
    wire::FileFrame,
};

use super::Files;
use crate::{error::StoreError, file_state::Source, options::FileLimit};

/// The pauses between the rounds in which all sources are asked: 30 seconds together. The writer
/// may still be uploading, or a member may be about to connect.
const PAUSES_MS: &[u64] = &[
    250, 250, 500, 1_000, 2_000, 2_000, 4_000, 4_000, 4_000, 4_000, 4_000, 4_000,
];

/// How long a member may send nothing that it was asked for.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);

impl Files {
    /// Returns a chunk of a file. It is verified, from any source. Unless `waits`, each
    /// source is asked only once.
    ///
    /// # Errors
    /// Fails with [`StoreError::FileUnavailable`] if nobody has sent it for 30 seconds, or at once
    /// if the store has no relay and no linked member.
    pub async fn read(&self, file: Reference, chunk: u32, waits: bool) -> Result<Vec<u8>, StoreError> {
        let (file, pauses_ms) = (&file, if waits { PAUSES_MS } else { &[] });
        if chunk >= file.chunks() {
            return Err(StoreError::FileDamaged);
        }
        let known = self
            .known_index(file)
            .filter(|_| self.has_index(file) || self.is_too_large(file));
        let index = match (file.index(), known) {
            (Some(index), None) => self.remember_index(file, self.part(file, index, &[], pauses_ms).await?),
            (_, known) => known.unwrap_or_else(Arc::default),
        };
        self.part(file, chunk, &index, pauses_ms).await
    }

    async fn part(&self, file: &Reference, part: u32, index: &[u8], pauses_ms: &[u64]) -> Result<Vec<u8>, StoreError> {
        let mut pauses = pauses_ms.iter();
        loop {
            if let Some(bytes) = self.load(file, part, index).await? {
                return Ok(bytes);
            }
            let Some(sources) = self.store.file_sources(file.id()) else {
                break;
            };
            for source in sources {
                let bytes = match &source {
                    Source::Member(peer) => self.ask(*peer, file, part).await,
                    Source::Mailbox(mailbox) => mailbox.read(*file, part).await,
                };
                match (bytes, &source) {
                    (Some(bytes), _) if file.verifies(part, &bytes, index) => {
                        self.cache(file, part, &bytes, source).await;
                        return Ok(bytes);
                    }
                    (Some(_), Source::Member(peer)) => self.store.with_files(|files, _, _| files.suspect(*peer)),
                    _ => {}
                }
            }
            let Some(pause) = pauses.next() else { break };
            self.store.sleep(Duration::from_millis(*pause)).await;
        }
        self.store.phase().check_open()?;
        Err(StoreError::FileUnavailable)
    }

    async fn ask(&self, peer: Peer, file: &Reference, part: u32) -> Option<Vec<u8>> {
        let mut answer = self.store.request_part(peer, file, part);
        let answers = || {
            self.store
                .with_files(|files, _, _| Some(files.exchange.existing_fetches(peer)?.answers()))
        };
        loop {
            let before = answers();
            match select(&mut answer, self.store.sleep(STALL_TIMEOUT)).await {
                Either::Left((bytes, _)) => return bytes.ok(),
                Either::Right(_) if answers() > before => {}
                Either::Right(_) => {
                    self.store.with_files(|files, _, _| files.on_stalled(peer));
                    return None;
                }
            }
        }
    }

    /// Keeps a part that was fetched. The read succeeds even if the disk refuses it.
    async fn cache(&self, file: &Reference, part: u32, bytes: &[u8], source: Source) {
        // A file that would evict all others can be read from the mailbox again.
        let is_passed_on = matches!(source, Source::Mailbox(_)) && self.is_too_large(file);
        let is_accepted = self.store.with_files(|files, _, _| {
            files.last_source = Some((file.id(), source));
            files.catalog.accepts(file)
        });
        if is_passed_on || !is_accepted {
            return;
        }
        match self
            .store
            .update_files(vec![(Update::Cache(*file, part), bytes.into())])
            .await
        {
            Ok(()) if self.has_all(file) => self
                .store
                .send_file_frames(None, [FileFrame::Held(file.id())].into_iter()),
            Ok(()) => {}
            Err(error) => tracing::warn!(%error, "a part of a file was not kept"),
        }
    }

    fn has_index(&self, file: &Reference) -> bool {
        let index = file.parts() - 1;
        self.store.with_files(|files, _, _| files.catalog.has_part(file, index))
    }

    fn is_too_large(&self, file: &Reference) -> bool {
        self.store
            .with_files(|files, _, _| matches!(files.limit, FileLimit::Bytes(max) if file.size > max))
    }
}
