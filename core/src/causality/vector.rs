//! The version vector: per author, the highest event applied, without gaps.

use core::fmt;

use super::counts::{Counts, Iter};
use crate::id::{AuthorId, Digest, Dot};

/// Per author, how many of the author's events a state contains. It never has gaps: a state with an
/// author's `n`th event has all earlier ones. It takes 11 to 19 bytes per author on the wire.
///
/// A copy shares its memory with the original, except where they come to differ.
#[derive(Clone, Default)]
pub struct VersionVector {
    counts: Counts,
}

impl VersionVector {
    /// Returns the vector of the empty state.
    pub const fn new() -> Self {
        Self { counts: Counts::new() }
    }

    /// Returns the number of the highest event of `author`, or 0.
    pub fn get(&self, author: &AuthorId) -> u64 {
        self.counts.get(author)
    }

    /// Whether the vector covers the event.
    pub fn covers(&self, dot: &Dot) -> bool {
        dot.n <= self.get(&dot.author)
    }

    /// Whether the vector covers every event of `other`.
    pub fn dominates(&self, other: &Self) -> bool {
        other.beyond(self).next().is_none()
    }

    /// Raises the author's count to `n`. Never lowers it.
    pub fn advance(&mut self, author: AuthorId, n: u64) {
        self.counts.update(author, &|count| count.max(n));
    }

    /// Sets the author's count, even to a lower number. Used to rebuild a peer's vector from its
    /// differences.
    pub fn set(&mut self, author: AuthorId, n: u64) {
        self.counts.update(author, &|_| n);
    }

    /// Raises several counts. Each must be higher than the author's present count.
    pub fn advance_all(&mut self, counts: &[(AuthorId, u64)]) {
        counts.iter().for_each(|(author, n)| self.advance(*author, *n));
    }

    /// Raises each count to that of `other`, if that is higher (the pointwise maximum).
    pub fn merge(&mut self, other: &Self) {
        if other.dominates(self) {
            return self.clone_from(other);
        }
        for (author, n) in other.beyond(&self.clone()) {
            self.set(author, n);
        }
    }

    /// Iterates over authors and their counts, ordered by author id.
    pub fn iter(&self) -> Iter<'_> {
        self.counts.iter()
    }

    /// Returns the number of authors.
    pub fn len(&self) -> usize {
        self.counts.len()
    }

    /// Whether the vector covers no event.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Iterates over the authors whose counts are higher here than in `other`, with the counts
    /// here. It visits only the parts that the vectors do not share.
    pub fn beyond<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = (AuthorId, u64)> + 'a {
        let differences = self.counts.differences(&other.counts, true);
        differences.filter_map(|(author, n, theirs)| (n > theirs).then_some((author, n)))
    }

    /// Iterates over the authors whose counts differ, ordered by author id, with the counts here: 0
    /// for authors that only `other` has.
    pub fn differing<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = (AuthorId, u64)> + 'a {
        let differences = self.counts.differences(&other.counts, false);
        differences.map(|(author, n, _)| (author, n))
    }

    /// Returns the number of events that the vector covers.
    pub fn event_count(&self) -> u64 {
        self.events_beyond(&Self::new())
    }

    /// Returns the number of events that this vector covers and `other` does not.
    pub fn events_beyond(&self, other: &Self) -> u64 {
        let differences = self.counts.differences(&other.counts, true);
        differences.fold(0, |sum, (_, n, theirs)| sum.saturating_add(n.saturating_sub(theirs)))
    }

    /// Returns the digest of the vector: the first half of BLAKE3 over authors and counts in order.
    /// Two vectors are equal exactly if their digests are.
    pub fn digest(&self) -> Digest {
        // BLAKE3 is several times as fast with many bytes at once.
        const AUTHOR_BYTES: usize = 24;
        const BUFFER_AUTHORS: usize = 170;
        let mut hasher = blake3::Hasher::new_derive_key("gossipstore 1 version vector");
        let (mut bytes, mut filled) = ([0; BUFFER_AUTHORS * AUTHOR_BYTES], 0);
        for (author, n) in self.iter() {
            if filled == bytes.len() {
                hasher.update(&bytes);
                filled = 0;
            }
            bytes[filled..filled + 16].copy_from_slice(&author.0);
            bytes[filled + 16..filled + AUTHOR_BYTES].copy_from_slice(&n.to_le_bytes());
            filled += AUTHOR_BYTES;
        }
        hasher.update(&bytes[..filled]);
        Digest::of(&hasher.finalize())
    }
}

impl PartialEq for VersionVector {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.differing(other).next().is_none()
    }
}

impl Eq for VersionVector {}

impl fmt::Debug for VersionVector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

impl FromIterator<(AuthorId, u64)> for VersionVector {
    fn from_iter<I: IntoIterator<Item = (AuthorId, u64)>>(pairs: I) -> Self {
        let mut vector = Self::new();
        for (author, n) in pairs.into_iter().filter(|(_, n)| *n > 0) {
            vector.set(author, n);
        }
        vector
    }
}

impl<'a> IntoIterator for &'a VersionVector {
    type Item = (AuthorId, u64);
    type IntoIter = Iter<'a>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    fn vector(pairs: &[(u8, u64)]) -> VersionVector {
        pairs.iter().map(|(author, n)| (AuthorId([*author; 16]), *n)).collect()
    }

    #[test]
    fn a_merged_vector_is_the_pointwise_maximum_of_both() {
        let (a, b) = (vector(&[(1, 3), (2, 1)]), vector(&[(2, 4), (3, 1)]));
        let mut merged = a.clone();
        merged.merge(&b);
        assert_eq!(merged, vector(&[(1, 3), (2, 4), (3, 1)]));
        assert!(merged.dominates(&a) && merged.dominates(&b) && !a.dominates(&b) && !b.dominates(&a));
        assert_eq!(b.events_beyond(&a), 4);
    }

    #[test]
    fn finds_the_authors_whose_counts_differ() {
        let a = vector(&[(1, 3), (3, 1), (5, 5), (9, 1)]);
        let b = vector(&[(1, 3), (2, 7), (3, 2), (5, 4)]);
        let plain = |counts: &[(u8, u64)]| {
            counts
                .iter()
                .map(|(author, n)| (AuthorId([*author; 16]), *n))
                .collect::<Vec<_>>()
        };
        assert_eq!(a.beyond(&b).collect::<Vec<_>>(), plain(&[(5, 5), (9, 1)]));
        assert_eq!(
            a.differing(&b).collect::<Vec<_>>(),
            plain(&[(2, 0), (3, 1), (5, 5), (9, 1)])
        );
        assert_eq!(a.differing(&a).count() + a.beyond(&a).count(), 0);
    }

    #[test]
    fn an_author_without_events_does_not_change_the_vector() {
        let mut a = vector(&[(1, 0)]);
        a.advance(AuthorId([2; 16]), 0);
        a.set(AuthorId([3; 16]), 5);
        a.set(AuthorId([3; 16]), 0);
        assert_eq!(a, VersionVector::new());
        assert_eq!(a.digest(), VersionVector::new().digest());
    }

    #[test]
    fn different_vectors_have_different_digests() {
        assert_eq!(vector(&[(1, 3), (2, 1)]).digest(), vector(&[(2, 1), (1, 3)]).digest());
        assert_ne!(vector(&[(1, 3)]).digest(), vector(&[(1, 4)]).digest());
        assert_ne!(vector(&[(1, 3)]).digest(), vector(&[(2, 3)]).digest());
    }
}
