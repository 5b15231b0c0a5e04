//! Implements [`Source`], the part of a store that sessions read, for [`Store`] and its sync
//! points.

use crate::{
    causality::{Dots, EntryRef, Equivocation, Frontier, Key, VersionVector},
    id::{AuthorId, Dot},
    store::{Store, SyncPoint},
    sync::Source,
    wire::{Bits, LiveBlock, masked},
};

impl Source for Store {
    fn vector(&self) -> &VersionVector {
        Self::vector(self)
    }

    fn frontier(&self) -> &Frontier {
        Self::frontier(self)
    }

    fn content_digest(&self) -> u64 {
        Self::content_digest(self)
    }

    fn forks(&self) -> impl Iterator<Item = &Equivocation> {
        Self::equivocations(self)
    }

    fn live(&self, author: AuthorId, after: u64, upto: u64) -> impl Iterator<Item = EntryRef<'_>> {
        Self::live(self, author, after, upto)
    }

    fn record(&self, dot: &Dot) -> Option<Dots> {
        Self::record(self, dot)
    }

    fn block_dots(&self) -> u64 {
        Self::block_dots(self)
    }

    fn leaves(&self) -> impl Iterator<Item = LiveBlock> {
        // The store applies a large change (a step) in slices, and a pack may be recorded between
        // two of them. The bitmaps then include dots that readers do not see yet, or no longer.
        // `key_of` finds only visible dots, so it tells which bits to clear.
        let has_invisible = !self.is_idle();
        self.blocks(None).map(move |(author, block, mut live)| {
            if has_invisible {
                for bit in 0..self.block_dots() {
                    if self
                        .key_of(&Dot::new(author, block * self.block_dots() + bit + 1))
                        .is_none()
                    {
                        live[bit as usize / 64] &= !(1 << (bit % 64));
                    }
                }
            }
            LiveBlock { author, block, live }
        })
    }

    fn key_of(&self, dot: &Dot) -> Option<Key> {
        Self::key_of(self, dot).map(Key::from)
    }
}

/// A store at one of its sync points, or else at present.
pub(crate) struct StoreAt<'a> {
    store: &'a Store,
    sync_point: Option<&'a SyncPoint>,
}

impl<'a> StoreAt<'a> {
    /// Sets `sync_point` to `None` if one of its entries has been removed, because the store cannot
    /// send that state any more. The session or pack then continues to the present state.
    pub(crate) fn new(store: &'a Store, sync_point: &'a mut Option<SyncPoint>) -> Self {
        sync_point.take_if(|sync_point| !store.has_sync_point(sync_point));
        let sync_point = sync_point.as_ref();
        Self { store, sync_point }
    }
}

impl Source for StoreAt<'_> {
    fn vector(&self) -> &VersionVector {
        self.sync_point
            .map_or(self.store.vector(), |sync_point| &sync_point.vector)
    }

    fn frontier(&self) -> &Frontier {
        self.sync_point
            .map_or(self.store.frontier(), |sync_point| &sync_point.frontier)
    }

    /// Returns 0 at a sync point, as the protocol specifies (PROTOCOL.md, "Sync points"). The store
    /// has the content digest of its present state only.
    fn content_digest(&self) -> u64 {
        self.sync_point.map_or_else(|| self.store.content_digest(), |_| 0)
    }

    fn forks(&self) -> impl Iterator<Item = &Equivocation> {
        self.store.equivocations()
    }

    fn live(&self, author: AuthorId, after: u64, upto: u64) -> impl Iterator<Item = EntryRef<'_>> {
        self.store.live(author, after, upto)
    }

    fn record(&self, dot: &Dot) -> Option<Dots> {
        self.store.record(dot)
    }

    fn block_dots(&self) -> u64 {
        self.store.block_dots()
    }

    fn leaves(&self) -> impl Iterator<Item = LiveBlock> {
        self.store.leaves().filter_map(|leaf| {
            let upto = self
                .sync_point
                .map_or(u64::MAX, |sync_point| sync_point.vector.get(&leaf.author));
            let live = masked(&leaf.live, leaf.block, self.block_dots(), upto);
            (live != Bits::default()).then_some(LiveBlock { live, ..leaf })
        })
    }

    fn key_of(&self, dot: &Dot) -> Option<Key> {
        Source::key_of(self.store, dot)
    }
}
