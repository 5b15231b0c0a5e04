//! Sets of dots that grow and shrink dot by dot.
//!
//! ```text
//! set = count, count x (author reference, block, bitmap)        see the `leaves` module
//! ```

use alloc::vec::Vec;

use super::{
    AuthorTable, Bits, LiveBlock, LiveDots, WireError, bit_of,
    bytes::{Reader, Writer as _},
    leaves::{checked_block, masked, read_bits, write_bits},
};
use crate::{
    causality::VersionVector,
    id::{AuthorId, Dot},
    ordered::OrderedMap,
};

/// A set of dots, as bitmaps of blocks of 256.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DotSet(OrderedMap<(AuthorId, u64), Bits>);

impl DotSet {
    /// Adds a dot.
    pub fn insert(&mut self, dot: Dot) {
        if let Some((block, word, bit)) = bit_of(dot.n) {
            self.0.entry((dot.author, block)).or_default()[word] |= bit;
        }
    }

    /// Removes a dot.
    pub fn remove(&mut self, dot: &Dot) {
        if let Some((block, word, bit)) = bit_of(dot.n)
            && let Some(bits) = self.0.get_mut(&(dot.author, block))
        {
            bits[word] &= !bit;
        }
    }

    /// Adds all dots of another set.
    pub fn merge(&mut self, other: &Self) {
        for (block, bits) in &other.0 {
            let into = self.0.entry(*block).or_default();
            into.iter_mut().zip(bits).for_each(|(into, bits)| *into |= bits);
        }
    }

    /// Removes the blocks whose dots a vector covers completely.
    pub fn remove_covered(&mut self, vector: &VersionVector) {
        self.0
            .retain(|(author, block), bits| masked(bits, *block, 256, vector.get(author)) != *bits);
    }

    /// Returns whether the set has a dot.
    pub fn contains(&self, dot: &Dot) -> bool {
        bit_of(dot.n).is_some_and(|(block, word, bit)| {
            let bits = self.0.get(&(dot.author, block));
            bits.is_some_and(|bits| bits[word] & bit != 0)
        })
    }

    /// Returns whether each dot is covered by `vector` or is in `other`.
    pub fn is_within(&self, vector: &VersionVector, other: &Self) -> bool {
        self.0.iter().all(|(key @ (author, block), bits)| {
            let covered = masked(bits, *block, 256, vector.get(author));
            let others = other.0.get(key).copied().unwrap_or_default();
            (0..bits.len()).all(|word| bits[word] & !covered[word] & !others[word] == 0)
        })
    }

    /// Returns the number of dots that `to` covers and `from` does not. `None` covers all.
    pub fn count_between(&self, from: &VersionVector, to: Option<&VersionVector>) -> u64 {
        let count = |LiveBlock { author, block, live }| {
            let upto = |n| {
                masked(&live, block, 256, n)
                    .iter()
                    .map(|word| word.count_ones())
                    .sum::<u32>()
            };
            upto(to.map_or(u64::MAX, |to| to.get(&author))).saturating_sub(upto(from.get(&author)))
        };
        self.blocks().map(count).map(u64::from).sum()
    }

    /// Returns the number of blocks.
    pub fn block_count(&self) -> usize {
        self.0.len()
    }

    /// Iterates over the blocks, ordered by author and index.
    pub fn blocks(&self) -> impl Iterator<Item = LiveBlock> {
        self.0
            .iter()
            .map(|(&(author, block), &live)| LiveBlock { author, block, live })
    }

    /// Iterates over the dots in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = Dot> {
        self.blocks().flat_map(|LiveBlock { author, block, live }| {
            let bits = (0..256).filter(move |bit| live[*bit as usize / 64] >> (bit % 64) & 1 == 1);
            bits.map(move |bit| Dot::new(author, 256 * block + bit + 1))
        })
    }

    pub(crate) fn write(&self, authors: &mut AuthorTable, out: &mut Vec<u8>) {
        out.varint(self.0.len() as u64);
        for LiveBlock { author, block, live } in self.blocks() {
            authors.write(author, out);
            out.varint(block);
            write_bits(&live, out);
        }
    }

    pub(crate) fn read(
        reader: &mut Reader<'_>,
        authors: &mut AuthorTable,
        blocks_max: usize,
    ) -> Result<Self, WireError> {
        let mut set = Self::default();
        for _ in 0..reader.length("blocks of dots", blocks_max)? {
            let key = (authors.read(reader)?, checked_block(reader.varint()?, 0)?);
            set.0.insert(key, read_bits(reader)?.0);
        }
        Ok(set)
    }
}

impl From<&DotSet> for LiveDots {
    fn from(set: &DotSet) -> Self {
        let mut dots = Self::default();
        set.blocks()
            .for_each(|LiveBlock { author, block, live }| dots.insert(author, block, live, 0));
        dots
    }
}
