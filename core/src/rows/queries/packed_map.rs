//! A sorted map of short byte strings that takes little more memory than their bytes.
//!
//! Entries lie in blocks of some hundred bytes. A key leaves out the prefix that it shares with the
//! key before it (front coding, as in the blocks of LevelDB). The first key of a block is whole, so
//! a binary search finds the block, and a scan finds the entry in it.
//!
//! ```text
//! entry = varint shared bytes, varint length and rest of the key, varint length and value
//! ```

use alloc::vec::{self, Vec};
use core::ops::Range;

use crate::wire::bytes::{Reader, Writer as _};

/// A block is split beyond this length. Longer blocks take longer to scan, and shorter ones spend
/// more bytes on whole keys and on their allocation.
const BLOCK_BYTES_MAX: usize = 768;

/// A key and its value.
pub(super) type Pair = (Vec<u8>, Vec<u8>);

#[derive(Debug, Default)]
pub(super) struct PackedMap {
    /// In the order of their keys. None is empty.
    blocks: Vec<Block>,
}

/// Makes a map of keys that arrive in ascending order.
#[derive(Debug, Default)]
pub(super) struct Appender {
    map: PackedMap,
    last_key: Vec<u8>,
    /// The last block, which is not in the map yet.
    open: Block,
}

/// Reads the entries of a map in order, and frees each block after its last one.
#[derive(Debug)]
pub(super) struct Drain {
    blocks: vec::IntoIter<Block>,
    bytes: Vec<u8>,
    /// The bytes of the present value. The next entry follows it.
    value: Range<usize>,
    pub(super) key: Vec<u8>,
}

#[derive(Debug, Default)]
struct Block {
    bytes: Vec<u8>,
    /// The number of entries.
    len: usize,
}

/// An entry as a block has it.
struct Entry<'a> {
    /// The length of the longest prefix that its key shares with the previous key.
    shared: usize,
    /// The rest of its key.
    suffix: &'a [u8],
    value: &'a [u8],
}

/// A position in a block, and the entry there.
struct Cursor<'a> {
    bytes: &'a [u8],
    /// The number of entries before this one.
    index: usize,
    /// The bytes of this entry. Empty at the end of the block.
    range: Range<usize>,
    key: Vec<u8>,
    value: &'a [u8],
}

impl PackedMap {
    /// Sets the value of a key, or removes the key with `None`. Returns its former value.
    pub(super) fn set(&mut self, key: &[u8], value: Option<&[u8]>) -> Option<Vec<u8>> {
        if self.blocks.is_empty() {
            self.blocks.push(Block::default());
        }
        let at = self.block_of(key);
        let block = &mut self.blocks[at];
        let former = block.set(key, value);
        if block.len == 0 {
            self.blocks.remove(at);
        } else if block.bytes.len() > BLOCK_BYTES_MAX && block.len > 1 {
            let tail = block.split_off();
            self.blocks.insert(at + 1, tail);
        }
        former
    }

    /// Returns the number of keys from `from` up to, but without, the greater key `until`.
    pub(super) fn count(&self, from: &[u8], until: &[u8]) -> usize {
        let [first, last] = [from, until].map(|key| self.block_of(key));
        let within = |at: usize, key| self.blocks.get(at).map_or(0, |block| block.seek(key).0.index);
        let between = self.blocks.get(first..last).unwrap_or_default().iter();
        between.map(|block| block.len).sum::<usize>() + within(last, until) - within(first, from)
    }

    /// Returns the key that follows `skipped` others, from the key `from` on.
    pub(super) fn nth_key(&self, from: &[u8], skipped: usize) -> Option<Vec<u8>> {
        let blocks = &self.blocks[self.block_of(from)..];
        let mut left = skipped + blocks.first()?.seek(from).0.index;
        for block in blocks {
            if left < block.len {
                let mut cursor = Cursor::new(&block.bytes, 0, 0, &[]);
                (0..left).for_each(|_| cursor.advance());
                return Some(cursor.key);
            }
            left -= block.len;
        }
        None
    }

    /// Iterates over the entries from the key `from` up to, but without, the key `until`.
    pub(super) fn range(&self, from: &[u8], until: &[u8]) -> impl DoubleEndedIterator<Item = Pair> {
        let blocks = self.blocks.get(self.block_of(from)..=self.block_of(until));
        blocks.unwrap_or_default().iter().flat_map(move |block| {
            let (mut cursor, _) = block.seek(from);
            let mut pairs = Vec::new();
            while !cursor.is_at_end() && cursor.key[..] < *until {
                pairs.push((cursor.key.clone(), cursor.value.to_vec()));
                cursor.advance();
            }
            pairs
        })
    }

    /// Returns the last block that begins at or before a key, or else the first.
    fn block_of(&self, key: &[u8]) -> usize {
        let after = self.blocks.partition_point(|block| block.first_key() <= key);
        after.saturating_sub(1)
    }
}

impl Appender {
    pub(super) fn push(&mut self, key: &[u8], value: &[u8]) {
        // Blocks get room to grow, so that the first changes split none.
        if self.open.bytes.len() > BLOCK_BYTES_MAX * 3 / 4 {
            self.close_block();
        }
        write_entry(common_prefix(&self.last_key, key), key, value, &mut self.open.bytes);
        self.open.len += 1;
        self.last_key.clear();
        self.last_key.extend_from_slice(key);
    }

    pub(super) fn finish(mut self) -> PackedMap {
        if self.open.len > 0 {
            self.close_block();
        }
        self.map
    }

    fn close_block(&mut self) {
        self.map.blocks.push(Block {
            bytes: self.open.bytes.clone(),
            len: core::mem::take(&mut self.open.len),
        });
        self.open.bytes.clear();
        self.last_key.clear();
    }
}

impl Drain {
    /// Begins before the first entry.
    pub(super) fn new(map: PackedMap) -> Self {
        Self {
            blocks: map.blocks.into_iter(),
            bytes: Vec::new(),
            value: 0..0,
            key: Vec::new(),
        }
    }

    /// Moves to the next entry. Returns `false` if there is none.
    pub(super) fn advance(&mut self) -> bool {
        if self.value.end == self.bytes.len() {
            let Some(block) = self.blocks.next() else { return false };
            self.bytes = block.bytes;
            self.value = 0..0;
        }
        let mut unread = &self.bytes[self.value.end..];
        let entry = Entry::read(&mut unread);
        self.key.truncate(entry.shared);
        self.key.put(entry.suffix);
        let end = self.bytes.len() - unread.len();
        self.value = end - entry.value.len()..end;
        true
    }

    pub(super) fn value(&self) -> &[u8] {
        &self.bytes[self.value.clone()]
    }
}

impl Block {
    fn first_key(&self) -> &[u8] {
        read_slice(&mut self.bytes.get(1..).unwrap_or_default())
    }

    /// Returns the first entry that is not less than a key, and the length of the prefix that the
    /// key shares with the entry before that.
    fn seek(&self, key: &[u8]) -> (Cursor<'_>, usize) {
        let mut index = 0;
        let mut start = 0;
        let mut matched = 0;
        // The skipped keys are not assembled, because that would take most of the time of a `set`.
        while start < self.bytes.len() {
            let mut unread = &self.bytes[start..];
            let entry = Entry::read(&mut unread);
            // The previous key is less than `key`, and first differs from it after `matched` bytes.
            // An entry that shares more with the previous key differs in the same way, so it is
            // less too. Any other entry shares its prefix with `key`, so its suffix decides.
            if entry.shared <= matched {
                let rest = &key[entry.shared..];
                let common = common_prefix(entry.suffix, rest);
                if entry.suffix.get(common) >= rest.get(common) {
                    break;
                }
                matched = entry.shared + common;
            }
            index += 1;
            start = self.bytes.len() - unread.len();
        }
        (Cursor::new(&self.bytes, index, start, key), matched)
    }

    fn set(&mut self, key: &[u8], value: Option<&[u8]>) -> Option<Vec<u8>> {
        let (mut cursor, shared) = self.seek(key);
        let start = cursor.range.start;
        let former = (!cursor.is_at_end() && cursor.key == key).then(|| cursor.value.to_vec());
        if former.is_some() {
            cursor.advance();
        } else if value.is_none() {
            return None;
        }
        let mut bytes = Vec::with_capacity(self.bytes.len() + key.len() + value.map_or(0, <[u8]>::len) + 3);
        bytes.put(&self.bytes[..start]);
        if let Some(value) = value {
            write_entry(shared, key, value, &mut bytes);
        }
        // The following entry has another predecessor now, so it shares another prefix. Two keys
        // share the shorter of the prefixes that each shares with a key between them.
        if !cursor.is_at_end() {
            let with_key = common_prefix(key, &cursor.key);
            let shared = if value.is_some() {
                with_key
            } else {
                with_key.min(shared)
            };
            write_entry(shared, &cursor.key, cursor.value, &mut bytes);
        }
        bytes.put(&self.bytes[cursor.range.end..]);
        self.bytes = bytes;
        self.len = self.len + usize::from(value.is_some()) - usize::from(former.is_some());
        former
    }

    /// Moves the second half of the entries into a new block.
    fn split_off(&mut self) -> Self {
        let mut cursor = Cursor::new(&self.bytes, 0, 0, &[]);
        (0..self.len / 2).for_each(|_| cursor.advance());
        let mut bytes = Vec::new();
        write_entry(0, &cursor.key, cursor.value, &mut bytes);
        let tail = Self {
            bytes: [&bytes, &self.bytes[cursor.range.end..]].concat(),
            len: self.len - cursor.index,
        };
        self.bytes = self.bytes[..cursor.range.start].to_vec();
        self.len -= tail.len;
        tail
    }
}

impl<'a> Entry<'a> {
    /// Takes an entry from the start of `bytes`. It is empty at the end of a block.
    fn read(bytes: &mut &'a [u8]) -> Self {
        Self {
            shared: read_length(bytes),
            suffix: read_slice(bytes),
            value: read_slice(bytes),
        }
    }
}

impl<'a> Cursor<'a> {
    /// Begins at the entry with this index, whose first byte is at `start`. `similar_key` begins
    /// with the prefix that the key of this entry shares with the previous key.
    fn new(bytes: &'a [u8], index: usize, start: usize, similar_key: &[u8]) -> Self {
        let mut cursor = Self {
            bytes,
            index,
            range: start..start,
            key: similar_key.to_vec(),
            value: &[],
        };
        cursor.read();
        cursor
    }

    fn is_at_end(&self) -> bool {
        self.range.is_empty()
    }

    fn advance(&mut self) {
        self.index += 1;
        self.read();
    }

    /// Decodes the entry after `range`.
    fn read(&mut self) {
        let mut unread = &self.bytes[self.range.end..];
        let entry = Entry::read(&mut unread);
        self.key.truncate(entry.shared);
        self.key.put(entry.suffix);
        self.value = entry.value;
        self.range = self.range.end..self.bytes.len() - unread.len();
    }
}

fn write_entry(shared: usize, key: &[u8], value: &[u8], out: &mut Vec<u8>) {
    out.varint(shared as u64);
    for slice in [&key[shared..], value] {
        out.varint(slice.len() as u64);
        out.put(slice);
    }
}

/// Takes a varint from the start of `bytes`. Returns 0 at the end of a block.
fn read_length(bytes: &mut &[u8]) -> usize {
    // Nearly all lengths have one byte, and a scan reads three for each entry.
    if let [length @ 0..0x80, rest @ ..] = *bytes {
        *bytes = rest;
        return usize::from(*length);
    }
    let mut reader = Reader::new(bytes);
    let length = reader.varint().unwrap_or(0);
    *bytes = reader.rest();
    length as usize
}

/// Takes a length and so many bytes. Returns none at the end of a block.
fn read_slice<'a>(bytes: &mut &'a [u8]) -> &'a [u8] {
    let length = read_length(bytes);
    bytes.split_off(..length).unwrap_or_default()
}

fn common_prefix(one: &[u8], other: &[u8]) -> usize {
    one.iter().zip(other).take_while(|(one, other)| one == other).count()
}

#[cfg(test)]
mod tests {
    use alloc::{collections::BTreeMap, format};

    use super::*;
    use crate::sim::Random;

    fn random_key(random: &mut Random) -> Vec<u8> {
        let length = random.pick(&[0, 1, 3, 6, 6, 6, 900]);
        (0..length).map(|_| random.pick(&[0, 1, 255])).collect()
    }

    #[test]
    fn behaves_like_a_sorted_map() {
        let mut random = Random::new(1);
        let mut map = PackedMap::default();
        let mut model = BTreeMap::new();
        for step in 0..6_000 {
            let key = random_key(&mut random);
            // The map grows, and then loses most of its short keys.
            match random.chance(if step < 3_000 { 80 } else { 5 }) {
                true => {
                    let value = random_key(&mut random);
                    assert_eq!(map.set(&key, Some(&value)), model.insert(key.clone(), value));
                }
                false => assert_eq!(map.set(&key, None), model.remove(&key)),
            }
            if step % 20 == 0 {
                let until = random_key(&mut random);
                let expected =
                    Vec::from_iter(model.clone().into_iter().filter(|(at, _)| key <= *at && *at < until)).into_iter();
                assert!(map.range(&key, &until).rev().eq(expected.clone().rev()));
                assert!(key > until || map.count(&key, &until) == expected.count());
                assert_eq!(
                    map.nth_key(&key, 40).as_ref(),
                    model.range(key..).nth(40).map(|(key, _)| key)
                );
            }
        }
        let (mut drain, mut copy) = (Drain::new(map), Appender::default());
        while drain.advance() {
            copy.push(&drain.key, drain.value());
        }
        assert!(copy.finish().range(&[], &[255; 901]).eq(model));
    }

    #[test]
    fn an_index_of_cities_takes_at_most_40_bytes_for_a_row() {
        const ROWS: usize = 20_000;
        let mut random = Random::new(1);
        let mut maps = [PackedMap::default(), PackedMap::default()];
        for _ in 0..ROWS {
            let id = format!("{}", 1_000_000 + random.below(9_000_000));
            let population = (random.below(1_000_000) as f64).to_be_bytes();
            let sort_keys = [&[8, b'A', random.pick(b"BCDEFG"), 0, 4][..], &population].concat();
            maps[0].set(&[&sort_keys, id.as_bytes()].concat(), Some(&[id.len() as u8]));
            maps[1].set(id.as_bytes(), Some(&sort_keys));
        }
        let blocks = maps.iter().flat_map(|map| &map.blocks);
        let bytes: usize = blocks.map(|block| size_of::<Block>() + block.bytes.capacity()).sum();
        assert!(bytes <= 40 * ROWS, "{} bytes for a row", bytes / ROWS);
    }
}
