//! Gives a mailbox every file, from the disk or from another mailbox, and tells it which to keep.
//!
//! A file is uploaded after the pack with its reference. So a member that has read all packs knows
//! every file that is needed.
//!
//! The answers of a mailbox about its files hold for as long as its digest of them is the expected
//! one. Each list has that digest.

use std::{collections::VecDeque, time::Duration};

use futures::future::select;
use gossipstore_core::{
    files::{CONFIRMATION_LIFETIME, FileId, Reference},
    id::Dot,
    mailbox::{Action, FilesDigest, ListDigest, NAMED_FILES_MAX, Packs},
    ordered::{OrderedMap, OrderedSet},
    store::Store,
    time::Timestamp,
    wire::bytes::Writer as _,
};

use super::{client::Client, parts::read_stored, pipeline::Pipeline, retry::Retry, sync_error::SyncError};
use crate::file_state::FileState;

/// The shortest time between two looks at all files.
const SCAN_PAUSE: Duration = Duration::from_millis(100);

/// How often a mailbox is asked about a file that another writer may be uploading.
const WATCH_INTERVAL: Duration = Duration::from_secs(2);

/// How long such an upload may stall before this device continues it.
const HELP_DELAY: Duration = Duration::from_mins(1);

/// From so many failures in a row on, even one without the relay's word is a problem of files.
/// After an outage, this task has ended by then.
const PROBLEM_FAILURES: u32 = 3;

/// The task that keeps the files of one mailbox up to date.
pub(super) struct FileSync {
    client: Client,
    /// The files whose references are all in the mailbox's packs.
    listed: OrderedMap<FileId, Listed>,
    /// These references.
    references: OrderedSet<Dot>,
    /// The `Store::files_version` at that time, if the packs had all references. Otherwise 0,
    /// because a store with files has a higher one.
    version: u64,
    /// Whether the mailbox was told all files since the last one lost its reference.
    is_complete: bool,
    /// Whether its answers may no longer hold.
    is_outdated: bool,
    /// The digest of the list of packs for which the relay has refused the complete list of files,
    /// because its packs had changed. That request is not repeated for this digest.
    refused: Option<ListDigest>,
    /// The digest of the files in the first list, while that is fresh. Later ones may be older than
    /// a reference that this device has uploaded.
    first_digest: Option<FilesDigest>,
}

struct Listed {
    file: Reference,
    /// Whether it was added on this device, or stored under a key by it.
    is_own: bool,
    /// The number of bytes that the mailbox had at its last answer, or 0.
    stored: u64,
    /// `None` until the mailbox has answered since the file's latest reference. An earlier answer
    /// says nothing, because the file may have become garbage in between.
    answer: Option<Answer>,
}

#[derive(Clone, Copy)]
struct Answer {
    at: Timestamp,
    /// The time of the first answer with this number of bytes.
    since: Timestamp,
}

impl FileSync {
    pub(super) fn new(client: Client) -> Self {
        let first_digest = Some(client.visits().listed_files);
        Self {
            client,
            first_digest,
            listed: OrderedMap::new(),
            references: OrderedSet::new(),
            version: 0,
            is_complete: false,
            is_outdated: false,
            refused: None,
        }
    }

    /// Runs until it is dropped.
    pub(super) async fn run(mut self) {
        let store = self.client.store.clone();
        let mut last_list = None;
        loop {
            let changed = store.with_files(|files, _, _| files.changed());
            let version = store.read(|replica| replica.store().files_version());
            self.is_outdated |= std::mem::take(&mut self.client.visits().are_files_outdated);
            let Some(packs) = self
                .client
                .visits()
                .packs
                .clone()
                .filter(|_| self.is_outdated || version > 0)
            else {
                self.first_digest = None;
                changed.await;
                continue;
            };
            // A file that was added may fit, and one that was deleted may make room.
            let has_news = last_list.replace(packs.digest()) != last_list && version != self.version;
            let mut pause = self.client.visits().files_retry.left(store.now());
            if pause.is_zero() || has_news {
                pause = match self.visit(&packs).await {
                    Ok(pause) => {
                        self.on_progress();
                        pause
                    }
                    Err(error) => self.on_failed(&error),
                };
                store.sleep(SCAN_PAUSE).await;
            }
            select(changed, store.sleep(pause)).await;
        }
    }

    fn on_progress(&self) {
        self.client.visits().files_retry = Retry::default();
        self.client
            .store
            .with_files(|files, _, _| files.set_problem(&self.client.route.line.url, None));
    }

    /// Returns the pause.
    fn on_failed(&self, error: &SyncError) -> Duration {
        let Client { store, route, .. } = &self.client;
        let mut retry = self.client.visits().files_retry;
        // A step that succeeds after a failure ends the pause.
        retry.on_failed(error.pause_max().max(HELP_DELAY), store);
        self.client.visits().files_retry = retry;
        let is_transient = matches!(error, SyncError::Unanswered { .. }) || error.is_conflict() || error.is_forbidden();
        if !is_transient || retry.failures >= PROBLEM_FAILURES {
            store.with_files(|files, _, _| files.set_problem(&route.line.url, Some(error.to_string())));
        }
        retry.left(store.now())
    }

    /// Returns the longest pause before the next visit.
    async fn visit(&mut self, packs: &Packs) -> Result<Duration, SyncError> {
        let store = self.client.store.clone();
        let is_writer = self.client.is_writer();
        let is_alone = !store.has_writers();
        let (asked, all) = store.with_files_and_replica(|files, replica, now| {
            self.scan(files, replica.store(), packs);
            let is_due = is_writer && !self.is_complete && self.refused != Some(packs.digest());
            let all = is_due.then(|| packs.all_files(replica)).flatten();
            (self.questions(files, is_writer && !is_alone, now), all)
        });
        self.ask(&asked, all.filter(|all| all.len() <= NAMED_FILES_MAX), packs.digest())
            .await?;
        self.is_outdated = false;
        if !self.client.visits().are_files_outdated {
            store.with_files(|files, _, _| files.set_checked(&self.client.route.line.url, self.version));
        }
        match is_writer {
            true => self.upload_missing(is_alone).await,
            false => Ok(HELP_DELAY),
        }
    }

    /// Follows the references of the store.
    fn scan(&mut self, files: &mut FileState, store: &Store, packs: &Packs) {
        let before = std::mem::take(&mut self.listed);
        let known = std::mem::take(&mut self.references);
        let entries: Vec<_> = store.files().collect();
        for entries in entries.chunk_by(|one, other| one.id == other.id) {
            let id = entries[0].id;
            let dots = || entries.iter().map(|entry| entry.dot);
            if dots().all(|dot| packs.vector().covers(&dot)) {
                let (stored, answer) = before
                    .get(&id)
                    .map_or((0, None), |listed| (listed.stored, listed.answer));
                let listed = Listed {
                    file: entries[0].file,
                    is_own: files.catalog.is_unsent(&id) || dots().any(|dot| store.own_authors().contains(&dot.author)),
                    stored,
                    answer: answer.filter(|_| dots().all(|dot| known.contains(&dot))),
                };
                self.listed.insert(id, listed);
                self.references.extend(dots());
            }
        }
        self.version = store.files_version() * u64::from(self.references.len() == entries.len());
        self.is_complete &= before.keys().all(|id| self.listed.contains_key(id));
        let is_answered = |id: &FileId| self.listed.get(id).is_some_and(|listed| listed.answer.is_some());
        files.copies.retain(&self.client.route.line.url, &is_answered);
    }

    /// Returns the files about which the mailbox has to be asked.
    fn questions(&self, files: &FileState, watches: bool, now: Timestamp) -> Vec<FileId> {
        let evictable = OrderedSet::from_iter(files.unconfirmed.iter().copied());
        let is_due = |id, listed: &Listed, Answer { at, since }| match listed.next_part() {
            Some(_) if self.is_outdated => true,
            Some(_) => {
                let is_watched = watches && !listed.is_own && at < since + HELP_DELAY && listed.can_upload(files);
                is_watched && at + WATCH_INTERVAL <= now
            }
            // It was evicted, and then added again.
            None if files.catalog.is_unsent(id) => true,
            None => evictable.contains(id) && (files.full_count > 0 || at + CONFIRMATION_LIFETIME / 2 <= now),
        };
        let listed = self.listed.iter();
        let due = listed.filter(|(id, listed)| listed.answer.is_none_or(|answer| is_due(*id, listed, answer)));
        due.map(|(id, _)| *id).collect()
    }

    /// Asks how many bytes the mailbox has of the files `asked`, and of all others unless its
    /// digest shows that. `all` is the complete list for the packs `list`, which lets the relay
    /// delete the other files.
    async fn ask(&mut self, asked: &[FileId], all: Option<Vec<FileId>>, list: ListDigest) -> Result<(), SyncError> {
        let first_digest = self.first_digest.take();
        let mut names_all = all.is_some() || asked.len() == self.listed.len();
        if asked.is_empty() && all.is_none() && !self.is_outdated {
            return Ok(());
        } else if names_all && self.listed.len() > 1 {
            let digest = match first_digest {
                Some(digest) => digest,
                None => self.name(&[], None).await?,
            };
            if self.confirm_all(digest) {
                return Ok(());
            }
        }
        let named = match &all {
            Some(all) => Some(self.name(all, Some(list)).await),
            None => None,
        };
        let mut digest = match named {
            Some(Ok(digest)) => {
                self.is_complete = true;
                digest
            }
            Some(Err(error)) if !error.is_conflict() => return Err(error),
            _ => {
                self.refused = all.map(|_| list).or(self.refused);
                names_all = asked.len() == self.listed.len();
                self.name(asked, None).await?
            }
        };
        if !names_all && digest != self.client.visits().files && !self.confirm_all(digest) {
            digest = self.name(&Vec::from_iter(self.listed.keys().copied()), None).await?;
        }
        self.client.visits().files = digest;
        Ok(())
    }

    /// Returns whether a digest that has just arrived is that of exactly the listed files, each
    /// with all its bytes. Then none of them has to be named.
    fn confirm_all(&mut self, digest: FilesDigest) -> bool {
        let files = Vec::from_iter(self.listed.iter().map(|(id, listed)| (*id, listed.file.sealed_len())));
        let mut whole = FilesDigest::default();
        files.iter().for_each(|(id, length)| whole.toggle(&id.0, *length));
        if whole == digest {
            files.iter().for_each(|(id, length)| self.set_stored(id, *length));
            self.client.visits().files = digest;
            self.is_complete = true;
        }
        whole == digest
    }

    /// Names files to the mailbox, and notes how much it has of each. Returns its digest.
    async fn name(&mut self, mut ids: &[FileId], all_of: Option<ListDigest>) -> Result<FilesDigest, SyncError> {
        loop {
            let (named, rest) = ids.split_at(ids.len().min(NAMED_FILES_MAX));
            let (digest, lengths) = self.client.name_files(named, all_of).await?;
            named
                .iter()
                .zip(lengths)
                .for_each(|(id, stored)| self.set_stored(id, stored));
            if rest.is_empty() {
                return Ok(digest);
            }
            ids = rest;
        }
    }

    fn set_stored(&mut self, id: &FileId, stored: u64) {
        let Some(listed) = self.listed.get_mut(id) else { return };
        let Client { store, route, .. } = &self.client;
        let at = store.now();
        let before = std::mem::replace(&mut listed.stored, stored);
        let since = listed.answer.filter(|_| before == stored).map_or(at, |last| last.since);
        listed.answer = Some(Answer { at, since });
        if before != stored {
            let expected = &mut self.client.visits().files;
            expected.toggle(&id.0, before);
            expected.toggle(&id.0, stored);
        }
        // The answer does not hold for a reference that was written during the request.
        store.with_files(|files, store, now| {
            if store
                .references_to(id)
                .all(|entry| self.references.contains(&entry.dot))
            {
                let is_whole = listed.next_part().is_none();
                files.set_copy(&route.line.url, &listed.file, is_whole, listed.is_own, now);
            }
        });
    }

    /// Uploads the files that the mailbox lacks: first those that no mailbox has confirmed, and
    /// short ones before long ones. While a writer is linked, the file of another device waits
    /// until its upload has stalled. Returns the longest pause before the next visit.
    async fn upload_missing(&mut self, is_alone: bool) -> Result<Duration, SyncError> {
        let client = &self.client.clone();
        let mut result = Ok(HELP_DELAY);
        // By whether another mailbox has confirmed the file, and by its missing bytes.
        let mut files = OrderedSet::new();
        client.store.with_files(|state, _, now| {
            for (id, listed) in self.listed.iter().filter(|(_, listed)| listed.can_upload(state)) {
                let has_stalled = listed.answer.is_some_and(|answer| answer.since + HELP_DELAY <= now);
                let missing = listed.file.sealed_len() - listed.stored;
                match has_stalled || is_alone || listed.is_own {
                    true => _ = files.insert((!state.catalog.is_unsent(id), missing, *id)),
                    false => result = Ok(WATCH_INTERVAL),
                }
            }
        });
        let mut files = files.iter().copied().peekable();
        let mut parts = Pipeline::default();
        // The file of each part in the pipeline, and its missing bytes.
        let mut sent = VecDeque::<(FileId, u64)>::new();
        // Where the next part of the first of `files` begins, unless the mailbox has more.
        let mut offset = 0;
        let mut refused_bytes = u64::MAX;
        loop {
            if let Some(&(is_copy, missing, id)) = files.peek()
                && let Some(listed) = self.listed.get(&id)
            {
                let (file, start) = (listed.file, listed.stored.max(offset));
                let is_needed = missing < refused_bytes && client.store.read(|replica| replica.store().refers_to(&id));
                let Some(part) = file.first_part_after(start).filter(|_| is_needed) else {
                    files.next();
                    offset = 0;
                    continue;
                };
                let end = file.sealed_range(part).end;
                // After a failure, one request shows whether that has ended.
                let is_cautious = parts.len() > 0 && client.visits().has_failed_upload[1];
                if !is_cautious && parts.has_room(&client.route.line, (end - start) as usize, offset > 0) {
                    // Another member may have uploaded it meanwhile.
                    let asks = offset == 0 && !listed.is_own && !is_alone;
                    parts.push((end - start) as usize, Box::pin(upload_part(client, file, start, asks)));
                    sent.push_back((id, missing));
                    offset = end;
                    continue;
                }
                // A new file must not wait until a whole store is copied.
                if is_copy && self.has_new_file() {
                    return result.and(Ok(Duration::ZERO));
                }
            }
            let Some(((id, missing), answer)) = sent.pop_front().zip(parts.next().await) else {
                return result;
            };
            match answer {
                // Its bytes cannot be had.
                Ok(answer) if answer.is_empty() => {}
                Ok(answer) => {
                    let before = self.listed.get(&id).map_or(0, |listed| listed.stored);
                    // The answer to an earlier part may be the later one.
                    self.set_stored(&id, read_stored(&answer)?.max(before));
                    if result.is_ok() {
                        self.on_progress();
                    }
                    continue;
                }
                // A shorter file may fit, and another one be intact.
                Err(error) if error.is_full() || matches!(error, SyncError::FileUnreadable) => {
                    refused_bytes = refused_bytes.min(if error.is_full() { missing } else { u64::MAX });
                    result = Err(error);
                }
                Err(error) => {
                    self.is_outdated |= error.is_conflict();
                    return Err(error);
                }
            }
            if files.next_if(|(.., next)| *next == id).is_some() {
                offset = 0;
            }
        }
    }

    fn has_new_file(&self) -> bool {
        self.client.store.with_files(|files, store, _| {
            let mut unsent = files.catalog.unsent();
            unsent.any(|(id, _)| store.refers_to(&id) && !self.listed.contains_key(&id))
        })
    }
}

impl Drop for FileSync {
    fn drop(&mut self) {
        self.client
            .store
            .with_files(|files, _, _| files.copies.remove(&self.client.route.line.url));
    }
}

impl Listed {
    /// Returns the first part that the mailbox is known to lack.
    fn next_part(&self) -> Option<u32> {
        self.answer.and(self.file.first_part_after(self.stored))
    }

    fn can_upload(&self, files: &FileState) -> bool {
        self.next_part()
            .is_some_and(|part| files.catalog.has_part(&self.file, part) || files.copies.has(&self.file.id()))
    }
}

/// Uploads a file from an offset to the end of that part. With `asks`, it first asks whether the
/// mailbox has got more. Returns the answer, which is empty if the bytes cannot be had.
async fn upload_part(client: &Client, file: Reference, offset: u64, asks: bool) -> Result<Vec<u8>, SyncError> {
    let (id, total, part) = (file.id(), file.sealed_len(), file.first_part_after(offset).unwrap_or(0));
    let range = file.sealed_range(part);
    let mut answer = Vec::new();
    if asks
        && let [stored] = client.name_files(&[id], None).await?.1[..]
        && stored >= range.end
    {
        answer.varint(stored);
    } else if let Some(bytes) = read_part(client, file, part).await? {
        let sealed = file.key.seal(part, bytes);
        let write = |at, bytes, _| Action::Write {
            id,
            offset: offset + at,
            total,
            bytes,
        };
        answer = client
            .upload_parts(&sealed[(offset - range.start) as usize..], 0, &write)
            .await?;
    }
    Ok(answer)
}

/// Reads a part from the disk, or else from another mailbox. It is not cached: the copy of a whole
/// store would evict the files that are in use.
async fn read_part(client: &Client, file: Reference, part: u32) -> Result<Option<Vec<u8>>, SyncError> {
    let Client { store, route, .. } = client;
    let stored = client.files().read_stored(&file, part).await?;
    let is_elsewhere = store.with_files(|files, _, _| files.copies.has(&file.id()));
    if stored.is_some() || !is_elsewhere {
        return Ok(stored);
    }
    for mailbox in store.with_relays(|relays| Vec::from_iter(relays.reachable())) {
        if mailbox.url() != route.line.url
            && let Some(bytes) = mailbox.read(file, part).await
        {
            return Ok(Some(bytes));
        }
    }
    Err(SyncError::FileUnreadable)
}
