//! The state of a store's files: the catalog, the updates that wait for the storage, the copies in
//! mailboxes and the exchange with members. `crate::files` has the tasks that work with it.

mod copies;
mod exchange;
mod fetches;
mod stage;

use std::{fmt, sync::Arc};

use futures::{FutureExt as _, channel::oneshot};
use gossipstore_core::{
    disk::{FileRecords, LocalKind, Transaction},
    files::{Catalog, FileId, Reference, Update},
    id::Peer,
    ordered::OrderedMap,
    replica::{CommandError, Input, StorageFailure},
    rows::bucket_of_update,
    store::{Batch, Store},
    time::Timestamp,
    wire::FileFrame,
};

use self::{copies::Copies, exchange::Exchange, stage::StoredStage};
use crate::{
    error::{Ended, StoreError},
    options::FileLimit,
    relay_view::Mailbox,
    runtime::{effects::Effects, signal::Signal},
    storage::{Pending, StorageError, StorageReader},
};

/// A write fails after so many retries, which take 7.5 seconds. Browsers free space with a delay.
const FULL_RETRIES_MAX: u32 = 4;

struct Caller {
    reply: oneshot::Sender<Result<(), StoreError>>,
    only_removes: bool,
}

/// The state of a purge: a transaction that only deletes the parts of files whose removal has met
/// a full disk. Above its quota, Chromium refuses every other one, however much that would free.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purge {
    Due,
    Running,
}

/// Where a part can come from.
#[derive(Clone)]
pub(crate) enum Source {
    Member(Peer),
    Mailbox(Arc<dyn Mailbox>),
}

#[derive(Default)]
pub(crate) struct FileState {
    pub(crate) catalog: Catalog,
    pub(crate) limit: FileLimit,
    /// The files that would be evicted if a mailbox confirmed them.
    pub(crate) unconfirmed: Vec<FileId>,
    /// The indexes that were verified last, the latest last.
    pub(crate) indexes: Vec<(Reference, Arc<[u8]>)>,
    /// The source of the last part that was fetched. It is asked first for the same file.
    pub(crate) last_source: Option<(FileId, Source)>,
    /// The updates that wait for the storage, and those that it is writing.
    queued: (FileRecords, Vec<Caller>),
    writing: (Vec<Update>, Vec<Caller>),
    /// Set while `writing` has only the removals of a refused transaction.
    purge: Option<Purge>,
    /// `None` if the store has no storage. Then `memory` has the records.
    reader: Option<Arc<dyn StorageReader>>,
    memory: OrderedMap<Vec<u8>, Vec<u8>>,
    pub(crate) stage: StoredStage,
    pub(crate) exchange: Exchange,
    pub(crate) copies: Copies,
    /// How often in a row the disk was too full for a write.
    pub(crate) full_count: u32,
    /// The tasks that wait for any change.
    changed: Signal,
    /// The [`Store::files_version`] that they know of.
    version: u64,
    /// Set once the store takes no more updates.
    ended: Option<Ended>,
    effects: Effects,
}

/// The reaction to a member's frame.
pub(crate) enum Response {
    /// Tell it that this device does not send the part.
    Missing(FileId, u32),
    /// It asks without reading the answers.
    Violation,
}

impl fmt::Debug for FileState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FileState").finish_non_exhaustive()
    }
}

impl FileState {
    pub(crate) fn new(catalog: Catalog, limit: FileLimit, reader: Option<Arc<dyn StorageReader>>) -> Self {
        Self {
            catalog,
            limit,
            reader,
            ..Self::default()
        }
    }

    pub(crate) fn take_effects(&mut self) -> Effects {
        std::mem::take(&mut self.effects)
    }

    /// Resolves at the next change of references, parts, members or mailboxes.
    pub(crate) fn changed(&mut self) -> impl Future<Output = ()> + Unpin + use<> {
        self.changed.wait()
    }

    /// Wakes all tasks.
    pub(crate) fn notify(&mut self) {
        self.changed.notify();
    }

    /// Returns whether the storage writer has something to take.
    pub(crate) fn has_work(&self) -> bool {
        match self.purge {
            Some(purge) => purge == Purge::Due,
            None => self.writing.1.is_empty() && !self.queued.1.is_empty(),
        }
    }

    /// Writes the changes of the catalog with the next transaction.
    pub(crate) fn flush_catalog(&mut self) {
        if self.catalog.is_dirty() {
            let (reply, only_removes) = (oneshot::channel().0, false);
            self.queued.1.push(Caller { reply, only_removes });
        }
    }

    /// Ends all waits and transfers. The catalog stays, for the last status.
    pub(crate) fn end(&mut self, reason: Ended) {
        for callers in [&mut self.queued.1, &mut self.writing.1] {
            for caller in callers.drain(..) {
                let _ = caller.reply.send(Err(reason.into()));
            }
        }
        *self = Self {
            catalog: std::mem::take(&mut self.catalog),
            reader: self.reader.take(),
            ended: Some(reason),
            effects: self.effects,
            ..Self::default()
        };
    }

    /// Refuses further updates, because the store is closing.
    pub(crate) fn close(&mut self) {
        self.ended = Some(Ended::Closed);
    }

    /// Handles a write that has met a full disk. Returns whether to wait for its retry, because
    /// files may make room.
    pub(crate) fn make_room(&mut self, store: &Store) -> bool {
        self.full_count = self.full_count.saturating_add(1);
        self.notify();
        let pinned = self.catalog.unsent().filter(|(id, _)| store.refers_to(id)).count();
        self.full_count <= FULL_RETRIES_MAX && self.limit != FileLimit::All && self.catalog.len() > pinned
    }

    /// Writes updates, and all changes of the catalog. The future resolves when they are durable.
    pub(crate) fn update(
        &mut self,
        updates: Vec<(Update, Vec<u8>)>,
        now: Timestamp,
    ) -> Pending<Result<(), StoreError>> {
        let (reply, written) = oneshot::channel();
        let only_removes = updates.iter().all(|(update, _)| matches!(update, Update::Remove(_)));
        if let Some(ended) = self.ended {
            let _ = reply.send(Err(ended.into()));
        } else {
            let (records, callers) = &mut self.queued;
            updates
                .into_iter()
                .for_each(|(update, bytes)| records.push(update, bytes));
            callers.push(Caller { reply, only_removes });
            self.effects.wakes_node = true;
            if self.reader.is_none()
                && let Some(transaction) = self.take_transaction(now)
            {
                transaction.apply(&mut self.memory);
                self.on_written(Ok(()), now);
            }
        }
        Box::pin(written.map(|written| written.unwrap_or(Err(Ended::Closed.into()))))
    }

    /// Deletes files, without waiting for the storage.
    pub(crate) fn remove(&mut self, ids: Vec<FileId>, now: Timestamp) {
        if !ids.is_empty() {
            drop(self.update(
                ids.into_iter().map(|id| (Update::Remove(id), Vec::new())).collect(),
                now,
            ));
        }
    }

    /// Stores the list of a mailbox with the next transaction.
    pub(crate) fn save_list(&mut self, name: &str, bytes: Vec<u8>, now: Timestamp) {
        self.queued.0.set_list(name, bytes);
        drop(self.update(Vec::new(), now));
    }

    /// Stores lists by their names. The future resolves when they are durable.
    pub(crate) fn write_lists(
        &mut self,
        lists: &mut dyn Iterator<Item = (String, Vec<u8>)>,
        now: Timestamp,
    ) -> Pending<Result<(), StoreError>> {
        lists.for_each(|(name, bytes)| self.queued.0.set_list(&name, bytes));
        self.update(Vec::new(), now)
    }

    /// Keeps waiting texts from being written after the commit that removes their documents.
    pub(crate) fn notice_removals(&mut self, batch: &Batch) {
        if !self.queued.1.is_empty() {
            for bucket in batch
                .removed
                .iter()
                .filter_map(|removed| bucket_of_update(&removed.key))
            {
                self.queued.0.unset_list(&LocalKind::Texts.name(bucket));
            }
        }
    }

    /// Returns the bytes of [`Self::save_list`], or none if they cannot be read.
    pub(crate) fn load_list(&self, name: String) -> impl Future<Output = Vec<u8>> + use<> {
        self.load_record(FileRecords::list_key(&name)).map(move |record| {
            let record = record.ok().flatten().unwrap_or_default();
            FileRecords::read_list(&name, &record).unwrap_or_default().into()
        })
    }

    /// Reads a part from the storage, without verifying it.
    pub(crate) fn load_part(&self, id: FileId, part: u32) -> Pending<Result<Option<Vec<u8>>, StorageError>> {
        self.load_record(FileRecords::part_key(id, part))
    }

    fn load_record(&self, key: Vec<u8>) -> Pending<Result<Option<Vec<u8>>, StorageError>> {
        let Some(reader) = &self.reader else {
            return Box::pin(std::future::ready(Ok(self.memory.get(&key).cloned())));
        };
        let last = reader.last(&key);
        Box::pin(async move { Ok(last.await?.filter(|(found, _)| *found == key).map(|(_, bytes)| bytes)) })
    }

    /// Takes the next transaction, unless one is being written.
    pub(crate) fn take_transaction(&mut self, now: Timestamp) -> Option<Transaction> {
        self.has_work().then(|| {
            if let Some(purge) = &mut self.purge {
                *purge = Purge::Running;
                let mut transaction = Transaction::default();
                for removal in &self.writing.0 {
                    FileRecords::delete_parts(&mut transaction, &self.catalog, removal.id());
                }
                return transaction;
            }
            let (records, callers) = std::mem::take(&mut self.queued);
            let (transaction, updates) = records.plan(&mut self.catalog, now);
            self.writing = (updates, callers);
            transaction
        })
    }

    /// Handles the end of the last transaction.
    pub(crate) fn on_written(&mut self, result: Result<(), StorageError>, now: Timestamp) {
        let (updates, callers) = std::mem::take(&mut self.writing);
        let was_purge = self.purge.take().is_some();
        let is_full = matches!(result, Err(StorageError::Full { .. }));
        let result = result.map_err(|error| {
            let reason = error.to_string().into();
            StoreError::Command(CommandError::StorageFails(StorageFailure { is_full, reason }))
        });
        for update in &updates {
            match (&result, update) {
                (Ok(()), Update::Remove(id)) if was_purge => self.catalog.on_purged(id),
                (Ok(()), _) => self.catalog.apply(update, now),
                (Err(_), Update::Remove(id)) if is_full && !was_purge => {
                    self.purge = Some(Purge::Due);
                    self.writing.0.push(Update::Remove(*id));
                }
                (Err(_), _) => {}
            }
        }
        if result.is_err() {
            self.catalog.on_write_failed();
        } else if was_purge {
            self.flush_catalog();
        }
        for caller in callers {
            if caller.only_removes && self.purge.is_some() {
                self.writing.1.push(caller);
            } else {
                // An error means that the caller has dropped its future.
                let _ = caller.reply.send(result.clone());
            }
        }
        if !updates.is_empty() {
            self.notify();
            self.effects.changes_status = true;
        }
    }

    /// Handles the part of an input that concerns files.
    pub(crate) fn on_input(&mut self, input: &Input) {
        match input {
            Input::Drained { peer } if self.exchange.on_drained(*peer) => self.notify(),
            Input::PeerDown { peer } | Input::PeerLeft { peer } => self.exchange.remove(*peer),
            Input::PeerUp { .. } => self.notify(),
            Input::CopiesLost => {
                self.catalog.on_mailboxes_erased();
                self.notify();
            }
            _ => {}
        }
    }

    /// Handles a member's frame. `is_copy`: whether a file that it holds counts as saved.
    pub(crate) fn on_frame(
        &mut self,
        peer: Peer,
        frame: FileFrame<'_>,
        is_copy: bool,
        now: Timestamp,
    ) -> Option<Response> {
        match frame {
            FileFrame::Fetch(id, part) => {
                let has_part = self.catalog.get(&id).is_some_and(|record| record.has_part(part));
                match self.exchange.on_fetch(peer, id, part, has_part) {
                    Some(true) => self.notify(),
                    Some(false) => return Some(Response::Missing(id, part)),
                    None => return Some(Response::Violation),
                }
            }
            FileFrame::Piece(id, part, offset, bytes) => {
                self.exchange
                    .existing_fetches(peer)?
                    .on_piece((id, part), offset, bytes, now)
            }
            FileFrame::Missing(id, part) => self.exchange.existing_fetches(peer)?.on_missing((id, part)),
            FileFrame::Held(id) if is_copy => {
                self.catalog.on_held(id);
                self.notify();
                self.effects.changes_status = true;
            }
            FileFrame::Held(_) => {}
        }
        None
    }

    /// Handles a change of the mailboxes that answer.
    pub(crate) fn on_sources_changed(&mut self) {
        self.last_source = None;
        self.notify();
    }

    /// Handles a member that answers no request for a part. All its readers try other sources.
    pub(crate) fn on_stalled(&mut self, peer: Peer) {
        self.suspect(peer);
        if let Some(fetches) = self.exchange.existing_fetches(peer) {
            fetches.give_up();
        }
    }

    /// Asks a member last from now on, because it has sent wrong bytes or none.
    pub(crate) fn suspect(&mut self, peer: Peer) {
        self.exchange.suspect(peer);
        self.last_source = None;
    }

    /// Lets the references that this device has just written wait for a mailbox.
    pub(crate) fn notice_own_references(&mut self, batch: &Batch, store: &Store) {
        if store.files_version() > 0 {
            let own = batch
                .entries
                .iter()
                .filter(|entry| store.own_authors().contains(&entry.dot.author));
            for file in own.filter_map(|entry| Reference::parse(entry.value.loaded()?)) {
                let was_unsent = self.catalog.is_unsent(&file.id());
                self.catalog.on_referenced(&file);
                if !was_unsent {
                    // After a crash, nothing else would show that the file may have no copy.
                    self.flush_catalog();
                }
            }
        }
    }

    /// Wakes the tasks if references were added or removed.
    pub(crate) fn notice_references(&mut self, store: &Store) {
        let version = store.files_version();
        if std::mem::replace(&mut self.version, version) != version {
            self.notify();
            self.effects.changes_status = true;
        }
    }
}
