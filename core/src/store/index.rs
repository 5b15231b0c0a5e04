//! A hash index that finds the number (slot) of an item. It is resized one part at a time, so that
//! a large store never pauses for long.

use alloc::vec::Vec;

use hashbrown::{HashTable, hash_table::OccupiedEntry};

/// A hash table of numbers, by 32 bits of hash. The items that the numbers refer to are stored
/// elsewhere: the caller passes closures that compare an item and compute its hash.
///
/// A single hash table moves all of its contents when it grows or shrinks. This one is split into
/// parts, so that one step moves the contents of one part at most.
#[derive(Clone, Debug)]
pub(super) struct Index<const PARTS: usize> {
    parts: Vec<HashTable<u32>>,
}

impl<const PARTS: usize> Default for Index<PARTS> {
    fn default() -> Self {
        Self {
            parts: (0..PARTS).map(|_| HashTable::new()).collect(),
        }
    }
}

impl<const PARTS: usize> Index<PARTS> {
    /// Returns the number with this hash for which `eq` returns `true`.
    pub(super) fn find(&self, hash: u32, eq: impl Fn(u32) -> bool) -> Option<u32> {
        let part = &self.parts[hash as usize % PARTS];
        part.find(Self::spread(hash), |number| eq(*number)).copied()
    }

    /// Adds a number that is not in the index.
    pub(super) fn insert(&mut self, hash: u32, number: u32, hash_of: impl Fn(u32) -> u32) {
        let part = self.part(hash);
        part.insert_unique(Self::spread(hash), number, |number| Self::spread(hash_of(*number)));
    }

    pub(super) fn remove(&mut self, hash: u32, number: u32, hash_of: impl Fn(u32) -> u32) {
        let part = self.part(hash);
        part.find_entry(Self::spread(hash), |other| *other == number)
            .map(OccupiedEntry::remove)
            .ok();
        // Shrink at a quarter full to half full, so that the next inserts do not grow it again.
        if part.len() < part.capacity() / 4 {
            part.shrink_to(part.len() * 2, |number| Self::spread(hash_of(*number)));
        }
    }

    fn part(&mut self, hash: u32) -> &mut HashTable<u32> {
        &mut self.parts[hash as usize % PARTS]
    }

    /// Returns the hash for the table of a part. hashbrown takes the position from its low bits,
    /// and a tag from its high bits. All hashes of a part have the same remainder, which would
    /// leave them only a few positions. So the remainder is dropped, and the rest is spread.
    fn spread(hash: u32) -> u64 {
        u64::from(hash / PARTS as u32).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_hashes_of_one_part_reach_all_its_positions() {
        let hashes = (0..512).map(|n| n * 256 + 7);
        let positions = BTreeSet::from_iter(hashes.map(|hash| Index::<256>::spread(hash) % 512));
        assert_eq!(positions.len(), 512);
    }

    #[test]
    fn finds_numbers_and_releases_memory_after_removals() {
        const COUNT: u32 = 10_000;
        // Each hash belongs to two numbers.
        let hash = |number: u32| (number / 2).wrapping_mul(2_654_435_761);
        let mut index = Index::<8>::default();
        let capacity = |index: &Index<8>| index.parts.iter().map(HashTable::capacity).sum::<usize>();
        for number in 0..COUNT {
            index.insert(hash(number), number, hash);
        }
        for number in 0..COUNT {
            assert_eq!(index.find(hash(number), |other| other == number), Some(number));
        }
        for number in (0..COUNT).filter(|number| number % 100 != 0) {
            index.remove(hash(number), number, hash);
            assert_eq!(index.find(hash(number), |other| other == number), None);
        }
        assert!(
            (0..COUNT)
                .step_by(100)
                .all(|number| index.find(hash(number), |other| other == number).is_some())
        );
        assert!(capacity(&index) < COUNT as usize / 10, "{}", capacity(&index));
        (0..COUNT)
            .step_by(100)
            .for_each(|number| index.remove(hash(number), number, hash));
        assert_eq!(capacity(&index), 0);
    }
}
