//! Implements [`Source`], the part of a store that sessions read, for [`Store`].

use crate::{
    causality::{Dots, EntryRef, Equivocation, Frontier, Key, VersionVector},
    id::{AuthorId, Dot},
    mutation::Mutation,
    store::Store,
    sync::Source,
    wire::LiveBlock,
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
