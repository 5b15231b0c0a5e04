//! The state of files behind the replica's lock. `crate::files` has the tasks that work with it.

mod copies;
mod exchange;

use std::{fmt, sync::Arc};

use futures::channel::oneshot;
use gossipstore_core::{
    disk::{FileRecords, Transaction},
    files::{Catalog, FileId, Reference, Update},
    id::Peer,
    ordered::OrderedMap,
    replica::{CommandError, Input, Replica, StorageFailure},
    store::{Batch, Store},
    time::Timestamp,
    wire::FileFrame,
};

use self::{copies::Copies, exchange::Exchange};
use super::waiters::reply_channel;
use super::{Phase, SharedReplica, State, events::NodeEvent, mailboxes::Mailbox, stored_stage::StoredStage};
use crate::{
    error::{Ended, StoreError},
    options::FileLimit,
    runtime::signal::Signal,
    status::PeerPath,
    storage::{Pending, StorageError},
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
    /// The records of a store that has no storage.
    memory: OrderedMap<Vec<u8>, Vec<u8>>,
    pub(super) stage: StoredStage,
    exchange: Exchange,
    pub(crate) copies: Copies,
    /// How often in a row the disk was too full for a write.
    pub(crate) full_count: u32,
    /// The tasks that wait for any change.
    changed: Signal,
    /// The [`Store::files_version`] that they know of.
    version: u64,
}

impl fmt::Debug for FileState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FileState").finish_non_exhaustive()
    }
}

impl FileState {
    /// Wakes all tasks.
    pub(crate) fn notify(&mut self) {
        self.changed.notify();
    }

    /// Returns whether the storage writer has something to take.
    pub(super) fn has_work(&self) -> bool {
        match self.purge {
            Some(purge) => purge == Purge::Due,
            None => self.writing.1.is_empty() && !self.queued.1.is_empty(),
        }
    }

    fn flush_catalog(&mut self) {
        if self.catalog.is_dirty() {
            let (reply, only_removes) = (oneshot::channel().0, false);
            self.queued.1.push(Caller { reply, only_removes });
        }
    }

    /// Ends all waits and transfers. Only the catalog stays, for the last status.
    pub(super) fn end(&mut self, reason: Ended) {
        for callers in [&mut self.queued.1, &mut self.writing.1] {
            for caller in callers.drain(..) {
                let _ = caller.reply.send(Err(reason.into()));
            }
        }
        *self = Self {
            catalog: std::mem::take(&mut self.catalog),
            ..Self::default()
        };
    }

    /// Handles a write that has met a full disk. Returns whether to wait for its retry, because
    /// files may make room.
    pub(super) fn make_room(&mut self, store: &Store) -> bool {
        self.full_count = self.full_count.saturating_add(1);
        self.notify();
        let pinned = self.catalog.unsent().filter(|(id, _)| store.refers_to(id)).count();
        self.full_count <= FULL_RETRIES_MAX && self.limit != FileLimit::All && self.catalog.len() > pinned
    }
}

impl SharedReplica {
    /// Calls `change` with the state of files, the store and the time.
    pub(crate) fn with_files<T>(&self, change: impl FnOnce(&mut FileState, &Store, Timestamp) -> T) -> T {
        self.with_files_and_replica(|files, replica, now| change(files, replica.store(), now))
    }

    /// As [`Self::with_files`], with the whole replica.
    pub(crate) fn with_files_and_replica<T>(&self, change: impl FnOnce(&mut FileState, &Replica, Timestamp) -> T) -> T {
        let state = &mut *self.lock();
        change(&mut state.files, &state.replica, state.clock.now())
    }

    /// Resolves at the next change of references, parts, members or mailboxes.
    pub(crate) fn files_changed(&self) -> impl Future<Output = ()> + Unpin + use<> {
        self.lock().files.changed.wait()
    }

    /// Writes updates, and all changes of the catalog. The future resolves when they are durable.
    pub(crate) fn update_files(&self, updates: Vec<(Update, Vec<u8>)>) -> Pending<Result<(), StoreError>> {
        let written = self.lock().update_files(updates);
        self.node.wake();
        written
    }

    /// Stores the list of a mailbox with the next transaction of files.
    pub(crate) fn save_list(&self, name: &str, bytes: Vec<u8>) {
        self.lock().files.queued.0.set_list(name, bytes);
        drop(self.update_files(Vec::new()));
    }

    /// Returns the bytes of [`Self::save_list`], or none if they cannot be read.
    pub(crate) async fn load_list(&self, name: String) -> Vec<u8> {
        let record = self.load_record(FileRecords::list_key(&name)).await.ok().flatten();
        FileRecords::read_list(&name, &record.unwrap_or_default())
            .unwrap_or_default()
            .into()
    }

    /// Writes the changes of the catalog with the next transaction. Otherwise a closed store would
    /// count files as unsent that a mailbox has just confirmed.
    pub(crate) fn flush_catalog(&self) {
        self.lock().files.flush_catalog();
    }

    /// Returns whether [`Self::take_file_transaction`] has one.
    pub(crate) fn has_file_updates(&self) -> bool {
        self.lock().files.has_work()
    }

    /// Takes the next transaction of files, unless one is being written.
    pub(crate) fn take_file_transaction(&self) -> Option<Transaction> {
        self.lock().take_file_transaction()
    }

    /// Reads a part from the storage, without verifying it.
    pub(crate) fn load_part(&self, id: FileId, part: u32) -> Pending<Result<Option<Vec<u8>>, StorageError>> {
        self.load_record(FileRecords::part_key(id, part))
    }

    fn load_record(&self, key: Vec<u8>) -> Pending<Result<Option<Vec<u8>>, StorageError>> {
        let state = self.lock();
        let Some(reader) = state.disk.reader() else {
            return Box::pin(std::future::ready(Ok(state.files.memory.get(&key).cloned())));
        };
        let last = reader.last(&key);
        Box::pin(async move { Ok(last.await?.filter(|(found, _)| *found == key).map(|(_, bytes)| bytes)) })
    }

    /// Returns the sources in the order in which they are asked: members with a direct connection,
    /// mailboxes, and the other members. `None` if none can appear.
    pub(crate) fn file_sources(&self, id: FileId) -> Option<Vec<Source>> {
        let state = self.lock();
        let is_near = |peer: &Peer| {
            let is_direct = state
                .links
                .peers()
                .get(peer)
                .is_some_and(|linked| linked.report.path != PeerPath::Relayed);
            is_direct && !state.files.exchange.is_suspect(*peer)
        };
        let members = |near| {
            state
                .links
                .peers()
                .keys()
                .filter(move |peer| is_near(peer) == near)
                .map(|peer| Source::Member(*peer))
        };
        let last = state
            .files
            .last_source
            .iter()
            .filter(|(last, _)| *last == id)
            .map(|(_, source)| source.clone());
        let mailboxes = state.relays.reachable().map(Source::Mailbox);
        let sources: Vec<_> = last
            .chain(members(true))
            .chain(mailboxes)
            .chain(members(false))
            .collect();
        let is_alone = state.links.peers().is_empty()
            && (state.relays.status().is_empty() || state.network.settings.is_disconnected);
        (state.phase == Phase::Open && !is_alone).then_some(sources)
    }

    /// Asks a member for a part. The future resolves with `None` if it lacks the part or is gone.
    pub(crate) fn request_part(&self, peer: Peer, file: &Reference, part: u32) -> oneshot::Receiver<Vec<u8>> {
        let (reply, answer) = oneshot::channel();
        let mut state = self.lock();
        if state.links.peers().contains_key(&peer) && state.files.exchange.request(peer, file, part, reply) {
            state.send(peer, FileFrame::Fetch(file.id(), part).encode());
        }
        drop(state);
        self.node.wake();
        answer
    }

    /// Returns how many requested pieces a member has sent.
    pub(crate) fn pieces_from(&self, peer: Peer) -> u64 {
        self.lock().files.exchange.pieces_from(peer)
    }

    /// Asks a member last from now on, because it has sent wrong bytes or none.
    pub(crate) fn suspect(&self, peer: Peer) {
        let files = &mut self.lock().files;
        files.exchange.suspect(peer);
        files.last_source = None;
    }

    /// Takes the next part that a member has asked for, and whose link has room.
    pub(crate) fn next_asked_part(&self) -> Option<(Peer, FileId, u32)> {
        self.lock().files.exchange.next_asked()
    }

    /// Sends frames about files to a member, or with `None` to all.
    pub(crate) fn send_file_frames<'a>(&self, to: Option<Peer>, frames: impl Iterator<Item = FileFrame<'a>>) {
        let mut state = self.lock();
        let peers = state
            .links
            .peers()
            .keys()
            .copied()
            .filter(|peer| to.is_none_or(|to| to == *peer));
        let peers: Vec<_> = peers.collect();
        for frame in frames {
            peers.iter().for_each(|peer| state.send(*peer, frame.encode()));
        }
        drop(state);
        self.node.wake();
    }
}

impl State {
    /// See [`SharedReplica::update_files`].
    pub(super) fn update_files(&mut self, updates: Vec<(Update, Vec<u8>)>) -> Pending<Result<(), StoreError>> {
        let (reply, written) = reply_channel();
        let only_removes = updates.iter().all(|(update, _)| matches!(update, Update::Remove(_)));
        if let Err(ended) = self.phase.check_open() {
            let _ = reply.send(Err(ended.into()));
        } else {
            let (records, callers) = &mut self.files.queued;
            updates
                .into_iter()
                .for_each(|(update, bytes)| records.push(update, bytes));
            callers.push(Caller { reply, only_removes });
            if !self.disk.has_storage()
                && let Some(transaction) = self.take_file_transaction()
            {
                transaction.apply(&mut self.files.memory);
                self.on_files_written(Ok(()));
            }
        }
        Box::pin(written)
    }

    /// Handles the part of an input that concerns files.
    pub(super) fn on_file_input(&mut self, input: &Input) {
        match input {
            Input::Drained { peer } if self.files.exchange.on_drained(*peer) => self.files.notify(),
            Input::PeerDown { peer } | Input::PeerLeft { peer } => self.files.exchange.remove(*peer),
            Input::PeerUp { .. } => self.files.notify(),
            Input::CopiesLost => {
                self.files.catalog.on_mailboxes_erased();
                self.files.notify();
            }
            _ => {}
        }
    }

    pub(super) fn on_file_frame(&mut self, peer: Peer, frame: FileFrame<'_>) {
        let files = &mut self.files;
        match frame {
            FileFrame::Fetch(id, part) => {
                let has_part = files.catalog.get(&id).is_some_and(|record| record.has_part(part));
                match files.exchange.on_fetch(peer, id, part, has_part) {
                    Some(true) => files.notify(),
                    Some(false) => self.send(peer, FileFrame::Missing(id, part).encode()),
                    None => self.links.record_violation(peer),
                }
            }
            FileFrame::Piece(id, part, offset, bytes) => files.exchange.on_piece(peer, (id, part), offset, bytes),
            FileFrame::Missing(id, part) => files.exchange.on_missing(peer, (id, part)),
            FileFrame::Held(id) if !self.relays.has_mailboxes() => {
                files.catalog.on_held(id);
                files.notify();
                self.subscribers.notify(&NodeEvent::StatusChanged);
            }
            FileFrame::Held(_) => {}
        }
    }

    /// Lets the references that this device has just written wait for a mailbox.
    pub(super) fn notice_own_references(&mut self, batch: &Batch) {
        let store = self.replica.store();
        if store.files_version() > 0 && self.relays.has_mailboxes() {
            let own = batch
                .entries
                .iter()
                .filter(|entry| store.own_authors().contains(&entry.dot.author));
            for file in own.filter_map(|entry| Reference::parse(entry.value.loaded()?)) {
                let was_unsent = self.files.catalog.is_unsent(&file.id());
                self.files.catalog.on_referenced(&file);
                if !was_unsent {
                    // After a crash, nothing else would show that the file may have no copy.
                    self.files.flush_catalog();
                }
            }
        }
    }

    /// Wakes the tasks if references were added or removed.
    pub(super) fn notice_references(&mut self) {
        let version = self.replica.store().files_version();
        if std::mem::replace(&mut self.files.version, version) != version {
            self.files.notify();
            self.subscribers.notify(&NodeEvent::StatusChanged);
        }
    }

    fn take_file_transaction(&mut self) -> Option<Transaction> {
        let files = &mut self.files;
        files.has_work().then(|| {
            if let Some(purge) = &mut files.purge {
                *purge = Purge::Running;
                let mut transaction = Transaction::default();
                for removal in &files.writing.0 {
                    FileRecords::delete_parts(&mut transaction, &files.catalog, removal.id());
                }
                return transaction;
            }
            let (records, callers) = std::mem::take(&mut files.queued);
            let (transaction, updates) = records.plan(&mut files.catalog, self.clock.now());
            files.writing = (updates, callers);
            transaction
        })
    }

    /// Handles the end of the last transaction of files.
    pub(super) fn on_files_written(&mut self, result: Result<(), StorageError>) {
        let (updates, callers) = std::mem::take(&mut self.files.writing);
        let was_purge = self.files.purge.take().is_some();
        let is_full = matches!(result, Err(StorageError::Full { .. }));
        let now = self.clock.now();
        let result = result.map_err(|error| {
            let reason = error.to_string().into();
            StoreError::Command(CommandError::StorageFails(StorageFailure { is_full, reason }))
        });
        let files = &mut self.files;
        for update in &updates {
            match (&result, update) {
                (Ok(()), Update::Remove(id)) if was_purge => files.catalog.on_purged(id),
                (Ok(()), _) => files.catalog.apply(update, now),
                (Err(_), Update::Remove(id)) if is_full && !was_purge => {
                    files.purge = Some(Purge::Due);
                    files.writing.0.push(Update::Remove(*id));
                }
                (Err(_), _) => {}
            }
        }
        if result.is_err() {
            files.catalog.on_write_failed();
        } else if was_purge {
            files.flush_catalog();
        }
        for caller in callers {
            if caller.only_removes && files.purge.is_some() {
                files.writing.1.push(caller);
            } else {
                // An error means that the caller has dropped its future.
                let _ = caller.reply.send(result.clone());
            }
        }
        if !updates.is_empty() {
            self.files.notify();
            self.subscribers.notify(&NodeEvent::StatusChanged);
        }
    }
}
