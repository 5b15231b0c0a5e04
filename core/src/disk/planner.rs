//! The planner that builds storage transactions: commits, checkpoints and the records of large
//! values.

use alloc::{collections::VecDeque, vec::Vec};
use core::mem;

use super::{
    INLINE_BYTES_MAX, LocalKind, Preview, Sizes,
    backpressure::{Backpressure, Fill},
    journal::Journal,
    page,
    pages::Pages,
    pending_batches::{BatchItem, PendingBatches},
    preview::PreviewRecords,
    record::{FIRST_COMMIT, Key as RecordKey, Transaction},
    ring::Segments,
    state::State,
};
use crate::{
    causality::{Entry, Key, Value, ValueRef},
    id::{Dot, StoreId},
    ordered::OrderedMap,
    rows::bucket_of_update,
    store::{Batch, BatchId, Store},
};

/// Tracks the records on a disk and builds the next transaction. Only one transaction may be under
/// way at a time. Batches that arrive meanwhile go into the next one together, so that many writers
/// share a flush, and a single writer never waits for others.
#[derive(Clone, Debug)]
pub struct StoragePlanner {
    store: StoreId,
    sizes: Sizes,
    pages: Pages,
    journal: Journal,
    segments: Segments,
    pending: PendingBatches,
    /// The records of large values that the next commit adds.
    bodies: OrderedMap<Dot, Vec<u8>>,
    /// Large values that the next commit removes.
    removed_bodies: Vec<Dot>,
    /// Large values that earlier commits removed. Their records are deleted one transaction later,
    /// because subscribers may still want to read the previous value of a changed key.
    dead_bodies: Vec<Dot>,
    /// Entries whose values are on the disk once the current transaction is done.
    unconfirmed: Vec<Dot>,
    backpressure: Backpressure,
    /// The last batch that was put into a transaction, but whose id `next_transaction` has not
    /// returned yet. Backpressure delays the id, so that the writer of the batch has to wait.
    unreported: Option<BatchId>,
    /// Whether the values for a checkpoint could not be read. No batch waits for pages then.
    is_unreadable: bool,
    has_state: bool,
    /// Replaces a state record of an earlier format, with the next commit. An earlier release then
    /// refuses the disk, and cannot misread that commit.
    migrated_state: Option<Vec<u8>>,
    preview: PreviewRecords,
    relay_ahead_ms: Option<i64>,
    /// The changes that the next transaction begins with. Without a guard, they come from `push`:
    /// a reset, or the records of the roster, the backlog and the sync points. With a guard, this
    /// is a complete transaction that `release` has held back, because it would leave the journal
    /// above twice its limit. Later turns add pages to it until it can truncate the journal.
    draft: Transaction,
    /// Like `unconfirmed`, for the draft.
    draft_values: Vec<Dot>,
}

/// The records that [`super::DiskReader`] found on a disk.
#[derive(Debug, Default)]
pub(super) struct Layout {
    /// The first key and the length in bytes of each page.
    pub(super) pages: Vec<(Key, usize)>,
    /// The number and the length in bytes of each commit in the journal.
    pub(super) journal: VecDeque<(u64, usize)>,
    /// Keys whose pages lack a change, each with the commit of that change.
    pub(super) outdated: Vec<(Key, u64)>,
    pub(super) next_commit: u64,
    pub(super) fences: VecDeque<u64>,
    pub(super) segments: Vec<u64>,
    /// The number of records in the segments of the ring.
    pub(super) ring_records: usize,
    pub(super) dead_bodies: Vec<Dot>,
    /// The state record in the present format, if the disk has an earlier one.
    pub(super) migrated_state: Option<Vec<u8>>,
    pub(super) preview: PreviewRecords,
}

/// Which other work a transaction may do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Maintenance {
    /// No other work, because a write may arrive at any moment.
    None,
    /// A failed transaction is retried. Deletions that free disk space are added to it.
    OnRetry,
    /// The storage is idle, so there is time for a checkpoint.
    Full,
    /// The store is being closed. Batches wait only for the pages that keep the journal within its
    /// bound.
    Closing,
}

impl StoragePlanner {
    /// Creates the planner for an empty disk.
    pub fn new(store: StoreId, sizes: Sizes) -> Self {
        let mut pages = Pages::new(Vec::new(), sizes);
        // The journal must not be truncated before the first page has a record. So this page is
        // dirty from the beginning.
        pages.mark_dirty(&Key::new(), FIRST_COMMIT);
        Self {
            store,
            sizes,
            pages,
            journal: Journal::new(),
            segments: Segments::default(),
            pending: PendingBatches::default(),
            bodies: OrderedMap::new(),
            removed_bodies: Vec::new(),
            dead_bodies: Vec::new(),
            unconfirmed: Vec::new(),
            backpressure: Backpressure::default(),
            unreported: None,
            is_unreadable: false,
            has_state: false,
            migrated_state: None,
            preview: PreviewRecords::default(),
            relay_ahead_ms: None,
            draft: Transaction::default(),
            draft_values: Vec::new(),
        }
    }

    pub(super) fn restore(store: StoreId, sizes: Sizes, layout: Layout) -> Self {
        let has_first_page = layout.pages.first().is_some_and(|(first, _)| first.is_empty());
        let mut pages = Pages::new(layout.pages, sizes);
        if !has_first_page {
            pages.mark_dirty(&Key::new(), FIRST_COMMIT);
        }
        // Pages that an earlier opening has brought up to date stay clean. So a long checkpoint
        // continues where it was, however short the visits are.
        for (key, commit) in &layout.outdated {
            pages.mark_dirty(key, *commit);
        }
        let mut planner = Self {
            pages,
            journal: Journal::restore(layout.journal, layout.next_commit, layout.fences),
            segments: Segments::restore(layout.segments, layout.ring_records),
            dead_bodies: layout.dead_bodies,
            has_state: true,
            migrated_state: layout.migrated_state,
            preview: layout.preview,
            ..Self::new(store, sizes)
        };
        // Earlier releases have left outdated previews behind.
        if planner.migrated_state.is_some() {
            planner.preview.invalidate();
        }
        planner.backpressure.on_stored(planner.fill());
        planner
    }

    /// Adds a batch that the replica wants stored. [`Self::next_transaction`] puts it into a
    /// transaction, together with the other batches that have arrived by then.
    pub fn push(&mut self, id: BatchId, mut batch: Batch) {
        self.relay_ahead_ms = batch.relay_ahead_ms.or(self.relay_ahead_ms);
        if !batch.removed.is_empty() || !batch.hollowed.is_empty() {
            self.preview.invalidate();
        }
        for bucket in batch
            .removed
            .iter()
            .filter_map(|removed| bucket_of_update(&removed.key))
        {
            self.draft.delete(RecordKey::List(&LocalKind::Texts.name(bucket)));
        }
        if let Some(record) = batch.sync_points.take() {
            self.draft.put(RecordKey::SyncPoints, record);
        }
        match (batch.roster.take(), batch.backlog.take()) {
            (Some(record), _) => self.draft.put(RecordKey::Roster, record),
            (_, Some(record)) => self.draft.put(RecordKey::Backlog, record),
            _ if batch.is_reset => self.reset(&batch),
            _ => return self.pending.push(id, batch),
        }
        self.pending.push_empty(id);
    }

    /// Returns the next transaction, and the last batch that is durable with it; all batches before
    /// that one are durable, too.
    ///
    /// Call it when the previous transaction is done and all outputs of the replica have been
    /// taken. Call [`Self::on_committed`] once the returned transaction is executed, or join the
    /// transaction of another call to it before. A long batch is encoded in several turns, and each
    /// call is one of them. The method returns `None` until the batch is ready. While the journal
    /// is beyond its limit, a batch may be returned with a later transaction than its own.
    pub fn next_transaction(
        &mut self,
        store: &Store,
        maintenance: Maintenance,
    ) -> Option<(Option<BatchId>, Transaction)> {
        if !self.prepare() {
            return None;
        }
        let mut transaction = Transaction {
            guard: Some(self.guard()),
            ..mem::take(&mut self.draft)
        };
        let (last, commits) = self.pending.take(self.journal.next());
        // Deleting the records of removed values is not urgent. It goes along with a write, a retry
        // or a checkpoint.
        if last.is_some() || maintenance != Maintenance::None {
            self.delete_dead_bodies(&mut transaction);
        }
        self.preview.write(self.has_state, &mut transaction);
        if let Some(ms) = self.relay_ahead_ms.take() {
            transaction.put(RecordKey::Clock, ms.to_le_bytes().into());
        }
        let is_long = commits.len() > 1;
        if last.is_some() {
            self.commit(commits, &mut transaction);
        }
        let fill = self.fill();
        let is_checkpoint_due = match last {
            // Encoding and writing a long batch has taken enough time already.
            Some(_) if is_long => false,
            // Pages would delay this write, so they go along only if the journal is half full.
            Some(_) => fill.bytes > fill.limit / 2,
            // No write waits, so the journal is kept short for the next opening.
            None => maintenance == Maintenance::Full || fill.bytes > self.sizes.journal_bytes_soft_max.min(fill.limit),
        };
        // Pages are built from the store in memory, and must contain exactly the changes of the
        // commits so far. The replica applies a long change (a step) over several turns, and hands
        // over its batch at the end. So no page is written while a step is under way.
        if is_checkpoint_due && self.has_state && self.can_write_pages(store) {
            self.checkpoint(store, &mut transaction);
        }
        self.unreported = last.or(self.unreported);
        self.release(transaction, maintenance == Maintenance::Closing)
    }

    /// Returns whether another call of [`Self::next_transaction`] would bring a waiting batch
    /// further. If not, that needs values to be read, or the end of the replica's step.
    pub fn can_continue(&self, store: &Store) -> bool {
        self.has_pending() && self.can_write_pages(store)
    }

    /// Returns whether a batch waits for pages, which wait for the end of the replica's step.
    pub fn waits_for_step(&self, store: &Store) -> bool {
        let is_waiting = self.unreported.is_some() || self.draft.guard.is_some();
        is_waiting && !store.is_idle()
    }

    /// Returns whether a preview waits for the next transaction.
    pub fn has_preview(&self) -> bool {
        self.preview.is_waiting()
    }

    /// Replaces the preview with the next transaction. Push the batches that it includes before.
    pub fn set_preview(&mut self, preview: Preview) {
        self.preview.replace(preview);
    }

    /// Notes that the transaction is done. Returns the entries whose values are on the disk with
    /// it.
    pub fn on_committed(&mut self) -> Vec<Dot> {
        mem::take(&mut self.unconfirmed)
    }

    /// Returns the values that must be read before dirty pages can be written. Pass them to
    /// [`Self::supply`] afterwards.
    pub fn take_loads(&mut self) -> Vec<ValueRef> {
        self.pages.take_loads()
    }

    /// Takes the values that were read, with `None` for those that could not be read. The page then
    /// contains the hash and length of such a value as long as its entry is live.
    pub fn supply(&mut self, values: impl IntoIterator<Item = (ValueRef, Option<Value>)>) {
        self.is_unreadable = false;
        self.pages.supply(values);
    }

    /// Notes that the disk could not be read. Until [`Self::supply`], the journal grows beyond its
    /// bound, because writes would otherwise wait for ever.
    pub fn on_load_failed(&mut self) {
        self.is_unreadable = self.pages.is_loading();
    }

    /// Returns the guard of the next transaction. A process that takes the disk over uses this
    /// number up, by a commit or by a fence.
    pub fn guard(&self) -> Vec<u8> {
        // The commits of a transaction that is held back are not on the disk.
        let held = self.draft.guard.clone();
        held.unwrap_or_else(|| RecordKey::Commit(self.journal.next()).bytes())
    }

    /// Returns whether a batch is waiting to be written or reported.
    pub fn has_pending(&self) -> bool {
        !self.pending.is_empty() || self.unreported.is_some() || self.draft.guard.is_some()
    }

    /// Returns whether there is work for an idle storage: a journal to truncate, or dead values to
    /// delete. Returns `false` while the values for this work are being read.
    pub fn needs_checkpoint(&self) -> bool {
        !self.pages.is_loading() && (!self.journal.is_empty() || !self.dead_bodies.is_empty())
    }

    /// Encodes a part of the waiting batches. Returns whether all are ready. Until then,
    /// [`Self::next_transaction`] returns `None`.
    pub fn prepare(&mut self) -> bool {
        let Self {
            pages,
            bodies,
            removed_bodies,
            ..
        } = self;
        let next = self.journal.next();
        self.pending.prepare(next, &self.sizes, |item| match item {
            BatchItem::Written(Entry { dot, key, value, .. }) => {
                pages.mark_dirty(key, next);
                if let Some(large) = value.loaded().filter(|value| value.len() > INLINE_BYTES_MAX) {
                    bodies.insert(*dot, RecordKey::Body(*dot).seal(large.to_vec()));
                }
            }
            BatchItem::Removed(removed) | BatchItem::Hollowed(removed) => {
                pages.mark_dirty(&removed.key, next);
                if removed.bytes > INLINE_BYTES_MAX {
                    // There may be a waiting record of this value, for example if it was lost and
                    // has arrived again.
                    bodies.remove(&removed.dot);
                    removed_bodies.push(removed.dot);
                }
            }
            BatchItem::Record(..) | BatchItem::Skipped => {}
        })
    }

    /// Replaces the stored entries by an empty store, with the next transaction. The membership,
    /// the roster and the files stay. Commit numbers do not restart, because they are the guards
    /// of transactions: a process that takes over puts its fence under the next number.
    fn reset(&mut self, batch: &Batch) {
        // The waiting batches are dropped below. Encoding them first adds the large values that
        // they remove to `removed_bodies`, so that the records of these values are deleted too.
        while !self.prepare() {}
        let mut draft = mem::take(&mut self.draft);
        let next = self.journal.next();
        let large = batch.removed.iter().filter(|removed| removed.bytes > INLINE_BYTES_MAX);
        let dead = self.removed_bodies.iter().chain(&self.dead_bodies).copied();
        large
            .map(|removed| removed.dot)
            .chain(dead)
            .for_each(|dot| draft.delete(RecordKey::Body(dot)));
        self.pages
            .first_keys()
            .for_each(|key| draft.delete(RecordKey::Page(key)));
        self.segments.delete_all(&mut draft);
        self.journal.truncate(next, &mut draft);
        for key in [
            RecordKey::Preview,
            RecordKey::PreviewPatch,
            RecordKey::SyncPoints,
            RecordKey::Backlog,
        ] {
            draft.delete(key);
        }
        let state = State {
            first_commit: next,
            next_commit: next,
            ..State::empty(self.store)
        };
        draft.put(RecordKey::State, state.encode());
        // A reader expects the first page once the journal has been truncated.
        draft.put(RecordKey::Page(""), page::encode(None, core::iter::empty()));
        let mut pages = Pages::new(Vec::new(), self.sizes);
        pages.mark_dirty(&Key::new(), next);
        *self = Self {
            pages,
            journal: self.journal.clone(),
            has_state: true,
            relay_ahead_ms: self.relay_ahead_ms,
            draft,
            ..Self::new(self.store, self.sizes)
        };
    }

    /// Appends commits to the journal.
    fn commit(&mut self, commits: Vec<Vec<u8>>, transaction: &mut Transaction) {
        if !self.has_state {
            self.has_state = true;
            // Nothing is durable before this transaction, so the state record describes an empty
            // store, even if the replica holds entries.
            transaction.put(RecordKey::State, State::empty(self.store).encode());
        }
        if let Some(state) = self.migrated_state.take() {
            transaction.put(RecordKey::State, state);
        }
        for (dot, record) in mem::take(&mut self.bodies) {
            transaction.put_sealed(RecordKey::Body(dot), record);
            self.draft_values.push(dot);
        }
        self.dead_bodies.append(&mut self.removed_bodies);
        let before = self.journal.bytes();
        for record in commits {
            self.journal.append(record, transaction);
        }
        self.backpressure
            .on_appended(self.journal.bytes() - before, self.fill());
    }

    /// Returns a transaction with the batch that it reports, unless it is held back or has no
    /// effect.
    fn release(&mut self, transaction: Transaction, is_closing: bool) -> Option<(Option<BatchId>, Transaction)> {
        // Backpressure waits for pages. If their values cannot be read, it would never end.
        let expects_pages = !self.is_unreadable;
        if expects_pages && self.backpressure.holds_transaction(self.fill()) {
            self.draft = transaction;
            return None;
        }
        self.backpressure.on_stored(self.fill());
        self.unconfirmed.append(&mut self.draft_values);
        // A writer awaits the report that its batch is durable, so a later report slows it down.
        let is_delayed = expects_pages && !is_closing && self.backpressure.delays_reports(&self.sizes);
        let last = self.unreported.take_if(|_| !is_delayed);
        (last.is_some() || !transaction.is_empty()).then_some((last, transaction))
    }

    fn fill(&self) -> Fill {
        Fill {
            bytes: self.journal.bytes(),
            limit: self.sizes.journal_limit(self.pages.bytes()),
        }
    }

    fn can_write_pages(&self, store: &Store) -> bool {
        !self.pages.is_loading() && store.is_idle()
    }

    /// Writes some dirty pages, and truncates the journal if they allow it.
    fn checkpoint(&mut self, store: &Store, transaction: &mut Transaction) {
        // Usually few pages are written, so that the next write does not wait long behind them.
        let is_awaited =
            self.backpressure.delays_reports(&self.sizes) || self.backpressure.holds_transaction(self.fill());
        let bytes = match is_awaited {
            true => self.sizes.checkpoint_bytes_max,
            false => self.sizes.checkpoint_bytes,
        };
        let written = self.pages.write(store, bytes, transaction, &mut self.draft_values);
        // An opening finds a dead value only by its entry, which a checkpoint may drop.
        self.delete_dead_bodies(transaction);
        self.truncate_journal(store, transaction);
        self.backpressure.on_checkpoint(written, self.fill());
    }

    fn delete_dead_bodies(&mut self, transaction: &mut Transaction) {
        for dot in mem::take(&mut self.dead_bodies) {
            transaction.delete(RecordKey::Body(dot));
        }
    }

    /// Truncates the journal before the first commit that is still needed.
    fn truncate_journal(&mut self, store: &Store, transaction: &mut Transaction) {
        let next_commit = self.journal.next();
        let first_commit = self.pages.dirty_since().unwrap_or(next_commit);
        // Each truncation writes the version vector and a segment of the ring, so small truncations
        // are avoided.
        let is_worthwhile = self.journal.is_half_obsolete(first_commit) || self.fill().excess() > 0;
        if !is_worthwhile || !self.journal.truncate(first_commit, transaction) {
            return;
        }
        self.preview.on_truncated(transaction);
        self.segments.write(store, next_commit, transaction);
        let state = State {
            store: self.store,
            first_commit,
            next_commit,
            vector: store.vector().clone(),
            frontier: store.frontier().clone(),
            forks: store.equivocations().copied().collect(),
            own_authors: store.own_authors().clone(),
            idempotency_log: store.idempotency_log().clone(),
            totals: store.totals(),
        };
        self.migrated_state = None;
        transaction.put(RecordKey::State, state.encode());
    }
}
