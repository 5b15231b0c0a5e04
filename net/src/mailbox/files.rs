//! Gives a mailbox every file, from the disk or from another mailbox, and tells it which to keep.
//!
//! A file is uploaded after the pack with its reference. So a member that has read all packs knows
//! every file that is needed.

use std::time::Duration;

use futures::future::{join, select};
use gossipstore_core::{
    files::{CONFIRMATION_LIFETIME, FileId, Reference},
    id::Dot,
    mailbox::{Action, ListDigest, NAMED_FILES_MAX, Packs, inventory_digest},
    mutation::Mutation,
    ordered::{OrderedMap, OrderedSet},
    store::Store,
    time::Timestamp,
    wire::{WireError, bytes::Reader},
};

use super::{client::Client, sync_error::SyncError};
use crate::replica::files::FileState;

/// The shortest time between two looks at all files.
const SCAN_PAUSE: Duration = Duration::from_millis(100);

/// The pause after a failure, at first and at the longest.
const RETRY_DELAY: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);

/// How often a mailbox is asked about a file that another writer may be uploading.
const WATCH_INTERVAL: Duration = Duration::from_secs(2);

/// How long such an upload may stall before this device continues it.
const HELP_DELAY: Duration = Duration::from_secs(60);

/// How often each file is *named* again, that is, sent in a FILES request. If another member has
/// left the file out of its complete list, the relay deletes it a day later unless it is named.
const NAMING_INTERVAL: Duration = Duration::from_secs(6 * 60 * 60);

/// The task that keeps the files of one mailbox up to date.
pub(super) struct FileSync {
    client: Client,
    /// The files whose references are all in the mailbox's packs.
    listed: OrderedMap<FileId, Listed>,
    /// These references.
    references: OrderedSet<Dot>,
    /// The `Store::files_version` at that time.
    version: u64,
    /// Whether the mailbox was told all files since the last one lost its reference.
    is_complete: bool,
    /// The digest of the list of packs for which the relay has refused the complete list of files,
    /// because its packs had changed. That request is not repeated for this digest.
    outdated: Option<ListDigest>,
}

struct Listed {
    file: Reference,
    /// Whether it was added on this device, or stored under a key by it.
    is_own: bool,
    /// `None` until the mailbox has answered since the file's latest reference. An earlier answer
    /// says nothing, because the file may have become garbage in between.
    answer: Option<Answer>,
}

#[derive(Clone, Copy)]
struct Answer {
    /// The number of bytes that the mailbox had.
    stored: u64,
    at: Timestamp,
    /// The time of the first answer with this number.
    since: Timestamp,
}

impl FileSync {
    pub(super) fn new(client: Client) -> Self {
        Self {
            client,
            listed: OrderedMap::new(),
            references: OrderedSet::new(),
            version: 0,
            is_complete: false,
            outdated: None,
        }
    }

    /// Runs until it is dropped.
    pub(super) async fn run(mut self) {
        let store = self.client.store.clone();
        let mut delay = RETRY_DELAY;
        loop {
            let changed = store.files_changed();
            let has_files = self.client.visits().has_files || store.read(|replica| replica.store().files_version() > 0);
            let Some(packs) = self.client.visits().packs.clone().filter(|_| has_files) else {
                changed.await;
                continue;
            };
            let visited = self.visit(&packs).await;
            store.set_file_problem(&self.client.route.url, visited.as_ref().err().map(ToString::to_string));
            if let Ok(pause) = visited {
                delay = RETRY_DELAY;
                store.sleep(SCAN_PAUSE).await;
                select(changed, store.sleep(pause)).await;
            } else {
                store.sleep(delay).await;
                delay = (delay * 2).min(RETRY_DELAY_MAX);
            }
        }
    }

    /// Returns the longest pause before the next visit.
    async fn visit(&mut self, packs: &Packs) -> Result<Duration, SyncError> {
        let store = self.client.store.clone();
        let is_writer = self.client.is_writer();
        for id in std::mem::take(&mut self.client.visits().damaged_files).iter() {
            if let Some(listed) = self.listed.get_mut(id) {
                listed.answer = None;
            }
        }
        let (are_all_listed, asked, all) = store.with_files_and_replica(|files, replica, now| {
            let are_all_listed = self.scan(files, replica.store(), packs);
            let is_due = is_writer && !self.is_complete && self.outdated != Some(packs.digest());
            (
                are_all_listed,
                self.questions(files, is_writer, now),
                is_due.then(|| packs.all_files(replica)).flatten(),
            )
        });
        // `all` is the complete list of files, which lets the relay delete the others. `asked` only
        // asks how many bytes the relay has. Before a request names every file, a digest is tried.
        let names_all = self.listed.len() > 1 && (all.is_some() || asked.len() == self.listed.len());
        match all.filter(|all| all.len() <= NAMED_FILES_MAX) {
            _ if names_all && self.confirm_by_digest().await? => self.is_complete = true,
            Some(all) => match self.name(&all, Some(packs.digest())).await {
                Ok(()) => self.is_complete = true,
                Err(error) if error.is_conflict() => {
                    self.outdated = Some(packs.digest());
                    self.name(&asked, None).await?;
                }
                Err(error) => return Err(error),
            },
            None => self.name(&asked, None).await?,
        }
        // 0 means "not checked": a store that has files has a higher version.
        store.set_files_checked(&self.client.route.url, if are_all_listed { self.version } else { 0 });
        match is_writer {
            true => self.upload_missing().await,
            false => Ok(HELP_DELAY),
        }
    }

    /// Follows the references of the store. Returns whether the packs have all of them.
    fn scan(&mut self, files: &mut FileState, store: &Store, packs: &Packs) -> bool {
        let before = std::mem::take(&mut self.listed);
        let known = std::mem::take(&mut self.references);
        let entries: Vec<_> = store.files().collect();
        for entries in entries.chunk_by(|one, other| one.id == other.id) {
            let id = entries[0].id;
            let dots = || entries.iter().map(|entry| entry.dot);
            if dots().all(|dot| packs.vector().covers(&dot)) {
                let answer = before.get(&id).and_then(|listed| listed.answer);
                let listed = Listed {
                    file: entries[0].file,
                    is_own: files.catalog.is_unsent(&id) || dots().any(|dot| store.own_authors().contains(&dot.author)),
                    answer: answer.filter(|_| dots().all(|dot| known.contains(&dot))),
                };
                self.listed.insert(id, listed);
                self.references.extend(dots());
            }
        }
        self.version = store.files_version();
        self.is_complete &= before.keys().all(|id| self.listed.contains_key(id));
        let is_answered = |id: &FileId| self.listed.get(id).is_some_and(|listed| listed.answer.is_some());
        files.copies.retain(&self.client.route.url, &is_answered);
        self.references.len() == entries.len()
    }

    /// Returns the files about which the mailbox has to be asked.
    fn questions(&self, files: &FileState, is_writer: bool, now: Timestamp) -> Vec<FileId> {
        let evictable = OrderedSet::from_iter(files.unconfirmed.iter().copied());
        let interval = |id, listed: &Listed| match listed.next_part() {
            Some(_) if is_writer && listed.can_upload(files) => WATCH_INTERVAL,
            Some(_) => HELP_DELAY,
            // It was evicted, and then added again.
            None if files.catalog.is_unsent(id) => Duration::ZERO,
            None if evictable.contains(id) && files.full_count > 0 => Duration::ZERO,
            None if evictable.contains(id) => CONFIRMATION_LIFETIME / 2,
            None => NAMING_INTERVAL,
        };
        let due = self.listed.iter().filter(|(id, listed)| {
            listed
                .answer
                .is_none_or(|answer| answer.at + interval(*id, listed) <= now)
        });
        due.map(|(id, _)| *id).collect()
    }

    /// Returns whether the mailbox keeps exactly the listed files, each with all its bytes. Then
    /// none of them has to be named.
    async fn confirm_by_digest(&mut self) -> Result<bool, SyncError> {
        let files = Vec::from_iter(self.listed.iter().map(|(id, listed)| (*id, listed.file.sealed_len())));
        let digest = inventory_digest(files.iter().map(|(id, length)| (&id.0[..], *length)));
        let is_equal = self.client.request(Action::Inventory(digest), 0).await? == [1];
        if is_equal {
            files.iter().for_each(|(id, length)| self.set_stored(id, *length));
        }
        Ok(is_equal)
    }

    /// Names files to the mailbox, and notes how much it has of each.
    async fn name(&mut self, ids: &[FileId], all_of: Option<ListDigest>) -> Result<(), SyncError> {
        let empty = all_of.filter(|_| ids.is_empty()).map(|_| &[][..]);
        for ids in ids.chunks(NAMED_FILES_MAX).chain(empty) {
            let action = Action::Files {
                ids: ids.into(),
                all_of,
            };
            let answer = self.client.request(action, 4 * ids.len()).await?;
            let mut reader = Reader::new(&answer);
            for id in ids {
                self.set_stored(id, reader.varint().map_err(WireError::from)?);
            }
        }
        Ok(())
    }

    fn set_stored(&mut self, id: &FileId, stored: u64) {
        let Some(listed) = self.listed.get_mut(id) else { return };
        let Client { store, route, .. } = &self.client;
        let at = store.now();
        let since = listed
            .answer
            .filter(|last| last.stored == stored)
            .map_or(at, |last| last.since);
        listed.answer = Some(Answer { stored, at, since });
        // The answer does not hold for a reference that was written during the request.
        if store.read(|replica| {
            replica
                .store()
                .references_to(id)
                .all(|entry| self.references.contains(&entry.dot))
        }) {
            store.set_file_copy(&route.url, &listed.file, listed.next_part().is_none(), listed.is_own);
        }
    }

    /// Uploads the files that the mailbox lacks, first those that no mailbox has confirmed. While
    /// a writer is linked, the file of another device waits until its upload has stalled. Returns
    /// the longest pause before the next visit.
    async fn upload_missing(&mut self) -> Result<Duration, SyncError> {
        let store = self.client.store.clone();
        let is_alone = !store.has_writers();
        let mut result = Ok(HELP_DELAY);
        let mut own = Vec::new();
        let mut others = Vec::new();
        store.with_files(|files, _, now| {
            for listed in self.listed.values().filter(|listed| listed.can_upload(files)) {
                match listed.answer.is_some_and(|answer| answer.since + HELP_DELAY <= now) {
                    _ if files.catalog.is_unsent(&listed.file.id()) => own.push(listed.file),
                    has_stalled if has_stalled || is_alone || listed.is_own => others.push(listed.file),
                    _ => result = Ok(WATCH_INTERVAL),
                }
            }
        });
        for (position, file) in own.iter().chain(&others).enumerate() {
            // A new file must not wait until a whole store is copied.
            if position > own.len()
                && store.with_files(|files, store, _| {
                    files
                        .catalog
                        .unsent()
                        .any(|(id, _)| store.refers_to(&id) && !self.listed.contains_key(&id))
                })
            {
                return result.and(Ok(Duration::ZERO));
            }
            match self.upload(*file).await {
                // The next file may fit, or be intact.
                Err(error) if error.is_full() || matches!(error, SyncError::FileUnreadable) => result = Err(error),
                uploaded => uploaded?,
            }
        }
        result
    }

    /// Uploads the parts that the mailbox lacks, as far as they can be had.
    async fn upload(&mut self, file: Reference) -> Result<(), SyncError> {
        let id = file.id();
        // Another member may have uploaded it meanwhile.
        self.name(&[id], None).await?;
        let stored = self
            .listed
            .get(&id)
            .and_then(|listed| listed.answer)
            .map_or(0, |answer| answer.stored);
        let Some(first) = file.first_part_after(stored) else {
            return Ok(());
        };
        let mut next = self.read_part(file, first).await?;
        for part in first..file.parts() {
            let is_needed = self.client.store.read(|replica| replica.store().refers_to(&id));
            let Some(bytes) = next.filter(|_| is_needed) else {
                return Ok(());
            };
            let sealed = file.key.seal(part, bytes);
            let range = file.sealed_range(part);
            let skipped = stored.saturating_sub(range.start);
            let action = |at, bytes, _| Action::Write {
                id,
                offset: range.start + skipped + at,
                total: file.sealed_len(),
                bytes,
            };
            let (sent, read) = join(
                self.client.send(&sealed[skipped as usize..], 0, &action),
                self.read_part(file, part + 1),
            )
            .await;
            sent?;
            self.set_stored(&id, range.end);
            next = read?;
        }
        Ok(())
    }

    /// Reads a part from the disk, or else from another mailbox. It is not cached: the copy of a
    /// whole store would evict the files that are in use.
    async fn read_part(&self, file: Reference, part: u32) -> Result<Option<Vec<u8>>, SyncError> {
        let Client { store, route, .. } = &self.client;
        let stored = self.client.files().read_stored(&file, part).await?;
        let is_elsewhere = part < file.parts() && store.with_files(|files, _, _| files.copies.has(&file.id()));
        if stored.is_some() || !is_elsewhere || store.mutated().is(Mutation::FilesNotCopied) {
            return Ok(stored);
        }
        for mailbox in store.reachable_mailboxes() {
            if mailbox.url() != route.url
                && let Some(bytes) = mailbox.read(file, part).await
            {
                return Ok(Some(bytes));
            }
        }
        Err(SyncError::FileUnreadable)
    }
}

impl Drop for FileSync {
    fn drop(&mut self) {
        self.client
            .store
            .with_files(|files, _, _| files.copies.remove(&self.client.route.url));
    }
}

impl Listed {
    /// Returns the first part that the mailbox is known to lack.
    fn next_part(&self) -> Option<u32> {
        self.file.first_part_after(self.answer?.stored)
    }

    fn can_upload(&self, files: &FileState) -> bool {
        self.next_part()
            .is_some_and(|part| files.catalog.has_part(&self.file, part) || files.copies.has(&self.file.id()))
    }
}
