//! The part of a store that sessions read.

use alloc::vec::Vec;

use crate::{
    causality::{Dots, EntryRef, Equivocation, Frontier, Key, VersionVector},
    id::{AuthorId, Dot},
    wire::LiveBlock,
};

/// The view of a store that a session reads. The store may change between two calls of
/// [`Outgoing::fill`](super::Outgoing::fill), but not during one.
pub trait Source {
    /// Returns the version vector.
    fn vector(&self) -> &VersionVector;
    /// Returns the frontier: the transactions that no other visible one depends on.
    fn frontier(&self) -> &Frontier;
    /// Returns the digest of all visible state: see
    /// [`Store::content_digest`](crate::store::Store::content_digest).
    fn content_digest(&self) -> u64;
    /// Iterates over the known forks, ordered by author.
    fn forks(&self) -> impl Iterator<Item = &Equivocation>;
    /// Iterates over the live events of an author with numbers above `after` and up to `upto`, in
    /// order.
    fn live(&self, author: AuthorId, after: u64, upto: u64) -> impl Iterator<Item = EntryRef<'_>>;
    /// Returns the dots that a dead event removed, if its record is still in the ring.
    fn record(&self, dot: &Dot) -> Option<Dots>;
    /// Returns the number of dots in a block, up to 256.
    fn block_dots(&self) -> u64;
    /// Iterates over the blocks with live dots. The blocks of one author come in a row, in
    /// ascending order.
    fn leaves(&self) -> impl Iterator<Item = LiveBlock>;
    /// Returns the key of a live dot.
    fn key_of(&self, dot: &Dot) -> Option<Key>;

    /// Sorts authors by the time of their first live event. In this order, the events that a
    /// receiver has already are mostly adjacent, so it can skip whole bundles.
    fn sort_by_age(&self, authors: &mut [AuthorId]) {
        let age = |author: &AuthorId| {
            self.live(*author, 0, self.vector().get(author))
                .next()
                .map(|first| first.hlc)
        };
        let mut aged: Vec<_> = authors.iter().map(|author| (age(author), *author)).collect();
        aged.sort_unstable();
        authors
            .iter_mut()
            .zip(aged)
            .for_each(|(into, (_, author))| *into = author);
    }
}
