//! The counts of a version vector, in sorted chunks that its copies share.
//!
//! An old store has hundreds of thousands of authors, and a copy of its vector for each pack, sync
//! point and session. These copies differ in a few authors. So a copy takes only a pointer for each
//! chunk, and a comparison skips the chunks that both sides share.

use alloc::{sync::Arc, vec::Vec};
use core::cmp::Ordering;

use crate::id::AuthorId;

/// The most counts in a chunk. The first change of a shared chunk copies them.
const CHUNK_MAX: usize = 64;

type Count = (AuthorId, u64);
type Chunk = Arc<Vec<Count>>;

/// A sorted map from authors to counts above 0.
#[derive(Clone, Debug, Default)]
pub(super) struct Counts {
    /// None is empty.
    chunks: Vec<Chunk>,
    len: usize,
}

/// The counts from a position on.
#[derive(Clone, Debug)]
pub struct Iter<'a> {
    chunks: &'a [Chunk],
    /// The position in the first chunk.
    at: usize,
}

/// The authors whose counts differ between two maps, in order, each with both counts.
pub(super) struct Differences<'a> {
    ours: Iter<'a>,
    theirs: Iter<'a>,
    /// Whether authors that only the other map has may be left out.
    is_one_sided: bool,
}

impl Counts {
    pub(super) const fn new() -> Self {
        Self {
            chunks: Vec::new(),
            len: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn get(&self, author: &AuthorId) -> u64 {
        match self.find(author) {
            (chunk, Ok(at)) => self.chunks[chunk][at].1,
            (_, Err(_)) => 0,
        }
    }

    /// Sets a count to a function of the present one. 0 stands for a missing author.
    pub(super) fn update(&mut self, author: AuthorId, new: &dyn Fn(u64) -> u64) {
        let (chunk, place) = self.find(&author);
        let before = place.map_or(0, |at| self.chunks[chunk][at].1);
        let after = new(before);
        if after == before {
            return;
        }
        if self.chunks.is_empty() {
            self.chunks.push(Arc::default());
        }
        let is_last = chunk + 1 == self.chunks.len();
        let counts = Arc::make_mut(&mut self.chunks[chunk]);
        match place {
            Ok(at) if after > 0 => counts[at].1 = after,
            Ok(at) => {
                self.len -= 1;
                counts.remove(at);
                if counts.is_empty() {
                    self.chunks.remove(chunk);
                }
            }
            Err(at) => {
                self.len += 1;
                // Authors are often added in order. Then the last chunk stays full.
                let middle = if is_last && at == CHUNK_MAX { at } else { CHUNK_MAX / 2 };
                let mut upper = (counts.len() == CHUNK_MAX).then(|| counts.split_off(middle));
                match upper.as_mut().filter(|_| at >= middle) {
                    Some(upper) => upper.insert(at - middle, (author, after)),
                    None => counts.insert(at, (author, after)),
                }
                if let Some(upper) = upper {
                    self.chunks.insert(chunk + 1, Arc::new(upper));
                }
            }
        }
    }

    pub(super) fn iter(&self) -> Iter<'_> {
        Iter {
            chunks: &self.chunks,
            at: 0,
        }
    }

    pub(super) fn differences<'a>(&'a self, other: &'a Self, is_one_sided: bool) -> Differences<'a> {
        Differences {
            ours: self.iter(),
            theirs: other.iter(),
            is_one_sided,
        }
    }

    /// Returns the chunk for an author, and its position there, or that for an insertion.
    fn find(&self, author: &AuthorId) -> (usize, Result<usize, usize>) {
        let chunk = self.chunks.partition_point(|chunk| chunk[0].0 <= *author);
        let chunk = chunk.saturating_sub(1);
        let counts = self.chunks.get(chunk).map_or(&[][..], |counts| counts);
        (chunk, counts.binary_search_by(|(other, _)| other.cmp(author)))
    }
}

impl<'a> Iter<'a> {
    fn peek(&self) -> Option<&'a Count> {
        self.chunks.first().map(|chunk| &chunk[self.at])
    }

    fn skip_chunk(&mut self) {
        self.chunks = &self.chunks[1..];
        self.at = 0;
    }
}

impl Iterator for Iter<'_> {
    type Item = Count;

    fn next(&mut self) -> Option<Count> {
        let count = *self.peek()?;
        self.at += 1;
        if self.at == self.chunks[0].len() {
            self.skip_chunk();
        }
        Some(count)
    }
}

impl Iterator for Differences<'_> {
    type Item = (AuthorId, u64, u64);

    fn next(&mut self) -> Option<Self::Item> {
        let Self { ours, theirs, .. } = self;
        loop {
            let order = match (ours.peek(), theirs.peek()) {
                (None, _) if self.is_one_sided => return None,
                (None, _) => Ordering::Greater,
                (_, None) => Ordering::Less,
                _ if ours.at == theirs.at && Arc::ptr_eq(&ours.chunks[0], &theirs.chunks[0]) => {
                    ours.skip_chunk();
                    theirs.skip_chunk();
                    continue;
                }
                (Some(one), Some(other)) if one.0 == other.0 => Ordering::Equal,
                (Some(one), _) if self.is_one_sided && theirs.chunks[0].last().is_some_and(|last| last.0 < one.0) => {
                    theirs.skip_chunk();
                    continue;
                }
                (Some(one), Some(other)) => one.0.cmp(&other.0),
            };
            let one = order.is_le().then(|| ours.next()).flatten();
            let other = order.is_ge().then(|| theirs.next()).flatten();
            let [n, other_n] = [one, other].map(|count| count.map_or(0, |(_, n)| n));
            let (author, _) = one.or(other)?;
            if n != other_n {
                return Some((author, n, other_n));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::{BTreeMap, BTreeSet};

    use proptest::prelude::*;

    use super::*;

    fn apply(counts: &mut Counts, model: &mut BTreeMap<AuthorId, u64>, changes: &[(u16, u64)]) {
        for &(number, n) in changes {
            let author = AuthorId(u128::from(number).to_be_bytes());
            assert_eq!(counts.get(&author), model.get(&author).copied().unwrap_or(0));
            counts.update(author, &|_| n);
            model.insert(author, n);
        }
        model.retain(|_, n| *n > 0);
        assert_eq!(Vec::from_iter(counts.iter()), Vec::from_iter(model.clone()));
        assert_eq!(counts.len(), model.len());
    }

    fn changes(most: usize) -> impl Strategy<Value = Vec<(u16, u64)>> {
        prop::collection::vec((0..600_u16, 0..4_u64), 0..most)
    }

    proptest! {
        #[test]
        fn copies_change_and_differ_like_plain_maps(
            mut common in changes(900), is_sorted: bool, ours in changes(40), theirs in changes(200),
        ) {
            if is_sorted {
                common.sort_unstable();
            }
            let (mut one, mut one_model) = Default::default();
            apply(&mut one, &mut one_model, &common);
            let (mut other, mut other_model) = (one.clone(), one_model.clone());
            apply(&mut one, &mut one_model, &ours);
            apply(&mut other, &mut other_model, &theirs);
            let authors = BTreeSet::from_iter(one_model.keys().chain(other_model.keys()));
            let count = |model: &BTreeMap<_, u64>, author| model.get(author).copied().unwrap_or(0);
            let all = authors.into_iter().map(|author| (*author, count(&one_model, author), count(&other_model, author)));
            let expected = Vec::from_iter(all.filter(|(_, n, other)| n != other));
            prop_assert_eq!(&Vec::from_iter(one.differences(&other, false)), &expected);
            let is_ours = |(_, n, _): &(AuthorId, u64, u64)| *n > 0;
            prop_assert!(one.differences(&other, true).filter(is_ours).eq(expected.into_iter().filter(is_ours)));
        }
    }
}
