//! Implements [`Source`], the part of a store that sessions read, for [`Store`] and its cuts.

use crate::{
    causality::{Dots, EntryRef, Equivocation, Frontier, Key, VersionVector},
    id::{AuthorId, Dot},
    mutation::Mutation,
    store::{Cut, Store},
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
        // A pack is recorded between the slices of a step, while blocks have invisible dots, too.
        let has_invisible = !self.is_idle() && !self.mutated().is(Mutation::InvisibleDotsNamed);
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
        Self::key_of(self, dot).cloned()
    }
}

/// A store at one of its cuts, or else at present.
pub(crate) struct StoreAt<'a> {
    store: &'a Store,
    cut: Option<&'a Cut>,
}

impl<'a> StoreAt<'a> {
    /// Drops the cut if it has lost an entry. A session then sees all later events arrive at once.
    pub(crate) fn new(store: &'a Store, cut: &'a mut Option<Cut>) -> Self {
        cut.take_if(|cut| !store.has_cut(cut));
        let cut = cut.as_ref();
        Self { store, cut }
    }
}

impl Source for StoreAt<'_> {
    fn vector(&self) -> &VersionVector {
        self.cut.map_or(self.store.vector(), |cut| &cut.vector)
    }

    fn frontier(&self) -> &Frontier {
        self.cut.map_or(self.store.frontier(), |cut| &cut.frontier)
    }

    /// Nobody compares the contents of a cut.
    fn content_digest(&self) -> u64 {
        self.cut.map_or_else(|| self.store.content_digest(), |_| 0)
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
            let upto = self.cut.map_or(u64::MAX, |cut| cut.vector.get(&leaf.author));
            let live = masked(&leaf.live, leaf.block, self.block_dots(), upto);
            (live != Bits::default()).then_some(LiveBlock { live, ..leaf })
        })
    }

    fn key_of(&self, dot: &Dot) -> Option<Key> {
        Source::key_of(self.store, dot)
    }
}
