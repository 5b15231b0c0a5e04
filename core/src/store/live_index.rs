//! The live events of one author, and where their entries are.

use alloc::{boxed::Box, vec::Vec};
use core::cell::OnceCell;

/// The maximum number of consecutive dots of one author in a block. Only simulations use smaller
/// blocks.
pub const BLOCK_DOTS_MAX: u64 = 256;

/// The live dots of a block, one bit each. Bit 0 of word 0 is the first dot of the block.
pub type Bitmap = [u64; (BLOCK_DOTS_MAX / 64) as usize];

/// The live dots of one author, in blocks. Blocks without live dots are not stored.
#[derive(Clone, Debug)]
pub(super) struct LiveIndex {
    block_dots: u64,
    /// The blocks, sorted by index. Most authors have one block, or consecutive blocks. In such a
    /// list, the distance from the first block is the position. A block that loses its last dot
    /// becomes `None` at first, and the list is compacted when half of the blocks are `None`:
    /// moving the rest of the list for each removed block would make emptying it take seconds.
    blocks: Vec<(u64, Option<Box<Block>>)>,
    /// The number of blocks with live dots.
    len: usize,
    /// The cached digest of all live dots. Cleared by each change.
    digest: OnceCell<[u8; 16]>,
}

#[derive(Clone, Debug, Default)]
struct Block {
    live: Bitmap,
    /// The slots of the live dots, in order. The number of live bits before a dot is the position
    /// of its slot.
    slots: Vec<u32>,
}

impl LiveIndex {
    /// Creates an index with `block_dots` dots in a block.
    pub(super) fn new(block_dots: u64) -> Self {
        Self {
            block_dots,
            blocks: Vec::new(),
            len: 0,
            digest: OnceCell::new(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(super) fn get(&self, n: u64) -> Option<u32> {
        let (index, bit) = self.locate(n)?;
        let at = self.find(index).ok()?;
        self.blocks[at].1.as_ref()?.get(bit)
    }

    pub(super) fn insert(&mut self, n: u64, slot: u32) {
        self.digest.take();
        let (index, bit) = self.locate(n).expect("dots are numbered from 1");
        let at = self.find(index).unwrap_or_else(|at| {
            if self.blocks.capacity() == 0 {
                // Many authors never need a second block.
                self.blocks.reserve_exact(1);
            }
            self.blocks.insert(at, (index, None));
            at
        });
        let block = self.blocks[at].1.get_or_insert_with(|| {
            self.len += 1;
            Box::default()
        });
        debug_assert!(block.get(bit).is_none(), "a dot is inserted once");
        block.slots.insert(block.rank(bit), slot);
        block.live[bit / 64] |= 1 << (bit % 64);
    }

    /// Notes that the entry of a live dot has moved.
    pub(super) fn set(&mut self, n: u64, slot: u32) {
        let place = self.locate(n).and_then(|(index, bit)| {
            let at = self.find(index).ok()?;
            let block = self.blocks[at].1.as_mut()?;
            let rank = block.live_rank(bit)?;
            block.slots.get_mut(rank)
        });
        *place.expect("the dot is live") = slot;
    }

    pub(super) fn remove(&mut self, n: u64) -> Option<u32> {
        self.digest.take();
        let (index, bit) = self.locate(n)?;
        let at = self.find(index).ok()?;
        let entry = &mut self.blocks[at].1;
        let block = entry.as_mut()?;
        let rank = block.live_rank(bit)?;
        let slot = block.slots.remove(rank);
        block.live[bit / 64] &= !(1 << (bit % 64));
        if block.slots.is_empty() {
            *entry = None;
            self.len -= 1;
            self.compact();
        } else if block.slots.len() < block.slots.capacity() / 4 {
            block.slots.shrink_to(block.slots.len() * 2);
        }
        Some(slot)
    }

    /// Iterates over the slots of the live dots after `after` and up to `upto`, in order.
    pub(super) fn range(&self, after: u64, upto: u64) -> impl Iterator<Item = u32> {
        // Numbers start at 1: dot n has position n - 1, so the dots after `after` begin at position
        // `after`.
        let (first, end) = (after, upto.max(after));
        let dots = self.block_dots;
        let from = self.blocks.partition_point(|(index, _)| *index < first / dots);
        let blocks = self.blocks[from..]
            .iter()
            .take_while(move |(index, _)| *index < end.div_ceil(dots));
        blocks.flat_map(move |(index, block)| {
            let Some(block) = block else {
                return [].iter().copied();
            };
            let base = index * dots;
            let from = block.rank(first.saturating_sub(base).min(dots) as usize);
            let to = block.rank(end.saturating_sub(base).min(dots) as usize);
            block.slots[from..to].iter().copied()
        })
    }

    /// Iterates over the blocks with live dots, beginning with index `from`.
    pub(super) fn blocks(&self, from: u64) -> impl Iterator<Item = (u64, Bitmap)> {
        let at = self.blocks.partition_point(|(index, _)| *index < from);
        let blocks = self.blocks[at..].iter();
        blocks.filter_map(|(index, block)| Some((*index, block.as_ref()?.live)))
    }

    /// Returns half of the BLAKE3 hash over the blocks in order: index (8 bytes), bitmap (32)
    /// ("live dots" in PROTOCOL.md, "Forks"). The result is cached, because a store of a million
    /// entries has thousands of blocks.
    pub(super) fn digest(&self) -> &[u8; 16] {
        self.digest.get_or_init(|| {
            let mut hasher = blake3::Hasher::new_derive_key("gossipstore 1 live dots");
            for (index, live) in self.blocks(0) {
                let mut bytes = [0; 40];
                bytes[..8].copy_from_slice(&index.to_le_bytes());
                for (word, chunk) in live.iter().zip(bytes[8..].as_chunks_mut().0) {
                    *chunk = word.to_le_bytes();
                }
                hasher.update(&bytes);
            }
            let mut digest = [0; 16];
            digest.copy_from_slice(&hasher.finalize().as_bytes()[..16]);
            digest
        })
    }

    /// Compacts the list of blocks when at least half of them are `None`.
    fn compact(&mut self) {
        if self.len <= self.blocks.len() / 2 {
            self.blocks.retain(|(_, block)| block.is_some());
            if self.blocks.len() < self.blocks.capacity() / 4 {
                self.blocks.shrink_to(self.blocks.len() * 2);
            }
        }
    }

    /// Returns the position of the block with this index, or as an error the position to insert it.
    fn find(&self, index: u64) -> Result<usize, usize> {
        if let Some((first, _)) = self.blocks.first()
            && let Some(at) = index.checked_sub(*first).and_then(|at| usize::try_from(at).ok())
            && self.blocks.get(at).is_some_and(|(found, _)| *found == index)
        {
            return Ok(at);
        }
        // A new event usually belongs to the last block or the one after it.
        match self.blocks.last() {
            Some((last, _)) if *last < index => Err(self.blocks.len()),
            Some((last, _)) if *last == index => Ok(self.blocks.len() - 1),
            _ => self.blocks.binary_search_by_key(&index, |(index, _)| *index),
        }
    }

    /// Returns the index of a dot's block, and the dot's bit in it.
    fn locate(&self, n: u64) -> Option<(u64, usize)> {
        let at = n.checked_sub(1)?;
        Some((at / self.block_dots, (at % self.block_dots) as usize))
    }
}

impl Block {
    fn get(&self, bit: usize) -> Option<u32> {
        self.live_rank(bit).map(|rank| self.slots[rank])
    }

    /// Returns the number of live bits before `bit`, if `bit` is live.
    fn live_rank(&self, bit: usize) -> Option<usize> {
        let live = self.live[bit / 64] & (1 << (bit % 64)) != 0;
        live.then(|| self.rank(bit))
    }

    /// Returns the number of live bits before `bit` (0 to 256).
    fn rank(&self, bit: usize) -> usize {
        let (word, rest) = (bit / 64, bit % 64);
        // Events usually arrive in order, and then there are no live bits after a new one.
        if word < self.live.len() && self.live[word] >> rest == 0 && self.live[word + 1..].iter().all(|word| *word == 0)
        {
            return self.slots.len();
        }
        let full_words: u32 = self.live[..word].iter().map(|word| word.count_ones()).sum();
        let partial_word = self
            .live
            .get(word)
            .map_or(0, |word| (word & ((1 << rest) - 1)).count_ones());
        (full_words + partial_word) as usize
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;

    use super::*;

    #[test]
    fn behaves_like_a_map_from_dots_to_slots() {
        for block_dots in [4, BLOCK_DOTS_MAX] {
            random_walk(LiveIndex::new(block_dots));
        }
    }

    fn random_walk(mut index: LiveIndex) {
        let mut model = BTreeMap::new();
        // A pseudorandom walk with a fixed seed, which inserts and removes dots in three blocks.
        let mut state = 7_u64;
        for step in 0..5_000 {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let n = 1 + (state >> 33) % 700;
            if let Some(slot) = model.remove(&n) {
                assert_eq!(index.remove(n), Some(slot));
                assert_eq!(index.remove(n), None);
            } else {
                index.insert(n, step);
                model.insert(n, step);
            }
            assert_eq!(index.get(n), model.get(&n).copied());
            let (after, upto) = ((state >> 20) % 701, (state >> 40) % 701);
            let expected: Vec<u32> = model
                .iter()
                .filter(|(n, _)| **n > after && **n <= upto)
                .map(|(_, s)| *s)
                .collect();
            assert_eq!(
                index.range(after, upto).collect::<Vec<_>>(),
                expected,
                "{after}..{upto}"
            );
        }
        assert_eq!(index.get(0), None);
    }
}
