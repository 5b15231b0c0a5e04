//! The record ring: the dots that recently dead events had removed.

use core::mem;

use super::{
    authors::CompactDot,
    index::Index,
    removals::{Removals, Removes},
    secret_hasher::SecretHasher,
    slab::Slab,
};

/// The number of parts of the index. In a ring of the default size, each has about a thousand
/// records.
const INDEX_PARTS: usize = 64;

/// Records of dead events in a ring of bounded size, in place of tombstones. When it is full, a new
/// record replaces the oldest.
///
/// The ring holds a record of every dead event, not only of deletes. If a chain of overwrites ends
/// in a delete, a peer that knows only the beginning of the chain needs the record of each link to
/// follow it.
#[derive(Clone, Debug)]
pub(super) struct Ring {
    capacity: usize,
    /// How many records were ever added.
    pushed: u64,
    records: Slab<Record>,
    /// The place of the oldest record. Once the ring is full, the next record replaces it.
    oldest: u32,
    hasher: SecretHasher,
    index: Index<INDEX_PARTS>,
    removals: Removals,
}

#[derive(Clone, Debug)]
struct Record {
    dot: CompactDot,
    removes: Removes,
}

impl Ring {
    pub(super) fn new(capacity: usize, hash_seed: u64) -> Self {
        Self {
            capacity,
            pushed: 0,
            records: Slab::default(),
            oldest: 0,
            hasher: SecretHasher::new(hash_seed),
            index: Index::default(),
            removals: Removals::default(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.records.len()
    }

    /// Adds the record of an event, unless the ring has one. If the ring is full, the oldest record
    /// is removed.
    pub(super) fn push(&mut self, dot: CompactDot, removed: impl IntoIterator<Item = CompactDot>) {
        if self.capacity == 0 || self.find(dot).is_some() {
            return;
        }
        self.pushed += 1;
        let removes = self.removals.insert(dot, removed);
        let record = Record { dot, removes };
        let hash = |dot| short_hash(&self.hasher, dot);
        let slot = if self.records.len() < self.capacity {
            self.records.insert(record)
        } else {
            let (slot, records) = (self.oldest, &self.records);
            self.index
                .remove(hash(records[slot].dot), slot, |slot| hash(records[slot].dot));
            let oldest = mem::replace(&mut self.records[slot], record);
            self.removals.remove(oldest.dot, oldest.removes);
            self.oldest = (slot + 1) % self.capacity as u32;
            slot
        };
        let records = &self.records;
        self.index.insert(hash(dot), slot, |slot| hash(records[slot].dot));
    }

    /// Returns the dots that a dead event removed, if its record is in the ring.
    pub(super) fn get(&self, dot: CompactDot) -> Option<impl Iterator<Item = CompactDot>> {
        let removes = self.records[self.find(dot)?].removes;
        Some(self.removals.dots(dot, removes))
    }

    /// Returns how many records were ever added.
    pub(super) fn pushed(&self) -> u64 {
        self.pushed
    }

    /// Iterates over the records that were added after the first `pushed`, the oldest first, as far
    /// as they are still in the ring.
    pub(super) fn since(&self, pushed: u64) -> impl Iterator<Item = (CompactDot, impl Iterator<Item = CompactDot>)> {
        let len = self.records.len();
        let count = usize::try_from(self.pushed - pushed.min(self.pushed)).map_or(len, |new| new.min(len));
        (len - count..len).map(move |at| {
            let slot = (self.oldest as usize + at) % len;
            let record = &self.records[slot as u32];
            (record.dot, self.removals.dots(record.dot, record.removes))
        })
    }

    /// Returns the place of an event's record.
    fn find(&self, dot: CompactDot) -> Option<u32> {
        self.index
            .find(short_hash(&self.hasher, dot), |slot| self.records[slot].dot == dot)
    }
}

fn short_hash(hasher: &SecretHasher, dot: CompactDot) -> u32 {
    hasher.hash((dot.author, dot.n)) as u32
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn replaces_the_oldest_record_when_full() {
        let mut ring = Ring::new(3, 7);
        let dot = |n| CompactDot { author: 1, n };
        for n in [5, 6, 2, 9, 9, 7] {
            ring.push(dot(n), [dot(1), dot(n - 1)]);
        }
        let known: Vec<u64> = (0..20).filter(|n| ring.get(dot(*n)).is_some()).collect();
        assert_eq!(known, [2, 7, 9]);
        for n in known {
            let removed: Vec<_> = ring.get(dot(n)).into_iter().flatten().collect();
            assert_eq!(removed, [dot(1), dot(n - 1)]);
        }
        assert!(ring.get(CompactDot { author: 2, n: 9 }).is_none());
        let mut none = Ring::new(0, 7);
        none.push(dot(1), [dot(2), dot(3)]);
        assert!(none.get(dot(1)).is_none());
    }
}
