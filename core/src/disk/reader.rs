//! Reading the records of a disk when a store is opened.

use alloc::{collections::VecDeque, sync::Arc, vec::Vec};
use core::{cmp::Ordering, mem};

use super::{
    DiskError, PointReader, Sizes, StoragePlanner, commit, page,
    planner::Layout,
    point_reader::Journaled,
    record::{FIRST_COMMIT, Key as RecordKey, Transaction, unseal},
    ring,
    state::{State, VERSIONS},
};
use crate::{
    causality::{Dots, Entry, Equivocation, Frontier, Key, Value, VersionVector},
    files::Catalog,
    id::{Dot, StoreId},
    ordered::OrderedMap,
    rows::rank_order,
    store::{IdempotencyLog, OwnAuthors, Totals},
};

/// Reads the records of a disk in the order of their keys, and collects the parts of the replica.
/// Once all commits are read, the entries can be taken as they arrive. Collecting all of them first
/// would take twice the memory of the store.
#[derive(Debug)]
pub struct DiskReader {
    store: StoreId,
    sizes: Sizes,
    /// The state record, without the parts that the journal continues: version vector, frontier,
    /// equivocations, own authors and the idempotency log. Those are in fields of their own.
    state: Option<State>,
    layout: Layout,
    vector: VersionVector,
    frontier: Frontier,
    forks: Vec<Equivocation>,
    own_authors: OwnAuthors,
    idempotency_log: IdempotencyLog,
    /// The events that the journal removed, each with the first commit that did.
    removed: OrderedMap<Dot, u64>,
    /// The entries that the journal added and did not remove again, while its commits are read.
    added: OrderedMap<Dot, Journaled>,
    /// The same afterwards, sorted like a page. If an entry is in a page as well, it is taken from
    /// there. The others are taken between those, so that the store is filled in order.
    sorted: Arc<Vec<Journaled>>,
    /// How many of them were passed.
    sorted_taken: usize,
    /// The size of the store, from the state record or from the last commit that has totals.
    totals: Option<Totals>,
    /// Records of removals that the caller has not taken yet, the oldest first.
    records: VecDeque<(Dot, Dots)>,
    /// Entries that the caller has not taken yet.
    entries: VecDeque<DiskEntry>,
    /// Large values that the caller has not taken yet.
    bodies: Vec<(Dot, Value)>,
    catalog: Catalog,
    relay_ahead_ms: i64,
    sync_points: Vec<u8>,
    backlog: Vec<u8>,
    /// The entries of the last page. They wait here until the first key of the next page is known.
    page: Vec<Entry>,
    /// The first key of the next page, as the last page names it; `Some(None)` if that was the last
    /// one. `None` before the first page.
    next_page: Option<Option<Key>>,
    /// Whether all pages are read.
    past_pages: bool,
    /// The errors that were skipped, when rescuing a damaged disk. `None` if an error ends the
    /// reading.
    skipped: Option<Vec<DiskError>>,
}

/// An entry as it was read from a disk. A large value is not loaded with it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DiskEntry {
    /// The entry.
    pub entry: Entry,
    /// Whether its value can be read from the disk again: it is in a page or has a record of its
    /// own, and is not in the journal alone.
    pub persisted: bool,
}

/// The parts of a replica, as they were read from a disk.
#[derive(Debug)]
pub struct DiskContents {
    /// The version vector: per author, the highest event applied.
    pub vector: VersionVector,
    /// The frontier: the applied transactions that no other applied transaction depends on.
    pub frontier: Frontier,
    /// The known equivocations.
    pub forks: Vec<Equivocation>,
    /// The authors under which the replica has written.
    pub own_authors: OwnAuthors,
    /// The idempotency log.
    pub idempotency_log: IdempotencyLog,
    /// By how many milliseconds the clock of a relay was last ahead.
    pub relay_ahead_ms: i64,
    /// The last [`Batch::sync_points`](crate::store::Batch::sync_points).
    pub sync_points: Vec<u8>,
    /// The entries that were not taken before.
    pub entries: Vec<DiskEntry>,
    /// Records of removals: the dots that recently dead events had removed, the oldest first.
    pub records: Vec<(Dot, Dots)>,
    /// The errors that were skipped on a damaged disk and not taken yet.
    pub skipped: Vec<DiskError>,
    /// The planner of the next transactions.
    pub planner: StoragePlanner,
}

impl DiskReader {
    /// Creates a reader for the disk of a store.
    pub fn new(store: StoreId, sizes: Sizes) -> Self {
        Self {
            store,
            sizes,
            state: None,
            layout: Layout::default(),
            vector: VersionVector::new(),
            frontier: Frontier::default(),
            forks: Vec::new(),
            own_authors: OwnAuthors::default(),
            idempotency_log: IdempotencyLog::default(),
            removed: OrderedMap::new(),
            added: OrderedMap::new(),
            sorted: Arc::default(),
            sorted_taken: 0,
            totals: None,
            records: VecDeque::new(),
            entries: VecDeque::new(),
            bodies: Vec::new(),
            catalog: Catalog::default(),
            relay_ahead_ms: 0,
            sync_points: Vec::new(),
            backlog: Vec::new(),
            page: Vec::new(),
            next_page: None,
            past_pages: false,
            skipped: None,
        }
    }

    /// Creates a reader that rescues the readable records of a damaged disk: [`Self::push`] skips
    /// the others. The result must not be treated as the complete contents of the store.
    pub fn lenient(store: StoreId) -> Self {
        Self {
            skipped: Some(Vec::new()),
            ..Self::new(store, Sizes::default())
        }
    }

    /// Returns the errors that were skipped since the last call.
    pub fn take_skipped(&mut self) -> Vec<DiskError> {
        self.skipped.as_mut().map(mem::take).unwrap_or_default()
    }

    /// Handles a damaged or missing record: skips it when rescuing a damaged disk, and fails
    /// otherwise.
    fn skip_or_fail(&mut self, error: DiskError) -> Result<(), DiskError> {
        match &mut self.skipped {
            Some(skipped) => {
                skipped.push(error);
                Ok(())
            }
            None => Err(error),
        }
    }

    /// Reads the next record.
    ///
    /// # Errors
    /// If a record with entries or members is damaged, or one before it is missing. The disk then
    /// holds no valid replica.
    pub fn push(&mut self, key: &[u8], record: &[u8]) -> Result<(), DiskError> {
        let parsed = match RecordKey::parse(key) {
            Ok(parsed @ (RecordKey::Preview | RecordKey::PreviewPatch)) => {
                self.layout.preview.on_found(parsed);
                return Ok(());
            }
            Ok(RecordKey::List(_)) => return Ok(()),
            Ok(RecordKey::Part(..)) if self.state.is_some() => return self.end_pages(),
            Ok(RecordKey::Part(..)) => return Ok(()),
            // These may be written before the first commit.
            Ok(
                parsed @ (RecordKey::SyncPoints
                | RecordKey::Backlog
                | RecordKey::Clock
                | RecordKey::Catalog(_)
                | RecordKey::Roster),
            ) => return self.push_record(parsed, key, record),
            Ok(parsed) => parsed,
            Err(error) => return self.skip_or_fail(error),
        };
        let is_first = matches!(parsed, RecordKey::State | RecordKey::Membership);
        if !is_first && self.state.is_none() {
            self.skip_or_fail(DiskError::StateMissing)?;
            self.state = Some(State::empty(self.store));
        }
        if matches!(parsed, RecordKey::Body(_)) {
            self.end_pages()?;
        }
        self.push_record(parsed, key, record)
    }

    /// Reads a record. A damaged one is an error only if it holds entries or members.
    fn push_record(&mut self, parsed: RecordKey<'_>, key: &[u8], record: &[u8]) -> Result<(), DiskError> {
        let Err(error) = unseal(key, record, parsed.name()).and_then(|payload| self.push_payload(parsed, payload))
        else {
            return Ok(());
        };
        match parsed {
            // These only save work, or are learned again.
            RecordKey::SyncPoints | RecordKey::Backlog | RecordKey::Clock => return Ok(()),
            // The segment stays listed, so that a later checkpoint deletes it.
            RecordKey::Ring(number) => {
                self.layout.segments.push(number);
                return Ok(());
            }
            // The value counts as lost when it is read.
            RecordKey::Body(_) if self.skipped.is_none() => return Ok(()),
            RecordKey::Catalog(number) if self.skipped.is_none() => {
                self.catalog.on_bucket_damaged(number);
                return Ok(());
            }
            // The first key of the damaged page still tells where the page before it ends.
            RecordKey::Page(first) => {
                self.close_page(Some(&Key::from(first)));
                self.next_page = Some(None);
            }
            // Count the damaged commit, so that a rescue does not also report it as missing.
            RecordKey::Commit(number) => self.layout.journal.push_back((number, 0)),
            _ => {}
        }
        self.skip_or_fail(error)
    }

    fn push_payload(&mut self, parsed: RecordKey<'_>, payload: &[u8]) -> Result<(), DiskError> {
        let damaged = |error| parsed.damaged(error);
        match parsed {
            RecordKey::State => self.read_state(payload)?,
            // These are read separately.
            RecordKey::Membership
            | RecordKey::Roster
            | RecordKey::Preview
            | RecordKey::PreviewPatch
            | RecordKey::Part(..)
            | RecordKey::List(_) => {}
            RecordKey::SyncPoints => self.sync_points = payload.into(),
            RecordKey::Backlog => self.backlog = payload.into(),
            RecordKey::Clock => self.relay_ahead_ms = payload.try_into().map_or(0, i64::from_le_bytes),
            RecordKey::Catalog(_) => self.catalog.load(payload).map_err(|error| damaged(error.into()))?,
            RecordKey::Commit(number) => self.read_commit(number, payload)?,
            RecordKey::Ring(number) => {
                // The records of the journal are read before these, but are younger.
                let mut of_journal = self.records.split_off(self.layout.ring_records);
                let decoded = ring::decode(payload, |dot, removes| self.records.push_back((dot, removes)));
                self.layout.ring_records = self.records.len();
                self.records.append(&mut of_journal);
                decoded.map_err(damaged)?;
                self.layout.segments.push(number);
            }
            RecordKey::Page(first) => {
                let first = Key::from(first);
                self.close_page(Some(&first));
                self.expect_page(Some(&first))?;
                let (next, entries) = page::decode(payload).map_err(damaged)?;
                self.next_page = Some(next);
                self.page = entries;
                self.layout.pages.push((first, payload.len()));
            }
            RecordKey::Body(dot) => self.bodies.push((dot, Value::from(payload))),
        }
        Ok(())
    }

    /// Takes the catalog of files, once all commits are read.
    pub fn take_catalog(&mut self) -> Catalog {
        core::mem::take(&mut self.catalog)
    }

    /// Returns the last [`Batch::backlog`](crate::store::Batch::backlog), after all commits.
    pub fn backlog(&self) -> &[u8] {
        &self.backlog
    }

    /// Returns by how many milliseconds the clock of a relay was last ahead.
    pub fn relay_ahead_ms(&self) -> i64 {
        self.relay_ahead_ms
    }

    /// Returns the version vector, once all commits are read.
    pub fn vector(&self) -> &VersionVector {
        &self.vector
    }

    /// Returns the size of the store, once all commits are read. `None` if neither a state record
    /// nor a commit with totals was read, as on an empty disk.
    pub fn totals(&self) -> Option<Totals> {
        self.totals
    }

    /// Returns the number of own events that no member or mailbox has confirmed. Call this once all
    /// commits are read.
    pub fn unconfirmed(&self) -> u64 {
        self.own_authors.unconfirmed(self.vector())
    }

    /// Returns a reader for single keys. Call this once all commits are read, and before anything
    /// else is taken.
    pub fn point_reader(&mut self) -> PointReader {
        PointReader {
            added: self.sorted_journal(),
            removed: self.removed.keys().copied().collect(),
            has_pages: self
                .state
                .as_ref()
                .is_some_and(|state| state.first_commit != FIRST_COMMIT),
        }
    }

    /// Returns the next entry that was read.
    pub fn next_entry(&mut self) -> Option<DiskEntry> {
        self.entries.pop_front()
    }

    /// Returns the next record of removals, the oldest first. Call this after [`Self::end_pages`].
    pub fn next_record(&mut self) -> Option<(Dot, Dots)> {
        self.records.pop_front()
    }

    /// Returns the large values that were read since the last call.
    pub fn take_bodies(&mut self) -> Vec<(Dot, Value)> {
        mem::take(&mut self.bodies)
    }

    /// Returns the transaction that takes the disk over from any other process: a fence, that is,
    /// an empty commit under the number of the next commit. Call this once all commits are read.
    ///
    /// If the guard rejects the transaction, another process has written meanwhile, and all records
    /// have to be read again. They have to be read again after success, too, because those read
    /// before may be outdated.
    pub fn fencing_transaction(&self) -> Transaction {
        let number = self.next_commit().unwrap_or(FIRST_COMMIT);
        let mut transaction = Transaction {
            guard: Some(RecordKey::Commit(number).bytes()),
            ..Transaction::default()
        };
        if self.state.is_none() {
            transaction.put(RecordKey::State, State::empty(self.store).encode());
            // The first commit of another process comes with a state, which must not be replaced.
            transaction.guard = Some(RecordKey::State.bytes());
        }
        transaction.put(RecordKey::Commit(number), Vec::new());
        transaction
    }

    /// Returns whether the journal begins after the commit of a fence. Such a fence has no effect:
    /// the other process had used its number and truncated that commit, and now guards a later
    /// number. Only the first record has to be read for this.
    pub fn begins_after(&self, fence: &Transaction) -> bool {
        let first = self
            .state
            .as_ref()
            .map(|state| RecordKey::Commit(state.first_commit).bytes());
        first.as_ref() > fence.changes.keys().next_back()
    }

    fn next_commit(&self) -> Option<u64> {
        let first = self.state.as_ref()?.first_commit;
        Some(self.layout.journal.back().map_or(first, |(number, _)| number + 1))
    }

    /// Ends the pages, after which the entries that are only in the journal can be taken. Call this
    /// after the last record. More calls have no effect.
    ///
    /// # Errors
    /// If a commit or page is missing.
    pub fn end_pages(&mut self) -> Result<(), DiskError> {
        if self.past_pages {
            return Ok(());
        }
        let next_commit = self.state.as_ref().map(|state| state.next_commit);
        if let Some(missing) = self.next_commit().filter(|next| Some(*next) < next_commit) {
            self.skip_or_fail(DiskError::CommitMissing(missing))?;
        }
        self.expect_page(None)?;
        self.past_pages = true;
        self.close_page(None);
        for (entry, commit) in &mem::take(&mut self.sorted)[self.sorted_taken..] {
            self.add_from_journal(entry.clone(), *commit);
        }
        Ok(())
    }

    /// Completes the reading after the last record. Returns `None` if there were no records.
    ///
    /// # Errors
    /// If records are missing.
    pub fn finish(mut self) -> Result<Option<DiskContents>, DiskError> {
        self.end_pages()?;
        let Some(next_commit) = self.next_commit() else {
            return Ok(None);
        };
        self.layout.next_commit = next_commit;
        Ok(Some(DiskContents {
            vector: self.vector,
            frontier: self.frontier,
            forks: self.forks,
            own_authors: self.own_authors,
            idempotency_log: self.idempotency_log,
            relay_ahead_ms: self.relay_ahead_ms,
            sync_points: self.sync_points,
            entries: self.entries.into(),
            records: self.records.into(),
            skipped: self.skipped.unwrap_or_default(),
            planner: StoragePlanner::restore(self.store, self.sizes, self.layout),
        }))
    }

    fn read_state(&mut self, payload: &[u8]) -> Result<(), DiskError> {
        let mut state = State::decode(payload)?;
        if state.store != self.store {
            return Err(DiskError::Store(state.store));
        }
        self.layout.migrated_state = (!payload.starts_with(&VERSIONS)).then(|| state.encode());
        self.vector = mem::take(&mut state.vector);
        self.frontier = mem::take(&mut state.frontier);
        self.forks = mem::take(&mut state.forks);
        self.own_authors = mem::take(&mut state.own_authors);
        self.idempotency_log = mem::take(&mut state.idempotency_log);
        self.totals = Some(state.totals);
        self.state = Some(state);
        Ok(())
    }

    fn read_commit(&mut self, number: u64, payload: &[u8]) -> Result<(), DiskError> {
        let key = RecordKey::Commit(number);
        let expected = self.next_commit().unwrap_or(FIRST_COMMIT);
        // An empty commit before the beginning of the journal is a fence.
        if payload.is_empty() && number < expected && self.layout.journal.is_empty() {
            self.layout.fences.push_back(number);
            return Ok(());
        }
        if number != expected {
            self.skip_or_fail(DiskError::CommitMissing(expected))?;
        }
        commit::decode(payload, |batch| {
            self.vector.advance_all(&batch.vector);
            self.frontier = batch.frontier;
            self.forks.extend(batch.forks);
            self.own_authors.extend(batch.own_authors);
            self.totals = batch.totals.or(self.totals);
            if let Some(request) = batch.request {
                self.idempotency_log.insert(request, &batch.refusals);
            }
            for entry in batch.entries {
                let is_hollow = entry.value.is_hollow();
                if let Some((former, _)) = self.added.insert(entry.dot, (entry, number)).filter(|_| is_hollow) {
                    record_dead_body(&former, &mut self.layout.dead_bodies);
                }
            }
            self.records.extend(batch.records);
            for dot in batch.removed {
                if let Some((entry, _)) = self.added.remove(&dot) {
                    record_removal(entry, &mut self.records, &mut self.layout.dead_bodies);
                }
                self.removed.entry(dot).or_insert(number);
            }
        })
        .map_err(|error| key.damaged(error))?;
        self.layout.journal.push_back((number, payload.len()));
        Ok(())
    }

    /// Returns the entries of the journal. Call this once all commits are read.
    fn sorted_journal(&mut self) -> Arc<Vec<Journaled>> {
        if !self.added.is_empty() {
            let mut sorted = Vec::with_capacity(self.added.len());
            sorted.extend(mem::take(&mut self.added).into_values());
            sorted.sort_by(|(one, _), (other, _)| rank_order(one, other));
            self.sorted = sorted.into();
        }
        Arc::clone(&self.sorted)
    }

    /// Takes the entries of the last page up to the first key of the next one. Entries with later
    /// keys are outdated.
    fn close_page(&mut self, next: Option<&Key>) {
        let journal = self.sorted_journal();
        for entry in mem::take(&mut self.page) {
            if next.is_some_and(|next| entry.key >= *next) {
                // A split has moved the entry, and was interrupted before it rewrote this page.
                let first = self.layout.pages.last().map(|(first, _)| (first.clone(), FIRST_COMMIT));
                self.layout.outdated.extend(first);
                continue;
            }
            let mut in_journal = None;
            for (added, commit) in &journal[self.sorted_taken..] {
                match rank_order(added, &entry) {
                    Ordering::Less => self.add_from_journal(added.clone(), *commit),
                    Ordering::Equal => in_journal = Some((added.clone(), *commit)),
                    Ordering::Greater => break,
                }
                self.sorted_taken += 1;
            }
            if let Some(commit) = self.removed.get(&entry.dot) {
                self.layout.outdated.push((entry.key.clone(), *commit));
                record_removal(entry, &mut self.records, &mut self.layout.dead_bodies);
                continue;
            }
            match in_journal {
                Some((hollow, commit)) if hollow.value.is_hollow() && !entry.value.is_hollow() => {
                    record_dead_body(&entry, &mut self.layout.dead_bodies);
                    self.add_from_journal(hollow, commit);
                }
                // The value arrived after the page was written.
                Some((restored, commit)) if entry.deferred && !restored.deferred => {
                    self.add_from_journal(restored, commit);
                }
                _ => self.add(entry, true),
            }
        }
    }

    /// Checks that no page is missing before the page with the first key `found`, or before the end
    /// of the pages if that is `None`.
    ///
    /// Each page names the first key of the next one. A smaller key is no error: it belongs to a
    /// page that was split off later. A greater key, or the end, means that the named page is lost.
    fn expect_page(&mut self, found: Option<&Key>) -> Result<(), DiskError> {
        let expected = match &self.next_page {
            Some(next) => next.clone(),
            // As long as the journal has never been truncated, it has all entries, and pages may be
            // missing from the first one on. Afterwards the first page must exist.
            None if self
                .state
                .as_ref()
                .is_none_or(|state| state.first_commit == FIRST_COMMIT) =>
            {
                None
            }
            None => Some(Key::new()),
        };
        match expected {
            Some(expected) if found.is_none_or(|found| *found > expected) => {
                self.skip_or_fail(DiskError::PageMissing(expected))
            }
            _ => Ok(()),
        }
    }

    /// Adds an entry that its page lacks.
    fn add_from_journal(&mut self, entry: Entry, commit: u64) {
        self.layout.outdated.push((entry.key.clone(), commit));
        self.add(entry, false);
    }

    fn add(&mut self, entry: Entry, in_page: bool) {
        self.entries.push_back(DiskEntry {
            // A value that is neither deferred nor loaded is large, and has a record of its own.
            persisted: !entry.deferred && (in_page || entry.value.loaded().is_none()),
            entry,
        });
    }
}

/// Handles the removal of an entry: keeps the dots that its event had removed, and notes that the
/// record of its large value must be deleted.
fn record_removal(entry: Entry, records: &mut VecDeque<(Dot, Dots)>, dead_bodies: &mut Vec<Dot>) {
    record_dead_body(&entry, dead_bodies);
    records.push_back((entry.dot, entry.removes));
}

fn record_dead_body(entry: &Entry, dead_bodies: &mut Vec<Dot>) {
    if entry.value.loaded().is_none() {
        dead_bodies.push(entry.dot);
    }
}
