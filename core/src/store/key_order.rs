//! A sorted list of keys, stored as key numbers.

use alloc::{boxed::Box, vec::Vec};
use core::cmp::Ordering;

use super::entry_slot::KeyNumber;
use crate::causality::Key;

/// The maximum number of keys in a chunk. An insertion moves at most this many, 2 KiB.
const CHUNK_MAX: usize = 256;

/// A sorted list of key numbers, in chunks. The keys themselves are stored elsewhere: the caller
/// passes a closure that returns the text of a number.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyOrder {
    /// The first number of each chunk, to find a chunk by binary search.
    first_keys: Chunk,
    /// The chunks in order. None of them is empty.
    #[allow(clippy::vec_box, reason = "inserting a chunk among thousands moves pointers only")]
    chunks: Vec<Box<Chunk>>,
}

/// A position between two numbers: the index of the chunk, and the index within it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(super) struct Position(usize, usize);

impl KeyOrder {
    /// Inserts a number. Its text must not be in the list yet.
    pub(super) fn insert<'a>(&mut self, number: KeyNumber, new: &Key, text: impl Fn(KeyNumber) -> &'a Key) {
        // Keys are often added in order, and then belong at the end of the last chunk.
        let ends_before = |chunk: &Chunk| **text(chunk.last()) < **new;
        let (at, offset) = match self.chunks.last() {
            Some(chunk) if ends_before(chunk) && chunk.len() < CHUNK_MAX => (self.chunks.len() - 1, chunk.len()),
            Some(chunk) if !ends_before(chunk) => {
                let mut at = self.chunk(new, &text);
                if self.chunks[at].len() == CHUNK_MAX {
                    let upper = self.chunks[at].split(&text);
                    self.insert_chunk(at + 1, upper, &text);
                    at += usize::from(*self.chunks[at + 1].first <= **new);
                }
                (at, self.chunks[at].position(new, false, &text))
            }
            _ => {
                self.insert_chunk(self.chunks.len(), Chunk::of(number, new), &text);
                return;
            }
        };
        self.chunks[at].insert(offset, number, new, &text);
        if offset == 0 {
            self.first_keys.remove(at, &text);
            self.first_keys.insert(at, number, new, &text);
        }
    }

    pub(super) fn remove<'a>(&mut self, number: KeyNumber, text: impl Fn(KeyNumber) -> &'a Key) {
        let old = text(number);
        let at = self.chunk(old, &text);
        let offset = self.chunks[at].position(old, false, &text);
        let chunk = &mut self.chunks[at];
        debug_assert_eq!(chunk.items[offset].number, number, "the removed number is in the list");
        chunk.remove(offset, &text);
        if chunk.len() == 0 {
            self.remove_chunk(at, &text);
            return;
        }
        if offset == 0 {
            let first = chunk.items[0].number;
            self.first_keys.remove(at, &text);
            self.first_keys.insert(at, first, text(first), &text);
        }
        // Join small chunks, so that a store that shrinks releases memory.
        if self.chunks[at].len() < CHUNK_MAX / 4 && !self.merge_with_next(at, &text) && at > 0 {
            self.merge_with_next(at - 1, &text);
        }
    }

    /// Returns the position after all numbers whose texts are less than `bound`, or less than or
    /// equal to it if `included` is set.
    pub(super) fn position<'a>(&self, bound: &str, included: bool, text: impl Fn(KeyNumber) -> &'a Key) -> Position {
        let at = self.chunk(bound, &text);
        let Some(chunk) = self.chunks.get(at) else {
            return Position(0, 0);
        };
        let offset = chunk.position(bound, included, &text);
        if offset == chunk.len() && at + 1 < self.chunks.len() {
            Position(at + 1, 0)
        } else {
            Position(at, offset)
        }
    }

    /// Returns the position after the last number.
    pub(super) fn end(&self) -> Position {
        self.chunks
            .last()
            .map_or(Position(0, 0), |chunk| Position(self.chunks.len() - 1, chunk.len()))
    }

    /// Iterates over the numbers between two positions, backwards if `reverse` is set.
    pub(super) fn range(
        &self,
        mut first: Position,
        mut end: Position,
        reverse: bool,
    ) -> impl Iterator<Item = KeyNumber> {
        core::iter::from_fn(move || {
            while first < end {
                let Position(chunk, at) = if reverse { end } else { first };
                let item = self.chunks[chunk].items.get(at.wrapping_sub(reverse.into()));
                match (item, reverse) {
                    (Some(_), false) => first.1 += 1,
                    (Some(_), true) => end.1 -= 1,
                    (None, false) => first = Position(chunk + 1, 0),
                    (None, true) => end = Position(chunk - 1, self.chunks[chunk - 1].len()),
                }
                if let Some(item) = item {
                    return Some(item.number);
                }
            }
            None
        })
    }

    /// Returns the index of the chunk in which a text belongs: the last chunk whose first text is
    /// not greater.
    fn chunk<'a>(&self, bound: &str, text: &impl Fn(KeyNumber) -> &'a Key) -> usize {
        self.first_keys.position(bound, true, text).saturating_sub(1)
    }

    fn insert_chunk<'a>(&mut self, at: usize, chunk: Chunk, text: &impl Fn(KeyNumber) -> &'a Key) {
        self.first_keys.insert(at, chunk.items[0].number, &chunk.first, text);
        self.first_keys.extend_prefix(text);
        self.chunks.insert(at, Box::new(chunk));
    }

    fn remove_chunk<'a>(&mut self, at: usize, text: &impl Fn(KeyNumber) -> &'a Key) -> Box<Chunk> {
        self.first_keys.remove(at, text);
        let chunk = self.chunks.remove(at);
        if self.chunks.len() < self.chunks.capacity() / 4 {
            self.chunks.shrink_to(self.chunks.len() * 2);
        }
        chunk
    }

    /// Joins a chunk with the next one if both are small. Returns whether it did.
    fn merge_with_next<'a>(&mut self, at: usize, text: &impl Fn(KeyNumber) -> &'a Key) -> bool {
        let small = |next: usize| self.chunks[at].len() + next <= CHUNK_MAX / 2;
        let merges = self.chunks.get(at + 1).is_some_and(|next| small(next.len()));
        if merges {
            let next = self.remove_chunk(at + 1, text);
            self.chunks[at].append(&next, text);
        }
        merges
    }
}

/// Numbers sorted by their texts, eight bytes each.
///
/// Texts are scattered in memory, so a binary search that read a dozen of them would mostly wait
/// for cache misses. Therefore each number is stored with four bytes of its text: those after the
/// prefix that all texts share. A search reads a text only if these bytes are equal.
#[derive(Clone, Debug, Default)]
struct Chunk {
    /// The text of the first number.
    first: Key,
    /// The length in bytes of the prefix that all texts share.
    prefix_len: usize,
    items: Vec<Item>,
}

#[derive(Clone, Copy, Debug)]
struct Item {
    /// The four bytes of the text after the shared prefix, as a big-endian number. Words therefore
    /// sort like the texts.
    word: u32,
    number: KeyNumber,
}

impl Chunk {
    fn of(number: KeyNumber, text: &Key) -> Self {
        Self {
            first: text.clone(),
            prefix_len: text.len(),
            items: Vec::from([Item { word: 0, number }]),
        }
    }

    fn len(&self) -> usize {
        self.items.len()
    }

    fn last(&self) -> KeyNumber {
        self.items[self.len() - 1].number
    }

    /// Returns the index after all numbers whose texts are less than `bound`, or less than or equal
    /// to it if `included` is set.
    fn position<'a>(&self, bound: &str, included: bool, text: &impl Fn(KeyNumber) -> &'a Key) -> usize {
        let (bytes, shared) = (bound.as_bytes(), &self.first.as_bytes()[..self.prefix_len]);
        match bytes[..bytes.len().min(self.prefix_len)].cmp(shared) {
            Ordering::Less => return 0,
            Ordering::Greater => return self.len(),
            Ordering::Equal => {}
        }
        let word = word(bound, self.prefix_len);
        self.items.partition_point(|item| {
            let order = item.word.cmp(&word).then_with(|| text(item.number).as_str().cmp(bound));
            order.is_lt() || included && order.is_eq()
        })
    }

    fn insert<'a>(&mut self, at: usize, number: KeyNumber, new: &Key, text: &impl Fn(KeyNumber) -> &'a Key) {
        if self.items.is_empty() {
            *self = Self::of(number, new);
            return;
        }
        let shared = common_prefix_len(&self.first, new);
        if shared < self.prefix_len {
            self.set_prefix_len(shared, text);
        }
        let word = word(new, self.prefix_len);
        self.items.insert(at, Item { word, number });
        if at == 0 {
            self.first = new.clone();
        }
    }

    fn remove<'a>(&mut self, at: usize, text: &impl Fn(KeyNumber) -> &'a Key) {
        self.items.remove(at);
        if self.len() < self.items.capacity() / 4 {
            self.items.shrink_to(self.len() * 2);
        }
        if let (0, Some(first)) = (at, self.items.first()) {
            self.first = text(first.number).clone();
        }
    }

    /// Splits off the upper half.
    fn split<'a>(&mut self, text: &impl Fn(KeyNumber) -> &'a Key) -> Self {
        let mut items = Vec::with_capacity(self.items.capacity());
        items.extend(self.items.drain(self.len() / 2..));
        let mut upper = Self {
            first: text(items[0].number).clone(),
            prefix_len: self.prefix_len,
            items,
        };
        self.extend_prefix(text);
        upper.extend_prefix(text);
        upper
    }

    /// Appends the numbers of the next chunk.
    fn append<'a>(&mut self, next: &Self, text: &impl Fn(KeyNumber) -> &'a Key) {
        self.items.extend_from_slice(&next.items);
        self.set_prefix_len(common_prefix_len(&self.first, text(self.last())), text);
    }

    /// Extends the shared prefix if all words begin with the same byte. The words then distinguish
    /// more texts.
    fn extend_prefix<'a>(&mut self, text: &impl Fn(KeyNumber) -> &'a Key) {
        if self.items[0].word >> 24 == self.items[self.len() - 1].word >> 24 {
            self.set_prefix_len(common_prefix_len(&self.first, text(self.last())), text);
        }
    }

    /// Sets the length of the shared prefix and computes all words anew.
    fn set_prefix_len<'a>(&mut self, shared: usize, text: &impl Fn(KeyNumber) -> &'a Key) {
        self.prefix_len = shared;
        for item in &mut self.items {
            item.word = word(text(item.number), shared);
        }
    }
}

/// Returns the four bytes of a text after the first `prefix_len` ones. A shorter text is padded
/// with zeros, which sort before any byte that could follow.
fn word(text: &str, shared: usize) -> u32 {
    let rest = &text.as_bytes()[shared..];
    let mut word = [0; 4];
    match rest.first_chunk() {
        Some(first) => word = *first,
        None => word[..rest.len()].copy_from_slice(rest),
    }
    u32::from_be_bytes(word)
}

/// Returns the length of the common prefix of two texts, in bytes.
fn common_prefix_len(a: &str, b: &str) -> usize {
    a.bytes().zip(b.bytes()).take_while(|(a, b)| a == b).count()
}

#[cfg(test)]
mod tests {
    use alloc::{format, string::String};

    use super::*;

    /// Inserts the text of each turn, or removes it if it is in the list already. Then compares the
    /// result with a sorted list.
    fn check(texts: &[String], toggles: impl IntoIterator<Item = usize>) {
        let texts: Vec<Key> = texts.iter().map(Key::from).collect();
        let text = |number: KeyNumber| &texts[number as usize];
        let mut order = KeyOrder::default();
        let mut model: Vec<KeyNumber> = Vec::new();
        for number in toggles {
            let number = number as KeyNumber;
            if let Some(at) = model.iter().position(|other| *other == number) {
                order.remove(number, text);
                model.swap_remove(at);
            } else {
                order.insert(number, text(number), text);
                model.push(number);
            }
        }
        model.sort_by_key(|number| text(*number));
        let all: Vec<_> = order.range(Position::default(), order.end(), false).collect();
        assert_eq!(all, model);
        let mut backward: Vec<_> = order.range(Position::default(), order.end(), true).collect();
        backward.reverse();
        assert_eq!(backward, model);
        let position = |bound: &str, included| order.position(bound, included, text);
        let bounds = texts
            .iter()
            .step_by(97)
            .map(Key::as_str)
            .chain(["", "k", "40000000", "\u{10ffff}"]);
        let bounds: Vec<&str> = bounds.collect();
        for (low, high) in bounds.iter().zip(bounds.iter().rev()) {
            let expected = |first: &dyn Fn(&str) -> bool| {
                let numbers = model.iter().copied();
                numbers.filter(|n| first(text(*n))).collect::<Vec<_>>()
            };
            let found: Vec<_> = order.range(position(low, false), position(high, true), false).collect();
            assert_eq!(
                found,
                expected(&|text| (*low..=*high).contains(&text)),
                "{low}..={high}"
            );
            let found: Vec<_> = order.range(position(low, true), position(high, false), false).collect();
            assert_eq!(
                found,
                expected(&|text| *low < text && text < *high),
                "{low} < .. < {high}"
            );
        }
        let capacity: usize = order.chunks.iter().map(|chunk| chunk.items.capacity()).sum();
        assert!(
            capacity <= 8 * model.len() + 2 * CHUNK_MAX,
            "{capacity} places for {}",
            model.len()
        );
    }

    #[test]
    fn behaves_like_a_sorted_list() {
        let scattered = |n: usize| (n as u32).wrapping_mul(2_654_435_761);
        let toggles = || (0..4_000).chain(1_000..4_000).chain(0..500);
        let hex: Vec<_> = (0..4_000).map(|n| format!("{:08x}", scattered(n))).collect();
        check(&hex, toggles());
        // First texts with a long common prefix that becomes shorter as more of them are added,
        // then texts that are prefixes of others.
        let deep: Vec<_> = (0..4_000)
            .map(|n| format!("tenant/room/{:010}", scattered(n) >> (n % 29)))
            .collect();
        let deep: Vec<_> = deep
            .into_iter()
            .zip(0..)
            .map(|(text, n)| format!("{text}/{n}"))
            .collect();
        check(&deep, toggles());
        check(&deep, (0..4_000).rev());
        let nested: Vec<_> = (0..1_500)
            .map(|n| "\0".repeat(n % 40) + &"a\0".repeat(n / 40))
            .collect();
        check(&nested[1..], 0..1_499);
        let ascending: Vec<_> = (0..4_000).map(|n| format!("key-{n:08}")).collect();
        check(&ascending, (0..4_000).chain((0..4_000).filter(|n| n % 50 != 0)));
    }
}
