//! Uploads files to a mailbox, tells it which ones to keep, and reads parts from it.
//!
//! A file is uploaded after the pack with its reference. So a member that has read all packs knows
//! every file that is needed.

use std::{pin::pin, sync::Arc, time::Duration};

use futures::future::{Either, join, select};
use gossipstore_core::{
    files::{CONFIRMATION_LIFETIME, FileId, Reference},
    mailbox::{Action, ListDigest, NAMED_FILES_MAX, Packs},
    membership::PackHash,
    ordered::{OrderedMap, OrderedSet},
    time::Timestamp,
    wire::{WireError, bytes::Reader},
};

use super::{client::Client, sync_error::SyncError};
use crate::{replica::mailboxes::ConnectedMailbox, storage::Pending};

/// How long a change of a role waits for the events of packs.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// The shortest time between two looks at all files.
const SCAN_PAUSE: Duration = Duration::from_millis(100);

/// The pause after a failure, at first and at the longest.
const RETRY_DELAY: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);

/// How long a member leaves the upload of a file to the device that has added it.
const HELP_DELAY: Duration = Duration::from_secs(60);

/// How often each file is named again. Another member may have taken it for garbage.
const NAMING_INTERVAL: Duration = Duration::from_secs(6 * 60 * 60);

/// What one connection has learned about the files of a mailbox.
#[derive(Default)]
struct FileCopies {
    /// For each file with a reference: how many bytes the mailbox had, and when.
    named: OrderedMap<FileId, (u64, Timestamp)>,
    /// The files that were added on this device, or stored under a key by it.
    own: OrderedSet<FileId>,
    /// Whether the mailbox was told all files since the last one lost its reference.
    is_complete: bool,
    /// The list that the mailbox has called outdated.
    outdated: Option<ListDigest>,
}

impl ConnectedMailbox for Client {
    fn read(&self, file: Reference, part: u32) -> Pending<Option<Vec<u8>>> {
        let (client, range) = (self.clone(), file.sealed_range(part));
        Box::pin(async move {
            let (id, offset, length) = (file.id(), range.start, (range.end - range.start) as usize);
            let sealed = client.request(Action::Read { id, offset, length }, length).await;
            file.key.open(part, sealed.ok()?)
        })
    }

    fn valid_packs(&self) -> Pending<Option<Vec<PackHash>>> {
        let client = self.clone();
        Box::pin(async move {
            let previous = client.visits().packs.as_deref().cloned();
            let listed = client.list(previous).await.ok()?;
            // The member may replace these packs before the relay knows of the change. Then this
            // device uploads their events again.
            let reading = pin!(client.read_missing(Some(listed.clone())));
            let packs = match select(reading, client.store.sleep(READ_TIMEOUT)).await {
                Either::Left((Ok(read), _)) => read,
                _ => listed,
            };
            Some(packs.hashes().collect())
        })
    }
}

impl Client {
    #[cfg_attr(
        target_arch = "wasm32",
        allow(clippy::arc_with_non_send_sync, reason = "a tab has one thread")
    )]
    pub(super) fn into_connected(self) -> Arc<dyn ConnectedMailbox> {
        Arc::new(self)
    }

    /// Keeps the files of the mailbox up to date. It never ends.
    pub(super) async fn sync_files(self) {
        let (mut copies, mut delay) = (FileCopies::default(), RETRY_DELAY);
        loop {
            let changed = self.store.files_changed();
            let has_files = self.visits().has_files || self.store.read(|replica| replica.store().files_version() > 0);
            let Some(packs) = self.visits().packs.clone().filter(|_| has_files) else {
                changed.await;
                continue;
            };
            let visited = self.visit_files(&mut copies, &packs).await;
            self.store
                .set_file_problem(&self.relay.url, visited.as_ref().err().map(ToString::to_string));
            if visited.is_err() {
                self.store.sleep(delay).await;
                delay = (delay * 2).min(RETRY_DELAY_MAX);
            } else {
                delay = RETRY_DELAY;
                self.store.sleep(SCAN_PAUSE).await;
                select(changed, self.store.sleep(HELP_DELAY)).await;
            }
        }
    }

    async fn visit_files(&self, copies: &mut FileCopies, packs: &Packs) -> Result<(), SyncError> {
        let is_writer = self.is_writer();
        let (asked, all) = self.store.with_files(|files, store, now| {
            let count = copies.named.len();
            copies.named.retain(|id, _| store.refers_to(id));
            copies.is_complete &= copies.named.len() == count;
            copies.own.retain(|id| store.refers_to(id));
            copies.own.extend(files.catalog.unsent().map(|(id, _)| id));
            let written = store
                .files()
                .filter(|entry| store.own_authors().contains(&entry.dot.author));
            copies.own.extend(written.map(|entry| entry.id));
            let is_older = |id: &FileId, age| copies.named.get(id).is_none_or(|(_, at)| *at + age <= now);
            let unnamed = store
                .files()
                .map(|entry| entry.id)
                .filter(|id| is_older(id, NAMING_INTERVAL));
            let evictable = files
                .unconfirmed
                .iter()
                .copied()
                .filter(|id| is_older(id, CONFIRMATION_LIFETIME / 2));
            // Such a file was evicted, and then added again.
            let is_whole = |(id, size): &(FileId, u64)| copies.named.get(id).is_some_and(|(stored, _)| stored > size);
            let added_again = files.catalog.unsent().filter(is_whole).map(|(id, _)| id);
            let asked = Vec::from_iter(OrderedSet::from_iter(unnamed.chain(evictable).chain(added_again)));
            let is_due = is_writer && !copies.is_complete && copies.outdated != Some(packs.digest());
            (asked, is_due.then(|| packs.all_files(store)).flatten())
        });
        match all.filter(|all| all.len() <= NAMED_FILES_MAX) {
            Some(all) => match self.name_files(copies, all, Some(packs.digest())).await {
                Ok(()) => copies.is_complete = true,
                Err(error) if error.is_conflict() => {
                    copies.outdated = Some(packs.digest());
                    self.name_files(copies, asked, None).await?;
                }
                Err(error) => return Err(error),
            },
            None => self.name_files(copies, asked, None).await?,
        }
        let mut result = Ok(());
        for file in self.store.with_files(|files, store, now| {
            let listed = store
                .files()
                .filter(|entry| is_writer && packs.vector().covers(&entry.dot));
            let due = listed.filter(|entry| {
                copies.named.get(&entry.id).is_some_and(|(stored, at)| {
                    let next = entry.file.first_part_after(*stored);
                    next.is_some_and(|part| files.catalog.has_part(&entry.file, part))
                        && (copies.own.contains(&entry.id) || *at + HELP_DELAY <= now)
                })
            });
            due.map(|entry| entry.file).collect::<Vec<_>>()
        }) {
            match self.upload_file(copies, file).await {
                // A smaller file may fit.
                Err(error) if error.is_full() => result = Err(error),
                uploaded => uploaded?,
            }
        }
        result
    }

    /// Names files to the mailbox, and notes how much it has of each.
    async fn name_files(
        &self,
        copies: &mut FileCopies,
        ids: Vec<FileId>,
        all_of: Option<ListDigest>,
    ) -> Result<(), SyncError> {
        let empty = all_of.filter(|_| ids.is_empty()).map(|_| &[][..]);
        for ids in ids.chunks(NAMED_FILES_MAX).chain(empty) {
            let answer = self
                .request(
                    Action::Files {
                        ids: ids.into(),
                        all_of,
                    },
                    4 * ids.len(),
                )
                .await?;
            let (mut reader, now) = (Reader::new(&answer), self.store.now());
            for id in ids {
                copies
                    .named
                    .insert(*id, (reader.varint().map_err(WireError::from)?, now));
            }
            let (mut whole, mut missing) = (Vec::new(), Vec::new());
            self.store.read(|replica| {
                for (id, file) in ids.iter().filter_map(|id| Some((*id, replica.store().file(id)?))) {
                    match copies.named.get(&id) {
                        Some((stored, _)) if *stored >= file.sealed_len() => whole.push(id),
                        _ => missing.extend(copies.own.contains(&id).then_some(file)),
                    }
                }
            });
            self.store.confirm_files(&whole, &missing);
        }
        Ok(())
    }

    /// Uploads the parts that the mailbox lacks, as far as they are on this device.
    async fn upload_file(&self, copies: &mut FileCopies, file: Reference) -> Result<(), SyncError> {
        let (id, total, files) = (file.id(), file.sealed_len(), self.files());
        // Another member may have uploaded it meanwhile.
        self.name_files(copies, vec![id], None).await?;
        let stored = copies.named.get(&id).map_or(0, |(stored, _)| *stored);
        let Some(first) = file.first_part_after(stored) else {
            return Ok(());
        };
        let mut next = files.read_stored(&file, first).await?;
        for part in first..file.parts() {
            let is_needed = self.store.read(|replica| replica.store().refers_to(&id));
            let Some(bytes) = next.filter(|_| is_needed) else {
                return Ok(());
            };
            let (sealed, range) = (file.key.seal(part, bytes), file.sealed_range(part));
            let skipped = stored.saturating_sub(range.start);
            let action = |at, bytes, _| Action::Write {
                id,
                offset: range.start + skipped + at,
                total,
                bytes,
            };
            let (sent, read) = join(
                self.send(&sealed[skipped as usize..], 0, &action),
                files.read_stored(&file, part + 1),
            )
            .await;
            sent?;
            next = read?;
            copies.named.insert(id, (range.end, self.store.now()));
        }
        self.store.confirm_files(&[id], &[]);
        Ok(())
    }
}
