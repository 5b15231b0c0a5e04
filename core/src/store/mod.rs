//! The visible state of a replica: its version vector, its frontier, its live entries and the
//! record ring.
//!
//! The status of a dot follows from two lookups: *unknown* if the version vector does not cover it,
//! *live* if there is an entry for it, else *removed*. A removed dot takes no memory, so the store
//! needs no tombstones (PROTOCOL.md, "State").
//!
//! All changes go through an [`Edit`], which combines several of them into one step. The step
//! collects the [`Batch`] that storage writes atomically, and the keys that read differently
//! afterwards. A long step is processed in slices; between them, readers see the state before the
//! step. Each entry says whether readers see it before or after the step under way, so publishing a
//! step touches no entry.
//!
//! The store is independent of peers, frames and sessions.

mod authors;
mod batch;
mod change;
mod edit;
mod expiries;
mod file_index;
mod hollowing;
mod idempotency_log;
mod index;
mod key_ages;
mod live_index;
mod loader;
mod own_authors;
mod pages;
mod refusal;
mod removals;
mod residency;
mod ring;
mod scan;
mod secret_hasher;
mod slab;
mod stack;
mod staged_changes;
mod sync_points;
mod value_cache;
mod view;
mod winner;

use alloc::{sync::Arc, vec::Vec};

pub use batch::{Batch, BatchId, Removed, Totals};
pub use change::{Change, Origin};
pub use edit::Edit;
pub use file_index::FileEntry;
pub(crate) use idempotency_log::ClientWindow;
pub use idempotency_log::{CLIENTS_MAX, ClientId, IdempotencyLog, REQUEST_WINDOW, RequestId};
pub use key_ages::Moment;
pub use live_index::{BLOCK_DOTS_MAX, Bitmap};
pub use loader::{LoadError, Loader};
pub use own_authors::{Delivery, OwnAuthors};
pub use refusal::{Refusal, RefusalKind};
pub(crate) use refusal::{read_refusals, write_refusals};
pub use scan::Scan;
pub use sync_points::SyncPoint;
pub use winner::Winner;

use self::{
    authors::{Authors, CompactDot},
    expiries::Expiries,
    file_index::FileIndex,
    key_ages::KeyAges,
    pages::{EntrySlot, LastUse, PagedEntry, Pages, Siblings, Slot, State},
    removals::Removals,
    ring::Ring,
    secret_hasher::SecretHasher,
    staged_changes::StagedChanges,
    sync_points::SyncPoints,
    value_cache::ValueCache,
};
use crate::{
    cache::Limits,
    causality::{Dots, Entry, EntryRef, Equivocation, Frontier, Key, Kind, StoredValue, VersionVector},
    id::{AuthorId, Dot},
    ordered::{OrderedMap, OrderedSet},
};

/// The state of an event on a replica. Merging two replicas takes the maximum of both.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Status {
    /// The version vector does not cover the event.
    Unknown,
    /// The event is applied, and its value is live.
    Live,
    /// The event is applied, and its value was superseded or deleted. Deletes always have this
    /// status.
    Removed,
}

/// How many different values of a key are counted. A key with more is reported to have this many.
/// Such a key is about to be reduced to a few siblings, and until then every write to it would
/// compare all of them.
pub const SIBLINGS_COUNTED_MAX: usize = 1_000;

/// How many bytes can be hashed in the time that it takes to add an entry. Evicting a value hashes
/// it.
const HASHED_BYTES_PER_UNIT: usize = 2 * 1024;

/// About how many bytes a session needs for an entry beside its key and value, for a record of a
/// dead event, and for an author.
const ENTRY_BYTES: u64 = 16;
const RECORD_BYTES: u64 = 8;
const AUTHOR_BYTES: u64 = 40;

/// The live entries of a closed event set, indexed by dot and by key.
#[derive(Clone, Debug)]
pub struct Store {
    vector: VersionVector,
    frontier: Frontier,
    /// The known equivocations, one for each author at most.
    forks: OrderedMap<AuthorId, Equivocation>,
    own_authors: OwnAuthors,
    /// The idempotency log: requests that were executed already and may be retried.
    pub(crate) idempotency_log: IdempotencyLog,
    authors: Authors,
    pages: Pages,
    hasher: SecretHasher,
    key_ages: KeyAges,
    /// A key with more siblings than this is reported by [`Self::take_crowded`].
    siblings_max: usize,
    /// The keys that a step has left with more than `siblings_max` siblings.
    crowded: Vec<Key>,
    /// The updates of documents that steps have removed.
    removed_updates: Vec<Entry>,
    /// For each key whose winner is one of several counters: the sum that a plain read shows.
    sums: OrderedMap<Key, StoredValue>,
    expiries: Expiries,
    file_index: FileIndex,
    /// The bytes of the keys and values of all live entries, also of hidden ones and siblings.
    live_bytes: u64,
    totals: Totals,
    sync_points: SyncPoints,
    ring: Ring,
    /// The dots that the events of the live entries removed.
    removals: Removals,
    value_cache: ValueCache,
    /// How many live entries have a value that is not in memory.
    evicted_count: usize,
    /// How many of those values have never arrived from a peer.
    deferred_count: usize,
    /// How many live entries are hollow.
    hollow_count: usize,
    /// The live entries whose values the disk has lost, and how many there have been.
    lost: OrderedSet<Dot>,
    loss_count: u64,
    recovery_count: u64,
    step: StagedChanges,
}

impl Store {
    /// Creates an empty store.
    ///
    /// The record ring keeps up to `ring_records` records of dead events. Live dots are indexed in
    /// blocks of `block_dots` (1 to [`BLOCK_DOTS_MAX`]). Keys with more than `siblings_max`
    /// siblings are reported by [`Self::take_crowded`]. `hash_seed` must be secret: with it,
    /// users could choose keys that collide. `values` limits the values in memory; only those that
    /// are on a disk can be evicted.
    pub fn new(ring_records: usize, block_dots: u64, siblings_max: usize, hash_seed: u64, values: Limits) -> Self {
        Self {
            vector: VersionVector::new(),
            frontier: Frontier::default(),
            forks: OrderedMap::new(),
            own_authors: OwnAuthors::default(),
            idempotency_log: IdempotencyLog::default(),
            authors: Authors::default(),
            pages: Pages::new(block_dots.clamp(1, BLOCK_DOTS_MAX)),
            hasher: SecretHasher::new(hash_seed),
            key_ages: KeyAges::default(),
            siblings_max,
            crowded: Vec::new(),
            removed_updates: Vec::new(),
            sums: OrderedMap::new(),
            expiries: Expiries::default(),
            file_index: FileIndex::default(),
            live_bytes: 0,
            totals: Totals::default(),
            sync_points: SyncPoints::default(),
            ring: Ring::new(ring_records, hash_seed),
            removals: Removals::default(),
            value_cache: ValueCache::new(values),
            evicted_count: 0,
            deferred_count: 0,
            hollow_count: 0,
            lost: OrderedSet::new(),
            loss_count: 0,
            recovery_count: 0,
            step: StagedChanges::default(),
        }
    }

    /// Returns the version vector: per author, the highest event applied.
    pub fn vector(&self) -> &VersionVector {
        &self.vector
    }

    /// Returns the frontier: the applied transactions that no other applied transaction depends on.
    pub fn frontier(&self) -> &Frontier {
        &self.frontier
    }

    /// Iterates over the known equivocations, one for each author at most.
    pub fn equivocations(&self) -> impl Iterator<Item = &Equivocation> {
        self.forks.values()
    }

    /// Returns the number of known equivocations.
    pub fn equivocations_count(&self) -> usize {
        self.forks.len()
    }

    /// Returns the authors under which this replica has written.
    pub fn own_authors(&self) -> &OwnAuthors {
        &self.own_authors
    }

    /// Returns the idempotency log.
    pub fn idempotency_log(&self) -> &IdempotencyLog {
        &self.idempotency_log
    }

    /// Returns whether an event is unknown, live or removed.
    pub fn status(&self, dot: &Dot) -> Status {
        if !self.vector.covers(dot) {
            Status::Unknown
        } else if self.find_visible(dot).is_some() {
            Status::Live
        } else {
            Status::Removed
        }
    }

    /// Begins a step, or continues the one under way.
    pub fn edit(&mut self) -> Edit<'_> {
        Edit::new(self)
    }

    /// Hashes a key with the secret seed of this store, so that nobody can choose keys that
    /// collide.
    pub fn hash(&self, key: &str) -> u64 {
        self.hasher.hash(key)
    }

    /// Returns the number of keys that have a value.
    pub fn len(&self) -> usize {
        self.totals.keys
    }

    /// Returns the number of keys that have a value, and their size.
    pub fn totals(&self) -> Totals {
        self.totals
    }

    /// Returns about how many bytes a session with an empty replica takes. It is rather too high.
    pub fn snapshot_bytes(&self) -> u64 {
        self.size() + RECORD_BYTES * self.ring.len() as u64 + AUTHOR_BYTES * self.vector.len() as u64
    }

    /// Returns about how many bytes the live entries take in a session.
    pub fn size(&self) -> u64 {
        self.live_bytes + ENTRY_BYTES * self.pages.len() as u64
    }

    /// Returns the number of live entries.
    pub(crate) fn entry_count(&self) -> usize {
        self.pages.len()
    }

    /// Returns whether no key has a value.
    pub fn is_empty(&self) -> bool {
        self.totals.keys == 0
    }

    /// Returns whether no step is under way.
    pub fn is_idle(&self) -> bool {
        self.step.is_empty()
    }

    /// Returns the keys that have exceeded `siblings_max` siblings since the last call. Some may
    /// have fewer by the time of the call.
    pub fn take_crowded(&mut self) -> Vec<Key> {
        core::mem::take(&mut self.crowded)
    }

    /// Returns the updates of documents that were removed since the last call.
    pub(crate) fn take_removed_updates(&mut self) -> Vec<Entry> {
        core::mem::take(&mut self.removed_updates)
    }

    /// Returns the entry with a dot, whether or not readers see it.
    fn find(&self, dot: &Dot) -> Option<PagedEntry<'_>> {
        self.pages.find_dot(self.authors.find(dot)?)
    }

    fn find_visible(&self, dot: &Dot) -> Option<PagedEntry<'_>> {
        self.find(dot).filter(|entry| self.is_visible(entry))
    }

    /// Returns an entry that one of the indexes, or the step under way, lists.
    fn listed(&self, dot: CompactDot) -> PagedEntry<'_> {
        self.pages.find_dot(dot).expect("a listed dot has an entry")
    }

    /// Returns whether a key has too many siblings after the step under way.
    fn is_crowded(&self, siblings: Siblings<'_>) -> bool {
        // Counters are not counted: each author keeps its own.
        let mut values = siblings.filter(|entry| self.shows(entry, true) && entry.kind != Kind::Counter);
        values.nth(self.siblings_max).is_some()
    }

    fn is_visible(&self, entry: &EntrySlot) -> bool {
        entry.is_visible(self.step.is_published)
    }

    fn entry<'a>(&'a self, stored: PagedEntry<'a>) -> EntryRef<'a> {
        let removes = self.removals.dots(stored.dot(), stored.removes());
        EntryRef {
            dot: self.authors.dot(stored.dot()),
            key: stored.key(),
            value: &stored.entry.value,
            kind: stored.kind,
            expires: self.expiries.of(&stored),
            hlc: stored.hlc,
            removes: removes.map(|dot| self.authors.dot(dot)).collect(),
            deferred: stored.is_deferred(),
            persisted: stored.is_persisted(),
        }
    }

    /// Notes that the step under way changes the key of an entry.
    fn touch_key(&mut self, slot: Slot) {
        if !self.pages.set_touched(slot, true) {
            self.step.touched.push(self.pages.get(slot).dot());
        }
    }

    /// Adds an entry to the indexes.
    fn insert(&mut self, entry: &Entry, state: State, persisted: bool) -> Slot {
        let dot = self.authors.compact(&entry.dot);
        let removed = entry.removes.iter().map(|dot| self.authors.compact(dot));
        let removes = self.removals.insert(dot, removed);
        let outranks = |other: &EntrySlot| (other.hlc, self.authors.dot(other.dot())) > (entry.hlc, entry.dot);
        let stored = EntrySlot::new(entry, dot, state, persisted);
        let slot = self.pages.insert(&entry.key, stored, removes, &outranks);
        self.live_bytes += entry.key.len() as u64;
        self.index_value(slot);
        entry.expires.into_iter().for_each(|at| self.expiries.insert(dot, at));
        slot
    }

    /// Removes an entry from the indexes and adds the record of its event to the ring.
    fn remove_entry(&mut self, dot: CompactDot) {
        let entry = self.listed(dot);
        let (slot, removes, is_expiring) = (entry.slot, entry.removes(), entry.is_expiring);
        self.live_bytes -= entry.key().len() as u64;
        self.unindex_value(slot);
        self.pages.remove(slot);
        if is_expiring {
            self.expiries.remove(dot);
        }
        self.ring.push(dot, self.removals.dots(dot, removes));
        self.removals.remove(dot, removes);
    }

    /// Adds the record of an event that was never live on this replica.
    fn push_record(&mut self, dot: &Dot, removes: &Dots) {
        let Self { authors, ring, .. } = self;
        let event = authors.compact(dot);
        ring.push(event, removes.iter().map(|dot| authors.compact(dot)));
    }

    /// Adds the value of an entry to the counts, the index of files and the cache.
    fn index_value(&mut self, slot: Slot) {
        let entry = self.pages.get(slot);
        self.live_bytes += entry.value.len() as u64;
        self.evicted_count += usize::from(entry.value.loaded().is_none());
        self.deferred_count += usize::from(entry.is_deferred());
        self.hollow_count += usize::from(entry.value.is_hollow());
        self.file_index.set(&entry, true);
        if self.value_cache.add(&entry) {
            self.pages.mark_used(slot);
        }
    }

    /// Reverses [`Self::index_value`].
    fn unindex_value(&mut self, slot: Slot) {
        let entry = self.pages.get_mut(slot);
        self.live_bytes -= entry.value.len() as u64;
        self.evicted_count -= usize::from(entry.value.loaded().is_none());
        self.deferred_count -= usize::from(entry.is_deferred());
        self.hollow_count -= usize::from(entry.value.is_hollow());
        self.file_index.set(entry, false);
        self.value_cache.remove(entry);
        if !self.lost.is_empty() {
            self.lost.remove(&self.authors.dot(entry.dot()));
        }
    }

    /// Gives an entry another form of its value.
    fn replace_value(&mut self, slot: Slot, value: StoredValue, persisted: bool) {
        self.unindex_value(slot);
        let entry = self.pages.get_mut(slot);
        entry.value = value;
        entry.last_use = LastUse::unused(persisted);
        self.index_value(slot);
    }
}

/// How a key reads: the winner, and its siblings.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct KeyView {
    /// The winner, or `None` if the key has no live entry.
    winner: Option<Winner>,
    /// The number of siblings with different values. More than one is a conflict.
    siblings: usize,
    /// Differs if the key has other siblings. 0 if there is one at most.
    siblings_hash: u64,
}

impl KeyView {
    /// Returns whether both look the same to a reader.
    fn looks_same(&self, other: &Self) -> bool {
        let is_same = match (&self.winner, &other.winner) {
            (Some(one), Some(other)) => one.value == other.value,
            (one, other) => one.is_none() && other.is_none(),
        };
        is_same && self.siblings == other.siblings && self.siblings_hash == other.siblings_hash
    }
}

/// Returns a number for a dot that looks random, so that the sums of different dots differ (the
/// finalizer of SplitMix64).
fn mix(CompactDot { author, n }: CompactDot) -> u64 {
    let mixed = (u64::from(author).reverse_bits() ^ n).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed ^ (mixed >> 27)
}

/// Returns whether both are the same allocation, not only equal values.
fn is_same_allocation(one: &StoredValue, other: &StoredValue) -> bool {
    matches!((one, other), (StoredValue::Loaded(one), StoredValue::Loaded(other)) if Arc::ptr_eq(one, other))
}
