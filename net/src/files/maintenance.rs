//! The tasks that run beside a node: they serve parts, evict files, and fetch all of them if asked
//! to.

use std::time::Duration;

use futures::future::{Either, OptionFuture, join3, select};
use gossipstore_core::{
    files::{CONFIRMATION_LIFETIME, FileId, Update},
    membership::Role,
    ordered::OrderedSet,
    roster::Roster,
    wire::FileFrame,
};

use super::Files;
use crate::{MailboxState, Status, error::StoreError, options::FileLimit};

/// The shortest time between two looks at all files.
const SCAN_PAUSE: Duration = Duration::from_millis(250);

/// The pause before files that nobody had are asked for again, at first and at the longest.
const FETCH_RETRY_DELAY: Duration = Duration::from_secs(1);
const FETCH_RETRY_DELAY_MAX: Duration = Duration::from_mins(1);

impl Files {
    /// Runs all tasks. It never ends.
    pub(crate) async fn maintain(self) {
        let fetches_all = self.store.with_files(|files, _, _| files.limit == FileLimit::All);
        let fetching = OptionFuture::from(fetches_all.then(|| self.clone().fetch_all()));
        join3(self.clone().serve(), self.keep_tidy(), fetching).await;
    }

    /// Deletes garbage and evicts files, and stores the changes of the catalog.
    /// `bytes_max` takes the place of the store's limit.
    pub(super) async fn tidy(&self, bytes_max: Option<u64>) -> Result<(), StoreError> {
        let Status { peers, mailboxes, .. } = self.store.status();
        let has_synced = peers.iter().any(|peer| peer.in_sync)
            || mailboxes.iter().any(|mailbox| mailbox.state == MailboxState::Saved);
        let has_other_writers = self.store.read_roster(|roster, _| may_have_other_writers(roster));
        let removed = self.store.with_files_and_replica(|files, replica, now| {
            let store = replica.store();
            // The other devices of this member are known only by their events.
            let is_alone = !has_other_writers
                && store
                    .vector()
                    .iter()
                    .all(|(author, _)| store.own_authors().contains(&author));
            let is_referenced = |id: &FileId| store.refers_to(id);
            let is_referenced = (!replica.awaits_values()).then_some(&is_referenced as _);
            let bytes_max = match files.limit {
                FileLimit::Bytes(_) if files.full_count > 0 => 0,
                FileLimit::Bytes(limit) => bytes_max.unwrap_or(limit),
                FileLimit::All => u64::MAX,
            };
            let (removed, unconfirmed) = files
                .catalog
                .tidy(is_referenced, has_synced || is_alone, bytes_max, now);
            if files.unconfirmed != unconfirmed {
                files.unconfirmed = unconfirmed;
                files.notify();
            }
            (files.catalog.is_dirty() || !removed.is_empty()).then_some(removed)
        });
        let Some(removed) = removed else { return Ok(()) };
        self.store
            .update_files(removed.into_iter().map(|id| (Update::Remove(id), Vec::new())).collect())
            .await
    }

    async fn serve(self) {
        loop {
            let changed = self.store.with_files(|files, _, _| files.changed());
            while let Some((peer, id, part)) = self.store.with_files(|files, _, _| files.exchange.next_asked()) {
                // The reader verifies the bytes.
                match self.load_part(id, part).await {
                    Ok(Some(bytes)) => self
                        .store
                        .send_file_frames(Some(peer), FileFrame::pieces(id, part, &bytes)),
                    _ => self
                        .store
                        .send_file_frames(Some(peer), [FileFrame::Missing(id, part)].into_iter()),
                }
            }
            changed.await;
        }
    }

    async fn keep_tidy(self) {
        loop {
            let changed = self.store.with_files(|files, _, _| files.changed());
            if self.store.with_files(|files, _, _| files.catalog.is_empty()) {
                changed.await;
                continue;
            }
            if let Err(error) = self.tidy(None).await {
                tracing::warn!(%error, "the catalog of files was not updated");
            }
            self.store.sleep(SCAN_PAUSE).await;
            select(changed, self.store.sleep(CONFIRMATION_LIFETIME)).await;
        }
    }

    async fn fetch_all(self) {
        let (mut unavailable, mut delay) = (OrderedSet::new(), FETCH_RETRY_DELAY);
        let mut retry = self.store.sleep(delay);
        loop {
            let changed = self.store.with_files(|files, _, _| files.changed());
            let missing: Vec<_> = self.store.with_files(|files, store, _| {
                let wanted = store.files().filter(|entry| !unavailable.contains(&entry.id));
                wanted
                    .map(|entry| entry.file)
                    .filter(|file| !files.catalog.has_all(file))
                    .collect()
            });
            for file in missing {
                for chunk in 0..file.chunks() {
                    let is_stored = || {
                        self.store
                            .with_files(|files, _, _| files.catalog.has_part(&file, chunk))
                    };
                    let is_needed = !is_stored() || chunk == 0 && !self.has_all(&file);
                    if is_needed && (self.read(file, chunk, false).await.is_err() || !is_stored()) {
                        unavailable.insert(file.id());
                        break;
                    }
                }
            }
            self.store.sleep(SCAN_PAUSE).await;
            if unavailable.is_empty() {
                delay = FETCH_RETRY_DELAY;
                changed.await;
                retry = self.store.sleep(delay);
            } else if let Either::Left(_) = select(&mut retry, changed).await {
                unavailable.clear();
                delay = (delay * 2).min(FETCH_RETRY_DELAY_MAX);
                retry = self.store.sleep(delay);
            }
        }
    }
}

/// Returns whether another member may write, or may have joined unnoticed as a writer. An expired
/// invitation counts, because somebody may have used it in time.
fn may_have_other_writers(roster: &Roster) -> bool {
    let log = roster.log();
    let me = roster.keys().identity();
    let mut others = log.members().iter().filter(|member| member.identity != me);
    let invitations = log.invitations();
    let mut open = invitations.iter().filter(|invitation| !invitation.is_used_up());
    others.any(|member| member.role >= Some(Role::Writer))
        || open.any(|invitation| invitation.terms.role >= Role::Writer)
}
