//! Sets of dots, as bitmaps of blocks. They name the live dots of a replica, or the events that a
//! receiver has staged.
//!
//! ```text
//! leaf   = author reference, varint blocks skipped since the author's previous leaf (since block 0
//!          for its first), bitmap
//! bitmap = one byte b, then
//!          0 to 32    b bytes of the bitmap, least significant bit first; the rest is 0
//!          33 to 64   b - 32 numbers (a byte each, ascending): the dots that are not in the set;
//!                     all others are
//!          65 to 96   b - 64 numbers, ascending: the dots that are in the set
//!          97         all 256 dots are in the set; then a varint: the number of full blocks that
//!                     follow directly
//! ```

use alloc::vec::Vec;
use core::ops::Bound;

use super::{
    AuthorTable, Frame, WireError,
    bytes::{Reader, Writer},
};
use crate::{
    id::{AuthorId, Dot},
    limits::DOT_NUMBER_MAX,
    ordered::OrderedMap,
};

/// A bitmap of the 256 dots of a block. Bit 0 of word 0 is the block's first dot.
pub type Bits = [u64; 4];

/// The dots of one block that are in a set.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LiveBlock {
    /// The author of the dots.
    pub author: AuthorId,
    /// The index of the block, which begins with the dot number 256 x block + 1.
    pub block: u64,
    /// One bit per dot: 1 if it is in the set.
    pub live: Bits,
}

/// A set of dots, by author and block. Consecutive full blocks are stored as one run. They take
/// only a few bytes on the wire, regardless of their number, so they must not take more memory than
/// that here.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LiveDots {
    /// By author and first block: the bitmap, and the number of further blocks with the same
    /// bitmap.
    runs: OrderedMap<(AuthorId, u64), (Bits, u64)>,
}

impl LiveDots {
    /// Adds a block, and `more` blocks with the same bitmap that follow it.
    pub fn insert(&mut self, author: AuthorId, block: u64, bits: Bits, more: u64) {
        self.runs.insert((author, block), (bits, more));
    }

    /// Returns the dots of a block that are in the set.
    pub fn get(&self, author: &AuthorId, block: u64) -> Option<Bits> {
        let (key, (bits, more)) = self.runs.range(..=(*author, block)).next_back()?;
        (key.0 == *author && block - key.1 <= *more).then_some(*bits)
    }

    /// Whether the dot is in the set.
    pub fn contains(&self, dot: &Dot) -> bool {
        bit_of(dot.n).is_some_and(|(block, word, bit)| {
            let bits = self.get(&dot.author, block);
            bits.is_some_and(|bits| bits[word] & bit != 0)
        })
    }

    /// Returns the number of the author's first dot in the set after number `after`. Takes O(log n)
    /// in a set that was read from a frame: each of its runs contains at least one dot, so one of
    /// the next three runs contains the result.
    pub fn next_after(&self, author: &AuthorId, after: u64) -> Option<u64> {
        let reader = (*author, after / 256);
        let run_before = self.runs.range((*author, 0)..reader).next_back();
        let mut runs = run_before
            .into_iter()
            .chain(self.runs.range(reader..=(*author, u64::MAX)));
        runs.find_map(|((_, first), (bits, more))| {
            // All blocks of a run have the same bitmap. So the dot is in the first block that
            // reaches beyond `after`, or in the next one.
            let block = reader.1.max(*first);
            let last = first.saturating_add(*more);
            let mut blocks = block..=last.min(block.saturating_add(1));
            blocks.find_map(|block| next_in_block(bits, after.saturating_sub(block * 256)).map(|n| block * 256 + n))
        })
    }

    /// Returns the next dot after this one, ordered by author and number. `None` begins with the
    /// first.
    pub fn next(&self, after: Option<Dot>) -> Option<Dot> {
        let in_run = |author: AuthorId, n: u64| Some(Dot::new(author, self.next_after(&author, n)?));
        let reader = match after {
            None => Bound::Unbounded,
            Some(dot) => match in_run(dot.author, dot.n) {
                None => Bound::Excluded((dot.author, u64::MAX)),
                next => return next,
            },
        };
        let mut others = self.runs.range((reader, Bound::Unbounded));
        others.find_map(|((author, _), _)| in_run(*author, 0))
    }

    /// Returns the number of runs.
    pub fn len(&self) -> usize {
        self.runs.len()
    }

    /// Whether the set is empty.
    pub fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }
}

/// Returns the first dot after number `after` within a block, counted from 1.
fn next_in_block(bits: &Bits, after: u64) -> Option<u64> {
    (0..).zip(bits).find_map(|(word, bits)| {
        let skipped = after.saturating_sub(64 * word);
        let left = if skipped < 64 { bits >> skipped << skipped } else { 0 };
        (left != 0).then(|| 64 * word + u64::from(left.trailing_zeros()) + 1)
    })
}

/// Returns the position of a dot number: its block, and the word and the bit within the bitmap.
/// `None` for 0, which is no dot's number.
pub fn bit_of(n: u64) -> Option<(u64, usize, u64)> {
    let at = n.checked_sub(1)?;
    Some((at / 256, (at % 256 / 64) as usize, 1 << (at % 64)))
}

/// Clears the bits of a block that belong to dots above number `upto`.
pub(crate) fn masked(bits: &Bits, block: u64, block_dots: u64, upto: u64) -> Bits {
    let count = upto.saturating_sub(block * block_dots);
    let mut masked = *bits;
    for (word, first) in masked.iter_mut().zip((0..).step_by(64)) {
        let count = count.saturating_sub(first);
        if count < 64 {
            *word &= (1 << count) - 1;
        }
    }
    masked
}

/// The highest index of a block.
const BLOCK_MAX: u64 = DOT_NUMBER_MAX / 256;

const FULL: Bits = [u64::MAX; 4];

const BYTES_MAX: u8 = 32;
const HOLES: u8 = 32;
const DOTS: u8 = 64;
const FULL_RUN: u8 = 97;

/// Encodes a set as payloads of frames. The blocks must be grouped by author and ascending.
#[derive(Clone, Debug, Default)]
pub struct LeafWriter {
    /// The complete payloads, and their length in bytes.
    payloads: Vec<Vec<u8>>,
    bytes: usize,
    out: Vec<u8>,
    /// The author and the next block after the last leaf of this payload.
    previous: Option<(AuthorId, u64)>,
    /// Full blocks that are not written yet: author, first block, and the number of blocks that
    /// follow it.
    run: Option<(AuthorId, u64, u64)>,
}

impl LeafWriter {
    /// Appends a block.
    pub fn push(&mut self, leaf: &LiveBlock, authors: &mut AuthorTable) {
        // Leaves room for this leaf and for a pending run before it.
        if self.out.len() + 2 * LEAF_BYTES_MAX > Frame::PAYLOAD_BYTES_MAX {
            self.close(authors);
        }
        if leaf.live == FULL {
            match &mut self.run {
                Some((author, block, more)) if *author == leaf.author && *block + *more + 1 == leaf.block => *more += 1,
                _ => {
                    self.flush(authors);
                    self.run = Some((leaf.author, leaf.block, 0));
                }
            }
            return;
        }
        self.flush(authors);
        self.write_position(leaf.author, leaf.block, authors);
        write_bits(&leaf.live, &mut self.out);
        self.previous = Some((leaf.author, leaf.block + 1));
    }

    /// Returns the number of bytes written so far.
    pub fn bytes(&self) -> usize {
        self.bytes + self.out.len()
    }

    /// Returns the payloads: at least one.
    pub fn finish(mut self, authors: &mut AuthorTable) -> Vec<Vec<u8>> {
        self.close(authors);
        self.payloads
    }

    /// Completes a payload. The next one does not refer to it.
    fn close(&mut self, authors: &mut AuthorTable) {
        self.flush(authors);
        self.previous = None;
        self.bytes += self.out.len();
        self.payloads.push(core::mem::take(&mut self.out));
    }

    fn flush(&mut self, authors: &mut AuthorTable) {
        if let Some((author, block, more)) = self.run.take() {
            self.write_position(author, block, authors);
            self.out.byte(FULL_RUN);
            self.out.varint(more);
            self.previous = Some((author, block + more + 1));
        }
    }

    fn write_position(&mut self, author: AuthorId, block: u64, authors: &mut AuthorTable) {
        authors.write(author, &mut self.out);
        let next = self.previous.filter(|(previous, _)| *previous == author);
        self.out.varint(block - next.map_or(0, |(_, next)| next));
    }
}

/// The longest leaf in bytes: author reference, skipped blocks, bitmap.
const LEAF_BYTES_MAX: usize = 1 + 16 + 10 + 33;

/// Reads the leaves of one frame into a set. Calls `charge` for each leaf before it is stored, so
/// that the caller can bound memory.
///
/// # Errors
/// If the bytes are malformed, or any error that `charge` returns.
pub fn read_leaves<E: From<WireError>>(
    bytes: &[u8],
    authors: &mut AuthorTable,
    into: &mut LiveDots,
    mut charge: impl FnMut() -> Result<(), E>,
) -> Result<(), E> {
    let mut reader = Reader::new(bytes);
    let mut previous: Option<(AuthorId, u64)> = None;
    while !reader.is_empty() {
        let author = authors.read(&mut reader)?;
        let next = previous.filter(|(previous, _)| *previous == author);
        let skipped = reader.varint().map_err(WireError::from)?;
        let block = checked_block(next.map_or(0, |(_, next)| next), skipped)?;
        let (bits, more) = read_bits(&mut reader)?;
        if bits == Bits::default() {
            // An empty leaf carries no information, and `next_after` relies on each run having a
            // dot.
            return Err(WireError::OutOfRange("bitmap without dots").into());
        }
        let last = checked_block(block, more)?;
        charge()?;
        into.insert(author, block, bits, more);
        previous = Some((author, last + 1));
    }
    Ok(())
}

pub(super) fn checked_block(block: u64, more: u64) -> Result<u64, WireError> {
    let block = block.saturating_add(more);
    if block > BLOCK_MAX {
        Err(WireError::OutOfRange("block"))
    } else {
        Ok(block)
    }
}

/// Appends a bitmap in its shortest form.
pub(super) fn write_bits(bits: &Bits, out: &mut Vec<u8>) {
    let ones: u32 = bits.iter().map(|word| word.count_ones()).sum();
    if ones == 256 {
        out.byte(FULL_RUN);
        out.varint(0);
        return;
    }
    let mut bytes = [0; 32];
    for (word, chunk) in bits.iter().zip(bytes.as_chunks_mut().0) {
        *chunk = word.to_le_bytes();
    }
    let length = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    let (dots, holes) = (ones as usize, 256 - ones as usize);
    if dots < length && dots <= holes {
        out.byte(DOTS + dots as u8);
        numbers(bits, true).for_each(|number| out.byte(number));
    } else if holes < length {
        out.byte(HOLES + holes as u8);
        numbers(bits, false).for_each(|number| out.byte(number));
    } else {
        out.byte(length as u8);
        out.put(&bytes[..length]);
    }
}

fn numbers(bits: &Bits, set: bool) -> impl Iterator<Item = u8> {
    let matches = move |number: &u8| bits[usize::from(number / 64)] >> (number % 64) & 1 == u64::from(set);
    (0..=u8::MAX).filter(matches)
}

/// Reads a bitmap, and the number of further blocks that have the same one.
pub(super) fn read_bits(reader: &mut Reader<'_>) -> Result<(Bits, u64), WireError> {
    let mut bits = Bits::default();
    let head = reader.byte()?;
    match head {
        0..=BYTES_MAX => {
            let mut bytes = [0; 32];
            let length = usize::from(head);
            bytes[..length].copy_from_slice(reader.take(length)?);
            for (word, bytes) in bits.iter_mut().zip(bytes.as_chunks().0) {
                *word = u64::from_le_bytes(*bytes);
            }
        }
        FULL_RUN => return Ok((FULL, reader.varint()?)),
        head if head < FULL_RUN => {
            let (count, set) = if head > DOTS {
                (head - DOTS, true)
            } else {
                (head - HOLES, false)
            };
            bits = if set { Bits::default() } else { FULL };
            let mut above = None;
            for _ in 0..count {
                let number = reader.byte()?;
                if above.is_some_and(|above| number <= above) {
                    return Err(WireError::OutOfRange("number within a bitmap"));
                }
                above = Some(number);
                bits[usize::from(number / 64)] ^= 1 << (number % 64);
            }
        }
        _ => return Err(WireError::OutOfRange("form of a bitmap")),
    }
    Ok((bits, 0))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> Result<LiveDots, WireError> {
        let mut leaves = LiveDots::default();
        read_leaves(bytes, &mut AuthorTable::default(), &mut leaves, || {
            Ok::<_, WireError>(())
        })?;
        Ok(leaves)
    }

    fn written(leaves: &[LiveBlock]) -> Vec<u8> {
        let (mut writer, mut table) = (LeafWriter::default(), AuthorTable::default());
        for leaf in leaves {
            writer.push(leaf, &mut table);
        }
        writer.finish(&mut table).concat()
    }

    #[test]
    fn bitmaps_of_every_density_round_trip_in_their_shortest_form() {
        for count in 0..=256_usize {
            // Stepping by 97 modulo 256 visits each number once.
            let mut bits = Bits::default();
            for at in 0..count {
                let number = (at * 97 + 5) % 256;
                bits[number / 64] |= 1 << (number % 64);
            }
            let mut out = Vec::new();
            write_bits(&bits, &mut out);
            let bound = 2 + count.min(256 - count).min(32);
            assert!(out.len() <= bound, "{count} dots take {} bytes", out.len());
            assert_eq!(read_bits(&mut Reader::new(&out)), Ok((bits, 0)));
        }
    }

    #[test]
    fn consecutive_full_blocks_take_one_leaf() {
        let (a, b) = (AuthorId([1; 16]), AuthorId([2; 16]));
        let leaf = |author, block, live| LiveBlock { author, block, live };
        let mut leaves: Vec<_> = (3..1_003).map(|block| leaf(a, block, FULL)).collect();
        leaves.push(leaf(a, 1_003, [7, 0, 0, 0]));
        leaves.push(leaf(a, 1_004, FULL));
        leaves.push(leaf(b, 1_005, FULL));
        let bytes = written(&leaves);
        assert!(bytes.len() < 60, "{} bytes", bytes.len());
        let read = read(&bytes).expect("well formed");
        assert_eq!(read.len(), 4);
        for leaf in &leaves {
            assert_eq!(read.get(&leaf.author, leaf.block), Some(leaf.live));
        }
        let next = |author, after| read.next_after(&author, after);
        assert_eq!(next(a, 0), Some(3 * 256 + 1));
        assert_eq!(next(a, 700 * 256), Some(700 * 256 + 1));
        assert_eq!(next(a, 701 * 256 - 1), Some(701 * 256));
        assert_eq!(next(a, 1_003 * 256 + 2), Some(1_003 * 256 + 3));
        assert_eq!(next(a, 1_003 * 256 + 3), Some(1_004 * 256 + 1));
        assert_eq!((next(a, 1_005 * 256), next(b, 1 << 50)), (None, None));
        for (author, block) in [(a, 2), (a, 1_005), (b, 1_004), (b, 1_006)] {
            assert_eq!(read.get(&author, block), None);
        }
        let in_block = |n: u64| read.contains(&Dot::new(a, 1_003 * 256 + n));
        assert_eq!(
            [0, 1, 3, 4, 256, 257].map(in_block),
            [true, true, true, false, false, true]
        );
    }

    #[test]
    fn rejects_malformed_leaves() {
        let author = [0; 17];
        let with = |rest: &[u8]| [&author[..], rest].concat();
        for bytes in [
            with(&[0, 98]),
            with(&[0, 2, 0]),
            with(&[0, 34, 7, 7]),
            with(&[0, 66, 9, 8]),
            with(&[0]),
            // Bitmaps without a dot, in each form.
            with(&[0, 0]),
            with(&[0, 1, 0]),
            with(&[0, 64]),
            // Beyond the last block.
            with(&[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f, 0]),
            with(&[0, 97, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f]),
        ] {
            assert!(read(&bytes).is_err(), "{bytes:?}");
        }
    }
}
